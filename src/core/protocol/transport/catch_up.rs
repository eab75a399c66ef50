//! When to ask for the decided instances that are missing, and whom.
//!
//! Catch-up begins with [`SingleRequests`], one in flight at a time. Over a long path, a process whose requests
//! are answered goes on as a [`Stream`], until the gap is closed, or the answers end or are mostly lost. The two
//! stay apart because the answers to a crowd share one queue, which needs single requests.

mod single_requests;
mod source;
mod stream;

use super::flow::{cost, share};
use crate::limits::{CATCH_UP_MAX, MS, STREAM_MAX};
use crate::protocol::outbox::LocalLog;
use crate::protocol::{Nanos, Outbox, Setup, To};
use alloc::boxed::Box;
use single_requests::{RequestBounds, SingleRequests};
use source::SourceChoice;
use stream::{Bounds, Stream};
use wire::{Packet, RANGES_MAX, Range, Role};

/// The instances that a request names.
pub type Missing = heapless::Vec<Range, RANGES_MAX>;

/// The catch-up of one role. It chooses between single requests and a stream, and bounds both.
pub struct CatchUpTimer {
    /// The state of the single requests. It keeps what it has learned about the path while a stream runs.
    single: SingleRequests,
    stream: Option<Box<Stream>>,
    /// No stream begins before this time: see [`STREAM_PAUSE`].
    streams_from: Nanos,
    source: SourceChoice,
    /// The end of what the node's acceptor has, while that one is asked.
    local_until: Option<u64>,
    /// How many packets the receive buffer can take at a time, and the length of each.
    limit: u64,
    packet: usize,
    /// How many packets the last repair took. Its neighbours are probably as long.
    repair_packets: u64,
    /// How far beyond its frontier the process keeps batches. It must not wait for an answer beyond that.
    reach: u64,
    /// The last turn had no gap.
    is_idle: bool,
}

/// How often a role looks whether the acceptor of its node has fetched more.
const LOCAL_POLL: Nanos = 2 * MS;
/// From this round trip on, a path is long.
const FAR: Nanos = 5 * MS;
/// After a wasteful stream, single requests take over for this time.
const STREAM_PAUSE: Nanos = 20_000 * MS;

impl CatchUpTimer {
    pub fn new(seed: u64) -> CatchUpTimer {
        CatchUpTimer {
            single: SingleRequests::new(seed),
            stream: None,
            streams_from: 0,
            source: SourceChoice::default(),
            local_until: None,
            limit: 16,
            packet: wire::PACKET_MAX,
            repair_packets: 1,
            reach: STREAM_MAX,
            is_idle: false,
        }
    }

    /// Creates the catch-up of a proposer or a learner, which asks for no instance beyond its window.
    pub fn for_window(setup: &Setup) -> CatchUpTimer {
        CatchUpTimer { reach: setup.sizes.reach(), ..CatchUpTimer::new(setup.seed) }
    }

    /// Sets the size of the receive buffer and of a packet, in bytes. A request then asks for no more than that
    /// buffer can hold beside live traffic.
    pub fn space(&mut self, space: u32, packet: usize) {
        self.limit = (share(space) / cost(packet) / 2).clamp(1, CATCH_UP_MAX);
        self.packet = packet;
    }

    /// Notes how many packets a repair took, to estimate the size of the next ones.
    pub fn weigh(&mut self, repair: &Packet<'_>) {
        self.repair_packets = usize::from(repair.header.length.get()).div_ceil(self.packet) as u64;
    }

    /// How many batches the receive buffer can take at a time.
    pub fn limit(&self) -> u64 {
        self.limit.div_ceil(self.repair_packets)
    }

    /// The time until which the link counts as narrow, which means that its bandwidth limits the answers.
    pub fn narrow_until(&self) -> Nanos {
        self.single.narrow_until()
    }

    /// How much longer than usual progress may take, because the answers to a crowd share one queue.
    pub fn grace(&self) -> Nanos {
        self.single.grace()
    }

    /// The process needs no instance below this one, because it will go on from a checkpoint there.
    #[inline]
    pub fn skip_to(&mut self, instance: u64) {
        self.source.skips_to = instance;
    }

    /// Prefers this log of a node on the same host to the network.
    pub fn use_neighbour(&mut self, log: LocalLog) {
        // That time is one of the node's clock.
        self.source.neighbour = Some(LocalLog { narrow_until: 0, ..log });
    }

    /// Drops the present wait and the stream, so that the next request starts without a back-off.
    pub fn begin_anew(&mut self) {
        self.single.stop_waiting();
        self.stream = None;
    }

    /// Notes that another process has asked for these instances. This one waits for that answer before it asks.
    pub fn overheard(&mut self, now: Nanos, from: u64, until: u64) {
        self.single.overheard(now, from..until);
    }

    /// Notes the repair of an instance, which may be a duplicate.
    pub fn repaired(&mut self, instance: u64) {
        match &mut self.stream {
            Some(stream) => stream.note_repair(instance),
            None => self.single.note_repair(instance, self.limit),
        }
    }

    /// Notes a disk write that took this `time`. It has held the request back, so the wait grows by as much.
    pub fn note_write(&mut self, time: Nanos) {
        self.single.note_write(time);
    }

    /// Notes a fragment of a repair, which prevents a back-off. With a small receive buffer, a long repair takes
    /// many requests.
    pub fn partial_repair(&mut self) {
        self.single.note_fragment();
    }

    /// Ends a turn: sets `timer`, and returns what to ask for now. The `gap` begins with the first missing
    /// instance, and all of it is decided. `missing` lists what the process lacks below an instance.
    #[inline]
    pub fn turn(
        &mut self,
        now: Nanos,
        timer: usize,
        gap: Range,
        missing: &dyn Fn(u64) -> Missing,
        out: &mut Outbox,
    ) -> Option<Missing> {
        if self.stays_idle(gap) { None } else { self.request(now, timer, gap, missing, out) }
    }

    /// Notes whether this turn has a gap, and returns true if neither it nor the last turn had one. Such a turn
    /// has nothing to do.
    #[inline]
    pub fn stays_idle(&mut self, gap: Range) -> bool {
        core::mem::replace(&mut self.is_idle, gap.is_empty()) && self.is_idle
    }

    fn request(
        &mut self,
        now: Nanos,
        timer: usize,
        gap: Range,
        missing: &dyn Fn(u64) -> Missing,
        out: &mut Outbox,
    ) -> Option<Missing> {
        if self.stream.is_none() {
            let (was_served, asked_until) = (self.single.was_served(), self.single.asked_until());
            let until = self.single_request(now, timer, gap.first, gap.until, out)?;
            if !(was_served && until < gap.until && self.may_stream(now, gap.first, out)) {
                let request = missing(until);
                if self.local_until.is_none() {
                    self.single.count_request(now, &request, out);
                }
                return Some(request);
            }
            self.single.stop_waiting();
            self.stream = Some(Box::new(Stream::new(now, timer, self.packet, asked_until)));
        }
        self.stream_request(now, timer, gap, missing, out)
    }

    /// Whether a stream would pay. It does not for a crowd, whose answers share one queue, nor for a role whose
    /// node's acceptor fetches for it.
    fn may_stream(&self, now: Nanos, frontier: u64, out: &Outbox) -> bool {
        let has_local_source = out.host().local_log.is_some_and(|local| local.kept_from <= frontier);
        // A slow disk delays answers too, but a learner that has just started knows its path only by them.
        let may_be_far = out.host().round_trips.farthest >= FAR || out.guest().is_crowded.is_some();
        may_be_far
            && now >= self.streams_from
            && self.single.least_wait() >= FAR
            && !out.host().is_loopback
            && out.guest().is_crowded != Some(true)
            && !self.single.is_probing()
            && !has_local_source
            && self.local_until.is_none()
    }

    fn stream_request(
        &mut self,
        now: Nanos,
        timer: usize,
        gap: Range,
        missing: &dyn Fn(u64) -> Missing,
        out: &mut Outbox,
    ) -> Option<Missing> {
        let bounds = Bounds { instances: self.limit(), packets_each: self.repair_packets };
        let stream = self.stream.as_mut()?;
        stream.confirm(now);
        let deadline = stream.deadline(self.single.delay());
        if stream.is_wasteful() {
            self.streams_from = now + STREAM_PAUSE;
        }
        if gap.is_empty() || now >= deadline || stream.is_wasteful() || self.local_until.is_some() {
            self.begin_anew();
            return self.single_request(now, timer, gap.first, gap.until, out).map(missing);
        }
        self.single.note_narrow(stream.served_at());
        out.arm(timer, deadline);
        if !stream.is_clear(now, out) {
            return None;
        }
        let until = gap.until.min(gap.first + self.reach).min(stream.horizon(gap.first));
        Some(stream.request(now, &missing(until), bounds, out)).filter(|request| !request.is_empty())
    }

    /// Like [`CatchUpTimer::turn`], with at most one request in flight. Returns the end of that request.
    pub fn single_request(
        &mut self,
        now: Nanos,
        timer: usize,
        frontier: u64,
        known: u64,
        out: &mut Outbox,
    ) -> Option<u64> {
        let bounds = RequestBounds { instances: self.limit().min(self.reach), local_until: self.local_until };
        let ask = self.single.step(now, frontier, known, bounds, out);
        match self.single.deadline() {
            Some(deadline) => out.arm(timer, deadline),
            None => out.disarm(timer),
        }
        ask
    }

    /// Like [`CatchUpTimer::turn`], for a role that may have an acceptor in its node. It also returns whom to ask.
    #[inline]
    pub fn turn_in_node(
        &mut self,
        now: Nanos,
        timer: usize,
        gap: Range,
        missing: &dyn Fn(u64) -> Missing,
        out: &mut Outbox,
    ) -> Option<(Missing, To)> {
        if self.stays_idle(gap) {
            return None;
        }
        let (frontier, known) = (gap.first, gap.until);
        let local = self.source.choose(now, frontier, known, out);
        let local_until = local.map(|local| if local.is_confirmed { local.complete_until } else { 0 });
        if core::mem::replace(&mut self.local_until, local_until).is_some() && local.is_none() {
            self.begin_anew();
            self.single.forget_path();
        }
        if local_until.is_some_and(|until| until <= frontier) {
            self.begin_anew();
            out.arm(timer, now + LOCAL_POLL);
            return None;
        }
        let request = self.request(now, timer, gap, missing, out)?;
        Some((request, local.map_or(To::Group(Role::Proposer), |local| To::Peer(local.address))))
    }
}
