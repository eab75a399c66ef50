use super::*;
use crate::envelope::Declaration;
use crate::replies::RequestId;
use core::time::Duration;

const ORIGIN: ValueOrigin = ValueOrigin { position: Position::START, client: 1, session: 2, sequence: 3 };
const ID: Option<RequestId> = Some(RequestId { client: 1, sequence: 1 });

/// The command `[key, after]` sets a timer, and `[key]` cancels it. The timer 0 sets itself again.
#[derive(Clone, Default)]
struct Alarm {
    timers: Option<Timers>,
    is_database: bool,
    /// `Some`: the database stores records.
    records: Option<Vec<u8>>,
    name: Option<&'static str>,
    versions: Option<RangeInclusive<u32>>,
    /// The active version, and those to which it has converted its state.
    version: (u32, Vec<u32>),
    applied: u8,
    fired: Vec<u8>,
    has_events: bool,
    is_typed: bool,
}

struct NoRules;

impl CommandRules for NoRules {
    fn admit<'a>(&self, command: &'a [u8]) -> Translation<'a> {
        Ok(command.into())
    }

    fn conform<'a>(&self, command: &'a [u8]) -> Translation<'a> {
        Ok(command.into())
    }

    fn needs_validation(&self) -> bool {
        false
    }

    fn find_loss(&self, _: &[u8]) -> Option<String> {
        None
    }

    fn outcome(&self, _: &[u8]) -> CommandOutcome {
        CommandOutcome::Applied
    }

    fn identify(&self, _: &[u8]) -> u64 {
        0
    }

    fn digest_scheme(&self) -> u64 {
        0
    }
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

    fn position(&self) -> Option<Position> {
        (self.is_database && self.applied > 0).then_some(ORIGIN.position)
    }

    fn load_records(&mut self) -> Option<Vec<u8>> {
        self.records.clone()
    }

    fn store_record(&mut self, _: Position, record: &[u8], replaces: bool) {
        let records = self.records.as_mut().unwrap();
        records.splice(if replaces { 0 } else { records.len() }.., record.iter().copied());
    }

    fn event_bytes_kept(&self) -> Option<usize> {
        self.has_events.then_some(1000)
    }

    fn take_emitted(&mut self) -> Vec<Emission> {
        [Emission { key: "key".into(), json: "0".into() }].into()
    }

    fn service_name(&self) -> Option<&str> {
        self.name
    }

    fn service_versions(&self) -> RangeInclusive<u32> {
        self.versions.clone().unwrap_or(1..=1)
    }

    fn set_service_version(&mut self, version: u32) {
        self.version.0 = version;
    }

    fn on_upgrade(&mut self, version: u32) {
        self.version.1.push(version);
    }

    fn shape(&self) -> Option<Arc<[u8]>> {
        self.is_typed.then(|| [1].into())
    }

    fn is_undecodable(reply: &[u8]) -> bool {
        reply == [1] // Only the first command.
    }

    fn adopt_shape(&mut self, _: Option<&[u8]>, _: u32) -> Result<Option<Box<dyn CommandRules>>, String> {
        Ok(Some(Box::new(NoRules)))
    }
}

fn timed() -> Service<Alarm> {
    Service::new(Alarm { timers: Some(Timers::default()), ..Alarm::default() }).unwrap()
}

pub(crate) fn idle() -> Service<impl Machine> {
    Service::new(Alarm::default()).unwrap()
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
    let request = Envelope { time: Some(100), id: ID, command: &[1, 10], ..Envelope::default() };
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
fn a_database_without_records_is_refused_timers_and_request_ids() {
    let database =
        |timers, applied| Service::new(Alarm { timers, is_database: true, applied, ..Alarm::default() });
    assert!(database(Some(Timers::default()), 1).is_err());
    assert_eq!(
        database(Some(Timers::default()), 0).unwrap().apply(&ORIGIN, b"", &mut Vec::new()),
        Err(Unsupported::Database)
    );
    let mut new = database(None, 0).unwrap();
    assert_eq!(new.send(Envelope { id: ID, ..Envelope::default() }), Err(Unsupported::Database));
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
        assert!(service.needs().lacks_records && service.bookkeeping().is_empty());
    }
}

/// A command of level 3 from a sender that has applied as much as this service.
fn stamped<'a>(service: &mut Service<Alarm>, time: Nanos, command: &'a [u8]) -> Envelope<'a> {
    let Needs { values: seen, base, .. } = service.needs();
    let context = Some(Context { seen, base: base.number, ..Context::default() });
    Envelope { time: Some(time), context, command, ..Envelope::default() }
}

impl Service<Alarm> {
    fn call(&mut self, time: Nanos, command: &[u8]) {
        let envelope = stamped(self, time, command);
        self.send(envelope).unwrap().unwrap();
    }

    /// Sends a tick of level 3, and returns the timers that have fired.
    fn change(&mut self, time: Nanos, change: Option<Change>) -> Result<Vec<u8>, Unsupported> {
        let tick = stamped(self, time, b"");
        let context = tick.context.map(|context| Context { change, ..context });
        self.send(Envelope { tick: Some(0), context, ..tick })?.unwrap();
        Ok(core::mem::take(&mut self.machine.fired))
    }

    fn upgrade(&mut self, service: &str, version: u32) -> Result<(), Unsupported> {
        self.change(1, Some(Change::Upgrade { service: service.parse().unwrap_or_default(), version }))
            .map(drop)
    }
}

#[test]
fn at_level_3_a_timer_counts_from_a_stamp_that_was_read_after_it_was_set() {
    let mut service = timed();
    let in_flight = stamped(&mut service, 101, b"");
    service.call(100, &[1, 10]);
    service.send(in_flight).unwrap().unwrap();
    assert_eq!([900, 909, 910].map(|time| service.change(time, None).unwrap()), [vec![], vec![], vec![1]]);
    assert_eq!(service.needs().tick, None);
}

#[test]
fn a_stamp_from_before_a_rebase_or_from_the_end_of_time_is_void() {
    let mut service = timed();
    service.call(100, &[1, 10]);
    let in_flight = stamped(&mut service, 5_000, b"");
    service.change(100, Some(Change::Rebase { skew: 70 })).unwrap();
    service.send(in_flight).unwrap().unwrap();
    service.call(Nanos::MAX, b"");
    assert_eq!((service.now, service.needs().base.skew, service.machine.applied), (100, 70, 3));
    assert_eq!(service.change(110, None), Ok(vec![1]));
}

#[test]
fn only_a_read_counts_from_the_present() {
    let mut service = timed();
    service.at(100, &[1, 10]);
    let remaining = |service: &mut Service<Alarm>| service.machine.timers().unwrap().remaining(&[1]).unwrap();
    let now = |service: &mut Service<Alarm>| service.machine.timers().unwrap().now().as_nanos();
    service.set_present(Some(99));
    assert_eq!(now(&mut service), 100);
    service.set_present(Some(106));
    assert_eq!((now(&mut service), remaining(&mut service)), (106, Duration::from_nanos(4)));
    service.apply(&ORIGIN, b"", &mut Vec::new()).unwrap().unwrap();
    assert_eq!((now(&mut service), remaining(&mut service)), (100, Duration::from_nanos(10)));
}

fn release(name: &'static str, versions: RangeInclusive<u32>) -> Service<Alarm> {
    let name = Some(name).filter(|name| !name.is_empty());
    Service::new(Alarm { name, versions: Some(versions), ..Alarm::default() }).unwrap()
}

#[test]
fn a_version_begins_at_its_switch_and_code_without_it_stops_there() {
    let (mut old, mut new) = (release("a", 1..=1), release("a", 1..=2));
    new.call(1, b"");
    old.restore(&new.bookkeeping(), &mut &[][..]).expect("a rollback works before the switch");
    assert_eq!((old.upgrade("b", 2), old.upgrade("", 2)), (Ok(()), Ok(())));
    assert!(matches!(old.upgrade("a", 2), Err(Unsupported::Version { version: 2, .. })));
    [2, 2, 1].into_iter().for_each(|version| new.upgrade("a", version).unwrap());
    assert_eq!(new.machine.version, (2, vec![2]));

    let refusal = old.restore(&new.bookkeeping(), &mut &[][..]).unwrap_err().to_string();
    assert!(refusal.contains("service `a` has version 2"), "{refusal}");
    let mut newest = release("a", 2..=3);
    assert!(newest.apply(&ORIGIN, b"", &mut Vec::new()).is_err(), "it cannot replay version 1");
    newest.restore(&new.bookkeeping(), &mut &[][..]).unwrap();
    assert_eq!(newest.machine.version, (2, vec![]));
}

#[test]
fn a_state_goes_only_to_its_own_service_which_may_take_a_name() {
    let [unnamed, a] = ["", "a"].map(|name| release(name, 1..=1).bookkeeping());
    assert_eq!((name_of(&a).to_string(), name_of(&unnamed).is_named()), ("a".into(), false));
    for (name, bookkeeping, is_stored, is_fetched) in
        [("a", &a, true, true), ("b", &a, false, false), ("", &a, false, false), ("a", &unnamed, true, false)]
    {
        let mut service = release(name, 1..=1);
        assert_eq!(service.identity.check_offer(bookkeeping, false).is_ok(), is_fetched);
        assert_eq!(service.restore(bookkeeping, &mut &[][..]).is_ok(), is_stored);
    }
    assert_eq!(Service::new(Alarm { name: Some("a b"), ..Alarm::default() }).err(), Some(Unsupported::Name));
}

#[test]
fn a_database_finds_time_timers_replies_and_version_in_its_records_after_every_value() {
    let (timers, records, versions) = (Some(Timers::default()), Some(Vec::new()), Some(1..=2));
    let mut service =
        Service::new(Alarm { timers, records, versions, is_database: true, ..Alarm::default() }).unwrap();
    service.at(1, &[9, 200]);
    for step in 1..120_u8 {
        let (time, command) = (Nanos::from(step) * 3, [step % 7, step % 11]);
        match step % 4 {
            _ if step == 50 => service.upgrade("", 2).unwrap(),
            0 => _ = service.change(time, None).unwrap(),
            1 => service.apply(&ORIGIN, &command[..1], &mut Vec::new()).unwrap().unwrap(),
            _ => {
                let id = Some(RequestId::from_key(&[step]));
                let request = Envelope { id, ..stamped(&mut service, time, &command) };
                service.send(request).unwrap().unwrap();
            }
        }
        let stored = Alarm { timers: Some(Timers::default()), ..service.machine.clone() };
        assert_eq!(Service::new(stored).unwrap().bookkeeping(), service.bookkeeping(), "after step {step}");
    }
    assert!(service.machine.records.as_ref().unwrap().len() < 3 * service.bookkeeping().len());
    service.machine.applied = 0;
    assert_eq!(Service::new(service.machine).err(), Some(Unsupported::Records));
}

#[test]
fn events_change_the_bookkeeping_only_while_the_host_keeps_them() {
    let mut service = Service::new(Alarm { has_events: true, ..Alarm::default() }).unwrap();
    for keeps_events in [false, true] {
        service.keeps_events = keeps_events;
        service.apply(&ORIGIN, b"", &mut Vec::new()).unwrap().unwrap();
        assert_eq!(service.bookkeeping().is_empty(), !keeps_events);
    }
    let mut restored = Service::new(Alarm::default()).unwrap();
    restored.restore(&service.bookkeeping(), &mut &[][..]).unwrap();
    assert_eq!(restored.events().last(), service.events().last());
}

fn typed(versions: RangeInclusive<u32>) -> Service<Alarm> {
    let (name, versions, timers) = (Some("late"), Some(versions), Some(Timers::default()));
    Service::new(Alarm { name, versions, timers, is_typed: true, ..Alarm::default() }).unwrap()
}

impl Service<Alarm> {
    /// Applies the tick with which a replica in this session lets the service begin.
    fn hear_begin(&mut self, session: u64) {
        let change = Some(Change::Begin { service: self.identity.name, version: self.identity.lowest });
        let context = Some(Context { change, ..Context::default() });
        let tick = Envelope { tick: Some(0), context, ..Envelope::default() }.seal(session, ORIGIN.sequence);
        self.apply(&ValueOrigin { session, ..ORIGIN }, &tick, &mut Vec::new()).unwrap().unwrap();
    }

    fn declaration(&mut self) -> Envelope<'static> {
        let declaration = Declaration { service: self.identity.name, version: self.version, replaces: 0 };
        Envelope {
            time: None,
            tick: Some(0),
            note: Some(ShapeNote::Declares(declaration)),
            ..stamped(self, 0, b"1")
        }
    }
}

#[test]
fn a_late_service_skips_all_before_its_first_tick_and_then_agrees_with_a_replay() {
    let (mut late, mut replay) = (typed(1..=1), typed(1..=1));
    late.await_begin();
    let foreign = Envelope { id: ID, ..stamped(&mut replay, 100, b"") };
    for service in [&mut late, &mut replay] {
        service.send(foreign).unwrap().unwrap();
        service.hear_begin(7);
    }
    assert_eq!((late.machine.applied, late.bookkeeping()), (0, replay.bookkeeping()));
    let values = late.needs().values;
    late.hear_begin(8);
    assert_eq!(late.needs().values, values + 1, "only the first tick counts");

    let (mut waiting, mut restarted) = (typed(2..=3), typed(2..=3));
    waiting.await_begin();
    restarted.restore(&waiting.bookkeeping(), &mut &[][..]).unwrap();
    restarted.send(foreign).unwrap().unwrap();
    restarted.hear_begin(7);
    assert_eq!((restarted.machine.applied, restarted.version()), (0, 2));
}

#[test]
fn a_state_stops_when_its_service_has_begun_elsewhere() {
    let [mut original, mut retired, mut waiting, mut new] = [(); 4].map(|()| typed(1..=1));
    let other = Err(Unsupported::OtherBeginning(new.identity.name));
    let first = original.declaration();
    original.send(first).unwrap().unwrap();
    waiting.await_begin();
    assert_eq!(waiting.send(first), other);
    retired.hear_begin(7);
    [&mut original, &mut retired, &mut new].into_iter().for_each(|service| service.hear_begin(8));
    let second = new.declaration();
    assert_eq!([original.send(second), retired.send(second)], [other.clone(), other]);
    assert!(new.send(second).is_ok());
}

#[test]
fn the_stamps_of_a_late_service_start_no_timer_of_another() {
    let (mut first, mut late) = (timed(), typed(1..=1));
    late.hear_begin(7);
    first.call(100, &[1, 10]);
    first.send(stamped(&mut late, 100, b"")).unwrap().unwrap();
    assert!(first.needs().has_unstarted_timers);
    first.call(100, b"");
    assert!(!first.needs().has_unstarted_timers);
}

#[test]
fn rejections_are_undone_from_the_first_shape_or_the_next_upgrade_at_level_7_on() {
    let send_at = |level, service: &mut Service<Alarm>, envelope: Envelope<'_>| {
        let position = Position { digest: u64::from(level == 7), ..ORIGIN.position };
        service
            .apply(&ValueOrigin { position, ..ORIGIN }, &envelope.seal(2, 3), &mut Vec::new())
            .unwrap()
            .unwrap();
        let mut restored = typed(1..=3);
        restored.restore(&service.bookkeeping(), &mut &[][..]).unwrap();
        assert_eq!(restored.switches.undoes_rejections, service.switches.undoes_rejections);
        assert_eq!(service.switches.has_level_7, level == 7);
        service.switches.undoes_rejections
    };
    let upgrade = |service: &Service<Alarm>, version| {
        let change = Some(Change::Upgrade { service: service.identity.name, version });
        Envelope {
            tick: Some(0),
            context: Some(Context { change, ..Context::default() }),
            ..Envelope::default()
        }
    };
    let (mut new, mut old) = (typed(1..=3), typed(1..=3));
    let (declaration, [second, third]) = (new.declaration(), [2, 3].map(|version| upgrade(&old, version)));
    assert!(send_at(7, &mut new, declaration));
    assert!(!send_at(6, &mut old, declaration) && !send_at(6, &mut old, second));
    let (service, replaces) = (old.identity.name, old.contract().unwrap().recorded_hash());
    let note = Some(ShapeNote::Declares(Declaration { service, version: 2, replaces }));
    assert!(!send_at(7, &mut old, Envelope { note, ..declaration }), "another shape is no new version");
    assert!(send_at(7, &mut old, third));
}

/// That of a value of level 7.
const LIVE: ValueOrigin = ValueOrigin { position: Position { digest: 1, ..Position::START }, ..ORIGIN };

#[test]
fn a_plain_command_runs_at_the_time_of_a_time_tick_or_of_a_stamp_whose_sender_had_applied_it() {
    let stamp = |seen, command| {
        let context = Some(Context { seen, ..Context::default() });
        let tick = Envelope { time: Some(50), tick: Some(0), context, command, ..Envelope::default() };
        Stamp::read(&ORIGIN, &tick.seal(ORIGIN.session, ORIGIN.sequence)).unwrap()
    };
    let mut service = timed();
    assert_eq!([ORIGIN, LIVE].map(|origin| service.undated_number(&origin, &[1, 5])), [None, Some(0)]);
    assert_eq!(idle().undated_number(&LIVE, &[1, 5]), None);
    let stamps = [stamp(0, b""), stamp(1, b""), stamp(0, TIME_TICK)];
    assert_eq!(stamps.map(|stamp| stamp.dates(0)), [false, true, true]);
    service.steps.stamp = Some(stamps[2]);
    service.apply(&LIVE, &[1, 5], &mut Vec::new()).unwrap().unwrap();
    assert_eq!(service.machine.timers.unwrap().now(), Duration::from_nanos(50));
}

#[test]
fn a_service_is_unused_until_it_applies_a_command_and_only_a_snapshot_of_level_7_says_so() {
    let new = || Service::new(Alarm { is_typed: true, name: Some("shop"), ..Alarm::default() }).unwrap();
    for (origin, commands, expected) in
        [(LIVE, 1, [true; 2]), (LIVE, 2, [false; 2]), (ORIGIN, 1, [true, false])]
    {
        let (mut service, mut restored) = (new(), new());
        (0..commands).for_each(|_| service.apply(&origin, b"", &mut Vec::new()).unwrap().unwrap());
        restored.restore(&service.bookkeeping(), &mut &b""[..]).unwrap();
        assert_eq!([service.needs().is_unused, restored.needs().is_unused], expected);
        assert_eq!(restored.bookkeeping(), service.bookkeeping());
    }
}
