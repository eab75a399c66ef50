//! From the lines of stdin to the client.

use super::super::error::CommandError;
use super::resume::{DecidedLookup, InputCheck};
use paxos_core::protocol::client::Client;
use paxos_engine::poller::Poller;
use paxos_engine::reactor::Reactor;
use paxos_engine::stdio::stdin::{self, Chunk, Stdin, StdinInput};
use paxos_engine::text::counted;
use std::io;
use std::sync::Arc;

pub struct StdinValues {
    /// `None` until it is known how many lines to leave out.
    lines: Option<Stdin>,
    /// The two stages of `--resume`, and why it has failed.
    lookup: Option<DecidedLookup>,
    check: Option<InputCheck>,
    pub refusal: Option<CommandError>,
    rate: Option<u32>,
    poller: Arc<Poller>,
    /// Lines that are left out, because earlier starts of this client have got them decided.
    skipped: u64,
    /// The lines that the client is taking, and how many bytes of them it has.
    chunk: Chunk,
    taken: usize,
    pub ended: bool,
    /// How many lines were too long.
    pub refused: u64,
    /// Why stdin could not be read to its end.
    pub error: Option<std::io::Error>,
}

impl StdinValues {
    /// `rate`: the most values per second. `lookup`: leaves out the lines that earlier starts of this
    /// client have got decided.
    pub fn open(rate: Option<u32>, lookup: Option<DecidedLookup>, reactor: &Reactor) -> StdinValues {
        StdinValues {
            lines: None,
            lookup,
            check: None,
            refusal: None,
            rate,
            poller: reactor.poller(),
            skipped: 0,
            chunk: Chunk::default(),
            taken: 0,
            ended: false,
            refused: 0,
            error: None,
        }
    }

    /// Gives the client as many values as it can take. `say` tells the user of lines that are
    /// refused.
    pub fn feed(&mut self, client: &mut Client, say: impl Fn(&str)) {
        if self.refusal.is_none() {
            self.refusal = self.try_feed(client, say).err();
        }
    }

    /// Lines of stdin that are known to be decided. Skipped ones count once they are verified.
    pub fn decided(&self, client: &Client) -> u64 {
        if self.check.is_some() || self.refusal.is_some() {
            0
        } else {
            self.skipped + client.progress().decided
        }
    }

    fn try_feed(&mut self, client: &mut Client, say: impl Fn(&str)) -> Result<(), CommandError> {
        if let Some(lookup) = &mut self.lookup {
            let Some(check) = lookup.poll(client).transpose()? else { return Ok(()) };
            let former = check.lines.end;
            log::info!(
                target: "paxos",
                "the log already holds {} from earlier runs of this client",
                counted(former, "line", "lines")
            );
            (self.skipped, self.check, self.lookup) = (former, Some(check), None);
        }
        let lines = self.lines.get_or_insert_with(|| {
            stdin::start(io::stdin(), self.rate, self.skipped, Arc::clone(&self.poller))
        });
        loop {
            if let Some(check) = self.check.take_if(|check| check.is_complete() || self.ended) {
                client.resume(check.finish()?);
            }
            if self.taken < self.chunk.len() {
                self.taken += client.offer(&self.chunk[self.taken..]);
                if self.taken < self.chunk.len() {
                    return Ok(());
                }
                lines.give_back(std::mem::take(&mut self.chunk));
            }
            match lines.take() {
                None => return Ok(()),
                Some(StdinInput::Skipped(chunk)) => {
                    self.check.as_mut().expect("lines are skipped only for a check").skip(&chunk);
                    lines.give_back(chunk);
                }
                Some(StdinInput::Lines(chunk)) => (self.chunk, self.taken) = (chunk, 0),
                Some(StdinInput::TooLong { skip }) => {
                    self.refused += 1;
                    let line = self.skipped - skip + client.progress().offered + self.refused;
                    say(&format!(
                        "line {line}: refused, longer than 1 MiB (1,048,576 bytes); the client continues \
                         with the next line"
                    ));
                }
                Some(StdinInput::End(result)) => {
                    self.error = result.err();
                    self.ended = true;
                    client.end();
                }
            }
        }
    }

    /// Values that were read and are not decided, including those that the client could not take
    /// yet.
    pub fn undecided(&self, client: &Client) -> u64 {
        let progress = client.progress();
        let waiting = &self.chunk[self.taken.min(self.chunk.len())..];
        progress.offered - progress.decided + memchr::memchr_iter(b'\n', waiting).count() as u64
    }
}
