use super::*;
use paxos_core::journal::{Frame, Journal, Owner, Recall};
use paxos_engine::disk::files::Files;
use std::fs;
use tempfile::{TempDir, tempdir};
use wire::{Ballot, Batch};

struct Nothing;

impl Recall for Nothing {
    fn recall(&mut self, _: LogRecord<'_>) {}
    fn forget(&mut self) {}
}

/// A log of a promise, three accepted instances and a mark.
fn log(directory: &TempDir) -> Journal<Files> {
    let files = Files::open(directory.path(), 8192, "acceptor 1").unwrap();
    let owner = Owner { cluster: 0xabc, acceptor: 1 };
    let (mut journal, _) = Journal::open(files, owner, 0xe1, &mut Nothing).unwrap();
    let ballot = Ballot::new(3, 1, 9);
    for instance in 0..4 {
        let mut frame = Frame::with_capacity(0);
        match instance {
            0 => frame.promised(ballot),
            _ => frame.accepted(instance, ballot, false, Batch::NOOP),
        }
        journal.commit(&mut frame).unwrap();
    }
    journal
}

fn says(verdict: Result<ExitCode, OpenError>, out: &[u8]) -> (bool, String) {
    let clean = verdict.expect("readable") == ExitCode::SUCCESS;
    (clean, String::from_utf8(out.to_vec()).expect("text"))
}

fn verified(directory: &TempDir) -> (bool, String) {
    let mut out = Vec::new();
    let verdict = verify(directory.path(), false, &mut out);
    let (clean, text) = says(verdict, &out);
    (clean, anstream::adapter::strip_str(&text).to_string())
}

/// Changes a byte of the first segment.
fn flip(directory: &TempDir, offset: usize) {
    let path = directory.path().join("00000001.log");
    let mut bytes = fs::read(&path).unwrap();
    bytes[offset] ^= 1;
    fs::write(&path, bytes).unwrap();
}

#[test]
fn a_log_in_use_is_verified_without_its_lock() {
    let directory = tempdir().unwrap();
    let _journal = log(&directory);
    let summary = "acceptor 1 of cluster 00000abc: 4 records in 1 segment, 0.0 MiB, 4 frames; clean\n";
    assert_eq!(verified(&directory), (true, summary.to_string()));
}

#[test]
fn damage_and_a_torn_tail_are_findings_with_their_place() {
    let directory = tempdir().unwrap();
    drop(log(&directory));
    flip(&directory, 512 + 300);
    flip(&directory, 5 * 512 + 7);
    let (clean, text) = verified(&directory);
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(
        [lines[0], lines[2]],
        [
            "warning damaged-padding: segment 1, byte 512: damaged: padding; no record is affected",
            "warning torn-tail: segment 1, byte 2560: torn tail: an incomplete write left 8 bytes after the end of the log; \
             nothing that was acknowledged depends on them",
        ]
    );
    assert!(
        !clean
            && lines[4].ends_with("damaged, but the acceptor can start with its promises and votes intact"),
        "{text}"
    );
    let mut out = Vec::new();
    _ = verify(directory.path(), true, &mut out).expect("readable");
    let object: Value = serde_json::from_slice(&out).expect("an object");
    assert_eq!((&object["findings"][1]["kind"], &object["problems"]), (&json!("torn-tail"), &json!(0)));
}

#[test]
fn a_loss_is_told_with_what_it_means() {
    let directory = tempdir().unwrap();
    drop(log(&directory));
    flip(&directory, 2 * 512 + 9);
    let (clean, text) = verified(&directory);
    assert!(
        !clean
            && text.starts_with(
                "problem lost-records: segment 1, byte 1024: lost: frame 2 was written whole, and is damaged\n"
            )
    );
    assert!(text.ends_with("the acceptor would start with an empty log\n"), "{text}");
}

#[test]
fn a_log_without_its_header_is_not_called_unused() {
    let directory = tempdir().unwrap();
    drop(log(&directory));
    let path = directory.path().join("00000001.log");
    let mut bytes = fs::read(&path).unwrap();
    bytes[..512].fill(0);
    fs::write(&path, bytes).unwrap();
    let (clean, text) = verified(&directory);
    assert!(!clean && text.contains("\nunknown acceptor: "), "{text}");
}

#[test]
fn a_dump_has_a_line_for_each_record_from_an_instance_on() {
    let directory = tempdir().unwrap();
    drop(log(&directory));
    let mut out = Vec::new();
    let verdict = dump(directory.path(), 2, &mut out);
    let expected = "1:576      promised 3.P1\n\
                    1:1600     accepted i2 of 3.P1: no-op\n\
                    1:2112     accepted i3 of 3.P1: no-op\n";
    assert_eq!(says(verdict, &out), (true, expected.to_string()));
}

#[test]
fn a_closed_pipe_ends_a_dump_early() {
    struct Closed;
    impl Write for Closed {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(ErrorKind::BrokenPipe.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let directory = tempdir().unwrap();
    drop(log(&directory));
    let error = dump(directory.path(), 0, &mut Closed).unwrap_err();
    assert!(matches!(error, OpenError::Io(error) if error.kind() == ErrorKind::BrokenPipe));
}

#[test]
fn a_directory_without_a_log_is_named() {
    let directory = tempdir().unwrap();
    for dir in [directory.path().to_owned(), directory.path().join("nowhere")] {
        let error = run(&LogCommand::Verify { dir: dir.clone(), json: false }).unwrap_err();
        assert!(error.sentence.starts_with(&format!("{}: there is no log here", dir.display())), "{error:?}");
    }
}
