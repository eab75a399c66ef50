//! Backups as files. The simulator tests the procedures in running clusters.

#[allow(dead_code, reason = "only the tests of the journal make this disk fail")]
#[path = "../../core/journal/tests/memory_disk.rs"]
pub(super) mod memory_disk;

use super::backup::contents::{Contents, Origin, StoredService};
use super::backup::file::{BackupReader, BackupWriter, Sink};
use super::backup::{BackupError, BackupOptions};
use super::replay::LogReplay;
use super::restore::{BackupSource, verify};
use crate::journal::{Frame, Journal, Medium, SECTOR, SegmentSource, Trim};
use crate::protocol::safety::lineage::Ancestor;
use crate::protocol::safety::sessions::Sessions;
use crate::protocol::safety::succession::{Command, LogPhase};
use crate::protocol::safety::value_list::Position;
use core::ops::Range;
use std::io::{self, Cursor, ErrorKind, Read, Write};
use wire::{Batch, EntryHeader, LISTED, MIGRATION};
use zerocopy::IntoBytes;

const LOG: u32 = 7;

impl<'a> BackupSource for &'a [u8] {
    type Reader = Cursor<&'a [u8]>;

    fn open(&mut self, _: &'static str) -> io::Result<Self::Reader> {
        Ok(Cursor::new(self))
    }
}

struct Pipe(Vec<u8>);

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Sink for Pipe {
    fn clear(&mut self) -> io::Result<bool> {
        Ok(false)
    }
}

fn entry(client: u16, number: u64, ends: u16, piece: &[u8]) -> Vec<u8> {
    let header = EntryHeader { ends: ends.into(), ..EntryHeader::new(client, 1, number, piece.len()) };
    [header.as_bytes(), piece].concat()
}

fn value(number: u64, length: usize) -> Vec<u8> {
    entry(1, number, 1, ("v".repeat(length) + "\n").as_bytes())
}

/// Writes these instances, mixed with a state for each service. A state has one byte for each instance.
fn write(
    writer: &mut BackupWriter<impl Sink>,
    instances: Range<u64>,
    length: usize,
    names: &[&str],
) -> Contents {
    let position = Position::new(LOG, instances.start, 0);
    let stored = |name: &&str| StoredService {
        name: name.parse().unwrap_or_default(),
        position,
        bytes: 0,
        stream: writer.open_stream(),
    };
    let states: Vec<StoredService> = names.iter().map(stored).collect();
    for instance in instances.clone() {
        writer.batch(instance, Batch::parse(&value(instance, length)).unwrap()).unwrap();
        states
            .iter()
            .for_each(|state| writer.state(state.stream, &[instance as u8 ^ state.stream as u8]).unwrap());
    }
    let origin = Some(Origin { cluster: "name".into(), unix_seconds: 99, settings: "mtu 9000\n".into() });
    Contents { origin, log_id: LOG, decided_until: instances.end, states, ..writer.contents.clone() }
}

fn backup(instances: Range<u64>) -> Vec<u8> {
    let mut writer = BackupWriter::new(Vec::new()).unwrap();
    let contents = write(&mut writer, instances, 5, &[""]);
    writer.finish(&contents).unwrap();
    writer.into_sink()
}

fn verified(mut bytes: &[u8]) -> Result<Contents, ErrorKind> {
    verify(&mut bytes).map(|backup| backup.contents).map_err(|error| error.kind())
}

#[test]
fn only_the_last_attempt_comes_back_from_a_pipe_and_each_state_apart() {
    let mut writer = BackupWriter::new(Pipe(Vec::new())).unwrap();
    write(&mut writer, 0..150, 8000, &[""]);
    writer.restart().unwrap();
    let contents = write(&mut writer, 0..200, 9000, &["one", "other"]);
    writer.finish(&contents).unwrap();
    let Pipe(bytes) = writer.into_sink();
    assert_eq!(verified(&bytes).as_ref(), Ok(&contents));
    let mut reader = BackupReader::new(&bytes[..]).unwrap();
    for instance in 0..200 {
        assert!(reader.next_batch(&contents).unwrap().unwrap().as_bytes() == value(instance, 9000));
    }
    assert_eq!(reader.next_batch(&contents).unwrap(), None);
    for StoredService { stream, .. } in contents.states {
        let mut state = Vec::new();
        BackupReader::new(&bytes[..]).unwrap().into_state(stream).read_to_end(&mut state).unwrap();
        assert!(state.into_iter().eq((0..200).map(|instance| instance ^ stream as u8)));
    }
}

#[test]
fn every_cut_change_and_addition_is_found() {
    let (whole, refused) = (backup(0..3), Err(ErrorKind::InvalidData));
    assert_eq!(verified(&whole).unwrap().instances, 0..3);
    for at in 0..whole.len() {
        assert_eq!(verified(&whole[..at]), refused, "cut at {at}");
        let mut changed = whole.clone();
        changed[at] ^= 1;
        assert_eq!(verified(&changed), refused, "changed at {at}");
    }
    assert_eq!(verified(&[&whole[..], b"\0"].concat()), refused);
    assert_eq!(verified(&backup(7..9)), refused, "a trimmed log without its checkpoint");
    assert_eq!(verified(&backup(0..0)), refused, "a state beyond the log");
}

#[test]
fn the_end_of_a_log_is_found_with_the_values_that_share_its_batch() {
    let end = Command::End { successor: "production" }.to_value();
    let piece = [&end[..], b"\n", &(end.len() as u16 + 1).to_be_bytes()].concat();
    let mut replay = LogReplay::new(0);
    for batch in [value(0, 1), [value(1, 1), entry(MIGRATION, 0, LISTED | 1, &piece), value(2, 1)].concat()] {
        replay.push(Batch::parse(&batch).unwrap());
    }
    let ending = replay.finish().unwrap().ending.unwrap();
    assert_eq!((ending.instance, ending.values), (1, value(1, 1)));
}

#[test]
fn a_backup_replaces_only_one_of_its_own_order() {
    let mut log = Sessions::default();
    let replacing = |log_id, log_only| {
        let replaces = Some(Contents { log_id, sessions: 1, ..Contents::default() });
        BackupOptions { replaces, log_only, ..BackupOptions::default() }
    };
    let waiting = BackupOptions { continues: true, ..BackupOptions::default() };
    assert!(matches!(waiting.check_log(LOG, &log), Err(BackupError::AwaitsMigration)));
    log.lineage.push(Ancestor { log_id: 3, shared_until: None });
    log.lineage.push(Ancestor { log_id: 5, shared_until: Some(9) });
    for options in [waiting, replacing(LOG, true), replacing(5, true), replacing(3, false)] {
        options.check_log(LOG, &log).unwrap();
    }
    assert!(matches!(replacing(3, true).check_log(LOG, &log), Err(BackupError::Predecessor)));
    assert!(matches!(replacing(1, false).check_log(LOG, &log), Err(BackupError::Unrelated { log_id: 1 })));
    log.phase = LogPhase::Reserved;
    assert!(matches!(replacing(LOG, false).check_log(LOG, &log), Err(BackupError::AwaitsMigration)));
}
