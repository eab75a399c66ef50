use super::*;
use crate::protocol::safety::value_list::Position;
use crate::replica::replies::RequestId;
use core::time::Duration;

const ORIGIN: ValueOrigin = ValueOrigin { position: Position::START, client: 1, session: 2, sequence: 3 };
const ID: Option<RequestId> = Some(RequestId { client: 1, sequence: 1 });

/// The command `[key, after]` sets a timer, and `[key]` cancels it. The timer 0 sets itself again.
#[derive(Default)]
struct Alarm {
    timers: Option<Timers>,
    is_database: bool,
    applied: u8,
    fired: Vec<u8>,
}

impl Machine for Alarm {
    fn apply(&mut self, _: &ValueOrigin, command: &[u8], reply: &mut Vec<u8>) {
        self.applied += 1;
        reply.push(self.applied);
        match (command, &mut self.timers) {
            (&[key, after], Some(timers)) => timers.set(&[key], Duration::from_nanos(after.into())),
            (key, Some(timers)) => _ = timers.cancel(key),
            _ => {}
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        self.timers.as_mut()
    }

    fn on_timer(&mut self, key: &[u8]) {
        self.fired.push(key[0]);
        if key == [0] {
            self.timers().unwrap().set(key, Duration::ZERO);
        }
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }

    fn has_position(&self) -> bool {
        self.is_database && self.applied > 0
    }
}

fn timed() -> Service<Alarm> {
    Service::new(Alarm { timers: Some(Timers::default()), ..Alarm::default() }).unwrap()
}

impl Service<Alarm> {
    fn send(&mut self, envelope: Envelope<'_>) -> Result<Result<Vec<u8>, Refusal>, Unsupported> {
        let mut reply = Vec::new();
        Ok(self.apply(&ORIGIN, &envelope.seal(2, 3), &mut reply)?.map(|()| reply))
    }

    fn at(&mut self, time: Nanos, command: &[u8]) {
        self.send(Envelope { time: Some(time), command, ..Envelope::default() }).unwrap().unwrap();
    }

    fn tick(&mut self, time: Nanos, seen: u64) -> Vec<u8> {
        self.send(Envelope { time: Some(time), tick: Some(seen), ..Envelope::default() }).unwrap().unwrap();
        core::mem::take(&mut self.machine.fired)
    }
}

#[test]
fn timers_fire_by_deadline_and_time_never_goes_back() {
    let mut service = timed();
    for command in [&[1, 30][..], &[2, 10], &[3, 10], &[4, 5], &[4], &[5, 1], &[5, 20]] {
        service.at(100, command);
    }
    service.at(50, &[6, 10]);
    assert_eq!(service.needs().tick, Some((110, 7)));
    assert_eq!(service.tick(109, 7), []);
    assert_eq!(service.machine.timers().unwrap().remaining(&[1]), Some(Duration::from_nanos(21)));
    assert_eq!(service.tick(130, 7), [2, 3, 6, 5, 1]);
    assert_eq!(service.needs().tick, None);
}

#[test]
fn the_timer_of_a_plain_command_starts_with_a_tick_that_has_seen_it() {
    let mut service = timed();
    service.at(100, b"");
    service.apply(&ORIGIN, &[1, 10], &mut Vec::new()).unwrap().unwrap();
    assert_eq!((service.tick(500, 0), service.needs().tick), (vec![], Some((0, 1))));
    assert_eq!((service.tick(900, 1), service.tick(909, 1), service.tick(910, 1)), (vec![], vec![], vec![1]));
}

#[test]
fn a_timer_that_sets_itself_fires_once_per_tick() {
    let mut service = timed();
    service.at(100, &[0, 0]);
    assert_eq!((service.tick(100, 1), service.tick(100, 2)), (vec![0], vec![0]));
}

#[test]
fn a_snapshot_replaces_time_timers_and_replies() {
    let (mut service, mut other) = (timed(), timed());
    assert_eq!(service.bookkeeping(), []);
    let request = Envelope { time: Some(100), id: ID, tick: None, command: &[1, 10] };
    assert_eq!(service.send(request), Ok(Ok(vec![1])));
    other.at(7, &[2, 1]);
    other.restore(&service.bookkeeping(), &mut &[][..]).unwrap();
    assert_eq!(other.bookkeeping(), service.bookkeeping());
    assert_eq!((other.send(request), other.machine.applied), (Ok(Ok(vec![1])), 1));
    assert_eq!(other.send(Envelope { command: b"", ..request }), Ok(Err(Refusal::IdReused)));
    assert_eq!(other.tick(110, 1), [1]);

    let refusal = Service::new(Alarm::default()).unwrap().restore(&service.bookkeeping(), &mut &[][..]);
    assert!(refusal.unwrap_err().to_string().contains("holds timers"));
}

#[test]
fn a_database_is_refused_timers_and_request_ids() {
    let database =
        |timers, applied| Service::new(Alarm { timers, is_database: true, applied, fired: Vec::new() });
    assert!(database(Some(Timers::default()), 1).is_err());
    assert_eq!(
        database(Some(Timers::default()), 0).unwrap().apply(&ORIGIN, b"", &mut Vec::new()),
        Err(Unsupported)
    );
    let mut new = database(None, 0).unwrap();
    assert_eq!(new.send(Envelope { id: ID, ..Envelope::default() }), Err(Unsupported));
    assert_eq!(new.machine.applied, 1);
}

#[test]
fn a_database_passes_the_request_ids_and_ticks_that_reached_its_log() {
    let mut restarted = Service::new(Alarm { is_database: true, applied: 1, ..Alarm::default() }).unwrap();
    let mut committed_late = Service::new(Alarm::default()).unwrap();
    committed_late.apply(&ORIGIN, b"", &mut Vec::new()).unwrap().unwrap();
    committed_late.machine.is_database = true;
    for service in [&mut restarted, &mut committed_late] {
        assert_eq!(service.send(Envelope { id: ID, ..Envelope::default() }), Ok(Ok(vec![2])));
        assert_eq!((service.tick(100, 0), service.machine.applied), (vec![], 2));
        assert!(service.needs().has_position && service.bookkeeping().is_empty());
    }
}
