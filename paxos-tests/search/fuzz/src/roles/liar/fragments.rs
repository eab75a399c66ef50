//! Cuts a packet into fragments.

use super::super::super::input::Input;
use super::Liar;
use wire::{Body, FRAGMENTS_MAX, Packet, Piece, Spanning};

impl Liar {
    /// Mostly all fragments of a packet, with the right checksum or without one. A malformed packet has none.
    pub(super) fn fragments(&mut self, whole: &[u8], input: &mut Input<'_>) -> Vec<Vec<u8>> {
        let Ok(packet) = Packet::parse(whole) else { return Vec::new() };
        match packet.body {
            Body::Phase2a(body, batch) => self.cut(&packet, body, batch.as_bytes(), input),
            Body::Repair(body, batch) => self.cut(&packet, body, batch.as_bytes(), input),
            Body::Submit(body, piece) => self.cut(&packet, body, piece, input),
            _ => unreachable!("{packet} cannot span several packets"),
        }
    }

    fn cut(
        &mut self,
        whole: &Packet<'_>,
        body: &impl Spanning,
        tail: &[u8],
        input: &mut Input<'_>,
    ) -> Vec<Vec<u8>> {
        let stride = input.one_of(&[1100, 1]).max(tail.len().div_ceil(FRAGMENTS_MAX));
        let right = wire::checksum(0, tail);
        let checksum = input.one_of(&[0, right, right, 1]);
        let mut fragments = Vec::new();
        for index in 0..tail.len().div_ceil(stride) {
            let ((piece, bytes), zeros) = (Piece::cut(tail, stride, index, checksum), &mut Input::new(&[]));
            fragments.push(self.encode(
                whole.sender,
                whole.header.flags,
                &body.fragment(piece),
                &[bytes],
                zeros,
            ));
        }
        match input.byte() % 8 {
            5 => fragments.reverse(),
            6 => fragments.extend_from_within(..),
            7 => fragments.retain(|_| input.byte() & 1 == 0),
            _ => {}
        }
        fragments
    }
}
