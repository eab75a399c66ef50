//! Packets that came back to back, and that a process admits as one.

use wire::{Body, Packet};

/// The most packets that the kernel joins.
const PACKETS_MAX: usize = 64;

/// Proposals of one ballot, or entries of one client, or else a single packet.
///
/// They agree in all that admission looks at: the sender, the cluster, the log and the ballot. Their
/// sequence numbers rise, and none is longer than the one before. So whoever may see the first may see all.
#[derive(Default)]
pub struct PacketRun<'a> {
    packets: heapless::Vec<Packet<'a>, PACKETS_MAX>,
    bytes: heapless::Vec<&'a [u8], PACKETS_MAX>,
}

impl<'a> PacketRun<'a> {
    #[inline]
    pub fn packets(&self) -> &[Packet<'a>] {
        &self.packets
    }

    /// What each packet was parsed from.
    pub fn bytes(&self) -> &[&'a [u8]] {
        &self.bytes
    }

    /// Whether the run must end before this packet.
    #[inline]
    pub fn ends_before(&self, next: &Packet<'_>) -> bool {
        let Some(last) = self.packets.last() else { return false };
        let is_alike = match (&last.body, &next.body) {
            (Body::Phase2a(last, _), Body::Phase2a(next, _)) => last.round == next.round,
            (Body::Submit(..), Body::Submit(..)) => true,
            _ => false,
        };
        let (before, after) = (last.header, next.header);
        !(is_alike
            && last.sender == next.sender
            && (before.cluster, before.log) == (after.cluster, after.log)
            && before.sequence() < after.sequence()
            && before.length.get() >= after.length.get())
            || self.packets.is_full()
    }

    /// Adds a packet before which the run need not [end](PacketRun::ends_before).
    #[inline]
    pub fn push(&mut self, packet: Packet<'a>, bytes: &'a [u8]) {
        debug_assert!(!self.ends_before(&packet));
        let _ = (self.packets.push(packet), self.bytes.push(bytes)); // a full run has ended
    }

    #[inline]
    pub fn clear(&mut self) {
        self.packets.clear();
        self.bytes.clear();
    }

    /// Hands `take` the runs among packets of `segment` bytes that were authentic before, or that never left
    /// this process. It drops malformed ones, as any receiver would.
    #[inline]
    pub fn split(bytes: &'a [u8], segment: usize, mut take: impl FnMut(&PacketRun<'a>)) {
        let mut run = PacketRun::default();
        for bytes in bytes.chunks(segment) {
            let Ok(packet) = Packet::parse_opened(bytes) else { continue };
            if run.ends_before(&packet) {
                take(&run);
                run.clear();
            }
            run.push(packet, bytes);
        }
        if !run.packets.is_empty() {
            take(&run);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use wire::{Layout, Phase2a, ProcessId, Role, Stamp};

    /// The incarnation, the cluster, the log, the round and the sequence number.
    fn proposal([incarnation, cluster, log, round, sequence]: [u32; 5]) -> [u8; wire::BATCH_AT] {
        let sender = ProcessId { role: Role::Proposer, id: 1, incarnation: incarnation.into() };
        let (layout, mut bytes) = (Layout { packet: 1472, cluster, trailer: 0 }, [0; wire::BATCH_AT]);
        let stamp = Stamp { sequence: sequence.into(), log, flags: 0 };
        wire::encode(&mut bytes, layout, sender, stamp, &Phase2a::new(0, 0, round.into()), &[]);
        bytes
    }

    fn lengths(packets: impl IntoIterator<Item = [u32; 5]>) -> Vec<usize> {
        let (bytes, mut lengths): (Vec<u8>, _) =
            (packets.into_iter().flat_map(proposal).collect(), Vec::new());
        PacketRun::split(&bytes, wire::BATCH_AT, |run| lengths.push(run.packets().len()));
        lengths
    }

    #[test]
    fn a_run_ends_before_a_packet_that_admission_could_judge_differently() {
        for other in [[2, 1, 1, 1, 3], [1, 2, 1, 1, 3], [1, 1, 2, 1, 3], [1, 1, 1, 2, 3], [1, 1, 1, 1, 2]] {
            assert_eq!(lengths([[1, 1, 1, 1, 1], [1, 1, 1, 1, 2], other]), [2, 1], "{other:?}");
        }
    }

    #[test]
    fn a_long_run_is_cut() {
        assert_eq!(lengths((0..70).map(|sequence| [1, 1, 1, 1, sequence])), [PACKETS_MAX, 6]);
    }
}
