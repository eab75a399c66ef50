//! Finds the values that a retried post has submitted before.
//!
//! Each checkpoint of the log counts the values of every client. So a search bisects the checkpoints, and reads
//! only the stretch with its values. Its cost hardly depends on the length of the log.

use crate::event::Decision;
use crate::feed::{Feed, TICK, open_learner};
use crate::history::Headway;
use crate::limits::HISTORY_LEARNERS;
use crate::{Problem, lock};
use paxos_broadcast::{Error, Learner, Position};
use paxos_core::limits::CHECKPOINT_INTERVAL;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// The newest searches whose result no request has taken. A search outlives its request, because it may need
/// longer on a narrow link, and a retry that began it anew would never end.
#[derive(Default)]
pub struct Searches(Mutex<VecDeque<(WantedValues, watch::Receiver<Option<SearchResult>>)>>);

/// `None`: the acceptors have trimmed some of the values.
type SearchResult = Result<Option<Vec<Decision>>, Problem>;

#[derive(Clone, PartialEq)]
struct WantedValues {
    client: u16,
    sequences: Range<u64>,
}

struct Search<'a> {
    feed: &'a Feed,
    wanted: WantedValues,
    /// The first of the values lies before this position.
    until: Position,
    result: &'a watch::Sender<Option<SearchResult>>,
}

/// A learner of a search.
struct LogProbe {
    learner: Learner,
    headway: Headway,
}

/// Finds the decided values of a client that have these sequence numbers.
pub async fn find_decisions(
    feed: &Arc<Feed>,
    client: u16,
    sequences: Range<u64>,
    deadline: Instant,
) -> SearchResult {
    let count = (sequences.end - sequences.start) as usize;
    let mut recent = lock(&feed.recent).decisions_of(client, &sequences);
    if recent.len() < count {
        let ask = || timeout_at(deadline, feed.ask_about(client));
        while ask().await.map_err(|_| Error::TimedOut)??.values < sequences.end {}
        recent = lock(&feed.recent).decisions_of(client, &sequences);
    }
    if recent.len() == count {
        return Ok(Some(recent));
    }
    let wanted = WantedValues { client, sequences };
    let mut search = match feed.searches.find(&wanted) {
        Some(search) => search,
        None => start(feed, wanted.clone()).await?,
    };
    let Ok(result) = timeout_at(deadline, search.wait_for(Option::is_some)).await else {
        return Err(Problem::unavailable(
            "this sequence number is used, and the gateway is still searching the log for its value; retry, or \
             get the next number from `POST /v1/producers/ID` for a new value",
        ));
    };
    lock(&feed.searches.0).retain(|(other, _)| *other != wanted);
    result.ok().and_then(|result| result.clone()).unwrap_or_else(|| Err(Error::TimedOut.into()))
}

impl Searches {
    /// A new learner of the gateway may find another history, in which the results are wrong.
    pub fn clear(&self) {
        lock(&self.0).clear();
    }

    fn find(&self, wanted: &WantedValues) -> Option<watch::Receiver<Option<SearchResult>>> {
        lock(&self.0).iter().find(|(other, _)| other == wanted).map(|(_, search)| search.clone())
    }
}

async fn start(
    feed: &Arc<Feed>,
    wanted: WantedValues,
) -> Result<watch::Receiver<Option<SearchResult>>, Problem> {
    let until = {
        let recent = lock(&feed.recent);
        let end = recent.before_last(0).ok_or(Error::TimedOut)?;
        recent.before_last(usize::MAX).filter(|begin| begin.log_id == end.log_id).unwrap_or(end)
    };
    let (permit, feed) = (feed.reserve_learner().await?, Arc::clone(feed));
    let (result, search) = watch::channel(None);
    {
        let mut searches = lock(&feed.searches.0);
        searches.push_front((wanted.clone(), search.clone()));
        searches.truncate(HISTORY_LEARNERS);
    }
    tokio::task::spawn_blocking(move || {
        let found = match (Search { feed: &feed, wanted, until, result: &result }).run() {
            Err(Error::Trimmed { .. }) => Ok(None),
            found => found.map_err(Problem::from),
        };
        result.send_replace(Some(found));
        drop(permit);
    });
    Ok(search)
}

impl Search<'_> {
    fn run(&self) -> Result<Option<Vec<Decision>>, Error> {
        let Range { start, end } = self.wanted.sequences;
        let mut last_trimmed = 0;
        let checkpoint = find_last(self.until.instance / CHECKPOINT_INTERVAL + 1, |checkpoint| {
            match self.open(Some(checkpoint)).and_then(|mut probe| self.advance(&mut probe)) {
                Ok((next_sequence, _)) => Ok(next_sequence <= start),
                Err(Error::Trimmed { .. }) => {
                    last_trimmed = checkpoint;
                    Ok(true)
                }
                Err(error) => Err(error),
            }
        })?;
        let mut probe = self.open(Some(checkpoint).filter(|checkpoint| *checkpoint > last_trimmed))?;
        let mut found = Vec::new();
        while let missing = start + found.len() as u64
            && missing < end
        {
            match self.advance(&mut probe)? {
                (sequence, _) if sequence > missing => return Ok(None),
                (sequence, decision) => found.extend(decision.filter(|_| sequence == missing)),
            }
        }
        Ok(Some(found))
    }

    /// Opens a learner at the checkpoint with this number, or at the oldest value.
    fn open(&self, checkpoint: Option<u64>) -> Result<LogProbe, Error> {
        let from = checkpoint.map(|number| Position::new(self.until.log_id, number * CHECKPOINT_INTERVAL, 0));
        Ok(LogProbe { learner: open_learner(&self.feed.config(), from)?, headway: Headway::new() })
    }

    /// Reads on until it knows the sequence number of the client's next value. Also returns that value, if
    /// it has come to it.
    fn advance(&self, probe: &mut LogProbe) -> Result<(u64, Option<Decision>), Error> {
        let LogProbe { learner, headway } = probe;
        while learner.has_values()
            || !(headway.has_ceased(learner)
                || self.result.is_closed()
                || self.feed.must_stop.load(Ordering::Relaxed))
        {
            let is_counted = match learner.receive(TICK) {
                // The values lie in a log that this cluster does not have.
                Ok(value) if value.position.log_id != self.until.log_id => {
                    return Err(Error::Trimmed { kept_from: 0 });
                }
                Ok(value) if value.client == self.wanted.client => {
                    return Ok((value.sequence, Some(Decision::of(&value))));
                }
                Ok(_) => !learner.has_values(),
                Err(Error::TimedOut) => learner.position().is_some_and(|at| at != Position::START),
                Err(error) => return Err(error),
            };
            if is_counted && let Some((_, count)) = learner.client_progress(self.wanted.client) {
                return Ok((count, None));
            }
        }
        Err(Error::TimedOut)
    }
}

/// Returns the last number below `end` that passes a test, or else 0. Those that pass come before all others.
/// The steps begin short, because a retry is usually about a young value.
fn find_last<E>(end: u64, mut passes: impl FnMut(u64) -> Result<bool, E>) -> Result<u64, E> {
    let (mut low, mut high, mut step) = (0, end, 1);
    while high - low > 1 {
        let number = high.saturating_sub(step).max(low.midpoint(high));
        if passes(number)? {
            low = number;
        } else {
            (high, step) = (number, step.saturating_mul(2));
        }
    }
    Ok(low)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_probes_grows_with_the_logarithm_of_the_distance_from_the_end() {
        for end in [1, 2, 3, 100, 1 << 40] {
            for last in [0, end / 3].into_iter().chain(end.max(100) - 100..end) {
                let mut probes = 0;
                let found = find_last(end, |number| {
                    assert!((1..end).contains(&number));
                    probes += 1;
                    Ok::<_, ()>(number <= last)
                });
                assert_eq!(found, Ok(last));
                assert!(probes <= 2 * (end - last).ilog2() + 1, "{probes} probes for {last} of {end}");
            }
        }
    }
}
