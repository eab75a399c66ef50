//! Replaces the cut copy of a packet by the whole one from another capture.
//!
//! The views interpret only the first copy of a packet. That is usually in the sender's trace, which may cut
//! packets although a receiver's trace has them whole. So the captures are read ahead of a cut packet.

use crate::capture::CapturedDatagram;
use crate::dump::{CaptureInput, Host, Merge, SenderId};
use crate::explain::RecentMap;
use crate::outline::Outline;
use std::collections::VecDeque;

/// How far the captures are read ahead at most, in ns and in bytes of memory.
const AHEAD_NS: i64 = 1_000_000_000;
const AHEAD_BYTES: usize = 4 << 20;

/// The merged datagrams of the captures, with as few cut packets as possible.
pub struct WholeCopies<'a> {
    pub merge: Merge<'a>,
    has_several_inputs: bool,
    held: VecDeque<HeldDatagram>,
    held_bytes: usize,
    /// How many datagrams have left. It is also the number of the first one that is held.
    released: usize,
    /// By sender, incarnation and sequence number: the number of the datagram that has the first cut copy.
    cut: RecentMap<(SenderId, u64, u64), usize>,
}

pub struct HeldDatagram {
    pub datagram: CapturedDatagram,
    /// The index of its input, and how many inputs have ended before it.
    pub file: usize,
    pub ended: usize,
    /// The offset of its last packet, while that waits for a whole copy.
    cut_at: Option<usize>,
    bytes: usize,
}

impl<'a> WholeCopies<'a> {
    pub fn new(inputs: Vec<CaptureInput<'a>>) -> WholeCopies<'a> {
        let (has_several_inputs, (held, cut)) = (inputs.len() > 1, Default::default());
        WholeCopies { merge: Merge::new(inputs), has_several_inputs, held, held_bytes: 0, released: 0, cut }
    }

    /// The next datagram, unless no input has one now.
    pub fn poll(&mut self, host: &mut dyn Host) -> Option<HeldDatagram> {
        while self.must_read()
            && let Some((file, datagram)) = self.merge.poll(host)
        {
            let cut_at = if self.has_several_inputs { self.match_copies(&datagram) } else { None };
            let (ended, bytes) =
                (self.merge.ended.len(), size_of::<HeldDatagram>() + datagram.bytes.capacity());
            let next = HeldDatagram { datagram, file, ended, cut_at, bytes };
            if self.held.is_empty() && cut_at.is_none() {
                return Some(next);
            }
            self.held_bytes += bytes;
            self.held.push_back(next);
        }
        let next = self.held.pop_front()?;
        (self.released, self.held_bytes) = (self.released + 1, self.held_bytes - next.bytes);
        Some(next)
    }

    fn must_read(&self) -> bool {
        self.held.front().zip(self.held.back()).is_none_or(|(first, last)| {
            first.cut_at.is_some()
                && self.held_bytes < AHEAD_BYTES
                && last.datagram.time_ns.saturating_sub(first.datagram.time_ns) < AHEAD_NS
        })
    }

    /// Completes held datagrams with the packets of this one. Returns the offset of a first cut copy.
    fn match_copies(&mut self, datagram: &CapturedDatagram) -> Option<usize> {
        if self.held.is_empty() && datagram.truncated.is_none() {
            return None;
        }
        for outline in wire::split(&datagram.bytes).filter_map(Outline::of) {
            let key = (outline.sender.into(), outline.sender.incarnation, outline.sequence);
            let first_copy = self.cut.get_mut(&key).copied();
            let is_whole = outline.bytes.len() == usize::from(outline.header.length.get());
            if !is_whole && first_copy.is_none() {
                self.cut.insert(key, self.released + self.held.len());
                return Some(datagram.bytes.len() - outline.bytes.len());
            }
            if is_whole
                && let Some(held) =
                    first_copy.and_then(|at| self.held.get_mut(at.checked_sub(self.released)?))
                && let Some(cut_at) = held.cut_at.take()
            {
                held.datagram.bytes.truncate(cut_at);
                held.datagram.bytes.extend_from_slice(outline.bytes);
            }
        }
        None
    }
}
