//! What a node does with its earlier log after `paxos migrate`.

use crate::cluster::{PATIENCE, until};
use crate::nodes::nodes;
use paxos::{Config, Error, Learner, Node, Position, Replica, Snapshot, StateMachine, Value};
use std::fs;
use std::io::{self, Read};
use std::process::Stdio;

/// Counts commands. While `saves` is false, every snapshot fails.
struct Counter {
    count: u64,
    saves: bool,
}

impl StateMachine for Counter {
    fn apply(&mut self, _: &Value<'_>, reply: &mut Vec<u8>) {
        self.count += 1;
        reply.extend(self.count.to_be_bytes());
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let Counter { count, saves } = *self;
        Some(Box::new(move |to| if saves { write!(to, "{count}") } else { Err(io::ErrorKind::Other.into()) }))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.count = io::read_to_string(from)?.parse().map_err(io::Error::other)?;
        Ok(())
    }
}

fn count(replica: &Replica<Counter>, command: &[u8]) -> u64 {
    u64::from_be_bytes(replica.call(command, PATIENCE).unwrap().try_into().unwrap())
}

#[test]
fn a_node_serves_the_earlier_log_with_either_file_until_the_new_one_is_trimmed() {
    let [old, new] =
        ["no", "yes"].map(|more| nodes(1, true, &format!("continues {more}\ncluster {more}\nkeep 16MiB\n")));
    let [path, data] = ["new.conf", "data-1"].map(|name| old.conf().with_file_name(name));
    fs::copy(new.conf(), &path).unwrap();
    let [before, after] = [old.conf(), &path].map(|path| Config::load(path).unwrap());
    let serve =
        |config, saves| Node::open(config, 1, &data).unwrap().replica(Counter { count: 0, saves }).unwrap();
    let has_old_log = || paxos_engine::disk::files::Segments::of(&data).owner().is_some();

    let replica = serve(&before, false);
    assert_eq!(count(&replica, b"old"), 1);
    old.run(&["migrate"], old.conf(), &[path.to_str().unwrap()], Stdio::null()).succeeds();
    assert_eq!(count(&replica, b"new"), 2);
    drop(replica);

    let replica = serve(&after, true);
    assert_eq!(count(&replica, b"restarted"), 3, "it has no snapshot, and reads both logs");
    let mut learner = Learner::open(&before, 9, Position::START).unwrap();
    for expected in ["old", "new", "restarted"] {
        assert_eq!(learner.receive(PATIENCE).unwrap().bytes, expected.as_bytes());
    }
    drop(learner);

    let mut last = 0;
    until(|| {
        assert!(last < 400, "the earlier log is never freed");
        last = count(&replica, &vec![0; 1 << 20]);
        (!has_old_log()).then_some(()).ok_or("the earlier log is there".into())
    });
    drop(replica);
    assert_eq!(count(&serve(&before, true), b"with the old file"), last + 1);
    assert!(!has_old_log());

    let edited = Config::parse(&format!("{}mtu 1400\n", fs::read_to_string(&path).unwrap())).unwrap();
    assert!(matches!(Node::open(&edited, 1, &data), Err(Error::Configuration(_))));
}
