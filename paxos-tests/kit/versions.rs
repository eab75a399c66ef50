//! The test kit runs a typed service before and after its upgrade, and beside its previous version.

use crate::finds;
use paxos::testing::Simulation;
use paxos::{Context, Rejection, Service, Typed};
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// Version 2 accepts withdrawals, and should do so only from `SINCE` = 2 on.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Account<const HIGHEST: u32, const SINCE: u32>(i64);

impl<const HIGHEST: u32, const SINCE: u32> Service for Account<HIGHEST, SINCE> {
    type Command = i64;
    type Reply = i64;
    const VERSIONS: RangeInclusive<u32> = 1..=HIGHEST;

    fn apply(&mut self, amount: i64, context: &mut Context<Self>) -> Result<i64, Rejection> {
        if amount < 0 && context.version() < SINCE {
            return Err(format!("release {HIGHEST} takes no withdrawal yet").into());
        }
        self.0 += amount;
        Ok(self.0)
    }
}

fn simulation<const SINCE: u32>() -> Simulation {
    Simulation::of_service(Account::<2, SINCE>::default, |random| random.pick(&[1, -100]))
        .previous_version(|| Typed::new(Account::<1, 2>::default()))
        .seeds(1..=1)
}

#[test]
fn a_change_that_waits_for_the_upgrade_passes() {
    simulation::<2>().run();
}

#[test]
fn a_change_before_the_upgrade_is_found() {
    finds(simulation::<1>(), &["`-100`, the new version replies"]);
}

#[test]
fn an_invariant_that_only_the_new_version_breaks_is_found() {
    finds(simulation::<2>().invariant("no debt", |account: &Account<2, 2>| account.0 >= 0), &["no debt"]);
}
