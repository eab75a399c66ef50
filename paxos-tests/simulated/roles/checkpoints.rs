//! Logs that are trimmed below a checkpoint, and processes that begin with one.

use crate::{run, run_seed, seeds_from, sweep};
use paxos_core::protocol::Stop;

/// Short, so that little work makes many checkpoints.
const SHORT: &str = "checkpoints every 64 instances; acceptors keep 20 KiB";

#[test]
fn whoever_starts_late_begins_with_a_checkpoint() {
    let world = run(&format!(
        "{SHORT}; 3 acceptors; 2 proposers; 1 learner; client 1 submits 2000 values of 700 bytes at 1000/s; \
         expect all delivered within 30s; start learner 2; wait 1s; restart acceptor 3; \
         expect acceptors whole within 5s; crash proposers; start proposer 1; client 2 submits 100 values; \
         expect all delivered within 5s"
    ));
    // 2,000 instances were decided, and nobody was sent more than the last of them.
    assert!(world.frontier() >= 2000 && world.sent(wire::Kind::Repair) < 500);
}

/// The first log has no checkpoint, the second one has several, and the third one is trimmed. As in a real
/// cluster, the leader holds less than lies between two checkpoints.
#[test]
fn a_learner_soon_finds_the_oldest_instance_of_any_log() {
    for (values, keep) in [(20, 20), (300, 100_000), (300, 20)] {
        for layout in ["3 acceptors", "5 acceptors", "there is no multicast; 3 acceptors"] {
            sweep(3, |_| {
                format!(
                    "checkpoints every 64 instances; leaders propose 8 instances ahead; acceptors keep {keep} KiB; \
                     {layout}; 1 proposer; client 1 submits {values} values of 700 bytes at 1000/s; \
                     expect clients done within 9s; pass 1s; start learner 1; expect all delivered within 150ms"
                )
            });
        }
    }
}

/// The log has 3,640 instances, and a request asks for 28. The leader holds 1,024, and sends only the last 256.
#[test]
fn acceptors_serve_a_learner_that_has_asked_them_for_the_oldest_instance() {
    let world =
        run("packets are sealed; checkpoints every 2048 instances; leaders propose 256 instances ahead; \
         acceptors keep 100000 KiB; 3 acceptors; 1 proposer; client 1 submits 5000 values of 1000 bytes; \
         expect clients done within 9s; pass 1s; start learner 1; expect all delivered within 1s");
    assert!(world.sent(wire::Kind::Fetch) >= (3640 - 256) / 28, "{}", world.sent(wire::Kind::Fetch));
}

/// A late learner fetches all that the acceptors keep: 100 KiB are 140 values, and two intervals add at most 128.
/// A later leader has them keep four times `keep` at first, for the learners of its predecessor.
#[test]
fn only_a_leader_with_a_predecessor_holds_trimming_back_while_it_is_new() {
    let kept_after = |prelude: &str| {
        let before = format!(
            "checkpoints every 64 instances; acceptors keep 100 KiB; 3 acceptors; 1 proposer; {prelude} \
             client 1 submits 1000 values of 700 bytes at 1000/s; expect clients done within 20s; pass 100ms"
        );
        let repairs = |script: &str| run(script).sent(wire::Kind::Repair);
        repairs(&format!("{before}; start learner 1; expect all delivered within 5s")) - repairs(&before)
    };
    let handover = "client 2 submits 1 value; expect clients done within 9s; restart proposer 1;";
    let (first, later) = (kept_after(""), kept_after(handover));
    assert!(first < 400 && later > 560, "{first} and {later} repairs");
}

/// Leaders die at other moments in each run, so some checkpoints come late, twice, or never. Some runs trim the log.
#[test]
fn a_learner_resumes_in_a_long_log_without_reading_what_came_before() {
    for seed in seeds_from(1, 12) {
        let keep = if seed % 2 == 0 { 800 } else { 100_000 };
        let before = format!(
            "checkpoints every 32 instances; acceptors keep {keep} KiB; suspicion after 400ms; 3 durable acceptors; \
             2 proposers; learners resume; 1 learner; client 1 submits 1200 values of 700 bytes at 1000/s; \
             wait {}ms; crash proposer 1; wait {}ms; crash learner 1; expect clients done within 30s; \
             client 2 submits 200 values of 700 bytes at 1000/s; expect clients done within 9s; wait 2s",
            900 + seed * 7 % 64,
            1 + seed * 53 % 600
        );
        let repairs = |script: &str| run_seed(seed, script).sent(wire::Kind::Repair);
        let resumed =
            repairs(&format!("{before}; start learner 1; pass 3s; expect nobody stranded within 1s"));
        let fetched = resumed - repairs(&before);
        assert!((200..800).contains(&fetched), "with seed {seed} it fetches {fetched} of 1,400 instances");
    }
}

/// Proposer 2 holds the first instances, and goes on from a checkpoint. What lies between is trimmed.
#[test]
fn a_late_learner_does_not_begin_in_a_leaders_history_that_has_a_hole() {
    let world = run(&format!(
        "{SHORT}; 3 acceptors; 2 proposers; client 1 submits 40 values of 1400 bytes; \
         expect clients done within 5s; wait 1s; proposer 2 is cut off; \
         client 2 submits 150 values of 1400 bytes at 2000/s; expect clients done within 5s; wait 1s; \
         crash proposer 1; heal; wait 15s; start learner 1; wait 10s; expect all delivered within 1s"
    ));
    assert!(world.ended().iter().all(|ended| ended.stop == Stop::Done), "{:?}", world.ended());
}

#[test]
fn acceptors_remember_where_their_logs_begin_though_their_segments_are_deleted() {
    sweep(30, |seed| {
        format!(
            "{SHORT}; segments of 32 KiB; 3 durable acceptors; 1 proposer; 1 learner; \
             4 clients submit 700 values of 300 bytes at 1000/s; wait {}ms; cut the power of acceptors; \
             revive acceptor 1; revive acceptor 2; revive acceptor 3; wait 200ms; cut the power of acceptors; \
             revive acceptor 1; revive acceptor 2; revive acceptor 3; restart proposer 1; restart learner 1; \
             start learner 2; expect all delivered within 30s",
            300 + seed * 10
        )
    });
}

/// `keep` alone lasts for 0.3 s here, and four times as much for 1.3 s. What fits in the learner's receive
/// buffer adds 0.2 s. New proposers cannot help the learner.
#[test]
fn a_learner_that_lags_holds_trimming_back_but_not_for_ever() {
    let is_lost_after = |time: u64| {
        let world = run(&format!(
            "suspicion after 400ms; checkpoints every 8 instances; acceptors keep 20 KiB; 3 acceptors; \
             2 proposers; 2 learners; client 1 submits 4000 values of 70 bytes at 500/s; wait 4s; \
             pause learner 2 for {time}ms; wait {}ms; restart proposer 1; restart proposer 2; \
             expect all delivered within 20s",
            time - 20
        ));
        world.ended().iter().any(|ended| matches!(ended.stop, Stop::Trimmed { .. }))
    };
    assert_eq!([1000, 3000].map(is_lost_after), [false, true]);
}

/// New proposers cannot help the learner, so it gets its values from the acceptors' disks or not at all.
#[test]
fn without_replicas_a_learner_may_be_away_for_longer_than_keep_lasts() {
    let is_lost_with = |rule: &str| {
        let world = run(&format!(
            "suspicion after 400ms; checkpoints every 8 instances; acceptors keep 20 KiB; \
             acceptors {rule}; 3 durable acceptors; 2 proposers; 2 learners; \
             client 1 submits 4000 values of 70 bytes at 500/s; wait 4s; pause learner 2 for 3000ms; \
             wait 2980ms; restart proposer 1; restart proposer 2; \
             expect all delivered within 20s"
        ));
        world.ended().iter().any(|ended| matches!(ended.stop, Stop::Trimmed { .. }))
    };
    assert_eq!(["have a keep line", "keep the only copy"].map(is_lost_with), [true, false]);
}

const ONLY_COPY: &str = "suspicion after 400ms; checkpoints every 16 instances; acceptors keep 50 KiB; \
                         acceptors keep the only copy; segments of 16 KiB; 3 durable acceptors; 1 proposer; 1 learner; \
                         client 1 submits 9 values; expect all delivered within 5s; pass 2s;";
/// Three times what acceptors keep for a process that lags.
const FLOOD: &str = "client 2 submits 500 values of 1200 bytes at 1000/s;";

#[test]
fn without_a_keep_line_clients_do_not_wait_for_a_stopped_replica() {
    run(&format!(
        "{ONLY_COPY} learner 1 saves; pass 1s; crash learner 1; {FLOOD} expect clients done within 5s"
    ));
}

#[test]
fn a_full_disk_makes_clients_wait_until_a_keep_line_releases_the_only_copy() {
    run(&format!(
        "{ONLY_COPY} {FLOOD} expect clients done within 5s; disk of acceptors is full; \
         client 3 submits 100 values of 1200 bytes; pass 3s; begin counting; pass 3s; expect status finds disk-full; \
         acceptors have a keep line; restart acceptor 1; restart acceptor 2; restart acceptor 3; \
         disk of acceptors is full; expect clients done within 20s"
    ));
}

#[test]
fn a_late_learner_gets_what_a_majority_keeps() {
    let before = "checkpoints every 16 instances; acceptors keep 90000 KiB; 3 durable acceptors; 1 proposer; \
                  client 1 submits 1 value; expect clients done within 5s; acceptors keep 20 KiB; restart acceptor 2; \
                  client 2 submits 500 values of 1200 bytes at 1000/s; expect clients done within 9s; pass 6s; \
                  client 3 submits 100 values of 1200 bytes at 1000/s; expect clients done within 9s; \
                  restart proposer 1; pass 2s";
    for seed in 1..=3 {
        let repairs = |script: &str| crate::run_seed(seed, script).sent(wire::Kind::Repair);
        let fetched =
            repairs(&format!("{before}; start learner 1; expect all delivered within 9s")) - repairs(before);
        assert!(fetched > 450, "seed {seed}: {fetched} repairs");
    }
}

/// The leader that should send the pieces is dead, so the next one must ask the acceptors.
#[test]
fn a_proposer_that_reads_a_checkpoint_when_the_leader_dies_leads() {
    sweep(10, |_| {
        format!(
            "{SHORT}; 3 acceptors; 1 proposer; 1 learner; 4 clients submit 3000 values of 300 bytes at 1000/s; \
             expect 2000 delivered within 20s; start proposer 2; wait for checkpoint at most 300ms; \
             after 30us crash proposer 1; expect 500 more delivered within 20s"
        )
    });
}

/// Acceptor 2 hears that the others have trimmed what it lacks. One of them loses its memory before it
/// can give it the checkpoint, so it must not have given up its own part of the log.
#[test]
fn an_acceptor_that_was_away_begins_with_a_checkpoint_that_it_holds() {
    sweep(30, |seed| {
        format!(
            "{SHORT}; 3 durable acceptors; 2 proposers; 1 learner; acceptor 2 hears nothing; \
             client 1 submits 600 values of 700 bytes at 1000/s; wait 900ms; acceptor 2 hears again; \
             wait for checkpoint at most 1s; after {}us restart acceptor 3 with an empty disk; \
             expect acceptors whole within 20s; crash proposers; start proposer 1; start proposer 2; expect all delivered within 30s",
            seed * 20
        )
    });
}
