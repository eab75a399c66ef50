//! The traits and the options of the Rust library's types.

use crate::cluster::PATIENCE;
use crate::typed::nodes;
use paxos::testing::{Counterexample, Random};
use paxos::*;
use std::fmt::Debug;
use std::hash::Hash;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

/// A change of a private field can take these traits away from a public type.
const _: () = {
    const fn shared<T: Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Debug>() {}
    const fn synced<T: Send + Sync + Unpin + Debug>() {}
    const fn sent<T: Send + Unpin + Debug>() {}
    const fn data<T: Clone + Eq + Send + Sync + Debug>() {}
    const fn key<T: Copy + Ord + Hash>() {}
    const fn error<T: std::error::Error + Clone + Send + Sync + 'static>() {}

    // Threads can share a replica whose state they could not share.
    shared::<(Client, Node, Replica<std::cell::Cell<u8>>, Config, ConfigBuilder, Timers, Random)>();
    synced::<(Members, Replies, PendingCalls, PendingCall<Database, Vec<u8>>, LearnerOptions)>();
    sent::<(Learner, Events, Replay)>();
    data::<(ReplicaStatus, Value<'_>, Ticket, Member, MemberList, Event, EventId, EventStart)>();
    key::<(Position, RequestId)>();
    error::<Error>();
    error::<CallError>();
    error::<Failure>();
    error::<Rejection>();
    error::<Counterexample>();
};

/// Keeps its position and the library's records itself.
#[derive(Clone, Default)]
struct Database {
    count: u64,
    version: u32,
    position: Option<Position>,
    records: Vec<u8>,
}

impl StateMachine for Database {
    fn apply(&mut self, _: &Value<'_>, reply: &mut Vec<u8>) {
        self.count += 1;
        reply.extend(format!("{} at {}", self.count, self.version).bytes());
    }

    fn position(&self) -> Option<Position> {
        self.position
    }

    fn store_record(&mut self, position: Position, record: &[u8], replaces: bool) {
        if replaces {
            self.records.clear();
        }
        self.records.extend(record);
        self.position = Some(position);
    }

    fn load_records(&mut self) -> Option<Vec<u8>> {
        Some(self.records.clone())
    }

    fn service_versions(&self) -> std::ops::RangeInclusive<u32> {
        1..=2
    }

    fn set_service_version(&mut self, version: u32) {
        self.version = version;
    }

    fn on_upgrade(&mut self, version: u32) {
        self.count += 10 * u64::from(version);
    }
}

#[test]
fn a_database_gets_its_version_and_its_request_ids_back_from_its_records() {
    let (_cluster, [node]) = nodes::<1>();
    let (replica, id) = (node.replica(Database::default()).unwrap(), RequestId::from_key(b"abc"));
    assert_eq!(id, RequestId { client: 0xba78_16bf_8f01_cfea, sequence: 0x4141_40de_5dae_2223 });
    assert_eq!(replica.call_once(id, b"add", PATIENCE).unwrap(), b"1 at 1");
    replica.upgrade(2, PATIENCE).unwrap();
    let stored = replica.read(PATIENCE, Database::clone).unwrap();
    drop(replica);
    let replica = node.replica(Database { version: 0, ..stored }).unwrap();
    assert_eq!(pollster::block_on(replica.call_once_async(id, b"add")).unwrap(), b"1 at 1");
    assert_eq!(replica.call_once(id, b"other", PATIENCE).unwrap_err().into_cause(), Error::IdReused);
    assert_eq!(replica.call(b"add", PATIENCE).unwrap(), b"22 at 2");
}

#[test]
fn guests_draw_their_ids_and_begin_where_their_options_say() {
    let cluster = crate::nodes::nodes(1, true, "cluster guests\n");
    let config = Config::load(cluster.conf()).unwrap();
    let node = Node::open(&config, 1, cluster.conf().with_file_name("node")).unwrap();
    pollster::block_on(node.wait_leadership_async(true)).unwrap();
    assert_eq!(node.members().lead_any(PATIENCE).unwrap().nodes.len(), 1);
    let client = Client::open_auto(&config).unwrap();
    assert!(matches!(client.resume_after(PATIENCE), Err(Error::Configuration(_))));
    client.wait(client.submit(b"first").unwrap(), PATIENCE).unwrap();
    let end = Learner::find_end(&config, PATIENCE).unwrap();
    client.wait(client.submit(b"second").unwrap(), PATIENCE).unwrap();

    let options = LearnerOptions::new;
    for (options, expected) in [
        (options(), "first"),
        (options().oldest().passive(true), "first"),
        (options().id(5).from(end), "second"),
    ] {
        let mut learner = Learner::open_with(&config, options).unwrap();
        let value = learner.receive(PATIENCE).unwrap();
        assert_eq!((value.bytes, Some(value.client)), (expected.as_bytes(), client.id()));
    }
    let foreign = Position { log_id: end.log_id.wrapping_add(1).max(1), ..end };
    let mut learner = Learner::open(&config, 6, foreign).unwrap();
    assert!(matches!(learner.receive(PATIENCE), Err(Error::Ended(_))));
    assert_eq!(learner.failure().map(|failure| failure.kind()), Some(FailureKind::OtherOrder));
    assert_eq!(node.wait_failure(Duration::ZERO), Err(Error::TimedOut));
}
