//! `paxos learner`

use super::error::{CommandError, ExitStatus};
use super::roles::{self, GuestId, RoleArgs};
use super::{load, seconds};
use clap::{Args, ValueEnum};
use paxos_core::limits::MS;
use paxos_core::node::HostedRole;
use paxos_core::protocol::learner::{Lack, Learner};
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::succession::LogPhase;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::protocol::{Nanos, Stop};
use paxos_engine::clock;
use paxos_engine::reactor::{End, NextTurn, Reactor, ReactorOwner};
use paxos_engine::stdio::output_file::OutputFile;
use paxos_engine::stdio::stdout::Stdout;
use paxos_engine::text::counted;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use wire::Role;
use wire::status::LearnerTask;

/// However short `suspect` is, a learner needs this long to find the cluster, and to hear of a trimmed log.
const TIMEOUT_MIN: Nanos = 2000 * MS;

#[derive(Args, Debug)]
pub struct LearnerArgs {
    #[command(flatten)]
    pub(crate) role: RoleArgs<GuestId>,
    /// Print only the values decided in this instance and later ones, or `oldest`: all that the
    /// acceptors still keep [default: 0]
    #[arg(long, value_name = "INSTANCE", value_parser = from)]
    from: Option<From>,
    /// Print only the values after this position, as `--format json` prints it
    #[arg(long, value_name = "POSITION", conflicts_with = "from")]
    after: Option<Position>,
    /// Exit successfully after this many seconds without a new value
    ///
    /// The exit status is 75 if values are missing, or if no leader confirms that none are.
    #[arg(long, value_name = "SECONDS", value_parser = seconds(0.0..=1e9))]
    until_idle: Option<Duration>,
    /// Exit successfully after printing everything that was decided when the learner started
    ///
    /// The exit status is 75 if values are missing, or if no leader confirms where the order ends. The
    /// learner waits for them as long as `suspect`, and at least 2 s. Among more than 16 clients and
    /// learners on a network it waits 20 s longer for values. Without --from or --after the exit status
    /// is 66 if earlier values are in the cluster before a migration.
    #[arg(long, conflicts_with = "until_idle")]
    until_now: bool,
    /// How to print a value
    #[arg(long, value_enum, default_value_t = FormatArg::Value)]
    format: FormatArg,
    /// Append to this file instead of stdout, and resume where it ends after a restart
    ///
    /// Each value is written once, also after a crash. FILE.position records how far the file goes,
    /// so --from and --after count only at the first start. To rotate the file, rename it. On a
    /// full disk the learner waits. If you move the file away then, the next one begins with the rest
    /// of the interrupted line.
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Never make the cluster wait for this learner
    ///
    /// It catches up at its own pace after a pause, and exits with status 66 if the acceptors have
    /// trimmed what it needs by then.
    #[arg(long)]
    passive: bool,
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
    /// {"position":…,"client":…,"session":…,"sequence":…,"value":…,"instance":…}; values that are
    /// not UTF-8 as "bytes" in hexadecimal
    Json,
}

pub fn run(args: &LearnerArgs) -> Result<ExitCode, CommandError> {
    let conf = load(&args.role.conf)?;
    let format = match args.format {
        FormatArg::Value => ValueFormat::Value,
        FormatArg::Json => ValueFormat::Json,
    };
    let mut reactor = Reactor::open(args.role.id.number, ReactorOwner::Program)?;
    let Resumption { position, checksum } = match &args.output {
        Some(path) => print_to_file(&mut reactor, path, format, args.after.is_some()).map_err(|error| {
            let sentence = format!("{}: {error}", path.display());
            if error.kind() == ErrorKind::InvalidData {
                CommandError::configuration(sentence)
            } else {
                sentence.into()
            }
        })?,
        None => {
            reactor.print_to(Stdout::open().map_err(|error| format!("paxos: no stdout: {error}"))?);
            Resumption::default()
        }
    };
    let from = position.or(args.after.map(Position::next)).or(args.from.unwrap_or(Some(Position::START)));
    let mut finish = Finish {
        idle: args.until_idle.map(clock::nanos),
        // With `--from oldest` the learner may wait half a second for the acceptors to say what they keep.
        timeout: clock::nanos(conf.suspect).max(TIMEOUT_MIN) + if from.is_none() { 1000 * MS } else { 0 },
        last: None,
        asked: None,
        is_complete: false,
    };
    let learner = |setup| {
        let learner = Learner::new(setup, format, from).passive(args.passive).auto(args.role.id.is_auto);
        let learner = if args.output.is_some() { learner.resumable(checksum) } else { learner };
        HostedRole::Learner(Some(Box::new(learner)))
    };
    reactor.add(&conf, Role::Learner, learner)?;
    let is_finite = args.until_now || args.until_idle.is_some();
    let is_named = args.output.is_some() || !args.role.id.is_auto;
    let end = roles::run(&args.role, Role::Learner, &mut reactor, |now, reactor| {
        if is_named && (position.is_some() || reactor.has_printed()) {
            reactor.report_failures(LearnerTask::Printing);
        }
        let learner = reactor.learner_mut().filter(|_| is_finite);
        learner.map_or(NextTurn::Whenever, |learner| finish.turn(now, learner))
    });
    let output = reactor.take_output();
    let is_torn = output.as_ref().is_some_and(Stdout::is_torn);
    let closed = output.map_or(Ok(0), Stdout::close);
    let end = end?;
    let surplus = closed.map_err(|error| {
        format!("cannot sync the file of --output, so its end may not be on disk: {error}; check the disk")
    })?;
    let Some(HostedRole::Learner(Some(learner))) = reactor.guest() else {
        unreachable!("the node has a learner")
    };
    let awaits_order = learner.sessions().awaits_order(conf.continues && finish.is_complete);
    let (status, reason) = match (end, learner.omitted_log()) {
        (End::Role(stop), _) => return Err(CommandError::stopped(stop, explain(stop, args))),
        _ if is_torn => (
            ExitStatus::Incomplete,
            "a signal ended the learner while stdout took no more, so the last line may be cut. With --output, \
             the next run completes the file"
                .into(),
        ),
        _ if !is_finite => return roles::exit_code(end),
        (End::Command, _) if awaits_order => (
            ExitStatus::Incomplete,
            "a migration to this cluster is unfinished; run `paxos migrate` again".into(),
        ),
        (End::Command, Some(log_id)) if args.until_now && args.from.is_none() => (
            ExitStatus::Trimmed,
            format!(
                "the values before the migration are in the old cluster, in log {log_id:08x}. Use its configuration to \
                 print all, or `--from oldest` if the later ones are enough"
            ),
        ),
        (End::Command, _) if finish.is_complete && surplus > 0 => {
            let sentence = format!(
                "the file of --output differs from the order: it has {} after the last value; keep that \
                 file, and name another one",
                counted(surplus, "byte", "bytes")
            );
            return Err(CommandError { status: ExitStatus::OrderOver, sentence });
        }
        (End::Command, _) if finish.is_complete => return Ok(ExitCode::SUCCESS),
        _ => return idle_exit_code(end, learner.lacks(), &conf.path),
    };
    Err(CommandError { status, sentence: format!("incomplete output: {reason}") })
}

/// Why the learner has stopped, with advice that fits its options.
fn explain(stop: Stop, args: &LearnerArgs) -> String {
    match (stop, &args.output) {
        (Stop::Trimmed { .. } | Stop::Missed { .. } | Stop::Misplaced { .. }, Some(path)) => format!(
            "{stop}. To start at another position, first move {0} and {0}.position aside",
            path.display()
        ),
        (Stop::SetBack, Some(path)) => {
            format!("{stop}. For that, move {0} and {0}.position aside", path.display())
        }
        (Stop::Trimmed { next, .. }, None) if args.from == Some(None) => format!(
            "the acceptors trimmed instance {next} before this learner could read it. Raise `keep` in the \
             configuration, lower the load, or read the output faster"
        ),
        _ => stop.to_string(),
    }
}

/// What an earlier run with the same `--output` file has stored.
#[derive(Default)]
struct Resumption {
    position: Option<Position>,
    checksum: Option<(Position, u64)>,
}

fn print_to_file(
    reactor: &mut Reactor,
    path: &Path,
    format: ValueFormat,
    appends: bool,
) -> io::Result<Resumption> {
    let file = OutputFile::open(path, format, appends)?;
    let resumption = Resumption { position: file.position(), checksum: file.checksum() };
    reactor.print_to(Stdout::to_file(file)?);
    Ok(resumption)
}

/// Ends a learner with `--until-now` or `--until-idle`.
struct Finish {
    /// How long nothing must come. `None`: the end of the log at the start is enough.
    idle: Option<Nanos>,
    /// How long to wait for missing values, and for the leader's answer.
    timeout: Nanos,
    /// When the learner last got further, and its log and instance then.
    last: Option<(Nanos, (u32, u64))>,
    /// When it asked the leader how far the log goes, after it had been idle.
    asked: Option<Nanos>,
    /// The leader has confirmed that no value is missing.
    is_complete: bool,
}

impl Finish {
    fn turn(&mut self, now: Nanos, learner: &mut Learner) -> NextTurn {
        let reached = (learner.log_id(), learner.delivered_until());
        if self.last.take_if(|(_, before)| *before != reached).is_some() {
            self.asked = None;
        }
        let (mut since, _) = *self.last.get_or_insert((now, reached));
        if let Some(idle) = self.idle {
            if now < since + idle {
                return NextTurn::Until(since + idle);
            }
            since = *self.asked.get_or_insert_with(|| {
                learner.ask_for_end();
                now
            });
        }
        let has_all =
            if self.idle.is_some() { learner.lacks() == Lack::Nothing } else { learner.has_read_to_end() };
        self.is_complete = has_all && *learner.phase() == LogPhase::Open && learner.demand_start();
        let deadline = since + self.timeout + learner.grace();
        // The learner delivers after this call, so the last packet needs a turn after its own. While it only
        // waits it must sleep, or a crowd of readers would take the processors from the nodes that serve them.
        let pause = if learner.holds_next_batch() { MS } else { 20 * MS };
        if self.is_complete || now >= deadline {
            NextTurn::End
        } else {
            NextTurn::Until(deadline.min(now + pause))
        }
    }
}

/// Exit status of a learner with `--until-idle` or `--until-now` that ends before it has printed
/// all that it should.
fn idle_exit_code(end: End, lack: Lack, conf: &Path) -> Result<ExitCode, CommandError> {
    let conf = wire::syntax::shell::quoted(conf.display());
    let reason = match (end, lack) {
        (End::Role(_), _) => return roles::exit_code(end),
        // Whoever closed stdout knows that the output is cut off.
        (End::OutputClosed, _) => return Ok(ExitStatus::Incomplete.into()),

        (End::Signal, Lack::Nothing | Lack::Leader) => {
            "a signal ended the learner before the leader confirmed that no value is missing".into()
        }
        (End::Signal, Lack::Instances { from, .. }) => {
            format!("a signal ended the learner before it printed the values from instance {from} on")
        }
        (_, Lack::Instances { from, until }) => format!(
            "the values from instance {from} to {} are decided, but nobody sends them; run `paxos status {conf}` to \
             see what is wrong",
            until - 1
        ),
        (_, Lack::Nothing | Lack::Leader) => format!(
            "no leader confirms where the order ends, so there may be more values; run `paxos status \
             {conf}` to see what is wrong"
        ),
        (_, Lack::Cluster) => format!(
            "no process of the cluster answered; check that it runs, and that `interface` in {conf} names \
             its network"
        ),
    };
    Err(CommandError { status: ExitStatus::Incomplete, sentence: format!("incomplete output: {reason}") })
}
