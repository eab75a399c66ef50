//! Holds lines back for a while, so that one line can stand for all packets that say the same.

use super::recent::{QuickHash, RecentMap};
use super::step::Step;
use crate::dump::{SenderId, colour};
use crate::text::RelativeTime;
use anstyle::Style;
use std::collections::VecDeque;
use std::fmt::{self, Write};
use std::hash::{BuildHasher, Hash};
use std::mem::discriminant;
use std::time::{Duration, Instant};
use wire::{LIVES_MAX, Role};

/// Packets within this time may share a line, ns. A later one has a line of its own, which shows the delay.
const TOGETHER_NS: i128 = 50_000_000;
/// A stream or a catch-up gets a further line after this time, ns.
const EXTENT_NS: i128 = 1_000_000_000;
/// How many lines apart two may be that become one.
const REACH: usize = 32;
/// Live lines are printed after so long without a new one. A process writes its trace every 100 ms.
const QUIET: Duration = Duration::from_millis(150);
/// Live lines are printed after this time in any case.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// How many retries of a step `wire flow` draws. Hundreds would hide all else.
const RETRIES_DRAWN: u64 = 3;
/// The columns of the processes, and of the verb.
const ROUTE_WIDTH: usize = 21;
const VERB_WIDTH: usize = 10;

/// Where a packet goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receiver {
    Group(Role),
    One(SenderId),
    /// The capture does not show who has the address.
    Unknown,
}

pub struct Line {
    /// When its first and its last packet were seen, apart from retries.
    time_ns: i128,
    last_ns: i128,
    /// Ascending. A decision has no sender.
    senders: heapless::Vec<SenderId, LIVES_MAX>,
    receiver: Option<Receiver>,
    /// Named only if it is not the first log of the capture.
    log: Option<u32>,
    step: Step,
    /// How often the step was repeated, and the time from its first packet to its last, ns.
    retries: (u64, i128),
    /// An earlier line has taken its sender, and stands for it.
    is_joined: bool,
}

/// A packet, as far as it matters for telling retries from copies.
#[derive(Clone, Copy)]
pub struct Sending {
    pub time_ns: i128,
    pub sequence: u64,
    pub is_wanted: bool,
    pub is_cut: bool,
}

/// A step that a process has taken, and may repeat.
struct TakenStep {
    first: Sending,
    /// The highest sequence number of its packets. Copies of one packet share the number.
    sequence: u64,
    retries: u64,
    /// The number of its latest line.
    line: Option<u64>,
}

#[derive(Default)]
pub struct Lines {
    held: VecDeque<Line>,
    /// How many lines have left. It is also the number of the first one that is held.
    released: u64,
    /// By a hash of whatever identifies the step.
    taken: RecentMap<u64, TakenStep>,
    /// While live lines are held: since when, when the last one came, and [`Lines::count`] at that time.
    waiting: Option<(Instant, Instant, u64)>,
}

impl Lines {
    /// How many lines are held at most.
    pub const HELD_MAX: usize = 1024;

    /// How many lines there have been.
    fn count(&self) -> u64 {
        self.released + self.held.len() as u64
    }

    /// Adds a line, or extends an earlier one with it. Returns the number of that line.
    pub fn add(&mut self, line: Line) -> u64 {
        let count = self.count();
        match self.held.iter_mut().rev().take(REACH).position(|earlier| earlier.extend(&line)) {
            Some(back) => count - 1 - back as u64,
            None => {
                self.held.push_back(line);
                count
            }
        }
    }

    /// Adds the line of a step that its sender may repeat, unless the step is known. Returns whether the packet
    /// belongs in a picture: it is wanted, and is neither a copy nor a late retry.
    pub fn add_once(&mut self, identity: impl Hash, sending: Sending, line: impl FnOnce() -> Line) -> bool {
        let key = QuickHash::default().hash_one(identity);
        let Some(taken) = self.taken.get_mut(&key) else {
            let line = sending.is_wanted.then(|| self.add(line()));
            self.taken
                .insert(key, TakenStep { first: sending, sequence: sending.sequence, retries: 0, line });
            return sending.is_wanted;
        };
        let is_retry = sending.sequence > taken.sequence;
        taken.sequence = taken.sequence.max(sending.sequence);
        taken.retries += u64::from(is_retry);
        let lasted_ns = sending.time_ns - taken.first.time_ns;
        let held =
            taken.line.and_then(|number| self.held.get_mut(number.checked_sub(self.released)? as usize));
        match held.filter(|_| sending.is_wanted) {
            Some(held) => {
                if is_retry && !held.step.is_answer() {
                    held.retries = (held.retries.0 + 1, held.retries.1.max(lasted_ns));
                }
                // Another capture may have the packet whole.
                if taken.first.is_cut && !sending.is_cut {
                    taken.first.is_cut = false;
                    if let Some(whole) = Some(line().step).filter(|whole| whole.range() == held.step.range())
                    {
                        held.step = whole;
                    }
                }
            }
            // Once its line has left, a step is shown again whenever its retries have doubled.
            None if sending.is_wanted
                && is_retry
                && (taken.line.is_none() || taken.retries.is_power_of_two()) =>
            {
                let line = Line { retries: (taken.retries, lasted_ns), ..line() };
                if !line.step.is_answer() {
                    taken.line = Some(self.released + self.held.len() as u64);
                    self.held.push_back(line);
                }
            }
            None => {}
        }
        sending.is_wanted && is_retry && taken.retries <= RETRIES_DRAWN
    }

    /// Returns whether live lines have waited long enough, and sorts them then. Several traces are read in
    /// turns, so their packets come out of order.
    pub fn settle(&mut self, now: Instant) -> bool {
        let count = self.count();
        if self.held.is_empty() {
            return false;
        }
        let (since, changed, known) = self.waiting.get_or_insert((now, now, count));
        if *known != count {
            (*changed, *known) = (now, count);
        }
        let is_due = now >= *changed + QUIET || now >= *since + WAIT_MAX;
        if is_due {
            self.waiting = None;
            self.held.make_contiguous().sort_by_key(|line| line.time_ns);
        }
        is_due
    }

    /// Takes the oldest line, if more than `kept` are held. It stands for the equal answers that follow it.
    pub fn release(&mut self, kept: usize) -> Option<Line> {
        while self.held.len() > kept {
            let mut line = self.held.pop_front()?;
            self.released += 1;
            if line.is_joined {
                continue;
            }
            for later in self.held.iter_mut().take(if line.step.is_answer() { REACH } else { 0 }) {
                later.is_joined = later.is_joined || line.join(later);
                // A further vote must not seem to have come before one that may have made the majority.
                if !later.is_joined && later.step.shares_votes(&line.step) {
                    break;
                }
            }
            return Some(line);
        }
        None
    }
}

impl Line {
    /// A line without processes.
    pub fn new(time_ns: i128, log: Option<u32>, step: Step) -> Line {
        let senders = heapless::Vec::new();
        Line {
            time_ns,
            last_ns: time_ns,
            senders,
            receiver: None,
            log,
            step,
            retries: (0, 0),
            is_joined: false,
        }
    }

    pub fn sent(self, sender: SenderId, receiver: Option<Receiver>) -> Line {
        Line { senders: [sender].into_iter().collect(), receiver, ..self }
    }

    /// Takes in the next line, if the same process goes on in it.
    fn extend(&mut self, next: &Line) -> bool {
        let is_extended = discriminant(&self.step) == discriminant(&next.step)
            && (&self.senders, self.log) == (&next.senders, next.log)
            // Under load an acceptor sends some votes to the leader alone.
            && (self.receiver == next.receiver || matches!(self.step, Step::Accepted { .. }))
            && (next.time_ns - self.last_ns).abs() <= TOGETHER_NS
            && next.time_ns - self.time_ns <= EXTENT_NS
            && self.step.extend(&next.step);
        if is_extended {
            self.last_ns = next.time_ns;
        }
        is_extended
    }

    /// Takes the sender of a later line, if that is the same answer at about the same time.
    fn join(&mut self, later: &Line) -> bool {
        let is_same = (&self.step, self.receiver, self.log) == (&later.step, later.receiver, later.log)
            && (later.time_ns - self.time_ns).abs().max((later.last_ns - self.last_ns).abs()) <= TOGETHER_NS;
        later.senders.first().filter(|_| is_same).is_some_and(|sender| {
            match self.senders.binary_search(sender) {
                Ok(_) => true,
                Err(at) => self.senders.insert(at, *sender).is_ok(),
            }
        })
    }

    pub fn names_instances(&self) -> bool {
        self.step.range().is_some()
    }

    pub fn print(&self, to: &mut String, colour: bool) {
        let (dim, style) =
            if colour { (colour::PLACE, self.step.style()) } else { (Style::new(), Style::new()) };
        self.write(to, dim, style).expect("a string takes it");
    }

    fn write(&self, to: &mut String, dim: Style, style: Style) -> fmt::Result {
        write!(to, "{dim}{:10}{dim:#}  ", RelativeTime(self.time_ns))?;
        let route = to.len();
        self.senders.iter().try_for_each(|sender| write!(to, "{sender} "))?;
        match self.receiver {
            Some(Receiver::Group(role)) => write!(to, "→ {role}s ")?,
            Some(Receiver::One(process)) => write!(to, "→ {process} ")?,
            Some(Receiver::Unknown) => to.push_str("→ ? "),
            None => {}
        }
        pad(to, route, ROUTE_WIDTH);
        write!(to, "{style}")?;
        let verb = to.len();
        to.push_str(self.step.verb());
        pad(to, verb, VERB_WIDTH);
        if let Some(log) = self.log {
            write!(to, "in log {log:08x}, ")?;
        }
        write!(to, "{}{style:#}", self.step)?;
        if self.last_ns - self.time_ns > TOGETHER_NS {
            write!(to, " (over {})", Span(self.last_ns - self.time_ns))?;
        }
        match self.retries {
            (0, _) => {}
            (1, lasted_ns) => write!(to, " (1 retry after {})", Span(lasted_ns))?,
            (count, lasted_ns) => write!(to, " ({count} retries in {})", Span(lasted_ns))?,
        }
        to.write_char('\n')
    }
}

/// Fills up the column that begins at this byte.
fn pad(to: &mut String, start: usize, width: usize) {
    let blanks = width.saturating_sub(to[start..].chars().count());
    to.extend(std::iter::repeat_n(' ', blanks));
}

/// A duration in ns. It prints as `40 µs`, `3.2 ms` or `5.0 s`.
pub struct Span(pub i128);

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.max(0) as f64 / 1e6 {
            ms @ ..0.9995 => write!(f, "{:.0} µs", ms * 1e3),
            ms @ ..10.0 => write!(f, "{ms:.1} ms"),
            ms @ ..999.5 => write!(f, "{ms:.0} ms"),
            ms => write!(f, "{:.1} s", ms / 1e3),
        }
    }
}
