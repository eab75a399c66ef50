//! Events in fixtures and in simulations.

use paxos::testing::{Fixture, Random, Simulation};
use paxos::{Context, Service, Typed};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::ops::RangeInclusive;
use std::time::{Duration, UNIX_EPOCH};

const FIRST: u8 = 0;
const WITH_VERSION: u8 = 1;
const WITHOUT_VERSION: u8 = 2;
const READS_CLOCK: u8 = 3;

/// Rings three times, at the interval that the command gives in seconds. Later releases also emit `set`.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Bell<const RELEASE: u8> {
    seconds: u64,
    left: u8,
}

impl<const RELEASE: u8> Service for Bell<RELEASE> {
    type Command = u64;
    type Reply = ();
    const VERSIONS: RangeInclusive<u32> = if RELEASE == WITH_VERSION { 1..=2 } else { 1..=1 };
    const HAS_TIMERS: bool = true;
    const HAS_EVENTS: bool = true;
    const EVENT_BYTES: usize = 200;

    fn apply(&mut self, seconds: u64, context: &mut Context<Self>) {
        *self = Bell { seconds, left: 3 };
        context.set_timer("ring", Duration::from_secs(seconds));
        if RELEASE == READS_CLOCK {
            context.emit("set", &UNIX_EPOCH.elapsed().unwrap());
        } else if RELEASE == WITHOUT_VERSION || context.version() == 2 {
            context.emit("set", &(1.0 / seconds as f64));
        }
    }

    fn on_timer(&mut self, key: &str, context: &mut Context<Self>) {
        context.emit(key, &(context.now().as_secs() % 3600));
        self.left -= 1;
        if self.left > 0 {
            context.set_timer(key, Duration::from_secs(self.seconds));
        }
    }
}

fn deploy<const RELEASE: u8>() -> Simulation {
    Simulation::of_service(Bell::<RELEASE>::default, |random: &mut Random| random.below(3))
        .previous_version(|| Typed::new(Bell::<FIRST>::default()))
        .seeds(1..=1)
}

#[test]
fn a_fixture_fires_timers_at_their_deadlines_and_keeps_every_event() {
    let mut bell = Fixture::new(Bell::<WITH_VERSION>::default());
    bell.execute(&10).unwrap();
    bell.advance(Duration::from_secs(100));
    assert!(bell.upgrade(3).is_err());
    bell.upgrade(2).unwrap();
    bell.execute(&0).unwrap();
    bell.advance(Duration::from_secs(1));
    let mut events = bell.take_events();
    assert!(events.remove(3).json().starts_with(r#"{"unencodable":"#), "JSON has no infinity");
    assert!(events.iter().map(|event| event.value::<u64>().unwrap()).eq([10, 20, 30, 100, 100, 100]));
}

/// Returns and emits an order, which has the fields `id` and `note` or only the first.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Shop<const HAS_NOTE: bool, const STEP: u64 = 1>(u64);

impl<const HAS_NOTE: bool, const STEP: u64> Service for Shop<HAS_NOTE, STEP> {
    type Command = u64;
    type Reply = Value;
    const HAS_EVENTS: bool = true;

    fn apply(&mut self, id: u64, context: &mut Context<Self>) -> Value {
        let order = if HAS_NOTE { json!([{"id": id * STEP, "note": ""}]) } else { json!([{"id": id}]) };
        context.emit("placed", &order);
        order
    }
}

#[test]
fn replies_and_events_may_gain_a_field_but_not_lose_or_change_one() {
    fn passes<Old: Service + Default, New: Service<Command = u64> + Default>() -> bool {
        let simulation = Simulation::of_service(New::default, |random: &mut Random| random.below(3));
        simulation.previous_version(|| Typed::new(Old::default())).seeds(1..=1).try_run().is_ok()
    }
    assert!(passes::<Shop<false>, Shop<true>>());
    assert!(!passes::<Shop<true>, Shop<false>>());
    assert!(!passes::<Shop<false>, Shop<true, 2>>());
}

#[test]
fn events_must_be_the_same_on_all_replicas_and_in_both_releases() {
    deploy::<WITH_VERSION>().run();
    for simulation in [deploy::<WITHOUT_VERSION>(), deploy::<READS_CLOCK>()] {
        let found = simulation.try_run().unwrap_err();
        assert!(found.finding().contains(" emits ["), "{found}");
    }
}
