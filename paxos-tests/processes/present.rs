//! The time at which a service runs the commands of a plain client, and what a replay shows of them.

use crate::cluster::PATIENCE;
use crate::typed::nodes;
use paxos::{CallError, Client, Config, Context, Error, Rejection, Replay, Service, Typed, request_id};
use serde::{Deserialize, Serialize};
use std::process::Stdio;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Notes the time of each command. A command of no bytes is rejected.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Diary {
    times: Vec<Duration>,
}

impl Service for Diary {
    type Command = String;
    type Reply = usize;
    const HAS_TIMERS: bool = true;
    const HAS_EVENTS: bool = true;

    fn check(&self, text: &String, _: &Context<Self>) -> Result<(), Rejection> {
        (!text.is_empty()).ok_or("the text is empty".into())
    }

    fn apply(&mut self, _: String, context: &mut Context<Self>) -> usize {
        self.times.push(context.now());
        context.emit("noted", &self.times.len());
        self.times.len()
    }
}

/// Returns a time that the commands must not precede.
fn submit(client: &Client, length: usize, count: usize) -> Duration {
    let (earliest, command) =
        (UNIX_EPOCH.elapsed().unwrap() - Duration::from_millis(500), format!("\"{}\"", "a".repeat(length)));
    let last = (0..count).map(|_| client.submit(command.as_bytes()).unwrap()).reduce(|_, last| last);
    client.wait(last.unwrap(), PATIENCE).unwrap();
    earliest
}

#[test]
fn a_plain_command_sees_the_present_also_as_the_first_one_and_after_more_than_a_replica_holds() {
    let (cluster, [node]) = nodes::<1>();
    let client = Client::open_auto(&Config::load(cluster.conf()).unwrap()).unwrap();
    let mut earliest = vec![submit(&client, 1, 1)];
    let diary = node.service(Diary::default()).unwrap();
    diary.execute(&"a".into(), PATIENCE).unwrap();
    diary.close().unwrap();
    std::thread::sleep(Duration::from_secs(1));
    earliest.push(earliest[0]);
    earliest.extend([submit(&client, 500_000, 40); 40]);
    let diary = node.service(Diary::default()).unwrap();
    let times = diary.read(PATIENCE, |diary| diary.times.clone()).unwrap();
    assert!(
        times.len() == 42 && times.iter().zip(&earliest).all(|(time, earliest)| time >= earliest),
        "{times:?}"
    );
}

#[test]
fn a_replay_shows_each_command_once_with_its_time_its_reply_and_its_events() {
    let (cluster, [node]) = nodes::<1>();
    let client = Client::open_auto(&Config::load(cluster.conf()).unwrap()).unwrap();
    let (diary, id) = (node.service(Diary::default()).unwrap(), request_id());
    assert_eq!([(); 2].map(|()| diary.execute_once(id, &"once".into(), PATIENCE)), [Ok(1), Ok(1)]);
    let mut events = diary.events("", paxos::EventStart::Oldest, PATIENCE).unwrap();
    diary.execute(&String::new(), PATIENCE).unwrap_err();
    _ = client.submit(b"no command").unwrap();
    submit(&client, 1, 1);
    let times = diary.read(PATIENCE, |diary| diary.times.clone()).unwrap();
    let live = Vec::from_iter(std::iter::from_fn(|| events.try_receive().unwrap()));
    let file = cluster.write("backup", "");
    std::fs::remove_file(&file).unwrap();
    cluster.run(&["backup"], cluster.conf(), &[file.to_str().unwrap()], Stdio::null()).succeeds();

    let (mut steps, mut emitted) = (Vec::new(), Vec::new());
    let replay = Replay::new(file).for_each(Typed::new(Diary::default()), |step| {
        let reply = step.outcome().unwrap().unwrap().ok();
        assert!(
            reply.is_none()
                || step.time == step.after.times.last().map(|time| SystemTime::UNIX_EPOCH + *time)
        );
        steps.push((step.decode_command().unwrap().unwrap(), reply));
        emitted.extend_from_slice(step.events);
    });
    assert_eq!(steps, [("once".into(), Some(1)), (String::new(), None), ("a".into(), Some(2))]);
    assert_eq!((&replay.unwrap().state.times, emitted), (&times, live));
}

#[test]
fn the_timeout_of_a_future_tells_that_its_command_was_not_submitted() {
    let (_cluster, [node, second, third]) = nodes::<3>();
    drop((second, third));
    let diary = node.service(Diary::default()).unwrap();
    let error =
        pollster::block_on(diary.execute_async(&"a".into()).timeout(Duration::from_millis(50))).unwrap_err();
    assert_eq!((error.cause(), &error), (&Error::TimedOut, &CallError::NotSubmitted(Error::TimedOut)));
}
