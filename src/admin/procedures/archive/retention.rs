//! Which files an archiver deletes, and which ones it must check first.

use super::selection::Demand;
use super::{Archive, ArchiveFile, ArchiveSource, Catalog, FileKind, Retention, Timestamp};
use alloc::vec::Vec;
use wire::ServiceName;

/// Why a file is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionCause {
    /// A long segment has the same instances.
    Merged,
    Age,
    Size,
}

/// What retention wants to delete. It may once every byte of the successors has been checked.
#[derive(Default)]
pub(super) struct Expiry {
    /// Delete them in this order, so that a crash leaves no hole.
    pub files: Vec<(ArchiveFile, DeletionCause)>,
    /// The files that take their place.
    pub successors: Vec<ArchiveFile>,
    /// The limit of the size leaves less than `keep` asks for, namely the log from this instance on.
    pub log_from: Option<u64>,
}

/// The files that no restore needs from the end of some full backup on.
struct Surplus {
    files: Vec<ArchiveFile>,
    /// That backup, and the others that a restore to its end draws on.
    fulls: Vec<ArchiveFile>,
    /// The log that remains begins here.
    first: u64,
}

impl<S: ArchiveSource> Archive<S> {
    /// Short segments stay for `grace` milliseconds beside the long one that contains them, because
    /// a copy in progress may have listed only the short ones. While the `services` at the end of
    /// the archive and the bytes that the nodes keep there are unknown, nothing else expires.
    pub(super) fn expiry(
        &mut self,
        retention: Retention,
        (now, grace): (Timestamp, u64),
        services: Option<(&[ServiceName], u64)>,
    ) -> Expiry {
        let mut expiry = self.merged(now, if self.bytes() > retention.bytes { 0 } else { grace });
        let Some((services, kept)) = services else { return expiry };
        let fulls = self.catalog.fulls();
        let aged = fulls.iter().take_while(|full| now.since(full.time) >= retention.age).count();
        let by_age = fulls[..aged].last().map(|full| (*full, kept, DeletionCause::Age));
        // Old points give way first. The kept log of the present gives way only if that is not enough.
        let younger = &fulls[aged.saturating_sub(1)..];
        let by_size = [kept, 0]
            .into_iter()
            .flat_map(|keep| younger.iter().map(move |full| (*full, keep, DeletionCause::Size)));
        let mut choice: Option<(Surplus, u64, DeletionCause)> = None;
        for (full, keep, cause) in by_age.into_iter().chain(by_size) {
            let surplus = choice.iter().flat_map(|(surplus, ..)| &surplus.files);
            let freed = surplus.chain(expiry.files.iter().map(|(file, _)| file));
            if cause == DeletionCause::Size && self.bytes_without(freed) <= retention.bytes {
                break;
            }
            choice = self.surplus(full, services, keep).map(|surplus| (surplus, keep, cause)).or(choice);
        }
        if let Some((surplus, keep, cause)) = choice.filter(|(surplus, ..)| !surplus.files.is_empty()) {
            let end = self.catalog.reach(surplus.first);
            let is_short = keep < kept && self.measure(surplus.first..end, kept) < kept;
            expiry.log_from = is_short.then_some(surplus.first);
            expiry.add(&self.catalog, surplus, cause);
        }
        expiry
    }

    fn merged(&self, now: Timestamp, grace: u64) -> Expiry {
        let (mut expiry, mut longest) = (Expiry::default(), None::<ArchiveFile>);
        for file in self.catalog.of_kind(FileKind::Segment) {
            match longest.filter(|long| file.until <= long.until) {
                Some(long) if now.since(long.time) >= grace => {
                    expiry.files.push((file, DeletionCause::Merged));
                    expiry.successors.push(long);
                }
                Some(_) => {}
                None => longest = Some(file),
            }
        }
        expiry.successors.dedup();
        expiry
    }

    fn surplus(&mut self, oldest: ArchiveFile, services: &[ServiceName], keep: u64) -> Option<Surplus> {
        let selection = self.select(Demand { until: oldest.until, services, keep, wants_oldest: false })?;
        let (base, mut fulls) = (selection.base.file, selection.fulls());
        fulls.extend((!fulls.contains(&oldest)).then_some(oldest));
        let covered = base.until.min(oldest.until);
        let is_expired = |file: &ArchiveFile| match file.kind {
            FileKind::Full => (file.until, file.time) < (oldest.until, oldest.time) && !fulls.contains(file),
            FileKind::Segment | FileKind::Gap => file.until <= covered,
        };
        let mut files = Vec::from_iter(self.unusable().filter(is_expired));
        let mut rest = self.catalog.clone();
        files.extend(rest.files.extract_if(.., |file| file.kind != FileKind::Full && is_expired(file)));
        let mut landmark = base;
        for full in self.catalog.fulls().into_iter().filter(is_expired) {
            // The log can only begin at a full backup. If none stayed within the kept log, the base
            // of a slowly growing log would never have a successor.
            if keep > 0 && self.measure(landmark.first..full.first, keep) >= keep.div_ceil(2) {
                landmark = full;
                continue;
            }
            // A backup that has mended the log may be the only file with some of its instances.
            let without =
                Catalog { files: rest.files.iter().copied().filter(|file| *file != full).collect() };
            if without.reach(base.first) == rest.reach(base.first) {
                rest = without;
                files.push(full);
            }
        }
        files.sort_by_key(|file| (file.kind == FileKind::Gap, file.until));
        Some(Surplus { files, fulls, first: base.first })
    }

    fn bytes_without<'a>(&self, files: impl Iterator<Item = &'a ArchiveFile>) -> u64 {
        let mut files = Vec::from_iter(files);
        files.sort();
        files.dedup();
        self.bytes() - files.iter().map(|file| file.bytes).sum::<u64>()
    }
}

impl Expiry {
    fn add(&mut self, catalog: &Catalog, Surplus { mut files, fulls, first }: Surplus, cause: DeletionCause) {
        let mut rest = catalog.clone();
        let mut gone = Vec::from_iter(self.files.iter().map(|(file, _)| *file));
        gone.sort();
        files.retain(|file| gone.binary_search(file).is_err());
        gone.extend(&files);
        gone.sort();
        rest.files.retain(|file| gone.binary_search(file).is_err());
        self.successors.retain(|file| gone.binary_search(file).is_err());
        self.successors.extend(fulls);
        for file in &files {
            let mut next = file.first.max(first);
            while let Some((holder, until)) = rest.holder(next).filter(|_| next < file.until) {
                self.successors.push(holder);
                next = until;
            }
        }
        self.successors.sort();
        self.successors.dedup();
        self.files.extend(files.into_iter().map(|file| (file, cause)));
    }
}
