//! The steps of a value, and how a service takes back a value whose step has failed or has rejected after a write.
//!
//! The host keeps a copy of the state machine's state, and the journal has every call since. Replies, events and
//! the hash of outcomes change only after a value's last callback, so they need no copy. The table of replies keeps
//! the date and the scope of the value, which it would get again. So the state must not be saved before that value.

use super::{Machine, Service, Stamp};
use crate::limits::REJECTIONS;
use crate::protocol::Nanos;
use crate::protocol::safety::value_list::ValueOrigin;
use crate::pure_std::io::{self, Read};
use crate::timeline::Timeline;
use crate::timers::Timers;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// Identifies a value. Unlike its position, this stays the same in a restored log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueId {
    pub client: u16,
    pub session: u64,
    pub sequence: u64,
}

/// One callback of a value. The timers that the value fires count from 0, and its command comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Step {
    pub value: ValueId,
    pub number: u64,
}

/// What a service and its replica tell each other about steps.
#[derive(Default)]
pub struct Steps {
    /// The steps of the next value that the log has declared void, with their replies.
    pub void: Vec<(Step, Box<[u8]>)>,
    /// The later stamp that dates the next value, if that [needs one](Service::undated_number).
    pub stamp: Option<Stamp>,
    /// The number of the step whose callback runs. After a panic it is the one that failed.
    pub(crate) running: Option<u64>,
    /// The latest commands that the service has rejected.
    rejected: VecDeque<ValueId>,
    pub(super) journal: Option<Box<Journal>>,
    pub(super) before: Before,
}

pub(super) struct Journal {
    timers: Option<Timers>,
    /// Each with the time that the timers showed, and whether that was fresh.
    entries: Vec<(Nanos, bool, Entry)>,
    commands: Vec<u8>,
    /// The lengths of both before the present value.
    complete: (usize, usize),
}

/// How things stood before the present value.
#[derive(Clone, Copy, Default)]
pub(super) struct Before {
    now: Nanos,
    timeline: Option<Timeline>,
    /// The value has fired or postponed a timer.
    pub has_due_timers: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Entry {
    Command { origin: ValueOrigin, is_judged: bool, length: usize },
    Arm { seen: u64 },
    Fire,
    Postpone,
}

impl From<&ValueOrigin> for ValueId {
    fn from(&ValueOrigin { client, session, sequence, .. }: &ValueOrigin) -> ValueId {
        ValueId { client, session, sequence }
    }
}

impl Step {
    /// The number of a command.
    pub const COMMAND: u64 = u64::MAX;
}

impl Steps {
    /// Whether [`Service::undo`] works.
    #[inline]
    pub fn has_journal(&self) -> bool {
        self.journal.is_some()
    }

    /// The host has dropped its copy of the state.
    pub fn end_journal(&mut self) {
        self.journal = None;
    }

    /// The host has undone this value, because its command has rejected after a write. The next try only replies.
    pub fn skip_command(&mut self, origin: &ValueOrigin, reply: Box<[u8]>) {
        self.void.push((Step { value: origin.into(), number: Step::COMMAND }, reply));
    }

    pub(crate) fn has_rejected(&self, step: Step) -> bool {
        step.number == Step::COMMAND && self.rejected.contains(&step.value)
    }

    /// The reply of this step of the present value, if it is void.
    #[inline]
    pub(super) fn void_reply(&self, number: u64) -> Option<&[u8]> {
        self.void.iter().find(|(step, _)| step.number == number).map(|(_, reply)| &**reply)
    }

    pub(super) fn note_rejection(&mut self, origin: &ValueOrigin) {
        if self.rejected.len() == REJECTIONS {
            self.rejected.pop_front();
        }
        self.rejected.push_back(origin.into());
    }
}

impl Journal {
    #[inline]
    pub(super) fn add(&mut self, timers: Option<&mut Timers>, entry: Entry, command: &[u8]) {
        let (now, is_fresh) = timers.map_or((0, false), |timers| (timers.now, timers.is_fresh));
        self.entries.push((now, is_fresh, entry));
        self.commands.extend_from_slice(command);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    fn drop_present_value(&mut self) {
        self.entries.truncate(self.complete.0);
        self.commands.truncate(self.complete.1);
    }
}

impl<M: Machine> Service<M> {
    /// Whether the callback that has panicked may fail alone. A database would keep half of it.
    pub fn may_void(&self) -> bool {
        self.steps.running.is_some() && self.can_undo()
    }

    /// Whether [`Service::begin_journal`] makes sense. The host must copy the state first.
    #[inline]
    pub fn lacks_journal(&self) -> bool {
        !self.steps.has_journal() && self.can_undo()
    }

    fn can_undo(&self) -> bool {
        self.active_shape().is_some() && self.lacks_records != Some(true)
    }

    pub fn begin_journal(&mut self) {
        let (timers, complete) = (self.machine.timers().cloned(), (0, 0));
        self.steps.journal =
            Some(Box::new(Journal { timers, entries: Vec::new(), commands: Vec::new(), complete }));
    }

    /// An undo goes back to this point.
    #[inline]
    pub(super) fn begin_value(&mut self, origin: &ValueOrigin) {
        self.follow_level(origin);
        if self.contract.is_some() {
            self.steps.before = Before { now: self.now, timeline: self.timeline, has_due_timers: false };
            if let Some(journal) = &mut self.steps.journal {
                journal.complete = (journal.entries.len(), journal.commands.len());
            }
        }
    }

    pub(super) fn record(&mut self, entry: Entry) {
        if let Some(journal) = &mut self.steps.journal {
            journal.add(self.machine.timers(), entry, &[]);
        }
    }

    /// Whether the command that has just failed was the only step of its value.
    pub fn may_step_back(&self) -> bool {
        !self.steps.before.has_due_timers
    }

    /// Takes the place of [`Service::undo`] if that command has changed nothing. The timers that the value has
    /// started stay so, because its next try would start them alike.
    pub fn step_back(&mut self) {
        self.steps.journal.as_deref_mut().into_iter().for_each(Journal::drop_present_value);
        self.steps.running = None;
        // The table of replies has switched its rules with the first timeline, so that one stays.
        let Before { now, timeline, .. } = self.steps.before;
        (self.now, self.timeline) = (now, timeline.or(self.timeline.map(|_| Timeline::default())));
        self.show_time(false);
    }

    /// Goes back to the state before the value that has just failed. `copy` is the host's.
    pub fn undo(&mut self, copy: &mut dyn Read) -> io::Result<()> {
        let journal = self.steps.journal.as_mut().ok_or(io::ErrorKind::Unsupported)?;
        let machine = &mut self.machine;
        journal.drop_present_value();
        self.batches.open();
        self.steps.running = None;
        machine.restore(copy)?;
        machine.set_service_version(self.version);
        if let Some((own, copy)) = machine.timers().zip(journal.timers.as_ref()) {
            own.clone_from(copy);
        }
        let (mut rest, mut reply) = (&journal.commands[..], Vec::new());
        for &(now, is_fresh, entry) in &journal.entries {
            if let Some(timers) = machine.timers() {
                (timers.now, timers.is_fresh) = (now, is_fresh);
            }
            match entry {
                Entry::Command { origin, is_judged, length } => {
                    let command = rest.split_off(..length).expect("each entry has its bytes");
                    reply.clear();
                    match is_judged {
                        true => machine.apply_judged(&origin, command, &mut reply),
                        false => machine.apply(&origin, command, &mut reply),
                    }
                }
                Entry::Arm { seen } => machine.timers().into_iter().for_each(|timers| timers.arm(seen)),
                Entry::Postpone => machine.timers().into_iter().for_each(Timers::postpone_first),
                Entry::Fire => {
                    if let Some(key) = machine.timers().and_then(|timers| timers.pop_due(u64::MAX)) {
                        machine.on_timer(&key);
                    }
                }
            }
        }
        machine.take_emitted();
        self.step_back();
        Ok(())
    }
}
