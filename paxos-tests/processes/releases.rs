//! Pairs of releases of a typed service. Each change works, or is refused before it does harm.

#[path = "../../src/api/embed/typed/tests/unseen.rs"]
mod unseen;

use crate::cluster::{Cluster, PATIENCE, until};
use paxos::{
    Agreement, CallError, Codec, Config, Context, Error, FailureKind, Node, Rejection, Replica,
    ReplicaStatus, Service, Typed,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cell::Cell;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use unseen::Unseen;

/// Starts the replica with this index.
type Release = fn(&Cluster, usize) -> Result<Box<dyn Teller>, Error>;

thread_local! {
    /// How many replicas this test has started, if it mixes the codecs.
    static MIXED_STARTS: Cell<Option<u32>> = const { Cell::new(None) };
}

trait JsonRelease: Service<Reply = u64> + Default {
    /// The same release with the other codec.
    type Binary: Service<Reply = u64> + Default;
}

/// A replica of any release.
trait Teller {
    fn send(&self, command: &Value) -> Result<u64, CallError>;
    fn state(&self) -> Result<Value, Error>;
    fn switch(&self);
    fn report(&self) -> (ReplicaStatus, Option<FailureKind>);
    fn client(&self) -> &paxos::Client;
}

impl<S: Service<Reply = u64>> Teller for Replica<Typed<S>> {
    fn send(&self, command: &Value) -> Result<u64, CallError> {
        self.execute(&S::Command::deserialize(command).unwrap(), PATIENCE)
    }

    fn state(&self) -> Result<Value, Error> {
        self.read(PATIENCE, |state| json!(**state))
    }

    fn switch(&self) {
        until(|| self.upgrade(*S::VERSIONS.end(), PATIENCE).map_err(|error| error.to_string()));
    }

    fn report(&self) -> (ReplicaStatus, Option<FailureKind>) {
        (self.status(), self.failure().map(|failure| failure.kind()))
    }

    fn client(&self) -> &paxos::Client {
        Replica::client(self)
    }
}

/// The first of two types.
macro_rules! first {
    ($type:ty $(, $other:ty)?) => {
        $type
    };
}

/// Declares a release. A command adds all its numbers to the total, so every argument has an effect.
macro_rules! release {
    ($name:ident $(, state $state:ty)? $(, command $command:ty)? $(, limit $limit:literal)? $(; $($item:item)*)?) => {
        #[derive(Clone, Default, Serialize, Deserialize)]
        struct $name<const IS_BINARY: bool = false> {
            total: u64,
            books: first!($($state,)? Books<Account>),
        }

        impl JsonRelease for $name {
            type Binary = $name<true>;
        }

        impl<const IS_BINARY: bool> Service for $name<IS_BINARY> {
            type Command = first!($($command,)? Command<Deposit>);
            type Reply = u64;
            const CODEC: Codec = if IS_BINARY { Codec::MessagePack } else { Codec::Json };
            $($($item)*)?

            $(fn check(&self, command: &Self::Command, _: &Context<Self>) -> Result<(), Rejection> {
                if sum(&json!(command)) > $limit { Err("too much".into()) } else { Ok(()) }
            })?

            fn apply(&mut self, command: Self::Command, _: &mut Context<Self>) -> u64 {
                self.total += sum(&json!(command));
                self.total
            }
        }
    };
}

macro_rules! types {
    ($($item:item)*) => {$(
        #[derive(Clone, Serialize, Deserialize)]
        $item
    )*};
}

types! {
    enum Command<D> { Deposit(D), Close }
    enum MoreCommands<D> { Deposit(D), Close, Bonus(u64) }
    enum FewerCommands<D> { Deposit(D) }
    enum RenamedCommand { #[serde(rename = "Deposit")] Pay { #[serde(rename = "amount")] sum: u64, #[serde(default = "number::<1>")] tip: u64 }, Close }
    #[serde(tag = "type")] enum Tagged<D> { Deposit(D) }
    #[serde(tag = "type")] enum MoreTagged { Deposit(Deposit), Bonus { amount: u64 } }

    struct Deposit<A = u64, const TIP: u64 = 1> { amount: A, #[serde(default = "number::<TIP>")] tip: u64 }
    struct WithFee { amount: u64, #[serde(default = "number::<1>")] tip: u64, #[serde(default)] fee: u64 }
    struct WithRequiredFee { amount: u64, #[serde(default = "number::<1>")] tip: u64, fee: u64 }
    struct WithoutTip { amount: u64 }
    struct WithGratuity { amount: u64, gratuity: Option<u64> }

    #[derive(Default)] struct Books<A> { main: A }
    #[derive(Default)] struct MoreBooks { main: RatedAccount, #[serde(default)] spare: RatedAccount }
    #[derive(Default)] struct RenamedBooks { #[serde(rename = "main")] first: Account }
    #[derive(Default)] struct OtherBooks { #[serde(default)] first: Account }
    #[derive(Default)] struct AliasedBooks { #[serde(alias = "main")] first: Account }
    #[derive(Default)] struct Account<B: Default = Seven> { #[serde(default)] balance: B }
    #[derive(Default)] struct RatedAccount { #[serde(default)] balance: Seven, #[serde(default)] rate: Seven }
    #[derive(Default)] struct EmptyAccount {}
    struct Seven(u64);
}

impl Default for Seven {
    fn default() -> Seven {
        Seven(7)
    }
}

fn number<const N: u64>() -> u64 {
    N
}

fn sum(value: &Value) -> u64 {
    value.as_object().map_or(value.as_u64().unwrap_or(0), |fields| fields.values().map(sum).sum())
}

fn start<S: JsonRelease>(cluster: &Cluster, at: usize) -> Result<Box<dyn Teller>, Error> {
    let starts = MIXED_STARTS.replace(MIXED_STARTS.get().map(|starts| starts + 1));
    if starts.is_some_and(|starts| starts % 4 != 2) {
        open::<S::Binary>(cluster, at)
    } else {
        open::<S>(cluster, at)
    }
}

fn open<S: Service<Reply = u64> + Default>(cluster: &Cluster, at: usize) -> Result<Box<dyn Teller>, Error> {
    let config = Config::load(cluster.conf())?;
    Ok(Box::new(Replica::open(&config, 11 + at as u16, directory(cluster, at), Typed::new(S::default()))?))
}

fn directory(cluster: &Cluster, at: usize) -> PathBuf {
    cluster.conf().with_file_name(format!("replica-{at}"))
}

type Versions = RangeInclusive<u32>;

release!(First);

/// Three replicas, and the total that their callers were told.
struct Bank {
    tellers: [Option<Box<dyn Teller>>; 3],
    _node: Node,
    cluster: Cluster,
    deposit: Value,
    total: u64,
}

impl Bank {
    fn new() -> Bank {
        Bank::of(start::<First>, json!({"Deposit": {"amount": 10, "tip": 1}}))
    }

    fn of(release: Release, deposit: Value) -> Bank {
        let (cluster, [node]) = crate::typed::nodes();
        let tellers = [0, 1, 2].map(|at| Some(release(&cluster, at).unwrap()));
        let mut bank = Bank { tellers, _node: node, cluster, deposit, total: 0 };
        bank.serve();
        bank
    }

    fn teller(&self, at: usize) -> &dyn Teller {
        self.tellers[at].as_deref().unwrap()
    }

    fn restart(&mut self, at: usize, release: Release) {
        self.tellers[at] = None;
        self.tellers[at] = Some(release(&self.cluster, at).unwrap());
    }

    fn deploy(&mut self, at: usize, release: Release) {
        self.restart(at, release);
        self.serve();
    }

    fn lose_disk(&mut self, at: usize) {
        self.tellers[at] = None;
        std::fs::remove_dir_all(directory(&self.cluster, at)).unwrap();
    }

    /// Each running replica takes a deposit, and then all have all of them.
    fn serve(&mut self) {
        for teller in self.tellers.iter().flatten() {
            self.total += sum(&self.deposit);
            assert_eq!(teller.send(&self.deposit), Ok(self.total));
        }
        for teller in self.tellers.iter().flatten() {
            assert_eq!(teller.state().unwrap()["total"], self.total);
        }
    }

    fn await_agreement(&self, at: usize) {
        until(|| match self.teller(at).report().0 {
            status if status.agreement == Agreement::Agreed => Ok(()),
            status => Err(format!("{status:?}")),
        });
    }

    #[track_caller]
    fn refuses(&mut self, at: usize, release: Release, reason: &str) {
        self.tellers[at] = None;
        let error = release(&self.cluster, at).and_then(|teller| teller.state()).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }

    /// A rolling deploy, a rollback, the upgrade, a lost disk and a replay. `novelties` need the upgrade.
    fn evolve(&mut self, release: Release, novelties: &[Value]) {
        self.deploy(0, release);
        for command in novelties {
            assert!(matches!(self.teller(0).send(command), Err(CallError::Refused(Error::Malformed(_)))));
        }
        // All releases read a plain client's commands as the first one does.
        for plain in [r#"{"Deposit":{"amount":2,"fee":100}}"#, r#"{"Bonus":100}"#, r#"{"Deposit":{}}"#, "["] {
            let client = self.teller(0).client();
            client.wait(client.submit(plain.as_bytes()).unwrap(), PATIENCE).unwrap();
        }
        self.total += 3;
        self.serve();
        self.await_agreement(0);
        self.deploy(0, start::<First>);
        (0..3).for_each(|at| self.deploy(at, release));
        self.teller(0).switch();
        for command in novelties {
            self.total += sum(command);
            assert_eq!(self.teller(2).send(command), Ok(self.total));
        }
        self.lose_disk(1);
        self.deploy(1, release);
        let state = self.teller(1).state();
        (0..3).for_each(|at| self.lose_disk(at));
        (0..3).for_each(|at| self.restart(at, release));
        assert!((0..3).all(|at| self.teller(at).state() == state));
    }
}

#[test]
fn a_release_adds_a_command_an_argument_a_field_a_nested_field_and_a_type() {
    release!(Second, state MoreBooks, command MoreCommands<WithFee>; const VERSIONS: Versions = 1..=2;);
    Bank::new().evolve(
        start::<Second>,
        &[json!({"Bonus": 5}), json!({"Deposit": {"amount": 1, "tip": 0, "fee": 2}})],
    );
}

#[test]
fn a_release_renames_types_and_keeps_the_stored_names_of_the_rest() {
    release!(Second, state RenamedBooks, command RenamedCommand; const VERSIONS: Versions = 1..=2;);
    Bank::new().evolve(start::<Second>, &[]);
}

#[test]
fn a_release_changes_a_default() {
    release!(Second, command Command<Deposit<u64, 50>>; const VERSIONS: Versions = 1..=2;);
    Bank::new().evolve(start::<Second>, &[]);
}

#[test]
fn a_release_retires_a_command_and_a_field_and_the_next_one_deletes_them() {
    release!(Second; const VERSIONS: Versions = 1..=2; const RETIRED: &[&str] = &["Command.Close", "Account.balance"];);
    release!(Third, state Books<EmptyAccount>, command FewerCommands<Deposit>; const VERSIONS: Versions = 2..=2;);
    let mut bank = Bank::new();
    bank.evolve(start::<Second>, &[]);
    assert!(bank.teller(0).send(&json!("Close")).unwrap_err().to_string().contains("has retired `Close`"));
    bank.deploy(0, start::<Third>);
    bank.await_agreement(0);
    bank.deploy(0, start::<Second>);
    bank.lose_disk(1);
    bank.deploy(1, start::<Third>);
}

#[test]
fn the_new_shape_is_active_when_the_upgrade_returns() {
    release!(Second; const VERSIONS: Versions = 1..=2; const RETIRED: &[&str] = &["Command.Close", "Account.balance"];);
    release!(Third, state Books<EmptyAccount>, command FewerCommands<Deposit>; const VERSIONS: Versions = 2..=2;);
    let mut bank = Bank::new();
    (0..3).for_each(|at| bank.deploy(at, start::<Second>));
    bank.teller(0).switch();
    bank.deploy(0, start::<Third>);
}

#[test]
fn an_addition_without_a_version_takes_effect_once_all_replicas_have_it() {
    release!(Second, command MoreCommands<Deposit>);
    let (mut bank, bonus) = (Bank::new(), json!({"Bonus": 0}));
    bank.deploy(0, start::<Second>);
    assert!(bank.teller(0).send(&bonus).unwrap_err().to_string().contains("`Bonus` is new"));
    (1..3).for_each(|at| bank.deploy(at, start::<Second>));
    assert_eq!(until(|| bank.teller(0).send(&bonus).map_err(|error| error.to_string())), bank.total);
    bank.refuses(0, start::<First>, "`command.Bonus` is removed");
}

#[test]
fn a_default_that_differs_between_hosts_holds_no_deploy_back() {
    release!(Here, command MoreCommands<Deposit>);
    release!(There, command MoreCommands<Deposit<u64, 50>>);
    let mut bank = Bank::new();
    (0..3).for_each(|at| bank.deploy(at, if at == 0 { start::<There> } else { start::<Here> }));
    until(|| bank.teller(0).send(&json!({"Bonus": 0})).map_err(|error| error.to_string()));
    bank.serve();
    bank.await_agreement(0);
}

#[test]
fn a_harmful_release_is_refused_with_its_disk_with_a_peers_state_and_in_a_replay() {
    macro_rules! table {
        ($($part:ident $type:ty => $reason:literal,)*) => {[$({
            release!(Harmful, $part $type; const VERSIONS: Versions = 1..=2;);
            (start::<Harmful> as Release, $reason)
        },)*]};
    }
    let table = table! {
        command FewerCommands<Deposit> => "`command.Close` is removed or renamed",
        command Command<WithoutTip> => "`command.Deposit.tip` is removed or renamed",
        command Command<WithRequiredFee> => "`command.Deposit.fee` is new",
        command Command<Deposit<f64>> => "`command.Deposit.amount` was `u64` and is now `f64`",
        command Command<Deposit<std::num::NonZero<u64>>> => "`command.Deposit.amount` now has a type that may refuse",
        state OtherBooks => "`state.books.main` is removed or renamed",
        state AliasedBooks => "`state.books.main` is now also called `first`",
        state Books<EmptyAccount> => "`state.books.main.balance` is removed or renamed",
        state Books<Account<Vec<u64>>> => "`state.books.main.balance` was `u64` and is now a list",
    };
    let mut bank = Bank::new();
    table.into_iter().for_each(|(release, reason)| bank.refuses(0, release, reason));
    bank.deploy(0, start::<First>);
    for lost in [1, 3] {
        (0..lost).for_each(|at| bank.lose_disk(at));
        table.into_iter().for_each(|(release, reason)| bank.refuses(0, release, reason));
        bank.deploy(0, start::<First>);
    }
}

#[test]
fn the_shape_shows_the_variants_and_arguments_of_a_tagged_command() {
    release!(Old, command Tagged<Deposit>);
    release!(Wider, command MoreTagged; const VERSIONS: Versions = 1..=2;);
    release!(Renamed, command Tagged<WithGratuity>);
    let mut bank = Bank::of(start::<Old>, json!({"type": "Deposit", "amount": 10, "tip": 1}));
    bank.deploy(0, start::<Wider>);
    assert!(matches!(
        bank.teller(0).send(&json!({"type": "Bonus", "amount": 1})),
        Err(CallError::Refused(_))
    ));
    bank.tellers[0] = None;
    bank.serve();
    bank.refuses(0, start::<Renamed>, "`command.type.Deposit.tip` is removed or renamed");
    bank.deploy(0, start::<Old>);
}

#[test]
fn a_replica_stops_at_a_command_whose_change_the_shape_cannot_show() {
    release!(Old, command Unseen<Deposit>);
    release!(Wider, command Unseen<WithFee>; const VERSIONS: Versions = 1..=2;);
    release!(Renamed, command Unseen<WithGratuity>);
    let mut bank = Bank::of(start::<Old>, json!({"amount": 10, "tip": 1}));
    bank.tellers[0] = None;
    bank.serve();
    bank.refuses(0, start::<Renamed>, "no field takes `tip`");
    bank.deploy(0, start::<Wider>);
    bank.total = bank.teller(0).send(&json!({"amount": 1, "fee": 100})).unwrap();
    for at in 1..3 {
        bank.refuses(at, start::<Old>, "no field takes `fee`");
        bank.restart(at, start::<Wider>);
    }
    bank.serve();
}

#[test]
fn a_release_with_another_initial_value_takes_a_state_but_replays_no_log() {
    release!(Second, state Books<Account<u64>>; const VERSIONS: Versions = 1..=2;);
    let mut bank = Bank::new();
    bank.deploy(0, start::<Second>);
    (0..3).for_each(|at| bank.lose_disk(at));
    bank.refuses(0, start::<Second>, "the initial value of `state.books.main.balance`");
    bank.deploy(0, start::<First>);
}

#[test]
fn a_release_that_rejects_what_the_others_apply_is_stopped_without_any_digest() {
    release!(Strict, limit 100; const VERSIONS: Versions = 1..=2; const HAS_DIGEST: bool = false;);
    let mut bank = Bank::new();
    bank.deploy(0, start::<Strict>);
    bank.total = bank.teller(1).send(&json!({"Deposit": {"amount": 500}})).unwrap();
    assert_eq!(until(|| bank.teller(0).report().1.ok_or("it runs".into())), FailureKind::Diverged);
    bank.tellers[0] = None;
    bank.serve();
}

#[test]
fn a_service_takes_a_name_only_with_its_whole_state_and_while_no_unnamed_replica_runs() {
    release!(Named; const NAME: Option<&str> = Some("bank"););
    let mut bank = Bank::new();
    bank.refuses(0, start::<Named>, "To take the name");
    bank.serve();
    bank.tellers = [None, None, None];
    bank.refuses(0, start::<Named>, "To take the name");
    bank.lose_disk(0);
    bank.refuses(0, start::<Named>, "To take the name");
    bank.deploy(1, start::<Named>);
    bank.refuses(2, start::<First>, "has taken the name bank");
    bank.deploy(2, start::<Named>);
    bank.deploy(0, start::<Named>);
    bank.await_agreement(0);
}

/// Three of four starts have the binary codec, so these deploys and rollbacks also switch it on and off.
#[test]
fn each_change_is_as_safe_with_mixed_codecs() {
    let tests = [
        a_release_adds_a_command_an_argument_a_field_a_nested_field_and_a_type,
        a_release_renames_types_and_keeps_the_stored_names_of_the_rest,
        a_release_changes_a_default,
        a_release_retires_a_command_and_a_field_and_the_next_one_deletes_them,
        a_harmful_release_is_refused_with_its_disk_with_a_peers_state_and_in_a_replay,
        the_shape_shows_the_variants_and_arguments_of_a_tagged_command,
        a_replica_stops_at_a_command_whose_change_the_shape_cannot_show,
        a_release_with_another_initial_value_takes_a_state_but_replays_no_log,
        a_service_takes_a_name_only_with_its_whole_state_and_while_no_unnamed_replica_runs,
    ];
    std::thread::scope(|scope| {
        for test in tests {
            scope.spawn(move || {
                MIXED_STARTS.set(Some(0));
                test();
            });
        }
    });
}
