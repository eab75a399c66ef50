//! Sending a packet that is longer than `mtu` allows. [`wire::Reassembly`] is the other half.

use super::{Outbox, To};
use crate::protocol::random::Random;
use wire::sealing::SEQUENCE_MAX;
use wire::{FRAGMENTS_MAX, Piece, SPAN_MAX, Spanning};

impl Outbox {
    /// Queues a packet of any length, which its receivers may have got in part before. Those pieces still count.
    pub fn send_spanning<B: Spanning>(&mut self, to: To, flags: u8, body: &B, tail: &[u8]) {
        if tail.len() <= self.layout.room_behind(size_of::<B>()) {
            return self.send_flagged(to, flags, body, &[tail]);
        }
        // A receive buffer may be too small for all pieces, so each sending begins with another one.
        let first = Random::new(self.sequence).between(0, FRAGMENTS_MAX as u64) as usize;
        self.send_fragments((to, flags), body, tail, (first, wire::checksum(0, tail)));
    }

    /// Queues a packet that is too long, for the first time. This is quicker than [`Outbox::send_spanning`],
    /// but its pieces fit only each other.
    pub fn send_first_fragments<B: Spanning>(&mut self, to: To, flags: u8, body: &B, tail: &[u8]) {
        self.send_fragments((to, flags), body, tail, (0, 0));
    }

    /// How many packets carry a tail of this length, and how long they are together.
    pub fn fragments_size<B: Spanning>(&self, tail: usize) -> (usize, usize) {
        let (stride, packet) = (self.stride::<B>(), self.layout.packet - self.host.headroom);
        let count = tail.div_ceil(stride);
        (count, count * (packet - stride) + tail)
    }

    fn stride<B: Spanning>(&self) -> usize {
        self.layout.room_behind(size_of::<B::Fragment>()) - self.host.headroom
    }

    fn send_fragments<B: Spanning>(
        &mut self,
        (to, flags): (To, u8),
        body: &B,
        tail: &[u8],
        (first, checksum): (usize, u64),
    ) {
        let (stride, sequence) = (self.stride::<B>(), self.sequence);
        let count = tail.len().div_ceil(stride);
        // A disk may hold a batch that no packet of this configuration can carry.
        if tail.len() > SPAN_MAX || self.room() < count {
            self.counters.overflowed += 1;
            return;
        }
        for index in (first % count..count).chain(0..first % count) {
            let (piece, bytes) = Piece::cut(tail, stride, index, checksum);
            self.sequence = (sequence + index as u64).min(SEQUENCE_MAX);
            self.send_flagged(to, flags, &body.fragment(piece), &[bytes]);
        }
        self.sequence = (sequence + count as u64).min(SEQUENCE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::tests::{LAYOUT, address, setup};
    use wire::{Body, Packet, Reassembly, Role, Submit};

    const TO: To = To::Group(Role::Proposer);

    #[test]
    fn a_receiver_that_gets_only_the_first_packet_of_each_sending_gets_all_in_the_end() {
        let mut out = Outbox::new(LAYOUT, setup(Role::Client, 1, 9).me);
        let (tail, mut reassembly) = ([b'x'; 9000], Reassembly::new(1));
        let whole = (0..100).find_map(|_| {
            out.sent();
            out.send_spanning(TO, 0, &Submit::new(9, 3), &tail);
            let (_, first) = out.queued(&[]).next().unwrap();
            reassembly.complete(address(Role::Client, 1), &Packet::parse(first).unwrap())
        });
        let whole = whole.expect("each piece comes first at some time");
        assert!(
            matches!(Packet::parse_opened(&whole).unwrap().body, Body::Submit(_, piece) if piece == tail)
        );
    }

    #[test]
    fn a_first_sending_is_one_run_that_leaves_the_headroom_free() {
        let mut out = Outbox::new(LAYOUT, setup(Role::Client, 1, 9).me);
        out.host.headroom = 20;
        out.send_first_fragments(TO, 0, &Submit::new(9, 3), &[b'x'; 9000]);
        let runs: Vec<_> = out.runs(&[]).map(|(_, bytes, segment)| (bytes.len(), segment)).collect();
        let (packets, bytes) = out.fragments_size::<Submit>(9000);
        assert_eq!(runs, [(bytes, LAYOUT.packet - 20)]);
        assert_eq!((out.len(), out.sequence()), (packets, packets as u64));
    }
}
