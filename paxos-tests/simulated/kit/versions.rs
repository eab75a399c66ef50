//! The test kit runs a typed service before and after its upgrade, and beside its previous version.

use crate::finds;
use paxos::testing::Simulation;
use paxos::{Codec, Context, Rejection, Service, Typed};
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// Version 2 accepts withdrawals, and should do so only from `SINCE` = 2 on.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Account<const HIGHEST: u32, const SINCE: u32>(i64);

impl<const HIGHEST: u32, const SINCE: u32> Service for Account<HIGHEST, SINCE> {
    type Command = i64;
    type Reply = i64;
    const VERSIONS: RangeInclusive<u32> = 1..=HIGHEST;

    fn check(&self, amount: &i64, context: &Context<Self>) -> Result<(), Rejection> {
        if *amount < 0 && context.version() < SINCE {
            return Err(format!("release {HIGHEST} takes no withdrawal yet").into());
        }
        Ok(())
    }

    fn apply(&mut self, amount: i64, _: &mut Context<Self>) -> i64 {
        self.0 += amount;
        self.0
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

#[derive(Clone, Default, Serialize, Deserialize)]
struct Till {
    total: u64,
}

#[derive(Serialize, Deserialize)]
struct Sale {
    price: u64,
}

impl Service for Till {
    type Command = Sale;
    type Reply = u64;

    fn apply(&mut self, sale: Sale, _: &mut Context<Self>) -> u64 {
        self.total += sale.price;
        self.total
    }
}

/// Version 2 takes tips and counts sales, and should count only from `SINCE` = 2 on.
#[derive(Clone, Default, Serialize, Deserialize)]
struct CountingTill<const SINCE: u32, const IS_BINARY: bool> {
    total: u64,
    #[serde(default)]
    sales: u64,
}

#[derive(Serialize, Deserialize)]
struct TippedSale {
    price: u64,
    #[serde(default)]
    tip: u64,
}

impl<const SINCE: u32, const IS_BINARY: bool> Service for CountingTill<SINCE, IS_BINARY> {
    type Command = TippedSale;
    type Reply = u64;
    const VERSIONS: RangeInclusive<u32> = 1..=2;
    const CODEC: Codec = if IS_BINARY { Codec::MessagePack } else { Codec::Json };

    fn apply(&mut self, sale: TippedSale, context: &mut Context<Self>) -> u64 {
        self.sales += u64::from(context.version() >= SINCE);
        self.total += sale.price + sale.tip;
        self.total
    }
}

fn tills<const SINCE: u32, const IS_BINARY: bool>() -> Simulation {
    Simulation::of_service(CountingTill::<SINCE, IS_BINARY>::default, |random| TippedSale {
        price: 5,
        tip: random.below(2),
    })
    .previous_version(|| Typed::new(Till::default()))
    .seeds(1..=1)
}

#[test]
fn a_new_argument_and_a_new_field_pass_the_deploy_and_its_rollback() {
    tills::<2, false>().run();
}

#[test]
fn a_new_field_that_changes_before_the_upgrade_is_found() {
    finds(tills::<1, false>(), &["A new field must keep its default until the upgrade"]);
}

#[test]
fn a_release_with_a_binary_codec_is_rehearsed_and_its_findings_are_readable() {
    tills::<2, true>().run();
    let untipped = |till: &CountingTill<2, true>| till.total.is_multiple_of(5);
    finds(tills::<2, true>().invariant("no tips", untipped), &[r#"`{"price":5,"tip":1}`"#]);
}

#[test]
fn a_new_argument_that_no_shape_shows_is_found() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "op")]
    enum Open<T> {
        Sell(T),
        #[serde(other)]
        Unknown,
    }
    macro_rules! release {
        ($name:ident, $sale:ty, $highest:literal) => {
            #[derive(Clone, Default, Serialize, Deserialize)]
            struct $name {}

            impl Service for $name {
                type Command = Open<$sale>;
                type Reply = ();
                const VERSIONS: RangeInclusive<u32> = 1..=$highest;

                fn apply(&mut self, _: Self::Command, _: &mut Context<Self>) {}
            }
        };
    }
    release!(Old, Sale, 1);
    release!(New, TippedSale, 2);
    let tipping = |tip| {
        Simulation::of_service(New::default, move |_| Open::Sell(TippedSale { price: 5, tip }))
            .previous_version(|| Typed::new(Old {}))
            .seeds(1..=1)
    };
    tipping(0).run();
    finds(tipping(1), &["the previous version would stop: `command.tip` is 1"]);
}
