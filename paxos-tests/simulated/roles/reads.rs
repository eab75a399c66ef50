//! Linearizable reads ask a majority of the voters, and write nothing.

use crate::members::{NETWORKS, QUICK, add};
use crate::run;
use paxos_sim::World;
use wire::Kind;

const SERVICE: &str = "3 durable acceptors; 3 proposers; 3 replicas; client 11 submits 1 value; \
    expect clients done within 20s; expect replicas answer within 20s; pass 500ms; expect replicas answer within 1s";
const NODES: &str = "nodes 1 2 3;";
/// Some callers give up within milliseconds, so not every read gets an answer.
const READS: &str = "replica 2 gets 20 reads; pass 3ms";

/// What some steps have added to a run.
#[derive(Debug)]
struct Growth {
    reads: u64,
    instances: u64,
    requests: u64,
}

fn growth(setting: &str, opening: &str, steps: &str) -> Growth {
    let opening = format!("{setting} {QUICK} {SERVICE}; {opening}");
    let (before, after) = (run(&opening), run(&format!("{opening}; {steps}")));
    let added = |count: fn(&World) -> u64| count(&after) - count(&before);
    Growth {
        reads: added(|world| world.tally()["read"]),
        instances: added(World::frontier),
        requests: added(|world| world.sent(Kind::ReadRequest)),
    }
}

#[track_caller]
fn reads_write_nothing(setting: &str, opening: &str) {
    let growth = growth(setting, opening, READS);
    assert!(growth.reads >= 18 && growth.instances == 0, "{setting} {opening}: {growth:?}");
}

#[test]
fn reads_wait_for_no_disk_and_no_minority() {
    for network in NETWORKS {
        for (hosts, fault) in [(NODES, "pause acceptor 1 for 5s"), ("", "crash acceptor 3; crash proposers")]
        {
            reads_write_nothing(
                &format!("{network} {hosts}"),
                &format!("disk of acceptors takes 1s; {fault}"),
            );
        }
    }
}

#[test]
fn a_slow_command_does_not_make_later_reads_write() {
    let reads = "replica 2 gets 2 reads; pass 40ms;".repeat(40);
    let opening = format!("disk of acceptors takes 150ms; replica 2 gets 1 call; {reads} pass 1ms");
    let growth = growth(NODES, &opening, &format!("{reads} pass 1ms"));
    assert!(growth.reads >= 60 && growth.instances == 0, "{growth:?}");
}

#[test]
fn a_lone_read_takes_one_round_trip() {
    let growth = growth("delay 10ms;", "pass 1s", "replica 2 gets 1 read; pass 23ms");
    assert_eq!((growth.reads, growth.requests), (1, 3));
}

#[test]
fn reads_overtake_calls_that_wait_for_a_full_log_or_full_disks() {
    for (setting, full) in [
        ("checkpoints every 8 instances; acceptors keep 30 KiB;", "replicas"),
        ("segments of 128 KiB;", "acceptors"),
    ] {
        let opening = format!(
            "replica 2 gets 3 calls; pass 100ms; disk of {full} is full; client 12 submits 400 values of 1200 bytes; \
             pass 2s; replica 2 gets 3 calls; replica 2 gets 3 reads; pass 700ms"
        );
        reads_write_nothing(&format!("{NODES} {setting}"), &opening);
    }
}

#[test]
fn a_replica_that_restarts_beside_full_disks_answers_reads() {
    for saves in ["", "replica 2 saves; pass 1s;"] {
        let opening = format!(
            "replica 2 gets 3 calls; pass 100ms; replica 2 saves; pass 1s; replica 2 gets 3 calls; pass 100ms; \
             disk of acceptors is full; client 12 submits 400 values of 1200 bytes; pass 2s; {saves} \
             restart replica 2; pass 2s"
        );
        reads_write_nothing("segments of 128 KiB;", &opening);
    }
}

#[test]
fn a_read_gets_the_votes_that_its_replica_has_missed() {
    let opening = "replica 2 hears no 2b; replica 2 hears no watermark; replica 1 gets 1 call; pass 20ms; \
                   crash proposers; pass 1ms; replica 2 hears again";
    reads_write_nothing("", opening);
}

#[test]
fn marks_fill_the_log_up_to_a_vote_that_no_leader_knows() {
    let opening = "acceptor 1 hears no 2a; acceptor 2 hears no 2a; client 12 submits 5 values of 1200 bytes; pass 100ms; \
                   crash client 12; crash proposer 1; acceptor 3 is cut off; pass 10ms; acceptor 1 hears again; acceptor 2 hears again; \
                   expect proposer 2 leads within 5s; pass 100ms; acceptor 3 hears no 1a; nobody is cut off; pass 500ms; \
                   crash acceptor 1";
    let growth = growth("", opening, &format!("{READS}; pass 200ms; {READS}; {READS}"));
    assert!(growth.reads >= 50 && (1..10).contains(&growth.instances), "{growth:?}");
}

#[test]
fn reads_find_the_voters_after_each_procedure() {
    let growth = format!("{} {} crash acceptor 3;", add(4, 4), add(5, 5));
    let migration = "the cluster moves; expect the cluster moved within 20s;";
    let restart = "revive acceptor 1; revive acceptor 2; revive acceptor 3; revive replica 2;";
    let (recovery, restore) =
        (format!("recover from acceptor 2; {restart}"), format!("back up; restore; {restart}"));
    for procedure in [&growth, migration, &recovery, &restore] {
        let settle = "expect replicas answer within 20s; pass 1s; expect replicas answer within 1s";
        reads_write_nothing(NODES, &format!("{procedure} {settle}"));
    }
}
