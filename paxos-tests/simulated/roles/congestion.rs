//! Imports over narrow links (invariant 35). The simulator itself fails a run in which a link is flooded.

use crate::{run, run_seed, sweep};

const NODES: &str = "suspicion after 600ms; acceptors have 4096 KiB; proposers have 4096 KiB; segments of 16384 KiB; \
                     nodes 1 2 3; 3 durable acceptors; 3 proposers; disk of acceptors takes 1ms; \
                     expect proposer 1 leads within 9s; pass 2s; begin counting";
const UNICAST: &str = "there is no multicast";

/// A link of 10 Mbit/s carries 880 of these values in a second.
fn import(values: u64) -> String {
    format!("client 11 submits {values} values of 1300 bytes")
}

#[test]
fn an_import_fills_a_narrow_link_and_lets_other_values_pass() {
    for (conditions, queue) in [("", 64), ("", 1500), ("links take 15ms", 64), ("", 16)] {
        run_seed(
            1,
            &format!(
                "{conditions}; {NODES}; links carry 10 Mbit/s behind {queue} KiB; {}; pass 2s; expect at most 0 campaigns; \
             begin counting; expect 1400 more delivered within 2s; expect at most 100 drops; \
             client 12 submits 1 value; pass 700ms; expect client 12 ended; expect at most 0 campaigns",
                import(5000)
            ),
        );
    }
}

/// Invariant 35 promises nothing below 10 Mbit/s, so the lead may move there.
#[test]
fn a_cluster_on_still_narrower_links_loses_nothing_and_recovers() {
    for (network, rate, queue) in [("", 1, "64 KiB"), (UNICAST, 2, "1500 KiB"), (UNICAST, 5, "a policer")] {
        run(&format!(
            "{network}; {NODES}; links carry {rate} Mbit/s behind {queue}; {}; expect all delivered within 60s",
            import(1000)
        ));
    }
}

#[test]
fn a_slow_disk_is_not_taken_for_a_queue() {
    run(&format!(
        "{NODES}; disk of acceptors takes 60ms; links carry 10 Mbit/s behind 64 KiB; {}; pass 1s; \
         expect 1400 more delivered within 2s",
        import(3000)
    ));
}

#[test]
fn the_pace_follows_a_link_that_changes() {
    run(&format!(
        "{NODES}; links carry 40 Mbit/s behind 64 KiB; {}; pass 300ms; links carry 10 Mbit/s behind 64 KiB; pass 4s; \
         links carry 40 Mbit/s behind 64 KiB; expect 2500 more delivered within 1s; expect at most 0 campaigns",
        import(8000)
    ));
}

#[test]
fn a_link_without_a_queue_is_not_flooded() {
    run(&format!(
        "{NODES}; links carry 20 Mbit/s behind 4 KiB; {}; pass 3s; expect 1000 more delivered within 3s",
        import(8000)
    ));
}

#[test]
fn many_clients_share_the_link_to_the_leader() {
    let clients: String =
        (11..31).map(|id| format!("client {id} submits 300 values of 1300 bytes; ")).collect();
    run(&format!(
        "{UNICAST}; {NODES}; acceptor 1 receives 10 Mbit/s behind 64 KiB; {clients}expect 3300 delivered within 5s; \
         expect at most 0 campaigns"
    ));
}

#[test]
fn a_node_behind_a_narrower_link_slows_nobody_and_votes_when_it_is_needed() {
    for (seed, (narrow, other, queue)) in [(3, 2, 64), (2, 3, 128)].into_iter().enumerate() {
        run_seed(
            seed as u64,
            &format!(
                "{UNICAST}; {NODES}; links carry 40 Mbit/s behind 64 KiB; acceptor {narrow} receives 10 Mbit/s behind {queue} KiB; \
             {}; pass 2s; expect 6000 more delivered within 3s; crash acceptor {other}; \
             expect 400 more delivered within 3s; expect at most 0 campaigns; calm; expect all delivered within 5s",
                import(14000)
            ),
        );
    }
}

/// One copy of the import takes node 2 3.6 s.
#[test]
fn the_roles_of_a_node_fetch_one_copy_over_a_slow_link() {
    run(&format!(
        "{UNICAST}; {NODES}; 3 learners; links carry 20 Mbit/s behind 64 KiB; acceptor 2 is cut off; {}; \
         expect clients done within 9s; acceptor 2 receives 10 Mbit/s behind 64 KiB; heal; \
         expect all delivered within 5s",
        import(3000)
    ));
}

/// With some seeds the node loses no proposal, and so asks for nothing. Only its votes show the queue then.
#[test]
fn a_node_that_catches_up_behind_a_long_queue_can_form_the_majority() {
    sweep(4, |_| {
        format!(
            "{UNICAST}; {NODES}; 3 learners; links carry 100 Mbit/s behind 320 KiB; \
             acceptor 2 receives 10 Mbit/s behind 6500 KiB; {}; expect clients done within 9s; \
             pass 6s; begin counting; crash acceptor 1; client 12 submits 100 values at 10/s; \
             expect clients done within 12s; expect at most 2 campaigns",
            import(15000)
        )
    });
}

/// The import takes 1.2 s at the rate of the link.
#[test]
fn a_backlog_for_a_new_leader_is_not_taken_for_loss() {
    run(&format!(
        "{NODES}; client 12 submits 10 values at 50/s; pass 1s; acceptors hear no 2a; {}; pass 300ms; \
         crash proposer 1; heal; links carry 20 Mbit/s behind 320 KiB; expect proposer 2 leads within 3s; \
         expect clients done within 2s",
        import(2000)
    ));
}

#[test]
fn a_learner_catches_up_through_a_short_queue() {
    run(&format!(
        "{NODES}; {}; expect clients done within 5s; learner 9 receives 40 Mbit/s behind 32 KiB; \
         learners have 4096 KiB; start learner 9; expect all delivered within 2s; expect at most 1000 drops",
        import(4000)
    ));
}

#[test]
fn a_candidate_that_would_learn_for_long_gives_way_to_one_that_knows_the_log() {
    run(&format!(
        "{UNICAST}; {NODES}; acceptor 3 is cut off; {}; expect clients done within 5s; \
         acceptor 3 receives 10 Mbit/s behind 64 KiB; heal; pass 1s; crash acceptor 2; acceptors hear no 2a; \
         client 12 submits 1 value; pass 1s; heal; expect clients done within 4s",
        import(13000)
    ));
}

#[test]
fn probes_of_jumbo_packets_do_not_fill_a_link() {
    run(&format!(
        "suspicion after 400ms; packets of 9000 bytes; 3 acceptors; 2 proposers; client 1 submits 20 values at 20/s; \
         pass 3s; begin counting; links carry 10 Mbit/s behind 4500 KiB; {}; expect 1200 delivered within 3s; \
         expect at most 0 campaigns",
        import(4000)
    ));
}

/// Separate processes without multicast, so that a client's probes leave in one copy for each proposer.
fn unicast_roles(proposers: u64) -> String {
    format!(
        "{UNICAST}; 3 durable acceptors; {proposers} proposers; 2 learners; \
         expect proposer 1 leads within 15s; pass 3s"
    )
}

const RECOVERS: &str = "pass 5s; heal; calm; expect all delivered within 30s";

#[test]
fn a_client_that_waits_with_long_entries_does_not_flood_its_link() {
    for proposers in [3, 9] {
        run(&format!(
            "packets of 9000 bytes; {}; client 11 submits 20 values of 8000 bytes at 4/s; pass 50ms; \
             links carry 10 Mbit/s behind 64 KiB; acceptors hear no 2a; {RECOVERS}",
            unicast_roles(proposers)
        ));
    }
}

#[test]
fn clients_that_wait_for_decisions_do_not_flood_the_link_to_the_leader() {
    let clients: String =
        (11..31).map(|id| format!("client {id} submits 8 values of 1300 bytes at 1/s; ")).collect();
    for stall in ["acceptors hear no 2a", "disk of acceptors takes 300ms"] {
        run(&format!(
            "{}; {clients}pass 50ms; proposer 1 receives 10 Mbit/s behind 64 KiB; {stall}; {RECOVERS}",
            unicast_roles(3)
        ));
    }
}

#[test]
fn a_leader_that_waits_for_votes_does_not_flood_its_link() {
    for (packets, stall) in
        [("", "acceptors hear no 2a"), ("packets of 9000 bytes", "disk of acceptors takes 60ms")]
    {
        run(&format!(
            "{packets}; {}; client 11 submits 100 values of 50000 bytes at 200/s; pass 50ms; \
             links carry 10 Mbit/s behind 64 KiB; {stall}; {RECOVERS}",
            unicast_roles(3)
        ));
    }
}

const SMALL_NODES: &str =
    "suspicion after 600ms; nodes 1 2 3; 3 durable acceptors; 3 proposers; expect proposer 1 leads within 9s";

#[test]
fn repeated_proposals_for_many_replicas_do_not_flood_the_link() {
    sweep(3, |_| {
        format!(
            " {UNICAST}; {SMALL_NODES}; 20 replicas; pass 2s; links carry 10 Mbit/s behind 64 KiB; \
             client 31 submits 1200 values of 1300 bytes; pass 6s; calm; expect clients done within 9s"
        )
    });
}

#[test]
fn the_copies_for_passive_learners_fill_the_link_of_the_leader_and_no_more() {
    // With 60 learners the values take 54 to 86 % of the link, depending on the seed.
    for (learners, rate, percent) in [(20, 10, 75), (20, 20, 75), (20, 100, 75), (60, 20, 50)] {
        let world = run_seed(
            7,
            &format!(
                "{UNICAST}; {SMALL_NODES}; learners are passive; {learners} auto learners; pass 2s; begin counting; \
             links carry {rate} Mbit/s behind 64 KiB; {}; pass 5s; expect at most 0 campaigns",
                import(6000)
            ),
        );
        let fitting = 5 * 88 * rate / learners;
        assert!(
            100 * world.lines() >= percent * fitting,
            "{} values, and {fitting} would fit",
            world.lines()
        );
    }
}

#[test]
fn a_crowd_that_catches_up_does_not_flood_the_links_of_the_servers() {
    for network in ["", UNICAST] {
        run(&format!(
            "{network}; {SMALL_NODES}; {}; pass 2s; links carry 20 Mbit/s behind 64 KiB; 64 learners; \
             expect all delivered within 25s",
            import(470)
        ));
    }
}

#[test]
fn the_followers_share_the_end_of_the_log_for_a_crowd() {
    // The copies would take one link for 7 s.
    sweep(2, |_| {
        format!(
            "{UNICAST}; {SMALL_NODES}; links carry 20 Mbit/s behind 128 KiB; {}; pass 2s; begin counting; \
             learners are passive; 64 auto learners; expect all delivered within 6500ms; expect at most 0 campaigns",
            import(200)
        )
    });
}

#[test]
fn a_short_call_passes_an_import_for_many_passive_learners() {
    run(&format!(
        "{UNICAST}; {SMALL_NODES}; learners are passive; 20 auto learners; pass 2s; links carry 10 Mbit/s behind 64 KiB; \
         {}; pass 4s; client 12 submits 1 value; pass 1300ms; expect client 12 ended",
        import(3000)
    ));
}

#[test]
fn a_distant_crowd_does_not_take_random_loss_for_a_full_queue() {
    run(&format!(
        "{UNICAST}; {SMALL_NODES}; {}; pass 2s; links take 2ms; lose 20%; 20 learners; expect all delivered within 12s",
        import(2000)
    ));
}
