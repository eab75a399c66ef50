//! Rust's client for the gateways of a service. `guides/run_exchange.sh` adds killed processes.

use crate::cluster::PATIENCE;
use crate::events::Ticker;
use crate::typed::nodes;
use paxos::{CallError, Error, EventId, EventStart, Node, Replica, Service, Typed, request_id};
use paxos_gateway::{Calls, Gateway, Problem, Server};
use paxos_remote::{Remote, RemoteOptions};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, SocketAddrV4, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

const ANY_PORT: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0));
const TOKEN: &str = "a-token-for-this-test";

type Lasting = Ticker<{ 1 << 20 }>;

fn start<const BYTES: u64>(node: &Node, gateway: Gateway) -> (Server, Arc<Replica<Typed<Ticker<BYTES>>>>) {
    let replica = Arc::new(node.service(Ticker::default()).unwrap());
    let count = |ticker: &Typed<Ticker<BYTES>>, is_fine: bool| {
        is_fine.then_some(ticker.count).ok_or(Problem::rejected("no"))
    };
    (gateway.calls(Calls::json(Arc::clone(&replica)).queries(count)).start(ANY_PORT).unwrap(), replica)
}

fn open<S: Service>(urls: impl IntoIterator<Item = String>) -> Remote<S> {
    RemoteOptions::new(urls).timeout(PATIENCE).open().unwrap()
}

/// Passes one request on, and hangs up when the response begins.
fn drop_response(to: SocketAddr) -> String {
    let listener = TcpListener::bind(ANY_PORT).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        let (client, server) = (listener.accept().unwrap().0, TcpStream::connect(to).unwrap());
        thread::scope(|scope| {
            scope.spawn(|| std::io::copy(&mut &client, &mut &server));
            (&server).read_exact(&mut [0]).unwrap();
            client.shutdown(Shutdown::Both).unwrap();
        });
    });
    url
}

#[test]
fn commands_keep_their_order_and_take_effect_once_although_a_response_is_lost() {
    let (_cluster, [node]) = nodes::<1>();
    let (server, replica) = start::<{ 1 << 20 }>(&node, Gateway::new());
    let mut events = replica.events("", EventStart::Now, PATIENCE).unwrap();
    let remote = open::<Lasting>([drop_response(server.address()), server.url()]);
    let keys =
        Vec::from_iter((0..1500).map(|number| if number == 7 { String::new() } else { format!("{number}") }));
    let calls = Vec::from_iter(keys[..500].iter().map(|key| remote.execute(key)));
    let many = remote.execute_many(&keys[500..]).wait();
    let outcomes = calls.into_iter().map(|call| call.wait()).chain(many).map(Result::unwrap);
    let [rejection] = &Vec::from_iter(outcomes.filter_map(Result::err))[..] else { panic!() };
    assert_eq!(
        (rejection.reason(), rejection.code(), rejection.data()),
        ("the key is empty", Some("empty"), Ok([7]))
    );
    let (count, last) = remote.query_with_event_id::<u64>(&true).wait().unwrap();
    let applied = Vec::from_iter(std::iter::from_fn(|| events.try_receive().unwrap()));
    assert!(applied.iter().map(|event| event.key()).eq(keys.iter().filter(|key| !key.is_empty())));
    assert_eq!((count, last), (1499, applied[1498].id()));

    let id = request_id();
    assert_eq!(remote.execute_once(id, &"a".into()).wait(), Ok(Ok(())));
    assert_eq!(replica.execute_once(id, &"a".into(), PATIENCE), Ok(()));
    assert_eq!(remote.execute_once(id, &"b".into()).wait(), Err(CallError::Refused(Error::IdReused)));
    assert_eq!(remote.execute(&"a".repeat(1 << 20)).wait(), Err(CallError::NotSubmitted(Error::TooLong)));
    assert_eq!(
        [true, false].map(|is_fine| remote.query(&is_fine).wait()),
        [Ok(1500), Err(Error::Rejected("no".into()))]
    );
    assert!(matches!(remote.query::<u64>(&"what").wait(), Err(Error::Malformed(_))));

    let mut stream = TcpStream::connect(server.address()).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
    assert!(std::io::read_to_string(stream).unwrap().contains("\npaxos_service_undone_total 0\n"));
}

#[test]
fn a_subscriber_tries_the_other_gateways_before_it_reports_lost_events() {
    let (_cluster, [first, second, _third]) = nodes::<3>();
    let (forgetful, replica) = start::<0>(&first, Gateway::new());
    let (lasting, keeper) = start::<{ 1 << 20 }>(&second, Gateway::new());
    // A replica that came after the commands would load a peer's state, and have none of their events in its files.
    keeper.execute(&"other".into(), PATIENCE).unwrap();
    drop(keeper);
    let remote = open::<Lasting>([forgetful.url(), lasting.url()]);
    remote
        .execute_many(&vec!["a b&".to_string(); 500])
        .wait()
        .into_iter()
        .for_each(|reply| reply.unwrap().unwrap());
    let mut events = remote.events("a b&", EventStart::After(EventId::START)).wait().unwrap();
    let mut next = || events.receive(PATIENCE).unwrap().value::<u64>().unwrap();
    assert!((2..=501).all(|count| next() == count));
    drop(lasting);
    replica.execute(&"a b&".into(), PATIENCE).unwrap();
    assert_eq!((next(), events.receive(Duration::from_millis(1))), (502, Err(Error::TimedOut)));
    let alone = open::<Lasting>([forgetful.url()]);
    assert_eq!(alone.events("", EventStart::After(EventId::START)).wait().unwrap_err(), Error::EventsLost);
}

#[test]
fn a_subscriber_gets_the_events_before_a_damaged_block_and_then_its_loss() {
    let (cluster, [node]) = nodes::<1>();
    let (server, replica) = start::<{ 1 << 20 }>(&node, Gateway::new());
    replica.call_many([r#""a""#; 9000], PATIENCE).iter().for_each(|reply| _ = reply.unwrap());
    replica.save(PATIENCE).unwrap();
    let files = std::fs::read_dir(cluster.conf().with_file_name("node-0/replica/events"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let longest = files.max_by_key(|file| file.metadata().unwrap().len()).unwrap();
    let mut bytes = std::fs::read(&longest).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(longest, bytes).unwrap();

    let remote = open::<Lasting>([format!("{}/nowhere", server.url()), server.url()]);
    let mut events = remote.events("", EventStart::After(EventId::START)).wait().unwrap();
    let end = (1..).find_map(|count| match events.receive(PATIENCE) {
        Ok(event) => (event.value() != Ok(count)).then(|| panic!("event {count} is wrong")),
        Err(error) => Some((count, error)),
    });
    assert!(matches!(end, Some((2.., Error::EventsLost))), "{end:?}");
}

#[test]
fn an_error_names_its_cause_and_whether_the_command_may_have_run() {
    let (cluster, [node]) = nodes::<1>();
    let tokens = cluster.write("tokens", format!("write {TOKEN}\n"));
    std::fs::set_permissions(&tokens, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    let (server, replica) = start::<0>(&node, Gateway::new().tokens(tokens));
    replica.wait_ready(PATIENCE).unwrap();
    let call = |url: String, token: &str, timeout| {
        let remote = RemoteOptions::new([url]).write_token(token).timeout(timeout).open::<Ticker>().unwrap();
        remote.execute(&"a".into()).wait()
    };
    assert_eq!(call(server.url(), &format!("{TOKEN}\n"), PATIENCE), Ok(Ok(())));
    assert!(matches!(
        call(server.url(), "wrong", PATIENCE),
        Err(CallError::NotSubmitted(Error::Configuration(_)))
    ));
    let lost = call(drop_response(server.address()), TOKEN, Duration::from_secs(1));
    assert!(matches!(lost, Err(CallError::OutcomeUnknown { cause: Error::Unavailable(_), .. })), "{lost:?}");
    for url in
        ["db1:7080", "", "http://db1:7080,http://db2:7080", "http://ada:secret@db1", "http://db1:70800"]
    {
        let refusal = Remote::<Ticker>::open([url]).unwrap_err().to_string();
        assert!(refusal.contains("name each gateway") && !refusal.contains("secret"), "{refusal}");
    }
}
