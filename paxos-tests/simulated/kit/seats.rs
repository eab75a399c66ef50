//! Mistakes on which all replicas agree: only invariants, a previous version or a closer look find them.

use crate::finds;
use paxos::testing::{Random, Simulation, Step};
use paxos::{Snapshot, StateMachine, Timers, Value};
use std::collections::HashMap;
use std::io::{self, Read};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    None,
    SellsTwice,
    LosesUndigestedField,
    NeedsTime,
    OtherPrice,
    OtherSnapshot,
}

/// A hash map, so that equal states have different snapshots. The digest omits the revenue.
struct Seats {
    owners: HashMap<String, String>,
    revenue: u64,
    timers: Timers,
    mistake: Mistake,
}

impl StateMachine for Seats {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        let (buyer, seat) = str::from_utf8(command.bytes).unwrap().split_once(' ').unwrap();
        if self.mistake == Mistake::NeedsTime {
            self.timers.now().checked_sub(Duration::from_secs(60)).expect("a minute ago");
        }
        if !self.owners.contains_key(seat) || self.mistake == Mistake::SellsTwice {
            let price = if self.mistake == Mistake::OtherPrice { 12 } else { 10 };
            self.owners.insert(seat.into(), buyer.into());
            self.revenue += price;
            reply.extend(format!("sold for {price}").bytes());
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        Some(&mut self.timers)
    }

    fn digest(&self) -> Option<u64> {
        Some(self.owners.len() as u64)
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let bytes = serde_json::to_vec(&(self.revenue, &self.owners)).unwrap();
        let header = if self.mistake == Mistake::OtherSnapshot { "v2" } else { "" };
        Some(Box::new(move |to| to.write_all(&[header.as_bytes(), &bytes].concat())))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let text = io::read_to_string(from)?;
        let text = if self.mistake == Mistake::OtherSnapshot { text.trim_start_matches("v2") } else { &text };
        let revenue;
        (revenue, self.owners) = serde_json::from_str(text)?;
        self.revenue = if self.mistake == Mistake::LosesUndigestedField { 0 } else { revenue };
        Ok(())
    }
}

fn seats(mistake: Mistake) -> Seats {
    Seats { owners: HashMap::new(), revenue: 0, timers: Timers::default(), mistake }
}

fn simulation(mistake: Mistake) -> Simulation {
    let command = |random: &mut Random| format!("{} s{}", random.pick(&["ada", "bob"]), random.below(40));
    let keeps_owners = |step: &Step<'_, Seats>| {
        step.before.owners.iter().all(|(seat, owner)| step.after.owners[seat] == *owner)
    };
    Simulation::new(move || seats(mistake), command)
        .step_invariant("a sold seat keeps its owner", keeps_owners)
        .seeds(1..=1)
}

fn is_paid(seats: &Seats) -> bool {
    seats.revenue == 10 * seats.owners.len() as u64
}

#[test]
fn the_correct_seats_pass() {
    simulation(Mistake::None)
        .invariant("each seat is paid once", is_paid)
        .previous_version(|| seats(Mistake::None))
        .run();
}

#[test]
fn selling_a_seat_twice_is_found() {
    finds(
        simulation(Mistake::SellsTwice).invariant("each seat is paid once", is_paid),
        &["the invariant", "is broken"],
    );
}

#[test]
fn a_lost_field_that_the_digest_omits_is_found() {
    finds(simulation(Mistake::LosesUndigestedField), &["`restore` loses something"]);
}

#[test]
fn a_panic_while_the_time_is_zero_is_found() {
    finds(simulation(Mistake::NeedsTime), &["a minute ago", "seats.rs"]);
}

#[test]
fn a_version_that_treats_old_commands_differently_is_found() {
    let simulation = simulation(Mistake::OtherPrice).previous_version(|| seats(Mistake::None));
    finds(simulation, &["the new version replies `sold for 12` instead of `sold for 10`"]);
}

#[test]
fn a_snapshot_that_prevents_a_rollback_is_found() {
    let simulation = simulation(Mistake::OtherSnapshot).previous_version(|| seats(Mistake::None));
    finds(simulation, &["the previous version refuses the snapshot"]);
}

#[test]
#[should_panic(expected = "is about u8, which this simulation does not run")]
fn an_invariant_of_another_type_is_refused() {
    let _ = simulation(Mistake::None).invariant("wrong", |_: &u8| true);
}
