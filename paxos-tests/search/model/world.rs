//! The whole cluster: its acceptors, the ballots that were led, and the packets on the way.

use crate::learner::Learners;
use crate::locals::{Local, LocalId, Locals};
use crate::packets::{Kind, NOOP, PacketId, Packets, own};
use crate::process::{Input, Start};
use crate::proposer::{Outcomes, Proposers};
use crate::reader::EmptyAnswer;
use crate::shape::{BALLOTS, INSTANCES, Plant, Restarts, SLOTS, Shape};
use stateright::{Model, Property};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The value that a ballot proposed for each instance. All 0: nobody leads it yet.
type Led = [u8; INSTANCES];

/// A state of the whole. [`crate::reduction`] says which packets it does not keep.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    pub processes: [LocalId; SLOTS],
    /// Acceptors as their memories have them, while those are away.
    away: [Option<LocalId>; SLOTS],
    pub led: [Led; BALLOTS],
    /// A bit for each ballot and instance that some learner could find decided.
    pub chosen: u8,
    /// A leader proposed a value that phase 1 does not permit.
    pub forbidden: bool,
    /// The 1b, the 2b, and the packets between acceptors, ascending.
    pub sent: Vec<PacketId>,
    /// See [`crate::reader`].
    pub empty_answers: BTreeSet<EmptyAnswer>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Take {
        slot: usize,
        packet: PacketId,
    },
    /// A blank acceptor takes all the answers that it needs. It says nothing between them, so they
    /// count as one step.
    Join {
        slot: usize,
        helped: Vec<PacketId>,
    },
    Restart {
        slot: usize,
    },
    /// The running write of an acceptor ends.
    Sync {
        slot: usize,
    },
    /// An acceptor loses its memory, and starts without any.
    Lose {
        slot: usize,
    },
    /// An acceptor starts without its disk, which still has its memory.
    Unmount {
        slot: usize,
    },
    /// The disk is back. The acceptor forgets what it did without it.
    Return {
        slot: usize,
    },
    Lead {
        ballot: usize,
        proposed: Led,
        permitted: bool,
    },
}

pub struct World {
    pub shape: Shape,
    pub packets: Packets,
    pub locals: Locals,
    pub proposers: Proposers,
    pub learners: Learners,
    always: Vec<Property<World>>,
}

pub const fn bit(ballot: usize, instance: usize) -> u8 {
    1 << (ballot * INSTANCES + instance)
}

impl State {
    pub fn is_chosen(&self, ballot: usize, instance: usize) -> bool {
        self.chosen & bit(ballot, instance) != 0
    }

    pub fn is_led(&self, ballot: usize) -> bool {
        self.led[ballot] != [0; INSTANCES]
    }

    /// Whether a process that has seen no later ballot may know that the instance is decided.
    fn known(&self, ballot: usize, instance: usize) -> bool {
        (0..=ballot).any(|earlier| self.is_chosen(earlier, instance))
    }

    /// Whether the leader of this ballot may say that everything below `until` is decided.
    fn watermark(&self, ballot: usize, until: usize) -> bool {
        self.is_led(ballot) && (0..until).all(|instance| self.known(ballot, instance))
    }
}

impl World {
    pub fn new(shape: Shape, sometimes: &[Property<World>]) -> World {
        assert!(shape.ballots <= BALLOTS && shape.instances <= INSTANCES && shape.slots() <= SLOTS);
        let always = crate::properties::always().into_iter().chain(sometimes.iter().cloned()).collect();
        World {
            packets: Packets::new(&shape),
            locals: Locals::new(&shape),
            proposers: Proposers::new(&shape),
            learners: Learners::new(&shape),
            always,
            shape,
        }
    }

    pub fn acceptors(&self, state: &State) -> impl Iterator<Item = Arc<Local>> {
        (0..self.shape.slots()).map(|slot| self.locals.get(state.processes[slot]))
    }

    /// The packets of one kind.
    pub fn sent(state: &State, kind: Kind) -> Vec<PacketId> {
        state.sent.iter().filter(|id| id.kind() == kind).copied().collect()
    }

    fn votes(state: &State, ballot: usize, instance: usize) -> Vec<PacketId> {
        World::sent(state, Kind::Vote { ballot: ballot as u8, instance: instance as u8 })
    }

    /// The possible results of phase 1 for each ballot that is not led yet.
    pub fn outcomes(&self, state: &State) -> impl Iterator<Item = (usize, Arc<Outcomes>)> {
        let campaigning = (0..self.shape.ballots).filter(|ballot| !state.is_led(*ballot));
        campaigning.map(|ballot| {
            let promises = World::sent(state, Kind::Promise { ballot: ballot as u8 });
            (ballot, self.proposers.outcomes(&self.packets, ballot, &promises))
        })
    }

    /// Every packet that a proposer may have sent to this slot by now. It is enough to assume that
    /// the proposer sent it at once, because it may arrive at any later time.
    fn of_proposers(&self, state: &State, slot: usize, mut each: impl FnMut(PacketId)) {
        let (ballots, instances) = (0..self.shape.ballots, self.shape.instances);
        for ballot in ballots {
            let reaches = |lists| self.shape.reaches(lists, ballot, slot);
            let (phase1, phase2) = (reaches(self.shape.reach.phase1), reaches(self.shape.reach.phase2));
            // Once the ballot is led, a promise only binds who gives it.
            if phase1 && !state.is_led(ballot) {
                each(self.packets.prepare(ballot, 0));
            }
            // A leader writes a checkpoint only of what is decided.
            let waits = self.shape.trims && !state.known(ballot, 0);
            for (instance, &value) in
                state.led[ballot][..if waits { 1 } else { instances }].iter().enumerate()
            {
                if phase2 && value != 0 {
                    each(self.packets.propose(ballot, instance, value));
                }
            }
            if !self.shape.decisions {
                continue;
            }
            for from in (1..instances).filter(|from| phase1 && self.may_begin(state, ballot, *from)) {
                each(self.packets.prepare(ballot, from));
            }
            // Where logs are trimmed only one packet tells what is decided: others are too many states.
            let first = if self.shape.trims { instances } else { 1 };
            for until in (first..=instances).filter(|until| state.watermark(ballot, *until)) {
                each(self.packets.watermark(ballot, until));
            }
            for (instance, value) in self.told(state, ballot).filter(|_| !self.shape.trims) {
                each(self.packets.decision(ballot, instance, value));
            }
        }
    }

    /// Whether a proposer may begin phase 1 at this instance, because it has learned all instances
    /// below.
    fn may_begin(&self, state: &State, ballot: usize, from: usize) -> bool {
        from == 0
            || self.shape.decisions
                && ballot > 0
                && (0..from).all(|instance| state.known(ballot - 1, instance))
    }

    /// The values that a process may have learned as decided from this ballot, by its votes or by a
    /// watermark of its leader.
    fn told(&self, state: &State, ballot: usize) -> impl Iterator<Item = (usize, u8)> {
        (0..self.shape.instances).filter_map(move |instance| {
            let watermark = self.shape.decisions && state.watermark(ballot, instance + 1);
            let proposed = state.led[ballot][instance];
            (proposed != 0 && (watermark || state.is_chosen(ballot, instance)))
                .then_some((instance, proposed))
        })
    }

    fn may_restart(&self, local: &Local) -> bool {
        match self.shape.restarts {
            Restarts::Never => false,
            Restarts::Often => true,
            Restarts::Once => !local.start.again,
            Restarts::AfterRejoin => !local.start.again && local.has_rejoined(),
        }
    }

    fn may_lose(&self, state: &State, slot: usize) -> bool {
        let local = self.locals.get(state.processes[slot]);
        let losses = self.shape.losses.get(slot).copied().unwrap_or(0);
        let others = || (0..self.shape.acceptors).filter(|other| *other != slot);
        local.start.memory <= losses
            && (self.shape.together
                || local.member && others().all(|other| self.locals.get(state.processes[other]).member))
    }

    /// A disk goes away once, at any moment.
    fn may_unmount(&self, state: &State, slot: usize) -> bool {
        let life = self.locals.get(state.processes[slot]).life;
        slot < self.shape.returns && state.away[slot].is_none() && life == Start::life(1)
    }

    fn lose(&self, start: Start) -> crate::locals::Step {
        let blank = self.shape.plant != Plant::Amnesia;
        self.locals.start(&self.packets, Start { memory: start.memory + 1, again: false, blank, ..start })
    }

    /// Whether a majority voted in some ballot, but some of the lives were over.
    pub fn dropped(&self, state: &State) -> bool {
        (0..self.shape.ballots).any(|ballot| {
            (0..self.shape.instances).any(|instance| {
                self.learners.count(&self.packets, &World::votes(state, ballot, instance)).dropped
            })
        })
    }

    /// For each instance all values that any process may take for decided.
    pub fn decided(&self, state: &State) -> [Vec<u8>; INSTANCES] {
        let mut values: [Vec<u8>; INSTANCES] = Default::default();
        for (instance, value) in (0..self.shape.ballots).flat_map(|ballot| self.told(state, ballot)) {
            values[instance].push(value);
        }
        for held in self.acceptors(state).flat_map(|local| local.held.clone()) {
            if held.decided {
                values[usize::from(held.instance)].push(held.value);
            }
        }
        values
    }
}

impl Model for World {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state = State {
            processes: [0; SLOTS],
            away: [None; SLOTS],
            led: [[0; INSTANCES]; BALLOTS],
            chosen: 0,
            forbidden: false,
            sent: Vec::new(),
            empty_answers: BTreeSet::new(),
        };
        for slot in 0..self.shape.slots() {
            let zombie = slot == self.shape.acceptors;
            let acceptor = if zombie { 0 } else { slot as u8 };
            let memory = if zombie { 2 } else { 1 };
            let start = Start { slot: slot as u8, acceptor, memory, again: false, blank: zombie };
            let step = self.locals.start(&self.packets, start);
            state.processes[slot] = step.to;
            step.sent.iter().for_each(|id| self.send(&mut state, *id));
        }
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if self.acceptors(state).any(|local| local.fault.is_some()) {
            return;
        }
        self.at_once(state, actions);
        if !actions.is_empty() {
            return;
        }
        for slot in 0..self.shape.slots() {
            let local = self.locals.get(state.processes[slot]);
            if local.member {
                self.of_proposers(state, slot, |packet| actions.push(Action::Take { slot, packet }));
            }
            // Who holds the whole log may have trimmed it, and lost its memory since.
            if self.shape.trims && local.member && (0..self.shape.ballots).any(|led| state.watermark(led, 2))
            {
                let other = (slot + 1) % self.shape.acceptors;
                actions.push(Action::Take { slot, packet: self.packets.trimmed(other) });
            }
            let taken = state.sent.iter().copied().filter(|id| self.hears(slot, *id));
            actions.extend(taken.map(|packet| Action::Take { slot, packet }));
            if local.is_writing {
                actions.push(Action::Sync { slot });
            }
            if self.may_restart(&local) {
                actions.push(Action::Restart { slot });
            }
            if self.may_lose(state, slot) {
                actions.push(Action::Lose { slot });
            }
            if state.away[slot].is_some() {
                actions.push(Action::Return { slot });
            }
            if self.may_unmount(state, slot) {
                actions.push(Action::Unmount { slot });
            }
        }
        for (ballot, outcomes) in self.outcomes(state) {
            for quorum in outcomes.quorums.iter().filter(|quorum| self.may_begin(state, ballot, quorum.from))
            {
                let mut proposed = [0; INSTANCES];
                for (instance, value) in proposed.iter_mut().enumerate().take(self.shape.instances) {
                    let of = |best| self.shape.place(best).map_or(0, |place| state.led[place][instance]);
                    *value = quorum.value(ballot, instance, of);
                }
                actions.push(Action::Lead { ballot, proposed, permitted: quorum.permitted });
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let input = |slot: usize, input| {
            let step = self.locals.step(&self.packets, state.processes[slot], input)?;
            Some((slot, step))
        };
        let mut away = state.away;
        let (slot, step) = match action {
            Action::Take { slot, packet } => input(slot, Input::Packet(packet))?,
            Action::Join { slot, helped } => {
                let mut last = None;
                let mut to = state.processes[slot];
                for id in helped {
                    last = self.locals.step(&self.packets, to, Input::Packet(id));
                    to = last.as_ref()?.to;
                }
                (slot, last?)
            }
            Action::Restart { slot } => input(slot, Input::Restart)?,
            Action::Sync { slot } => input(slot, Input::Sync)?,
            Action::Lose { slot } => (slot, self.lose(self.locals.get(state.processes[slot]).start)),
            Action::Unmount { slot } => {
                away[slot] = Some(state.processes[slot]);
                (slot, self.lose(self.locals.get(state.processes[slot]).start))
            }
            Action::Return { slot } => {
                let to = away[slot].take()?;
                // A proposer tells it of the start in between. Until then it is as if it had never
                // stopped.
                let over = self.packets.over(slot);
                (slot, self.locals.step(&self.packets, to, Input::Packet(over))?)
            }
            Action::Lead { ballot, proposed, permitted } => {
                let mut next = state.clone();
                next.led[ballot] = proposed;
                next.forbidden |= !permitted;
                next.sent.retain(|id| id.kind() != Kind::Promise { ballot: ballot as u8 });
                return Some(next);
            }
        };
        let mut next = state.clone();
        next.away = away;
        next.processes[slot] = step.to;
        if self.locals.get(step.to).member {
            next.forget_request(slot);
        }
        step.sent.iter().for_each(|id| self.send(&mut next, *id));
        self.answer_read(&mut next);
        (next != *state).then_some(next)
    }

    fn format_action(&self, action: &Action) -> String {
        let name =
            |slot: usize| if slot == self.shape.acceptors { "A1'".into() } else { format!("A{}", slot + 1) };
        match action {
            Action::Take { slot, packet } => {
                format!("{} takes  {}", name(*slot), self.packets.get(*packet).packet())
            }
            Action::Join { slot, helped } => {
                let helped = helped.iter().map(|id| self.packets.get(*id).packet().to_string());
                format!("{} takes  {}", name(*slot), helped.collect::<Vec<_>>().join(" and "))
            }
            Action::Restart { slot } => format!("{} restarts", name(*slot)),
            Action::Sync { slot } => format!("{} ends its write", name(*slot)),
            Action::Lose { slot } => format!("{} loses its memory", name(*slot)),
            Action::Unmount { slot } => format!("{} starts without its memory", name(*slot)),
            Action::Return { slot } => format!("{} has its former memory again", name(*slot)),
            Action::Lead { ballot, proposed, .. } => {
                let values = proposed.iter().take(self.shape.instances).map(|value| match *value {
                    0 => "nothing".into(),
                    NOOP => "a no-op".into(),
                    value => format!("value {}", value - own(0) + 1),
                });
                let values: Vec<String> = values.collect();
                format!("{} leads: {}", Shape::ballot(*ballot), values.join(", "))
            }
        }
    }

    fn properties(&self) -> Vec<Property<World>> {
        self.always.clone()
    }

    fn within_boundary(&self, state: &State) -> bool {
        self.acceptors(state).all(|local| {
            local.life < Start::life(self.shape.lives + 1) && local.promised.round() <= self.shape.rounds
        })
    }
}
