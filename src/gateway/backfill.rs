//! Fills the recent values after a start, so that returning readers need no learners of their own.
//!
//! The gateway of a node takes them from that node's acceptor, as far as it has them.

use crate::event::Event;
use crate::feed::{Feed, open_learner};
use crate::limits::{BACKFILL, RECENT};
use crate::lock;
use crate::search::scan;
use paxos_broadcast::internal::SharedNode;
use paxos_broadcast::internal::program_log as log;
use paxos_broadcast::{Error, Position};
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::time::Instant;

/// Instances of the first step. They usually follow the latest checkpoint, which makes them quick to read.
const FIRST_SPAN: u64 = 256;

/// Works backwards from `end`. If that fails, older values are still read from the log on request.
pub fn run(feed: &Feed, end: Position, node: Option<&SharedNode>) {
    if let Err(error) = fill(feed, end, node) {
        log::debug!(target: "paxos", "the gateway has not fetched all recent values: {error}");
    }
    lock(&feed.recent).is_filling = false;
    feed.changes.send_replace(());
}

fn fill(feed: &Feed, end: Position, node: Option<&SharedNode>) -> Result<(), Error> {
    let deadline = Instant::now() + BACKFILL;
    let (mut until, mut span) = (end, FIRST_SPAN);
    while until != Position::START {
        let from = match until.instance.saturating_sub(span) {
            0 => Position::START,
            instance => Position::new(until.log_id, instance, 0),
        };
        match fetch(feed, node, (Some(from), until), deadline) {
            Err(Error::Trimmed { .. }) => return fetch(feed, node, (None, until), deadline),
            fetched => fetched?,
        }
        let Some(room) = lock(&feed.recent).room_before(from) else { break };
        // Each step skims the log from a checkpoint on, so the next one aims at twice the remaining room.
        let instance_size = ((RECENT - room) as u64 / (end.instance - from.instance).max(1)).max(1);
        (until, span) = (from, FIRST_SPAN.max(2 * room as u64 / instance_size));
    }
    Ok(())
}

/// Adds the newest values of this stretch for which there is room.
fn fetch(
    feed: &Feed,
    node: Option<&SharedNode>,
    (from, until): (Option<Position>, Position),
    deadline: Instant,
) -> Result<(), Error> {
    let mut learner = open_learner(&feed.config(), from)?;
    node.into_iter().for_each(|node| node.lend_log(&mut learner));
    let room = || lock(&feed.recent).room_before(until);
    let (mut events, mut bytes, mut begin, most) = (VecDeque::new(), 0, from, room().unwrap_or(0));
    let is_wanted = || Instant::now() < deadline && room().is_some();
    scan(feed, learner, until, is_wanted, |value, checksum| {
        let event = Event::of(value, checksum);
        begin.get_or_insert(value.position);
        bytes += event.size();
        events.push_back(event);
        while bytes > most
            && let Some(oldest) = events.pop_front()
        {
            (bytes, begin) = (bytes - oldest.size(), Some(oldest.decision.position.next()));
        }
        ControlFlow::Continue(())
    })?;
    lock(&feed.recent).prepend(begin.unwrap_or(until)..until, events);
    feed.changes.send_replace(());
    Ok(())
}
