//! Calls that share a group, and `call_many`.

use crate::cluster::{Cluster, PATIENCE};
use paxos::{CallError, Config, Error, Node, StateMachine, Value};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;
use wire::Role;

/// Replies with the command. It applies `hold` only when the test lets it.
struct Echo {
    is_nonblocking: bool,
    gate: Option<Receiver<()>>,
    count: usize,
}

impl StateMachine for Echo {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        if command.bytes == b"hold" {
            self.gate.as_ref().unwrap().recv_timeout(PATIENCE).unwrap();
        }
        self.count += 1;
        reply.extend_from_slice(command.bytes);
    }

    fn is_nonblocking(&self) -> bool {
        self.is_nonblocking
    }
}

fn node() -> (Cluster, Node) {
    let members = [(Role::Proposer, 1), (Role::Acceptor, 1)];
    let cluster = Cluster::listing(members, "127.0.0.1", "heartbeat 100ms\nsuspect 500ms\ndata none\n");
    let node = Node::open(&Config::load(cluster.conf()).unwrap(), 1, cluster.conf().with_file_name("data-1"));
    (cluster, node.unwrap())
}

#[test]
fn each_caller_gets_its_own_reply_among_batches_reads_and_withdrawn_calls() {
    for is_nonblocking in [false, true] {
        let (_cluster, node) = node();
        let replica = node.replica(Echo { is_nonblocking, gate: None, count: 0 }).unwrap();
        let command =
            |number: usize| format!("{number}\n").repeat(if number == 70 { 40_000 } else { number % 4 });
        let (mut singles, mut batches, mut reads) = (Vec::new(), Vec::new(), Vec::new());
        for number in 0..500 {
            singles.push((number, replica.call_async(command(number).as_bytes())));
            match number % 100 {
                7 => batches.push((number, replica.call_many_async((0..number).map(command)))),
                13 => reads.push(replica.read_async(|echo| echo.count)),
                17 | 18 => drop(replica.call_async(b"withdrawn")),
                _ => {}
            }
        }
        for (number, call) in singles.into_iter().rev() {
            assert_eq!(call.wait(PATIENCE), Ok(command(number).into_bytes()));
        }
        for (count, batch) in batches {
            let replies = pollster::block_on(batch);
            let expected: Vec<_> = (0..count).map(command).collect();
            assert!(replies.iter().eq(expected.iter().map(|command| Ok(command.as_bytes()))), "{replies:?}");
        }
        assert!(reads.into_iter().all(|read| pollster::block_on(read).is_ok()));
        assert!(replica.call_many([b""; 0], PATIENCE).is_empty());
    }
}

#[test]
fn a_batch_that_times_out_tells_what_became_of_each_command() {
    let ((_cluster, node), (open, gate)) = (node(), mpsc::channel());
    let replica = node.replica(Echo { is_nonblocking: false, gate: Some(gate), count: 0 }).unwrap();
    replica.call(b"", PATIENCE).unwrap();
    let first = replica.call_async(b"first");
    let batch = replica.call_many_async(["hold"].into_iter().chain(["later"; 999]));
    assert_eq!(first.wait(PATIENCE), Ok(b"first".to_vec()), "it need not wait for its successor");
    let replies = batch.wait(Duration::ZERO);
    let is_unknown = |reply: &_| matches!(reply, Err(CallError::OutcomeUnknown { .. }));
    let submitted = replies.iter().take_while(is_unknown).count();
    assert!((1..1000).contains(&submitted), "{submitted} were submitted");
    assert!(
        replies.iter().skip(submitted).all(|reply| reply == Err(CallError::NotSubmitted(Error::TimedOut)))
    );
    open.send(()).unwrap();
    assert_eq!(replica.read(PATIENCE, |echo| echo.count), Ok(2 + submitted));
}

#[test]
fn a_batch_is_refused_as_a_whole() {
    let (_cluster, node) = node();
    let replica = node.replica(Echo { is_nonblocking: true, gate: None, count: 0 }).unwrap();
    let long = vec![0; (1 << 20) + 1];
    let is_refused = |commands: &[&[u8]], error: Error| {
        let replies = replica.call_many(commands, PATIENCE);
        replies.iter().eq(commands.iter().map(|_| Err(CallError::NotSubmitted(error.clone()))))
    };
    assert!(is_refused(&[b"short", &long], Error::TooLong));
    assert!(is_refused(&[&long[1..]; 128], Error::Overloaded));
    assert_eq!(replica.read(PATIENCE, |echo| echo.count), Ok(0));
    replica.close().unwrap();
    assert!(is_refused(&[b"a", b"b"], Error::Ended("it was closed".into())));
}
