//! Acceptors go on while their disks are slow or hang (invariant 28).

use crate::members::{NETWORKS, QUICK, THREE};
use crate::{run, run_seed};
use paxos_sim::World;

const LAYOUTS: [&str; 2] = ["", "nodes 1 2 3;"];

/// A cluster that has ordered a value, and counts from here on.
fn settled(layout: &str) -> String {
    format!(
        "suspicion after 400ms; {layout} 3 durable acceptors; 3 proposers; 1 learner; wait 1s; \
         client 8 submits 1 value; expect all delivered within 9s; pass 1s; begin counting"
    )
}

#[test]
fn values_are_decided_at_the_pace_of_the_disks_without_an_election() {
    for layout in LAYOUTS {
        for (sync, faults) in [
            (700, "disk of acceptors takes 700ms"),
            (4000, "disk of acceptors takes 4s"),
            (700, "disk of acceptor 2 takes 700ms; crash acceptor 3"),
            (700, "disk of acceptor 2 takes 700ms; disk of acceptor 1 hangs"),
        ] {
            run(&format!(
                "{}; {faults}; client 9 submits 50 values; expect all delivered within {}ms; pass 3s; \
                 expect at most 0 campaigns",
                settled(layout),
                4 * sync
            ));
        }
    }
}

#[test]
fn one_disk_that_hangs_delays_nobody() {
    for layout in LAYOUTS {
        run(&format!(
            "{}; disk of acceptor 1 hangs; client 9 submits 5000 values of 1000 bytes; \
             expect all delivered within 1s; expect at most 0 campaigns",
            settled(layout)
        ));
    }
}

#[test]
fn a_dead_leader_is_replaced_beside_slow_disks() {
    for layout in LAYOUTS {
        run(&format!(
            "{}; disk of acceptors takes 700ms; client 9 submits 1 value; pass 300ms; crash proposer 1; \
             expect proposer 2 leads within 3s; expect all delivered within 5s; expect at most 2 campaigns",
            settled(layout)
        ));
    }
}

#[test]
fn members_change_beside_slow_disks() {
    let load = "client 9 submits 200 values at 10/s;";
    for (network, load) in NETWORKS.into_iter().zip(["", load]) {
        let three = format!("{network} {QUICK} {THREE} pass 1s; begin counting; {load}");
        run_seed(
            2,
            &format!(
                "{three} disk of acceptors takes 1s; node 2 takes the lead; expect the members changed within 9s; \
             expect proposer 2 leads within 9s; node 4 is added; expect the members changed within 9s; \
             expect all delivered within 40s; expect at most 2 campaigns"
            ),
        );
        run(&format!(
            "{three} crash acceptor 3; disk of acceptor 2 takes 1s; pass 2s; node 3 is removed; \
             expect the members changed within 60s; expect 2 voters within 60s; expect all delivered within 60s; \
             expect at most 2 campaigns"
        ));
    }
}

#[test]
fn disks_that_keep_a_slow_pace_are_no_outage() {
    let check = "pass 700ms; expect status finds disk-slow; expect node 2 ready;".repeat(6);
    run(&format!(
        "{}; disk of acceptors takes 3s; client 9 submits 200 values at 10/s; pass 7s; {check} pass 1ms",
        settled(LAYOUTS[1])
    ));
}

#[test]
fn a_disk_that_hangs_is_found_and_its_node_is_no_spare() {
    run(&format!(
        "{}; disk of acceptor 3 hangs; client 9 submits 5 values; pass 3s; expect status finds acceptor-missing; \
         expect node 3 not ready; disk of acceptor 2 hangs; client 10 submits 5 values; pass 3s; \
         expect status finds no-majority; follow the advice; expect all delivered within 9s",
        settled(LAYOUTS[1])
    ));
}

/// The stream is so dense that a value arrives during each sync of 3 ms.
const STREAM: &str = "submits 600 values at 2000/s";

fn count(world: &World, event: &str) -> u64 {
    world.tally().get(event).copied().unwrap_or(0)
}

#[test]
fn writes_overlap_only_at_level_7_and_only_while_the_disk_is_slow() {
    let overlaps = |level: u8, syncs: &[u64]| {
        let mut script = format!("programs have level {level}; {}", settled("nodes 1 2 3;"));
        for (client, sync) in (10..).zip(syncs) {
            script += &format!(
                "; disk of acceptors takes {sync}ms; client {client} {STREAM}; expect all delivered within 2s"
            );
        }
        count(&run(&script), "writes overlap")
    };
    assert_eq!(overlaps(6, &[3]), 0);
    let (slow, quick_again) = (overlaps(7, &[3]), overlaps(7, &[3, 0]));
    assert!(slow > 300 && quick_again < slow + 30, "{slow}, {quick_again}");
    assert!(overlaps(7, &[3, 0, 3]) > quick_again + 300);
}

#[test]
fn power_cuts_among_overlapping_writes_lose_no_vote_and_pass_for_no_damage() {
    for layout in LAYOUTS {
        let mut script = format!("{}; disk of acceptors takes 3ms", settled(layout));
        for client in 10..20 {
            let how = if client % 2 == 0 { "cut the power of" } else { "crash" };
            script += &format!(
                "; client {client} {STREAM}; pass 200ms; {how} acceptors; revive acceptor 1; revive acceptor 2; \
                 revive acceptor 3; expect clients done within 9s"
            );
        }
        let world = run(&script);
        assert!(count(&world, "write overtaken") > 0 && count(&world, "frame behind a gap") > 0);
    }
}
