//! `--resume`: checks that the skipped lines are the ones that earlier runs got decided.
//!
//! Usually the log has their digest. It has none at protocol level 1, or after a run without
//! `--resume`. Then the lines are compared with the client's values in the kept log.

use super::super::error::{CommandError, ExitStatus};
use super::super::log_reader::{LogReader, spare_id};
use paxos_core::protocol::client::{Client, InputHasher};
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::ValueCursor;
use paxos_engine::conf::Conf;
use paxos_engine::reactor::ReactorOwner;
use paxos_engine::text::{counted, grouped};
use std::hash::Hasher;
use std::ops::Range;
use std::thread::{self, JoinHandle};

/// Finds out what the earlier runs have got decided.
pub struct DecidedLookup {
    conf: Conf,
    id: u16,
    /// The user vouches for lines that cannot be compared.
    trusts_input: bool,
    reader: Option<JoinHandle<Result<InputCheck, CommandError>>>,
}

impl DecidedLookup {
    pub fn new(conf: &Conf, id: u16, trusts_input: bool) -> DecidedLookup {
        DecidedLookup { conf: conf.clone(), id, trusts_input, reader: None }
    }

    /// Call it in every turn, until it returns the check that the input must pass.
    pub fn poll(&mut self, client: &mut Client) -> Option<Result<InputCheck, CommandError>> {
        let point = client.resume_point()?;
        if let Some(digest) = point.digest.or((point.values == 0).then(|| InputHasher::oneshot(b""))) {
            return Some(Ok(InputCheck::new(0..point.values, digest)));
        }
        self.reader.get_or_insert_with(|| {
            let (conf, id) = (self.conf.clone(), self.id);
            thread::spawn(move || read_log(&conf, id, point.values))
        });
        let reader = self.reader.take_if(|reader| reader.is_finished())?;
        let check = reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        // Values that were stored at level 1 have no digest, whatever their client did.
        Some(check.and_then(|check| check.accept_coverage(self.trusts_input || point.predates_digests)))
    }
}

/// Hashes those of a client's first `count` values that the acceptors still keep.
fn read_log(conf: &Conf, client: u16, count: u64) -> Result<InputCheck, CommandError> {
    log::info!(
        target: "paxos",
        "the log has no digest of the earlier input, so the client reads the log to compare the lines"
    );
    let learner = |setup| Learner::new(setup, ValueFormat::List, None);
    let mut reader = LogReader::open(conf, spare_id(), ReactorOwner::Embedder, learner)?;
    reader.follows_migration = true;
    let (mut first, mut hasher) = (count, InputHasher::default());
    while reader.learner().session(client).values < count {
        reader.turn()?;
        let ((values, held), mut cursor) = (reader.learner().values(), ValueCursor::default());
        while let Some((origin, value)) = values.next(&mut cursor, held) {
            if origin.client == client {
                first = first.min(origin.sequence);
                hasher.write(value);
                hasher.write(b"\n");
            }
        }
        reader.learner_mut().clear_values();
    }
    Ok(InputCheck::new(first..count, hasher.finish()))
}

/// Compares the skipped lines with a digest.
pub struct InputCheck {
    /// The lines that the digest covers. The skipped lines end with them.
    pub lines: Range<u64>,
    digest: u64,
    seen: u64,
    covered: InputHasher,
    all: InputHasher,
}

impl InputCheck {
    fn new(lines: Range<u64>, digest: u64) -> InputCheck {
        InputCheck { lines, digest, seen: 0, covered: InputHasher::default(), all: InputHasher::default() }
    }

    /// Refuses a check that would compare no line at all. Where the latest lines match at their places,
    /// the input is the earlier one, or an edited copy of it.
    fn accept_coverage(self, trusts_input: bool) -> Result<InputCheck, CommandError> {
        const CAUSE: &str = "the log is trimmed, and has digests only of runs with --resume";
        let unverified = counted(self.lines.start, "line", "lines");
        if self.lines.is_empty() && !trusts_input {
            let sentence = format!(
                "--resume: the log holds {unverified} from earlier runs of this client, and none can be \
                 compared with this input: {CAUSE}. Nothing was submitted. Add --trust-input if this is \
                 the original input, or give new input a client id of its own"
            );
            return Err(CommandError { status: ExitStatus::Trimmed, sentence });
        }
        if self.lines.start > 0 {
            log::warn!(target: "paxos", "skipping the first {unverified} without comparing them: {CAUSE}");
        }
        Ok(self)
    }

    /// Takes the next whole lines.
    pub fn skip(&mut self, bytes: &[u8]) {
        let ends = || memchr::memchr_iter(b'\n', bytes);
        let uncovered = ends().zip(self.seen..self.lines.start).last().map_or(0, |(at, _)| at + 1);
        self.covered.write(&bytes[uncovered..]);
        self.all.write(bytes);
        self.seen += ends().count() as u64;
    }

    pub fn is_complete(&self) -> bool {
        self.seen == self.lines.end
    }

    /// Returns the hash of all skipped lines, if they are the right ones.
    pub fn finish(self) -> Result<InputHasher, CommandError> {
        let problem = match self.is_complete() {
            true if self.covered.finish() == self.digest => return Ok(self.all),
            true => "begins with other lines".into(),
            false => format!("has only {}", grouped(self.seen)),
        };
        let sentence = format!(
            "--resume: the log holds {} from earlier runs of this client, but this input {problem}. \
             Nothing was submitted. Resume with the original input, or give new input a client id of its \
             own",
            counted(self.lines.end, "line", "lines")
        );
        Err(CommandError { status: ExitStatus::OrderOver, sentence })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_trimmed_log_the_kept_lines_and_the_count_are_checked() {
        let check = |chunks: &[&str]| {
            let mut check = InputCheck::new(2..4, InputHasher::oneshot(b"c\nd\n"));
            chunks.iter().for_each(|chunk| check.skip(chunk.as_bytes()));
            check.finish().ok().map(|hasher| hasher.finish())
        };
        assert_eq!(check(&["a\n", "b\nc\n", "d\n"]), Some(InputHasher::oneshot(b"a\nb\nc\nd\n")));
        assert_eq!(check(&["a\nb\nx\nd\n"]), None);
        assert_eq!(check(&["c\nd\n"]), None);
    }
}
