//! Flow control: no packet may overflow a socket buffer.
//!
//! The leader counts everything that it sends to all at what it costs a receive buffer. Each
//! receiver of 2a says how far it has read and what room it has: acceptors in their 2b, learners
//! and followers in reports. An acceptor also reports while its 2b waits for the disk, until its next frame has
//! [`UNDURABLE`](crate::limits::UNDURABLE) bytes. The leader keeps what the slowest live receiver has not read below a
//! share of that room. It halves the share when that receiver drops packets.
//!
//! A receiver that is really slower than the rest must catch up on its own. It counts as slow while
//! it holds the leader back and a majority of the acceptors has nothing to read. The leader adds up
//! that time, and subtracts the time in which the receiver keeps up. At [`PATIENCE`] the leader
//! stops waiting for a separate learner. It bypasses a server, and the learner in its node, as early as at
//! [`SERVER_PATIENCE`] (invariant 27). The leader never goes faster than the fastest majority of the acceptors.

use alloc::boxed::Box;
use alloc::vec;

use crate::limits::{
    ACCEPTORS_MAX, CREDIT_SHARE, GUEST_BEAT, MS, PACKET_COST, PATIENCE, RECEIVERS_MAX, SERVER_PATIENCE,
};
use crate::protocol::kinship::are_siblings;
use crate::protocol::notice::Notice;
use crate::protocol::outbox::Outbox;
use crate::protocol::{Nanos, To};
use core::net::SocketAddr;
use wire::Room;
use wire::{Ballot, ProcessId, Report, Role};

/// What a queued packet of this length costs a receive buffer.
#[inline]
pub fn cost(length: usize) -> u64 {
    length as u64 + PACKET_COST
}

/// How much of a buffer of this many bytes may be unread.
#[inline]
pub fn share(space: u32) -> u64 {
    u64::from(space) * CREDIT_SHARE.0 / CREDIT_SHARE.1
}

/// The receiver's side: counts what it reads of the leader's 2a, and decides when to report it.
#[derive(Clone, Debug, Default)]
pub struct ReadReporter {
    leader: Option<(Ballot, SocketAddr)>,
    read_until: u64,
    unreported: u64,
    due: bool,
    space: u32,
    drops: u32,
    /// What the latest reports said, since when, and when the last one left.
    repeated: ((Ballot, u64, u64, u32), Nanos, Nanos),
}

impl ReadReporter {
    pub fn receive_space(&mut self, space: u32, drops: u32) {
        self.due |= drops != self.drops;
        (self.space, self.drops) = (space, drops);
    }

    /// A 2a or watermark came from the leader of `ballot`.
    pub fn heard(&mut self, ballot: Ballot, from: SocketAddr) {
        if self.leader.is_none_or(|(known, _)| ballot > known) {
            self.leader = Some((ballot, from));
            (self.read_until, self.due) = (0, true);
        } else if self.leader.is_some_and(|(known, at)| ballot == known && at != from) {
            (self.leader, self.due) = (Some((ballot, from)), true); // its host has another address now
        }
    }

    #[inline]
    pub fn read(&mut self, ballot: Ballot, instance: u64, length: usize) {
        if self.leader.is_some_and(|(known, _)| known == ballot) {
            self.read_until = self.read_until.max(instance + 1);
        }
        self.unreported += cost(length);
    }

    /// The ballot of the leader that is heard; [`Ballot::ZERO`] if there is none.
    #[inline]
    pub fn ballot(&self) -> Ballot {
        self.leader.map_or(Ballot::ZERO, |(ballot, _)| ballot)
    }

    /// That leader has proposed every instance below.
    pub fn read_until(&self) -> u64 {
        self.read_until
    }

    /// This process wants to report.
    pub fn asked(&mut self) {
        self.due = true;
    }

    /// The leader asks for a report. It had sent everything below `proposed_until` before. What has
    /// not come of that is lost, and does not wait to be read.
    pub fn asked_behind(&mut self, ballot: Ballot, proposed_until: u64) {
        if self.ballot() == ballot {
            self.read_until = self.read_until.max(proposed_until);
        }
        self.due = true;
    }

    /// Drops a report that is due if it would only say again what the leader has long been told.
    #[inline]
    pub fn skip_repetition(&mut self, now: Nanos, delivered_until: u64) {
        if !self.due {
            return;
        }
        let news = (self.ballot(), self.read_until, delivered_until, self.drops);
        let (told, since, last) = &mut self.repeated;
        if core::mem::replace(told, news) != news {
            *since = now;
        }
        self.due = now < *since + GUEST_BEAT || now >= *last + 2 * GUEST_BEAT;
        if self.due {
            *last = now;
        }
    }

    #[inline]
    pub fn is_due(&self) -> bool {
        self.due || self.unreported >= share(self.space) / 12
    }

    /// Reports when a twelfth of the share was read, or when something else is due. The leader
    /// always allows more than that.
    pub fn turn(&mut self, delivered_until: u64, out: &mut Outbox) {
        let Some((ballot, leader)) = self.leader else { return };
        if self.is_due() {
            (self.due, self.unreported) = (false, 0);
            let room = Room {
                read_until: self.read_until.into(),
                space: self.space.into(),
                drops: self.drops.into(),
            };
            let report = Report { ballot: ballot.into(), room, delivered_until: delivered_until.into() };
            out.send(To::Peer(leader), &report, &[]);
        }
    }
}

/// When the leader has stopped waiting for so many receivers within that time, a new learner or follower must
/// first keep up for a while. Otherwise made-up ones could hold everybody back, one after the other.
const LEFT_MANY: u32 = 3;
const PROBATION: Nanos = 20 * MS;
/// A receiver that falls behind twice within this time must afterwards keep up for twice as long,
/// before the leader waits for it again. A learner that is silent for longer is gone.
const FORGIVEN: Nanos = 60_000 * MS;
/// How often that time doubles at most.
const DOUBLINGS_MAX: u32 = 5;
/// How many reports the leader asks for in each [`FlowControl::AGAIN`], on average.
const REPORTS_AT_ONCE: usize = 8;

/// A receiver as the leader sees it.
#[derive(Clone, Copy, Debug)]
struct TrackedReceiver {
    role: Role,
    id: u16,
    incarnation: u64,
    /// One past the highest instance read.
    read_until: u64,
    /// A learner has delivered every instance below.
    delivered_until: Option<u64>,
    space: u32,
    drops: u32,
    /// The part of its share that is used, in 1/16.
    share: u64,
    heard: Nanos,
    /// When the leader first asked for the report that it still owes.
    asked: Option<Nanos>,
    /// For how long it was slow, less the time in which it kept up.
    debt: Nanos,
    /// When `debt` was brought up to date, and whether the receiver has been slow since.
    counted: (Nanos, bool),
    /// The leader does not wait for it until its debt is paid.
    left: bool,
    /// It is a server, or shares a node with one.
    is_server: bool,
    /// Like `left`, but for too short a time to tell a person.
    is_bypassed: bool,
    /// See [`FlowControl::spare`].
    is_spared: bool,
    /// When the leader last stopped waiting for it.
    left_at: Option<Nanos>,
    /// How many times the time has doubled for which it must then keep up.
    doublings: u32,
}

impl TrackedReceiver {
    fn new(now: Nanos, sender: ProcessId, read_until: u64, room: &Room) -> TrackedReceiver {
        TrackedReceiver {
            role: sender.role,
            id: sender.id,
            incarnation: sender.incarnation,
            read_until,
            delivered_until: None,
            space: room.space.get(),
            drops: room.drops.get(),
            share: 16,
            heard: now,
            asked: None,
            debt: 0,
            counted: (now, false),
            left: false,
            is_server: sender.role != Role::Learner,
            is_bypassed: false,
            is_spared: false,
            left_at: None,
            doublings: 0,
        }
    }

    /// Why the leader stops waiting for it. A receiver that is only slow still answers several
    /// times within the patience.
    fn left_notice(&self, now: Nanos) -> Notice {
        let (role, id) = (self.role, self.id);
        match self.silence(now) < PATIENCE / 2 {
            true => Notice::Slow { role, id },
            false => Notice::Silent { role, id },
        }
    }

    fn process(&self) -> ProcessId {
        ProcessId { role: self.role, id: self.id, incarnation: self.incarnation }
    }

    fn is_awaited(&self) -> bool {
        !self.left && !self.is_bypassed && !self.is_spared
    }

    fn silence(&self, now: Nanos) -> Nanos {
        now.saturating_sub(self.heard)
    }

    /// How much may be unread in its buffer.
    fn allowed(&self) -> u64 {
        (share(self.space) * self.share / 16).max(cost(wire::PACKET_MAX))
    }

    /// How much may be sent before this receiver must read, as a cost.
    fn credit(&self, sent: &SentCosts) -> u64 {
        self.allowed().saturating_sub(sent.since(self.read_until))
    }

    /// Whether the leader may send it another packet.
    fn takes_more(&self, sent: &SentCosts) -> bool {
        self.credit(sent) >= cost(wire::PACKET_MAX)
    }

    /// Brings the debt up to date. `slow` says how the receiver does from now on.
    fn count(&mut self, now: Nanos, slow: bool, out: &mut Outbox) {
        let (since, was_slow) = core::mem::replace(&mut self.counted, (now, slow));
        let time = now.saturating_sub(since);
        self.debt = if was_slow {
            self.debt + time.min(2 * FlowControl::AGAIN) // a leader that paused blames nobody for that
        } else {
            self.debt.saturating_sub(time)
        };
        let limit = if self.is_bypassed { 1 } else { SERVER_PATIENCE + 2 * out.host().round_trips.distance };
        // The roles of a node run out of room one after the other, and their waits must not add up.
        if self.is_server
            && slow
            && let Some(asked) = self.asked
        {
            self.debt = self.debt.max(now.saturating_sub(asked).min(limit));
        }
        self.is_bypassed = self.is_server && self.debt >= limit;
        if self.left {
            self.debt = self.debt.min(PATIENCE << self.doublings);
            if self.debt == 0 {
                self.left = false;
                if self.left_at.is_some() {
                    out.notice(Notice::Keeping { role: self.role, id: self.id });
                }
            }
        } else if self.debt >= PATIENCE {
            let soon = self.left_at.is_some_and(|at| now < at + FORGIVEN);
            self.doublings = if soon { (self.doublings + 1).min(DOUBLINGS_MAX) } else { 0 };
            (self.left, self.left_at, self.debt) = (true, Some(now), PATIENCE << self.doublings);
            out.notice(self.left_notice(now));
        }
    }
}

/// What the leader has sent in this ballot.
struct SentCosts {
    /// By instance modulo its length: the cost of all packets before that instance.
    before: Box<[u64]>,
    cost: u64,
    first: u64,
    until: u64,
}

impl SentCosts {
    /// The cost of this instance and all later ones. It is infinite if the instance is forgotten.
    #[inline]
    fn since(&self, instance: u64) -> u64 {
        let behind = self.until - instance;
        match behind {
            0 => 0,
            _ if behind >= self.before.len() as u64 => u64::MAX,
            _ => self.cost - self.before[instance as usize & (self.before.len() - 1)],
        }
    }
}

/// The leader's side.
pub struct FlowControl {
    /// There is always room for the acceptors: others are added only while there are fewer than
    /// [`RECEIVERS_MAX`].
    receivers: heapless::Vec<TrackedReceiver, { RECEIVERS_MAX + ACCEPTORS_MAX }>,
    /// How many acceptors decide.
    majority: usize,
    sent: SentCosts,
    suspect: Nanos,
    /// Since when the leader counts receivers for which it stopped waiting, and how many there were.
    left_lately: (Nanos, u32),
    /// The receive buffer of this process. While it knows no receiver it assumes that they have as
    /// much.
    own_space: u32,
    /// The smallest receive buffer that it knew when it last looked at the receivers.
    least_space: u32,
    /// The cost up to which the leader sends without looking at the receivers again, and until when.
    ample: (u64, Nanos),
    asks_at: Nanos,
    /// The receivers that said farewell last. Their last reports come to another socket, perhaps later.
    ended: heapless::HistoryBuf<ProcessId, RECEIVERS_MAX>,
}

impl FlowControl {
    /// Remembers the cost of the last `instances` instances. A receiver that is further behind has
    /// no credit.
    pub fn new(instances: usize, suspect: Nanos, majority: usize) -> FlowControl {
        FlowControl {
            receivers: heapless::Vec::new(),
            majority,
            sent: SentCosts {
                before: vec![0; instances.next_power_of_two()].into_boxed_slice(),
                cost: 0,
                first: 0,
                until: 0,
            },
            suspect,
            left_lately: (0, 0),
            own_space: u32::MAX,
            least_space: 0,
            ample: (0, 0),
            asks_at: 0,
            ended: heapless::HistoryBuf::new(),
        }
    }

    /// What this process's own receive buffers hold.
    pub fn own_space(&mut self, space: u32) {
        self.own_space = space;
    }

    /// The smallest of those and the receivers' buffers, as of the last sending.
    #[inline]
    pub fn least_space(&self) -> u32 {
        self.least_space
    }

    /// A new ballot begins to send with this instance.
    pub fn begin(&mut self, first: u64) {
        (self.sent.cost, self.sent.first, self.sent.until) = (0, first, first);
        self.ample = (0, 0);
        for receiver in &mut self.receivers {
            receiver.read_until = first;
        }
    }

    /// A new instance was sent, as a packet of this length. Instances are sent in order.
    #[inline]
    pub fn sent(&mut self, instance: u64, length: usize) {
        let sent = &mut self.sent;
        assert_eq!(instance, sent.until, "first sendings are in order");
        let at = instance as usize & (sent.before.len() - 1);
        sent.before[at] = sent.cost;
        sent.cost += cost(length);
        sent.until += 1;
    }

    /// A receiver tells how far it has read, in the present ballot.
    pub fn heard(&mut self, now: Nanos, sender: ProcessId, room: &Room, out: &mut Outbox) {
        let key = |r: &&mut TrackedReceiver| (r.role, r.id) == (sender.role, sender.id);
        let read_until = room.read_until.get().clamp(self.sent.first, self.sent.until);
        let (space, drops) = (room.space.get(), room.drops.get());
        let Some(receiver) = self.receivers.iter_mut().find(key) else {
            let has_ended = self.ended.contains(&sender);
            if !has_ended && (sender.role == Role::Acceptor || self.receivers.len() < RECEIVERS_MAX) {
                // What was sent before it came is not in its buffer. If there are too many
                // receivers, this one is served unwatched.
                let mut receiver = TrackedReceiver::new(now, sender, self.sent.until, room);
                let (since, count) = self.left_lately;
                if sender.role != Role::Acceptor && now < since + FORGIVEN && count >= LEFT_MANY {
                    (receiver.left, receiver.debt) = (true, PROBATION);
                }
                let _ = self.receivers.push(receiver);
                self.join_siblings(sender);
            }
            return;
        };
        if receiver.incarnation != sender.incarnation {
            let TrackedReceiver { debt, counted, left, left_at, doublings, .. } = *receiver;
            let new = TrackedReceiver::new(now, sender, self.sent.until, room);
            *receiver = TrackedReceiver { debt, counted, left, left_at, doublings, ..new };
            return self.join_siblings(sender);
        }
        let dropped = drops.wrapping_sub(receiver.drops);
        if dropped > u32::MAX / 2 {
            return; // an older word than the last
        }
        if dropped > 0 && receiver.is_awaited() {
            receiver.share = (receiver.share / 2).max(2);
        } else if read_until > receiver.read_until {
            receiver.share = (receiver.share + 1).min(16);
        }
        receiver.read_until = receiver.read_until.max(read_until);
        (receiver.space, receiver.drops, receiver.heard, receiver.asked) = (space, drops, now, None);
        if receiver.takes_more(&self.sent) {
            receiver.count(now, false, out);
        }
    }

    /// A learner counts as a server once another role of its node is known.
    fn join_siblings(&mut self, new: ProcessId) {
        let is_of_node = |receiver: &TrackedReceiver| are_siblings(new, receiver.process());
        if self.receivers.iter().any(|receiver| receiver.is_server && is_of_node(receiver)) {
            self.receivers.iter_mut().for_each(|receiver| receiver.is_server |= is_of_node(receiver));
        }
    }

    /// A receiver tells that it has delivered every instance below.
    pub fn delivered(&mut self, sender: ProcessId, until: u64) {
        let told = |receiver: &&mut TrackedReceiver| (receiver.role, receiver.id) == (sender.role, sender.id);
        if let Some(receiver) = self.receivers.iter_mut().find(told) {
            receiver.delivered_until = (sender.role == Role::Learner).then_some(until);
        }
    }

    /// No learner that is heard needs an instance below.
    pub fn needed_from(&self) -> u64 {
        self.receivers.iter().filter_map(|receiver| receiver.delivered_until).min().unwrap_or(u64::MAX)
    }

    /// A receiver ends: the leader waits for it no more.
    pub fn ends(&mut self, sender: ProcessId) {
        if !self.ended.contains(&sender) {
            self.ended.write(sender);
        }
        let ended = |receiver: &TrackedReceiver| (receiver.role, receiver.id) == (sender.role, sender.id);
        self.receivers.retain(|receiver| !ended(receiver) || receiver.incarnation != sender.incarnation);
    }

    /// Like [`FlowControl::credit`], for a leader that wants to send no more than `wanted`. While that leaves most of
    /// the last credit unused, nobody holds the leader back, and the receivers need no look.
    #[inline]
    pub fn credit_for(&mut self, wanted: u64, now: Nanos, out: &mut Outbox) -> u64 {
        if now < self.ample.1 && self.sent.cost + wanted <= self.ample.0 {
            return wanted;
        }
        let credit = self.credit(now, out);
        self.ample = (self.sent.cost + credit / 4, now + MS);
        credit
    }

    /// How much may be sent now, as a cost, by a leader that has something to send.
    pub fn credit(&mut self, now: Nanos, out: &mut Outbox) -> u64 {
        let (sent, suspect) = (&self.sent, self.suspect);
        self.receivers.retain(|receiver| {
            // Acceptors keep their logs for a learner that may only be pausing.
            let waits = receiver.left || receiver.role == Role::Learner;
            receiver.silence(now) < if waits { FORGIVEN } else { suspect }
        });
        self.least_space =
            self.receivers.iter().map(|receiver| receiver.space).fold(self.own_space, u32::min);
        let idle = |acceptor: &&TrackedReceiver| sent.since(acceptor.read_until) <= acceptor.allowed() / 4;
        let majority_idle = acceptors(&self.receivers).filter(idle).count() >= self.majority;
        for receiver in &mut self.receivers {
            if receiver.silence(now) >= suspect {
                receiver.left = true;
                continue;
            }
            let slow = !receiver.takes_more(sent) && (!receiver.is_awaited() || majority_idle);
            let left = receiver.left;
            receiver.count(now, slow, out);
            if receiver.left && !left {
                let (since, count) = self.left_lately;
                self.left_lately = if now < since + FORGIVEN { (since, count + 1) } else { (now, 1) };
            }
        }
        self.open()
    }

    /// How much may be sent now, as a cost: as much as all receivers take that keep up, and a
    /// majority of the acceptors.
    pub fn open(&self) -> u64 {
        let keeping_up = self.receivers.iter().filter(|receiver| receiver.is_awaited());
        let least = keeping_up.map(|receiver| receiver.credit(&self.sent)).min();
        let mut credits: heapless::Vec<u64, ACCEPTORS_MAX> =
            acceptors(&self.receivers).map(|acceptor| acceptor.credit(&self.sent)).collect();
        credits.sort_unstable_by(|a, b| b.cmp(a));
        let majority = credits.get(self.majority - 1).copied();
        let unknown = || share(self.own_space).saturating_sub(self.sent.cost);
        least.into_iter().chain(majority).min().unwrap_or_else(unknown)
    }

    /// These receivers and their nodes get no proposals from now on, so the leader must not wait for them.
    pub fn spare(&mut self, spared: impl Iterator<Item = ProcessId> + Clone) {
        for receiver in &mut self.receivers {
            let process = receiver.process();
            receiver.is_spared = spared.clone().any(|one| one == process || are_siblings(one, process));
        }
    }

    /// Whether a leader that is held back may ask for reports again. All receivers answer, so it asks many
    /// more rarely.
    pub fn asks_for_reports(&mut self, now: Nanos) -> bool {
        let is_due = now >= self.asks_at;
        if is_due {
            self.receivers.iter_mut().for_each(|receiver| _ = receiver.asked.get_or_insert(now));
            self.asks_at = now + (self.receivers.len() / REPORTS_AT_ONCE) as u64 * FlowControl::AGAIN;
        }
        is_due
    }

    /// Whether the leader watches this receiver, or could.
    pub fn has_room_for(&self, sender: ProcessId) -> bool {
        let is_it = |receiver: &TrackedReceiver| (receiver.role, receiver.id) == (sender.role, sender.id);
        self.receivers.len() < RECEIVERS_MAX || self.receivers.iter().any(is_it)
    }

    /// Whether this receiver does not keep up, so that the leader does not wait for it.
    pub fn has_left(&self, who: (Role, u16)) -> bool {
        self.receivers.iter().any(|receiver| !receiver.is_awaited() && (receiver.role, receiver.id) == who)
    }

    /// How often the leader looks again when no receiver reports.
    pub const AGAIN: Nanos = 5 * MS;
}

fn acceptors(receivers: &[TrackedReceiver]) -> impl Iterator<Item = &TrackedReceiver> {
    receivers.iter().filter(|receiver| receiver.role == Role::Acceptor)
}

#[cfg(test)]
mod tests;
