//! What can be wrong with an archive, in words for its operator.

use super::{ArchiveFile, Moment, Point, Shortfall, Span, Timestamp};
use crate::procedures::backup::{BackupError, Warning};
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io;
use crate::text;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;
use wire::ServiceName;

/// Why an archive cannot be read as far as was asked.
#[derive(Debug)]
pub enum ArchiveError {
    Io(io::Error),
    Empty,
    /// This user may not read the file.
    Forbidden(ArchiveFile),
    /// It has files of these logs.
    Mixed([u32; 2]),
    OtherLog {
        position: Position,
        log_id: u32,
    },
    /// No span has the point.
    Outside {
        point: Point,
        spans: Vec<Span>,
        flaws: Vec<Flaw>,
    },
    /// No value has this position.
    NoValue {
        position: Position,
        nearest: Vec<Moment>,
    },
    /// The archiver was not up to date at this time.
    Unobserved {
        time: Timestamp,
        nearest: Vec<Moment>,
    },
    /// A replay was to begin after its end, or in another span.
    Disconnected,
}

/// A part of an archive that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// `file` is `None` for a single backup.
    Damaged {
        file: Option<ArchiveFile>,
        reason: String,
    },
    /// This user may not read the file, which may well be intact.
    Forbidden(ArchiveFile),
    Missing {
        log_id: u32,
        instances: Range<u64>,
    },
    /// The archiver never had these instances.
    Trimmed(Range<u64>),
    /// No full backup leads to these instances.
    NoBase {
        log_id: u32,
        instances: Range<u64>,
    },
}

/// Why an archiver cannot go on with its directory.
#[derive(Debug)]
pub enum ArchiverEnd {
    Unreadable(Box<ArchiveError>),
    OtherLog { own: u32, new: u32 },
    Moved,
}

/// A problem that an archiver outlasts.
#[derive(Debug)]
pub enum ArchiverWarning {
    Backup(Warning),
    NoFull(BackupError),
    NeedsUpgrade,
    /// A full backup has failed, because no replica of this service gave its state.
    NoState(ServiceName),
    /// The same, but the backup is written, because the archive has what that service needs.
    OldState(ServiceName),
    /// Full backups have not ended this so far.
    Shortfall(Shortfall),
    Unwritable(io::Error),
    Flaw(Flaw),
    /// Somebody else has deleted a full backup that a restore needs now.
    Vanished(ArchiveFile),
    Silence,
    /// The archive has this many bytes, although all is deleted that may be.
    Oversize(u64),
    /// The limit of the size has taken log that the nodes still keep.
    LogCut,
    /// That limit has left only the full backup of this time.
    SpanCut(Timestamp),
}

impl Flaw {
    /// Whether something has happened to a file after the archiver wrote it.
    pub fn is_damage(&self) -> bool {
        matches!(self, Flaw::Damaged { .. } | Flaw::Missing { .. })
    }
}

impl From<io::Error> for ArchiveError {
    fn from(error: io::Error) -> ArchiveError {
        ArchiveError::Io(error)
    }
}

impl From<ArchiveError> for ArchiverEnd {
    fn from(error: ArchiveError) -> ArchiverEnd {
        ArchiverEnd::Unreadable(error.into())
    }
}

impl fmt::Display for ArchiveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ArchiveError::Io(error) => error.fmt(f),
            ArchiveError::Empty => f.write_str(
                "this directory holds no archive; name the one that `paxos backup --follow` writes, or a backup file",
            ),
            ArchiveError::Forbidden(file) => Flaw::Forbidden(*file).fmt(f),
            ArchiveError::Mixed([one, other]) => write!(
                f,
                "this directory has files of the logs {one:08x} and {other:08x}; move those of each log into a \
                 directory of their own"
            ),
            ArchiveError::OtherLog { position, log_id } => write!(
                f,
                "it holds log {log_id:08x}, and position {position} belongs to another log; `paxos history` shows \
                 its positions"
            ),
            ArchiveError::Outside { point, spans, flaws } => {
                match spans.is_empty() {
                    true => f.write_str("it has no intact full backup, so nothing can be restored")?,
                    false => write!(f, "it cannot restore {point}. Name a point in one of its spans:")?,
                }
                spans.iter().try_for_each(|span| write!(f, "\n  {span}"))?;
                flaws.iter().try_for_each(|flaw| write!(f, "\n{flaw}"))
            }
            ArchiveError::NoValue { position, nearest } => {
                write!(f, "no value has position {position}; nearest to it: {}", text::list(nearest))
            }
            ArchiveError::Unobserved { time, nearest } => write!(
                f,
                "the archiver was not up to date at {time}, so it cannot tell what was decided by then. Name a \
                 position instead; nearest to that time: {}",
                text::list(nearest)
            ),
            ArchiveError::Disconnected => f.write_str(
                "the start lies after the end, or in another span; `paxos backup --verify` lists the spans",
            ),
        }
    }
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Flaw::Damaged { file: Some(file), reason } => write!(f, "{file} is unusable: {reason}"),
            Flaw::Damaged { file: None, reason } => f.write_str(reason),
            Flaw::Forbidden(file) => {
                write!(f, "permission to read {file} is denied; run the command as the owner of the archive")
            }
            Flaw::Missing { log_id, instances: Range { start, end } } => write!(
                f,
                "log-{log_id:08x}-{start:012}-* is missing: no intact file has the instances from {start} to {}",
                end - 1
            ),
            Flaw::Trimmed(Range { start, end }) => write!(
                f,
                "the cluster trimmed the instances from {start} to {} before the archiver had them",
                end - 1
            ),
            Flaw::NoBase { log_id, instances: Range { start, end } } => write!(
                f,
                "no file full-{log_id:08x}-* precedes the log from instance {start} up to {end}, so that part \
                 cannot be restored"
            ),
        }
    }
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Shortfall::State(service) => write!(
                f,
                "no state of {} precedes this point, so its replicas need their own",
                service.describe()
            ),
            Shortfall::Switch(service, position) => write!(
                f,
                "{} began or switched its version or its name at {position}, after its newest state here. The \
                 release that ran afterwards may refuse to start from that state",
                service.describe()
            ),
            Shortfall::Log(bytes) => write!(
                f,
                "only about {} of the log precede this point, which is less than `keep`. A learner that is \
                 further behind cannot resume",
                text::bytes(*bytes)
            ),
        }
    }
}

impl fmt::Display for ArchiverEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const REMEDY: &str = "Keep this archive, and begin another one in a new directory";
        match self {
            ArchiverEnd::Unreadable(error) => error.fmt(f),
            ArchiverEnd::OtherLog { own, new } => write!(
                f,
                "this is the archive of log {own:08x}, but the cluster has log {new:08x}, as after a restore or a \
                 recovery. {REMEDY}"
            ),
            ArchiverEnd::Moved => {
                write!(f, "the order has moved to another cluster. {REMEDY}, with the new configuration")
            }
        }
    }
}

impl fmt::Display for ArchiverWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ArchiverWarning::Backup(warning) => warning.fmt(f),
            ArchiverWarning::NoFull(error) => write!(f, "a full backup failed, and will be retried: {error}"),
            ArchiverWarning::NeedsUpgrade => f.write_str(
                "a full backup failed, because the archive of a service needs protocol level 2; run `paxos upgrade`",
            ),
            ArchiverWarning::NoState(service) => write!(
                f,
                "a full backup failed, and will be retried: no replica of {} gave its state. Start a replica and \
                 let TCP through to it, or add --log-only to archive the log alone",
                service.describe()
            ),
            ArchiverWarning::OldState(service) => write!(
                f,
                "no replica of {} gave its state, so the archive keeps the older files that can start it",
                service.describe()
            ),
            ArchiverWarning::Shortfall(shortfall) => write!(f, "the archive is not current, because {shortfall}"),
            ArchiverWarning::LogCut => f.write_str(
                "--keep-size leaves less of the log than the nodes keep, so learners that lag could not resume \
                 after a restore; raise --keep-size, or lower `keep`",
            ),
            ArchiverWarning::SpanCut(time) => write!(
                f,
                "--keep-size leaves only the newest full backup, so the archive reaches back only to {time}; \
                 raise it to hold several"
            ),
            ArchiverWarning::Unwritable(error) => {
                write!(f, "cannot write the archive, which falls behind until that is fixed: {error}")
            }
            ArchiverWarning::Flaw(flaw) => flaw.fmt(f),
            ArchiverWarning::Vanished(file) => write!(
                f,
                "{file} has vanished, so earlier points may be lost. Keep other programs from deleting files of \
                 the archive"
            ),
            ArchiverWarning::Silence => {
                f.write_str("no leader answers the archiver, which keeps trying; `paxos status` says why")
            }
            ArchiverWarning::Oversize(bytes) => write!(
                f,
                "the newest states and the log after them take {}, which exceeds --keep-size; the archiver keeps them",
                text::bytes(*bytes)
            ),
        }
    }
}
