//! Files that grow, come late and are replaced.

use super::*;
use crate::capture::samples::{self, ethernet};
use std::io::Write;
use tempfile::TempDir;

/// A pcap file with a hello of each of these sequence numbers.
fn pcap(sequences: &[u64]) -> Vec<u8> {
    samples::pcap(&sequences.iter().copied().map(ethernet).collect::<Vec<_>>())
}

fn record(sequence: u64) -> Vec<u8> {
    pcap(&[sequence]).split_off(pcap(&[]).len())
}

/// A temporary directory, a path in it, and the reader of that path.
fn followed() -> (TempDir, PathBuf, Followed) {
    let directory = TempDir::new().expect("a temporary directory");
    let path = directory.path().join("run.pcap");
    (directory, path.clone(), Followed::new(path, Arc::default()))
}

fn append(path: &Path, bytes: &[u8]) {
    let file = File::options().append(true).create(true).open(path);
    file.and_then(|mut file| file.write_all(bytes)).expect("the file takes it");
}

/// The sequence numbers of all that is there by now, and what failed.
fn read(followed: &mut Followed) -> (Vec<u64>, Vec<CaptureError>) {
    let (mut sequences, mut errors) = (Vec::new(), Vec::new());
    loop {
        match followed.next(&mut Vec::new()) {
            StreamItem::Datagram(datagram) => {
                let packet = wire::Packet::parse(&datagram.bytes).expect("a packet of ours");
                sequences.push(packet.header.sequence());
            }
            StreamItem::Failed(error) => errors.push(error),
            StreamItem::Pending | StreamItem::End => return (sequences, errors),
        }
    }
}

fn whole(followed: &mut Followed) -> Vec<u64> {
    let (sequences, errors) = read(followed);
    assert!(errors.is_empty(), "{errors:?}");
    sequences
}

#[test]
fn a_file_is_waited_for_and_each_packet_read_once_it_is_whole() {
    let (_directory, path, mut followed) = followed();
    assert!(whole(&mut followed).is_empty());
    let file = pcap(&[1, 2]);
    for (until, read) in
        [(3, vec![]), (24, vec![]), (60, vec![]), (file.len() - 1, vec![1]), (file.len(), vec![2])]
    {
        let there = fs::metadata(&path).map_or(0, |metadata| metadata.len() as usize);
        append(&path, &file[there..until]);
        assert_eq!(whole(&mut followed), read, "{until} bytes are there");
    }
    fs::remove_file(&path).expect("it is there");
    assert!(whole(&mut followed).is_empty());
}

#[test]
fn a_replaced_file_is_read_to_its_end_and_then_the_new_one() {
    let (_directory, path, mut followed) = followed();
    let old = path.with_file_name("run.pcap.1");
    fs::write(&path, pcap(&[1])).expect("written");
    assert_eq!(whole(&mut followed), [1]);
    fs::rename(&path, &old).expect("renamed");
    append(&old, &record(2));
    assert_eq!(whole(&mut followed), [2]);
    append(&old, &[record(3), record(4)[..30].to_vec()].concat());
    fs::write(&path, pcap(&[5])).expect("written");
    let (sequences, errors) = read(&mut followed);
    assert_eq!(sequences, [3, 5]);
    assert!(matches!(errors[..], [CaptureError::Cut { .. }]), "{errors:?}");
}

#[test]
fn a_file_begun_anew_is_read_from_its_start() {
    let (_directory, path, mut followed) = followed();
    fs::write(&path, pcap(&[1, 2])).expect("written");
    assert_eq!(whole(&mut followed), [1, 2]);
    fs::write(&path, pcap(&[3])).expect("written");
    assert_eq!(whole(&mut followed), [3]);
}

#[test]
fn what_is_no_capture_is_told_once_and_its_successor_read() {
    let (_directory, path, mut followed) = followed();
    fs::write(&path, [b'x'; 100]).expect("written");
    assert!(matches!(read(&mut followed).1[..], [CaptureError::NotACapture(_)]));
    assert!(whole(&mut followed).is_empty());
    fs::rename(&path, path.with_file_name("other")).expect("renamed");
    fs::write(&path, pcap(&[1])).expect("written");
    assert_eq!(whole(&mut followed), [1]);
}

#[test]
fn it_ends_when_it_is_told_to_even_in_the_middle_of_a_record() {
    let (_directory, path, mut followed) = followed();
    fs::write(&path, &pcap(&[1, 2])[..150]).expect("written");
    assert_eq!(whole(&mut followed), [1]);
    followed.ended.store(true, Ordering::Relaxed);
    assert!(matches!(followed.next(&mut Vec::new()), StreamItem::End));
}

#[test]
fn a_reader_that_rotations_overtake_reads_what_is_left_and_reports_the_gap() {
    let (_directory, path, mut followed) = followed();
    let rotate = |sequence| {
        fs::rename(&path, path.with_file_name("run.pcap.1")).expect("renamed");
        fs::write(&path, pcap(&[sequence])).expect("written");
    };
    fs::write(&path, pcap(&[1])).expect("written");
    assert_eq!(whole(&mut followed), [1]);
    rotate(2);
    assert_eq!((whole(&mut followed), followed.gaps().overruns), (vec![2], 0));
    (3..=5).for_each(rotate);
    assert_eq!((whole(&mut followed), followed.gaps().overruns), (vec![4, 5], 1));
}
