//! What clients submit: values that tell who submitted them, and in which place.

use super::chance::Chance;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::client::Client;
use std::io::Write;

/// The values of one start of a client.
#[derive(Clone, Debug)]
pub struct Stream {
    pub client: u16,
    pub incarnation: u64,
    /// The number of the session in which the client submits them.
    pub session: u64,
    /// An earlier start of this client still ran when it began. Which of them submits first is chance.
    pub beside: bool,
    /// Which start of this client it is, from 0.
    pub start: u64,
    pub values: u64,
    pub shape: Shape,
    /// Values handed to the client so far.
    pub offered: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// `c1.0#17`, filled up to this many bytes.
    Named { bytes: usize },
    /// Of any length, from none to some packets, and any bytes: such a value tells nothing about itself.
    Odd,
    /// `a3#17`: those of a client that does not know its id yet.
    Anonymous,
    /// Those of a replica. Only the model of the service knows them.
    Calls,
}

impl Stream {
    /// Appends the value at this place.
    pub fn value(&self, number: u64, to: &mut Vec<u8>) {
        match self.shape {
            Shape::Named { bytes } => {
                let end = to.len() + bytes;
                // Writing to a vector cannot fail.
                let _ = write!(to, "c{}.{}#{number}", self.client, self.start);
                if to.len() < end {
                    to.push(b' ');
                    to.resize(end.max(to.len()), b'x');
                }
            }
            Shape::Anonymous => _ = write!(to, "a{}#{number}", self.start),
            Shape::Calls => {}
            Shape::Odd => {
                let mut chance = Chance::new(number << 24 | u64::from(self.client) << 8 | self.start);
                let most = chance.pick(&[1, 1, 2, 40, 1400, 1500, 6000]);
                let length = chance.below(most);
                to.extend((0..length).map(|_| chance.draw() as u8));
            }
        }
    }
}

/// A stream on its way into a client, at a pace.
#[derive(Debug)]
pub struct Feed {
    /// Which of the world's streams.
    pub stream: usize,
    pub per_second: Option<u64>,
    pub begun: Nanos,
    /// Lines, or a value that may have any bytes.
    pub pending: Vec<u8>,
    /// Bytes of it that the client has taken, and how many it should take. The end of a value that may
    /// have any bytes counts as one more.
    pub taken: usize,
    pub length: usize,
    pub ended: bool,
    /// The client runs on after the last value.
    pub stays: bool,
    /// When the next value may be handed in, if the feed waits for that.
    pub due: Option<Nanos>,
}

impl Feed {
    pub fn new(stream: usize, per_second: Option<u64>, begun: Nanos) -> Feed {
        Feed {
            stream,
            per_second,
            begun,
            pending: Vec::new(),
            taken: 0,
            length: 0,
            ended: false,
            stays: false,
            due: None,
        }
    }

    /// Hands the client what is due. Returns whether it took anything.
    pub fn offer(&mut self, client: &mut Client, stream: &mut Stream, now: Nanos) -> bool {
        let before = (self.taken, self.ended, stream.offered, self.length);
        stream.session = client.session();
        if stream.start % 2 == 1 {
            client.begin_session(); // as one that resumes
        }
        let lines = stream.shape != Shape::Odd;
        loop {
            if self.taken < self.length {
                let rest = &self.pending[self.taken..];
                self.taken += if lines { client.offer(rest) } else { client.offer_value(rest) };
            }
            if self.taken < self.length || !self.refill(stream, now) {
                break;
            }
        }
        let is_drained = self.length == 0;
        if is_drained
            && stream.offered == stream.values
            && !self.stays
            && !core::mem::replace(&mut self.ended, true)
        {
            client.end();
        }
        self.due = self.next(stream.offered).filter(|_| is_drained && stream.offered < stream.values);
        before != (self.taken, self.ended, stream.offered, self.length)
    }

    /// Takes the next values from the stream, and returns whether any are due.
    fn refill(&mut self, stream: &mut Stream, now: Nanos) -> bool {
        let lines = stream.shape != Shape::Odd;
        let (allowed, enough) = (self.allowed(now).min(stream.values), if lines { 4096 } else { 1 });
        self.pending.clear();
        (self.taken, self.length) = (0, 0);
        while stream.offered < allowed && self.length < enough {
            stream.value(stream.offered, &mut self.pending);
            self.length = self.pending.len() + 1;
            if lines {
                self.pending.push(b'\n');
            }
            stream.offered += 1;
        }
        self.length > 0
    }

    /// How many values may have been handed in by now.
    fn allowed(&self, now: Nanos) -> u64 {
        match self.per_second {
            None => u64::MAX,
            Some(rate) => (u128::from(now - self.begun) * u128::from(rate) / 1_000_000_000) as u64 + 1,
        }
    }

    /// When one more may be handed in.
    fn next(&self, offered: u64) -> Option<Nanos> {
        self.per_second
            .map(|rate| self.begun + (u128::from(offered) * 1_000_000_000 / u128::from(rate)) as u64 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_says_who_submitted_it_in_which_place_and_is_as_long_as_it_should_be() {
        let shape = Shape::Named { bytes: 12 };
        let stream = Stream {
            client: 3,
            incarnation: 9,
            session: 9,
            beside: false,
            start: 1,
            values: 9,
            shape,
            offered: 0,
        };
        let mut bytes = b"before ".to_vec();
        stream.value(17, &mut bytes);
        assert_eq!(bytes, b"before c3.1#17 xxxx");
    }
}
