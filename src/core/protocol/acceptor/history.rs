//! How an acceptor sends old instances to those who ask for them: some in each turn.

use super::super::outbox::{Outbox, To};
use super::super::safety::acceptor_state::AcceptorState;
use super::SCAN;
use crate::journal::OldBatches;
use crate::limits::{FETCH_BURST, FETCH_BURST_DURABLE, FETCH_JOBS, READ_INSTANCES};
use core::net::SocketAddr;
use wire::{Fetch, RANGES_MAX, Range, RangeRecord};

/// Instances that somebody asked for.
#[derive(Clone, Debug)]
struct Job {
    to: SocketAddr,
    /// Everything that was accepted, or only what is known decided.
    undecided: bool,
    ranges: heapless::Vec<Range, RANGES_MAX>,
    /// The first instance that was asked for, until the asker is told where it can begin instead. That
    /// comes behind the first repairs, so that it takes no space from them.
    first: Option<u64>,
}

#[derive(Default)]
pub(super) struct History {
    jobs: heapless::Deque<Job, FETCH_JOBS>,
}

impl History {
    /// Somebody asks. A request that repeats a part of its earlier one replaces that one. A stream has
    /// several requests in flight, which name other instances.
    pub(super) fn ask(&mut self, fetch: &Fetch, ranges: &[RangeRecord]) {
        let first = RangeRecord::all(ranges).next().map(|range| range.first);
        let job = Job {
            to: fetch.to(),
            undecided: !fetch.ballot.get().is_zero(),
            ranges: RangeRecord::all(ranges).take(RANGES_MAX).collect(),
            first,
        };
        let same = |other: &&mut Job| (other.to, other.undecided) == (job.to, job.undecided);
        if let Some(earlier) = self.jobs.iter_mut().find(same) {
            let overlaps =
                |new: &Range| earlier.ranges.iter().any(|old| new.first < old.until && old.first < new.until);
            if job.undecided
                || job.ranges.iter().any(overlaps)
                || earlier.ranges.extend_from_slice(&job.ranges).is_err()
            {
                *earlier = job;
            } else {
                earlier.first = earlier.first.into_iter().chain(first).min();
            }
        } else {
            let _ = self.jobs.push_back(job); // when full: it will be asked again
        }
    }

    pub(super) fn clear(&mut self) {
        self.jobs.clear();
    }

    /// Sends some of what was asked for.
    pub(super) fn send(&mut self, state: &AcceptorState, out: &mut Outbox) {
        let Some(mut job) = self.jobs.pop_front() else { return };
        let burst = if out.is_durable() { FETCH_BURST_DURABLE } else { FETCH_BURST };
        let (first_packet, mut looked) = (out.sequence(), 0);
        while let Some(range) = job.ranges.first_mut() {
            range.first = range.first.max(state.store().kept_from());
            if range.is_empty() || range.first >= state.store().top() {
                job.ranges.remove(0);
                continue;
            }
            if out.sequence() - first_packet >= burst || looked >= SCAN || out.room() < 64 {
                break;
            }
            if range.first < state.store().held_from() {
                let until = range.until.min(state.store().held_from());
                out.read_journal(Range::new(range.first, until.min(range.first + READ_INSTANCES)));
                let _ = self.jobs.push_front(job); // there is room: it came from there
                return;
            }
            let instance = range.first;
            range.first += 1;
            looked += 1;
            if let Some(copy) = state.copy(instance).filter(|copy| copy.is_decided() || job.undecided) {
                copy.send(To::Peer(job.to), out);
            }
        }
        self.put_back(state, job, out);
    }

    /// Sends what was read from the disk for the first job, if that is what it waits for.
    pub(super) fn send_old(&mut self, state: &AcceptorState, old: &OldBatches, out: &mut Outbox) {
        let waits = |job: &&Job| job.ranges.first().is_some_and(|range| range.first == old.range().first);
        if self.jobs.front().filter(waits).is_none() {
            return;
        }
        let Some(mut job) = self.jobs.pop_front() else { return };
        let range = &mut job.ranges[0];
        while range.first < old.range().until && out.room() >= 64 {
            if let Some(copy) = state.old_copy(range.first, old) {
                copy.send(To::Peer(job.to), out);
            }
            range.first += 1;
        }
        self.put_back(state, job, out);
    }

    /// The rest of a job follows after the others.
    fn put_back(&mut self, state: &AcceptorState, mut job: Job, out: &mut Outbox) {
        if let Some(checkpoint) = job.first.take().and_then(|first| state.checkpoint(first)) {
            out.send(To::Peer(job.to), &checkpoint, &[]);
        }
        if job.ranges.iter().any(|range| !range.is_empty()) {
            let _ = self.jobs.push_back(job); // there is room: it came from there
        }
        if !self.jobs.is_empty() {
            out.again();
        }
    }
}
