//! Who runs now, and at which address.
//!
//! A recording of a dead process looks like the process itself, and so does one of a living process
//! that is played from another address. Only an answer tells them apart. So this process asks each
//! start of another one with a random [number](Hello::question), and believes that start once a
//! packet brings the number back. Nothing is believed that was sent before.
//!
//! An answer counts for packets from the same address, and until the sender leaves a later question
//! without an answer for half the suspicion time. Learners wait longer, since they elect nobody. While a
//! sender is heard it is asked again and again. So nobody can keep a process alive for long with packets
//! that this one has missed. The clocks of the hosts do not matter.
//!
//! Clients and learners, the *guests*, may be thousands. Three rules keep their cost constant:
//!
//! - Packets that only say that a guest or its server still runs bring a new question every
//!   [`IDLE_RENEWAL`]. Any packet that carries work brings one as soon as between servers.
//! - A server challenges new guests at a bounded rate, and ignores the others until they come again.
//! - All guests of a group hear a question that goes through it. So such detours share one budget, and
//!   in a crowd they are a last resort.

use alloc::boxed::Box;

use super::rto::NEAR;
use super::senders::{places, table_len};
use super::{Nanos, Outbox, TIMERS, To};
use crate::limits::{CROWD, GUEST_PERIOD, MS, US};
use crate::pure_std::DefaultHasher;
use core::hash::{Hash, Hasher};
use core::net::SocketAddr;
use wire::{Body, Hello, Packet, ProcessId, Refusal, Role, flags, traits};

/// A number is asked for this long, and its answer counts at most twice as long.
const NUMBER_TIME: Nanos = 500 * MS;
/// A question without an answer is asked again after this time, and then after twice the time before, up to
/// eight times this.
const AGAIN: Nanos = 20 * MS;
const DOUBLINGS: u32 = 3;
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
/// A server challenges 2,000 new guests a second. The replies to a burst fit the smallest default buffer.
const NEWCOMERS: Budget = Budget { cost: 500 * US, burst: 64, spent_until: 0 };
/// A group carries 100 questions and answers a second, for those whose direct path is blocked.
const DETOURS: Budget = Budget { cost: 10 * MS, burst: 128, spent_until: 0 };
/// Where there may be a crowd, direct questions must fail for this long before one takes a detour. A
/// shorter silence is more often that of a busy host, which detours would keep busy.
const DETOUR_AFTER: Nanos = 1_500 * MS;
/// The timer that [`Presence::ask_all`] arms. No role uses it.
pub const TIMER: usize = TIMERS - 1;

/// The starts of other processes that this one has heard.
pub struct Presence {
    me: ProcessId,
    /// Nobody else can predict the numbers that this process asks for.
    secret: u64,
    /// A sender is asked again when its answer is as old as this. It then has as long to answer.
    patience: Nanos,
    /// The first pause before a question is repeated. Guests differ in it, so that they fall out of step.
    again: Nanos,
    is_unicast: bool,
    /// The [`traits`] of this process, if it is a guest.
    pub traits: u8,
    newcomers: Budget,
    detours: Budget,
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

/// A token bucket.
struct Budget {
    cost: Nanos,
    burst: u64,
    /// When it is full again.
    spent_until: Nanos,
}

impl Budget {
    fn try_spend(&mut self, now: Nanos) -> bool {
        let until = self.spent_until.max(now) + self.cost;
        let has_room = until <= now + self.burst * self.cost;
        if has_room {
            self.spent_until = until;
        }
        has_room
    }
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
}

impl Asked {
    /// When the next one is due.
    fn next(&self, again: Nanos) -> Nanos {
        self.times.checked_sub(1).map_or(0, |doublings| self.last + (again << doublings.min(DOUBLINGS)))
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
            again: AGAIN + if me.role.is_guest() { secret % (AGAIN / 4) } else { 0 },
            is_unicast: false,
            traits: 0,
            newcomers: NEWCOMERS,
            detours: DETOURS,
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

    /// Takes note of a packet that came through a multicast group. Returns whether it is of another
    /// learner, with which this one has nothing to do.
    #[inline]
    pub fn overhears(&mut self, now: Nanos, packet: &Packet<'_>) -> bool {
        if self.me.role.is_guest() && matches!(packet.body, Body::Hello(hello, ..) if hello.asked().is_some())
        {
            self.detours.try_spend(now);
        }
        packet.sender.role == Role::Learner
            && self.traits & traits::PLAIN != 0
            && packet.sender.id != self.me.id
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
            needs_detour: false,
        });
        self.waiting.retain(|waiting| waiting.at != at);
        at
    }

    /// Whether this start has answered from this address.
    pub fn has_answered(&self, sender: ProcessId, cluster: u32, from: SocketAddr) -> bool {
        let known = self.find(sender, cluster).and_then(|at| self.known[at].as_ref());
        known.and_then(|known| known.answer).is_some_and(|answer| answer.from == from)
    }

    /// Whether nothing depends on the packet, so that its sender need not be asked.
    pub fn is_exempt(&self, packet: &Packet<'_>) -> bool {
        let role = packet.sender.role;
        match packet.body {
            // Only people look at it. Those who look have a guard of their own.
            Body::ProcessStatus(_) => self.me.role != Role::Observer,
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
        let Greeting { asks, answers, is_timely, is_detour } = match packet.body {
            Body::Hello(hello, ..) if hello.asked().is_some() => self.read_hello(now, hello, packet),
            _ => Greeting::default(),
        };
        self.packets += 1;
        let known = self.known[at].as_mut().expect("the caller has found or entered it");
        let is_known = known.answer.is_some_and(|answer| answer.from == from);
        // Only a server knows whether there is a crowd, so a guest follows its example.
        known.needs_detour |= is_detour && self.me.role.is_guest();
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
            let is_late = now.saturating_sub(since) >= NUMBER_TIME;
            return Err(if is_late {
                Refusal::Replayed { sequence }
            } else {
                Refusal::Unanswered { questions: 0 }
            });
        }
        let asked = known.asked[usize::from(!is_known)];
        let believed =
            answers || is_known && (asked.first == 0 || now.saturating_sub(asked.first) < self.patience);
        let age = known.answer.map_or(0, |answer| now - answer.at);
        if !believed || age >= self.patience && (age >= IDLE_RENEWAL || !self.is_routine(packet)) {
            self.ask(now, at, from, !is_known);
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

    /// Whether the packet only shows that a guest, or the server of a quiet guest, still runs.
    fn is_routine(&self, packet: &Packet<'_>) -> bool {
        let is_quiet = self.traits & traits::QUIET != 0;
        match packet.body {
            Body::Hello(..) => is_quiet || packet.sender.role.is_guest(),
            Body::Report(_) => packet.sender.role.is_guest(),
            Body::Watermark(_) | Body::JoinAnswer(..) | Body::Retention(_) | Body::Pressure(_) => is_quiet,
            Body::Admission(_) | Body::Ack(_, []) | Body::Phase2b(_, _, []) => is_quiet,
            _ => false,
        }
    }

    #[cold]
    fn read_hello(&self, now: Nanos, hello: &Hello, packet: &Packet<'_>) -> Greeting {
        let asks = packet.has(flags::ASK);
        let brings = |is_first| {
            let number =
                |age| self.number(now.saturating_sub(age), packet.sender, hello.wants_group(), is_first);
            !asks && [0, NUMBER_TIME].into_iter().any(|age| number(age) == hello.answered.get())
        };
        let is_timely = brings(true);
        let is_detour = asks && hello.wants_group() && hello.asked() == Some((self.me.role, self.me.id));
        Greeting { asks, answers: is_timely || brings(false), is_timely, is_detour }
    }

    /// The start at this place has answered a question that was sent once.
    fn measure(&mut self, now: Nanos, at: usize, from: SocketAddr) {
        let known = self.known[at].as_mut().expect("the caller has found it");
        let (Role::Proposer | Role::Acceptor, Some(sent)) = (known.sender.role, known.timed.take()) else {
            return;
        };
        self.sample = Some((known.sender, now - sent));
        known.samples = known.samples.saturating_add(1);
        if now - sent >= NEAR && known.samples < SAMPLES {
            self.ask(now, at, from, false);
        }
    }

    /// Notes that the start at this place is to be asked at this address, if it is time to.
    #[cold]
    fn ask(&mut self, now: Nanos, at: usize, from: SocketAddr, elsewhere: bool) {
        let known = self.known[at].as_mut().expect("the caller has found it");
        let asked = &mut known.asked[usize::from(elsewhere)];
        let waits = |waiting: &PendingStart| (waiting.at, waiting.from) == (at, from);
        if now < asked.next(self.again) || self.waiting.iter().any(waits) {
            return;
        }
        if known.sender.role.is_guest() && known.answer.is_none() && !self.newcomers.try_spend(now) {
            return;
        }
        if asked.first == 0 {
            asked.first = now.max(1);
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
        let pushed = self.waiting.push(PendingStart { at, from, elsewhere, until });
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
        let mut at = 0;
        while let Some(waiting) = self.waiting.get(at).copied() {
            let known = self.known[waiting.at].as_mut().expect("whoever waits has a place");
            let asked = &mut known.asked[usize::from(waiting.elsewhere)];
            if question.is_none() && asked.times < waiting.until && now >= asked.next(self.again) {
                // In a crowd a lost question may be repeated only with the next greeting, seconds later.
                let has_failed = asked.times > REPEATS && now >= asked.first + DETOUR_AFTER;
                let is_blocked = known.needs_detour || has_failed;
                question = Some((known.sender, waiting.from, asked.times, is_blocked));
                if asked.times == 0 {
                    known.timed = Some(now);
                }
                (asked.last, asked.times) = (now, asked.times + 1);
            }
            if asked.times >= waiting.until {
                self.waiting.remove(at);
                continue;
            }
            self.due = self.due.min(asked.next(self.again));
            at += 1;
        }
        let (sender, from, times, is_blocked) = question?;
        let wakes_guests = sender.role.is_guest() || self.me.role.is_guest();
        let may_detour = || !self.is_unicast && (is_blocked || self.serves_few_guests(now));
        let through_group = times % 2 == 1 && (!wakes_guests || may_detour() && self.detours.try_spend(now));
        let to = if through_group { To::Group(sender.role.group()) } else { To::Peer(from) };
        // An observer of a multicast group reads nothing else.
        let by_group = through_group || self.me.role == Role::Observer;
        Some((to, Hello { answered: self.number(now, sender, by_group, times == 0).into() }))
    }

    /// Whether this process is a server, and has lately asked no more guests than a small cluster has.
    fn serves_few_guests(&self, now: Nanos) -> bool {
        let is_recent = |known: &&KnownStart| {
            let asked = known.asked.iter().map(|asked| asked.last);
            asked.chain(known.answer.map(|answer| answer.at)).any(|at| at > 0 && now < at + 2 * IDLE_RENEWAL)
        };
        let guests = self.known.iter().flatten().filter(|known| known.sender.role.is_guest());
        !self.me.role.is_guest() && guests.filter(is_recent).nth(CROWD).is_none()
    }

    /// Sends the questions that are due. Call this after each packet, and when [`TIMER`] fires.
    pub fn ask_all(&mut self, now: Nanos, out: &mut Outbox) {
        if self.is_due(now) {
            self.ask_padded(now, &[], out);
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
        (self.secret, is_first, now / NUMBER_TIME, sender.role as u8, sender.id, sender.incarnation)
            .hash(&mut hasher);
        Hello::question(sender.role, sender.id, hasher.finish(), through_group).answered.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::tests::{TestPacket, address, setup};
    use wire::Stamp;

    #[test]
    fn one_lost_question_to_a_guest_causes_no_detour_however_long_ago_it_was() {
        let mut presence = Presence::new(setup(Role::Proposer, 1, 9).me, 5_000 * MS, 7);
        for now in [MS, GUEST_PERIOD] {
            for id in 0..2 * WAITING as u16 {
                let sender = ProcessId { role: Role::Learner, id, incarnation: 5 };
                let hello = TestPacket::new(sender, Stamp::default(), &Hello { answered: 0.into() }, &[]);
                assert!(presence.hear(now, address(Role::Learner, id), &hello.parse()).is_err());
                assert_eq!(presence.question(now).unwrap().0, To::Peer(address(Role::Learner, id)));
            }
            presence.waiting.clear(); // as a larger crowd would
        }
    }

    #[test]
    fn a_guest_takes_a_detour_at_once_only_after_the_server_has() {
        let (me, server) = (setup(Role::Client, 1, 9).me, setup(Role::Proposer, 2, 5).me);
        for (through_group, detours) in [(false, 0), (true, 2)] {
            let mut presence = Presence::new(me, 5_000 * MS, 7);
            let question = Hello::question(me.role, me.id, 3, through_group);
            let stamp = Stamp { flags: flags::ASK, ..Stamp::default() };
            let packet = TestPacket::new(server, stamp, &question, &[]);
            presence.hear(MS, address(server.role, 2), &packet.parse()).unwrap();
            let asked = (1..1_000).filter_map(|ms| presence.question(ms * MS));
            assert_eq!(asked.filter(|(to, _)| matches!(to, To::Group(_))).count(), detours);
        }
    }

    #[test]
    fn whoever_does_not_answer_is_asked_where_packets_can_go() {
        for role in Role::ALL {
            let mut presence = Presence::new(setup(Role::Acceptor, 1, 9).me, 1_000, 7);
            presence.is_unicast = role == Role::Observer;
            let sender = ProcessId { role, id: 2, incarnation: 5 };
            let hello = TestPacket::new(sender, Stamp::default(), &Hello { answered: 0.into() }, &[]);
            let refused = presence.hear(0, address(role, 2), &hello.parse());
            assert!(refused.is_err());
            let asked: Vec<To> =
                (0..1_000).filter_map(|ms| presence.question(ms * 1_000_000)).map(|(to, _)| to).collect();
            let directly = asked.iter().filter(|to| **to == To::Peer(address(role, 2))).count();
            assert_eq!((directly, asked.len()), (2, 4), "{role}");
            let groups = Role::GROUPS.map(To::Group);
            assert!(asked.iter().all(|to| matches!(to, To::Peer(_)) || groups.contains(to)), "{asked:?}");
        }
    }
}
