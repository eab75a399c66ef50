//! `typed CONF ID KIND`: a node with a typed service of release 0.4.0. Adapt it only as the changelog says.
//!
//! KIND is `unnamed`, or the name of a service with two versions: `upgraded` or `waiting`. The program
//! closes in order when its input ends, and answers each line of it:
//!
//! - `put N KEY` stores sample N under a request key, and prints the count. It rejects a second put of N.
//! - `timer SECONDS` sets a timer, and `count` only counts. Both print the count.
//! - `save` saves the state, and `upgrade` switches to version 2.
//! - `look` prints the state as JSON, and `url` the address of the gateway.
#![allow(deprecated)]

use paxos::gateway::{Calls, Problem};
use paxos::{
    Agreement, CallError, Config, Context, Error, Node, Rejection, RequestId, Service, StateMachine, Typed,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const LONG: Duration = Duration::from_secs(120);

/// The commands that this process has applied, which tells a restored state from a replayed one.
static APPLIED: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    Point,
    Circle(f32),
    Line(i8, i8),
    Group { inner: Box<Shape> },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Closed,
    Open { since: u32 },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Number(i64),
    Text(String),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Id(u16);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Attributes {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    left_out: Option<u8>,
    is_set: bool,
    #[serde(flatten)]
    rest: BTreeMap<String, Value>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Sample {
    integers: (u64, i64, u128, i128),
    floats: [f64; 5],
    texts: (String, char, Vec<u8>),
    options: (Option<u8>, Option<Option<u8>>, ()),
    empty: String,
    map: HashMap<String, HashSet<u64>>,
    tree: BTreeMap<Id, BTreeSet<i8>>,
    shapes: VecDeque<Shape>,
    enums: [(Tagged, Untagged); 2],
    attributes: Attributes,
    standard: (Duration, IpAddr, Result<u8, String>),
}

fn sample(number: u64) -> Sample {
    let group = Shape::Group { inner: Box::new(Shape::Line(-1, 1)) };
    let rest = [("any".into(), json!({"a": [1, -2.5, null], "b": {}}))].into();
    Sample {
        integers: (u64::MAX - number, i64::MIN, u128::MAX, i128::MIN),
        floats: [0.1 + 0.2, -0.0, 1.0, 5e-324, f64::MAX],
        texts: ("\"\\\n\0é😀".into(), '\u{2028}', vec![0, 255]),
        options: (None, Some(Some(0)), ()),
        empty: String::new(),
        map: (8..12).map(|key| (format!("key {key}"), (8..key + number).collect())).collect(),
        tree: [(Id(9), [-1, 1].into()), (Id(10), [].into())].into(),
        shapes: [Shape::Point, Shape::Circle(0.1), group].into(),
        enums: [
            (Tagged::Closed, Untagged::Number(7)),
            (Tagged::Open { since: 0 }, Untagged::Text("7".into())),
        ],
        attributes: Attributes { left_out: None, is_set: false, rest },
        standard: (Duration::new(1, 2), [127, 0, 0, 1].into(), Err("no".into())),
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command {
    Count,
    Put { number: u64, sample: Box<Sample> },
    Timer { seconds: u64 },
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Query {
    Total,
    Stamp { index: usize },
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Store<const KIND: usize> {
    samples: HashMap<u64, Sample>,
    /// The version and the cluster time of each command.
    stamps: Vec<(u32, u64)>,
    fired: Vec<String>,
    upgrades: Vec<u32>,
}

impl<const KIND: usize> Service for Store<KIND> {
    type Command = Command;
    type Reply = (usize, Option<Box<Sample>>);

    const NAME: Option<&'static str> = [None, Some("upgraded"), Some("waiting")][KIND];
    const VERSIONS: RangeInclusive<u32> = 1..=[1, 2, 2][KIND];
    const HAS_TIMERS: bool = true;

    fn check(&self, command: &Command, _: &Context<Self>) -> Result<(), Rejection> {
        match command {
            Command::Put { number, .. } if self.samples.contains_key(number) => Err("taken".into()),
            Command::Timer { seconds: 0 } => Err("too soon".into()),
            _ => Ok(()),
        }
    }

    fn apply(&mut self, command: Command, context: &mut Context<Self>) -> Self::Reply {
        let mut echo = None;
        match command {
            Command::Count => {}
            Command::Put { number, sample } => {
                self.samples.insert(number, Sample::clone(&sample));
                echo = Some(sample);
            }
            Command::Timer { seconds } => {
                context.set_timer(&format!("⏰{seconds}"), Duration::from_secs(seconds))
            }
        }
        APPLIED.fetch_add(1, Ordering::Relaxed);
        self.stamps.push((context.version(), context.now().as_secs()));
        (self.stamps.len(), echo)
    }

    fn on_timer(&mut self, key: &str, _: &mut Context<Self>) {
        self.fired.push(key.into());
    }

    fn on_upgrade(&mut self, version: u32, _: &mut Context<Self>) {
        self.upgrades.push(version);
    }
}

fn look<const KIND: usize>(store: &Typed<Store<KIND>>) -> Value {
    for (&number, stored) in &store.samples {
        assert_eq!(*stored, sample(number));
        assert!(stored.floats[1].is_sign_negative());
    }
    json!({
        "samples": store.samples.keys().collect::<BTreeSet<_>>(),
        "stamps": store.stamps,
        "fired": store.fired,
        "upgrades": store.upgrades,
        "pending": store.cluster_timers().len(),
        "digest": store.digest(),
        "applied": APPLIED.load(Ordering::Relaxed),
    })
}

fn run<const KIND: usize>(node: &Node) -> Result<(), Box<dyn std::error::Error>> {
    let replica = Arc::new(node.service(Store::<KIND>::default())?);
    let calls = Calls::<Typed<Store<KIND>>>::json(Arc::clone(&replica)).queries(|store, query| match query {
        Query::Total => Ok(json!(store.stamps.len())),
        Query::Stamp { index } => Ok(json!(store.stamps.get(index).ok_or(Problem::rejected("too few"))?)),
    });
    let server = calls.serve("127.0.0.1:0".parse()?)?;
    for line in std::io::stdin().lines() {
        let answer = match line?.split(' ').collect::<Vec<_>>()[..] {
            ["put", number, key] => {
                let number = number.parse()?;
                let command = Command::Put { number, sample: sample(number).into() };
                match replica.execute_once(RequestId::from_key(key.as_bytes()), &command, LONG) {
                    Ok((count, Some(echo))) if *echo == sample(number) => count.to_string(),
                    Err(CallError::Refused(Error::Rejected(reason))) => reason,
                    Err(CallError::Refused(Error::IdReused)) => "reused".into(),
                    other => format!("{other:?}"),
                }
            }
            ["timer", seconds] => {
                replica.execute(&Command::Timer { seconds: seconds.parse()? }, LONG)?.0.to_string()
            }
            ["count"] => replica.execute(&Command::Count, LONG)?.0.to_string(),
            ["save"] => replica.save(LONG).map(|_| "saved")?.into(),
            ["upgrade"] => replica.upgrade(2, LONG).map(|()| "upgraded")?.into(),
            ["url"] => server.url(),
            ["look"] => {
                let mut state = replica.read(LONG, look)?;
                state["agrees"] = json!(replica.status().agreement == Agreement::Agreed);
                state.to_string()
            }
            _ => return Err("the line is not a request".into()),
        };
        println!("{answer}");
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    simple_logger::init_with_level(log::Level::Info)?;
    let arguments: Vec<String> = std::env::args().collect();
    let [_, conf, id, kind] = &arguments[..] else { return Err("usage: typed CONF ID KIND".into()) };
    let node = Node::open(&Config::load(conf)?, id.parse()?, format!("data-{id}"))?;
    match kind.as_str() {
        "unnamed" => run::<0>(&node),
        "upgraded" => run::<1>(&node),
        "waiting" => run::<2>(&node),
        _ => Err("KIND is unnamed, upgraded or waiting".into()),
    }
}
