//! Long and imperfect paths are used (invariant 39). The simulator itself fails a run in which one is flooded.

use crate::{run, run_seed, sweep};

/// Three nodes whose receive buffers have this size, on paths that exist before they start.
fn nodes(paths: &str, kib: u64) -> String {
    format!(
        "{paths}; suspicion after 600ms; acceptors have {kib} KiB; proposers have {kib} KiB; learners have {kib} KiB; \
         segments of 16384 KiB; nodes 1 2 3; 3 durable acceptors; 3 proposers; disk of acceptors takes 1ms; \
         expect proposer 1 leads within 9s; pass 2s"
    )
}

fn unicast_nodes(paths: &str, kib: u64) -> String {
    nodes(&format!("there is no multicast; {paths}"), kib)
}

/// A link of 20 Mbit/s carries 1,760 of these values in a second, or 880 to each of two followers.
fn import(client: u16, values: u64) -> String {
    format!("client {client} submits {values} values of 1300 bytes")
}

#[test]
fn random_loss_and_jitter_leave_a_long_path_in_use() {
    for (latency, faults, kib) in
        [(30, "lose 1%", 208), (30, "lose 2%; delay 5ms", 4096), (5, "lose 2%; delay 10ms", 4096)]
    {
        run_seed(
            2,
            &format!(
                "{}; links carry 20 Mbit/s behind 400 KiB; {faults}; {}; pass 2s; expect 1800 more delivered within 3s",
                unicast_nodes(&format!("links take {latency}ms"), kib),
                import(1, 5000)
            ),
        );
    }
}

#[test]
fn the_way_to_a_farther_majority_is_not_taken_for_a_queue() {
    for idle in ["0ms", "200s"] {
        run(&format!(
            "{}; links carry 40 Mbit/s behind 400 KiB; client 8 submits 5 values; expect clients done within 9s; \
             crash acceptor 2; lose 1%; pass {idle}; {}; expect clients done within 4s",
            unicast_nodes("hosts 1 and 3 are 20ms apart; hosts 2 and 3 are 20ms apart", 4096),
            import(9, 4000)
        ));
    }
}

/// Each hop of a chain of relays would add the whole distance, and its losses.
#[test]
fn hosts_that_have_moved_apart_get_no_relays() {
    sweep(3, |_| {
        format!(
            "there is no multicast; suspicion after 400ms; 5 durable acceptors; 1 proposer; 1 learner; pass 2s; \
             links take 30ms; delay 5ms; lose 1%; pass 10s; {}; expect 1400 more delivered within 7s",
            import(9, 1500)
        )
    });
}

#[test]
fn a_policer_is_filled_and_drops_little() {
    for (cluster, values) in [(nodes("calm", 4096), 3600), (unicast_nodes("calm", 4096), 1800)] {
        for client in [1, 11] {
            run(&format!(
                "{cluster}; links carry 20 Mbit/s behind a policer; begin counting; {}; pass 2s; \
                 expect at most 0 campaigns; begin counting; expect {values} more delivered within 3s; \
                 expect at most 1000 drops; expect at most 0 campaigns",
                import(client, 9000)
            ));
        }
    }
}

#[test]
fn a_policer_that_drops_most_copies_of_each_proposal_is_not_flooded() {
    for (packet, suspect, acceptors, learners, rate, values) in
        [(1472, 400, 3, 5, 10, 4000), (9000, 400, 3, 4, 16, 4000), (9000, 1000, 5, 5, 10, 6000)]
    {
        run(&format!(
            "there is no multicast; packets of {packet} bytes; suspicion after {suspect}ms; \
             {acceptors} durable acceptors; 2 proposers; {learners} learners; \
             expect proposer 1 leads within 9s; pass 1s; begin counting; \
             links carry {rate} Mbit/s behind a policer; {}; pass 5s; expect at most 0 campaigns",
            import(15, values)
        ));
    }
}

#[test]
fn a_short_outage_is_not_taken_for_a_policer() {
    sweep(3, |_| {
        "suspicion after 400ms; leaders propose 256 instances ahead; 2 acceptors; 1 proposers; 1 learners; \
         client 2 submits 1 value; expect all delivered within 9s; pass 1s; client 3 submits 400 values of 1200 bytes; \
         acceptors hear no 2a; pass 200ms; heal; client 4 submits 1 value; expect all delivered within 280ms"
            .into()
    });
}

#[test]
fn a_failover_in_a_burst_is_not_taken_for_a_policer() {
    for moment in [100, 150, 200, 300] {
        run(&format!(
            "there is no multicast; suspicion after 400ms; leaders propose 256 instances ahead; 3 acceptors; \
             3 proposers; 1 learner; client 2 submits 1 value; expect all delivered within 9s; pass 1s; \
             client 1 submits 400 values of 1200 bytes; wait for 2a at most 50ms; wait {moment}us; \
             proposer 1 is cut off; expect clients done within 800ms"
        ));
    }
}

#[test]
fn a_nearby_node_catches_up_at_the_pace_of_a_policer() {
    run(&format!(
        "{}; crash acceptor 3; {}; expect clients done within 9s; links carry 20 Mbit/s behind a policer; \
         begin counting; revive acceptor 3; revive proposer 3; pass 100ms; expect everybody caught up within 5s; \
         expect at most 3500 drops",
        unicast_nodes("calm", 4096),
        import(11, 6000)
    ));
}

#[test]
fn a_relay_that_gets_only_short_packets_does_not_stall_an_import() {
    sweep(2, |_| {
        "there is no multicast; packets of 1272 bytes; heartbeats every 100ms; suspicion after 500ms; \
         acceptors have 4096 KiB; proposers have 4096 KiB; learners have 4096 KiB; segments of 16384 KiB; nodes 1 2 3; \
         3 durable acceptors; 3 proposers; expect proposer 1 leads within 9s; pass 1s; start learner 9; pass 1s; \
         links carry 50 Mbit/s behind 64 KiB; host 2 loses packets above 1100 bytes; begin counting; \
         client 1 submits 2500 values of 1000 bytes; expect clients done within 3s; expect at most 0 campaigns"
            .into()
    });
}

#[test]
fn the_copies_of_a_first_flight_cause_no_election_on_a_narrow_link() {
    for (acceptors, kib) in [(3, 64), (5, 64), (3, 1500), (5, 1500)] {
        run(&format!(
            "there is no multicast; suspicion after 400ms; {acceptors} durable acceptors; 2 proposers; 1 learners; \
             expect proposer 1 leads within 9s; pass 1s; begin counting; links carry 10 Mbit/s behind {kib} KiB; {}; \
             pass 3s; expect at most 0 campaigns",
            import(15, 2000)
        ));
    }
}

#[test]
fn a_distant_node_that_was_cut_off_catches_up_under_load() {
    run(&format!(
        "{}; 3 learners; pass 3s; acceptor 3 receives 20 Mbit/s behind 200 KiB; {} at 800/s; pass 1s; \
         acceptor 3 is cut off; pass 3s; heal; expect all delivered within 5s",
        unicast_nodes("hosts 1 and 3 are 40ms apart; hosts 2 and 3 are 40ms apart", 208),
        import(11, 6400)
    ));
}

#[test]
fn one_overflow_of_a_queue_does_not_slow_a_distant_learner() {
    for (latency, kib) in [(40, 700), (60, 1000)] {
        run(&format!(
            "{}; client 11 submits 20000 values of 1000 bytes; expect clients done within 9s; \
             links take {latency}ms; pass 4s; learner 9 receives 100 Mbit/s behind {kib} KiB; \
             start learner 9; expect all delivered within 4500ms",
            unicast_nodes("calm", 4096)
        ));
    }
}

#[test]
fn a_distant_learner_behind_a_policer_does_not_make_the_acceptors_flood_it() {
    for (latency, rate) in [(10, 10), (40, 10)] {
        run(&format!(
            "{}; {}; expect clients done within 5s; links take {latency}ms; pass 2s; begin counting; \
             learner 9 receives {rate} Mbit/s behind a policer; start learner 9; pass 8s; expect at most 2500 drops",
            unicast_nodes("calm", 4096),
            import(11, 4000)
        ));
    }
}
