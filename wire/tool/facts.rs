//! What a packet says about the log. All commands read it here.

use wire::{Ballot, Batch, Body, Packet, Range, RangeRecord, Run, flags};

/// An entry of a client: client, incarnation, number.
pub type EntryId = (u16, u64, u64);

/// The entries of a batch.
pub fn entry_ids(batch: Batch) -> impl Iterator<Item = EntryId> {
    batch.entries().map(|entry| (entry.client, entry.incarnation, entry.number))
}

/// The instances that a packet names.
pub fn instances<'a>(packet: &Packet<'a>) -> impl Iterator<Item = Range> + use<'a> {
    let (one, ranges, runs): (_, &[RangeRecord], &[Run]) = match packet.body {
        Body::Phase2a(body, _) => (Some(body.instance.get()), &[], &[]),
        Body::Repair(body, _) => (Some(body.instance.get()), &[], &[]),
        Body::Phase2aFragment(body, _) => (Some(body.whole.instance.get()), &[], &[]),
        Body::RepairFragment(body, _) => (Some(body.whole.instance.get()), &[], &[]),
        Body::Phase2b(_, _, ranges) | Body::CatchUp(_, ranges) | Body::Fetch(_, ranges) => {
            (None, ranges, &[])
        }
        Body::Phase1b(_, _, runs) => (None, &[], runs),
        _ => (None, &[], &[]),
    };
    let one = one.map(|instance| Range::new(instance, instance + 1));
    one.into_iter().chain(RangeRecord::all(ranges)).chain(runs.iter().map(Run::range))
}

/// The ballot in which the sender leads, if the packet shows it.
pub fn led_ballot(packet: &Packet) -> Option<Ballot> {
    let ballot = match packet.body {
        Body::Phase2a(body, _) => body.ballot(packet.sender),
        Body::Watermark(body) => body.ballot.get(),
        Body::Ack(body, _) if packet.has(flags::LEADING) => body.ballot.get(),
        _ => return None,
    };
    (ballot.proposer() == packet.sender.id).then_some(ballot)
}

/// The sender knows that every instance below is decided. 0 if the packet does not say that.
pub fn decided_until(packet: &Packet) -> u64 {
    match packet.body {
        Body::Phase2a(body, _) => body.decided_until.get(),
        Body::Phase1b(body, ..) => body.complete_until.get(),
        Body::Phase2b(body, ..) => body.decided_until.get().max(body.complete_until.get()),
        Body::Watermark(body) => body.decided_until.get(),
        Body::Heartbeat(body) => body.decided_until.get(),
        Body::Report(body) => body.delivered_until.get(),
        Body::Checkpoint(body) => body.latest_until.get(),
        _ => 0,
    }
}
