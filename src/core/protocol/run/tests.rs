//! Where runs end.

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
    let (bytes, mut lengths): (Vec<u8>, _) = (packets.into_iter().flat_map(proposal).collect(), Vec::new());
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
