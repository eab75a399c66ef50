//! What an archive can restore: `paxos backup --verify`.

use super::walk::Base;
use super::{Archive, ArchiveSource, FileKind, Moment, Span};
use crate::procedures::restore::verify;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Range;

impl<S: ArchiveSource> Archive<S> {
    /// Checks every byte. Afterwards [`Archive::flaws`] is complete, and all of each span can be restored.
    pub fn verify(&mut self) {
        // A file that vanishes meanwhile brings a new listing, with the file that replaces it.
        let mut checked = BTreeSet::new();
        self.until_stable(|archive| {
            for file in archive.catalog.files.clone() {
                if file.kind != FileKind::Gap && archive.catalog.contains(file) && checked.insert(file) {
                    archive.try_file(file, |source| match file.kind {
                        FileKind::Full => source.contents().and_then(|_| verify(source)).map(drop),
                        _ => {
                            let (contents, mut reader) = (source.contents()?, source.reader()?);
                            while reader.next_batch(&contents)?.is_some() {}
                            reader.finish()
                        }
                    });
                }
            }
        });
    }

    /// The spans, the oldest first. This reads only their two ends.
    pub fn spans(&mut self) -> Vec<Span> {
        self.until_stable(|archive| {
            archive.catalog.stretches().into_iter().filter_map(|stretch| archive.span(stretch)).collect()
        })
    }

    fn span(&mut self, stretch: Range<u64>) -> Option<Span> {
        let mut fulls = self.catalog.fulls();
        fulls.retain(|full| stretch.start <= full.first && full.until <= stretch.end);
        let bases = Vec::from_iter(fulls.into_iter().filter_map(|full| self.base(full)));
        let oldest = bases.iter().min_by_key(|base| base.outline.needed_until())?;
        let first = self.last_below(oldest, oldest.outline.needed_until());
        Some(Span { first, last: self.last_below(bases.last()?, stretch.end) })
    }

    /// The last value below an instance, or else the first of all.
    fn last_below(&mut self, base: &Base, until: u64) -> Option<Moment> {
        let mut walk = self.walk_from_base(base);
        let mut last = walk.last_value();
        while walk.next_instance() < until && self.advance(&mut walk) {
            last = walk.values().last().map(|value| value.moment()).or(last);
        }
        while last.is_none() && self.advance(&mut walk) {
            last = walk.values().next().map(|value| value.moment());
        }
        // Where the archiver has no sightings, times count from the full backup on.
        let fallback = (!self.source.is_single_backup()).then_some(base.file.time);
        last.map(|last| Moment { time: last.time.or(fallback), ..last })
    }
}
