//! The instance window: which batches a process holds, and which instances are decided.
//!
//! The window is a ring of fixed slots. A slot points into a [shared run](super::shared_run), or else has the
//! batch in its own room. A *long* batch, which spans several packets, is always in a run. The window holds each
//! batch with the ballot in which it was proposed. The *frontier* is the first instance that is not known decided.
//! That instance is decided if its batch is held and one of these holds:
//!
//! 1. A majority voted for it in the ballot of that batch [Lamport01 §2.2].
//! 2. A watermark of that same ballot covers it. Then its leader knew that a batch was chosen, and
//!    that is the batch held here. If it was chosen in a lower ballot, phase 1 made the leader
//!    propose the same batch again. If it was chosen in this ballot, there is no other: a ballot
//!    has one batch per instance. Of choices in higher ballots a leader never learns, see
//!    [`super::ballots`].
//! 3. A process that knew it decided sent the batch.

use alloc::boxed::Box;
use alloc::vec;

use super::quorum::{Acceptors, VoteTally, lives};
use super::sessions::last_tail;
use super::shared_run::{RunId, RunTable, SharedRun};
use crate::protocol::safety::ranges::first_ranges;
use wire::{Ballot, Batch, Body, Packet, Range, RangeRecord, SPAN_MAX, flags};
use zerocopy::FromZeros;

/// Decided long batches are kept for this part of the window's reach: 64 instances, or 580 KB. Acceptors
/// repair older ones.
const LONG_HISTORY_PART: u64 = 64;

/// The batch of one instance. In an empty slot all is 0, so a slot takes no memory before it is used.
#[derive(Clone, Copy, Debug, FromZeros)]
struct HeldBatch {
    instance: u64,
    /// Zero if the slot is empty.
    ballot: Ballot,
    length: u16,
    /// Bytes of a value that does not end in the batch's last entry. Only for a batch in the slot's own room.
    tail: u16,
    /// The run that has the batch. `None`: it is in the slot's own room.
    run: Option<RunId>,
    decided: bool,
}

impl HeldBatch {
    #[inline]
    fn holds(&self, instance: u64) -> bool {
        self.instance == instance && !self.ballot.is_zero()
    }
}

/// How a slot divides its bytes. A process that sends packets from its slots needs room around the
/// batch.
#[derive(Clone, Copy, Debug, Default)]
pub struct SlotLayout {
    /// Room for what precedes the batch in a packet.
    pub front: usize,
    /// The longest batch that fits one packet.
    pub batch: usize,
    /// Room for what follows the batch.
    pub back: usize,
    /// Bytes of `batch` that only an entry may use which is alone in its batch.
    pub headroom: usize,
}

pub struct InstanceWindow {
    space: SlotLayout,
    mask: usize,
    /// How many instances from the frontier on are kept.
    ahead: u64,
    slots: Box<[HeldBatch]>,
    /// The room of all slots.
    bytes: Box<[u8]>,
    runs: RunTable,
    /// Long batches below are forgotten.
    long_from: u64,
    frontier: u64,
    /// The highest ballot that told a watermark, and that watermark.
    watermark: (Ballot, u64),
    /// The highest claim of what is decided, from any process: a reason to ask, never to deliver.
    known: u64,
    /// An instance for which two batches came that cannot both be right.
    conflict: Option<u64>,
    pub tally: VoteTally,
}

/// What a 2b brought.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteNews {
    New,
    /// Later votes of that acceptor are known.
    Old,
    /// The acceptor speaks from a life that is over.
    LifeOver,
}

impl SlotLayout {
    #[inline]
    const fn whole(self) -> usize {
        self.front + self.batch + self.back
    }
}

impl InstanceWindow {
    /// Holds `slots` instances, of which `ahead` from the frontier on.
    pub fn new(acceptors: &Acceptors, slots: usize, ahead: u64, space: SlotLayout) -> InstanceWindow {
        assert!(slots.is_power_of_two() && ahead <= slots as u64);
        InstanceWindow {
            space,
            mask: slots - 1,
            ahead,
            slots: <[HeldBatch]>::new_box_zeroed_with_elems(slots).expect("memory for the window"),
            bytes: vec![0; slots * space.whole()].into_boxed_slice(),
            runs: RunTable::new(slots),
            long_from: 0,
            frontier: 0,
            watermark: (Ballot::ZERO, 0),
            known: 0,
            conflict: None,
            tally: VoteTally::new(acceptors),
        }
    }

    /// Forgets everything, for another log.
    pub fn clear(&mut self, acceptors: &Acceptors) {
        self.slots.zero();
        self.runs.clear();
        (self.frontier, self.watermark, self.known) = (0, (Ballot::ZERO, 0), 0);
        (self.conflict, self.tally) = (None, VoteTally::new(acceptors));
    }

    /// The first instance that is not known decided.
    #[inline]
    pub fn frontier(&self) -> u64 {
        self.frontier
    }

    /// One past the highest instance that somebody said is decided.
    #[inline]
    pub fn known(&self) -> u64 {
        self.known.max(self.frontier)
    }

    /// The batch held for an instance, with the ballot in which it was proposed.
    #[inline]
    pub fn get(&self, instance: u64) -> Option<(Ballot, Batch<'_>)> {
        let slot = self.slot(instance)?;
        Some((slot.ballot, Batch::again(self.payload(slot))))
    }

    /// The [`last_tail`] of the batch. The window finds it when it copies the batch: later those bytes are no
    /// longer in a processor's cache. Of a shared batch usually only one role needs it.
    #[inline]
    pub fn tail(&self, instance: u64) -> usize {
        let slot = self.slot(instance).expect("its batch is held");
        if slot.run.is_some() { last_tail(Batch::again(self.payload(slot))) } else { slot.tail.into() }
    }

    /// The shared run that has the batch of an instance, if one has.
    #[inline]
    pub fn run(&self, instance: u64) -> Option<&SharedRun> {
        Some(self.runs.get(self.slot(instance)?.run?))
    }

    /// The next packets are those of this run, so their batches need no copy. `None` ends that.
    pub fn point_into(&mut self, run: Option<&SharedRun>) {
        self.runs.offer(run);
    }

    /// The ballot of the batch held for an instance.
    #[inline]
    pub fn held(&self, instance: u64) -> Option<Ballot> {
        self.slot(instance).map(|slot| slot.ballot)
    }

    /// The bytes of a batch that is known decided.
    pub fn decided(&self, instance: u64) -> Option<(Ballot, &[u8])> {
        let slot = self.slot(instance)?;
        slot.decided.then(|| (slot.ballot, self.payload(slot)))
    }

    /// The bytes of the batch held, for sending.
    #[inline]
    pub fn bytes(&self, instance: u64) -> Option<&[u8]> {
        self.slot(instance).map(|slot| self.payload(slot))
    }

    /// The bytes of the batch held, if it is long.
    #[inline]
    pub fn long_batch(&self, instance: u64) -> Option<&[u8]> {
        let slot = self.slot(instance).filter(|slot| usize::from(slot.length) > self.space.batch)?;
        Some(self.payload(slot))
    }

    /// Forgets the long batches that lie some way below this instance and the frontier. A ring full of them would
    /// take six times the memory, and new ones would be written to memory that no processor's cache has.
    #[inline]
    pub fn forget_long_batches(&mut self, below: u64) {
        let until = below.min(self.frontier).saturating_sub(self.ahead / LONG_HISTORY_PART);
        for instance in self.long_from.max(until.saturating_sub(self.slots.len() as u64))..until {
            if self.long_batch(instance).is_some() {
                self.replace(HeldBatch { instance, ..HeldBatch::new_zeroed() });
            }
        }
        self.long_from = until;
    }

    /// Does that if this packet has brought another long batch.
    #[inline]
    pub fn make_room_for(&mut self, packet: &Packet<'_>) {
        if let Body::Phase2a(_, batch) | Body::Repair(_, batch) = packet.body
            && batch.as_bytes().len() > self.space.batch
        {
            self.forget_long_batches(self.frontier);
        }
    }

    /// The memory of the packet that proposes an instance whose batch is not long, and where that begins in
    /// [`InstanceWindow::memory`]. The batch is in place, with room for the rest of the packet
    /// around it.
    #[inline]
    pub fn packet(&mut self, instance: u64) -> Option<(&mut [u8], usize)> {
        let HeldBatch { length, run, .. } = *self.slot(instance)?;
        if let Some(run) = run {
            self.unshare(instance, run);
        }
        let at = (instance as usize & self.mask) * self.space.whole();
        let length = self.space.front + usize::from(length) + self.space.back;
        Some((&mut self.bytes[at..][..length], at))
    }

    /// Copies a shared batch to its slot's own room. A new leader needs that to propose the batch again.
    #[cold]
    fn unshare(&mut self, instance: u64, run: RunId) {
        let at = instance as usize & self.mask;
        let (place, slot) = (self.batch(at), &mut self.slots[at]);
        let batch = self.runs.get(run).batch(instance, slot.length.into()).expect("the run has it");
        self.bytes[place..][..batch.len()].copy_from_slice(batch);
        (slot.run, slot.tail) = (None, last_tail(Batch::again(batch)) as u16);
        self.runs.release(run);
    }

    /// The room of all slots.
    #[inline]
    pub fn memory(&self) -> &[u8] {
        &self.bytes
    }

    /// Whether the window keeps batches of this instance.
    #[inline]
    pub fn reaches(&self, instance: u64) -> bool {
        instance >= self.frontier && instance - self.frontier < self.ahead
    }

    /// Takes what a packet says of the log: a proposal, a watermark, or a decided batch. For votes
    /// see [`InstanceWindow::vote`].
    #[inline]
    pub fn learn(&mut self, packet: &Packet<'_>) {
        match packet.body {
            Body::Phase2a(body, batch) => {
                let ballot = body.ballot(packet.sender);
                self.watermark(ballot, body.decided_until.get());
                self.put(body.instance.get(), ballot, batch);
            }
            Body::Watermark(body) => self.watermark(body.ballot.get(), body.decided_until.get()),
            // Without the flag the batch was only accepted.
            Body::Repair(body, batch) if packet.has(flags::DECIDED) => {
                self.put_decided(body.instance.get(), body.ballot.get(), batch);
            }
            _ => {}
        }
    }

    /// Holds a proposed batch, unless it holds one of a later ballot, or the instance is decided or
    /// out of reach.
    #[inline]
    fn put(&mut self, instance: u64, ballot: Ballot, batch: Batch<'_>) -> bool {
        self.put_batch(instance, ballot, batch, false)
    }

    /// Holds a batch that is decided.
    fn put_decided(&mut self, instance: u64, ballot: Ballot, batch: Batch<'_>) -> bool {
        if self.decided(instance).is_some_and(|(_, bytes)| bytes != batch.as_bytes()) {
            self.conflict = Some(instance);
            return false;
        }
        self.put_batch(instance, ballot, batch, true)
    }

    /// An instance for which two different batches came in one ballot, or two as decided. Some
    /// process broke the protocol. A process that saw it must not go on.
    #[inline]
    pub fn conflict(&self) -> Option<u64> {
        self.conflict
    }

    /// Opens the slot of an instance that this process proposes itself.
    #[inline]
    pub fn open(&mut self, instance: u64, ballot: Ballot) {
        assert!(self.reaches(instance));
        self.replace(HeldBatch { instance, ballot, ..HeldBatch::new_zeroed() });
    }

    /// Appends entries to a slot that is open, of which the last one has this tail. Returns `false`, and
    /// changes nothing, if they do not fit. An empty slot also takes a long batch, and then nothing more.
    #[inline]
    pub fn append(&mut self, instance: u64, pieces: [&[u8]; 2], tail: usize) -> bool {
        let at = instance as usize & self.mask;
        assert!(self.slots[at].instance == instance && !self.slots[at].decided);
        let (mut end, length) = (usize::from(self.slots[at].length), pieces[0].len() + pieces[1].len());
        let room = self.space.batch - if end == 0 { 0 } else { self.space.headroom };
        if end + length > room {
            let is_long = end == 0 && length <= SPAN_MAX;
            if is_long {
                let run = self.runs.insert(SharedRun::copy_of(instance, self.slots[at].ballot, &pieces));
                (self.slots[at].length, self.slots[at].run) = (length as u16, Some(run));
            }
            return is_long;
        }
        assert!(self.slots[at].run.is_none());
        for piece in pieces {
            let place = self.batch(at) + end;
            self.bytes[place..][..piece.len()].copy_from_slice(piece);
            end += piece.len();
        }
        (self.slots[at].length, self.slots[at].tail) = (end as u16, tail as u16);
        true
    }

    /// Holds a batch that phase 1 found, in place of any other but a decided one.
    pub fn adopt(&mut self, instance: u64, ballot: Ballot, batch: Batch<'_>) {
        let held = self.slot(instance).copied();
        if self.reaches(instance) && !held.is_some_and(|slot| slot.decided || slot.ballot == ballot) {
            self.open(instance, ballot);
            let fits = self.append(instance, [batch.as_bytes(), &[]], last_tail(batch));
            assert!(fits, "a batch that came in a packet fits a slot");
        }
    }

    /// Proposes the batch that is held again, in a higher ballot, as phase 1 demands.
    pub fn repropose(&mut self, instance: u64, ballot: Ballot) {
        let slot = &mut self.slots[instance as usize & self.mask];
        assert!(slot.instance == instance && slot.ballot <= ballot);
        slot.ballot = ballot;
    }

    /// Takes a 2b: the votes of an acceptor, and which lives it knows of. Votes of a life that is
    /// over do not count.
    pub fn vote(&mut self, acceptor: usize, packet: &Packet<'_>) -> VoteNews {
        let Body::Phase2b(body, told, ranges) = packet.body else { return VoteNews::Old };
        if body.ballot.get().epoch() != self.tally.epoch() {
            return VoteNews::Old; // another set counts it, and the lives are those of that set
        }
        if !self.tally.live(acceptor, body.life.get(), lives(told)) {
            return VoteNews::LifeOver;
        }
        let (ballot, stamp) = (body.ballot.get(), (packet.sender.incarnation, packet.header.sequence()));
        let news = self.tally.vote(acceptor, stamp, ballot, RangeRecord::all(ranges));
        self.watermark(ballot, body.decided_until.get());
        self.heard(body.complete_until.get());
        if news { VoteNews::New } else { VoteNews::Old }
    }

    /// Takes a leader's watermark. Only that of the highest ballot decides anything.
    #[inline]
    pub(super) fn watermark(&mut self, ballot: Ballot, decided_until: u64) {
        if ballot < self.watermark.0 {
            return; // a later leader knows better
        }
        self.known = self.known.max(decided_until);
        let until =
            if ballot == self.watermark.0 { self.watermark.1.max(decided_until) } else { decided_until };
        self.watermark = (ballot, until);
    }

    /// Lets the watermarks of lower ballots count again. Each holds for the batches of its own
    /// ballot.
    pub(super) fn forget_watermark(&mut self) {
        self.watermark = (Ballot::ZERO, 0);
    }

    /// Takes a claim of what is decided that names no ballot.
    #[inline]
    pub fn heard(&mut self, decided_until: u64) {
        self.known = self.known.max(decided_until);
    }

    /// Whether the instance at the frontier is decided.
    #[inline]
    pub fn can_advance(&mut self) -> bool {
        self.is_decided(self.frontier)
    }

    /// Marks an instance from the frontier on as decided, if it is, and returns whether it is.
    #[inline]
    pub(super) fn decide(&mut self, instance: u64) -> bool {
        let is_decided = self.is_decided(instance);
        self.slots[instance as usize & self.mask].decided |= is_decided;
        is_decided
    }

    #[inline]
    fn is_decided(&mut self, instance: u64) -> bool {
        let slot = &self.slots[instance as usize & self.mask];
        if !slot.holds(instance) {
            return false;
        }
        let by_watermark = slot.ballot == self.watermark.0 && instance < self.watermark.1;
        slot.decided || by_watermark || self.tally.chosen_until(slot.ballot, instance) > instance
    }

    /// Moves the frontier past its instance, if that is decided, and returns the instance.
    #[inline]
    pub fn advance(&mut self) -> Option<u64> {
        let instance = self.frontier;
        if !self.decide(instance) {
            return None;
        }
        self.frontier += 1;
        Some(instance)
    }

    /// Moves the frontier back, so that a leader proposes decided instances again: see
    /// [`super::proposals::Proposals::prepared`].
    pub fn rewind(&mut self, instance: u64) {
        assert!(instance <= self.frontier);
        self.go_to(instance);
    }

    /// Goes on with another instance: a checkpoint tells of all before it.
    pub fn go_to(&mut self, instance: u64) {
        self.frontier = instance;
    }

    /// The lowest instance from which on every decided batch is still held.
    pub fn history(&self) -> u64 {
        let mut first = self.frontier;
        let limit = self.frontier.saturating_sub(self.slots.len() as u64 - self.ahead);
        while first > limit && self.decided(first - 1).is_some() {
            first -= 1;
        }
        first
    }

    /// The instances of `self.frontier()..until` for which no batch is held that is known to be
    /// decided. At most `N` ranges, within the reach of the window.
    pub fn missing<const N: usize>(&self, until: u64) -> heapless::Vec<Range, N> {
        let held = |instance: u64| {
            self.slot(instance).is_some_and(|slot| {
                slot.decided || (slot.ballot == self.watermark.0 && instance < self.watermark.1)
            })
        };
        let until = until.min(self.frontier + self.ahead);
        first_ranges((self.frontier..until).filter(|instance| !held(*instance)))
    }

    #[inline]
    fn slot(&self, instance: u64) -> Option<&HeldBatch> {
        let slot = &self.slots[instance as usize & self.mask];
        slot.holds(instance).then_some(slot)
    }

    #[inline]
    fn payload(&self, slot: &HeldBatch) -> &[u8] {
        match slot.run {
            Some(run) => self.runs.get(run).batch(slot.instance, slot.length.into()).expect("the run has it"),
            None => &self.bytes[self.batch(slot.instance as usize & self.mask)..][..slot.length.into()],
        }
    }

    #[inline]
    fn replace(&mut self, new: HeldBatch) {
        if let Some(run) = core::mem::replace(&mut self.slots[new.instance as usize & self.mask], new).run {
            self.runs.release(run);
        }
    }

    /// Where the batch of a slot begins.
    #[inline]
    fn batch(&self, slot: usize) -> usize {
        slot * self.space.whole() + self.space.front
    }

    #[inline]
    fn put_batch(&mut self, instance: u64, ballot: Ballot, batch: Batch<'_>, decided: bool) -> bool {
        let bytes = batch.as_bytes();
        if !self.reaches(instance) || bytes.len() > self.space.batch.max(SPAN_MAX) {
            return false;
        }
        let at = instance as usize & self.mask;
        let slot = &self.slots[at];
        if slot.holds(instance) {
            let later = slot.ballot > ballot && !decided;
            if slot.decided || later {
                return false;
            }
            if slot.ballot == ballot {
                // A ballot has one value per instance. So a duplicate can only bring the news that
                // it is decided.
                let same = self.payload(slot) == bytes;
                self.slots[at].decided |= decided && same;
                if !same && ballot >= self.watermark.0 {
                    self.conflict = Some(instance); // of a ballot that still matters
                }
                return false;
            }
        }
        let (mut run, mut tail) = (self.runs.acquire(instance, ballot, bytes), 0);
        if run.is_none() && bytes.len() > self.space.batch {
            run = Some(self.runs.insert(SharedRun::copy_of(instance, ballot, &[bytes])));
        } else if run.is_none() {
            let place = self.batch(at);
            self.bytes[place..][..bytes.len()].copy_from_slice(bytes);
            tail = last_tail(batch) as u16;
        }
        self.replace(HeldBatch { instance, ballot, length: bytes.len() as u16, tail, run, decided });
        true
    }
}

#[cfg(test)]
mod tests;
