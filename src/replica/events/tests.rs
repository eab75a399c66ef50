use super::*;
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io::{self, Read};
use alloc::collections::BTreeMap;
use core::cell::{Cell, RefCell};
use core::ops::Range;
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

/// Files in memory, on a disk of this size.
struct Disk(RefCell<BTreeMap<String, Vec<u8>>>, Cell<u64>);

impl Default for Disk {
    fn default() -> Disk {
        Disk(RefCell::default(), u64::MAX.into())
    }
}

impl Disk {
    fn used(&self) -> u64 {
        self.0.borrow().values().map(|file| file.len() as u64).sum()
    }
}

impl EventStorage for Disk {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        Ok(self.0.borrow().iter().map(|(name, file)| (name.clone(), file.len() as u64)).collect())
    }

    fn write(&self, name: &str, contents: &[u8]) -> io::Result<()> {
        (contents.len() as u64 <= self.room()?).ok_or(io::ErrorKind::StorageFull)?;
        self.0.borrow_mut().insert(name.into(), contents.into());
        Ok(())
    }

    fn read_exact(&self, name: &str, offset: u64, to: &mut [u8]) -> io::Result<()> {
        (&self.0.borrow().get(name).ok_or(io::ErrorKind::NotFound)?[offset as usize..]).read_exact(to)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let contents = self.0.borrow_mut().remove(from).unwrap();
        self.write(to, &contents)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.borrow_mut().remove(name);
        Ok(())
    }

    fn room(&self) -> io::Result<u64> {
        Ok(self.1.get().saturating_sub(self.used()))
    }
}

struct Host {
    board: RefCell<EventBoard>,
    disk: Disk,
    tail: EventTail,
}

impl Host {
    fn new(limit: u64) -> Host {
        let disk = Disk::default();
        Host { board: EventBoard::open(&disk, limit, None).into(), disk, tail: EventTail::default() }
    }

    /// Applies a value in each of these instances, at a time that equals the instance. Returns the ids.
    fn emit(&mut self, instances: Range<u64>, key: &str) -> Vec<EventId> {
        let apply = |instance| {
            emit(&mut self.tail, origin(1, 1, instance), &[key]);
            self.board.get_mut().publish(&self.tail);
            self.board.get_mut().flush(&self.disk, instance);
            self.tail.last()
        };
        instances.map(apply).collect()
    }

    fn restore(&mut self, tail: &EventTail) {
        self.tail = restored(tail);
        self.board.get_mut().restore(&self.disk, tail, 0);
    }

    fn open(&self, prefix: &str, start: EventStart) -> Result<EventReader, EventsLost> {
        EventReader::open((|| self.board.borrow_mut(), &self.disk), prefix, start)
    }

    fn next(&self, reader: &mut EventReader) -> Result<Option<EventId>, EventsLost> {
        let progress = reader.next((|| self.board.borrow_mut(), &self.disk))?;
        Ok(if let Progress::Event(event) = progress { Some(event.id()) } else { None })
    }

    /// Also returns whether the reader has ended with an error.
    fn drain(&self, reader: &mut EventReader) -> (Vec<EventId>, bool) {
        (core::iter::from_fn(|| self.next(reader).ok()?).collect(), self.next(reader).is_err())
    }

    fn read(&self, start: EventStart) -> (Vec<EventId>, bool) {
        self.open("", start).map_or((Vec::new(), true), |mut reader| self.drain(&mut reader))
    }
}

/// Host 0 follows every value, and host 1 gets only snapshots. The subscriber moves between them.
#[test]
fn a_subscriber_gets_each_event_once_or_an_error() {
    let (mut taken, mut losses) = (0, 0);
    for seed in 0..200_u64 {
        let mut draws = (0_u64..).map(|draw| XxHash3_64::oneshot_with_seed(seed, &draw.to_be_bytes()));
        let mut below = |bound: u64| (draws.next().unwrap() % bound) as usize;
        let mut hosts = [(); 2].map(|()| Host::new([0, 0, 1000, 4000][below(4)]));
        let (prefix, mut owed) = (["", "a", "ab", "é"][below(4)], VecDeque::new());
        let (mut at, mut reader) = (0, hosts[0].open(prefix, EventStart::Now).unwrap());
        for instance in 0..200 {
            let step = match below(12) {
                0..3 => {
                    let (key, board) = (["", "a", "abc", "éa"][below(4)], hosts[at].board.get_mut());
                    let was_idle = !reader.watch(board, Waker::noop());
                    let ids = hosts[0].emit(2 * instance..2 * instance + 2, key);
                    owed.extend(ids.into_iter().filter(|_| key.starts_with(prefix)));
                    let is_woken = hosts[0].board.get_mut().due.pop().is_some();
                    assert_eq!(is_woken, at == 0 && was_idle && !owed.is_empty());
                    Ok(())
                }
                3 => {
                    let tail = hosts[0].tail.clone();
                    hosts[1].restore(&tail);
                    let after = reader.bookmark(hosts[at].board.get_mut()).to_string().parse().unwrap();
                    reader.close(hosts[at].board.get_mut());
                    at = below(2);
                    hosts[at].open(prefix, EventStart::After(after)).map(|new| reader = new)
                }
                _ => hosts[at].next(&mut reader).map(|event| {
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
fn without_files_only_a_subscriber_that_wanted_a_dropped_event_is_lost() {
    let mut host = Host::new(0);
    let [mut stalled, mut quiet] = ["a", "b"].map(|prefix| host.open(prefix, EventStart::Now).unwrap());
    host.emit(0..100, "a");
    let wanted = host.emit(100..101, "b");
    assert_eq!(
        (host.next(&mut stalled), stalled.bookmark(&host.board.borrow())),
        (Err(EventsLost), EventId::START)
    );
    assert_eq!(host.drain(&mut quiet), (wanted, false));
    let starts = [EventStart::After(EventId::START), EventStart::Oldest, EventStart::Last(2)];
    assert_eq!((starts.map(|start| host.read(start).0.len()), host.disk.used()), ([0, 12, 2], 0));

    // A peer's state that begins after the last known event may hide a wanted one.
    let mut peer = host.tail.clone();
    (101..200).for_each(|instance| emit(&mut peer, origin(1, 1, instance), &["a"]));
    assert!(!quiet.watch(host.board.get_mut(), Waker::noop()));
    host.restore(&peer);
    assert_eq!((host.board.get_mut().due.len(), host.next(&mut quiet)), (1, Err(EventsLost)));
}

#[test]
fn a_subscriber_resumes_after_any_event_also_across_a_migration_and_may_end_at_the_present() {
    let mut host = Host::new(32 << 10);
    let mut ids = host.emit(50..150, "a");
    ids.extend(host.emit(0..40, "a"));
    for (at, id) in ids.iter().enumerate() {
        assert_eq!(host.read(EventStart::After(*id)), (ids[at + 1..].to_vec(), false));
    }
    let mut readers = [EventStart::Oldest, EventStart::Last(2)].map(|start| host.open("a", start).unwrap());
    readers.iter_mut().for_each(|reader| reader.end_at_present(host.board.get_mut()));
    host.emit(200..400, "a");
    assert_eq!(readers.map(|mut reader| host.drain(&mut reader).0), [ids.clone(), ids[138..].into()]);
    assert_eq!(host.board.get_mut().oldest_time(), Some(50));
}

#[test]
fn a_reload_takes_events_back_and_a_subscriber_waits_for_the_replay() {
    let mut host = Host::new(32 << 10);
    let mut ids = host.emit(0..100, "a");
    let snapshot = host.tail.clone();
    let void = host.emit(100..101, "void");
    host.emit(101..200, "a");
    let (mut reader, mut idle) =
        (host.open("", EventStart::After(ids[98])).unwrap(), host.open("", EventStart::Now).unwrap());
    host.board.get_mut().set_hidden(true);
    host.restore(&snapshot);
    assert_eq!([&mut reader, &mut idle].map(|reader| host.next(reader)), [Ok(None); 2]);
    ids.extend(host.emit(101..201, "a"));
    host.board.get_mut().set_hidden(false);
    assert_eq!([&mut reader, &mut idle].map(|reader| host.drain(reader).0), [&ids[99..], &ids[199..]]);
    assert!(host.open("", EventStart::After(void[0])).is_err());
}

#[test]
fn the_files_give_way_on_a_full_disk_and_damage_is_a_gap() {
    let mut host = Host::new(32 << 10);
    host.emit(0..2000, "a");
    assert!((28 << 10..=32 << 10).contains(&host.disk.used()), "{}", host.disk.used());
    host.disk.1.set(16 << 10);
    let ids = host.emit(2000..3000, "a");
    let (kept, _) = host.read(EventStart::Oldest);
    assert!((1..=8 << 10).contains(&host.disk.used()) && kept.len() > 100 && ids.ends_with(&kept));
    host.disk.0.get_mut().values_mut().nth(1).unwrap()[30] ^= 1;
    let (read, is_lost) = host.read(EventStart::Oldest);
    assert!(is_lost && !read.is_empty() && kept.starts_with(&read));
}

/// Every later release must read these files.
#[test]
fn a_file_keeps_its_name_and_its_bytes() {
    let mut host = Host::new(1 << 20);
    let id = host.emit(7..8, "key")[0];
    host.restore(&EventTail { floor: id, ..EventTail::default() });
    host.board.get_mut().flush_for_save(&host.disk, 9);
    let numbers = [0, 1, id.tag, 3, 1].map(u32::to_be_bytes).concat();
    let rest =
        [&1_u32.to_be_bytes()[..], &4_u64.to_be_bytes(), &7_u64.to_be_bytes(), &numbers, b"key0"].concat();
    let contents = [&XxHash3_64::oneshot(&rest).to_be_bytes()[..], &rest].concat();
    assert_eq!(*host.disk.0.get_mut(), [(format!("0000000000_start_{id}_7.events"), contents)].into());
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
