//! What a round of durable calls costs. These counts predict its speed on any machine.

use crate::run;
use paxos_sim::world::{CallLoop, RoundCosts};

/// A burst takes some time on the link, so an acceptor needs several reads for it.
const NODES: &str = "there is no multicast; nodes 1 2 3; 3 durable acceptors; 3 replicas; \
                     replicas get 1 call; expect replicas answer within 20s; \
                     expect proposer 1 leads within 9s; pass 3s; \
                     disk of acceptors takes 1ms; links carry 10000 Mbit/s";
const CALLERS: usize = 256;

/// The costs of these rounds at the leader, after as many others.
fn costs(cluster: &str, bytes: usize, rounds: usize) -> RoundCosts {
    let mut world = run(&format!("segments of 4096 KiB; {cluster}"));
    let load = CallLoop { replica: 1, callers: CALLERS, bytes, rounds };
    let [_, costs] = [(); 2].map(|()| world.loop_calls(load).unwrap_or_else(|failure| panic!("{failure}")));
    assert_eq!((costs.writes.len(), costs.held_tails), (3, 0));
    costs
}

#[test]
fn a_round_of_short_calls_takes_one_sync() {
    for writes in costs(NODES, 64, 20).writes.values() {
        assert_eq!(writes.len(), 20, "{writes:?}");
    }
}

#[test]
fn on_a_slow_disk_a_round_goes_in_several_parts() {
    for writes in costs(&format!("{NODES}; disk of acceptors takes 4ms"), 64, 40).writes.values() {
        assert!((3 * 40..=5 * 40).contains(&writes.len()), "{writes:?}");
    }
}

#[test]
fn a_round_of_long_calls_takes_two_syncs_of_equal_size() {
    // Flow control cuts a half in two unless the hosts grant the receive buffers that a node asks for.
    let cluster = format!("acceptors have 4096 KiB; learners have 4096 KiB; {NODES}");
    for writes in costs(&cluster, 1024, 6).writes.values() {
        // The callers need one round to form halves, which may leave a remainder for the last write.
        assert!(writes.len() <= 13, "{writes:?}");
        assert!(writes[2..12].iter().all(|bytes| (128 << 10..140 << 10).contains(bytes)), "{writes:?}");
    }
}

#[test]
fn reused_segments_take_each_byte_once() {
    // A log needs a new segment whenever it grows longer than ever before, which depends on when replicas save.
    // The learner that crashes holds it at four times `keep`, so it stops growing during the first rounds.
    let cluster = format!(
        "checkpoints every 256 instances; acceptors keep 4096 KiB; {NODES}; \
         start learner 9; pass 1s; crash learner 9; pass 1s"
    );
    for writes in costs(&cluster, 1024, 100).writes.values() {
        let ratio = writes.iter().sum::<u64>() as f64 / (100 * CALLERS * 1024) as f64;
        assert!((1.0..=1.1).contains(&ratio), "{ratio}: {writes:?}");
    }
}

#[test]
fn callers_that_take_a_millisecond_to_return_cost_no_watermarks() {
    let mut world = run(&format!("segments of 4096 KiB; {NODES}; program of learner 1 takes 1ms"));
    let before = world.sent(wire::Kind::Watermark);
    world.loop_calls(CallLoop { replica: 1, callers: CALLERS, bytes: 64, rounds: 20 }).unwrap();
    let watermarks = world.sent(wire::Kind::Watermark) - before;
    assert!(watermarks < 5, "{watermarks}");
}
