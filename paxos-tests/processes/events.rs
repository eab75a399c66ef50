//! Events and rejections through the Rust API. `python/test_events.py` adds faults and gateways.

use crate::cluster::PATIENCE;
use crate::typed::nodes;
use futures_util::StreamExt;
use paxos::{
    CallError, Context, Error, EventId, EventStart, Events, Rejection, Replica, Service, request_id,
};
use serde::{Deserialize, Serialize};
use std::thread;
use std::time::Duration;

/// Emits its count under the key that the command gives.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Ticker<const FILE_BYTES: u64 = 0> {
    pub count: u64,
}

impl<const FILE_BYTES: u64> Service for Ticker<FILE_BYTES> {
    type Command = String;
    type Reply = ();
    const HAS_EVENTS: bool = true;
    const EVENT_BYTES: usize = 2000;
    const EVENT_FILE_BYTES: u64 = FILE_BYTES;
    const IS_NONBLOCKING: bool = true;

    fn check(&self, key: &String, _: &Context<Self>) -> Result<(), Rejection> {
        if key.is_empty() {
            return Err(Rejection::new("empty", "the key is empty").with_data(&[self.count]));
        }
        Ok(())
    }

    fn apply(&mut self, key: String, context: &mut Context<Self>) {
        self.count += 1;
        context.emit(&key, &self.count);
    }
}

fn next(events: &mut Events) -> Result<u64, Error> {
    events.receive(PATIENCE)?.value()
}

#[test]
fn subscribers_resume_at_any_replica_until_the_tail_has_moved_on() {
    let (_cluster, nodes) = nodes::<3>();
    let [first, second] = [0, 1].map(|at| nodes[at].service(<Ticker>::default()).unwrap());
    let tick = |key: &str| first.execute(&key.into(), PATIENCE).unwrap();
    tick("a");
    let (count, id) = second.read_with_event_id(PATIENCE, |ticker| ticker.count).unwrap();
    tick("a");
    second.close().unwrap();
    let [restarted, new] = [1, 2].map(|at| nodes[at].service(<Ticker>::default()).unwrap());
    for replica in [&first, &restarted, &new] {
        let follow = |id| replica.events("a", EventStart::After(id), PATIENCE).unwrap();
        assert_eq!([EventId::START, id].map(|id| next(&mut follow(id))), [Ok(1), Ok(count + 1)]);
    }

    let [mut stalled, mut quiet] =
        ["a", "b"].map(|prefix| pollster::block_on(new.events_async(prefix, EventStart::Now)).unwrap());
    assert_eq!(quiet.receive(Duration::ZERO), Err(Error::TimedOut));
    thread::scope(|scope| {
        let waiter = scope.spawn(|| next(&mut quiet));
        ["a"; 30].into_iter().chain(["b"]).for_each(tick);
        assert_eq!(waiter.join().unwrap(), Ok(33));
    });
    assert_eq!(next(&mut stalled), Err(Error::EventsLost));
    assert_eq!(first.events("", EventStart::After(id), PATIENCE).unwrap_err(), Error::EventsLost);
    let waiter = thread::spawn(move || pollster::block_on(quiet.receive_async()));
    new.close().unwrap();
    assert!(matches!(waiter.join().unwrap(), Err(Error::Ended(_))));
}

#[test]
fn a_subscriber_polls_its_backlog_and_may_begin_with_the_oldest_or_the_last_events() {
    let (_cluster, [node]) = nodes::<1>();
    let ticker = node.service(<Ticker>::default()).unwrap();
    ticker.execute(&"b".into(), PATIENCE).unwrap();
    let mut events = ticker.events("a", EventStart::Now, PATIENCE).unwrap();
    assert_eq!(events.try_receive(), Ok(None));
    ["a", "a", "b"].into_iter().for_each(|key| ticker.execute(&key.into(), PATIENCE).unwrap());
    let (_, last) = pollster::block_on(ticker.read_with_event_id_async(|_| ())).unwrap();
    assert_eq!(events.backlog(), Ok(2));
    let first = events.try_receive().unwrap().unwrap();
    assert_eq!((first.key(), first.json()), ("a", "2"));
    assert!(matches!(first.value::<String>(), Err(Error::Malformed(_))));
    let second = pollster::block_on(std::future::poll_fn(|context| events.poll_receive(context)));
    assert_eq!((second.unwrap().json(), events.try_receive(), events.bookmark()), ("3", Ok(None), Ok(last)));
    let starts =
        [EventStart::Oldest, EventStart::After(first.id().to_string().parse().unwrap()), EventStart::Last(1)];
    assert_eq!(starts.map(|start| next(&mut ticker.events("", start, PATIENCE).unwrap())), [1, 3, 4].map(Ok));
}

#[test]
fn a_subscriber_far_behind_reads_the_files_also_after_a_restart() {
    let (_cluster, [node]) = nodes::<1>();
    let open = || node.service(Ticker::<{ 1 << 20 }>::default()).unwrap();
    let tick = |ticker: &Replica<_>| {
        ticker.call_many([r#""a""#; 2000], PATIENCE).iter().for_each(|reply| _ = reply.unwrap())
    };
    let ticker = open();
    let mut stalled = ticker.events("a", EventStart::Now, PATIENCE).unwrap();
    tick(&ticker);
    assert_eq!((stalled.backlog(), next(&mut stalled)), (Ok(2000), Ok(1)));
    let stored: EventId = serde_json::from_value(serde_json::json!(stalled.bookmark().unwrap())).unwrap();
    pollster::block_on(ticker.close_async()).unwrap();
    assert!(matches!(pollster::block_on(stalled.collect::<Vec<_>>())[..], [Err(Error::Ended(_))]));

    let ticker = open();
    tick(&ticker);
    let events = ticker.events("a", EventStart::After(stored), PATIENCE).unwrap();
    let counts = events.take(3999).map(|event| event.unwrap().value::<u64>().unwrap());
    assert_eq!(pollster::block_on(counts.collect::<Vec<_>>()), Vec::from_iter(2..=4000));
    ticker.save(PATIENCE).unwrap();
    let status = ticker.status();
    assert!(
        status.oldest_event_age.is_some() && status.save_bytes > 0 && !status.apply_time.is_zero(),
        "{status:?}"
    );
}

#[test]
fn a_fixture_of_a_state_machine_takes_encoded_commands() {
    let mut fixture = paxos::testing::Fixture::of_machine(paxos::Typed::new(<Ticker>::default())).unwrap();
    let id = request_id();
    for _ in 0..2 {
        assert_eq!(fixture.call_once(id, br#""a""#).unwrap(), br#"{"ok":null}"#);
    }
    assert_eq!(Rejection::from_reply(&fixture.call(br#""""#)).unwrap().data(), Ok([1]));
}

#[test]
fn a_rejection_keeps_its_code_and_its_data() {
    let (_cluster, [node]) = nodes::<1>();
    let (ticker, empty) = (node.service(<Ticker>::default()).unwrap(), String::new());
    let rejection = ticker.try_execute(&empty, PATIENCE).unwrap().unwrap_err();
    assert_eq!((rejection.code(), rejection.data()), (Some("empty"), Ok([0])));
    assert_eq!(
        pollster::block_on(ticker.execute_once_async(request_id(), &empty).outcome()),
        Ok(Err(rejection))
    );
    assert_eq!(
        ticker.execute(&empty, PATIENCE),
        Err(CallError::Refused(Error::Rejected("the key is empty".into())))
    );
}
