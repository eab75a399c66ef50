//! The packets that wait for a busy role.

use crate::protocol::flow::cost;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::Role;

/// A queue that takes as much as a receive buffer, so flow control keeps it from overflowing.
pub struct Inbox {
    arrivals: VecDeque<Arrival>,
    /// It starts at the front whenever the queue is empty, so a quiet node touches little memory.
    bytes: Vec<u8>,
    read: usize,
    /// What a receive buffer would charge for the queued packets, and its limit.
    charged: u64,
    space: u64,
    /// Packets that did not fit. Wraps.
    pub drops: u32,
}

#[derive(Clone, Copy)]
pub struct Arrival {
    pub from: SocketAddr,
    pub group: Option<Role>,
    length: usize,
}

impl Inbox {
    /// Allocates everything it will ever use.
    pub fn new(space: usize) -> Inbox {
        Inbox {
            arrivals: VecDeque::with_capacity(space / cost(0) as usize + 1),
            // With twice the room, the queue moves to the front only after it was read once.
            bytes: Vec::with_capacity(2 * space),
            read: 0,
            charged: 0,
            space: space as u64,
            drops: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.arrivals.is_empty()
    }

    pub fn push(&mut self, from: SocketAddr, group: Option<Role>, bytes: &[u8]) {
        if self.charged + cost(bytes.len()) > self.space {
            self.drops = self.drops.wrapping_add(1);
            return;
        }
        if self.read >= self.bytes.len() - self.read {
            self.bytes.drain(..core::mem::take(&mut self.read));
        }
        self.charged += cost(bytes.len());
        self.bytes.extend_from_slice(bytes);
        self.arrivals.push_back(Arrival { from, group, length: bytes.len() });
    }

    pub fn pop(&mut self) -> Option<(Arrival, &[u8])> {
        let arrival = self.arrivals.pop_front()?;
        self.charged -= cost(arrival.length);
        self.read += arrival.length;
        Some((arrival, &self.bytes[self.read - arrival.length..self.read]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_keep_their_order_and_what_does_not_fit_is_counted() {
        let from = SocketAddr::from(([127, 0, 0, 1], 1));
        let mut inbox = Inbox::new(3 * cost(1000) as usize);
        let capacity = inbox.bytes.capacity();
        (0..4).for_each(|number| inbox.push(from, None, &[number; 1000]));
        assert_eq!(inbox.drops, 1);
        for number in 0..200 {
            assert_eq!(inbox.pop().unwrap().1, [number; 1000]);
            inbox.push(from, None, &[number + 3; 1000]);
        }
        assert_eq!((inbox.drops, inbox.bytes.capacity()), (1, capacity));
    }
}
