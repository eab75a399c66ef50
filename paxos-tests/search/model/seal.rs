//! A model of one change of members, with lost disks and changing leaders.
//!
//! It states the rules of `safety/epochs.rs` on their own, without the shipped code. The log has two
//! instances and a window of one, so a seal in instance 0 gives instance 1 to the new set. Two ballots
//! compete in each epoch. Phase 1 and a rejoin are single steps here; the main model takes them apart.

use crate::properties::FRESH_READ;
use stateright::{Checker, HasDiscoveries, Model, Property};

const ACCEPTORS: usize = 4;
const BALLOTS: usize = 4;

/// A set of acceptors, a bit for each.
type Set = u8;

/// A rule of the seal that the model leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Omission {
    /// A leader proposes only within its window, so it knows the epoch of every instance.
    Window,
    /// A leader of the old epoch proposes nothing after the seal.
    End,
    /// Only the life that the seal names enters without help.
    Lives,
    /// The new epoch begins only when a majority of its set holds the old one.
    Prefix,
    /// The set of a ballot's own epoch counts its votes.
    OwnSet,
    /// Only acceptors of the same epoch help one that has lost its disk.
    OwnHelpers,
    /// A read that reaches the end of the old epoch asks the new one.
    ReadSuccessors,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Value {
    Plain(u8),
    /// It names the lives of all acceptors. These are in their second one.
    Seal(Set),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Acceptor {
    epoch: u8,
    is_blank: bool,
    /// Ballots below this one are refused.
    promised: u8,
    accepted: [Option<(u8, Value)>; 2],
    blind_until: u8,
    /// It has instance 0 on its disk, and knows that it is decided.
    holds_prefix: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Ballot {
    /// The first instance that its phase 1 covers. `None`: phase 1 has not succeeded.
    from: Option<u8>,
    values: [Option<Value>; 2],
    votes: [Set; 2],
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    acceptors: [Acceptor; ACCEPTORS],
    ballots: [Ballot; BALLOTS],
    chosen: [Option<Value>; 2],
    has_two_values: bool,
    /// Those that have ever reported that they hold instance 0. Whichever acceptor or proposer counts the reports,
    /// it has some of these.
    reported: Set,
    lost: Set,
    /// By instance and epoch: the voters that have told a reader a top that misses the instance, since it was chosen.
    missed: [[Set; 2]; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Prepare { ballot: u8, quorum: Set, from: u8 },
    Accept { ballot: u8, instance: usize, acceptor: usize },
    Learn(usize),
    Enter(usize),
    LoseDisk(usize),
    Rejoin { acceptor: usize, helpers: Set },
}

#[derive(Clone, Copy)]
struct Change {
    sets: [Set; 2],
    /// Any one of these may lose its disk, once.
    losers: Set,
    omits: Option<Omission>,
}

fn epoch_of(ballot: u8) -> u8 {
    ballot / 2
}

fn each(set: Set) -> impl Iterator<Item = usize> + Clone {
    (0..ACCEPTORS).filter(move |at| set & 1 << at != 0)
}

fn subsets(of: Set, size: u32) -> impl Iterator<Item = Set> {
    (0..=of).filter(move |set| set & !of == 0 && set.count_ones() == size)
}

fn majority(set: Set) -> u32 {
    set.count_ones() / 2 + 1
}

impl Acceptor {
    fn top(self) -> u8 {
        let accepted = self.accepted.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
        (accepted as u8).max(self.blind_until)
    }
}

impl State {
    fn those(&self, holds: impl Fn(&Acceptor) -> bool) -> Set {
        each(Set::MAX).filter(|at| holds(&self.acceptors[*at])).fold(0, |set, at| set | 1 << at)
    }

    fn is_sealed(&self) -> bool {
        matches!(self.chosen[0], Some(Value::Seal(_)))
    }
}

impl Change {
    fn keeps(&self, rule: Omission) -> bool {
        self.omits != Some(rule)
    }

    fn set(&self, epoch: u8) -> Set {
        self.sets[usize::from(epoch)]
    }

    fn is_in_force(&self, state: &State) -> bool {
        let holders = (state.reported & self.sets[1]).count_ones();
        state.is_sealed() && (holders >= majority(self.sets[1]) || !self.keeps(Omission::Prefix))
    }

    fn may_propose(&self, state: &State, ballot: u8, instance: usize) -> bool {
        match (epoch_of(ballot), instance) {
            (0, 0) => true,
            (0, _) if state.chosen[0].is_none() => !self.keeps(Omission::Window),
            (0, _) => !state.is_sealed() || !self.keeps(Omission::End),
            _ => instance == 1,
        }
    }

    fn prepare(&self, state: &mut State, ballot: u8, quorum: Set, from: u8) {
        for instance in 0..2 {
            let accepted = each(quorum).filter_map(|at| state.acceptors[at].accepted[instance]);
            let highest = accepted.max_by_key(|(ballot, _)| *ballot).map(|(_, value)| value);
            state.ballots[usize::from(ballot)].values[instance] = highest.filter(|_| instance >= from.into());
        }
        state.ballots[usize::from(ballot)].from = Some(from);
        each(quorum).for_each(|at| state.acceptors[at].promised = ballot);
    }

    fn accept(&self, state: &mut State, number: u8, instance: usize, at: usize) {
        let ballot = &mut state.ballots[usize::from(number)];
        // The first leader seals. The second one only finds the seal, or overwrites it.
        let own = if (number, instance) == (0, 0) { Value::Seal(state.lost) } else { Value::Plain(number) };
        let value = *ballot.values[instance].get_or_insert(own);
        (state.acceptors[at].promised, state.acceptors[at].accepted[instance]) =
            (number, Some((number, value)));
        ballot.votes[instance] |= 1 << at;
        let set = self.set(if self.keeps(Omission::OwnSet) { epoch_of(number) } else { 0 });
        if (ballot.votes[instance] & set).count_ones() >= majority(set) {
            state.has_two_values |= *state.chosen[instance].get_or_insert(value) != value;
        }
    }

    /// A read begins whenever an instance is chosen, and every voter answers it in every later state.
    fn answer_reads(&self, state: &mut State) {
        for (instance, epoch) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            // A reader that has applied the seal drops the old voters' answers.
            let is_dropped =
                (instance, epoch) == (1, 0) && state.is_sealed() && self.keeps(Omission::ReadSuccessors);
            if state.chosen[instance].is_some() && !is_dropped {
                let misses = |one: &Acceptor| usize::from(one.top().max(one.holds_prefix.into())) <= instance;
                let voters = state.those(|one| one.epoch == epoch && !one.is_blank && misses(one));
                state.missed[instance][usize::from(epoch)] |= voters & self.set(epoch);
            }
        }
    }

    fn enter(&self, state: &mut State, at: usize) {
        let Some(Value::Seal(named)) = state.chosen[0] else { return };
        let acceptor = &mut state.acceptors[at];
        let is_named = !acceptor.is_blank && (named ^ state.lost) & 1 << at == 0;
        (acceptor.epoch, acceptor.promised) = (1, 2);
        acceptor.is_blank = !is_named && self.keeps(Omission::Lives);
        if !acceptor.holds_prefix {
            acceptor.blind_until = acceptor.blind_until.max(1);
        }
    }

    /// The fence lies above the helpers' promises and below the next ballot.
    fn rejoin(state: &mut State, at: usize, helpers: Set) {
        let end = 2 * state.acceptors[at].epoch + 2;
        let helping = each(helpers).map(|helper| state.acceptors[helper]);
        let has_begun = |helper: &Acceptor| {
            state.ballots.get(usize::from(helper.promised)).is_some_and(|ballot| ballot.from.is_some())
        };
        let fence = helping.clone().map(|helper| helper.promised + u8::from(has_begun(&helper))).max();
        let fence = fence.unwrap_or(0).clamp(end - 2, end);
        let top = helping.map(Acceptor::top).max().unwrap_or(0);
        for one in each(helpers | 1 << at) {
            state.acceptors[one].promised = state.acceptors[one].promised.max(fence);
        }
        let acceptor = &mut state.acceptors[at];
        (acceptor.is_blank, acceptor.blind_until) = (false, acceptor.blind_until.max(top));
    }
}

impl Model for Change {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let members = |epoch: u8| self.set(epoch) & state.those(|one| one.epoch == epoch && !one.is_blank);
        for (number, ballot) in (0..).zip(&state.ballots) {
            let willing = members(epoch_of(number)) & state.those(|one| one.promised <= number);
            let Some(from) = ballot.from else {
                for from in 0..=u8::from(state.chosen[0].is_some()) {
                    let sees = |one: &Acceptor| one.blind_until <= from && (from > 0 || !one.holds_prefix);
                    let quorums = subsets(willing & state.those(sees), majority(self.set(epoch_of(number))));
                    actions.extend(quorums.map(|quorum| Action::Prepare { ballot: number, quorum, from }));
                }
                continue;
            };
            for instance in (from.into()..2).filter(|instance| self.may_propose(state, number, *instance)) {
                let voters = each(willing & !ballot.votes[instance]);
                actions.extend(voters.map(|acceptor| Action::Accept { ballot: number, instance, acceptor }));
            }
        }
        for at in each(self.sets[0] | self.sets[1]) {
            let (acceptor, stays) = (&state.acceptors[at], self.sets[1] & 1 << at != 0);
            if stays && state.is_sealed() && !acceptor.holds_prefix && !acceptor.is_blank {
                actions.push(Action::Learn(at));
            }
            if stays && acceptor.epoch == 0 && self.is_in_force(state) {
                actions.push(Action::Enter(at));
            }
            if state.lost == 0 && self.losers & 1 << at != 0 {
                actions.push(Action::LoseDisk(at));
            }
            if acceptor.is_blank {
                let set = self.set(acceptor.epoch);
                let helpers = match self.keeps(Omission::OwnHelpers) {
                    true => members(acceptor.epoch),
                    false => members(0) | members(1),
                };
                // A newcomer votes in no set of the old epoch, and needs no help to copy the log.
                let needed = if set & 1 << at == 0 { 0 } else { (set.count_ones() - 1) / 2 + 1 };
                actions
                    .extend(subsets(helpers, needed).map(|helpers| Action::Rejoin { acceptor: at, helpers }));
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut state = state.clone();
        match action {
            Action::Prepare { ballot, quorum, from } => self.prepare(&mut state, ballot, quorum, from),
            Action::Accept { ballot, instance, acceptor } => {
                self.accept(&mut state, ballot, instance, acceptor)
            }
            Action::Learn(at) => {
                state.acceptors[at].holds_prefix = true;
                state.reported |= 1 << at;
            }
            Action::Enter(at) => self.enter(&mut state, at),
            Action::LoseDisk(at) => {
                state.acceptors[at] = Acceptor { is_blank: true, ..Acceptor::default() };
                state.lost |= 1 << at;
            }
            Action::Rejoin { acceptor, helpers } => Change::rejoin(&mut state, acceptor, helpers),
        }
        self.answer_reads(&mut state);
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Change>> {
        vec![
            Property::always(ONE_VALUE, |_, state: &State| !state.has_two_values),
            Property::always(FRESH_READ, |change: &Change, state: &State| {
                let mut answers = state.missed.iter().flat_map(|epochs| epochs.iter().zip(change.sets));
                answers.all(|(missed, voters)| missed.count_ones() < majority(voters))
            }),
            Property::always(PREFIX_KEPT, |change: &Change, state: &State| {
                let holders = (state.those(|one| one.holds_prefix) | state.lost) & change.sets[1];
                state.those(|one| one.epoch == 1) == 0 || holders.count_ones() >= majority(change.sets[1])
            }),
            Property::sometimes("the second leader of the old epoch decides the seal", |_, state: &State| {
                state.is_sealed() && state.ballots[1].votes[0] != 0 && state.chosen[1].is_some()
            }),
            Property::sometimes("the second leader of the new epoch keeps a value", |_, state: &State| {
                state.chosen[1] == Some(Value::Plain(2)) && state.ballots[3].votes[1] != 0
            }),
            Property::sometimes(
                "an acceptor votes after it has lost its disk",
                |change: &Change, state: &State| {
                    change.losers == 0 || state.ballots[3].votes[1] & state.lost != 0
                },
            ),
        ]
    }
}

const ONE_VALUE: &str = "an instance has one value";
const PREFIX_KEPT: &str = "a majority of the new set has got the old epoch";

const fn change(old: Set, new: Set, losers: Set) -> Change {
    Change { sets: [old, new], losers, omits: None }
}

/// Two changes at once, so that the quorums of the two sets need not meet.
const GROWTH: Change = change(0b001, 0b111, 0b010);
const SHRINKAGE: Change = change(0b111, 0b100, 0);

fn holds(change: Change) {
    let checker = change.checker().finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
    println!("{:04b} to {:04b}: {} states", change.sets[0], change.sets[1], checker.unique_state_count());
    checker.assert_properties();
}

#[test]
fn a_seal_keeps_one_order() {
    [GROWTH, SHRINKAGE].into_iter().for_each(holds);
}

#[test]
#[ignore = "it visits millions of states"]
fn a_seal_keeps_one_order_whoever_loses_a_disk() {
    let sets = [(0b11, 0b111), (0b111, 0b011), (0b111, 0b1111), (0b1111, 0b111), (0b111, 0b1110)];
    sets.into_iter().for_each(|(old, new)| holds(change(old, new, old | new)));
}

#[test]
fn each_rule_of_the_seal_is_needed() {
    for (rule, change, broken) in [
        (Omission::Window, GROWTH, ONE_VALUE),
        (Omission::End, GROWTH, ONE_VALUE),
        (Omission::Lives, GROWTH, ONE_VALUE),
        (Omission::Prefix, GROWTH, PREFIX_KEPT),
        (Omission::OwnSet, GROWTH, ONE_VALUE),
        (Omission::ReadSuccessors, GROWTH, FRESH_READ),
        (Omission::OwnHelpers, change(0b011, 0b1110, 0b100), ONE_VALUE),
    ] {
        let checker = Change { omits: Some(rule), ..change }.checker();
        let checker = checker.finish_when(HasDiscoveries::AnyOf([broken].into())).spawn_dfs().join();
        assert!(checker.discovery(broken).is_some(), "without the rule {rule:?} nothing breaks");
    }
}
