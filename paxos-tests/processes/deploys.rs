//! Deploys whose authors have forgotten a version, or have changed a new field too early (invariant 38).

use crate::cluster::{Cluster, PATIENCE, until};
use paxos::{Agreement, Config, Context, Error, FailureKind, Node, Replica, Service, Typed};
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// Serde hides its fields, so no shape describes them.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Customer {
    #[default]
    Nobody,
    Firm {
        name: String,
    },
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Till<const TAX: u64> {
    total: u64,
    customer: Customer,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Bill(u64),
}

impl<const TAX: u64> Service for Till<TAX> {
    type Command = Command;
    type Reply = ();

    fn apply(&mut self, Command::Bill(net): Command, _: &mut Context<'_, Self>) {
        self.total += net * (100 + TAX) / 100;
    }
}

/// It has another command, a new version, and another tax that does not wait for that version.
#[derive(Clone, Default, Serialize, Deserialize)]
struct ResettableTill {
    total: u64,
    customer: Customer,
}

#[derive(Serialize, Deserialize)]
enum LaterCommand {
    Bill(u64),
    Reset,
}

impl Service for ResettableTill {
    type Command = LaterCommand;
    type Reply = ();
    const VERSIONS: RangeInclusive<u32> = 1..=2;

    fn apply(&mut self, command: LaterCommand, _: &mut Context<'_, Self>) {
        self.total = if let LaterCommand::Bill(net) = command { self.total + net * 121 / 100 } else { 0 };
    }
}

/// It counts its bills without asking for the version. With `RESETS`, the upgrade discards that count.
#[derive(Clone, Default, Serialize, Deserialize)]
struct CountingTill<const HIGHEST: u32, const RESETS: bool> {
    total: u64,
    customer: Customer,
    #[serde(default)]
    bills: u64,
    #[serde(default)]
    refunds: u64,
}

impl<const HIGHEST: u32, const RESETS: bool> Service for CountingTill<HIGHEST, RESETS> {
    type Command = Command;
    type Reply = ();
    const VERSIONS: RangeInclusive<u32> = 1..=HIGHEST;

    fn apply(&mut self, Command::Bill(net): Command, _: &mut Context<'_, Self>) {
        (self.total, self.bills) = (self.total + net * 119 / 100, self.bills + 1);
    }

    fn on_upgrade(&mut self, _: u32, _: &mut Context<'_, Self>) {
        self.bills *= u64::from(!RESETS);
    }
}

struct Shop {
    _node: Node,
    cluster: Cluster,
}

impl Shop {
    /// Three replicas of the first release, which agree on one bill.
    fn open() -> (Shop, [Replica<Typed<Till<19>>>; 3]) {
        let cluster = Cluster::with("1", "heartbeat 100ms\nsuspect 1s\n");
        let node =
            Node::open(&Config::load(cluster.conf()).unwrap(), 1, cluster.conf().with_file_name("node"));
        let shop = Shop { _node: node.unwrap(), cluster };
        let replicas = [11, 12, 13].map(|id| shop.start::<Till<19>>(id));
        replicas[0].execute(&Command::Bill(100), PATIENCE).unwrap();
        replicas.iter().for_each(await_early_save);
        (shop, replicas)
    }

    fn start<S: Service + Default>(&self, id: u16) -> Replica<Typed<S>> {
        let (config, state) = (Config::load(self.cluster.conf()).unwrap(), Typed::new(S::default()));
        Replica::open(&config, id, self.cluster.conf().with_file_name(format!("replica-{id}")), state)
            .unwrap()
    }

    /// Replaces the replicas one by one. Each new one submits a bill.
    fn deploy<S, F>(&self, former: [Replica<F>; 3]) -> Vec<Replica<Typed<S>>>
    where
        S: Service<Command = Command, Reply = ()> + Default,
        F: paxos::StateMachine,
    {
        let replace = |(id, former): (u16, Replica<F>)| {
            former.read(PATIENCE, |_| ()).unwrap();
            drop(former);
            let replica = self.start::<S>(id);
            replica.wait_ready(PATIENCE).unwrap();
            replica.execute(&Command::Bill(100), PATIENCE).unwrap();
            replica
        };
        (11..).zip(former).map(replace).collect()
    }
}

fn await_early_save<S: Service>(replica: &Replica<Typed<S>>) {
    replica.read(PATIENCE, |_| ()).unwrap();
    until(|| {
        let status = replica.status();
        let is_done = status.saved == status.applied && status.agreement == Agreement::Agreed;
        if is_done { Ok(()) } else { Err(format!("{status:?}")) }
    });
}

#[test]
fn a_canary_that_only_adds_a_command_is_compared_despite_hidden_fields() {
    let (shop, [first, _second, third]) = Shop::open();
    drop(third);
    first.execute(&Command::Bill(100), PATIENCE).unwrap();
    let canary = shop.start::<ResettableTill>(13);
    assert_eq!(canary.wait_failure(PATIENCE).unwrap().kind(), FailureKind::Diverged);
    assert_eq!(first.read(PATIENCE, |till| till.total), Ok(238));
}

#[test]
fn a_canary_that_diverges_while_it_is_stopping_does_not_wait_for_its_save() {
    let (shop, [_first, _second, third]) = Shop::open();
    drop(third);
    let canary = shop.start::<Till<21>>(13);
    canary.wait_ready(PATIENCE).unwrap();
    canary.execute_async(&Command::Bill(100)).detach();
    until(|| match canary.read_local(|till| till.total) {
        Ok(119) => Err("the bill is not applied".to_string()),
        _ => Ok(()),
    });
    assert_ne!(canary.save_early(PATIENCE), Err(Error::TimedOut));
    assert_eq!(canary.wait_failure(PATIENCE).unwrap().kind(), FailureKind::Diverged);
}

#[test]
fn an_upgrade_fails_and_names_the_field_that_would_differ() {
    let (shop, former) = Shop::open();
    let canaries = shop.deploy::<CountingTill<2, false>, _>(former);
    for canary in &canaries {
        let refusal = canary.upgrade(2, PATIENCE).unwrap_err().to_string();
        assert!(refusal.contains("new `bills`."), "{refusal}");
    }
    let rollback = shop.deploy::<Till<19>, _>(canaries.try_into().ok().unwrap());
    assert_eq!(rollback[0].read(PATIENCE, |till| till.total), Ok(7 * 119));
}

#[test]
fn an_upgrade_succeeds_if_it_overwrites_the_field_that_differs() {
    let (shop, former) = Shop::open();
    let canaries = shop.deploy::<CountingTill<2, true>, _>(former);
    canaries[0].upgrade(2, PATIENCE).unwrap();
    canaries.iter().for_each(await_early_save);
}

#[test]
fn a_deploy_without_a_version_can_roll_back_while_a_new_field_differs() {
    let (shop, former) = Shop::open();
    let canaries = shop.deploy::<CountingTill<1, false>, _>(former);
    canaries.iter().for_each(await_early_save);
    let rollback = shop.deploy::<Till<19>, _>(canaries.try_into().ok().unwrap());
    assert_eq!(rollback[0].read(PATIENCE, |till| till.total), Ok(7 * 119));
}
