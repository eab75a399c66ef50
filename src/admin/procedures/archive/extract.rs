//! Writes the backup that somebody could have taken at a point. An ordinary restore does the rest.

use super::walk::BatchCursor;
use super::{Archive, ArchiveError, ArchiveSource, Plan, Point};
use crate::procedures::backup::contents::{Contents, StoredService};
use crate::procedures::backup::file::{BackupWriter, FRAME, Sink, lacks_part};
use crate::procedures::replay::count_sessions;
use crate::protocol::safety::log_state::LogState;
use crate::protocol::safety::sessions::{EntryVerdict, last_tail};
use crate::protocol::safety::succession::Fork;
use crate::pure_std::io::Read;
use alloc::vec;
use alloc::vec::Vec;
use wire::{Batch, Entry, EntryHeader, LISTED};
use zerocopy::IntoBytes;

impl<S: ArchiveSource> Archive<S> {
    pub fn extract<W: Sink>(&mut self, plan: &Plan, sink: W) -> Result<W, ArchiveError> {
        let (mut writer, base) = (BackupWriter::new(sink)?, &plan.base.contents);
        let (mut batches, mut log) = (BatchCursor::new(&plan.base), plan.base.log_state());
        for instance in base.instances.start..plan.until() {
            let batch =
                self.next_batch(&mut batches).ok_or_else(|| self.outside(Point::Before(plan.stop)))?;
            if instance < plan.stop.instance {
                log.instance(batch, last_tail(batch), |_, _| {});
                writer.batch(instance, batch)?;
            } else {
                let front = first_values(batch, plan.stop.index as usize, &mut log);
                writer.batch(instance, Batch::parse(&front).ok_or_else(lacks_part)?)?;
            }
        }
        // An earlier restore or recovery is recorded after the values that it kept. Without that record, the new
        // log would refuse the positions and states that have only those values.
        let origin = batches.origin.clone();
        while batches.next < base.instances.end
            && let Some(batch) = self.next_batch(&mut batches)
        {
            if Fork::is_batch(batch) {
                writer.batch(writer.contents.instances.end, batch)?;
            }
        }
        let (mut states, mut chunk) = (Vec::new(), vec![0; FRAME]);
        for (state, _) in &plan.states {
            let (mut reader, stream) = (self.state(plan, state)?, writer.open_stream());
            while let length @ 1.. = reader.read(&mut chunk)? {
                writer.state(stream, &chunk[..length])?;
            }
            states.push(StoredService { stream, ..*state });
        }
        let doubtful_from = Some(base.decided_until).filter(|until| *until < base.instances.end);
        let contents = Contents {
            origin,
            log_id: self.log_id,
            level: log.sessions.level,
            // The new log does not share a shortened instance, so it refuses a state that has the rest.
            decided_until: plan.stop.instance.min(doubtful_from.unwrap_or(u64::MAX)),
            is_whole: base.is_whole,
            sessions: count_sessions(&log.sessions),
            states,
            ..writer.contents.clone()
        };
        writer.finish(&contents)?;
        Ok(writer.into_sink())
    }
}

/// The front of a batch in which `count` values end. `log` is the state before the batch.
fn first_values(batch: Batch<'_>, mut count: usize, log: &mut LogState) -> Vec<u8> {
    let mut front = Vec::new();
    log.instance(batch, last_tail(batch), |entry, verdict| {
        if count == 0 {
            return;
        }
        let is_delivered = matches!(verdict, EntryVerdict::Deliver { .. }) && !entry.is_migration();
        let values = if is_delivered { entry.values().count() } else { 0 };
        if values <= count {
            append(&mut front, entry);
        } else {
            append_shortened(&mut front, entry, count);
        }
        count = count.saturating_sub(values);
    });
    front
}

/// The shorter entry has no digest of its client's input, because that covers the dropped values.
fn append_shortened(batch: &mut Vec<u8>, entry: &Entry<'_>, count: usize) {
    let (mut piece, mut ends) = (Vec::new(), Vec::new());
    for value in entry.values().take(count) {
        piece.extend_from_slice(value);
        piece.push(b'\n');
        ends.extend_from_slice(&(piece.len() as u16).to_be_bytes());
    }
    if entry.ends & LISTED != 0 {
        piece.append(&mut ends);
    }
    append(batch, &Entry { ends: entry.ends & LISTED | count as u16, piece: &piece, ..*entry });
}

fn append(batch: &mut Vec<u8>, entry: &Entry<'_>) {
    batch.extend_from_slice(EntryHeader::of(entry).as_bytes());
    batch.extend_from_slice(entry.piece);
}
