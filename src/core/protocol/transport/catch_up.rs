//! When to ask for what is missing.
//!
//! A process waits for a random moment before it asks about a gap. The packet may only be late, and
//! another process's request may bring the repair for all (RFC 5401 §2). If a request is not
//! answered, the process repeats it ever more slowly. If it is answered and the gap is long, the
//! next request follows at once.
//!
//! While repairs come the process asks for nothing again. If it reads slowly, because a disk or
//! other processes hold it up, the rest of the answer is in its receive buffer. More requests would
//! only fill that with copies. A slow link also limits the size of each request, and a busy one lengthens the wait.
//!
//! Over a long path, a process whose requests are answered goes on as a [`Stream`], until the gap is closed,
//! or the answers end or are mostly lost.

mod patience;
mod request_pace;
mod request_size;
mod source;
mod stream;

use super::flow::{cost, share};
use super::sending::rto::PROBE_PACKETS;
use crate::limits::{CATCH_UP_MAX, MS, STREAM_MAX, US};
use crate::protocol::outbox::LocalLog;
use crate::protocol::random::Random;
use crate::protocol::{Nanos, Notice, Outbox, Setup, To};
use alloc::boxed::Box;
use patience::Patience;
use request_pace::{PartialAnswer, RequestPace};
use request_size::RequestSize;
use source::SourceChoice;
use stream::{Bounds, Stream};
use wire::{Packet, RANGES_MAX, Range, Role};

/// The instances that a request names.
pub type Missing = heapless::Vec<Range, RANGES_MAX>;

pub struct CatchUpTimer {
    random: Random,
    /// Packets that the receive buffer can take at a time, and the length of each.
    limit: u64,
    packet: usize,
    /// How many packets the last repair took. Its neighbours are probably as long.
    repair_packets: u64,
    request_size: RequestSize,
    pace: RequestPace,
    /// How far beyond its frontier the process keeps batches. It must not wait for an answer beyond that.
    reach: u64,
    /// How long the network takes for a request and its answer, with its queues.
    path: Nanos,
    patience: Patience,
    source: SourceChoice,
    stream: Option<Box<Stream>>,
    /// See [`STREAM_PAUSE`].
    streams_from: Nanos,
    /// The end of what the node's acceptor has, while that one is asked.
    local_until: Option<u64>,
    /// A repair came since the last step.
    flows: bool,
    /// The highest instance that was repaired since the last request.
    highest: u64,
    /// The path counts as lossy until then, because an answer has had a hole.
    lossy_until: Nanos,
    /// Where the last request ended, if it was only a probe.
    probed: Option<u64>,
    waiting: Option<Waiting>,
    /// A person was told that this process catches up.
    announced: bool,
    /// The last turn had no gap.
    is_idle: bool,
}

struct Waiting {
    /// Where the frontier was when this wait began, or a repair came last.
    frontier: u64,
    /// When it was asked, or the frontier moved last.
    moved: Nanos,
    until: Nanos,
    /// The end of what was asked for, if something was.
    asked: Option<u64>,
    /// Nothing came since it was asked for.
    silent: bool,
    /// The request may still wait for the disk of its sender.
    may_be_held: bool,
    /// How many requests in a row have brought nothing.
    silences: u32,
}

/// A gap of this many instances is worth telling a person.
const LONG: u64 = 4096;
/// How long the process waits for an answer, or more of one, at random.
const ANSWER: core::ops::Range<Nanos> = 4 * MS..6 * MS;
/// Where half of all packets are lost, three of four short requests bring nothing. A wait that doubled each time
/// would be long on average, so on a lossy path it begins to double only after so many.
const LOSSY_SILENCES: u32 = 8;
const LOSSY_LIFE: Nanos = 5_000 * MS;
/// If nothing but copies came for this long, the process asks again all the same.
const COPIES: Nanos = 1_000 * MS;
/// After so many requests without any answer, the answers may all be waiting in one queue.
const SILENCES: u32 = 3;
/// How often a role looks whether the acceptor of its node has fetched more.
const LOCAL_POLL: Nanos = 2 * MS;
/// From this round trip on, a path is long.
const FAR: Nanos = 5 * MS;
/// After a wasteful stream, single requests take over for this time.
const STREAM_PAUSE: Nanos = 20_000 * MS;

impl CatchUpTimer {
    pub fn new(seed: u64) -> CatchUpTimer {
        CatchUpTimer {
            random: Random::new(seed),
            limit: 16,
            packet: wire::PACKET_MAX,
            repair_packets: 1,
            request_size: RequestSize::default(),
            pace: RequestPace::new(),
            reach: STREAM_MAX,
            path: 0,
            patience: Patience::default(),
            source: SourceChoice::default(),
            stream: None,
            streams_from: 0,
            local_until: None,
            flows: false,
            highest: 0,
            lossy_until: 0,
            probed: None,
            waiting: None,
            announced: false,
            is_idle: false,
        }
    }

    /// For a process whose window keeps only so many instances beyond its frontier.
    pub fn for_window(setup: &Setup) -> CatchUpTimer {
        CatchUpTimer { reach: setup.sizes.reach(), ..CatchUpTimer::new(setup.seed) }
    }

    /// Asks for no more at a time than a receive buffer of `space` bytes can hold beside live
    /// traffic.
    pub fn space(&mut self, space: u32, packet: usize) {
        self.limit = (share(space) / cost(packet) / 2).clamp(1, CATCH_UP_MAX);
        self.packet = packet;
    }

    /// A repair came, which may have spanned several packets.
    pub fn weigh(&mut self, repair: &Packet<'_>) {
        self.repair_packets = usize::from(repair.header.length.get()).div_ceil(self.packet) as u64;
    }

    /// How many batches the receive buffer can take at a time.
    pub fn limit(&self) -> u64 {
        self.limit.div_ceil(self.repair_packets)
    }

    /// Until when the link is known to set the pace of the answers.
    pub fn narrow_until(&self) -> Nanos {
        self.request_size.narrow_until
    }

    /// How long the answers to other learners may keep this one from any progress.
    pub fn grace(&self) -> Nanos {
        self.request_size.grace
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

    /// Somebody else is asked from now on, so the silence of the others before says nothing.
    pub fn begin_anew(&mut self) {
        (self.waiting, self.stream) = (None, None);
    }

    /// Another process asked for what this one misses: wait for the answer to that.
    pub fn overheard(&mut self, now: Nanos, from: u64, until: u64) {
        if let Some(waiting) = &mut self.waiting
            && waiting.asked.is_none()
            && (from..until).contains(&waiting.frontier)
        {
            waiting.until = waiting.until.max(now + self.random.between(2 * MS, 4 * MS));
        }
    }

    /// The repair of an instance came, perhaps not for the first time.
    pub fn repaired(&mut self, instance: u64) {
        if let Some(stream) = &mut self.stream {
            return stream.note_repair(instance);
        }
        self.patience.note_repair(instance);
        let ours = |waiting: &Waiting| {
            let near = instance.saturating_add(self.limit) >= waiting.frontier;
            near && waiting.asked.is_some_and(|asked| instance < asked)
        };
        if self.waiting.as_ref().is_some_and(ours) {
            (self.flows, self.highest) = (true, self.highest.max(instance));
            self.request_size.count_repair();
        }
    }

    /// A write has ended after this time. A request that waited for it leaves only now, so no answer is late.
    pub fn note_write(&mut self, time: Nanos) {
        if let Some(waiting) = &mut self.waiting
            && core::mem::take(&mut waiting.may_be_held)
        {
            waiting.until += time;
        }
    }

    /// Part of a repair came. A small receive buffer needs many sendings for all of it, so the wait must not grow.
    pub fn partial_repair(&mut self) {
        if let Some(waiting) = &mut self.waiting {
            waiting.silent = false;
        }
    }

    /// The end of a turn. The `gap` begins with the first missing instance, and all of it is decided.
    /// `missing` lists what the process lacks below an instance. Sets `timer`, and returns what to ask for now.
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

    /// Most turns lack nothing, and the first of them has already put everything to rest.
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
            let was_served = self.highest > 0;
            let asked_until = self.probed.max(self.waiting.as_ref().and_then(|waiting| waiting.asked));
            let until = self.single_request(now, timer, gap.first, gap.until, out)?;
            if !(was_served
                && until < gap.until
                && now >= self.streams_from
                && self.may_stream(gap.first, out))
            {
                return Some(self.counted(now, missing(until), out));
            }
            (self.waiting, self.stream) =
                (None, Some(Box::new(Stream::new(now, self.packet, asked_until.unwrap_or(0)))));
        }
        self.stream_request(now, timer, gap, missing, out)
    }

    /// Tells the pace about a request that crosses a link. A crowd has its own rule for answers that are cut off.
    fn counted(&mut self, now: Nanos, request: Missing, out: &Outbox) -> Missing {
        if !out.host().is_loopback && self.local_until.is_none() && out.guest().is_crowded != Some(true) {
            self.pace.count_request(now, request.iter().map(|range| range.until - range.first).sum());
        }
        request
    }

    /// The answers to a crowd share one queue, and the acceptor of a node fetches for all its roles.
    fn may_stream(&self, frontier: u64, out: &Outbox) -> bool {
        let has_local_source = out.host().local_log.is_some_and(|local| local.kept_from <= frontier);
        // A slow disk delays answers too, but a learner that has just started knows its path only by them.
        let may_be_far = out.host().round_trips.farthest >= FAR || out.guest().is_crowded.is_some();
        may_be_far
            && self.request_size.least_wait() >= FAR
            && !out.host().is_loopback
            && out.guest().is_crowded != Some(true)
            && self.probed.is_none()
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
        let deadline = stream.deadline(self.path);
        if stream.is_wasteful() {
            self.streams_from = now + STREAM_PAUSE;
        }
        if gap.is_empty() || now >= deadline || stream.is_wasteful() || self.local_until.is_some() {
            self.begin_anew();
            return self.single_request(now, timer, gap.first, gap.until, out).map(missing);
        }
        self.request_size.note_narrow(stream.served_at);
        out.arm(timer, deadline);
        if !stream.is_clear(now, timer, out) {
            return None;
        }
        let until = gap.until.min(gap.first + self.reach).min(stream.horizon(gap.first));
        Some(stream.request(now, timer, &missing(until), bounds, out)).filter(|request| !request.is_empty())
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
        let ask = self.step(now, frontier, known, out);
        match &self.waiting {
            Some(waiting) => out.arm(timer, waiting.until),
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
            self.request_size.end();
        }
        if local_until.is_some_and(|until| until <= frontier) {
            self.begin_anew();
            out.arm(timer, now + LOCAL_POLL);
            return None;
        }
        let request = self.request(now, timer, gap, missing, out)?;
        Some((request, local.map_or(To::Group(Role::Proposer), |local| To::Peer(local.address))))
    }

    fn step(&mut self, now: Nanos, frontier: u64, known: u64, out: &mut Outbox) -> Option<u64> {
        if known <= frontier {
            if core::mem::take(&mut self.announced) {
                out.notice(Notice::CaughtUp { until: frontier });
            }
            self.waiting = None;
            self.request_size.end();
            self.pace.forget_request();
            return None;
        }
        let network = if self.local_until.is_some() { 0 } else { out.host().round_trips.through_leader() };
        let (is_lossy, extra) = (self.is_lossy(now, out), self.patience.extra(now, frontier));
        // On a lossy path, a copy is mostly the repair that another process has asked for.
        self.path = network + if is_lossy { 0 } else { extra } + self.request_size.backoff;
        let (flows, has_link) = (core::mem::take(&mut self.flows), !out.host().is_loopback);
        if flows {
            // Recent round trips include the queue of the answers, which would then justify itself.
            self.request_size.note_turn(now, network.min(2 * out.host().round_trips.distance));
        }
        let Some(waiting) = &mut self.waiting else {
            self.wait(now, frontier, None, 0, 0);
            return None;
        };
        let answered = waiting.asked.is_some_and(|asked| frontier >= asked);
        if !answered || known - frontier <= 16 {
            if answered || (waiting.asked.is_none() && frontier > waiting.frontier) {
                // The log flows. What is missing now is another gap, or none.
                self.wait(now, frontier, None, 0, 0);
                return None;
            }
            // Proposals that a relay has delayed also close the gap, and need no second request either.
            let has_moved = frontier > waiting.frontier;
            if has_moved {
                waiting.moved = now;
            }
            if (flows || has_moved && out.host().is_unicast) && now.saturating_sub(waiting.moved) < COPIES {
                (waiting.frontier, waiting.silent, waiting.silences) = (frontier, false, 0);
                let is_unbroken = frontier == self.highest + 1;
                let outstanding =
                    waiting.asked.filter(|_| is_unbroken && !is_lossy).map_or(0, |asked| asked - frontier);
                let pause = if has_link { self.request_size.pause(outstanding) } else { 0 };
                waiting.until = now + self.path + pause + self.random.between(ANSWER.start, ANSWER.end);
            }
            if now < waiting.until {
                return None;
            }
        }
        if now < self.pace.next_at() {
            waiting.until = self.pace.next_at();
            return None;
        }
        let overdue = waiting.asked.filter(|_| !answered);
        let in_vain = waiting.silent && frontier == waiting.frontier;
        let silences = if in_vain { waiting.silences + 1 } else { 0 };
        let doublings = silences.saturating_sub(if is_lossy { LOSSY_SILENCES } else { 0 });
        if known - frontier >= LONG && !core::mem::replace(&mut self.announced, true) {
            out.notice(Notice::CatchingUp { from: frontier, until: known });
        }
        if let Some(asked) = overdue.filter(|_| self.probed.is_none() && has_link) {
            self.request_size.note_tail(now, asked.saturating_sub(self.highest.max(frontier)));
        }
        if overdue.is_none() || self.probed.is_some_and(|until| frontier >= until) {
            self.request_size.note_whole();
        } else if let Some(is_crowded) = out.guest().is_crowded.filter(|_| has_link) {
            self.request_size.note_partial(now, self.highest > frontier, is_crowded);
        }
        let partial = overdue.map(|_| PartialAnswer {
            repairs: self.request_size.repairs(),
            has_holes: self.highest > frontier,
        });
        let paced = self.pace.end_answer(now, partial, self.request_size.least_wait());
        let size =
            self.limit().min(self.reach).min(paced).min(self.request_size.next_request(now, known, out));
        let until = known.min(frontier + size).min(self.local_until.unwrap_or(u64::MAX));
        // Over a long or narrow path a late answer is likelier than a lost one, and a second copy is expensive.
        // So it takes a hole in the answer, or a probe that has overtaken it, to ask for all again.
        let has_hole = core::mem::take(&mut self.highest) > frontier;
        if has_hole {
            self.lossy_until = now + LOSSY_LIFE;
        }
        let is_lost = has_hole || self.probed == Some(frontier);
        let may_queue = has_link && (now < self.narrow_until() || doublings >= SILENCES && until < known);
        let late = overdue.filter(|_| (self.path > 0 || may_queue) && !is_lost);
        self.probed = late.map(|_| until.min(frontier + PROBE_PACKETS as u64));
        if let Some(asked) = overdue {
            self.patience.repeat(frontier..asked);
        }
        self.wait(now, frontier, late.or(Some(until)), silences, doublings);
        self.probed.or(Some(until))
    }

    /// A crowd or a narrow link may leave holes too, and then more requests would only add to the queue.
    fn is_lossy(&self, now: Nanos, out: &Outbox) -> bool {
        now < self.lossy_until && now >= self.narrow_until() && out.guest().is_crowded != Some(true)
    }

    fn wait(&mut self, now: Nanos, frontier: u64, asked: Option<u64>, silences: u32, doublings: u32) {
        let until = match asked {
            None => now + self.path / 4 + self.random.between(500 * US, 2 * MS),
            Some(_) => now + self.path + (self.random.between(ANSWER.start, ANSWER.end) << doublings.min(6)),
        };
        self.waiting = Some(Waiting {
            frontier,
            moved: now,
            until,
            asked,
            silent: true,
            may_be_held: asked.is_some(),
            silences,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::outbox::GuestState;
    use wire::{Layout, ProcessId, Role};

    fn outbox() -> Outbox {
        let me = ProcessId { role: Role::Learner, id: 1, incarnation: 9 };
        Outbox::new(Layout { packet: 1472, cluster: 5, trailer: 0 }, me)
    }

    /// Takes a step that must ask for nothing. Returns when the next one is due.
    fn waits(catch_up: &mut CatchUpTimer, now: Nanos, frontier: u64, known: u64, out: &mut Outbox) -> Nanos {
        assert_eq!(catch_up.step(now, frontier, known, out), None);
        deadline(catch_up)
    }

    fn deadline(catch_up: &CatchUpTimer) -> Nanos {
        catch_up.waiting.as_ref().expect("it waits").until
    }

    #[test]
    fn a_gap_that_closes_by_itself_is_never_asked_about() {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        let until = waits(&mut catch_up, 0, 5, 6, &mut out);
        assert!((500 * US..2 * MS).contains(&until));
        assert_eq!(catch_up.step(until - 1, 6, 6, &mut out), None);
        assert_eq!(catch_up.step(until + 1, 6, 6, &mut out), None);
    }

    #[test]
    fn a_role_waits_for_a_while_until_the_log_of_its_acceptor_is_confirmed() {
        let address = ([127, 0, 0, 1], 1).into();
        let first_source = |confirmed_at: Nanos| {
            let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
            (0..200).map(|turn| turn * MS).find_map(|now| {
                let (log_id, is_confirmed) = (out.log_id(), now >= confirmed_at);
                out.host_mut().local_log = Some(LocalLog {
                    address,
                    log_id,
                    kept_from: 0,
                    complete_until: 50,
                    narrow_until: Nanos::MAX,
                    is_confirmed,
                });
                Some(catch_up.turn_in_node(now, 0, Range::new(5, 1000), &|_| Missing::new(), &mut out)?.1)
            })
        };
        assert_eq!(first_source(50 * MS), Some(To::Peer(address)));
        assert_eq!(first_source(Nanos::MAX), Some(To::Group(Role::Proposer)));
    }

    #[test]
    fn a_log_on_the_same_host_is_asked_only_if_it_has_what_the_process_needs() {
        let (address, leader) = (([127, 0, 0, 1], 1).into(), To::Group(Role::Proposer));
        for (is_in_node, frontier, skips_to, source) in [
            (true, 5, 0, To::Peer(address)),
            (true, 5, 16_384, leader),
            (false, 5, 0, To::Peer(address)),
            (false, 50, 0, leader),
        ] {
            let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
            let (log_id, kept_from, complete_until) = (out.log_id(), 0, 50);
            let log =
                LocalLog { address, log_id, kept_from, complete_until, narrow_until: 0, is_confirmed: true };
            match is_in_node {
                true => out.host_mut().local_log = Some(log),
                false => catch_up.use_neighbour(log),
            }
            catch_up.skip_to(skips_to);
            let gap = Range::new(frontier, 20_000);
            let asked =
                (0..9).find_map(|ms| catch_up.turn_in_node(ms * MS, 0, gap, &|_| Missing::new(), &mut out));
            assert_eq!(asked.map(|(_, to)| to), Some(source), "{is_in_node} {frontier} {skips_to}");
        }
    }

    #[test]
    fn a_gap_that_stays_is_asked_about_ever_more_slowly() {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        let mut now = waits(&mut catch_up, 0, 5, 9, &mut out);
        let mut last = 0;
        for _ in 0..5 {
            assert_eq!(catch_up.step(now, 5, 9, &mut out), Some(9));
            let next = waits(&mut catch_up, now, 5, 9, &mut out);
            assert!(next - now > last, "each wait is longer");
            (last, now) = (next - now, next);
        }
    }

    #[test]
    fn after_an_answer_with_a_hole_the_wait_doubles_later_unless_the_link_is_narrow() {
        for (is_narrow, prompt_requests) in [(false, LOSSY_SILENCES as usize + 1), (true, 1)] {
            let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
            catch_up.request_size.narrow_until = if is_narrow { Nanos::MAX } else { 0 };
            let first = waits(&mut catch_up, 0, 5, 9, &mut out);
            assert_eq!(catch_up.step(first, 5, 9, &mut out), Some(9));
            (catch_up.flows, catch_up.highest) = (true, 7);
            waits(&mut catch_up, first + MS, 5, 9, &mut out);
            let pauses = (0..20).map(|_| {
                let now = deadline(&catch_up);
                assert!(catch_up.step(now, 5, 9, &mut out).is_some());
                deadline(&catch_up) - now
            });
            assert_eq!(pauses.take_while(|pause| *pause <= ANSWER.end).count(), prompt_requests);
        }
    }

    #[test]
    fn only_a_learner_that_shares_a_link_with_a_crowd_gets_more_time() {
        for (is_crowded, is_loopback) in [(true, false), (true, true), (false, false)] {
            let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
            out.publish_guest(GuestState { is_crowded: Some(is_crowded), ..out.guest() });
            out.host_mut().is_loopback = is_loopback;
            waits(&mut catch_up, 0, 0, 1000, &mut out);
            for _ in 0..2 {
                assert!(catch_up.step(deadline(&catch_up), 0, 1000, &mut out).is_some());
            }
            assert_eq!(catch_up.grace() > 0, is_crowded && !is_loopback);
            catch_up.step(deadline(&catch_up), 1000, 1000, &mut out);
            assert_eq!(catch_up.grace(), 0, "the gap is closed");
        }
    }

    #[test]
    fn an_answer_is_followed_by_the_next_request_at_once() {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        let now = waits(&mut catch_up, 0, 0, 1000, &mut out);
        assert_eq!(catch_up.step(now, 0, 1000, &mut out), Some(16));
        assert_eq!(catch_up.step(now + 1, 16, 1000, &mut out), Some(32));
    }

    #[test]
    fn an_answer_that_fills_a_small_window_is_complete() {
        let (mut catch_up, mut out) = (CatchUpTimer { reach: 8, ..CatchUpTimer::new(1) }, outbox());
        let now = waits(&mut catch_up, 0, 0, 1000, &mut out);
        assert_eq!(catch_up.step(now, 0, 1000, &mut out), Some(8));
        assert_eq!(catch_up.step(now + 1, 8, 1000, &mut out), Some(16));
    }

    #[test]
    fn nothing_is_asked_again_while_repairs_come_and_soon_when_they_end_short() {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        let mut now = waits(&mut catch_up, 0, 0, 1000, &mut out);
        assert_eq!(catch_up.step(now, 0, 1000, &mut out), Some(16));
        for frontier in [1, 2, 2, 2, 3, 3, 3, 3, 3, 3] {
            now += 4 * MS - 1; // a slow turn, and what it reads may be a copy
            catch_up.repaired(frontier - 1);
            waits(&mut catch_up, now, frontier, 1000, &mut out);
        }
        let until = waits(&mut catch_up, now, 3, 1000, &mut out);
        assert!(until - now < 6 * MS);
        assert_eq!(catch_up.step(until, 3, 1000, &mut out), Some(19));
        let before = deadline(&catch_up);
        catch_up.repaired(19);
        catch_up.step(until + 1, 3, 1000, &mut out);
        assert_eq!(deadline(&catch_up), before, "that was for somebody else");
        let (ask, mut asks) = (until, 0);
        for millisecond in 0..1010 {
            catch_up.repaired(2);
            let step = catch_up.step(ask + millisecond * MS, 3, 1000, &mut out);
            asks += u64::from(step.is_some());
        }
        assert_eq!(asks, 1, "copies alone do not keep it quiet for ever");
    }

    #[test]
    fn no_more_is_asked_for_at_once_than_a_receive_buffer_holds() {
        for (space, limit) in [(0, 1), (8 << 10, 1), (32 << 10, 4), (212_992, 28), (64 << 20, CATCH_UP_MAX)] {
            let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
            catch_up.space(space, 1472);
            let now = waits(&mut catch_up, 0, 0, 10_000, &mut out);
            assert_eq!(catch_up.step(now, 0, 10_000, &mut out), Some(limit), "{space} bytes");
        }
    }

    #[test]
    fn requests_shrink_to_what_a_slow_link_carries_and_grow_again_on_a_quick_one() {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        catch_up.space(64 << 20, 1472);
        let mut now = waits(&mut catch_up, 0, 0, 100_000, &mut out);
        let (mut frontier, mut until) = (0, catch_up.step(now, 0, 100_000, &mut out).unwrap());
        let sizes = [500, 500, 1, 1, 1, 1].map(|microseconds| {
            while frontier < until {
                catch_up.repaired(frontier);
                (now, frontier) = (now + microseconds * US, frontier + 1);
                if let Some(next) = catch_up.step(now, frontier, 100_000, &mut out) {
                    until = next;
                    break;
                }
            }
            until - frontier
        });
        assert_eq!(sizes, [40, 42, 84, 168, 336, CATCH_UP_MAX]);
    }

    #[test]
    fn over_a_long_path_the_answer_gets_its_time_and_a_timeout_only_probes() {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        out = out.with_host(|host| host.round_trips.farthest = 30 * MS);
        let now = waits(&mut catch_up, 0, 0, 1000, &mut out);
        assert_eq!(catch_up.step(now, 0, 1000, &mut out), Some(16));
        let now = waits(&mut catch_up, now + 60 * MS, 0, 1000, &mut out);
        assert_eq!(catch_up.step(now, 0, 1000, &mut out), Some(4));
        catch_up.repaired(3);
        let now = waits(&mut catch_up, now + 30 * MS, 4, 1000, &mut out);
        assert_eq!(catch_up.step(now, 4, 1000, &mut out), Some(20), "the first request was lost");
        catch_up.repaired(7);
        let now = waits(&mut catch_up, now + 30 * MS, 8, 1000, &mut out);
        assert_eq!(catch_up.step(now, 8, 1000, &mut out), Some(12), "the sender may only pause");
        catch_up.repaired(19);
        let now = waits(&mut catch_up, now + 30 * MS, 15, 1000, &mut out);
        assert_eq!(catch_up.step(now, 15, 1000, &mut out), Some(31), "a hole");
    }

    #[test]
    fn answers_that_queue_at_a_busy_link_are_soon_awaited_and_not_asked_for_again() {
        const END: u64 = 3000;
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        catch_up.space(1 << 20, 1472);
        let (mut link, mut frontier, mut sent) = (std::collections::VecDeque::new(), 0, 0);
        for now in (0..20_000).map(|tick| tick * 500 * US) {
            // Other traffic delays each answer, and the link carries one packet in each tick.
            if let Some(&(_, instance)) = link.front().filter(|(at, _)| *at <= now) {
                link.pop_front();
                catch_up.repaired(instance);
                frontier += u64::from(instance == frontier);
            }
            if let Some(until) = catch_up.step(now, frontier, END, &mut out) {
                link.extend((frontier..until).map(|instance| (now + 30 * MS, instance)));
                sent += until - frontier;
            }
        }
        assert!(frontier == END && sent < END * 5 / 4, "{sent} packets have brought {frontier} instances");
        assert_eq!(catch_up.patience.extra(20_000 * MS, END), 0, "a quiet link is asked promptly again");
    }

    #[test]
    fn anothers_request_is_waited_out() {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        let before = waits(&mut catch_up, 0, 5, 9, &mut out);
        catch_up.overheard(before - 1, 5, 9);
        assert!(waits(&mut catch_up, before, 5, 9, &mut out) > before);
    }
}
