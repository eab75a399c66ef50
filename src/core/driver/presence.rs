//! Who runs now, and at which address.
//!
//! A recording of a dead process looks like the process itself, and so does one of a living process
//! that is played from another address. Only an answer tells them apart. So this process asks each
//! start of another one with a random [number](Hello::question), and believes that start once a
//! packet brings the number back. Nothing is believed that was sent before.
//!
//! An answer counts for packets from the same address, and until the sender leaves a later question
//! without an answer for half the suspicion time and a round trip. Learners wait longer, since they elect
//! nobody. While a sender is heard it is asked again and again. So nobody can keep a process alive for long
//! with packets that this one has missed. The clocks of the hosts do not matter.
//!
//! Clients and learners, the *guests*, may be thousands. Four rules keep their cost constant:
//!
//! - Packets that only say that a guest or its server still runs bring a new question every
//!   [`IDLE_RENEWAL`]. Any packet that carries work brings one as soon as between servers.
//! - A server challenges new guests at a bounded rate, and ignores the others until they come again.
//! - All guests of a group hear a question that goes through it. So such detours share one budget, and
//!   in a crowd they are a last resort, which only a server begins.
//! - All guests of a group hear a server at the same moment. So the guests of a crowd add jitter to
//!   questions that can wait, and repeat all questions more slowly.

mod crowd;

use alloc::boxed::Box;

use super::senders::{places, table_len};
use crate::limits::{GUEST_PERIOD, MS};
use crate::protocol::transport::sending::rto::NEAR;
use crate::protocol::{Nanos, Outbox, TIMERS, To};
use crate::pure_std::DefaultHasher;
use core::hash::{Hash, Hasher};
use core::net::SocketAddr;
use core::ops::Range;
use crowd::CrowdControl;
use wire::{Body, Hello, Packet, ProcessId, Refusal, Role, flags};

/// The least [`Presence::number_time`].
const NUMBER_TIME_MIN: Nanos = 500 * MS;
/// A question without an answer is asked again after this time, and then after twice the time before, up to
/// eight times this.
const AGAIN: Nanos = 20 * MS;
const DOUBLINGS: u32 = 3;
/// While answers come too late to count, the pause doubles up to this many times more. The questions may be
/// what fills the path's queue.
const LATE_DOUBLINGS: u8 = 3;
const LATE_PAUSE_MAX: Nanos = AGAIN << DOUBLINGS << LATE_DOUBLINGS;
/// A late answer is recognized for this many times [`Presence::number_time`].
const LATE_NUMBERS: u64 = 16;
/// How often a start is asked that says no more, half of the times through its group. Its address may be
/// forged: two questions and an answer are three packets for one, as many as QUIC allows (RFC 9000, 8.1).
const REPEATS: u32 = 4;
/// The same where it has answered before. Even if half of all packets are lost, only one start in 300 leaves
/// all these questions without an answer.
const REPEATS_OF_KNOWN: u32 = 20;
/// How many starts at a time are asked again though they say nothing. Others are asked again when they
/// speak.
const WAITING: usize = 16;
/// A far proposer or acceptor is asked this often in a row, to measure the round trip.
const SAMPLES: u8 = 3;
/// How old an answer may get while only routine packets come.
pub const IDLE_RENEWAL: Nanos = 2 * GUEST_PERIOD;
/// The timer that [`Presence::ask_all`] arms. No role uses it.
pub const TIMER: usize = TIMERS - 2;

/// The starts of other processes that this one has heard.
pub struct Presence {
    me: ProcessId,
    /// Nobody else can predict the numbers that this process asks for.
    secret: u64,
    /// A sender is asked again when its answer is as old as this. It then has as long to answer.
    patience: Nanos,
    /// A number is asked for this long, and its answer counts at most twice as long. A host that pauses for less
    /// than the suspicion time must still be able to answer.
    number_time: Nanos,
    /// The first pause before a question is repeated. Guests differ in it, so that they fall out of step.
    again: Nanos,
    is_unicast: bool,
    crowd: CrowdControl,
    /// At the places that [`places`] names.
    known: Box<[Option<KnownStart>]>,
    /// The place of the last packet's sender, which often sends the next one, too.
    last: usize,
    /// Counts packets. The start with the lowest `heard` was silent for longest.
    packets: u64,
    waiting: heapless::Vec<PendingStart, WAITING>,
    /// When the next question is due.
    due: Nanos,
    /// The round trip that the latest answer has measured, and to whom.
    pub sample: Option<(ProcessId, Nanos)>,
}

/// A start of a process.
struct KnownStart {
    sender: ProcessId,
    cluster: u32,
    heard: u64,
    answer: Option<Answer>,
    /// What it was asked at the address of its answer, and elsewhere.
    asked: [Asked; 2],
    /// When the first of these questions left. Its number differs from that of the repetitions.
    timed: Option<Nanos>,
    samples: u8,
    /// The latest of these samples.
    round_trip: Nanos,
    /// Its latest answer came through a group, or it has asked this guest through one since.
    needs_detour: bool,
}

/// Questions since the last answer.
#[derive(Clone, Copy, Default)]
struct Asked {
    /// 0: there was none.
    first: Nanos,
    last: Nanos,
    times: u32,
    /// How often late answers have doubled the pause.
    backoff: u8,
    /// A late answer has come since the last question.
    is_late: bool,
}

// A server touches its whole table at the start, so each further word costs an idle node 256 KiB.
const _: () = assert!(size_of::<Asked>() == 24);

impl Asked {
    /// When the next one is due.
    fn next(&self, again: Nanos) -> Nanos {
        let Some(doublings) = self.times.checked_sub(1) else { return 0 };
        let pause = again << doublings.min(DOUBLINGS);
        // The guests of a crowd pause that long anyway.
        self.last + (pause << self.backoff).min(LATE_PAUSE_MAX).max(pause)
    }

    /// Another question leaves.
    fn repeat(&mut self, now: Nanos) {
        self.backoff = (self.backoff + u8::from(core::mem::take(&mut self.is_late))).min(LATE_DOUBLINGS);
        (self.last, self.times) = (now, self.times + 1);
    }
}

/// A start that has not answered yet.
#[derive(Clone, Copy)]
struct PendingStart {
    /// Its place.
    at: usize,
    from: SocketAddr,
    /// It has not answered from there yet.
    elsewhere: bool,
    /// After so many questions it no longer waits.
    until: u32,
    /// The earliest time for its next question.
    not_before: Nanos,
}

#[derive(Clone, Copy)]
struct Answer {
    at: Nanos,
    from: SocketAddr,
    /// When the first one came from there, and the sequence number of its packet.
    first: (Nanos, u64),
}

/// What a packet says about presence.
#[derive(Default)]
struct Greeting {
    asks: bool,
    answers: bool,
    /// It answers a question that was sent once, and so measures the round trip.
    is_timely: bool,
    /// It answers a question that is too old to count.
    is_late: bool,
    /// It asks this process through a group.
    is_detour: bool,
}

impl Presence {
    /// Allocates everything it will ever use. `suspect`: the suspicion time. `secret`: a random
    /// number.
    pub fn new(me: ProcessId, suspect: Nanos, secret: u64) -> Presence {
        Presence {
            me,
            secret,
            patience: if me.role == Role::Learner { 2 * suspect } else { suspect / 2 },
            number_time: suspect.max(NUMBER_TIME_MIN),
            again: AGAIN + if me.role.is_guest() { secret % (AGAIN / 4) } else { 0 },
            is_unicast: false,
            crowd: CrowdControl::default(),
            known: (0..table_len(me.role)).map(|_| None).collect(),
            last: 0,
            packets: 0,
            waiting: heapless::Vec::new(),
            due: Nanos::MAX,
            sample: None,
        }
    }

    /// Says that some group is a unicast group. Observers get copies of its packets, so they must answer,
    /// too. A detour through it takes the same path as a direct packet.
    pub fn use_unicast(&mut self) {
        self.is_unicast = true;
    }

    /// The place of a start.
    #[inline]
    pub fn find(&self, sender: ProcessId, cluster: u32) -> Option<usize> {
        let is = |at: &usize| {
            self.known[*at].as_ref().is_some_and(|known| (known.sender, known.cluster) == (sender, cluster))
        };
        Some(self.last).filter(is).or_else(|| places(sender.role, sender.id, self.known.len()).find(is))
    }

    /// Gives a start the place of one that has not answered, or of the one that was silent for longest.
    pub fn enter(&mut self, sender: ProcessId, cluster: u32) -> usize {
        let worth = |at: &usize| {
            self.known[*at].as_ref().map_or((false, 0), |known| (known.answer.is_some(), known.heard))
        };
        let at =
            places(sender.role, sender.id, self.known.len()).min_by_key(worth).expect("a set has places");
        self.known[at] = Some(KnownStart {
            sender,
            cluster,
            heard: self.packets,
            answer: None,
            asked: [Asked::default(); 2],
            timed: None,
            samples: 0,
            round_trip: 0,
            needs_detour: false,
        });
        self.waiting.retain(|waiting| waiting.at != at);
        at
    }

    /// Whether this start has answered from this address.
    #[inline]
    pub fn has_answered(&self, sender: ProcessId, cluster: u32, from: SocketAddr) -> bool {
        self.address_of(sender, cluster) == Some(from)
    }

    /// Where this start has answered last.
    #[inline]
    pub fn address_of(&self, sender: ProcessId, cluster: u32) -> Option<SocketAddr> {
        let known = self.find(sender, cluster).and_then(|at| self.known[at].as_ref());
        known.and_then(|known| known.answer).map(|answer| answer.from)
    }

    /// Whether nothing depends on the packet, so that its sender need not be asked.
    pub fn is_exempt(&self, packet: &Packet<'_>) -> bool {
        let role = packet.sender.role;
        match packet.body {
            // Only people look at it. Those who look have a guard of their own.
            Body::ProcessStatus(..) => self.me.role != Role::Observer,
            // No role acts on its packets, except that it answers questions.
            _ if role == Role::Observer => !self.is_unicast,
            // Clients do not need each other.
            _ => (role, self.me.role) == (Role::Client, Role::Client),
        }
    }

    /// Whether to accept a packet from this address.
    ///
    /// # Errors
    /// Those of [`Presence::check`].
    #[inline]
    pub fn hear(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>) -> Result<(), Refusal> {
        if self.is_exempt(packet) {
            return Ok(());
        }
        let (sender, cluster) = (packet.sender, packet.header.cluster.get());
        let at = self.find(sender, cluster).unwrap_or_else(|| self.enter(sender, cluster));
        self.check(now, at, from, packet)
    }

    /// The same for a packet that is not exempt. Its sender has this place.
    ///
    /// # Errors
    /// [`Refusal::Unanswered`] if the sender has not answered from this address, or does not answer any
    /// more. [`Refusal::Replayed`] if the packet was sent before the sender answered; or `Unanswered` without
    /// a question, if that was a moment ago. There may be a [question](Presence::question) to send in any case.
    #[inline]
    pub fn check(
        &mut self,
        now: Nanos,
        at: usize,
        from: SocketAddr,
        packet: &Packet<'_>,
    ) -> Result<(), Refusal> {
        let sequence = packet.header.sequence();
        let Greeting { asks, answers, is_timely, is_late, is_detour } = match packet.body {
            Body::Hello(hello, ..) if hello.asked().is_some() => self.read_hello(now, at, hello, packet),
            _ => Greeting::default(),
        };
        self.packets += 1;
        let known = self.known[at].as_mut().expect("the caller has found or entered it");
        let is_known = known.answer.is_some_and(|answer| answer.from == from);
        // Only a server knows whether there is a crowd, so a guest follows its example.
        if is_detour && self.me.role.is_guest() {
            (known.needs_detour, self.crowd.has_seen_detour) = (true, true);
        }
        if is_late {
            known.asked[usize::from(!is_known)].is_late = true;
        }
        if answers {
            let first = known.answer.filter(|_| is_known).map_or((now, sequence), |answer| answer.first);
            known.answer = Some(Answer { at: now, from, first });
            // A slow sender answers the direct question first, and the others after it.
            if known.asked.iter().any(|asked| asked.first != 0) {
                known.needs_detour = matches!(packet.body, Body::Hello(hello, ..) if hello.wants_group());
            }
            known.asked = [Asked::default(); 2];
            self.waiting.retain(|waiting| waiting.at != at);
        } else if let Some(Answer { first: (since, first), .. }) = known.answer
            && sequence < first
        {
            // Sockets are read one after the other, so the last packets before the answer may come behind it.
            let is_late = now.saturating_sub(since) >= self.number_time;
            return Err(if is_late {
                Refusal::Replayed { sequence }
            } else {
                Refusal::Unanswered { questions: 0 }
            });
        }
        let asked = known.asked[usize::from(!is_known)];
        let timeout = self.patience + known.round_trip;
        let believed = answers || is_known && (asked.first == 0 || now.saturating_sub(asked.first) < timeout);
        let age = known.answer.map_or(0, |answer| now - answer.at);
        if !believed || age >= self.patience && (age >= IDLE_RENEWAL || !self.is_routine(packet)) {
            self.ask(now, at, from, !is_known, self.question_delay(packet, believed));
        }
        if is_timely {
            self.measure(now, at, from);
        }
        let known = self.known[at].as_mut().expect("it was there");
        // Whoever asks is answered. It may be as new to this process as this process is to it.
        if !believed && !asks {
            // The first question goes out in this turn.
            return Err(Refusal::Unanswered { questions: known.asked[usize::from(!is_known)].times.max(1) });
        }
        (known.heard, self.last) = (self.packets, at);
        Ok(())
    }

    #[cold]
    fn read_hello(&self, now: Nanos, at: usize, hello: &Hello, packet: &Packet<'_>) -> Greeting {
        let asks = packet.has(flags::ASK);
        let brings = |is_first, ages: Range<u64>| {
            let times = ages.map(|age| now.saturating_sub(age * self.number_time));
            let mut numbers =
                times.map(|time| self.number(time, packet.sender, hello.wants_group(), is_first));
            !asks && numbers.any(|number| number == hello.answered.get())
        };
        let is_timely = brings(true, 0..2);
        let answers = is_timely || brings(false, 0..2);
        // Only the open questions count, so that a recording of older answers slows nobody.
        let asked = self.known[at].iter().flat_map(|known| known.asked).filter(|asked| asked.times > 0);
        let oldest =
            asked.map(|asked| (now / self.number_time).saturating_sub(asked.first / self.number_time));
        let is_late = !answers && oldest.max().is_some_and(|age| brings(false, 2..age.min(LATE_NUMBERS) + 1));
        let is_detour = asks && hello.wants_group() && hello.asked() == Some((self.me.role, self.me.id));
        Greeting { asks, answers, is_timely, is_late, is_detour }
    }

    /// The start at this place has answered a question that was sent once.
    fn measure(&mut self, now: Nanos, at: usize, from: SocketAddr) {
        let known = self.known[at].as_mut().expect("the caller has found it");
        let Some(sent) = known.timed.take() else { return };
        known.round_trip = now - sent;
        if !matches!(known.sender.role, Role::Proposer | Role::Acceptor) {
            return;
        }
        self.sample = Some((known.sender, now - sent));
        known.samples = known.samples.saturating_add(1);
        if now - sent >= NEAR && known.samples < SAMPLES {
            self.ask(now, at, from, false, 0);
        }
    }

    /// Notes that the start at this place is to be asked at this address, if it is time to. `delay` puts off
    /// the first question.
    #[cold]
    fn ask(&mut self, now: Nanos, at: usize, from: SocketAddr, elsewhere: bool, delay: Nanos) {
        let again = self.retry_pause();
        let known = self.known[at].as_mut().expect("the caller has found it");
        let asked = &mut known.asked[usize::from(elsewhere)];
        let not_before = if asked.first == 0 { now + delay } else { now };
        if let Some(waiting) =
            self.waiting.iter_mut().find(|waiting| (waiting.at, waiting.from) == (at, from))
        {
            if delay == 0 && now < waiting.not_before {
                (waiting.not_before, asked.first, self.due) = (now, now.max(1), now);
            }
            return;
        }
        let is_newcomer = known.sender.role.is_guest() && known.answer.is_none();
        if now < asked.next(again) || is_newcomer && !self.crowd.admits_newcomer(now) {
            return;
        }
        if asked.first == 0 {
            asked.first = not_before.max(1);
        }
        let repeats = if elsewhere { REPEATS } else { REPEATS_OF_KNOWN };
        let until = repeats.max(asked.times + 1);
        if self.waiting.is_full() {
            // Otherwise a crowd, or recordings of one, would keep others from being asked.
            let is_guest = |waiting: &PendingStart| {
                self.known[waiting.at].as_ref().is_some_and(|known| known.sender.role.is_guest())
            };
            let oldest = self.waiting.iter().position(is_guest);
            self.waiting.remove(oldest.unwrap_or(0));
        }
        let pushed = self.waiting.push(PendingStart { at, from, elsewhere, until, not_before });
        assert!(pushed.is_ok(), "there was room");
        self.due = now;
    }

    /// Takes a question that is due, and where it goes: first to the process directly, then in turn
    /// through its group, in case one of the ways is blocked. A few times it comes again by itself.
    pub fn question(&mut self, now: Nanos) -> Option<(To, Hello)> {
        if now < self.due {
            return None;
        }
        self.due = Nanos::MAX;
        let mut question = None;
        let (mut at, again) = (0, self.retry_pause());
        while let Some(waiting) = self.waiting.get(at).copied() {
            let known = self.known[waiting.at].as_mut().expect("whoever waits has a place");
            let asked = &mut known.asked[usize::from(waiting.elsewhere)];
            let due = |asked: &Asked| asked.next(again).max(waiting.not_before);
            if question.is_none() && asked.times < waiting.until && now >= due(asked) {
                question = Some((known.sender, waiting.from, *asked, known.needs_detour));
                if asked.times == 0 {
                    known.timed = Some(now);
                }
                asked.repeat(now);
            }
            if asked.times >= waiting.until {
                self.waiting.remove(at);
                continue;
            }
            self.due = self.due.min(due(asked));
            at += 1;
        }
        let (sender, from, asked, needs_detour) = question?;
        let wakes_guests = sender.role.is_guest() || self.me.role.is_guest();
        let through_group =
            asked.times % 2 == 1 && (!wakes_guests || self.takes_detour(now, asked, needs_detour));
        let to = if through_group { To::Group(sender.role.group()) } else { To::Peer(from) };
        // An observer of a multicast group reads nothing else. A unicast group would copy the answer to
        // all other observers.
        let by_group = through_group || self.me.role == Role::Observer && !self.is_unicast;
        Some((to, Hello { answered: self.number(now, sender, by_group, asked.times == 0).into() }))
    }

    /// Sends the questions that are due. Call this after each packet, and when [`TIMER`] fires.
    pub fn ask_all(&mut self, now: Nanos, out: &mut Outbox) {
        if self.is_due(now) {
            self.ask_padded(now, &[], out);
        }
    }

    /// Cancels [`TIMER`] if every question has been answered, so that it wakes nobody.
    pub fn rest(&mut self, out: &mut Outbox) {
        if self.waiting.is_empty() && self.due < Nanos::MAX {
            self.due = Nanos::MAX;
            out.disarm(TIMER);
        }
    }

    /// Whether a question may be due.
    #[inline]
    pub fn is_due(&self, now: Nanos) -> bool {
        now >= self.due
    }

    /// Like [`Presence::ask_all`], with this padding in each question.
    pub fn ask_padded(&mut self, now: Nanos, padding: &[u8], out: &mut Outbox) {
        while let Some((to, question)) = self.question(now) {
            out.send_flagged(to, flags::ASK, &question, &[padding]);
        }
        if self.due < Nanos::MAX {
            out.arm(TIMER, self.due);
        }
    }

    /// The number that this start is asked for at this time.
    fn number(&self, now: Nanos, sender: ProcessId, through_group: bool, is_first: bool) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.secret, is_first, now / self.number_time, sender.role as u8, sender.id, sender.incarnation)
            .hash(&mut hasher);
        Hello::question(sender.role, sender.id, hasher.finish(), through_group).answered.get()
    }
}

#[cfg(test)]
mod tests;
