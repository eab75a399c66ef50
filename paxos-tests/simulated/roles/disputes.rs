//! Replicas that differ without a majority. The checker refuses an answer from any state but the chosen one.

use crate::sweep_and;

const THREE: &str = "nodes 1 2 3; suspicion after 400ms; 3 durable acceptors; 3 proposers";
const ANSWER: &str = "replicas get 10 calls; expect one state answers within 2s";
const READY: &str = "expect replicas rest within 20s";

/// Even seeds have typed services.
fn service(seed: u64, replicas: usize) -> String {
    let typed = if seed.is_multiple_of(2) { "services are typed; " } else { "" };
    format!(
        "{THREE}; {typed}{replicas} replicas; replicas get 10 calls; expect replicas answer within 20s; {READY}; pass 3s"
    )
}

/// A service whose replicas have drifted by these amounts, and know it.
fn dispute(seed: u64, amounts: &[u64]) -> String {
    let drifts: String =
        (1..).zip(amounts).map(|(id, by)| format!("replica {id} drifts by {by}; ")).collect();
    format!("{}; {drifts}client 20 submits 1 value; pass 3s; {ANSWER}", service(seed, amounts.len()))
}

/// Runs four seeds, in which a disputed replica must answer, and this many replicas must end.
fn check(ends: u64, script: impl Fn(u64) -> String) {
    sweep_and(4, script, |world| {
        assert!(world.tally().contains_key("answered in a dispute"));
        assert_eq!(world.tally().get("canary stopped").copied().unwrap_or(0), ends);
    });
}

#[test]
fn only_the_oldest_state_answers_and_no_replica_ends() {
    for amounts in [&[1, 0][..], &[1, 2, 3], &[1, 2, 2, 1]] {
        check(0, |seed| format!("{}; replicas get 300 calls; pass 12s; {ANSWER}", dispute(seed, amounts)));
    }
}

#[test]
fn a_replica_that_yields_saves_nothing_although_the_log_grows() {
    check(0, |seed| {
        format!(
            "checkpoints every 16 instances; acceptors keep 50 KiB; {}; client 21 submits 300 values of 1200 bytes; \
             pass 3s; {ANSWER}",
            dispute(seed, &[0, 1])
        )
    });
}

#[test]
fn the_next_replica_soon_answers_when_the_oldest_dies() {
    check(0, |seed| {
        format!(
            "{}; crash replica 1; expect one state answers within 3500ms; revive replica 1; {ANSWER}; pass 4s; {ANSWER}",
            dispute(seed, &[1, 2, 3])
        )
    });
}

#[test]
fn a_replica_that_yields_does_not_answer_after_its_restart() {
    for pause in [1, 15_000] {
        check(0, |seed| {
            format!(
                "{}; crash replica 2; pass {pause}ms; revive replica 2; replica 2 gets 100 calls; pass 4s; {ANSWER}",
                dispute(seed, &[0, 1])
            )
        });
    }
}

/// The older replica is not ready without its peer's acceptor, and its dispute expires meanwhile.
#[test]
fn a_replica_that_yields_does_not_answer_after_an_outage_of_the_cluster() {
    let two = "nodes 1 2; suspicion after 400ms; 2 durable acceptors; 2 proposers";
    check(0, |seed| {
        format!(
            "{}; crash replica 2; pass 15s; revive replica 2; replica 2 gets 10 reads; pass 4s; {ANSWER}",
            dispute(seed, &[0, 1]).replacen(THREE, two, 1)
        )
    });
}

#[test]
fn a_replica_that_restarts_in_a_dispute_waits_for_a_late_comparison() {
    check(0, |_| {
        format!(
            "{}; crash replica 2; replica 2 hears no comparison; revive replica 2; replica 2 gets 10 reads; pass 4s; \
             replica 2 hears again; {ANSWER}",
            dispute(0, &[0, 1])
        )
    });
}

#[test]
fn a_replica_that_restarts_with_an_early_clock_waits_for_its_comparison() {
    check(0, |seed| {
        let restarts = "clocks are set back; restart acceptor 2; restart acceptor 1; restart acceptor 3";
        format!(
            "{}; end replica 2; pass 4s; revive replica 2; replica 2 gets 10 calls; pass 4s; {ANSWER}",
            dispute(seed, &[0, 1]).replacen(THREE, &format!("{THREE}; {restarts}"), 1)
        )
    });
}

#[test]
fn a_replica_that_yields_does_not_answer_after_a_partition() {
    check(0, |seed| {
        format!(
            "{}; learner 3, client 3 are cut off; replica 3 gets 10 calls; pass 15s; nobody is cut off; \
             replica 3 gets 100 calls; {ANSWER}",
            dispute(seed, &[1, 2, 3])
        )
    });
}

/// The service is typed, because a database would have committed that work.
#[test]
fn a_rollback_undoes_the_work_of_a_canary_that_has_closed() {
    check(0, |_| {
        format!(
            "{}; end replica 2; pass 1s; state machines behave as before; revive replica 2; {READY}",
            dispute(0, &[0, 1])
        )
    });
}

#[test]
fn a_majority_that_forms_later_overrules_the_oldest_replica() {
    check(1, |seed| {
        format!(
            "{}; crash replica 3; pass 11s; replica 1 drifts by 1; client 20 submits 1 value; pass 3s; {ANSWER}; \
             revive replica 3; pass 5s; {READY}",
            service(seed, 3)
        )
    });
}

#[test]
fn all_replicas_answer_again_once_their_states_are_equal() {
    check(0, |seed| {
        format!(
            "{}; the next value repairs all states; client 21 submits 1 value; expect replicas answer within 4s; {READY}",
            dispute(seed, &[1, 2, 3])
        )
    });
}
