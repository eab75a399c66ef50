//! From decided entries to values: lines for a reader of stdout, or a list for a program.

use super::digest::Digest;
use super::log_state::{LogState, UnfinishedValues, empty};
use super::output::LineOutput;
use super::succession;
use super::value_list::{Position, ValueList, ValueOrigin};
use crate::protocol::json_line;
use crate::protocol::safety::sessions::{self, EntryVerdict, Sessions};
use wire::{Batch, Entry, level};

/// How values are delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum ValueFormat {
    /// The bytes as they were sent, and a newline.
    #[default]
    Value,
    /// One JSON object per line: position, client, session, sequence, value.
    Json,
    /// Nothing is printed: the values are listed for a program, see [`Deliver::values`].
    List,
}

/// Joins the entries of each session, and cuts them into values.
pub struct Deliver {
    sessions: Sessions,
    digest: Digest,
    pub format: ValueFormat,
    /// Values before this position are not delivered. It names the log that is followed.
    pub from: Position,
    /// Those that are not at the end of the output.
    tails: UnfinishedValues,
    /// How many values of the present instance were delivered. Not counted where they need not be
    /// told apart.
    index: u32,
    /// For a program: what it has not taken yet.
    pub values: ValueList,
}

impl Deliver {
    /// `batch`: the most bytes that a batch has.
    pub fn new(format: ValueFormat, from: Position, batch: usize) -> Deliver {
        let lists = format == ValueFormat::List;
        Deliver {
            sessions: Sessions::default(),
            digest: Digest::default(),
            format,
            from,
            tails: UnfinishedValues::default(),
            index: 0,
            values: if lists { ValueList::with_room_for(batch) } else { ValueList::default() },
        }
    }

    #[inline]
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Of all instances so far, also those without a delivered value.
    #[inline]
    pub fn digest(&self) -> &Digest {
        &self.digest
    }

    /// The digest that the positions of the present instance carry. Release 0.10 refuses a longer position.
    #[inline]
    fn position_digest(&self) -> u64 {
        if self.sessions.level >= level::HISTORY { self.digest.value() } else { 0 }
    }

    /// The beginning of a client's unfinished value, unless that is at the end of the output.
    #[inline]
    pub fn unfinished(&self, client: u16) -> &[u8] {
        self.tails.get(client)
    }

    /// Goes on from a checkpoint.
    pub fn resume(&mut self, state: LogState) {
        (self.sessions, self.tails, self.digest) = (state.sessions, state.unfinished, state.digest);
    }

    /// What the log amounts to, if nothing was printed: see [`LogState`]. This forgets it.
    pub fn take_state(&mut self) -> LogState {
        let (sessions, unfinished) = (core::mem::take(&mut self.sessions), core::mem::take(&mut self.tails));
        LogState { sessions, unfinished, ..LogState::default() }
    }

    /// Applies one decided instance, and prints the values that it completes. `tail` is that of the
    /// batch, see [`sessions::entries`]. `held` is the memory in which the batch lies until the
    /// output is printed.
    pub fn instance(
        &mut self,
        instance: u64,
        batch: Batch<'_>,
        tail: usize,
        held: &[u8],
        output: &mut LineOutput,
    ) {
        self.index = 0;
        self.sessions.instance = instance;
        self.digest.instance(batch);
        for (entry, tail) in sessions::entries(batch, tail) {
            match self.sessions.apply(&entry, tail) {
                verdict if entry.is_migration() => {
                    succession::apply(&entry, verdict, &mut self.sessions, &mut self.tails);
                }
                EntryVerdict::Deliver { fresh } => {
                    if fresh {
                        self.forget(entry.client, held, output);
                    }
                    self.entry(instance, &entry, held, output);
                }
                EntryVerdict::Breaks => self.forget(entry.client, held, output),
                EntryVerdict::Expires { client } => self.forget(client, held, output),
                EntryVerdict::Duplicate
                | EntryVerdict::Control
                | EntryVerdict::Gap
                | EntryVerdict::Superseded
                | EntryVerdict::Ended
                | EntryVerdict::Checkpoint
                | EntryVerdict::Closed => {}
            }
        }
        if self.sessions.end.instance == instance && self.sessions.end.index > 0 {
            self.sessions.end.digest = self.position_digest();
        }
    }

    /// Takes the unfinished value back from an output that will be dropped.
    pub fn leave(&mut self, held: &[u8], output: &mut LineOutput) {
        output.take_unfinished(held, |owner, bytes| self.tails.of(owner).extend_from_slice(bytes));
    }

    /// Drops the unfinished value of a client whose session is over.
    fn forget(&mut self, client: u16, held: &[u8], output: &mut LineOutput) {
        if output.awaits(client) {
            output.take_unfinished(held, |_, _| {});
        }
        self.tails.forget(client);
    }

    fn entry(&mut self, instance: u64, entry: &Entry<'_>, held: &[u8], output: &mut LineOutput) {
        let whole = self.sessions.whole(entry);
        if instance < self.from.instance {
            let tail = self.tails.of(entry.client);
            if whole > 0 {
                empty(tail);
            }
            tail.extend_from_slice(&entry.bytes()[whole..]);
        } else if self.format == ValueFormat::Value && (instance, 0) >= (self.from.instance, self.from.index)
        {
            self.lines(entry, whole, held, output);
        } else {
            self.each(instance, entry, whole, held, output);
        }
    }

    /// Prints all values of an entry at once.
    fn lines(&mut self, entry: &Entry<'_>, whole: usize, held: &[u8], output: &mut LineOutput) {
        let (client, bytes) = (entry.client, entry.bytes());
        let tail = self.tails.of(client);
        if tail.is_empty() && output.continues(client) {
            output.append(client, bytes, whole, held);
        } else if whole == 0 {
            tail.extend_from_slice(bytes);
        } else {
            output.take_unfinished(held, |owner, bytes| {
                self.tails.of(owner).extend_from_slice(bytes);
            });
            let tail = self.tails.of(client);
            output.append(client, tail, 0, held);
            output.append(client, bytes, whole, held);
            empty(tail);
        }
    }

    /// Delivers value by value, with what belongs to each.
    fn each(&mut self, instance: u64, entry: &Entry<'_>, whole: usize, held: &[u8], output: &mut LineOutput) {
        let (session, digest) = (self.sessions.get(entry.client), self.position_digest());
        let mut sequence = session.values.wrapping_sub(entry.count().into());
        let tail = self.tails.of(entry.client);
        let mut values = entry.values();
        loop {
            let position = Position { log_id: self.from.log_id, instance, index: self.index, digest };
            let origin = ValueOrigin { position, client: entry.client, session: entry.incarnation, sequence };
            if self.format == ValueFormat::List && tail.is_empty() && position >= self.from {
                self.index += self.values.add_held(origin, values, held);
                break;
            }
            let Some(value) = values.next() else { break };
            self.index += 1;
            sequence = sequence.wrapping_add(1);
            if position >= self.from {
                match self.format {
                    ValueFormat::List => self.values.add_copy(origin, [tail, value]),
                    ValueFormat::Json if tail.is_empty() => {
                        output.print(|output| json_line::print(output, &origin, value))
                    }
                    ValueFormat::Json => {
                        tail.extend_from_slice(value);
                        output.print(|output| json_line::print(output, &origin, tail));
                    }
                    ValueFormat::Value => output.print(|output| {
                        output.extend_from_slice(tail);
                        output.extend_from_slice(value);
                        output.push(b'\n');
                    }),
                }
            }
            empty(tail);
        }
        tail.extend_from_slice(&entry.bytes()[whole..]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::EntryHeader;
    use zerocopy::IntoBytes;

    struct Learner {
        deliver: Deliver,
        output: LineOutput,
        /// All batches, one behind the other, with `'-'` between them where they are forgotten.
        held: Vec<u8>,
    }

    impl Learner {
        fn new(format: ValueFormat, from: Position) -> Learner {
            let held = Vec::with_capacity(1 << 20);
            Learner { deliver: Deliver::new(format, from, 0), output: LineOutput::default(), held }
        }

        /// What an instance with these entries prints.
        fn prints(&mut self, instance: u64, entries: &[(u16, u64, u64, &[u8])]) -> String {
            self.learns(instance, entries);
            let text = self.output.joined(&self.held);
            self.output.printed(&self.held);
            self.held.fill(b'-');
            String::from_utf8(text).unwrap()
        }

        fn learns(&mut self, instance: u64, entries: &[(u16, u64, u64, &[u8])]) {
            let begin = self.held.len();
            for &(client, incarnation, number, piece) in entries {
                let ends = memchr::memchr_iter(b'\n', piece).count() as u16;
                let header = EntryHeader {
                    ends: ends.into(),
                    ..EntryHeader::new(client, incarnation, number, piece.len())
                };
                self.held.extend_from_slice(header.as_bytes());
                self.held.extend_from_slice(piece);
            }
            let batch = Batch::parse(&self.held[begin..]).unwrap();
            let tail = sessions::last_tail(batch);
            self.deliver.instance(instance, batch, tail, &self.held, &mut self.output);
        }
    }

    #[test]
    fn values_that_straddle_entries_come_out_whole_where_they_end() {
        let mut learner = Learner::new(ValueFormat::Value, Position::START);
        assert_eq!(learner.prints(0, &[(1, 5, 0, b"one\ntw")]), "one\n");
        assert_eq!(learner.prints(1, &[(2, 5, 0, b"other\n"), (1, 5, 1, b"o")]), "other\n");
        assert_eq!(learner.prints(2, &[(1, 5, 2, b"\n\nthree\nfo")]), "two\n\nthree\n");
        assert_eq!(learner.prints(3, &[(1, 6, 0, b"new life\n")]), "new life\n", "half a value is no value");
    }

    #[test]
    fn values_of_clients_that_come_mixed_are_printed_as_each_ends() {
        let mut learner = Learner::new(ValueFormat::Value, Position::START);
        assert_eq!(learner.prints(0, &[(1, 5, 0, b"one "), (2, 5, 0, b"two "), (3, 5, 0, b"three ")]), "");
        assert_eq!(learner.prints(1, &[(2, 5, 1, b"goes on\nand "), (1, 5, 1, b"too, ")]), "two goes on\n");
        assert_eq!(
            learner.prints(2, &[(1, 5, 2, b"and ends\n"), (3, 5, 1, b"ends\n")]),
            "one too, and ends\nthree ends\n"
        );
        assert_eq!(learner.prints(3, &[(2, 5, 2, b"ends\n")]), "and ends\n");
    }

    #[test]
    fn what_is_unfinished_stays_when_the_rest_is_printed_and_goes_with_its_session() {
        let mut learner = Learner::new(ValueFormat::Value, Position::START);
        for number in 0..4 {
            learner.learns(number, &[(1, 5, number, b"begin\nan")]);
            assert!(learner.output.awaits(1));
        }
        assert_eq!(learner.prints(4, &[]), "begin\nanbegin\nanbegin\nanbegin\n");
        assert_eq!(learner.prints(5, &[(2, 5, 0, b"two\nlost")]), "two\n");
        assert_eq!(learner.prints(6, &[(2, 6, 0, b"again\n")]), "again\n", "half a value is no value");
        assert_eq!(learner.prints(7, &[(1, 5, 4, b"end\n")]), "anend\n");
        assert!(learner.output.is_empty());
    }

    #[test]
    fn the_log_before_from_is_read_but_not_printed() {
        let mut learner = Learner::new(ValueFormat::Value, Position { instance: 1, ..Position::START });
        assert_eq!(learner.prints(0, &[(1, 5, 0, b"one\ntw")]), "");
        assert_eq!(learner.prints(1, &[(1, 5, 0, b"one\ntw"), (1, 5, 1, b"o\n")]), "two\n");
    }

    #[test]
    fn json_tells_where_each_value_comes_from_and_keeps_any_bytes() {
        let mut learner = Learner::new(ValueFormat::Json, Position::START);
        let head = |position, session, sequence| {
            format!(
                "{{\"position\":\"00000000.{position}\",\"client\":1,\"session\":\"000000000000000{session}\",\"sequence\":{sequence},"
            )
        };
        assert_eq!(
            learner.prints(3, &[(1, 5, 0, b"a\"b\\\x01\tc\n\xff\xfe\npart")]),
            head("3.0", 5, 0)
                + "\"value\":\"a\\\"b\\\\\\u0001\\tc\",\"instance\":3}\n"
                + &head("3.1", 5, 1)
                + "\"bytes\":\"fffe\",\"instance\":3}\n"
        );
        assert_eq!(
            learner.prints(4, &[(1, 5, 1, b"ial\nrest")]),
            head("4.0", 5, 2) + "\"value\":\"partial\",\"instance\":4}\n"
        );
        // A later session goes on counting.
        assert_eq!(
            learner.prints(5, &[(1, 6, 0, b"again\n")]),
            head("5.0", 6, 3) + "\"value\":\"again\",\"instance\":5}\n"
        );
    }

    #[test]
    fn a_position_within_an_instance_leaves_out_what_comes_before_it() {
        for format in [ValueFormat::Value, ValueFormat::Json, ValueFormat::List] {
            let from = Position::new(0, 1, 2);
            let mut learner = Learner::new(format, from);
            learner.prints(0, &[(1, 5, 0, b"zero\nbe")]);
            let printed = learner.prints(1, &[(1, 5, 1, b"gun\none\ntw"), (2, 5, 0, b"two\nthree\n")]);
            match format {
                ValueFormat::Value => assert_eq!(printed, "two\nthree\n"),
                ValueFormat::Json => assert_eq!(printed.matches("\"client\":2").count(), 2),
                ValueFormat::List => {
                    let mut cursor = Default::default();
                    let values =
                        core::iter::from_fn(|| learner.deliver.values.next(&mut cursor, &learner.held));
                    let values: Vec<_> = values
                        .map(|(origin, value)| (origin.position, origin.sequence, value.len()))
                        .collect();
                    assert_eq!(values, [(from, 0, 3), (from.next(), 1, 5)]);
                }
            }
        }
    }
}
