//! An acceptor with a disk and little memory: what it sends, and what it does about damage.

use super::disk::Durable;
use super::*;

const INSTANCES: u64 = 1000;

fn text(instance: u64) -> String {
    format!("what was decided for {instance}")
}

/// All of its instances are decided, and most of them are only on its disk.
fn forgetful() -> Durable {
    let mut durable = Durable::caching(0);
    for instance in 0..INSTANCES {
        durable.bench.propose(ballot(1, P1), instance, instance, &text(instance));
        if instance % 20 == 19 {
            durable.turn();
        }
    }
    durable.bench.watermark(ballot(1, P1), INSTANCES);
    durable.turn();
    durable.bench.propose(ballot(1, P1), INSTANCES, INSTANCES, "the next one");
    durable.turn();
    let held_from = durable.bench.role.store().held_from();
    assert!((100..INSTANCES).contains(&held_from), "{held_from}");
    durable
}

/// Flips a bit of this instance's batch on the disk.
fn damage(durable: &mut Durable, instance: u64) {
    let text = text(instance);
    let bytes = durable.journal.medium.bytes(1).expect("it has a segment");
    let at = bytes.windows(text.len()).position(|part| part == text.as_bytes()).expect("it is there");
    durable.journal.medium.flip(1, at as u64, 1);
}

/// The instances that it sends when it is asked for these.
fn asked_for(durable: &mut Durable, first: u64, until: u64) -> Vec<u64> {
    let range = RangeRecord::new(Range::new(first, until));
    durable.bench.hears_first(
        P2,
        0,
        &Fetch::new(Ballot::ZERO, address(Role::Proposer, P2)),
        range.as_bytes(),
    );
    let mut instances = Vec::new();
    for _ in 0..10 {
        for sent in durable.turn() {
            if let Some((instance, _)) =
                sent.split_once(" value i").and_then(|(_, rest)| rest.split_once(' '))
            {
                assert!(sent.contains("(decided) → P2"), "{sent}");
                instances.push(instance.parse().expect("it is a number"));
            }
        }
    }
    instances
}

#[test]
fn a_late_watermark_covers_what_is_only_on_its_disk() {
    let mut durable = Durable::caching(0);
    for instance in 0..INSTANCES {
        durable.bench.propose(ballot(1, P1), instance, 0, &text(instance));
        durable.bench.repair(ballot(1, P1), instance, &text(instance));
        if instance % 20 == 19 {
            durable.turn();
        }
    }
    assert!(durable.bench.role.store().held_from() > 0);
    durable.bench.watermark(ballot(1, P1), INSTANCES);
    durable.turn();
    assert_eq!(durable.bench.role.complete_until(), INSTANCES);
}

#[test]
fn it_sends_from_its_disk_what_it_does_not_hold() {
    let mut durable = forgetful();
    assert_eq!(asked_for(&mut durable, 3, 5), [3, 4]);
    assert!(asked_for(&mut durable, 0, INSTANCES).into_iter().eq(0..INSTANCES), "all of it, in order");
}

#[test]
fn what_its_disk_has_lost_it_asks_for_and_has_again() {
    let mut durable = forgetful();
    damage(&mut durable, 7);
    assert_eq!(asked_for(&mut durable, 6, 9), [6, 8]);
    assert!(durable.bench.out.take_notices().contains(&Notice::Unreadable { instance: 7 }));
    let mut asked = Vec::new();
    while asked.is_empty() {
        durable.bench.fire_next_timer(100 * MS).expect("it asks soon");
        asked = durable.turn();
        asked.retain(|sent| sent.contains("catch-up"));
    }
    assert_eq!(asked, ["A1 catch-up have<1000 missing [7..8) → proposers"]);
    durable.bench.repair(ballot(1, P1), 7, &text(7));
    durable.turn();
    assert!(durable.bench.out.take_notices().contains(&Notice::Healed));
    assert_eq!(asked_for(&mut durable, 6, 9), [6, 7, 8]);
}

/// It reads all of its log in the background after a start.
#[test]
fn damage_is_found_though_nobody_asks_for_what_it_hit() {
    let mut durable = forgetful();
    damage(&mut durable, 77);
    let mut durable = durable.restarted();
    assert!(!durable.bench.role.unread.is_empty(), "the start did not read all");
    while durable.bench.role.state.lost().is_empty() {
        durable.bench.fire_next_timer(1_000 * MS).expect("it goes on reading");
        durable.turn();
    }
    assert_eq!(durable.bench.role.state.lost(), [Range::new(77, 78)]);
}
