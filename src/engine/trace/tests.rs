//! What a trace holds, read back as `wire dump` reads it.

use super::*;
use std::fs::{self, File};
use std::path::Path;
use tempfile::tempdir;
use wire::Role;
use wire_tool::capture::{Capture, CapturedDatagram};

const ME: ProcessId = ProcessId { role: Role::Acceptor, id: 2, incarnation: 7 };

fn addresses() -> (SocketAddr, SocketAddr) {
    let address = |text: &str| text.parse().expect("an address");
    (address("127.0.0.1:5000"), address("239.0.0.1:7000"))
}

fn options(path: &Path) -> TraceOptions {
    TraceOptions { path: path.into(), bytes_max: 64 << 20, snap: 0 }
}

/// Bytes that begin as a packet of ours, with a number.
fn bytes(number: usize, length: usize) -> Vec<u8> {
    let mut bytes = format!("PX{number}").into_bytes();
    bytes.resize(length, b' ');
    bytes
}

fn read(path: &Path) -> Vec<CapturedDatagram> {
    let file = File::open(path).expect("it was written");
    Capture::new(file).map(|next| next.expect("it is whole")).collect()
}

fn number(datagram: &CapturedDatagram) -> usize {
    let text = std::str::from_utf8(&datagram.bytes[2..]).expect("text");
    text.trim().parse().expect("a number")
}

#[test]
fn what_passed_is_there_in_order_with_times_that_never_fall() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("a2.pcapng");
    let (from, to) = addresses();
    let mut trace = PacketTrace::open(&options(&path), ME).expect("it can be written");
    for number in 0..5000 {
        trace.clock();
        trace.received(from, to, &bytes(number, 300), None);
    }
    trace.sent(from, to, [bytes(5000, 50), bytes(5001, 50)].iter(), Some(&"no route"));
    trace.received(from, to, b"stranger", Some(&"not ours"));
    trace.dropped(3, to);
    trace.received(from, to, &bytes(5002, 50), None);
    assert_eq!(trace.counts, TraceCounts { traced: 5004, left_out: 0 });
    drop(trace);
    let read = read(&path);
    assert_eq!(read.len(), 5004);
    assert!(read[..5002].iter().map(number).eq(0..5002));
    assert!(read.is_sorted_by_key(|datagram| datagram.time_ns));
    let comment = |at: usize| read[at].note.comment.as_deref();
    assert_eq!(
        (comment(4999), comment(5001), comment(5002)),
        (None, Some("not sent: no route"), Some("refused: not ours"))
    );
    assert!(
        comment(5003)
            .is_some_and(|text| text.starts_with("the kernel dropped 3 datagrams at 239.0.0.1:7000"))
    );
    assert!(read.iter().all(|datagram| datagram.note.process.as_deref() == Some("A2")));
    assert_eq!(read[5000].note.direction, Some(Direction::Out));
}

#[test]
fn a_long_trace_is_two_files_that_can_each_be_read_and_the_newest_half_is_always_there() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("a2.pcapng");
    fs::write(&path, "of another life").expect("it can be written");
    let (from, to) = addresses();
    let limit = 8 * TRACE_BLOCK_MIN;
    let mut trace = PacketTrace::open(&TraceOptions { bytes_max: limit, ..options(&path) }, ME)
        .expect("it can be written");
    let former = directory.path().join("a2.pcapng.1");
    assert_eq!(fs::read(&former).expect("it was kept"), b"of another life");
    for number in 0..20_000 {
        trace.received(from, to, &bytes(number, 1000), None);
        if number % 1000 == 0 {
            trace.blocks.wait_until_written(Instant::now() + END_WAIT);
        }
    }
    drop(trace);
    let numbers: Vec<usize> = read(&former).iter().chain(&read(&path)).map(number).collect();
    assert!(numbers.is_sorted() && numbers.last() == Some(&19_999));
    assert!(numbers.len() * 1000 > limit / 4 && numbers.windows(2).all(|pair| pair[1] == pair[0] + 1));
    let length = |path: &Path| fs::metadata(path).expect("it is there").len() as usize;
    assert!(length(&path) <= limit / 2 && length(&former) <= limit / 2);
}

#[test]
fn large_and_small_blocks_follow_each_other_in_a_file_without_a_gap() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("a2.pcapng");
    let (from, to) = addresses();
    let mut trace = PacketTrace::open(&options(&path), ME).expect("it can be written");
    let mut sent = 0;
    for count in [1, 300, 7, 1, 1000, 60, 2000, 1] {
        for _ in 0..count {
            trace.received(from, to, &bytes(sent, 1003), None);
            sent += 1;
        }
        trace.submit_block();
        trace.blocks.wait_until_written(Instant::now() + END_WAIT);
        assert!(read(&path).iter().map(number).eq(0..sent), "what was handed over is there, in order");
    }
}

#[test]
fn long_packets_are_cut_when_asked_for_and_short_ones_are_not() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("a2.pcapng");
    let (from, to) = addresses();
    let mut trace =
        PacketTrace::open(&TraceOptions { snap: SNAP_MIN, ..options(&path) }, ME).expect("it can be written");
    trace.received(from, to, &bytes(1, SHORT), None);
    trace.received(from, to, &bytes(2, SHORT + 1), None);
    let mut bundle = bytes(3, BUNDLE_MAX);
    bundle[offset_of!(Header, kind)] = Kind::Bundle as u8;
    trace.received(from, to, &bundle, None);
    drop(trace);
    let read = read(&path);
    assert_eq!((read[0].bytes.len(), read[0].truncated), (SHORT, None));
    assert_eq!((read[1].bytes.len(), read[1].truncated.is_some()), (SNAP_MIN - HEADERS, true));
    assert_eq!((&read[2].bytes, read[2].truncated), (&bundle, None));
}

#[test]
fn who_follows_a_trace_sees_a_lone_packet_soon() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("a2.pcapng");
    let (from, to) = addresses();
    let mut trace = PacketTrace::open(&options(&path), ME).expect("it can be written");
    trace.received(from, to, &bytes(1, 100), None);
    while let Some(wait) = trace.turn() {
        assert!(wait <= TRACE_FLUSH);
        std::thread::sleep(Duration::from_nanos(wait));
    }
    trace.blocks.wait_until_written(Instant::now() + END_WAIT);
    assert_eq!(read(&path).len(), 1);
}

#[test]
fn what_the_disk_does_not_keep_up_with_is_left_out_and_counted() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("pipe");
    let made = std::process::Command::new("mkfifo").arg(&path).status().expect("mkfifo is there");
    assert!(made.success());
    // A reader that does not read, until it is told to.
    let (go, wait) = std::sync::mpsc::channel::<()>();
    let reader = std::thread::spawn({
        let path = path.clone();
        move || {
            let mut pipe = File::open(path).expect("it is there");
            wait.recv().expect("the test goes on");
            let mut bytes = Vec::new();
            std::io::Read::read_to_end(&mut pipe, &mut bytes).expect("a pipe can be read");
            bytes
        }
    });
    let (from, to) = addresses();
    let mut trace = PacketTrace::open(&options(&path), ME).expect("it can be written");
    let all = paxos_core::limits::TRACE_MEMORY / 1000 + 1000;
    for number in 0..all {
        trace.received(from, to, &bytes(number, 1000), None);
    }
    let left_out = trace.counts.left_out;
    assert!(left_out > 0);
    go.send(()).expect("the reader waits");
    trace.blocks.wait_until_written(Instant::now() + END_WAIT);
    trace.received(from, to, &bytes(all, 1000), None);
    drop(trace);
    let bytes = reader.join().expect("it read");
    let mut capture = Capture::new(&bytes[..]);
    let read: Vec<CapturedDatagram> = capture.by_ref().map(Result::unwrap).collect();
    assert_eq!(capture.gaps().unwritten, left_out);
    assert_eq!(read.len() as u64 + left_out, all as u64 + 1);
    let last = read.last().expect("the last one");
    let comment = last.note.comment.as_deref().expect("it says what is missing before it");
    assert!(comment.starts_with(&format!("{left_out} packets are left out here")), "{comment}");
}

#[test]
fn a_failed_write_ends_the_trace_and_nothing_else() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("a2.pcapng");
    // The first rotation fails, because a directory is in its way.
    fs::create_dir(directory.path().join("a2.pcapng.1")).unwrap();
    let (from, to) = addresses();
    let options = TraceOptions { bytes_max: 8 * TRACE_BLOCK_MIN, ..options(&path) };
    let mut trace = PacketTrace::open(&options, ME).expect("it can be opened");
    for number in 0..50_000 {
        trace.received(from, to, &bytes(number, 1000), None);
    }
    trace.blocks.wait_until_written(Instant::now() + END_WAIT);
    assert!(trace.blocks.over && !read(&path).is_empty());
    assert!(String::from_utf8_lossy(&fs::read(&path).unwrap()).contains(pcapng::WRITE_FAILED));
}

#[test]
fn two_processes_do_not_write_one_file() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("a2.pcapng");
    let _first = PacketTrace::open(&options(&path), ME).expect("it can be written");
    let refused = PacketTrace::open(&options(&path), ME).err().expect("it is taken");
    assert!(refused.to_string().contains("another process writes it"), "{refused}");
    let nowhere = directory.path().join("nowhere/a2.pcapng");
    let refused = PacketTrace::open(&options(&nowhere), ME).err().expect("there is no such directory");
    assert!(refused.to_string().contains("nowhere/a2.pcapng: No such file"), "{refused}");
}

#[test]
fn a_trace_that_has_ended_has_released_its_file() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("a2.pcapng");
    for _ in 0..100 {
        let trace = PacketTrace::open(&options(&path), ME).expect("the former trace has ended");
        let other = File::open(&path).unwrap();
        drop(trace);
        rustix::fs::flock(&other, rustix::fs::FlockOperation::NonBlockingLockExclusive).unwrap();
        rustix::fs::flock(&other, rustix::fs::FlockOperation::Unlock).unwrap();
    }
}

#[test]
fn an_empty_file_is_used_and_the_drops_of_all_sockets_add_up() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut trace = PacketTrace::open(&options(file.path()), ME).expect("it can be written");
    trace.dropped(3, addresses().0);
    trace.dropped(2, addresses().1);
    drop(trace);
    let mut capture = Capture::new(file);
    assert!(capture.next().is_none());
    assert_eq!(capture.gaps().dropped, 5);
}

#[test]
fn rotations_and_restarts_stay_where_a_link_leads() {
    let directory = tempdir().unwrap();
    let [link, former] = ["link", "target.1"].map(|name| directory.path().join(name));
    std::os::unix::fs::symlink("target", &link).unwrap();
    let (from, to) = addresses();
    let options = TraceOptions { bytes_max: 8 * TRACE_BLOCK_MIN, ..options(&link) };
    for count in [options.bytes_max / 1000, 1] {
        let mut trace = PacketTrace::open(&options, ME).expect("it can be written");
        (0..count).for_each(|number| trace.received(from, to, &bytes(number, 1000), None));
        drop(trace);
        assert!(link.is_symlink() && !read(&former).is_empty());
        assert_eq!(read(&link).last().map(number), Some(count - 1));
    }
}
