//! Clients that start anew, and processes that share an id.

use crate::{run, sweep, sweep_and};
use paxos_core::limits::CLIENTS_MAX;
use paxos_core::protocol::Stop;
use wire::Role;

#[test]
fn a_client_that_starts_anew_takes_the_place_of_its_former_life() {
    sweep(20, |seed| {
        format!(
            "3 acceptors; 2 proposers; 2 learners; client 1 submits 500 values of 300 bytes at 2000/s; \
             client 2 submits 200 odd values; after {}us restart client 1; expect all delivered within 5s",
            50_000 + seed * 3000
        )
    });
}

#[test]
fn of_two_clients_with_one_id_the_newer_ends_and_the_older_goes_on() {
    let script = |seed| {
        format!(
            "3 acceptors; 2 proposers; 2 learners; client 1 submits 300 values at 500/s; after {}ms start another client 1; \
             expect all delivered within 5s",
            20 * (seed % 25)
        )
    };
    sweep_and(10, script, |world| {
        let ends: Vec<_> = world.ended().iter().map(|ended| (ended.who.incarnation, ended.stop)).collect();
        assert!(matches!(ends[0].1, Stop::SameId { .. }) && ends[0].0 > ends[1].0, "{ends:?}");
        assert_eq!(ends[1].1, Stop::Done);
    });
}

#[test]
fn of_two_processes_with_one_id_the_newer_ends() {
    for (role, id) in [(Role::Proposer, 1), (Role::Proposer, 2), (Role::Learner, 2)] {
        let world = run(&format!(
            "3 acceptors; 2 proposers; 2 learners; client 1 submits 1000 values at 1000/s; wait 300ms; start another {role} {id}; \
             wait 10ms; expect {role} {id} ended; expect all delivered within 3s"
        ));
        let ended = world.ended()[0];
        assert_eq!((ended.who.role, ended.who.id), (role, id));
        assert!(matches!(ended.stop, Stop::SameId { .. }) && ended.who.incarnation >> 22 > 1_000 + 7);
    }
}

/// Nothing is decided for some time. Clients with something in the log fall asleep, and newcomers take their places at
/// the leader. When they awake they submit again what is in the log already.
#[test]
fn what_the_leader_forgot_that_it_had_logged_is_decided_twice_and_delivered_once() {
    let newcomers: String = (2000..2040).map(|id| format!("client {id} submits 1 value; ")).collect();
    run(&format!(
        "proposers have 8192 KiB; 3 acceptors; 1 proposer; 1 learner; expect acceptors whole within 5s; \
         {} clients submit 2 values at 1/s; wait 500ms; proposers hear no 2b; wait 700ms; pause clients for 3s; \
         wait 1100ms; {newcomers}wait 2s; heal; expect all delivered within 60s",
        CLIENTS_MAX - 4
    ));
}
