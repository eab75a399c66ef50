//! Takes the types of popular crates through snapshots, digests, a canary and a rollback (invariant 33).

mod values;

use paxos::{Agreement, CallError, Config, Context, Error, Node, Replica, Service, Typed};
use rust_decimal::Decimal;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::net::UdpSocket;
use std::ops::RangeInclusive;
use std::thread::sleep;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use values::{Added, Required};

const TIMEOUT: Duration = Duration::from_secs(60);

/// The struct in which the releases differ.
trait Release: Clone + Debug + Default + PartialEq + Serialize + DeserializeOwned + Send + 'static {
    const VERSION: u32;
}

impl Release for Nothing {
    const VERSION: u32 = 1;
}

impl Release for Added {
    const VERSION: u32 = 2;
}

macro_rules! types {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        $item
    )*};
}

types! {
    #[derive(Default)] struct Nothing {}
    struct Order<R> { required: Required, options: R }
    #[serde(tag = "op")] enum Tagged<R> { Clear, Place { orders: Vec<Order<R>> } }
    struct Flattened<R> { required: Required, #[serde(flatten)] options: R }
    #[serde(untagged)] enum Untagged<R> { Place(Order<R>) }
    struct Optional<R> { #[serde(flatten)] order: Option<Order<R>> }
    #[serde(untagged)] enum Nested<R> { Number { id: u8 }, Text { id: String, inner: Box<Untagged<R>> } }
    enum Layout<R> {
        Plain(Order<R>), Tagged(Tagged<R>), Flattened(Flattened<R>), Untagged(Untagged<R>), Optional(Optional<R>),
        Nested(Nested<R>),
    }
    struct Book<R> { entries: Vec<Layout<R>> }
}

impl<R: Release> Service for Book<R> {
    type Command = Layout<R>;
    type Reply = ();
    const VERSIONS: RangeInclusive<u32> = 1..=R::VERSION;

    fn apply(&mut self, command: Layout<R>, _: &mut Context<Self>) {
        // No command can carry a negated zero, because reading drops the sign.
        if matches!(command, Layout::Tagged(Tagged::Clear)) {
            self.entries =
                layouts(Required { decimal: -Decimal::new(0, 2), ..Required::new() }, R::default()).into();
        }
        self.entries.push(command);
    }
}

fn layouts<R: Release>(required: Required, options: R) -> [Layout<R>; 6] {
    let order = Order { required: required.clone(), options: options.clone() };
    [
        Layout::Plain(order.clone()),
        Layout::Tagged(Tagged::Place { orders: vec![order.clone(); 2] }),
        Layout::Flattened(Flattened { required, options }),
        Layout::Optional(Optional { order: Some(order.clone()) }),
        Layout::Nested(Nested::Text { id: "a".into(), inner: Untagged::Place(order.clone()).into() }),
        Layout::Untagged(Untagged::Place(order)),
    ]
}

type Server<R> = Replica<Typed<Book<R>>>;

fn nodes() -> (TempDir, [Node; 3]) {
    let directory = tempfile::tempdir().unwrap();
    let config = (1..=3).fold(Config::builder(), |config, id| config.node(id, &free_address()));
    let config = config.set("clients", "unicast").set("learners", "unicast").build().unwrap();
    let nodes = [1, 2, 3].map(|id| Node::open(&config, id, directory.path().join(id.to_string())).unwrap());
    (directory, nodes)
}

/// A node takes two consecutive ports.
fn free_address() -> String {
    loop {
        let address = UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.local_addr()).unwrap();
        if address.port().is_multiple_of(2) && UdpSocket::bind((address.ip(), address.port() + 1)).is_ok() {
            return address.to_string();
        }
    }
}

fn start<R: Release>(node: &Node) -> Server<R> {
    node.service(Book { entries: layouts(Required::new(), R::default()).into() }).unwrap()
}

/// The next release loads a snapshot that holds all commands so far.
fn restart<R: Release>(server: Server<impl Release>, node: &Node) -> Server<R> {
    server.read(TIMEOUT, |_| ()).unwrap();
    server.close().unwrap();
    drop(server);
    start(node)
}

fn place<R: Release>(server: &Server<R>, options: R) {
    for command in layouts(Required::new(), options) {
        server.execute(&command, TIMEOUT).unwrap();
    }
}

fn assert_equal<R: Release>(servers: [&Server<R>; 3]) {
    let states = servers.map(|server| server.read(TIMEOUT, |book| book.entries.clone()).unwrap());
    assert!(states[0] == states[1] && states[0] == states[2]);
    let (begun, verdicts) = (Instant::now(), || servers.map(|server| server.status().agreement));
    while verdicts() != [Agreement::Agreed; 3] {
        assert!(begun.elapsed() < TIMEOUT, "the digests are {:?}", verdicts());
        sleep(Duration::from_millis(50));
    }
}

#[test]
fn equal_states_start_save_and_agree() {
    let (_directory, nodes) = nodes();
    let [first, second, third] = nodes.each_ref().map(start::<Nothing>);
    first.execute(&Layout::Tagged(Tagged::Clear), TIMEOUT).unwrap();
    place(&second, Nothing {});
    assert_equal([&first, &second, &restart(third, &nodes[2])]);
}

#[test]
fn a_retry_is_recognized_although_its_hash_sets_have_another_order() {
    let (_directory, nodes) = nodes();
    let (server, id) = (start::<Nothing>(&nodes[0]), paxos::RequestId::from_key(b"order"));
    for required in [Required::new(), Required::new()] {
        server.execute_once(id, &Layout::Plain(Order { required, options: Nothing {} }), TIMEOUT).unwrap();
    }
}

#[test]
fn a_canary_adds_each_type_and_rolls_back() {
    let (_directory, nodes) = nodes();
    let [first, second, third] = nodes.each_ref().map(start::<Nothing>);
    place(&first, Nothing {});
    let canary = restart(third, &nodes[2]);
    place(&canary, Added::default());
    for (name, options) in Added::uses() {
        for command in &layouts(Required::new(), options) {
            match canary.execute(command, TIMEOUT) {
                Err(CallError::Refused(Error::Malformed(reason))) => {
                    assert!(
                        reason.contains(&format!(".{name}")) && reason.contains("its default is"),
                        "{reason}"
                    );
                }
                other => panic!("a use of `{name}` gives {other:?}"),
            }
        }
    }
    assert_equal([&first, &second, &restart(canary, &nodes[2])]);
}

#[test]
fn each_added_type_holds_data_from_the_upgrade_on() {
    let (_directory, nodes) = nodes();
    let old = start::<Nothing>(&nodes[0]);
    place(&old, Nothing {});
    let [first, second, third] = [restart(old, &nodes[0]), start(&nodes[1]), start(&nodes[2])];
    first.upgrade(2, TIMEOUT).unwrap();
    Added::uses().into_iter().for_each(|(_, options)| place(&first, options));
    assert_equal([&first, &second, &restart(third, &nodes[2])]);
}
