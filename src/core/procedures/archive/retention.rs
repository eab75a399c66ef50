//! Which files an archiver deletes.

use super::{ArchiveFile, Catalog, FileKind, Timestamp};
use alloc::vec::Vec;

/// The limits of an archive. Neither ever takes the newest full backup, or the log after it.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// The archive reaches this many milliseconds back.
    pub age: u64,
    pub bytes: u64,
}

impl Retention {
    /// Takes the files to delete out of the catalog. Delete them in this order, so that a crash leaves no
    /// hole. `is_intact` is asked about each file that takes the place of others.
    ///
    /// Short segments stay for `grace` milliseconds beside the long one that contains them, because a
    /// copy in progress may have listed only the short ones.
    pub(super) fn expire(
        self,
        catalog: &mut Catalog,
        (now, grace): (Timestamp, u64),
        mut is_intact: impl FnMut(ArchiveFile) -> bool,
    ) -> Vec<ArchiveFile> {
        let grace = if catalog.bytes() > self.bytes { 0 } else { grace };
        let mut longest: Option<(ArchiveFile, Option<bool>)> = None;
        let mut expired = Vec::from_iter(catalog.files.extract_if(.., |file| match &mut longest {
            _ if file.kind != FileKind::Segment => false,
            Some((long, replaces)) if file.until <= long.until => {
                *replaces.get_or_insert_with(|| now.since(long.time) >= grace && is_intact(*long))
            }
            _ => {
                longest = Some((*file, None));
                false
            }
        }));
        for base in catalog.fulls().into_iter().skip(1) {
            if now.since(base.time) < self.age && catalog.bytes() <= self.bytes {
                break;
            }
            if is_intact(base) {
                let mut older = Vec::from_iter(catalog.files.extract_if(.., |file| match file.kind {
                    FileKind::Full => (file.until, file.time) < (base.until, base.time),
                    FileKind::Segment | FileKind::Gap => file.until <= base.until,
                }));
                older.sort_by_key(|file| (file.kind == FileKind::Gap, file.until));
                expired.append(&mut older);
            }
        }
        expired
    }
}
