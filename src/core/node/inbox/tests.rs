use super::*;
use crate::protocol::tests::{LAYOUT, setup};
use crate::protocol::{Outbox, To};
use bytes::Bytes;
use core::ops::Range;
use wire::{BATCH_AT, ENTRY_OVERHEAD, EntryHeader, Phase2a, Role};

const LENGTH: usize = 1000;

fn batch(instance: u64) -> Vec<u8> {
    let piece = [instance as u8 | 0x80; LENGTH - BATCH_AT - ENTRY_OVERHEAD];
    [EntryHeader::new(1, 7, instance, piece.len()).as_bytes(), &piece].concat()
}

/// Offers the inbox a run of proposals. If it `is_shared`, returns the bytes that stand for the acceptor's copy.
fn push(inbox: &mut Inbox, instances: Range<u64>, is_shared: bool) -> Option<Bytes> {
    let mut out = Outbox::new(LAYOUT, setup(Role::Proposer, 1, 9).me);
    for instance in instances.clone() {
        out.send(To::Group(Role::Acceptor), &Phase2a::new(instance, 0, 1), &[&batch(instance)]);
    }
    let copy = is_shared.then(|| Bytes::from(instances.flat_map(batch).collect::<Vec<u8>>()));
    let arrival = Arrival { from: ([127, 0, 0, 1], 1).into(), group: None, is_local: false };
    let (_, bytes, segment) = out.runs(&[]).next().unwrap();
    PacketRun::split(bytes, segment, |run| {
        inbox.push(arrival, run, SharedRun::of(run.packets(), |_| copy.clone()).as_ref());
    });
    copy
}

/// Returns the instances of the next run, whose batches must be right.
fn pop(inbox: &mut Inbox, mut most: u64) -> Option<Vec<u64>> {
    let mut instances = Vec::new();
    inbox.pop(&mut most)?.read(|run| {
        for packet in run.packets() {
            let Body::Phase2a(body, held) = packet.body else { panic!("{packet}") };
            assert_eq!(held.as_bytes(), batch(body.instance.get()));
            assert_eq!(packet.sender, setup(Role::Proposer, 1, 9).me);
            instances.push(body.instance.get());
        }
    });
    Some(instances)
}

#[test]
fn packets_keep_their_order_and_what_does_not_fit_is_counted() {
    for shared_of_three in 0..=3 {
        let mut inbox = Inbox::new(3 * cost(LENGTH) as usize);
        let (capacity, is_shared) = (inbox.bytes.capacity(), |instance| instance % 3 < shared_of_three);
        push(&mut inbox, 9..13, is_shared(9));
        assert_eq!(inbox.drops, 1);
        assert_eq!(pop(&mut inbox, 2), None, "a run stays whole");
        assert_eq!(pop(&mut inbox, 3), Some(vec![9, 10, 11]));
        (0..3).for_each(|instance| _ = push(&mut inbox, instance..instance + 1, is_shared(instance)));
        for instance in 0..200 {
            assert_eq!(pop(&mut inbox, 1), Some(vec![instance]));
            push(&mut inbox, instance + 3..instance + 4, is_shared(instance));
        }
        assert_eq!((inbox.drops, inbox.bytes.capacity()), (1, capacity));
    }
}

#[test]
fn a_role_that_stays_busy_pins_few_runs_and_copies_the_others() {
    let mut inbox = Inbox::new(1 << 20);
    let copies: Vec<Bytes> =
        (0..100).filter_map(|run| push(&mut inbox, 2 * run..2 * run + 2, true)).collect();
    let pinned = || copies.iter().filter(|copy| !copy.is_unique()).count();
    assert_eq!(pinned(), INBOX_SHARED_RUNS);
    (0..100).for_each(|run| assert_eq!(pop(&mut inbox, 2), Some(vec![2 * run, 2 * run + 1])));
    assert_eq!((pinned(), inbox.charged), (0, 0));
}
