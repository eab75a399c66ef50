//! Properties that must always hold, and events that must happen at least once.

use crate::locals::Local;
use crate::packets::{Kind, NOOP, PacketId, own};
use crate::process::Start;
use crate::shape::{INSTANCES, Shape};
use crate::world::{Action, State, World};
use paxos_core::protocol::safety::quorum::Acceptors;
use stateright::{Model, Property};
use wire::Body;

pub const ONE_VALUE: &str = "one value is decided for an instance";
pub const FRESH_READ: &str = "a read sees what was chosen before it";

/// The invariants of the protocol.
pub fn always() -> Vec<Property<World>> {
    vec![
        // Covers values that a learner finds chosen, that a watermark covers, or that an acceptor
        // knows as decided.
        Property::always(ONE_VALUE, |world, state: &State| {
            world.decided(state).iter().all(|values| values.windows(2).all(|pair| pair[0] == pair[1]))
        }),
        Property::always(FRESH_READ, |world: &World, state| !world.has_stale_read(state)),
        Property::always("what is accepted was proposed in that ballot", |world, state: &State| {
            world.acceptors(state).all(|local| {
                local.held.iter().all(|held| {
                    let place = world.shape.place(held.ballot);
                    place.is_some_and(|at| state.led[at][usize::from(held.instance)] == held.value)
                })
            })
        }),
        // This holds even for values that are chosen only later.
        Property::always(
            "no ballot proposes another value than a lower one chose",
            |world, state: &State| {
                let ballots = world.shape.ballots;
                (0..world.shape.instances).all(|instance| {
                    (0..ballots).filter(|ballot| state.is_chosen(*ballot, instance)).all(|ballot| {
                        let higher = state.led[ballot..ballots].iter().map(|led| led[instance]);
                        higher.filter(|value| *value != 0).all(|value| value == state.led[ballot][instance])
                    })
                })
            },
        ),
        Property::always("a leader proposes only what phase 1 permits", |_, state: &State| !state.forbidden),
        // A promise never falls within a life, and nothing is accepted below it. No packet leaves
        // before its content is durable. No acceptor meets two values for one instance, and none of
        // its assertions fails.
        Property::always("no acceptor is at fault", |world, state: &State| {
            world.acceptors(state).all(|local| local.fault.is_none())
        }),
    ]
}

pub fn a_value_is_chosen() -> Property<World> {
    Property::sometimes("a value is chosen", |_, state: &State| state.chosen != 0)
}

pub fn a_later_ballot_keeps_what_an_earlier_one_chose() -> Property<World> {
    Property::sometimes("a later ballot keeps what an earlier one chose", |world, state: &State| {
        (1..world.shape.ballots).any(|later| {
            (0..later).any(|earlier| {
                (0..INSTANCES).any(|at| state.is_chosen(earlier, at) && state.led[later][at] == own(earlier))
            })
        })
    })
}

pub fn a_hole_becomes_a_no_op() -> Property<World> {
    Property::sometimes("a hole becomes a no-op", |_, state: &State| {
        state.led.iter().any(|led| led[0] == NOOP && led[1] > NOOP)
    })
}

pub fn an_acceptor_knows_what_is_decided() -> Property<World> {
    Property::sometimes("an acceptor knows what is decided", |world, state: &State| {
        world.acceptors(state).any(|local| local.held.iter().any(|held| held.decided))
    })
}

pub fn a_majority_has_trimmed_its_logs() -> Property<World> {
    Property::sometimes("a majority has trimmed its logs", |world, state: &State| {
        2 * world.acceptors(state).filter(|local| local.has_trimmed).count() > world.shape.acceptors
    })
}

/// Whether some vote has an incarnation and a life that `such` accepts.
fn voted(world: &World, state: &State, such: impl Fn(u64, u64) -> bool) -> bool {
    state.sent.iter().filter(|id| matches!(id.kind(), Kind::Vote { .. })).any(|id| {
        let sealed = world.packets.get(*id);
        let packet = sealed.packet();
        matches!(packet.body, Body::Phase2b(body, ..) if such(packet.sender.incarnation, body.life.get()))
    })
}

pub fn an_acceptor_recovered_and_voted() -> Property<World> {
    Property::sometimes("an acceptor recovered and voted", |world, state: &State| {
        voted(world, state, |incarnation, _| incarnation & 1 == 1)
    })
}

pub fn a_rejoined_acceptor_voted() -> Property<World> {
    Property::sometimes("a rejoined acceptor voted", |world, state: &State| {
        voted(world, state, |_, life| life >= Start::life(2))
    })
}

pub fn a_rejoined_acceptor_restarted_and_voted() -> Property<World> {
    Property::sometimes("a rejoined acceptor restarted and voted", |world, state: &State| {
        // A restart before the rejoin would have begun another life.
        voted(world, state, |incarnation, life| life == Start::life(2) && incarnation == life + 1)
    })
}

pub fn two_acceptors_are_blank_during_two_ballots() -> Property<World> {
    Property::sometimes("two acceptors are blank during two ballots", |world, state: &State| {
        let undecided = state.is_led(0) && state.is_led(1) && state.chosen == 0;
        undecided && world.acceptors(state).filter(|local| !local.member).count() == 2
    })
}

pub fn two_acceptors_rejoined_and_voted() -> Property<World> {
    Property::sometimes("two acceptors rejoined and voted", |world, state: &State| {
        world.acceptors(state).filter(|local| local.has_rejoined() && !local.held.is_empty()).count() == 2
    })
}

/// Whether the next step makes a blank acceptor a member, with a helper that `such` accepts. `such`
/// gets the life in which the helper answered, and the helper's present state.
fn rejoins(world: &World, state: &State, such: impl Fn(u64, &Local) -> bool) -> bool {
    let is_such = |id: &PacketId| {
        let sealed = world.packets.get(*id);
        let packet = sealed.packet();
        let helper = world.locals.get(state.processes[usize::from(packet.sender.id) - 1]);
        matches!(packet.body, Body::JoinAnswer(body, _) if such(body.life.get(), &helper))
    };
    let mut actions = Vec::new();
    world.at_once(state, &mut actions);
    actions.iter().any(|action| {
        let Action::Join { slot, helped } = action else { return false };
        let is_member = |next: State| world.locals.get(next.processes[*slot]).member;
        let all_count = helped.len() == Acceptors::new(&world.shape.ids()).helpers();
        all_count
            && helped.iter().any(is_such)
            && world.next_state(state, action.clone()).is_some_and(is_member)
    })
}

pub fn a_rejoined_acceptor_helped_another() -> Property<World> {
    Property::sometimes("a rejoined acceptor helped another", |world, state: &State| {
        rejoins(world, state, |life, _| life >= Start::life(2))
    })
}

pub fn a_helper_lost_its_memory_before_its_help_counted() -> Property<World> {
    Property::sometimes("a helper lost its memory before its help counted", |world, state: &State| {
        rejoins(world, state, |life, helper| life < helper.life)
    })
}

/// Whether it is a member with its first memory, in a life above that of the start in between.
fn is_back(local: &Local) -> bool {
    local.member && local.start.memory == 1 && local.life > Start::life(2)
}

pub fn a_memory_that_came_back_counts_again() -> Property<World> {
    Property::sometimes("a memory that came back counts again", |world, state: &State| {
        world.acceptors(state).any(|local| is_back(&local))
    })
}

pub fn two_memories_that_came_back_count_again() -> Property<World> {
    Property::sometimes("two memories that came back count again", |world, state: &State| {
        world.acceptors(state).filter(|local| is_back(local)).count() == 2
    })
}

pub fn a_promise_of_a_dead_life_did_not_count() -> Property<World> {
    Property::sometimes("a promise of a dead life did not count", |world, state: &State| {
        world.outcomes(state).any(|(_, outcomes)| outcomes.dead)
    })
}

pub fn a_vote_of_a_dead_life_did_not_count() -> Property<World> {
    Property::sometimes("a vote of a dead life did not count", |world, state: &State| world.dropped(state))
}

pub fn a_blind_answer_did_not_count() -> Property<World> {
    Property::sometimes("a blind answer did not count", |world, state: &State| {
        world.outcomes(state).any(|(_, outcomes)| outcomes.blind)
    })
}

pub fn a_blind_acceptor_sees_again() -> Property<World> {
    Property::sometimes("a blind acceptor sees again", |world, state: &State| {
        world.acceptors(state).any(|local| local.sees_again)
    })
}

pub fn a_fence_keeps_a_ballot_out() -> Property<World> {
    Property::sometimes("a fence keeps a ballot out", |world, state: &State| {
        let fenced = |ballot: wire::Ballot| world.shape.place(ballot).is_none() && ballot > Shape::ballot(0);
        world.acceptors(state).filter(|local| fenced(local.promised)).count() > world.shape.acceptors / 2
    })
}
