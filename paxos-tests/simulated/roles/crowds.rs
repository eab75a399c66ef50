//! Many clients and learners: what each one costs, and who gets which id.

use crate::{run, sweep, sweep_and};
use paxos_core::protocol::Stop;
use paxos_sim::{Script, World};

/// The file of `paxos init` has no multicast and short heartbeats. The default one has neither.
const CLUSTERS: [&str; 3] = [
    "there is no multicast; suspicion after 250ms; nodes 1 2 3; 3 acceptors",
    "nodes 1 2 3; 3 acceptors",
    "suspicion after 250ms; 3 acceptors; 3 proposers",
];

/// Challenges are renewed in waves, up to 12 s apart. A shorter time may miss a wave.
const IDLE_SECONDS: u64 = 24;

/// What a part of a script adds to the traffic.
#[derive(Clone, Copy, Debug)]
struct Cost {
    /// A multicast counts once, and each unicast copy by itself.
    sent: u64,
    read: u64,
}

fn cost(world: &mut World, text: &str) -> Cost {
    let before = *world.counts();
    let script = Script::parse(text).unwrap_or_else(|failure| panic!("{failure}"));
    world.run(&script).unwrap_or_else(|failure| panic!("{text}: {failure}"));
    Cost {
        sent: world.counts().datagrams - before.datagrams,
        read: world.counts().arrivals - before.arrivals,
    }
}

/// What a crowd of learners and as many clients costs.
#[derive(Debug)]
struct CrowdCost {
    /// Of one of them, in [`IDLE_SECONDS`].
    idle: Cost,
    /// Of one more learner and one more client, until both are served.
    join: Cost,
}

fn measure(cluster: &str, count: u64) -> CrowdCost {
    let mut world =
        run(&format!("{cluster}; client 1 submits 5 values; expect clients done within 5s; pass 5s"));
    let rest = format!("pass {IDLE_SECONDS}s");
    let alone = cost(&mut world, &rest);
    // A server admits 2,000 newcomers a second, so only a client that was there before is served at once.
    let start = cost(
        &mut world,
        &format!(
            "client 12 submits 10 values at 10/s; pass 300ms; begin counting; {count} auto learners; \
             {count} auto clients submit 0 values and stay; \
             client 2 submits 5 values; expect 5 more delivered within 1s; expect all delivered within 5s"
        ),
    );
    cost(&mut world, "pass 12s");
    let idle = cost(&mut world, &rest);
    let each = |all: u64, base: u64| all.saturating_sub(base) / (2 * count);
    // The crowd greets in waves, also during a join. The time just before it shows how much that is.
    let join = "1 auto learner; 1 auto client submits 0 values and stay; pass 3ms";
    // A larger crowd adds more noise, so it needs more samples.
    let joins: Vec<Cost> = (0..(count / 10).max(9) | 1)
        .map(|_| {
            let [_, before, during] = ["pass 104ms", "pass 3ms", join].map(|text| cost(&mut world, text));
            Cost {
                sent: during.sent.saturating_sub(before.sent),
                read: during.read.saturating_sub(before.read),
            }
        })
        .collect();
    // Each count gets its own median, because the two vary independently.
    let median = |part: fn(&Cost) -> u64| {
        let mut samples: Vec<u64> = joins.iter().map(part).collect();
        samples.sort_unstable();
        samples[samples.len() / 2]
    };
    cost(&mut world, "expect all delivered within 1s; expect at most 0 campaigns");
    let costs = CrowdCost {
        idle: Cost { sent: each(idle.sent, alone.sent), read: each(idle.read, alone.read) },
        join: Cost { sent: median(|join| join.sent), read: median(|join| join.read) },
    };
    println!("{cluster}: {count} of each start with {start:?}, and then have {costs:?}");
    costs
}

/// The allocator zeroes reused blocks, which would make the buffers of 2,000 processes resident.
/// Every long test here calls this first, because they share a process.
fn spare_memory() {
    crate::tune_heap(paxos_engine::heap::large_blocks_from_the_system);
}

fn compare_with_ten(count: u64) {
    for cluster in CLUSTERS {
        let (few, many) = (measure(cluster, 10), measure(cluster, count));
        assert!(few.idle.sent.max(many.idle.sent) <= 10 * IDLE_SECONDS, "{cluster}: {few:?}, {many:?}");
        let is_alike = |few: Cost, many: Cost| 4 * many.sent <= 5 * few.sent && 4 * many.read <= 5 * few.read;
        assert!(
            is_alike(few.idle, many.idle) && is_alike(few.join, many.join),
            "{cluster}: {few:?}, {many:?}"
        );
    }
}

#[test]
fn each_of_thirty_clients_and_learners_costs_as_much_as_each_of_ten() {
    compare_with_ten(30);
}

#[test]
#[ignore = "long"]
fn each_of_a_thousand_clients_and_learners_costs_as_much_as_each_of_ten() {
    spare_memory();
    compare_with_ten(1000);
}

#[test]
#[ignore = "long"]
fn a_crowd_that_submits_and_catches_up_causes_no_election() {
    spare_memory();
    for cluster in &CLUSTERS[..2] {
        run(&format!(
            "leaders propose 256 instances ahead; {cluster}; client 1 submits 30 values of 1400 bytes; \
             expect clients done within 5s; begin counting; lose 1%; 70 auto learners; 70 auto clients submit 3 values; \
             expect all delivered within 10s; expect 240 delivered within 0s; expect at most 0 campaigns"
        ));
    }
}

/// A link carries one copy of these values in 0.3 s, and a copy for every listener in 10 s.
fn run_on_slow_links(cluster: &str, meanwhile: &str, limit: &str) -> World {
    run(&format!(
        "{cluster}; nodes 1 2 3; 3 acceptors; 32 auto learners; client 1 submits 1 value; \
         expect all delivered within 5s; pass 2s; begin counting; links carry 10 Mbit/s; \
         client 12 submits 250 values of 1300 bytes; {meanwhile}; expect all delivered within {limit}; \
         expect at most 0 campaigns"
    ))
}

#[test]
fn relays_take_over_from_a_leader_whose_link_is_full() {
    run_on_slow_links("there is no multicast", "", "2s");
    run_on_slow_links("there is no multicast", "lose 1%", "3s");
}

#[test]
fn a_full_link_does_not_fall_back_to_all_copies_when_a_relay_dies() {
    run_on_slow_links("there is no multicast", "pass 600ms; crash acceptor 3", "5s");
}

#[test]
fn a_leader_does_not_repeat_proposals_that_only_wait_at_its_link() {
    let world = run_on_slow_links("", "", "500ms");
    let proposals = world.counts().sent[wire::Kind::Phase2a as usize];
    assert!(proposals <= 255, "{proposals}");
}

#[test]
fn newcomers_beyond_the_limit_are_refused_and_the_others_go_on() {
    let world = run(
        "leaders propose 16 instances ahead; 3 acceptors; 2 proposers; client 1 submits 20 values at 10/s; wait 500ms; \
         130 auto learners; expect all delivered within 5s",
    );
    let refused = world.ended().iter().filter(|ended| ended.stop == Stop::Full { limit: 128 }).count();
    assert_eq!((refused, world.lines()), (3, 20));
}

#[test]
fn a_learner_that_draws_its_id_again_keeps_the_beginning_of_a_long_value() {
    sweep(6, |_| {
        "ids are drawn from 900 to 902; 3 acceptors; 1 proposer; start learner 900; wait 1s; \
         learners hear no admission; 1 auto learners; client 1 submits 1 value of 1000000 bytes; \
         wait for ack at most 1s; wait for 2b at most 1s; proposers hear no submit; wait 300ms; heal; \
         proposers hear no submit; wait 2s; heal; expect all delivered within 9s"
            .into()
    });
}

#[test]
fn a_newcomer_never_ousts_the_holder_of_its_id() {
    let script = |seed: u64| {
        let pick = |bit: u32, sentence| if seed >> bit & 1 == 1 { sentence } else { "" };
        format!(
            "{}; 3 acceptors; 2 proposers; 2 learners; {}; client 1 submits 100 values at 50/s; wait 500ms; {}; {}; \
             start another client 1; start another learner 2; expect all delivered within 5s; wait 2s",
            pick(0, "there is no multicast"),
            pick(1, "20 auto learners"),
            pick(2, "clocks are set back"),
            pick(3, "pause clients for 300ms; pause learner 2 for 300ms"),
        )
    };
    sweep_and(15, script, |world| {
        let stops: Vec<_> = world.ended().iter().map(|ended| ended.stop).collect();
        assert!(matches!(stops[..], [Stop::SameId { .. }, Stop::SameId { .. }, Stop::Done]), "{stops:?}");
        assert_eq!(world.lines(), 100);
    });
}

#[test]
fn drawn_ids_collide_and_everybody_finds_a_free_one() {
    let script = |seed: u64| {
        format!(
            "{}; ids are drawn from 900 to 908; 8 auto learners; 8 auto clients submit 5 values at 10/s; lose 5%; \
             expect all delivered within 20s; expect 40 delivered within 0s",
            CLUSTERS[seed as usize % 3]
        )
    };
    sweep_and(6, script, |world| {
        assert!(world.tally()["id drawn again"] > 0);
        assert!(world.ended().iter().all(|ended| ended.stop == Stop::Done), "{:?}", world.ended());
    });
}

#[test]
fn a_new_leader_leaves_a_drawn_id_to_the_client_that_its_predecessor_admitted() {
    let script = |seed: u64| {
        format!(
            "suspicion after {}; 3 acceptors; 3 proposers; {} auto learners; pass 2s; ids are drawn from 900 to 908; \
             lose 5%; 8 auto clients submit 5 values at 10/s; pass 2ms; crash proposer 1; \
             expect 40 delivered within 30s",
            ["250ms", "5s"][seed as usize % 2],
            [1, 20][seed as usize / 2 % 2]
        )
    };
    sweep_and(24, script, |world| {
        assert!(world.ended().iter().all(|ended| ended.stop == Stop::Done), "{:?}", world.ended());
    });
}

#[test]
fn a_drawn_id_is_used_again_but_never_one_that_somebody_has_chosen() {
    let again = "1 auto client submits 1 value; expect clients done within 5s; wait 20s; ".repeat(4);
    let world = run(&format!(
        "3 acceptors; 1 proposer; 1 learner; client 900 submits 1 value; expect clients done within 5s; wait 20s; \
         ids are drawn from 900 to 901; {again}"
    ));
    assert_eq!(world.ended().iter().map(|ended| ended.who.id).collect::<Vec<_>>(), [900, 901, 901, 901, 901]);
}

#[test]
fn a_passive_learner_that_pauses_or_crawls_delays_nobody() {
    sweep(4, |seed| {
        let fault = ["pause learner 9 for 3s", "turns of learner 9 take 50ms"][seed as usize / 2 % 2];
        format!(
            "{}; 8 learners; learners are passive; start learner 9; client 1 submits 1 value; \
             expect all delivered within 5s; wait 1s; {fault}; client 2 submits 1000 values of 1400 bytes; \
             expect clients done within 300ms; calm; expect all delivered within 10s",
            CLUSTERS[seed as usize % 2]
        )
    });
}

#[test]
fn a_passive_learner_does_not_hold_trimming_back() {
    let script = |how| {
        format!(
            "leaders propose 4 instances ahead; suspicion after 400ms; checkpoints every 8 instances; acceptors keep 50 KiB; \
             3 acceptors; 1 proposer; \
             learners are {how}; 1 learner; client 1 submits 1 value; expect all delivered within 5s; wait 1s; \
             learner 1 is cut off; client 2 submits 80 values of 1400 bytes at 100/s; expect clients done within 5s; \
             heal; wait 5s"
        )
    };
    let is_overtaken =
        |how| run(&script(how)).ended().iter().any(|ended| matches!(ended.stop, Stop::Trimmed { .. }));
    assert_eq!((is_overtaken("passive"), is_overtaken("active")), (true, false));
}
