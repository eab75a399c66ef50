//! `paxos learner`

use super::error::{CommandError, ExitStatus};
use super::roles::{self, RoleArgs};
use super::{load, seconds};
use crate::engine::clock;
use crate::engine::reactor::{End, NextTurn, Reactor, ReactorOwner};
use crate::protocol::Nanos;
use crate::protocol::learner::{Lack, Learner};
use crate::protocol::safety::deliver::ValueFormat;
use crate::protocol::safety::value_list::Position;
use clap::{Args, ValueEnum};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use wire::Role;

#[derive(Args, Debug)]
pub struct LearnerArgs {
    #[command(flatten)]
    role: RoleArgs,
    /// Print only the values decided in this instance and later ones, or `oldest`: all that the
    /// acceptors still keep
    #[arg(long, value_name = "INSTANCE", default_value = "0", value_parser = from)]
    from: From,
    /// Print only the values behind this position, which `--format json` tells
    #[arg(long, value_name = "POSITION", conflicts_with = "from")]
    after: Option<Position>,
    /// Exit successfully after this many seconds without a new value
    ///
    /// The exit status is 75 if values are missing, or if no leader confirms that none are.
    #[arg(long, value_name = "SECONDS", value_parser = seconds(0.0..=1e9))]
    until_idle: Option<Duration>,
    /// Exit successfully once everything is printed that was decided at the start
    ///
    /// The exit status is 75 if values are missing, or if no leader says how far the order goes.
    #[arg(long, conflicts_with = "until_idle")]
    until_now: bool,
    /// How to print a value
    #[arg(long, value_enum, default_value_t = FormatArg::Value)]
    format: FormatArg,
}

/// Where to begin. `None`: with the oldest instance that is left.
type From = Option<Position>;

fn from(text: &str) -> Result<From, String> {
    match text {
        "oldest" => Ok(None),
        _ => match text.parse() {
            Ok(instance) => Ok(Some(Position { instance, ..Position::START })),
            Err(_) => Err("write the number of an instance, or `oldest`".into()),
        },
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum FormatArg {
    /// The bytes as submitted, and a newline
    Value,
    /// {"position":…,"client":…,"session":…,"sequence":…,"value":…}; values that are not UTF-8 as
    /// "bytes" in hexadecimal
    Json,
}

pub fn run(args: &LearnerArgs) -> Result<ExitCode, CommandError> {
    let conf = load(&args.role.conf)?;
    let format = match args.format {
        FormatArg::Value => ValueFormat::Value,
        FormatArg::Json => ValueFormat::Json,
    };
    let (mut reactor, setup) =
        Reactor::open(Role::Learner, args.role.id, &conf, None, ReactorOwner::Program)?;
    reactor.print_to_stdout().map_err(|error| format!("paxos: no stdout: {error}"))?;
    let patience = setup.suspect;
    let mut learner = Learner::new(setup, format, args.after.map(Position::next).or(args.from));
    if args.until_now {
        let mut until_now = UntilNow { patience, end: None, last: None };
        let end =
            roles::run(&args.role, &mut reactor, &mut learner, |now, learner| until_now.turn(now, learner))?;
        return match end {
            End::Command if until_now.is_done(&learner) => Ok(ExitCode::SUCCESS),
            _ => idle_exit_code(end, learner.lacks(), &conf.path),
        };
    }
    let Some(idle) = args.until_idle else {
        return roles::exit_code(roles::run(&args.role, &mut reactor, &mut learner, |_, _| {
            NextTurn::Whenever
        })?);
    };
    let mut until_idle = UntilIdle { idle: clock::nanos(idle), patience, last: None, asked: None };
    let end =
        roles::run(&args.role, &mut reactor, &mut learner, |now, learner| until_idle.turn(now, learner))?;
    idle_exit_code(end, learner.lacks(), &conf.path)
}

/// Ends a learner that has printed nothing for some time, once the leader has confirmed that no
/// value is missing.
struct UntilIdle {
    idle: Nanos,
    /// How long to wait for missing values, and for the leader's answer.
    patience: Nanos,
    /// When the learner last delivered something, and how far it was then.
    last: Option<(Nanos, u64)>,
    /// When the learner asked the leader how far the log goes.
    asked: Option<Nanos>,
}

impl UntilIdle {
    fn turn(&mut self, now: Nanos, role: &mut Learner) -> NextTurn {
        let delivered = role.delivered_until();
        let (at, until) = *self.last.get_or_insert((now, delivered));
        if delivered > until {
            (self.last, self.asked) = (Some((now, delivered)), None);
            return NextTurn::Until(now + self.idle);
        }
        if now < at + self.idle {
            return NextTurn::Until(at + self.idle);
        }
        let Some(asked) = self.asked else {
            role.ask_for_end();
            self.asked = Some(now);
            return NextTurn::Until(now + self.patience);
        };
        let is_over = role.lacks() == Lack::Nothing || now >= asked + self.patience;
        if is_over { NextTurn::End } else { NextTurn::Until(asked + self.patience) }
    }
}

/// Ends a learner that has printed everything up to where the log went when it started.
struct UntilNow {
    /// How long to wait for missing values, and for a leader's answer.
    patience: Nanos,
    /// Where the log ended when a leader first said so.
    end: Option<u64>,
    /// When the learner last delivered something, and how far it was then.
    last: Option<(Nanos, u64)>,
}

impl UntilNow {
    fn turn(&mut self, now: Nanos, role: &Learner) -> NextTurn {
        self.end = self.end.or(role.told_end());
        let delivered = role.delivered_until();
        let last = self.last.get_or_insert((now, delivered));
        if delivered > last.1 {
            *last = (now, delivered);
        }
        let until = last.0 + self.patience;
        if self.is_done(role) || now >= until { NextTurn::End } else { NextTurn::Until(until) }
    }

    fn is_done(&self, role: &Learner) -> bool {
        self.end.is_some_and(|end| role.delivered_until() >= end)
    }
}

/// Exit status of a learner with `--until-idle` or `--until-now` that ends before it has printed
/// all that it should.
fn idle_exit_code(end: End, lack: Lack, conf: &Path) -> Result<ExitCode, CommandError> {
    let conf = conf.display();
    let reason = match (end, lack) {
        (End::Role(_), _) => return roles::exit_code(end),
        // Whoever closed stdout knows that the output is cut off.
        (End::OutputClosed, _) => return Ok(ExitStatus::Incomplete.into()),
        (End::Command, Lack::Nothing) => return Ok(ExitCode::SUCCESS),
        (End::Signal, Lack::Nothing | Lack::Leader) => {
            "a signal ended the learner before the leader confirmed that no value is missing".into()
        }
        (_, Lack::Instances { from, until }) => format!(
            "the values from instance {from} to {} are decided, but nobody sends them; run `paxos status {conf}` to \
             see what is wrong",
            until - 1
        ),
        (_, Lack::Leader) => format!(
            "no leader says how far the order goes, so there may be more; run `paxos status {conf}` to see what is \
             wrong"
        ),
        (_, Lack::Cluster) => format!(
            "nobody of the cluster was heard; check that it runs, and that `interface` in {conf} names its network"
        ),
    };
    Err(CommandError { status: ExitStatus::Incomplete, sentence: format!("incomplete output: {reason}") })
}
