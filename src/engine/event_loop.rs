//! What a reactor has once, however many roles it runs.

use crate::alarm::Alarm;
use crate::clock::{self, Clock};
use crate::net::batch::BatchReceiver;
use crate::poller::{Events, Poller};
use crate::reactor::StartError;
use crate::signals::catch_termination;
use crate::status::pulse::PulseSlot;
use crate::supervisor::Supervisor;
use crate::trace::PacketTrace;
use paxos_core::protocol::Nanos;
use polling::{Event, PollMode};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

// Keys of the poller. Roles have those below `SIGNALS`.
/// SIGTERM or SIGINT came.
pub const SIGNALS: usize = 1000;
/// The reader of the output may have closed it.
pub const OUTPUT: usize = 1004;
/// A timer may be due.
pub const ALARM: usize = 1005;

/// Who runs a reactor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReactorOwner {
    /// A program of its own. It ends with SIGTERM and SIGINT, reads its keys again with SIGHUP, and
    /// reports to its service manager.
    Program,
    /// A program of its own, like `Program`, whose role is only a means: `paxos backup` runs a learner.
    Tool,
    /// Another program.
    Embedder,
}

pub struct EventLoop {
    pub owner: ReactorOwner,
    pub poller: Arc<Poller>,
    pub clock: Clock,
    pub alarm: Alarm,
    /// Readable when a signal asks this process to end. Signals of a program that embeds the reactor
    /// are its own.
    pub signals: Option<UnixStream>,
    /// The service manager that started this process, if it wants to be told.
    pub supervisor: Option<Supervisor>,
    pub receiver: BatchReceiver,
    pub trace: Option<PacketTrace>,
    pub pulse: PulseSlot,
    /// Holds a copy of a packet for the trace, because decryption is in place.
    pub scratch: Vec<u8>,
}

impl EventLoop {
    pub fn open(owner: ReactorOwner) -> Result<EventLoop, StartError> {
        let poller = Arc::new(Poller::new().map_err(StartError::system("wait for packets"))?);
        let (mut supervisor, mut signals) = (None, None);
        if owner != ReactorOwner::Embedder {
            supervisor = Supervisor::of_environment();
            // Before the process says that it is there, or a signal right after that would end it like a failure.
            let caught = catch_termination(supervisor.is_some()).and_then(|signals| {
                watch(&poller, &signals, SIGNALS)?;
                Ok(signals)
            });
            signals = Some(caught.map_err(StartError::system("catch signals"))?);
        }
        let alarm = Alarm::new().map_err(StartError::system("set timers"))?;
        watch(&poller, &alarm.as_fd(), ALARM).map_err(StartError::system("set timers"))?;
        Ok(EventLoop {
            owner,
            poller,
            clock: Clock::start(),
            alarm,
            signals,
            supervisor,
            receiver: BatchReceiver::new(),
            trace: None,
            pulse: PulseSlot::default(),
            scratch: Vec::with_capacity(wire::PACKET_MAX),
        })
    }

    /// Whether the process belongs to nobody else, so that it may use signals.
    pub fn is_program(&self) -> bool {
        self.signals.is_some()
    }

    /// Waits for an event, until the deadline, or for `most`. It may return early.
    pub fn wait(&mut self, events: &mut Events, deadline: Nanos, most: Duration) -> io::Result<()> {
        let now = self.clock.now();
        let until = now.saturating_add(clock::nanos(most));
        let is_due = self.set_alarm(now, deadline.min(until))?;

        self.poller.wait(events, is_due.then_some(Duration::ZERO)).map(drop)
    }

    /// Makes the poller report an event by the deadline, or when the trace or the service manager
    /// needs a turn. Returns true instead if that time has come.
    pub fn set_alarm(&mut self, now: Nanos, deadline: Nanos) -> io::Result<bool> {
        let traced = self.trace.as_mut().and_then(PacketTrace::turn).map(|after| now + after);
        let alive = self.supervisor.as_ref().map(|supervisor| supervisor.next);
        let deadline = deadline.min(traced.unwrap_or(deadline)).min(alive.unwrap_or(deadline));
        if deadline > now {
            self.alarm.ring_by(now, deadline)?;
        }
        Ok(deadline <= now)
    }
}

impl Drop for EventLoop {
    fn drop(&mut self) {
        let _ = self.poller.delete(&self.alarm);
        if let Some(signals) = &self.signals {
            let _ = self.poller.delete(signals);
        }
    }
}

/// Makes the poller report this key while there is something to read.
pub fn watch(poller: &Poller, source: &impl AsRawFd, key: usize) -> io::Result<()> {
    // SAFETY: the caller owns the source, and makes the poller forget it before it closes it.
    unsafe { poller.add_with_mode(source, Event::readable(key), PollMode::Level) }
}
