//! The log in memory. If it is durable, a thread writes all that has queued up, and syncs once.

use crate::Types;
use member::LogFile;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{LogState, RaftLogReader};
use std::collections::VecDeque;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::{io, thread};
use tokio::sync::oneshot;

#[derive(Clone)]
pub struct Log {
    state: Arc<Mutex<State>>,
    journal: Option<mpsc::Sender<Write>>,
}

#[derive(Default)]
struct State {
    vote: Option<VoteOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    entries: VecDeque<EntryOf<Types>>,
}

enum Write {
    Entries(Vec<EntryOf<Types>>, IOFlushed<Types>),
    Vote(VoteOf<Types>, oneshot::Sender<()>),
}

impl State {
    /// How many of the entries have a lower index.
    fn count_below(&self, index: u64) -> usize {
        let first = self.entries.front().map_or(0, |entry| entry.log_id.index);
        (index.saturating_sub(first) as usize).min(self.entries.len())
    }
}

impl Log {
    pub fn new(file: Option<LogFile>) -> Log {
        let journal = file.map(|file| {
            let (journal, writes) = mpsc::channel();
            thread::spawn(move || write_all(file, &writes).expect("the disk works"));
            journal
        });
        Log { state: Arc::default(), journal }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }
}

fn write_all(mut file: LogFile, writes: &mpsc::Receiver<Write>) -> anyhow::Result<()> {
    let mut bytes = Vec::new();
    while let Ok(first) = writes.recv() {
        let group: Vec<Write> = [first].into_iter().chain(writes.try_iter()).collect();
        bytes.clear();
        for write in &group {
            match write {
                Write::Entries(entries, _) => postcard::to_extend(entries, &mut bytes)?,
                Write::Vote(vote, _) => postcard::to_extend(vote, &mut bytes)?,
            };
        }
        file.append(&bytes)?;
        for write in group {
            match write {
                Write::Entries(_, flushed) => flushed.io_completed(Ok(())),
                Write::Vote(_, saved) => drop(saved.send(())),
            }
        }
    }
    Ok(())
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64>>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let state = self.state();
        let start = match range.start_bound() {
            Bound::Included(index) => state.count_below(*index),
            Bound::Excluded(index) => state.count_below(index + 1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => state.count_below(index + 1),
            Bound::Excluded(index) => state.count_below(*index),
            Bound::Unbounded => state.entries.len(),
        };
        Ok(state.entries.range(start..end.max(start)).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.state().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let state = self.state();
        let last_log_id = state.entries.back().map(|entry| entry.log_id).or(state.purged);
        Ok(LogState { last_purged_log_id: state.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.state().vote = Some(*vote);
        let Some(journal) = &self.journal else { return Ok(()) };
        let (saved, is_saved) = oneshot::channel();
        journal.send(Write::Vote(*vote, saved)).map_err(|_| io::ErrorKind::BrokenPipe)?;
        is_saved.await.map_err(io::Error::other)
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>>,
    {
        let Some(journal) = &self.journal else {
            self.state().entries.extend(entries);
            flushed.io_completed(Ok(()));
            return Ok(());
        };
        let entries: Vec<EntryOf<Types>> = entries.into_iter().collect();
        self.state().entries.extend(entries.iter().cloned());
        journal.send(Write::Entries(entries, flushed)).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let mut state = self.state();
        let kept = last.map_or(0, |last| state.count_below(last.index + 1));
        state.entries.truncate(kept);
        Ok(())
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        let mut state = self.state();
        let purged = state.count_below(last.index + 1);
        state.entries.drain(..purged);
        state.purged = Some(last);
        Ok(())
    }
}
