//! `paxos backup`: the sockets and files for [`paxos_admin::procedures::backup`].

pub mod archive;
mod follow;
mod metrics;
mod output;
mod progress;
pub mod source;
mod transfers;

use super::error::{CommandError, ExitStatus};
use super::log_reader::{LogReader, spare_id};
use super::recover::stopped::StoppedAcceptor;
use super::{complain, load, print};
use clap::Args;
use indicatif::HumanBytes;
use output::Output;
use paxos_admin::procedures::backup::contents::{Contents, Origin};
use paxos_admin::procedures::backup::{Action, Backup, BackupError, BackupOptions};
use paxos_admin::procedures::restore::verify;
use paxos_core::protocol::learner::Learner;
use paxos_engine::clock::nanos;
use paxos_engine::conf::Conf;
use paxos_engine::reactor::ReactorOwner;
use paxos_engine::text::grouped;
use progress::Progress;
use source::BackupFile;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant, UNIX_EPOCH};
use time::OffsetDateTime;
use time::macros::format_description;
use transfers::Transfers;

/// A longer turn has waited for the output, which must not count against the cluster.
const TURN_MAX: Duration = Duration::from_millis(200);

#[derive(Args, Debug)]
#[command(override_usage = "paxos backup [OPTIONS] <CONF> <FILE>\n       \
    paxos backup [OPTIONS] <CONF> <DIR> --follow\n       \
    paxos backup --verify <FILE|DIR>")]
pub struct BackupArgs {
    /// Configuration file of the cluster, or a node's data directory
    #[arg(required_unless_present = "verify")]
    conf: Option<PathBuf>,
    /// File to write, or - for stdout; an existing backup is replaced only by a complete one
    #[arg(required_unless_present = "verify")]
    file: Option<PathBuf>,
    /// Back up the log of this cluster alone, even if it is only a part of the order
    #[arg(long)]
    log_only: bool,
    /// Read the data directory of a stopped node or acceptor instead of the running cluster
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// With --data: a snapshot directory to take a state from, beside DATA/replica; may be repeated
    #[arg(long, value_name = "DIR", requires = "data", conflicts_with = "log_only")]
    state: Vec<PathBuf>,
    /// Replace FILE even if it is not a backup, or is the backup of an unrelated log
    #[arg(long)]
    force: bool,
    /// Check a backup or an archive and describe it, without a cluster; - reads stdin
    #[arg(long, value_name = "FILE", conflicts_with_all = ["conf", "file", "log_only", "data", "force"])]
    verify: Option<PathBuf>,
    #[command(flatten)]
    archive: follow::FollowArgs,
}

pub fn run(args: &BackupArgs) -> Result<ExitCode, CommandError> {
    match (&args.verify, &args.conf, &args.file) {
        (Some(path), ..) if path.is_dir() => archive::verify(path)?,
        (Some(path), ..) => {
            let backup = BackupFile::open(path, &std::env::temp_dir()).and_then(|mut file| verify(&mut file));
            print(describe(&backup.map_err(file_error(path))?.contents).as_bytes())?;
        }
        (None, Some(conf), Some(path)) if args.archive.follow => {
            follow::run(&args.archive, load(conf)?, path, args.log_only)?
        }
        (None, Some(conf), Some(path)) => take(args, &load(conf)?, path)?,
        _ => unreachable!("clap demands one of the two forms"),
    }
    Ok(ExitCode::SUCCESS)
}

pub fn file_error(path: &Path) -> impl Fn(io::Error) -> CommandError {
    move |error| CommandError {
        status: if error.kind() == ErrorKind::InvalidData {
            ExitStatus::OrderOver
        } else {
            ExitStatus::Failed
        },
        sentence: format!("{}: {error}", path.display()),
    }
}

pub fn describe(contents: &Contents) -> String {
    let Contents { log_id, level, instances, sessions, .. } = contents;
    let mut lines = Vec::new();
    if let Some(Origin { cluster, unix_seconds, .. }) = &contents.origin {
        let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]Z");
        let time = OffsetDateTime::from_unix_timestamp(*unix_seconds as i64).ok();
        let time = time.and_then(|time| time.format(format).ok()).unwrap_or_else(|| "unknown".into());
        lines.extend([format!("cluster    {cluster}"), format!("time       {time}")]);
    }
    let reach = match contents.is_whole {
        true => "the order from its first value",
        false => "the cluster no longer had the earlier values",
    };
    let (first, count) = (grouped(instances.start), grouped(instances.end - instances.start));
    lines.push(format!("log        {log_id:08x}, protocol level {level}"));
    lines.push(format!("instances  {count} from instance {first} on: {reach}"));
    if let doubtful @ 1.. = instances.end.saturating_sub(contents.decided_until) {
        lines.push(format!(
            "doubtful   the last {}, which count as decided after a restore",
            grouped(doubtful)
        ));
    }
    lines.push(format!("sessions   {sessions}"));
    for state in &contents.states {
        let name =
            if state.name.is_named() { format!(", of the service {}", state.name) } else { String::new() };
        lines.push(format!(
            "state      {}, up to position {}{name}",
            HumanBytes(state.bytes),
            state.position
        ));
    }
    lines.extend(contents.states.is_empty().then(|| "state      none".into()));
    lines.join("\n") + "\n"
}

fn options(conf: &Conf, log_only: bool) -> BackupOptions {
    let cluster = conf.cluster.clone().unwrap_or_else(|| format!("{:08x}", conf.layout().cluster));
    BackupOptions {
        origin: Origin {
            cluster,
            unix_seconds: UNIX_EPOCH.elapsed().unwrap_or_default().as_secs(),
            settings: conf.shared_settings(),
        },
        log_only,
        replaces: None,
        continues: conf.continues,
        heartbeat: nanos(conf.heartbeat),
        suspect: nanos(conf.suspect),
    }
}

fn take(args: &BackupArgs, conf: &Conf, path: &Path) -> Result<(), CommandError> {
    let (mut output, replaces) = Output::open(path, args.force).map_err(file_error(path))?;
    let options = BackupOptions { replaces, ..options(conf, args.log_only) };
    let refused = |error| refusal(error, args.data.as_ref().unwrap_or(&conf.path), path);
    let contents = match &args.data {
        None => copy_cluster(conf, Backup::new(options, &mut output).map_err(refused)?, refused)?,
        Some(data) => {
            let acceptor = StoppedAcceptor::owning(conf, data)?;
            let states = if args.log_only { Vec::new() } else { acceptor.states(&args.state)?.1 };
            let ((mut log, mut survey), snapshots) =
                (acceptor.survey(&states)?, acceptor.snapshots(&args.state)?);
            if let Some(state) = survey.only_start(&states) {
                log::warn!(target: "paxos", "the log does not reach the saved state, so the backup holds only that state");
                survey.begin_at(state, acceptor.batch_room());
            }
            let backup = log.back_up(&survey, snapshots, (&options, &mut output)).map_err(refused)?;
            backup.warnings.iter().for_each(|warning| log::warn!(target: "paxos", "{warning}"));
            backup.contents
        }
    };
    let is_stdout = output.is_stdout();
    output.finish().map_err(file_error(path))?;
    if is_stdout {
        complain(describe(&contents).trim_end());
        return Ok(());
    }
    print(describe(&contents).as_bytes())
}

fn copy_cluster(
    conf: &Conf,
    mut backup: Backup<&mut Output>,
    refused: impl Fn(BackupError) -> CommandError,
) -> Result<Contents, CommandError> {
    let open = || {
        let mut reader = LogReader::open(conf, spare_id(), ReactorOwner::Tool, Learner::copying)?;
        reader.timeout = Duration::MAX; // the backup has its own
        Ok::<_, CommandError>(reader)
    };
    let (mut reader, mut transfers, mut progress) = (open()?, Transfers::new(conf), Progress::new());
    let (mut now, mut turned) = (0, Instant::now());
    loop {
        match reader.turn() {
            Err(_) if reader.is_overtaken => {
                backup.overtaken().map_err(&refused)?;
                log::info!(
                    target: "paxos",
                    "the acceptors trimmed the log during the backup, so the backup starts again"
                );
                reader = open()?;
            }
            result => result?,
        }
        now += nanos(std::mem::replace(&mut turned, Instant::now()).elapsed().min(TURN_MAX));
        for (transfer, event) in transfers.take_events() {
            backup.transferred(now, transfer, event).map_err(&refused)?;
        }
        while let Some(action) = backup.poll(now, reader.learner_mut()).map_err(&refused)? {
            match action {
                Action::Fetch { transfer, peer } => transfers.fetch(transfer, peer, reader.poller()),
                Action::Cancel(transfer) => transfers.cancel(transfer),
                Action::Warn(warning) => log::warn!(target: "paxos", "{warning}"),
                Action::Finish(contents) => return Ok(contents),
            }
        }
        if let Some(end) = reader.learner().told_end() {
            let (done, written) = (reader.learner().delivered_until(), HumanBytes(backup.written()));
            progress.show(|| {
                format!("copying: instance {} of {}, {written} written", grouped(done), grouped(end))
            });
        }
    }
}

/// `from` is the configuration or the directory that was to be backed up.
fn refusal(error: BackupError, from: &Path, to: &Path) -> CommandError {
    let (status, subject) = match error {
        BackupError::Sink(_) => (ExitStatus::Failed, to),
        BackupError::Silence { .. } | BackupError::Overtaken => (ExitStatus::Incomplete, from),
        BackupError::Unrelated { .. } | BackupError::Predecessor => (ExitStatus::OrderOver, to),
        BackupError::Hole { .. } => (ExitStatus::OrderOver, from),
        _ => (ExitStatus::Trimmed, from),
    };
    CommandError { status, sentence: format!("{}: no backup was written: {error}", subject.display()) }
}
