//! Files that can be read, and files that cannot.

use super::*;
use std::fs;
use std::io::{Error, ErrorKind};
use tempfile::NamedTempFile;

#[test]
fn load_reads_a_file_and_keeps_its_path() {
    let file = scratch(FOUR.as_bytes());
    let conf = Conf::load(file.path()).expect("good");
    assert_eq!(conf.path, file.path());
    let file = scratch(format!("\u{feff}{FOUR}").as_bytes());
    assert_eq!(Conf::load(file.path()).expect("good").agreed(), conf.agreed());
}

#[test]
fn a_file_that_is_not_there_is_refused_by_path() {
    assert_eq!(
        load_says(Path::new("/no/such/paxos.conf")),
        "/no/such/paxos.conf: there is no such file; name the cluster's paxos.conf"
    );
}

#[test]
fn a_directory_is_refused_by_path() {
    let path = std::env::temp_dir();
    let expected = format!(
        "{}: this is a directory without a cluster.conf; name the cluster's paxos.conf, or the data \
         directory of a node that has run with this release",
        path.display()
    );
    assert_eq!(load_says(&path), expected);
}

#[test]
fn a_file_that_may_not_be_read_is_refused() {
    // The tests may run as root, who may read everything.
    assert_eq!(
        file::why_unreadable(&Error::from(ErrorKind::PermissionDenied)),
        "you may not read this file; allow it with chmod, or run as its owner"
    );
    assert_eq!(
        file::why_unreadable(&Error::other("the disk is on fire")),
        "the file cannot be read: the disk is on fire"
    );
}

#[test]
fn only_a_comment_may_hold_undecodable_bytes() {
    let file = scratch(&[b"# caf\xe9\n", FOUR.as_bytes()].concat());
    assert_eq!(Conf::load(file.path()).expect("good").agreed(), conf("").agreed());
    let file = scratch(&[b"# \xe9\ndata caf\xe9\n", FOUR.as_bytes()].concat());
    let expected =
        format!("{}:2:6: caf\u{fffd} is not UTF-8; save the file as UTF-8 text", file.path().display());
    assert_eq!(load_says(file.path()), expected);
}

#[test]
fn a_file_in_utf_16_is_read_and_takes_new_members() {
    let text = "\u{feff}clients unicast # café\r\nlearners unicast\r\nproposers unicast 1=a:1\r\n\
                acceptors unicast 1=a:2\r\n";
    let file = scratch(&Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)));
    assert!(!Conf::load(file.path()).expect("good").save_nodes().expect("it is readable"));
    let grown = Conf::parse(&text.replace("1=a:2", "1=a:2 2=b:2"), &file.path().to_string_lossy());
    assert!(grown.expect("good").save_nodes().expect("it is writable"));
    assert_eq!(Conf::load(file.path()).expect("good").acceptor_ids, [1, 2]);
    assert!(fs::read_to_string(file.path()).expect("it is UTF-8").starts_with("clients unicast # café\n"));
}

#[test]
fn a_file_without_end_is_refused() {
    assert_eq!(
        load_says(Path::new("/dev/zero")),
        "/dev/zero: the file is over 64 KiB, which no configuration is; is this the right file?"
    );
}

fn load_says(path: &Path) -> String {
    match Conf::load(path) {
        Ok(conf) => panic!("taken for good:\n{conf}"),
        Err(problems) => problems.to_string(),
    }
}

/// A file that goes when the test ends.
fn scratch(bytes: &[u8]) -> NamedTempFile {
    let file = NamedTempFile::new().expect("a writable temporary directory");
    fs::write(file.path(), bytes).expect("a writable temporary directory");
    file
}
