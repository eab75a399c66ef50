//! Visits every state of small clusters with the model checker `stateright`. The acceptor, its
//! rejoin, its log, and the counts of promises and votes are the shipped ones.

mod learner;
mod locals;
mod packets;
mod process;
mod properties;
mod proposer;
mod reader;
mod reduction;
mod seal;
mod shape;
mod world;

use properties::*;
use shape::{Plant, Reach, Restarts, Shape};
use stateright::{Checker, HasDiscoveries, Model, Property};
use std::time::Instant;
use world::World;

/// Visits every state of a shape, and prints how many there were. Depth first needs the least
/// memory.
fn check(shape: Shape, sometimes: &[Property<World>]) {
    let begun = Instant::now();
    let checker = World::new(shape, sometimes).checker().threads(2);
    let checker = checker.finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
    let world = checker.model();
    let (locals, steps) = world.locals.count();
    println!(
        "{} states, {} of them distinct, depth {}, {} s; of acceptors {locals} states, {steps} steps",
        checker.state_count(),
        checker.unique_state_count(),
        checker.max_depth(),
        begun.elapsed().as_secs(),
    );
    for property in world.properties().iter().filter(|p| p.expectation.discovery_is_failure()) {
        if let Some(path) = checker.discovery(property.name) {
            panic!("not so: {}\n{}", property.name, tell(world, path.into_actions()));
        }
    }
    for property in sometimes {
        assert!(checker.discovery(property.name).is_some(), "it never happened that {}", property.name);
    }
}

fn tell(world: &World, actions: Vec<world::Action>) -> String {
    let lines = actions
        .iter()
        .enumerate()
        .map(|(at, action)| format!("{:3}. {}\n", at + 1, world.format_action(action)));
    lines.collect()
}

/// Finds the shortest way from a planted fault to two decisions, or to a stale read if the shape has reads.
fn bites(shape: Shape) {
    let begun = Instant::now();
    let (plant, broken) = (shape.plant, if shape.reads { FRESH_READ } else { ONE_VALUE });
    let checker = World::new(shape, &[]).checker().threads(2);
    let checker = checker.finish_when(HasDiscoveries::AnyOf([broken].into())).spawn_bfs().join();
    let path = checker.discovery(broken).unwrap_or_else(|| panic!("{plant:?} is not found"));
    println!(
        "{plant:?}: found after {} distinct states, {} ms:\n{}",
        checker.unique_state_count(),
        begun.elapsed().as_millis(),
        tell(checker.model(), path.into_actions())
    );
}

const LOSSY: Shape = Shape { losses: &[1], ..Shape::SMALL };
const DURABLE: Shape = Shape { durable: true, restarts: Restarts::Often, ..Shape::SMALL };
const WRITING: Shape = Shape { writes_take_time: true, ..DURABLE };
const ZOMBIE: Shape = Shape { zombie: true, ..Shape::SMALL };
const TRIMMED: Shape = Shape { instances: 2, decisions: true, trims: true, ..Shape::SMALL };
const UNMOUNTED: Shape = Shape { returns: 1, ..Shape::SMALL };
const REJOINED: Shape = Shape { losses: &[1], restarts: Restarts::AfterRejoin, ..DURABLE };

/// Acceptors 1 and 2 lose their disks. Each quorum of the second ballot meets the first ballot in
/// only one of these two. Each needs the other's help to rejoin.
const FIVE: Shape = Shape {
    acceptors: 5,
    losses: &[1, 1],
    together: true,
    rounds: 3,
    reach: Reach {
        phase1: &[&[1, 2, 3], &[2, 4, 5]],
        phase2: &[&[1, 2, 3], &[1, 4, 5]],
        joins: &[&[2, 4, 5], &[1, 4, 5]],
    },
    ..REJOINED
};

/// Things that must happen in every shape in which an acceptor loses its memory.
fn lives_matter() -> Vec<Property<World>> {
    vec![
        a_value_is_chosen(),
        a_later_ballot_keeps_what_an_earlier_one_chose(),
        a_rejoined_acceptor_voted(),
        a_promise_of_a_dead_life_did_not_count(),
        a_vote_of_a_dead_life_did_not_count(),
        a_blind_answer_did_not_count(),
        a_fence_keeps_a_ballot_out(),
    ]
}

/// Things that must happen in every shape with five acceptors.
fn two_losses_matter() -> Vec<Property<World>> {
    vec![
        a_later_ballot_keeps_what_an_earlier_one_chose(),
        a_promise_of_a_dead_life_did_not_count(),
        a_blind_answer_did_not_count(),
        a_fence_keeps_a_ballot_out(),
        two_acceptors_are_blank_during_two_ballots(),
        two_acceptors_rejoined_and_voted(),
    ]
}

#[test]
fn three_ballots_decide_one_value_for_each_of_two_instances() {
    let shape = Shape { ballots: 3, instances: 2, ..Shape::SMALL };
    check(
        shape,
        &[a_value_is_chosen(), a_later_ballot_keeps_what_an_earlier_one_chose(), a_hole_becomes_a_no_op()],
    );
}

#[test]
fn acceptors_and_proposers_that_learn_what_is_decided_keep_it() {
    let shape = Shape { ballots: 3, decisions: true, ..Shape::SMALL };
    check(shape, &[a_value_is_chosen(), an_acceptor_knows_what_is_decided()]);
}

#[test]
fn acceptors_may_crash_at_any_moment_and_recover_from_their_disks() {
    let shape = Shape { ballots: 3, instances: 2, ..DURABLE };
    check(shape, &[a_value_is_chosen(), a_hole_becomes_a_no_op()]);
    let shape = Shape { ballots: 3, restarts: Restarts::Once, ..DURABLE };
    check(shape, &[a_value_is_chosen(), an_acceptor_recovered_and_voted()]);
}

#[test]
fn acceptors_go_on_during_their_writes_and_may_crash_at_each_point() {
    bites(Shape { plant: Plant::NextFrameTakenForDurable, ..WRITING });
    let sometimes = [a_value_is_chosen(), a_later_ballot_keeps_what_an_earlier_one_chose()];
    check(Shape { reads: true, ..WRITING }, &sometimes);
}

#[test]
#[ignore = "minutes"]
fn acceptors_learn_and_rejoin_during_their_writes() {
    const QUORUMS: &[&[usize]] = &[&[1, 2], &[1, 3]];
    let reach = Reach { phase1: QUORUMS, phase2: QUORUMS, ..Reach::ALL };
    // Two ballots that reach everybody have too many states.
    check(Shape { decisions: true, ballots: 1, ..WRITING }, &[an_acceptor_knows_what_is_decided()]);
    check(Shape { decisions: true, reach, ..WRITING }, &[an_acceptor_knows_what_is_decided()]);
    let shape = Shape { writes_take_time: true, reads: true, rounds: 3, reach, ..REJOINED };
    check(shape, &[a_rejoined_acceptor_voted(), a_blind_answer_did_not_count()]);
}

#[test]
fn an_acceptor_that_lost_its_memory_rejoins_while_its_old_packets_are_about() {
    check(LOSSY, &lives_matter());
}

#[test]
fn a_rejoined_acceptor_restarts_from_its_new_disk() {
    bites(Shape { plant: Plant::BlindnessForgotten, ..REJOINED });
    let mut sometimes = lives_matter();
    sometimes.push(a_rejoined_acceptor_restarted_and_voted());
    check(REJOINED, &sometimes);
}

#[test]
#[ignore = "minutes"]
fn every_acceptor_restarts_before_during_and_after_a_rejoin() {
    const QUORUMS: &[&[usize]] = &[&[1, 2], &[1, 3]];
    let reach = Reach { phase1: QUORUMS, phase2: QUORUMS, ..Reach::ALL };
    let shape = Shape { restarts: Restarts::Often, rounds: 3, reach, ..REJOINED };
    bites(Shape { plant: Plant::BlindnessForgotten, ..shape });
    check(shape, &[a_rejoined_acceptor_voted(), a_blind_answer_did_not_count()]);
}

#[test]
fn an_acceptor_may_run_on_in_its_former_life_beside_the_new_one() {
    check(ZOMBIE, &lives_matter());
}

#[test]
fn acceptors_trim_their_logs_between_two_ballots() {
    check(TRIMMED, &[a_value_is_chosen(), a_majority_has_trimmed_its_logs()]);
}

#[test]
#[ignore = "minutes"]
fn acceptors_with_trimmed_logs_crash_and_recover() {
    let shape = Shape { durable: true, restarts: Restarts::Often, ..TRIMMED };
    check(shape, &[a_value_is_chosen(), a_majority_has_trimmed_its_logs()]);
}

#[test]
#[ignore = "minutes"]
fn an_acceptor_loses_its_memory_while_others_trim_their_logs() {
    let mut sometimes = lives_matter();
    sometimes.push(a_majority_has_trimmed_its_logs());
    check(Shape { losses: &[1], ..TRIMMED }, &sometimes);
}

#[test]
fn every_planted_fault_leads_to_two_decisions() {
    for (plant, shape) in [
        (Plant::OwnValueAlways, Shape::SMALL),
        (Plant::LastAnswerWins, Shape::SMALL),
        (Plant::VotersCountTwice, Shape::SMALL),
        (Plant::PromisesForgotten, DURABLE),
        (Plant::VotesForgotten, DURABLE),
        (Plant::SentBeforeDurable, DURABLE),
        (Plant::Amnesia, LOSSY),
        (Plant::HelpersTellNoTop, LOSSY),
        (Plant::BlindnessUntold, LOSSY),
        (Plant::TrimmedIsNothing, TRIMMED),
        (Plant::NoFence, LOSSY),
        (Plant::PromisesOfAnyLife, LOSSY),
        // What an acceptor voted before it lost its memory harms nobody, for the fence lies above
        // it.
        (Plant::VotesOfAnyLife, ZOMBIE),
    ] {
        bites(Shape { plant, ..shape });
    }
}

#[test]
fn one_of_two_acceptors_may_be_blind_in_phase_1() {
    let shape = Shape { acceptors: 2, ..LOSSY };
    check(shape, &[a_later_ballot_keeps_what_an_earlier_one_chose(), a_rejoined_acceptor_voted()]);
}

#[test]
fn a_blind_acceptor_counts_again_when_it_has_learned_what_it_forgot() {
    let mut sometimes = lives_matter();
    sometimes.extend([an_acceptor_knows_what_is_decided(), a_blind_acceptor_sees_again()]);
    check(Shape { decisions: true, ..LOSSY }, &sometimes);
}

#[test]
fn two_acceptors_lose_their_memories_one_after_the_other() {
    check(Shape { losses: &[1, 1], ..LOSSY }, &lives_matter());
}

#[test]
fn a_clock_that_lies_behind_makes_no_dead_life_the_living_one() {
    check(Shape { behind: true, ..LOSSY }, &lives_matter());
}

#[test]
fn a_memory_that_was_away_counts_again_unless_a_start_in_between_may_have_voted() {
    bites(Shape { plant: Plant::MemoryTrusted, ..UNMOUNTED });
    check(UNMOUNTED, &[a_value_is_chosen(), a_memory_that_came_back_counts_again()]);
}

#[test]
fn a_read_sees_what_was_chosen_although_a_voter_has_lost_its_memory() {
    bites(Shape { reads: true, plant: Plant::ReadsIgnoreBlindness, ..LOSSY });
    bites(Shape { reads: true, plant: Plant::ReadsOfAnyLife, ..ZOMBIE });
    for shape in [LOSSY, ZOMBIE] {
        check(Shape { reads: true, ..shape }, &lives_matter());
    }
}

// These shapes take minutes and gigabytes: `cargo test --workspace --test model -- --ignored
// --test-threads 1 --nocapture`.

#[test]
#[ignore = "a minute"]
fn a_read_sees_what_was_chosen_across_restarts_and_several_losses() {
    let (twice, learning) = (Shape { losses: &[1, 1], ..LOSSY }, Shape { decisions: true, ..LOSSY });
    for shape in [REJOINED, UNMOUNTED, twice, learning, Shape { behind: true, ..LOSSY }] {
        check(Shape { reads: true, ..shape }, &[a_value_is_chosen()]);
    }
}

#[test]
#[ignore = "minutes"]
fn crashes_and_recoveries_beside_what_is_decided() {
    let shape = Shape { ballots: 3, decisions: true, restarts: Restarts::Once, ..DURABLE };
    check(shape, &[an_acceptor_recovered_and_voted(), an_acceptor_knows_what_is_decided()]);
}

#[test]
#[ignore = "minutes"]
fn two_acceptors_start_without_their_disks_and_both_disks_come_back() {
    let both = Shape { returns: 2, ..UNMOUNTED };
    check(both, &[a_value_is_chosen(), two_memories_that_came_back_count_again()]);
}

/// With fences of two rounds: below the first ballot, and between it and the last. That leaves out
/// two that are blank at once while others have promised the last ballot, and longer contests
/// between the two. Fences above all ballots are in the shapes in which one at a time is blank,
/// which have an end without any bound.
#[test]
#[ignore = "a minute"]
fn two_acceptors_lose_their_memories_at_once() {
    check(Shape { losses: &[1, 1], together: true, rounds: 2, ..LOSSY }, &lives_matter());
}

#[test]
#[ignore = "minutes"]
fn two_of_five_acceptors_lose_their_disks_and_help_each_other() {
    bites(Shape { plant: Plant::RejoinedHelpersTellNoTop, ..FIVE });
    let mut sometimes = two_losses_matter();
    sometimes.extend([
        a_rejoined_acceptor_helped_another(),
        a_helper_lost_its_memory_before_its_help_counted(),
        a_rejoined_acceptor_restarted_and_voted(),
    ]);
    check(FIVE, &sometimes);
}

#[test]
#[ignore = "minutes"]
fn two_of_five_acceptors_lose_their_disks_and_compete_for_helpers() {
    let reach = Reach { joins: &[&[3, 4, 5], &[3, 4, 5]], ..FIVE.reach };
    let shape = Shape { restarts: Restarts::Never, rounds: 2, reach, ..FIVE };
    bites(Shape { plant: Plant::HelpersTellNoTop, ..shape });
    check(shape, &two_losses_matter());
}
