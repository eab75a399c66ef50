//! Puts [fragments](crate::Fragment) together again.
//!
//! Nobody asks for single fragments. Whoever misses one misses the whole packet, and the protocol has that sent
//! again. But the pieces that came are kept, and those of the next sending fill the gaps, whoever sends it. So
//! under heavy loss a few sendings suffice, where waiting for a complete one would take dozens.
//!
//! Pieces of different sendings are joined only if they name the same batch or entry, and their checksum confirms
//! the result. The first sending of a proposal spares the checksum, so its pieces fit only each other.

use crate::{Fragment, HEADER_LEN, Header, Packet, ProcessId, TailName, checksum, sequence_field};
use core::net::SocketAddr;
use zerocopy::IntoBytes;

/// The packets that lack pieces, and the complete ones that are still being read.
///
/// Each incomplete packet has a place in a table, by its instance or number, and replaces whatever was there.
/// Memory is taken as it is needed: at most a packet for each place, beside those that were not released.
#[derive(Default)]
pub struct Reassembly {
    /// How many places the table has, a power of two.
    places: usize,
    /// By place: an index of `slots`. It is empty until the first fragment comes.
    table: Vec<Option<u32>>,
    slots: Vec<Slot>,
    /// The slot that was released last is used first, because it is still in the processor's cache.
    free: Vec<u32>,
    /// The sending that completed a packet last. Its other pieces must not begin that packet again.
    finished: Option<Sending>,
}

/// A complete packet in a [`Reassembly`].
#[derive(Debug)]
#[must_use = "its memory is used again only after `Reassembly::release`"]
pub struct WholePacket(u32);

/// How a fragment came. Copies of one sending that come by different routes each give a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The address of the sender.
    pub from: SocketAddr,
    /// Tells the receivers apart that share a [`Reassembly`].
    pub inlet: u8,
}

struct Slot {
    name: Name,
    /// A bit for each piece that has come.
    came: u16,
    bytes: Vec<u8>,
}

/// Pieces belong together if they agree in all this.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Name {
    subject: TailName,
    cluster: u32,
    log: u32,
    checksum: u64,
    total: u16,
    stride: u16,
    /// Only for pieces without a checksum.
    sending: Option<Sending>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Sending {
    sender: ProcessId,
    /// That of the whole packet.
    sequence: u64,
    route: Route,
}

impl Reassembly {
    /// Keeps the pieces of so many consecutive instances at once, a power of two.
    pub fn new(instances: usize) -> Reassembly {
        assert!(instances.is_power_of_two());
        Reassembly { places: instances, ..Reassembly::default() }
    }

    /// Takes a fragment, and returns the packet that it completes. That has the header and the
    /// fixed body of this fragment's sending. Any other packet is ignored.
    #[inline]
    pub fn add(&mut self, route: Route, packet: &Packet<'_>) -> Option<WholePacket> {
        let fragment @ Fragment { subject, piece, bytes, .. } = packet.fragment()?;
        let sequence = packet.header.sequence().checked_sub(piece.index.into())?;
        let sending = Sending { sender: packet.sender, sequence, route };
        if self.finished == Some(sending) {
            return None;
        }
        let name = Name {
            subject,
            cluster: packet.header.cluster.get(),
            log: packet.header.log.get(),
            checksum: piece.checksum.get(),
            total: piece.total.get(),
            stride: piece.stride.get(),
            sending: (piece.checksum == 0).then_some(sending),
        };
        let place = self.place(subject);
        let at = match self.table.get(place) {
            Some(&Some(at)) if self.slots[at as usize].name == name => at,
            _ => self.begin(place, name, &fragment),
        };
        let slot = &mut self.slots[at as usize];
        slot.bytes[fragment.tail_at() + piece.offset()..][..bytes.len()].copy_from_slice(bytes);
        slot.came |= 1 << piece.index;
        if slot.came.count_ones() as usize * usize::from(name.stride) < usize::from(name.total) {
            return None;
        }
        (self.table[place], self.finished) = (None, Some(sending));
        self.finish(at, packet, &fragment, sequence)
    }

    /// Its bytes have no tag or seal of their own, so only [`Packet::parse_opened`] reads them. That may still
    /// refuse them.
    #[inline]
    pub fn bytes(&self, whole: &WholePacket) -> &[u8] {
        &self.slots[whole.0 as usize].bytes
    }

    /// The packet was read.
    #[inline]
    pub fn release(&mut self, whole: WholePacket) {
        self.free.push(whole.0);
    }

    /// Like [`Reassembly::add`], for a single receiver that can afford a copy.
    pub fn complete(&mut self, from: SocketAddr, packet: &Packet<'_>) -> Option<Vec<u8>> {
        let whole = self.add(Route { from, inlet: 0 }, packet)?;
        let bytes = self.bytes(&whole).to_vec();
        self.release(whole);
        Some(bytes)
    }

    #[inline]
    fn place(&self, subject: TailName) -> usize {
        let number = match subject {
            TailName::Batch { instance, .. } => instance,
            // Clients that begin together have the same numbers.
            TailName::Entry { client, number, .. } => number + u64::from(client) * 0x9e37,
        };
        number as usize & self.places.saturating_sub(1)
    }

    /// Gives the place to another packet, and returns its slot.
    fn begin(&mut self, place: usize, name: Name, fragment: &Fragment<'_>) -> u32 {
        self.table.resize(self.places.max(1), None);
        let at = self.table[place].or_else(|| self.free.pop()).unwrap_or_else(|| {
            self.slots.push(Slot { name, came: 0, bytes: Vec::with_capacity(crate::PACKET_MAX) });
            self.slots.len() as u32 - 1
        });
        let slot = &mut self.slots[at as usize];
        (slot.name, slot.came, self.table[place]) = (name, 0, Some(at));
        slot.bytes.resize(fragment.tail_at() + usize::from(name.total), 0);
        at
    }

    /// Puts the header and the fixed body before a complete tail, if its checksum is right.
    fn finish(
        &mut self,
        at: u32,
        last: &Packet<'_>,
        fragment: &Fragment<'_>,
        sequence: u64,
    ) -> Option<WholePacket> {
        let Slot { name, bytes, .. } = &mut self.slots[at as usize];
        if name.checksum != 0 && checksum(0, &bytes[fragment.tail_at()..]) != name.checksum {
            self.free.push(at);
            return None;
        }
        bytes.resize(bytes.len() + last.header.trailer(), 0);
        let header = Header {
            kind: last.kind.whole() as u8,
            length: (bytes.len() as u16).into(),
            sequence: sequence_field(sequence),
            ..*last.header
        };
        bytes[..HEADER_LEN].copy_from_slice(header.as_bytes());
        bytes[HEADER_LEN..fragment.tail_at()].copy_from_slice(fragment.whole);
        Some(WholePacket(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Ballot, Body, EntryHeader, Layout, Piece, Repair, Role, SPAN_MAX, Spanning, Stamp, encode};

    const HERE: SocketAddr = SocketAddr::new(core::net::IpAddr::V4(core::net::Ipv4Addr::LOCALHOST), 1);
    const STRIDE: usize = 1200;

    /// A batch of five pieces, each with other bytes.
    fn batch(seed: u8) -> Vec<u8> {
        let piece: Vec<u8> = (0..5000).map(|at| b'a' + seed + (at / 500) as u8).collect();
        [EntryHeader::new(1, 7, 0, piece.len()).as_bytes(), &piece].concat()
    }

    /// The fragments of one sending of a value by this acceptor.
    fn sending(acceptor: u16, sequence: u64, instance: u64, batch: &[u8], sum: u64) -> Vec<Vec<u8>> {
        let sender = ProcessId { role: Role::Acceptor, id: acceptor, incarnation: 1 };
        let body = Repair { instance: instance.into(), ballot: Ballot::new(1, 1, 1).into() };
        let fragment = |index| {
            let ((piece, bytes), mut packet) = (Piece::cut(batch, STRIDE, index, sum), vec![0; 1472]);
            let layout = Layout { packet: 1472, cluster: 5, trailer: 0 };
            let stamp = Stamp { sequence: sequence + index as u64, log: 9, flags: 0 };
            let length = encode(&mut packet, layout, sender, stamp, &body.fragment(piece), &[bytes]);
            packet[..length].to_vec()
        };
        (0..batch.len().div_ceil(STRIDE)).map(fragment).collect()
    }

    /// The sender, the sequence number and the batch of each packet that these fragments complete.
    fn take<'a>(
        reassembly: &mut Reassembly,
        fragments: impl IntoIterator<Item = &'a Vec<u8>>,
    ) -> Vec<(u16, u64, Vec<u8>)> {
        let complete = |bytes: &Vec<u8>| reassembly.complete(HERE, &Packet::parse(bytes).unwrap());
        let read = |bytes: Vec<u8>| {
            let packet = Packet::parse_opened(&bytes).unwrap();
            let Body::Repair(_, batch) = packet.body else { panic!("{packet}") };
            (packet.sender.id, packet.header.sequence(), batch.as_bytes().to_vec())
        };
        fragments.into_iter().filter_map(complete).map(read).collect()
    }

    #[test]
    fn pieces_in_any_order_and_twice_give_the_packet_once() {
        let (mut reassembly, all) = (Reassembly::new(4), sending(1, 10, 3, &batch(0), 0));
        assert_eq!(take(&mut reassembly, [4, 1, 1, 0, 3].map(|at| &all[at])), []);
        assert_eq!(take(&mut reassembly, all.iter().chain(&all)), [(1, 10, batch(0))]);
    }

    #[test]
    fn each_inlet_gets_its_copy() {
        let (mut reassembly, all) = (Reassembly::new(4), sending(1, 10, 3, &batch(0), 0));
        for inlet in [1, 2] {
            let add =
                |bytes: &Vec<u8>| reassembly.add(Route { from: HERE, inlet }, &Packet::parse(bytes).unwrap());
            assert_eq!(all.iter().filter_map(add).count(), 1);
        }
    }

    #[test]
    fn sendings_complete_each_other_only_with_a_checksum() {
        for (sum, expected) in [(checksum(0, &batch(0)), vec![(2, 50, batch(0))]), (0, vec![])] {
            let (one, other) = (sending(1, 10, 3, &batch(0), sum), sending(2, 50, 3, &batch(0), sum));
            assert_eq!(take(&mut Reassembly::new(4), one[..3].iter().chain(&other[3..])), expected);
        }
    }

    #[test]
    fn pieces_of_different_batches_never_mix() {
        let sum = checksum(0, &batch(0));
        let right = sending(1, 10, 3, &batch(0), sum);
        // One has the name and the checksum of the right batch. The other has its place in the table.
        for instance in [3, 7] {
            let (mut reassembly, wrong) = (Reassembly::new(4), sending(2, 50, instance, &batch(1), sum));
            assert_eq!(take(&mut reassembly, wrong[..3].iter().chain(&right[3..])), []);
            assert_eq!(take(&mut reassembly, &sending(1, 20, 3, &batch(0), sum)), [(1, 20, batch(0))]);
        }
    }

    #[test]
    fn incomplete_packets_take_no_more_memory_than_the_table_has_places() {
        let mut reassembly = Reassembly::new(4);
        for instance in 0..100 {
            assert_eq!(take(&mut reassembly, &sending(1, 5 * instance, instance, &batch(0), 0)[1..]), []);
        }
        assert_eq!(reassembly.slots.len(), 4);
    }

    #[test]
    fn a_piece_that_does_not_fit_its_description_is_refused() {
        let changes: [fn(&mut Piece); 6] = [
            |piece| piece.index = 5,
            |piece| piece.index = 4,
            |piece| piece.stride = 0.into(),
            |piece| piece.total = 100.into(),
            |piece| piece.total = (SPAN_MAX as u16 + 1).into(),
            |piece| piece.reserved = 1,
        ];
        for change in changes {
            let mut bytes = sending(1, 10, 3, &batch(0), 0).swap_remove(0);
            let mut piece = *Packet::parse(&bytes).unwrap().fragment().unwrap().piece;
            change(&mut piece);
            bytes[crate::BATCH_AT..][..size_of::<Piece>()].copy_from_slice(piece.as_bytes());
            assert!(Packet::parse_again(&bytes).is_err(), "{piece:?}");
        }
    }
}
