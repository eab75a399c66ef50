use super::*;
use crate::protocol::safety::value_list::Position;
use alloc::string::ToString;
use core::task::Waker;

const KEPT: usize = 12 * OVERHEAD;

fn origin(log_id: u32, session: u64, instance: u64) -> ValueOrigin {
    ValueOrigin { position: Position::new(log_id, instance, 0), client: 1, session, sequence: instance }
}

fn emit(tail: &mut EventTail, origin: ValueOrigin, keys: &[&str]) {
    let emitted = keys.iter().map(|key| Emission { key: (*key).into(), json: "0".into() });
    tail.append(&origin, emitted.collect(), KEPT, true);
}

fn restored(tail: &EventTail) -> EventTail {
    let mut bytes = Vec::new();
    tail.write(&mut bytes);
    EventTail::read(&mut &bytes[..]).unwrap()
}

/// Board 0 follows every value, and board 1 gets only snapshots. The subscriber moves between them.
#[test]
fn a_subscriber_gets_each_event_once_or_an_error() {
    let (mut taken, mut losses) = (0, 0);
    for seed in 0..200_u64 {
        let mut draws = (0_u64..).map(|draw| XxHash3_64::oneshot_with_seed(seed, &draw.to_be_bytes()));
        let mut below = |bound: u64| (draws.next().unwrap() % bound) as usize;
        let (mut tail, mut boards) = (EventTail::default(), [(); 2].map(|()| EventBoard::default()));
        let (prefix, mut owed) = (["", "a", "ab", "é"][below(4)], VecDeque::new());
        let (mut at, mut id) = (0, boards[0].subscribe(prefix, EventStart::Now).unwrap());
        for instance in 0..200 {
            let step = match below(12) {
                0..3 => {
                    let (last, keys) = (tail.last(), [(); 2].map(|()| ["", "a", "abc", "éa"][below(4)]));
                    let was_idle = !boards[at].watch(id, Waker::noop());
                    emit(&mut tail, origin(1, 1, instance), &keys);
                    let news = tail.after(last).unwrap();
                    owed.extend(news.filter(|event| event.content.key.starts_with(prefix)).cloned());
                    boards[0].publish(&tail);
                    assert_eq!(boards[0].due.pop().is_some(), at == 0 && was_idle && !owed.is_empty());
                    Ok(())
                }
                3 => {
                    boards[1].publish(&restored(&tail));
                    let after = EventStart::After(boards[at].bookmark(id).to_string().parse().unwrap());
                    boards[at].unsubscribe(id);
                    at = below(2);
                    boards[at].subscribe(prefix, after).map(|new| id = new)
                }
                _ => boards[at].take(id).map(|event| {
                    if at == 0 || event.is_some() {
                        taken += usize::from(event.is_some());
                        assert_eq!(event, owed.pop_front(), "seed {seed}");
                    }
                }),
            };
            if step.is_err() {
                losses += 1;
                break;
            }
        }
    }
    assert!(taken > 2000 && (20..180).contains(&losses), "{taken} events, {losses} losses");
}

#[test]
fn only_a_subscriber_that_wanted_a_dropped_event_is_lost() {
    let (mut tail, mut board) = (EventTail::default(), EventBoard::default());
    let [stalled, quiet] = ["a", "b"].map(|prefix| board.subscribe(prefix, EventStart::Now).unwrap());
    for instance in 0..=100 {
        emit(&mut tail, origin(1, 1, instance), &[if instance < 100 { "a" } else { "b" }]);
        board.publish(&tail);
    }
    assert_eq!((board.take(stalled), board.bookmark(stalled)), (Err(EventsLost), EventId::START));
    assert_eq!(board.take(quiet).unwrap().unwrap().id, tail.last());
    let backlogs = [EventStart::After(EventId::START), EventStart::Oldest, EventStart::Last(2)]
        .map(|start| board.subscribe("a", start).and_then(|id| board.backlog(id)));
    assert_eq!(backlogs, [Err(EventsLost), Ok(11), Ok(2)]);

    // A peer's state that begins after the last known event may hide a wanted one.
    (101..200).for_each(|instance| emit(&mut tail, origin(1, 1, instance), &["a"]));
    assert!(!board.watch(quiet, Waker::noop()));
    board.publish(&tail);
    assert_eq!((board.due.len(), board.take(quiet)), (1, Err(EventsLost)));
}

#[test]
fn a_restore_keeps_the_ids_of_the_commands_that_it_keeps_and_no_others() {
    let (mut original, mut fork) = (EventTail::default(), EventTail::default());
    emit(&mut original, origin(1, 1, 0), &["kept"]);
    emit(&mut fork, origin(3, 1, 0), &["kept"]);
    assert_eq!(original.last(), fork.last());
    emit(&mut original, origin(1, 1, 1), &["same place"]);
    emit(&mut fork, origin(3, 2, 1), &["same place"]);
    assert!(fork.after(original.last()).is_none());
}

#[test]
fn a_release_that_emits_other_events_does_not_find_the_id() {
    let tail = |keys: &[&str]| {
        let mut tail = EventTail::default();
        emit(&mut tail, origin(1, 1, 0), keys);
        tail
    };
    let paid = tail(&["paid"]).last();
    assert!(tail(&["paid"]).after(paid).is_some());
    for keys in [&["audit", "paid"][..], &["paid", "paid"], &["pai", "d"], &["sold"]] {
        assert!(tail(keys).after(paid).is_none(), "{keys:?}");
    }
}

#[test]
fn below_level_5_an_event_has_the_id_that_release_0_5_gives_it() {
    let (mut tail, paid) = (EventTail::default(), Emission { key: "paid".into(), json: "0".into() });
    tail.append(&origin(1, 1, 0), [paid].into(), KEPT, false);
    let sender = [1, 1, 0].map(u64::to_be_bytes);
    assert_eq!(tail.last().tag, XxHash3_64::oneshot(sender.as_flattened()) as u32);
}
