//! Reads an archive for the commands: its description, and the backup that ends at a point.

use super::file_error;
use super::follow::stored_members;
use super::source::BackupFile;
use crate::commands::error::{CommandError, ExitStatus};
use crate::commands::print;
use crate::points::{self, PositionOrTime, position_or_time};
use clap::Args;
use indicatif::HumanBytes;
use paxos_admin::procedures::archive::{
    Archive, ArchiveError, Departure, FileKind, Flaw, Point, Shortfall, Timestamp,
};
use paxos_broadcast::internal::state::ArchiveFiles;
use paxos_engine::conf::Conf;
use paxos_engine::text::counted;
use std::path::Path;
use wire::MemberList;

#[derive(Args, Debug)]
pub struct PointArgs {
    /// Stop after the value at this position, or at this time
    ///
    /// Write a time as 14:03, "yesterday 14:03:20", "2026-03-01 14:03 UTC", 2026-03-01T14:03:20+01:00 or
    /// "10 minutes ago". Without a zone it is local.
    #[arg(long, value_name = "POSITION|TIME", value_parser = point)]
    until: Option<Point>,
    /// Stop just before the value at this position, or just before this time
    #[arg(long, value_name = "POSITION|TIME", value_parser = point_before, conflicts_with = "until")]
    before: Option<Point>,
}

/// The backup that ends at a point.
pub struct PointBackup {
    pub file: BackupFile,
    /// `Some` if it had to be made.
    pub description: Option<String>,
    /// The last member list of the archive, which may be later than the point.
    pub members: Option<MemberList>,
}

impl PointArgs {
    pub fn point(&self) -> Point {
        self.until.or(self.before).unwrap_or(Point::End)
    }

    /// Returns the backup that ends at the point. If that had to be made, it is a nameless file in `spool`.
    pub fn backup(&self, path: &Path, spool: &Path) -> Result<PointBackup, CommandError> {
        if self.point() == Point::End && !path.is_dir() {
            let file = BackupFile::open(path, spool).map_err(file_error(path))?;
            return Ok(PointBackup { file, description: None, members: None });
        }
        explain_time(self.point());
        let mut archive = open(path, spool)?;
        if path.is_dir() {
            adopt_keep(&mut archive);
        }
        let plan = archive.plan(Departure::Newest, self.point()).map_err(archive_error(path))?;
        for flaw in
            archive.flaws().iter().filter(|flaw| flaw.is_damage() || matches!(flaw, Flaw::Forbidden(_)))
        {
            log::warn!(target: "paxos", "{flaw}; this restore does without it");
        }
        for shortfall in &plan.shortfalls {
            log::warn!(target: "paxos", "{shortfall}");
        }
        let file = BackupFile::nameless(spool).map_err(file_error(spool))?;
        let file = archive.extract(&plan, file).map_err(|error| match error {
            ArchiveError::Io(error) => {
                format!("cannot assemble the backup in {}: {error}", spool.display()).into()
            }
            error => archive_error(path)(error),
        })?;
        let last = plan.last.map_or("none".into(), |last| last.to_string());
        // Damage may hide the last change from a walk through the log.
        let stored = stored_members(path).filter(|list| list.log == plan.stop.log_id);
        let walked = if self.point() == Point::End { None } else { archive.last_members() };
        let members = stored.filter(|_| self.point() != Point::End).into_iter().chain(walked);
        let members = members.max_by_key(|list| list.version);
        Ok(PointBackup { file, description: Some(format!("last value {last}\n")), members })
    }
}

pub fn point(text: &str) -> Result<Point, String> {
    Ok(match position_or_time(text)? {
        PositionOrTime::Position(position) => Point::After(position),
        PositionOrTime::Time(time) => Point::Time(time),
    })
}

fn point_before(text: &str) -> Result<Point, String> {
    // This option has always taken every spelling of a position.
    Ok(match text.parse().map(PositionOrTime::Position).or_else(|_| position_or_time(text))? {
        PositionOrTime::Position(position) => Point::Before(position),
        PositionOrTime::Time(time) => Point::Time(Timestamp(time.0.saturating_sub(1))),
    })
}

/// Times are printed in UTC, but one without a zone is read as local.
pub fn explain_time(point: Point) {
    if let Point::Time(time) = point
        && let Some(local) = points::local(time)
    {
        log::info!(target: "paxos", "{local} on this host is {time}; the archive's times are printed in UTC");
    }
}

/// Lets plans take as much of the log as the archived cluster kept.
fn adopt_keep(archive: &mut Archive<ArchiveFiles>) {
    // Without its settings, all of the log is the safe choice.
    let conf = archive.origin().and_then(|origin| Conf::parse(&origin.settings, "the archive").ok());
    (archive.keep, archive.keeps_only_copy) =
        conf.map_or((u64::MAX, true), |conf| (conf.keep, !conf.has_line("keep")));
}

/// Opens an archive, or a backup as [`BackupFile::open`] does.
pub fn open(path: &Path, spool: &Path) -> Result<Archive<ArchiveFiles>, CommandError> {
    let files =
        if path.is_dir() { ArchiveFiles::open(path) } else { BackupFile::open(path, spool).map(Into::into) };
    let files = files.map_err(file_error(path))?;
    let is_quiet = log::max_level() < log::Level::Info;
    Archive::open(if is_quiet { files } else { files.with_progress() }).map_err(archive_error(path))
}

pub fn archive_error(path: &Path) -> impl Fn(ArchiveError) -> CommandError {
    move |error| {
        let status = match error {
            ArchiveError::Io(error) => return file_error(path)(error),
            ArchiveError::Forbidden(_) => ExitStatus::Failed,
            ArchiveError::Mixed(_) | ArchiveError::OtherLog { .. } => ExitStatus::OrderOver,
            ArchiveError::Outside { ref flaws, .. } if flaws.iter().any(Flaw::is_damage) => {
                ExitStatus::OrderOver
            }
            _ => ExitStatus::Trimmed,
        };
        CommandError { status, sentence: format!("{}: {error}", path.display()) }
    }
}

/// `paxos backup --verify DIR`
pub fn verify(path: &Path) -> Result<(), CommandError> {
    let mut archive = open(path, path)?;
    archive.verify();
    archive.check_access().map_err(archive_error(path))?;
    adopt_keep(&mut archive);
    let plan = archive.plan(Departure::Newest, Point::End).ok();
    // The archive of `--log-only` has no states, and its services bring their own.
    let is_outdated = plan.as_ref().is_some_and(|plan| {
        !plan.states.is_empty() && plan.shortfalls.iter().any(|lack| matches!(lack, Shortfall::Switch(..)))
    });
    let (spans, flaws, catalog) = (archive.spans(), archive.flaws(), archive.catalog());
    let [fulls, segments] =
        [FileKind::Full, FileKind::Segment].map(|kind| catalog.of_kind(kind).count() as u64);
    let mut text = format!(
        "log        {:08x}\nfiles      {} and {}, {}\n",
        archive.log_id(),
        counted(fulls, "full backup", "full backups"),
        counted(segments, "segment", "segments"),
        HumanBytes(catalog.bytes())
    );
    text.extend(spans.iter().map(|span| format!("span       {span}\n")));
    text.extend(
        flaws.iter().map(|flaw| format!("{:<11}{flaw}\n", if flaw.is_damage() { "damage" } else { "gap" })),
    );
    text.extend(plan.iter().flat_map(|plan| &plan.shortfalls).map(|lack| format!("at the end {lack}\n")));
    print(text.as_bytes())?;
    let (status, problem) = match (spans.is_empty(), flaws.iter().any(Flaw::is_damage)) {
        (true, _) => {
            (ExitStatus::OrderOver, "the archive has no intact full backup, so nothing can be restored")
        }
        (_, true) => (
            ExitStatus::OrderOver,
            "the archive is damaged. The listed spans still restore; take the named files from another copy. \
             A running archiver takes a new full backup if the latest values need one",
        ),
        _ if is_outdated => (
            ExitStatus::Trimmed,
            "the archive is intact, but its end lacks a state for the release that ran last. Run the archiver \
             beside a replica until it has written a full backup",
        ),
        _ => return Ok(()),
    };
    Err(CommandError { status, sentence: format!("{}: {problem}", path.display()) })
}
