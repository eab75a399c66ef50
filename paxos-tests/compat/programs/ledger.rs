//! `ledger CONF ID` runs a replica of a service with events and binary commands in `replica-ID`. The
//! fixtures hold its commands and snapshots, so its types and rules must stay as they are.
//!
//! It answers each line of its input:
//!
//! - `history 1` and `history 2` make two parts of a history. They print the replies to the
//!   commands that have request keys, and `retry` repeats all those commands.
//! - `more` applies a new command, and prints the key of its event.
//! - `replay` checks the directory `archive`, which must hold the history from its second part on.
//! - `save` saves the state, `look` prints it as JSON, and `url` prints the gateway's address.

use paxos::gateway::Calls;
use paxos::{
    Agreement, Codec, Config, Context, EventId, EventStart, Rejection, Replay, ReplayPoint, Replayed,
    Replica, RequestId, Service, StateMachine, Typed,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;
type LedgerReplica = Replica<Typed<Ledger>>;

const LONG: Duration = Duration::from_secs(120);
const HOUR: u64 = 3600;
const CENTURY: u64 = 100 * 365 * 24 * HOUR;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Figure {
    Point,
    Circle(f32),
    Line(i8, i8),
    Group { inner: Box<Figure> },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Closed,
    Open { since: u32 },
}

/// Has each width of MessagePack's integers, strings and collections that a short command can.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Sample {
    unsigned: [u64; 6],
    signed: [i64; 5],
    floats: (f32, f64, f64),
    texts: (char, String, String, String),
    bytes: [Vec<u8>; 3],
    options: (Option<bool>, Option<bool>, ()),
    map: BTreeMap<i16, bool>,
    figures: Vec<Figure>,
    tagged: [Tagged; 2],
}

fn sample() -> Box<Sample> {
    let group = Figure::Group { inner: Box::new(Figure::Line(-1, 1)) };
    Box::new(Sample {
        unsigned: [0, 127, 128, 256, 65_536, u64::MAX],
        signed: [-1, -33, -129, -32_769, i64::MIN],
        floats: (0.1, 0.1 + 0.2, -0.0),
        texts: ('😀', "\"\\\n\0é".into(), "m".repeat(32), "l".repeat(256)),
        bytes: [vec![], vec![0, 128, 255], (0..=255).collect()],
        options: (None, Some(false), ()),
        map: (-8..9).map(|key| (key, key > 0)).collect(),
        figures: vec![Figure::Point, Figure::Circle(0.1), group],
        tagged: [Tagged::Closed, Tagged::Open { since: 1 }],
    })
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command {
    Deposit {
        amount: u64,
        #[serde(default)]
        note: Option<String>,
    },
    Withdraw {
        amount: u64,
    },
    Keep(Box<Sample>),
    /// MessagePack cannot hold this, so the log gets JSON.
    Wide(u128),
    Remind {
        seconds: u64,
    },
    Clear,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Ledger {
    #[serde(default)]
    euros: u64,
    cents: u64,
    samples: Vec<Sample>,
    /// JSON has neither such keys nor such numbers.
    extremes: BTreeMap<(u128, bool), [f64; 3]>,
    #[serde(skip)]
    is_restored: bool,
}

impl Service for Ledger {
    type Command = Command;
    type Reply = u64;

    const NAME: Option<&'static str> = Some("ledger");
    const VERSIONS: RangeInclusive<u32> = 1..=2;
    const RETIRED: &'static [&'static str] = &["Ledger.euros"];
    const CODEC: Codec = Codec::MessagePack;
    const HAS_TIMERS: bool = true;
    const HAS_EVENTS: bool = true;
    const EVENT_BYTES: usize = 1 << 20;

    fn apply(&mut self, command: Command, context: &mut Context<Self>) -> u64 {
        let balance = if context.version() < 2 { &mut self.euros } else { &mut self.cents };
        match command {
            Command::Deposit { amount, note } => {
                *balance += amount;
                context.emit("money/in", &(amount, note));
                context.emit("balance", balance);
            }
            Command::Withdraw { amount } => {
                context.emit("money/wanted", &amount);
                if amount > *balance {
                    // The stored histories have the event, so `check` cannot reject this.
                    let rejection = Rejection::new("overdrawn", "too little is left");
                    return context.reject_keeping_changes(rejection.with_data(balance));
                }
                *balance -= amount;
            }
            Command::Keep(sample) => {
                context.emit("kept/é", &sample.figures);
                self.samples.push(*sample);
            }
            Command::Wide(number) => {
                self.extremes.insert((number, true), [f64::NAN, f64::INFINITY, f64::NEG_INFINITY]);
            }
            Command::Remind { seconds } => {
                context.set_timer(&seconds.to_string(), Duration::from_secs(seconds));
            }
            Command::Clear => self.samples.clear(),
        }
        *balance
    }

    fn on_timer(&mut self, key: &str, context: &mut Context<Self>) {
        context.emit("reminder", key);
    }

    fn on_upgrade(&mut self, version: u32, context: &mut Context<Self>) {
        self.cents = 100 * std::mem::take(&mut self.euros);
        context.emit("upgraded", &version);
    }

    fn on_restore(&mut self, _previous: Ledger) {
        self.is_restored = true;
    }
}

fn apply_with_keys(ledger: &LedgerReplica, part: usize) -> Outcome<Vec<Value>> {
    let note = Some(format!("part {part}"));
    let commands = [
        Command::Deposit { amount: 7, note },
        Command::Withdraw { amount: u64::MAX },
        Command::Keep(sample()),
    ];
    let apply = |(at, command)| {
        let id = RequestId::from_key(format!("ledger {part}.{at}").as_bytes());
        Ok(match ledger.execute_once_async(id, command).outcome().wait(LONG)? {
            Ok(balance) => json!(balance),
            Err(rejection) => json!([rejection.reason(), rejection.code(), rejection.data::<u64>()?]),
        })
    };
    commands.iter().enumerate().map(apply).collect()
}

fn make_history(ledger: &LedgerReplica, part: usize) -> Outcome<Vec<Value>> {
    let replies = apply_with_keys(ledger, part)?;
    let seconds = if part == 1 { HOUR } else { CENTURY };
    let wide = Command::Wide(u128::MAX - part as u128);
    for command in [Command::Clear, Command::Keep(sample()), wide, Command::Remind { seconds }] {
        ledger.execute(&command, LONG)?;
    }
    if part == 1 {
        ledger.upgrade(2, LONG)?;
    }
    Ok(replies)
}

fn look(ledger: &LedgerReplica) -> Outcome<Value> {
    let (mut state, last) = ledger.read_with_event_id(LONG, |ledger| {
        let Ledger { euros, cents, samples, extremes, is_restored } = &**ledger;
        json!({
            "state": format!("{euros} {cents} {samples:?} {extremes:?}"),
            "pending": ledger.cluster_timers().len(),
            "digest": ledger.digest(),
            "restored": is_restored,
        })
    })?;
    let (mut subscription, mut events) = (ledger.events("", EventStart::Oldest, LONG)?, Vec::new());
    let mut seen = EventId::START;
    while seen != last {
        let event = subscription.receive(LONG)?;
        seen = event.id();
        events.push(json!([seen.to_string(), event.key(), event.value::<Value>()?]));
    }
    state["events"] = events.into();
    state["agrees"] = json!(ledger.status().agreement == Agreement::Agreed);
    Ok(state)
}

fn replay() -> Outcome {
    let (archive, empty) = (Replay::new("archive"), || Typed::new(Ledger::default()));
    let end: Replayed<Typed<Ledger>> = archive.run(empty())?;
    assert_eq!((end.state.cents, end.state.samples.len(), end.state.extremes.len()), (707, 1, 2));

    let found = archive.find(empty(), |ledger| ledger.samples.is_empty() && ledger.cents == 707)?;
    let Replayed { position: Some(position), time: Some(time), command: Some(command), .. } =
        found.ok_or("nothing was cleared")?
    else {
        return Err("the command has no position or no time".into());
    };
    assert_eq!(*Codec::json_of(&command), *br#"["ledger","clear"]"#);
    assert_eq!(archive.clone().before(position).run(empty())?.state.samples.len(), 2);
    assert!(archive.clone().until(position).run(empty())?.state.samples.is_empty());
    let point: ReplayPoint = SystemTime::into(time);
    assert_eq!(archive.clone().until(point).run(empty())?.state.cents, 707);
    assert!(archive.after(position).find(empty(), |ledger| ledger.cents > 707)?.is_none());
    Ok(())
}

fn serve(conf: &str, id: u16) -> Outcome {
    simple_logger::init_with_level(log::Level::Info)?;
    let (config, directory) = (Config::load(conf)?, format!("replica-{id}"));
    let ledger = Arc::new(Replica::open(&config, id, directory, Typed::new(Ledger::default()))?);
    let calls = Calls::<Typed<Ledger>>::json(Arc::clone(&ledger));
    let server = calls.queries(|ledger, _: String| Ok(ledger.euros)).serve("127.0.0.1:0".parse()?)?;
    for line in std::io::stdin().lines() {
        let answer = match line?.split(' ').collect::<Vec<_>>()[..] {
            ["history", part] => json!(make_history(&ledger, part.parse()?)?).to_string(),
            ["retry"] => {
                json!([apply_with_keys(&ledger, 1)?, apply_with_keys(&ledger, 2)?].concat()).to_string()
            }
            ["more"] => {
                ledger.execute(&Command::Withdraw { amount: 0 }, LONG).map(|_| "money/wanted")?.into()
            }
            ["replay"] => replay().map(|()| "replayed")?.into(),
            ["save"] => ledger.save(LONG).map(|_| "saved")?.into(),
            ["look"] => look(&ledger)?.to_string(),
            ["url"] => server.url(),
            _ => return Err("the line is not a request".into()),
        };
        println!("{answer}");
    }
    Ok(())
}

fn main() -> Outcome {
    match &std::env::args().collect::<Vec<_>>()[1..] {
        [conf, id] => serve(conf, id.parse()?),
        _ => Err("usage: ledger CONF ID".into()),
    }
}
