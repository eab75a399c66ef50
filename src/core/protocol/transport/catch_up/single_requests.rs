//! Catch-up with one request in flight.
//!
//! A process waits for a random moment before it asks about a gap. The packet may only be late, and
//! another process's request may bring the repair for all (RFC 5401 §2). If a request is not
//! answered, the process repeats it ever more slowly. If it is answered and the gap is long, the
//! next request follows at once.
//!
//! While repairs come the process asks for nothing again. If it reads slowly, because a disk or
//! other processes hold it up, the rest of the answer is in its receive buffer. More requests would
//! only fill that with copies. A slow link also limits the [size](request_size) of each request, a busy one
//! [lengthens the wait](extra_wait), and a policer sets the [pace](request_pace).

mod extra_wait;
mod request_pace;
mod request_size;

use crate::limits::{CATCH_UP_MAX, MS, US};
use crate::protocol::random::Random;
use crate::protocol::transport::sending::rto::PROBE_PACKETS;
use crate::protocol::{Nanos, Notice, Outbox};
use extra_wait::ExtraWait;
use request_pace::{PartialAnswer, RequestPace};
use request_size::RequestSize;
use wire::Range;

/// The shortest gap, in instances, that the process reports in its log.
const LONG: u64 = 4096;
/// The range of the random wait for an answer, or for more of one.
const ANSWER: core::ops::Range<Nanos> = 4 * MS..6 * MS;
/// How many unanswered requests on a lossy path do not double the wait. Where half of all packets are lost, three
/// of four short requests bring nothing, so doubling at once would make the average wait long.
const LOSSY_SILENCES: u32 = 8;
/// How long a path counts as lossy after an answer with a hole.
const LOSSY_LIFE: Nanos = 5_000 * MS;
/// The longest time for which repairs that do not move the frontier postpone the next request.
const COPIES: Nanos = 1_000 * MS;
/// After the wait has doubled this often, the process only probes a long gap. The answers may all be in one queue.
const SILENCES: u32 = 3;

/// Decides when the next request leaves, and where it ends.
pub(super) struct SingleRequests {
    random: Random,
    request_size: RequestSize,
    pace: RequestPace,
    extra_wait: ExtraWait,
    /// How long the network takes for a request and its answer, with its queues.
    delay: Nanos,
    /// `None`: no gap is known.
    waiting: Option<Waiting>,
    /// A repair came since the last step.
    flows: bool,
    /// The highest instance that was repaired since the last request.
    highest: u64,
    /// The path counts as lossy until then, because an answer has had a hole.
    lossy_until: Nanos,
    /// Where the last request ended, if it was only a probe.
    probed: Option<u64>,
    /// The process has logged that it catches up.
    announced: bool,
}

/// What bounds a request, beside its path.
#[derive(Clone, Copy)]
pub(super) struct RequestBounds {
    /// The instances that the process can take at a time.
    pub instances: u64,
    /// The end of what the node's acceptor has, if the request goes to that one.
    pub local_until: Option<u64>,
}

/// The wait before the first request for a gap, or for the answer to a request.
#[derive(Clone, Copy)]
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

impl SingleRequests {
    pub(super) fn new(seed: u64) -> SingleRequests {
        SingleRequests {
            random: Random::new(seed),
            request_size: RequestSize::default(),
            pace: RequestPace::new(),
            extra_wait: ExtraWait::default(),
            delay: 0,
            waiting: None,
            flows: false,
            highest: 0,
            lossy_until: 0,
            probed: None,
            announced: false,
        }
    }

    /// Ends a turn, in which the process lacks decided instances from `frontier` to `known`. Returns the
    /// end of the request that is due.
    pub(super) fn step(
        &mut self,
        now: Nanos,
        frontier: u64,
        known: u64,
        bounds: RequestBounds,
        out: &mut Outbox,
    ) -> Option<u64> {
        if known <= frontier {
            if core::mem::take(&mut self.announced) {
                out.notice(Notice::CaughtUp { until: frontier });
            }
            self.stop_waiting();
            self.forget_path();
            self.pace.forget_request();
            return None;
        }
        let network = if bounds.local_until.is_some() { 0 } else { out.host().round_trips.through_leader() };
        let (is_lossy, extra) = (self.is_lossy(now, out), self.extra_wait.update(now, frontier));
        // On a lossy path, a copy is mostly the repair that another process has asked for. But whoever is far behind is
        // served alone, and its holes may come from its own copies.
        let shares_repairs = is_lossy && known - frontier <= CATCH_UP_MAX;
        self.delay = network + if shares_repairs { 0 } else { extra };
        if self.flows {
            // Recent round trips include the queue of the answers, which would then justify itself.
            self.request_size.note_turn(now, network.min(2 * out.host().round_trips.distance));
        }
        let gap = Range { first: frontier, until: known };
        let ended = self.end_wait(now, gap, is_lossy, out)?;
        if known - frontier >= LONG && !core::mem::replace(&mut self.announced, true) {
            out.notice(Notice::CatchingUp { from: frontier, until: known });
        }
        Some(self.ask(now, gap, ended, bounds, is_lossy, out))
    }

    /// When the next step is due.
    pub(super) fn deadline(&self) -> Option<Nanos> {
        self.waiting.map(|waiting| waiting.until)
    }

    /// The repair of an instance came. It is for another process if it lies more than `near` below the frontier.
    pub(super) fn note_repair(&mut self, instance: u64, near: u64) {
        self.extra_wait.note_repair(instance);
        let ours = |waiting: &Waiting| {
            instance.saturating_add(near) >= waiting.frontier
                && waiting.asked.is_some_and(|asked| instance < asked)
        };
        if self.waiting.as_ref().is_some_and(ours) {
            (self.flows, self.highest) = (true, self.highest.max(instance));
            self.request_size.count_repair();
        }
    }

    /// Part of a repair came, so the request was not in vain.
    pub(super) fn note_fragment(&mut self) {
        if let Some(waiting) = &mut self.waiting {
            waiting.silent = false;
        }
    }

    /// Extends the wait by the `time` for which a disk write has held the request back.
    pub(super) fn note_write(&mut self, time: Nanos) {
        if let Some(waiting) = &mut self.waiting
            && core::mem::take(&mut waiting.may_be_held)
        {
            waiting.until += time;
        }
    }

    /// Another process has asked for these instances. The first request for one of them waits for that answer.
    pub(super) fn overheard(&mut self, now: Nanos, instances: core::ops::Range<u64>) {
        if let Some(waiting) = &mut self.waiting
            && waiting.asked.is_none()
            && instances.contains(&waiting.frontier)
        {
            waiting.until = waiting.until.max(now + self.random.between(2 * MS, 4 * MS));
        }
    }

    /// Counts a request for the [pace](request_pace), except on loopback and in a crowd. A crowd reacts to cut-off
    /// answers through the [size](request_size) of its requests instead.
    pub(super) fn count_request(&mut self, now: Nanos, request: &[Range], out: &Outbox) {
        if !out.host().is_loopback && out.guest().is_crowded != Some(true) {
            self.pace.count_request(now, request.iter().map(|range| range.until - range.first).sum());
        }
    }

    /// Notes that the link's bandwidth limited a stream at this time, so that the link counts as narrow.
    pub(super) fn note_narrow(&mut self, at: Nanos) {
        self.request_size.note_narrow(at);
    }

    /// Gives up the present wait. The next step begins as if the gap were new.
    pub(super) fn stop_waiting(&mut self) {
        self.waiting = None;
    }

    /// Forgets what the answers have shown about the path, because the gap is closed or the source has changed.
    pub(super) fn forget_path(&mut self) {
        self.request_size.end();
    }

    /// Whether the last request has brought a repair.
    pub(super) fn was_served(&self) -> bool {
        self.highest > 0
    }

    /// Whether the last request only probed for a late answer.
    pub(super) fn is_probing(&self) -> bool {
        self.probed.is_some()
    }

    /// The end of the instances that may still come.
    pub(super) fn asked_until(&self) -> u64 {
        self.probed.max(self.waiting.and_then(|waiting| waiting.asked)).unwrap_or(0)
    }

    /// How long the network takes for a request and its answer, with its queues.
    pub(super) fn delay(&self) -> Nanos {
        self.delay
    }

    /// The shorter time from a request to its answer, among the last two.
    pub(super) fn least_wait(&self) -> Nanos {
        self.request_size.least_wait()
    }

    /// The time until which the link counts as narrow, which means that its bandwidth limits the answers.
    pub(super) fn narrow_until(&self) -> Nanos {
        self.request_size.narrow_until
    }

    /// How much longer than usual progress may take, because the answers to a crowd share one queue.
    pub(super) fn grace(&self) -> Nanos {
        self.request_size.grace
    }

    /// Returns the present wait if it has ended, so that a request is due. Otherwise begins or prolongs a wait.
    fn end_wait(&mut self, now: Nanos, gap: Range, is_lossy: bool, out: &Outbox) -> Option<Waiting> {
        let (frontier, flows) = (gap.first, core::mem::take(&mut self.flows));
        let Some(waiting) = &mut self.waiting else {
            self.wait(now, frontier, None, 0, 0);
            return None;
        };
        let answered = waiting.asked.is_some_and(|asked| frontier >= asked);
        if !answered || gap.until - frontier <= 16 {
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
                let pause = if out.host().is_loopback { 0 } else { self.request_size.pause(outstanding) };
                waiting.until = now + self.delay + pause + self.random.between(ANSWER.start, ANSWER.end);
            }
            if now < waiting.until {
                return None;
            }
        }
        if now < self.pace.next_at() {
            waiting.until = self.pace.next_at();
            return None;
        }
        Some(*waiting)
    }

    /// Returns the end of the request that follows the `ended` wait, and begins to wait for its answer.
    fn ask(
        &mut self,
        now: Nanos,
        gap: Range,
        ended: Waiting,
        bounds: RequestBounds,
        is_lossy: bool,
        out: &Outbox,
    ) -> u64 {
        let (frontier, known) = (gap.first, gap.until);
        let overdue = ended.asked.filter(|asked| frontier < *asked);
        let silences = if ended.silent && frontier == ended.frontier { ended.silences + 1 } else { 0 };
        let doublings = silences.saturating_sub(if is_lossy { LOSSY_SILENCES } else { 0 });
        let size = bounds.instances.min(self.end_answer(now, gap, overdue, out));
        let until = known.min(frontier + size).min(bounds.local_until.unwrap_or(u64::MAX));
        // Over a long or narrow path a late answer is likelier than a lost one, and a second copy is expensive.
        // So it takes a hole in the answer, or a probe that has overtaken it, to ask for all again.
        let has_hole = core::mem::take(&mut self.highest) > frontier;
        if has_hole {
            self.lossy_until = now + LOSSY_LIFE;
        }
        let is_lost = has_hole || self.probed == Some(frontier);
        let may_queue =
            !out.host().is_loopback && (now < self.narrow_until() || doublings >= SILENCES && until < known);
        let late = overdue.filter(|_| (self.delay > 0 || may_queue) && !is_lost);
        self.probed = late.map(|_| until.min(frontier + PROBE_PACKETS as u64));
        if let Some(asked) = overdue {
            self.extra_wait.repeat(frontier..asked);
        }
        self.wait(now, frontier, late.or(Some(until)), silences, doublings);
        self.probed.unwrap_or(until)
    }

    /// Judges the last answer, whose rest may be `overdue` up to an instance. Returns how many instances the path
    /// allows in the next request.
    fn end_answer(&mut self, now: Nanos, gap: Range, overdue: Option<u64>, out: &Outbox) -> u64 {
        let (frontier, has_link) = (gap.first, !out.host().is_loopback);
        let has_holes = self.highest > frontier;
        if let Some(asked) = overdue.filter(|_| self.probed.is_none() && has_link) {
            self.request_size.note_tail(now, asked.saturating_sub(self.highest.max(frontier)));
        }
        let is_partial = overdue.is_some() && self.probed.is_none_or(|until| frontier < until);
        if let Some(is_crowded) = out.guest().is_crowded.filter(|_| is_partial && has_link) {
            self.request_size.note_partial(now, has_holes, is_crowded, &mut self.extra_wait);
        }
        let partial = overdue.map(|_| PartialAnswer { repairs: self.request_size.repairs(), has_holes });
        let paced = self.pace.end_answer(now, partial, self.least_wait());
        paced.min(self.request_size.next_request(now, gap.until, out))
    }

    /// Whether the path loses packets at random. A crowd or a narrow link may leave holes too, and then more
    /// requests would only add to the queue.
    fn is_lossy(&self, now: Nanos, out: &Outbox) -> bool {
        now < self.lossy_until && now >= self.narrow_until() && out.guest().is_crowded != Some(true)
    }

    fn wait(&mut self, now: Nanos, frontier: u64, asked: Option<u64>, silences: u32, doublings: u32) {
        let until = match asked {
            None => now + self.delay / 4 + self.random.between(500 * US, 2 * MS),
            Some(_) => now + self.delay + (self.random.between(ANSWER.start, ANSWER.end) << doublings.min(6)),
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
pub(super) mod tests;
