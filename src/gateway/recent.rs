//! The newest values, which all live readers share, and a reader's place in the order.

use crate::event::{Decision, Event, Format};
use crate::limits::{CHUNK, RECENT};
use paxos_broadcast::Position;
use std::collections::VecDeque;
use std::ops::Range;

/// A restart skips this many numbers. That voids those that readers hold, and leaves room for older values.
const GAP: u64 = RECENT as u64;

/// What a reader gets next.
#[derive(Clone, Copy, Debug)]
pub struct Cursor {
    /// `None`: the oldest value that the acceptors keep.
    pub from: Option<Position>,
    /// How many more values it wants.
    pub left: u64,
    /// It wants no value from this position on.
    pub until: Option<Position>,
    pub format: Format,
    /// At level 6, the position of its last value and the checksum of that batch.
    pub seen: Option<(Position, u64)>,
    /// The first line of each batch tells the checksum.
    pub gets_checksums: bool,
    /// The value that it has received in part, and how many bytes of its text.
    partial: Option<(Position, usize)>,
    /// Which of the recent values is next. This carries a reader across a migration, after which
    /// positions do not compare.
    number: Option<u64>,
}

/// A value as a reader gets it.
#[derive(Clone, Copy)]
pub struct ValueText<'a> {
    pub position: Position,
    /// See [`Event::checksum`].
    pub checksum: Option<u64>,
    pub text: &'a [u8],
}

/// Where a position lies, seen from the recent values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// It is older, or of another log. Only a learner can tell what follows it.
    Elsewhere,
    /// The value with this number follows it, or will.
    At(u64),
    /// The gateway has not come that far yet.
    Ahead,
    /// The reader has seen another log up to there. Only a learner can tell which of the two the log has.
    Disputed,
}

/// A place between two values.
#[derive(Clone, Copy)]
pub struct Boundary {
    pub position: Position,
    /// At level 6, that of the batch with the value before it, if it is known.
    pub checksum: Option<u64>,
}

#[derive(Default)]
pub struct RecentValues {
    events: VecDeque<Event>,
    /// The number of the first of them. Numbers never repeat.
    first: u64,
    /// Every value from this position on is here. `None` while no learner follows the order.
    begin: Option<Boundary>,
    bytes: usize,
    /// Older values are still being fetched.
    pub is_filling: bool,
}

impl Cursor {
    pub fn new(from: Option<Position>, left: u64, format: Format) -> Cursor {
        Cursor {
            from,
            left,
            until: None,
            format,
            seen: None,
            gets_checksums: false,
            partial: None,
            number: None,
        }
    }

    /// Appends as much of the next value as fits a chunk of `limit` bytes, and returns whether that was all of it.
    /// `None`: the reader has a part of another value, so its response cannot continue.
    pub fn take(&mut self, value: ValueText<'_>, chunk: &mut Vec<u8>, limit: usize) -> Option<bool> {
        let ValueText { position: next, checksum, text } = value;
        let (position, mut sent) = self.partial.unwrap_or((next, 0));
        if self.gets_checksums
            && let Some(checksum) = checksum.filter(|_| sent == 0 && !self.has_seen_batch_of(next))
        {
            let opening = format!("{{\"checksum\":\"{checksum:016x}\",");
            if chunk.len() + opening.len() > limit {
                return Some(false);
            }
            chunk.extend_from_slice(opening.as_bytes());
            sent = "{".len();
        }
        let rest = text.get(sent..).filter(|_| position == next)?;
        let length = rest.len().min(limit - chunk.len());
        chunk.extend_from_slice(&rest[..length]);
        let is_whole = length == rest.len();
        self.partial = (!is_whole && sent + length > 0).then_some((position, sent + length));
        self.from = Some(if is_whole { position.next() } else { position });
        self.left -= u64::from(is_whole);
        if is_whole {
            self.seen = checksum.map(|checksum| (position, checksum));
        }
        self.number = None;
        Some(is_whole)
    }

    fn has_seen_batch_of(&self, position: Position) -> bool {
        self.seen
            .is_some_and(|(seen, _)| (seen.log_id, seen.instance) == (position.log_id, position.instance))
    }

    /// Where the reader resumes, if its position leads to this boundary before the value with this number.
    fn place_at(&self, boundary: Boundary, number: u64) -> Place {
        let before = boundary.position;
        match self.from.filter(|from| from.digest != 0 && from.index > 0) {
            Some(from) if (before.log_id, before.instance) != (from.log_id, from.instance) => Place::Disputed,
            Some(_) if before.digest == 0 => Place::Elsewhere,
            Some(from) if before.digest != from.digest => Place::Disputed,
            None if self.has_seen_other_batch(boundary) => Place::Disputed,
            _ => Place::At(number),
        }
    }

    /// Whether the checksum of a reader of level 6 shows that its last value is not the one before this boundary.
    fn has_seen_other_batch(&self, boundary: Boundary) -> bool {
        let Some((_, seen)) = self.seen.filter(|(last, _)| Some(last.next()) == self.from) else {
            return false;
        };
        !self.has_seen_batch_of(boundary.position)
            || boundary.checksum.is_some_and(|checksum| checksum != seen)
    }

    pub fn is_done(&self) -> bool {
        let has_arrived = |until: Position| {
            until == Position::START
                || self.from.is_some_and(|from| from.log_id == until.log_id && from >= until)
        };
        self.left == 0 || self.is_between_values() && self.until.is_some_and(has_arrived)
    }

    /// Whether the response is between two values.
    pub fn is_between_values(&self) -> bool {
        self.partial.is_none()
    }
}

impl Boundary {
    fn after(event: &Event) -> Boundary {
        Boundary { position: event.decision.position.next(), checksum: event.checksum() }
    }
}

impl RecentValues {
    /// Forgets everything. A new learner continues at `begin`, if there is one.
    pub fn restart(&mut self, begin: Option<Boundary>) {
        let (first, is_filling) = (self.next_number() + GAP, begin.is_some());
        *self = RecentValues { first, begin, is_filling, ..RecentValues::default() };
    }

    pub fn push(&mut self, event: Event) {
        self.bytes += event.size();
        self.events.push_back(event);
        self.evict();
    }

    /// Adds all values of an older stretch of the order, if that still adjoins those that are here.
    pub fn prepend(&mut self, stretch: Range<Position>, events: VecDeque<Event>) {
        if !self.begins_at(stretch.end) || stretch.start == stretch.end {
            return;
        }
        self.first -= events.len() as u64;
        self.begin = Some(Boundary { position: stretch.start, checksum: None });
        for event in events.into_iter().rev() {
            self.bytes += event.size();
            self.events.push_front(event);
        }
        self.evict();
    }

    /// The bytes that are free for older values, if the values here begin at this position.
    pub fn room_before(&self, position: Position) -> Option<usize> {
        self.begins_at(position).then(|| RECENT - self.bytes)
    }

    /// Whether the newest `count` values are here, or as many of them as will be.
    pub fn has_last(&self, count: usize) -> bool {
        !self.is_filling || self.events.len() >= count
    }

    /// The position from which the newest `count` values follow, or as many of them as are here.
    pub fn before_last(&self, count: usize) -> Option<Position> {
        self.before(self.events.len().saturating_sub(count)).map(|boundary| boundary.position)
    }

    /// The values that these sequence numbers of a client have, as far as they are here.
    pub fn decisions_of(&self, client: u16, sequences: &Range<u64>) -> Vec<Decision> {
        let newest_first = self.events.iter().rev().map(|event| event.decision);
        let mut found: Vec<_> = newest_first
            .filter(|decision| decision.origin.0 == client && decision.origin.1 < sequences.end)
            .take((sequences.end - sequences.start) as usize)
            .take_while(|decision| decision.origin.1 >= sequences.start)
            .collect();
        found.reverse();
        found
    }

    pub fn find(&self, cursor: &Cursor) -> Place {
        if let Some(number) = cursor.number.filter(|number| *number >= self.first) {
            return Place::At(number);
        }
        match self.find_position(cursor.from) {
            Place::At(number) if let Some(before) = self.before((number - self.first) as usize) => {
                cursor.place_at(before, number)
            }
            place => place,
        }
    }

    fn find_position(&self, from: Option<Position>) -> Place {
        let (Some(from), Some(end)) = (from, self.before_last(0)) else { return Place::Elsewhere };
        if self.begins_at(from) {
            return Place::At(self.first);
        }
        if from.log_id != end.log_id {
            // A migration has left values of the former log here, and only an exact match counts among them.
            let last = self.events.iter().position(|event| event.decision.position.next() == from);
            return last.map_or(Place::Elsewhere, |last| Place::At(self.first + last as u64 + 1));
        }
        if from > end {
            return Place::Ahead;
        }
        let index = self.events.partition_point(|event| {
            event.decision.position.log_id != from.log_id || event.decision.position < from
        });
        match self.before(index).map(|boundary| boundary.position) {
            Some(before) if before.log_id == from.log_id && before <= from => {
                Place::At(self.first + index as u64)
            }
            _ => Place::Elsewhere,
        }
    }

    /// Takes the next chunk of a reader that is [at](Place::At) this number. `None` as in [`Cursor::take`].
    pub fn read(&mut self, mut number: u64, cursor: &mut Cursor) -> Option<Vec<u8>> {
        let mut chunk = Vec::new();
        while !cursor.is_done()
            && let Some(event) = self.events.get_mut((number - self.first) as usize)
        {
            let (position, checksum) = (event.decision.position, event.checksum());
            if !cursor.take(
                ValueText { position, checksum, text: event.text(cursor.format) },
                &mut chunk,
                CHUNK,
            )? {
                break;
            }
            number += 1;
        }
        cursor.number = Some(number);
        Some(chunk)
    }

    fn evict(&mut self) {
        while self.bytes > RECENT
            && let Some(oldest) = self.events.pop_front()
        {
            self.bytes -= oldest.size();
            (self.first, self.begin) = (self.first + 1, Some(Boundary::after(&oldest)));
        }
    }

    fn before(&self, index: usize) -> Option<Boundary> {
        index.checked_sub(1).map_or(self.begin, |last| Some(Boundary::after(&self.events[last])))
    }

    fn begins_at(&self, position: Position) -> bool {
        self.begin.is_some_and(|begin| begin.position == position)
    }

    fn next_number(&self) -> u64 {
        self.first + self.events.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_broadcast::Value;

    fn at(log_id: u32, instance: u64) -> Position {
        Position::new(log_id, instance, 0)
    }

    fn event(position: Position, length: usize) -> Event {
        Event::of(
            &Value {
                position,
                client: 1,
                session: 1,
                sequence: position.instance,
                bytes: &vec![b'v'; length],
            },
            Some(100 + position.instance),
        )
    }

    fn holding(begin: Position, positions: &[Position], length: usize) -> RecentValues {
        let mut recent = RecentValues::default();
        recent.restart(Some(Boundary { position: begin, checksum: None }));
        positions.iter().for_each(|position| recent.push(event(*position, length)));
        recent
    }

    fn find(recent: &RecentValues, from: Position) -> Place {
        recent.find(&Cursor::new(Some(from), 1, Format::Lines))
    }

    #[test]
    fn a_position_is_found_only_if_no_value_after_it_is_missing() {
        let recent = holding(at(7, 10), &[at(7, 12), at(7, 14)], 1);
        let places = [9, 10, 11, 12, 13, 15].map(|instance| find(&recent, at(7, instance)));
        assert_eq!(
            places,
            [
                Place::Elsewhere,
                Place::At(GAP),
                Place::At(GAP),
                Place::At(GAP),
                Place::At(GAP + 1),
                Place::Ahead
            ]
        );
        assert_eq!(find(&recent, at(7, 14).next()), Place::At(GAP + 2));
        assert_eq!([find(&recent, Position::START), find(&recent, at(8, 12))], [Place::Elsewhere; 2]);
        assert_eq!(find(&holding(Position::START, &[at(7, 1)], 1), Position::START), Place::At(GAP));
    }

    #[test]
    fn older_values_are_added_only_where_they_leave_no_gap() {
        let mut recent = holding(at(7, 10), &[at(7, 12)], 1);
        recent.prepend(at(7, 2)..at(7, 9), [event(at(7, 4), 1)].into());
        assert_eq!(find(&recent, at(7, 4)), Place::Elsewhere);
        recent.prepend(at(7, 2)..at(7, 10), [event(at(7, 4), 1), event(at(7, 9), 1)].into());
        let places = [1, 4, 9, 12].map(|instance| find(&recent, at(7, instance)));
        assert_eq!(places, [Place::Elsewhere, Place::At(GAP - 2), Place::At(GAP - 1), Place::At(GAP)]);
    }

    #[test]
    fn positions_of_two_logs_are_never_compared() {
        let recent = holding(at(9, 10), &[at(9, 12), at(3, 4), at(3, 6)], 1);
        assert_eq!(
            [find(&recent, at(9, 12).next()), find(&recent, at(3, 5))],
            [Place::At(GAP + 1), Place::At(GAP + 2)]
        );
        assert_eq!([find(&recent, at(9, 11)), find(&recent, at(3, 2))], [Place::Elsewhere; 2]);
    }

    #[test]
    fn a_reader_that_has_seen_another_batch_is_disputed() {
        let recent = holding(at(7, 10).next(), &[at(7, 12), at(7, 14)], 1);
        let place = |instance, checksum: Option<u64>| {
            let mut cursor = Cursor::new(Some(at(7, instance).next()), 1, Format::Lines);
            cursor.seen = checksum.map(|checksum| (at(7, instance), checksum));
            recent.find(&cursor)
        };
        assert_eq!([place(12, Some(112)), place(12, None)], [Place::At(GAP + 1); 2]);
        assert_eq!([place(12, Some(9)), place(13, Some(113))], [Place::Disputed; 2]);
        assert_eq!(place(10, Some(9)), Place::At(GAP), "a batch that the gateway lacks refuses nobody");
    }

    #[test]
    fn a_running_reader_is_disputed_if_a_new_learner_finds_another_history() {
        let mut recent = holding(Position::START, &[at(7, 1)], 1);
        let mut cursor = Cursor::new(Some(Position::START), u64::MAX, Format::Events);
        recent.read(GAP, &mut cursor).unwrap();
        for (checksum, is_disputed) in [(101, false), (9, true)] {
            recent.restart(Some(Boundary { position: at(7, 1).next(), checksum: Some(checksum) }));
            assert_eq!(recent.find(&cursor) == Place::Disputed, is_disputed);
        }
    }

    #[test]
    fn the_first_line_of_each_batch_has_its_checksum_wherever_a_chunk_ends() {
        for length in CHUNK / 2 - 160..CHUNK / 2 - 80 {
            let mut recent = holding(Position::START, &[at(7, 1), at(7, 1).next(), at(7, 2)], length);
            let (mut cursor, mut text) = (Cursor::new(Some(Position::START), 3, Format::Lines), Vec::new());
            cursor.gets_checksums = true;
            while let (1.., Place::At(number)) = (cursor.left, recent.find(&cursor)) {
                let chunk = recent.read(number, &mut cursor).unwrap();
                assert!((1..=CHUNK).contains(&chunk.len()));
                text.extend(chunk);
            }
            let lines = serde_json::Deserializer::from_slice(&text).into_iter::<serde_json::Value>();
            let checksums =
                Vec::from_iter(lines.map(|line| line.unwrap()["checksum"].as_str().map(String::from)));
            assert_eq!(
                checksums,
                [Some(101), None, Some(102)].map(|sum| sum.map(|sum| format!("{sum:016x}")))
            );
        }
    }

    #[test]
    fn long_values_come_in_chunks_that_add_up_to_their_lines() {
        let positions = [at(7, 1), at(7, 2), at(7, 3)];
        let mut recent = holding(Position::START, &positions, 3 * CHUNK);
        let (mut cursor, mut text) = (Cursor::new(Some(Position::START), 2, Format::Lines), Vec::new());
        while let (1.., Place::At(number)) = (cursor.left, recent.find(&cursor)) {
            let chunk = recent.read(number, &mut cursor).unwrap();
            assert!((1..=CHUNK).contains(&chunk.len()));
            text.extend(chunk);
        }
        let lines: Vec<serde_json::Value> = String::from_utf8(text)
            .unwrap()
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        assert_eq!(
            lines.iter().map(|line| line["position"].clone()).collect::<Vec<_>>(),
            ["00000007.1.0", "00000007.2.0"]
        );
        assert_eq!(lines[1]["value"].as_str().unwrap().len(), 3 * CHUNK);
    }

    #[test]
    fn a_reader_loses_its_place_when_its_values_are_dropped_or_the_learner_restarts() {
        let mut recent = holding(Position::START, &[at(7, 1)], 1);
        let mut cursor = Cursor::new(Some(Position::START), u64::MAX, Format::Events);
        recent.read(GAP, &mut cursor).unwrap();
        assert_eq!(recent.find(&cursor), Place::At(GAP + 1));
        let mut other = holding(Position::START, &[at(7, 1)], 1);
        other.restart(Some(Boundary { position: at(7, 5), checksum: None }));
        assert_eq!(other.find(&cursor), Place::Elsewhere);
        (2..40).for_each(|instance| recent.push(event(at(7, instance), 1 << 20)));
        assert!(recent.bytes <= RECENT);
        assert_eq!(recent.find(&cursor), Place::Elsewhere);
    }
}
