//! Acceptors go on while their disks are slow or hang (invariant 28).

use crate::members::{NETWORKS, QUICK, THREE};
use crate::{run, run_seed};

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
