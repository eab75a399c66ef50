//! Deploys whose authors have forgotten a version, or have changed a new field too early (invariant 38).

use crate::{run_seed, sweep_and};
use std::cell::Cell;

const THREE: &str = "nodes 1 2 3; suspicion after 400ms; 3 durable acceptors; 3 proposers";
const ONE: &str = "nodes 1; suspicion after 400ms; 1 durable acceptor; 1 proposer";
const CALLS: &str = "replicas get 10 calls; expect replicas answer within 20s";
const CHANGE: &str = "state machines change without a version";
const ROLLBACK: &str = "state machines behave as before";
const NO_DIGEST: &str = "state machines have no digest";
const READY: &str = "expect replicas rest within 20s";

/// A service that has saved only its first command. The state machines of even seeds are typed.
fn service(seed: u64, cluster: &str, replicas: u64) -> String {
    let typed = if seed.is_multiple_of(2) { "services are typed; " } else { "" };
    format!("{cluster}; {typed}{replicas} replicas; {CALLS}; {READY}; pass 3s; {CALLS}")
}

/// Stops the three replicas in this way, one by one, and starts each again.
fn restarts(stop: &str) -> String {
    [3, 2, 1].map(|id| format!("{stop} replica {id}; revive replica {id}; pass 500ms; {READY}")).join("; ")
}

/// Runs six seeds. The event must come in one of them at least, because a database needs no early save.
fn meets(event: &'static str, script: impl Fn(u64) -> String) {
    let is_met = Cell::new(false);
    sweep_and(6, script, |world| is_met.set(is_met.get() || world.tally().contains_key(event)));
    assert!(is_met.get(), "{event}");
}

#[test]
fn a_lone_replica_that_was_idle_redoes_nothing() {
    meets("changed behaviour deployed", |seed| {
        format!(
            "{}; pass 5s; {CHANGE}; crash replica 1; revive replica 1; {READY}; {CALLS}",
            service(seed, ONE, 1)
        )
    });
}

#[test]
fn a_quick_or_slow_deploy_redoes_nothing() {
    for (stop, idle, pause) in [("end", 1, 1), ("crash", 5_000, 1), ("crash", 5_000, 6_000)] {
        let restart =
            |id| format!("{stop} replica {id}; revive replica {id}; pass 500ms; {READY}; pass {pause}ms");
        let restarts = [3, 2, 1].map(restart).join("; ");
        meets("changed behaviour deployed", |seed| {
            format!("{}; pass {idle}ms; {CHANGE}; {restarts}", service(seed, THREE, 3))
        });
    }
}

#[test]
fn a_deploy_after_a_power_cut_of_all_redoes_nothing() {
    meets("changed behaviour deployed", |seed| {
        format!(
            "{}; pass 5s; {CHANGE}; cut the power of replicas; revive replica 1; revive replica 2; \
             revive replica 3; {READY}; {CALLS}",
            service(seed, THREE, 3)
        )
    });
}

#[test]
fn a_canary_that_has_rewritten_commands_stops_before_it_is_ready() {
    for load in ["pass 3s", "replicas get 200 calls"] {
        meets("canary stopped", |seed| {
            format!(
                "{}; crash replica 3; {CALLS}; {CHANGE}; revive replica 3; {load}; {READY}; {CALLS}",
                service(seed, THREE, 3)
            )
        });
    }
}

/// The backup is learner 60, and hears only the canary at first. The checker refuses an offer of rewritten commands.
#[test]
fn a_backup_takes_no_state_of_a_canary_before_its_comparison() {
    meets("offer deferred", |_| {
        format!(
            "{}; crash replica 3; {CALLS}; {CHANGE}; hold comparison from learners; \
             hold all from learner 1 to learner 60; hold all from learner 2 to learner 60; a backup begins; \
             pass 100ms; revive replica 3; pass 500ms; release; back up; {READY}",
            service(0, THREE, 3)
        )
    });
}

/// With one peer there is no majority that could stop the canary.
#[test]
fn a_disputed_canary_does_not_spoil_its_rollback() {
    meets("saved early", |_| {
        format!(
            "{THREE}; services are typed; 2 replicas; {CALLS}; pass 5s; {CHANGE}; crash replica 2; \
             revive replica 2; {READY}; pass 3s; replicas get 10 calls; pass 6s; crash replica 2; \
             {ROLLBACK}; revive replica 2; {READY}"
        )
    });
}

/// The checker refuses a replica that is ready with rewritten commands.
#[test]
fn a_canary_that_brings_a_dispute_is_not_ready_until_its_rollback() {
    meets("saved early", |_| {
        format!(
            "{}; pass 5s; crash replica 2; {CALLS}; {CHANGE}; revive replica 2; pass 15s; crash replica 2; \
             {ROLLBACK}; revive replica 2; {READY}",
            service(0, THREE, 2)
        )
    });
}

#[test]
fn a_rollback_undoes_the_work_of_a_canary_without_a_digest() {
    for (cluster, replicas) in [(ONE, 1), (THREE, 3)] {
        let script = |seed| {
            format!(
                "{NO_DIGEST}; {}; pass 5s; {CHANGE}; crash replica 1; revive replica 1; {READY}; {CALLS}; pass 6s; \
                 crash replica 1; {ROLLBACK}; revive replica 1; {READY}; {CALLS}",
                service(seed, cluster, replicas)
            )
        };
        sweep_and(4, script, |world| assert!(!world.tally().contains_key("saved early")));
    }
}

#[test]
fn replicas_without_a_digest_redo_nothing_if_they_close() {
    meets("changed behaviour deployed", |seed| {
        format!("{NO_DIGEST}; {}; pass 1s; {CHANGE}; {}", service(seed, THREE, 3), restarts("end"))
    });
}

/// The other replicas often start empty, and must take the restored state.
#[test]
fn a_cold_backup_after_a_deploy_replays_nothing_of_the_former_release() {
    meets("early snapshot promoted", |seed| {
        format!(
            "{}; pass 5s; {CHANGE}; {}; pass 1s; back up the disk of acceptor 2; restore; revive replica 1; \
             revive replica 2; revive replica 3; {READY}",
            service(seed, THREE, 3),
            restarts("crash")
        )
    });
}

#[test]
fn a_replica_that_is_emptied_after_a_deploy_takes_the_state_of_a_peer() {
    meets("fetched", |seed| {
        format!(
            "{}; pass 5s; {CHANGE}; {}; pass 1s; restart replica 2 with an empty disk; {READY}",
            service(seed, THREE, 3),
            restarts("crash")
        )
    });
}

/// The checker looks at the regular snapshot of a replica that crashes while it is idle.
#[test]
fn an_upgrade_is_saved_regularly() {
    for digests in ["calm", NO_DIGEST] {
        meets("upgrade done", |seed| {
            format!(
                "{digests}; state machines have version 2; {}; replica 1 upgrades; pass 7s; crash replicas",
                service(seed, THREE, 3)
            )
        });
    }
}

#[test]
fn a_restarted_replica_is_soon_ready_beside_its_peers() {
    meets("saved early", |seed| {
        format!(
            "{}; pass 5s; crash replica 3; {CALLS}; revive replica 3; expect replicas rest within 700ms",
            service(seed, THREE, 3)
        )
    });
}

#[test]
fn an_idle_service_saves_once_and_writes_nothing_to_the_log() {
    let counts = |seconds| {
        let counts = Cell::new(None);
        let script = |_| format!("{}; pass {seconds}s", service(0, THREE, 3));
        sweep_and(1, script, |world| counts.set(Some((world.frontier(), world.tally()["saved early"]))));
        counts.get()
    };
    assert_eq!(counts(10), counts(40));
}

#[test]
fn new_fields_that_differ_hold_the_upgrade_back_and_end_nobody() {
    for (mistake, event) in
        [("new fields change before the upgrade; ", "upgrade refused"), ("", "upgrade done")]
    {
        let restart = |id| format!("restart replica {id}; {READY}; {}", values(id));
        let restarts = [1, 2, 3].map(restart).join("; ");
        let script = |_| {
            format!(
                "{}; {mistake}state machines have version 2; {restarts}; replica 1 upgrades; pass 5s; {READY}",
                service(0, THREE, 3)
            )
        };
        sweep_and(2, script, |world| {
            let events = ["upgrade refused", "upgrade done"].into_iter();
            assert!(events.filter(|event| world.tally().contains_key(event)).eq([event]));
        });
    }
}

#[test]
fn replicas_that_are_starting_do_not_hold_an_upgrade_back() {
    let script = |_| {
        format!(
            "state machines have version 2; {}; pass 5s; restart replica 1; replica 1 upgrades; \
             restart replica 2 with an empty disk; restart replica 3 with an empty disk; pass 5s; {READY}",
            service(0, THREE, 3)
        )
    };
    sweep_and(6, script, |world| {
        assert!(!world.tally().contains_key("upgrade refused"));
        assert!(world.tally().contains_key("upgrade done"));
    });
}

#[test]
fn a_late_service_restarts_from_the_snapshot_before_its_beginning() {
    run_seed(
        179_920_000_000_929,
        "nodes 1 2 3; leaders propose 4 instances ahead; checkpoints every 8 instances; acceptors keep 7 KiB; \
         segments of 64 KiB; 3 durable acceptors; there are two services; services are typed; \
         the second service comes late; 3 replicas; client 12 submits 100 values of 1200 bytes; \
         expect clients done within 120s; the second service arrives; expect replicas rest within 60s; pass 5s; \
         crash replica 3; revive replica 3; expect replicas rest within 60s; cut the power of acceptors; \
         revive replica 1; revive replica 2; revive replica 3; \
         replicas get 10 calls; expect replicas rest within 60s",
    );
}

/// A canary's own calls might be ones that the former release cannot decode.
fn values(id: u64) -> String {
    format!("client 1{id} submits 5 values; expect clients done within 20s; pass 5s")
}
