//! The replicated state: a program's state machine, with cluster time, timers and replies around it.
//!
//! Everything here is a function of the order alone. The library, the simulator and the test kit pass
//! each value through [`Service::apply`].

use super::calls::Refusal;
use super::envelope::{Envelope, put_numbers, take_number};
use super::replies::{Lookup, Replies};
use super::timers::Timers;
use crate::protocol::Nanos;
use crate::protocol::safety::value_list::ValueOrigin;
use crate::pure_std::io::{self, ErrorKind, Read};
use alloc::vec::Vec;

/// Why a state machine that has a position gets neither timers nor request ids.
pub const NEEDS_SNAPSHOTS: &str = "timers and request ids live in snapshots, and a state machine that \
    implements `position` restarts without one. Keep deadlines and request ids in its database, or remove `position`";

/// What a [`Service`] needs of a program's state machine.
pub trait Machine {
    fn apply(&mut self, origin: &ValueOrigin, command: &[u8], reply: &mut Vec<u8>);
    fn timers(&mut self) -> Option<&mut Timers>;
    fn on_timer(&mut self, key: &[u8]);
    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()>;
    /// Whether it resumes from a position of its own.
    fn has_position(&self) -> bool;
}

pub struct Service<M> {
    pub machine: M,
    now: Nanos,
    replies: Replies,
    /// `None` until it was asked with a command in its state. A new database has no position.
    has_position: Option<bool>,
    /// The replica that sent the last tick. Only a hint, which snapshots omit.
    ticker: Option<u16>,
}

/// What a [`Service`] needs of its replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    pub(super) has_timers: bool,
    pub(super) has_position: bool,
    /// The cluster time at which a tick is due, and how many timers were set so far.
    pub(super) tick: Option<(Nanos, u64)>,
    pub(super) ticker: Option<u16>,
}

/// The replica must end: see [`NEEDS_SNAPSHOTS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unsupported;

/// Whether the caller gets the reply.
pub type Verdict = Result<(), Refusal>;

impl<M: Machine> Service<M> {
    /// # Errors
    /// When the state machine has both timers and a position.
    pub fn new(machine: M) -> Result<Service<M>, Unsupported> {
        let has_position = machine.has_position().then_some(true);
        let mut service =
            Service { machine, now: 0, replies: Replies::default(), has_position, ticker: None };
        service.check().map(|()| service)
    }

    /// Applies the next value of the order. `reply` must be empty.
    #[inline]
    pub fn apply(
        &mut self,
        origin: &ValueOrigin,
        value: &[u8],
        reply: &mut Vec<u8>,
    ) -> Result<Verdict, Unsupported> {
        if let Some(envelope) = Envelope::open(origin.session, origin.sequence, value) {
            return self.apply_envelope(origin, envelope, reply);
        }
        self.show_time(false);
        self.machine.apply(origin, value, reply);
        if self.has_position.is_none() {
            self.ask_position()?;
        }
        Ok(Ok(()))
    }

    pub fn needs(&mut self) -> Needs {
        let timers = self.machine.timers();
        Needs {
            has_timers: timers.is_some(),
            has_position: self.has_position == Some(true),
            tick: timers.and_then(|timers| Some((timers.next_tick()?, timers.count))),
            ticker: self.ticker,
        }
    }

    /// What a snapshot holds beside the state machine's bytes. It is empty while no feature is in use,
    /// and the snapshot then has the format of release 0.2.
    pub fn bookkeeping(&mut self) -> Vec<u8> {
        let (mut bytes, none) = (Vec::new(), Timers::default());
        let timers = self.machine.timers().map_or(&none, |timers| timers);
        if self.now > 0 || timers.count > 0 || !self.replies.is_empty() {
            put_numbers(&mut bytes, [self.now]);
            timers.write(&mut bytes);
            self.replies.write(&mut bytes);
        }
        bytes
    }

    /// Replaces the whole state with that of a snapshot.
    pub fn restore(&mut self, bookkeeping: &[u8], state: &mut dyn Read) -> io::Result<()> {
        let unknown = || io::Error::new(ErrorKind::Unsupported, "its timers or replies have a newer format");
        let (now, timers, replies) = parse(bookkeeping).ok_or_else(unknown)?;
        self.machine.restore(state)?;
        match self.machine.timers() {
            Some(own) => *own = timers,
            None if timers.is_empty() => {}
            None => return Err(io::Error::other("it holds timers, and the state machine has no `timers`")),
        }
        (self.now, self.replies) = (now, replies);
        self.show_time(false);
        self.ask_position().map_err(|Unsupported| io::Error::other(NEEDS_SNAPSHOTS))
    }

    fn apply_envelope(
        &mut self,
        origin: &ValueOrigin,
        envelope: Envelope<'_>,
        reply: &mut Vec<u8>,
    ) -> Result<Verdict, Unsupported> {
        let Envelope { time, id, tick, command } = envelope;
        if self.now == 0 && self.replies.is_empty() {
            self.ask_position()?; // a database may have committed since its first command
        }
        if self.has_position == Some(true) {
            // Its sender did not know yet. To end here would end every replica at every restart.
            if tick.is_none() {
                self.machine.apply(origin, command, reply);
            }
            return Ok(Ok(()));
        }
        self.now = self.now.max(time.unwrap_or(0));
        self.show_time(time.is_some());
        if time.is_some() {
            self.fire_timers(tick.unwrap_or(0));
        }
        if tick.is_some() {
            self.ticker = Some(origin.client);
            return Ok(Ok(()));
        }
        match id.map_or(Lookup::New, |id| self.replies.look_up(id, command)) {
            Lookup::New => {
                self.machine.apply(origin, command, reply);
                if let Some(id) = id {
                    self.replies.insert(id, command, reply);
                }
                self.ask_position()?; // each time, because a database may commit late
            }
            Lookup::Replied(first) => reply.extend_from_slice(first),
            Lookup::Reused => return Ok(Err(Refusal::IdReused)),
            Lookup::TooOld => return Ok(Err(Refusal::TooOld)),
        }
        Ok(Ok(()))
    }

    #[inline]
    fn show_time(&mut self, is_fresh: bool) {
        if let Some(timers) = self.machine.timers() {
            (timers.now, timers.is_fresh) = (self.now, is_fresh);
        }
    }

    /// `seen`: how many timers were set before the present time was read.
    fn fire_timers(&mut self, seen: u64) {
        let Some(timers) = self.machine.timers() else { return };
        timers.arm(seen);
        let count = timers.count;
        while let Some(key) = self.machine.timers().and_then(|timers| timers.pop_due(count)) {
            self.machine.on_timer(&key);
        }
    }

    fn ask_position(&mut self) -> Result<(), Unsupported> {
        self.has_position = Some(self.machine.has_position());
        self.check()
    }

    fn check(&mut self) -> Result<(), Unsupported> {
        let is_used = self.now > 0 || !self.replies.is_empty() || self.machine.timers().is_some();
        if is_used && self.has_position == Some(true) { Err(Unsupported) } else { Ok(()) }
    }
}

fn parse(mut bookkeeping: &[u8]) -> Option<(Nanos, Timers, Replies)> {
    if bookkeeping.is_empty() {
        return Some(Default::default());
    }
    let from = &mut bookkeeping;
    Some((take_number(from)?, Timers::read(from)?, Replies::read(from)?)).filter(|_| from.is_empty())
}

#[cfg(test)]
mod tests;
