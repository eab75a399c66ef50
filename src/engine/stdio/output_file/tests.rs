//! The output file across crashes, rotations and mistakes of the operator.

use super::super::stdout::Stdout;
use super::*;
use paxos_core::protocol::safety::output::LineOutput;
use std::io::Write;

const VALUES: [&str; 4] = ["one\n", "two\n", "three\n", "four\n"];

fn open(path: &Path) -> OutputFile {
    OutputFile::open(path, ValueFormat::Value, false).unwrap()
}

/// Prints one value per turn from where the file says.
fn run(path: &Path, until: u64) -> io::Result<()> {
    let file = open(path);
    let from = file.position().unwrap_or_default().instance;
    let mut stdout = Stdout::to_file(file)?;
    for instance in from..until {
        let mut output = LineOutput::default();
        output.print(|bytes| bytes.extend_from_slice(VALUES[instance as usize].as_bytes()));
        output.position = Some(Position::new(7, instance + 1, 0));
        output.checksum = Some(100 + instance);
        stdout.print(&output, &[], |_| false)?;
    }
    stdout.close().map(drop)
}

fn checksum(path: &Path) -> Option<u64> {
    open(path).checksum().map(|(_, checksum)| checksum)
}

/// Leaves the files as a learner does that dies while it writes these bytes.
fn crash(path: &Path, bytes: &[u8]) {
    let mut file = open(path);
    file.begin([bytes].into_iter()).unwrap();
    file.file.write_all(bytes).unwrap();
}

#[test]
fn a_crash_at_any_byte_is_continued_also_when_the_file_was_rotated_meanwhile() {
    for (cut, rotates) in (0..=10).flat_map(|cut| [(cut, false), (cut, true)]) {
        let directory = tempfile::tempdir().unwrap();
        let [path, rotated] = ["order", "order.1"].map(|name| directory.path().join(name));
        run(&path, 1).unwrap();
        crash(&path, &b"two\nthree\n"[..cut]);
        if rotates {
            fs::rename(&path, &rotated).unwrap();
        }
        run(&path, 4).unwrap();
        let [old, new] = [rotated, path].map(|path| fs::read_to_string(path).unwrap_or_default());
        assert!(old.ends_with('\n') == rotates && new.ends_with("four\n"), "{old:?} {new:?}");
        assert_eq!(old + &new, VALUES.concat(), "cut at {cut}");
    }
}

#[test]
fn a_power_failure_costs_no_value_whatever_reached_the_disk() {
    for left in ["one\n", "one\ntw", "one\n\0\0\0\0three\n", "one\ntwo\nthree\n"] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("order");
        run(&path, 1).unwrap();
        let synced = open(&path).record.synced;
        run(&path, 3).unwrap();
        let mut file = open(&path);
        (file.record.boot, file.record.synced) = (1.into(), synced);
        file.save().unwrap();
        drop(file);
        fs::write(&path, left).unwrap();
        assert_eq!(checksum(&path), Some(100));
        run(&path, 4).unwrap();
        assert_eq!(fs::read_to_string(path).unwrap(), VALUES.concat(), "{left:?}");
    }
}

#[test]
fn an_existing_file_is_adopted_only_if_it_begins_the_order() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("order");
    fs::write(&path, "\0ther\n").unwrap();
    assert_eq!(run(&path, 4).unwrap_err().kind(), ErrorKind::InvalidData);
    assert_eq!(fs::read_to_string(&path).unwrap(), "\0ther\n");
    fs::write(&path, "one\nt").unwrap();
    run(&path, 4).unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), VALUES.concat());
}

#[test]
fn a_file_has_one_writer_and_one_format() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("order");
    run(&path, 1).unwrap();
    let refusal = |format| OutputFile::open(&path, format, false).err().map(|error| error.kind());
    assert_eq!(refusal(ValueFormat::Json), Some(ErrorKind::InvalidData));
    let _first = open(&path);
    assert_eq!(refusal(ValueFormat::Value), Some(ErrorKind::ResourceBusy));
}

#[test]
fn an_older_copy_is_refused_and_each_remedy_works() {
    for (remedy, crashes) in (0..3).flat_map(|remedy| [(remedy, false), (remedy, true)]) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("order");
        run(&path, 3).unwrap();
        if crashes {
            crash(&path, b"fo");
        }
        fs::write(&path, VALUES[0]).unwrap();
        let refusal = OutputFile::open(&path, ValueFormat::Value, false).err().unwrap();
        assert!(refusal.to_string().contains("has only 4 of the 14 bytes"), "{refusal}");
        let first = match remedy {
            0 => fs::write(&path, VALUES[..3].concat()).map(|()| 0),
            1 => fs::remove_file(path.with_extension("position")).map(|()| 0),
            _ => fs::rename(&path, path.with_extension("old")).map(|()| 3),
        };
        run(&path, 4).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), VALUES[first.unwrap()..].concat());
    }
}

#[test]
fn an_older_copy_stops_a_running_learner() {
    for name in ["order", "copy"] {
        let directory = tempfile::tempdir().unwrap();
        let [path, copy] = ["order", name].map(|name| directory.path().join(name));
        run(&path, 3).unwrap();
        let mut file = open(&path);
        fs::write(&copy, VALUES[0]).unwrap();
        fs::rename(&copy, &path).unwrap();
        assert_eq!(file.follow_rotation().unwrap_err().kind(), ErrorKind::InvalidData);
    }
}

#[test]
fn a_file_that_is_emptied_just_before_a_write_is_not_taken_for_an_older_copy() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("order");
    run(&path, 1).unwrap();
    let mut file = open(&path);
    file.begin([&b"two\n"[..]].into_iter()).unwrap();
    fs::write(&path, "two\n").unwrap();
    file.commit(4, Some(Position::new(7, 2, 0))).unwrap();
    drop(file);
    run(&path, 4).unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), VALUES[1..].concat());
}

#[test]
fn a_file_that_was_rotated_behind_a_link_is_finished_after_a_crash() {
    let directory = tempfile::tempdir().unwrap();
    let [link, path, rotated] = ["link", "order", "order.1"].map(|name| directory.path().join(name));
    std::os::unix::fs::symlink(&path, &link).unwrap();
    run(&link, 1).unwrap();
    crash(&link, b"tw");
    fs::rename(&path, &rotated).unwrap();
    run(&link, 4).unwrap();
    assert_eq!([rotated, path].map(|path| fs::read_to_string(path).unwrap()).concat(), VALUES.concat());
}

#[test]
fn a_checksum_counts_only_for_its_own_position_and_is_never_needed() {
    let later = Position::new(7, 3, 0);
    for mishap in 0..5 {
        let directory = tempfile::tempdir().unwrap();
        let [path, checksums] = ["order", "order.checksum"].map(|name| directory.path().join(name));
        run(&path, 2).unwrap();
        match mishap {
            0 => open(&path).note_checksum(later, 9), // The learner dies before its commit.
            1 => {
                // An earlier release goes on.
                let mut file = open(&path);
                file.file.write_all(VALUES[2].as_bytes()).unwrap();
                file.commit(VALUES[2].len(), Some(later)).unwrap();
            }
            2 => File::options().write(true).open(&checksums).unwrap().write_all_at(b"rot", 26).unwrap(),
            3 => fs::remove_file(&checksums).and_then(|()| fs::create_dir(&checksums)).unwrap(),
            _ => fs::remove_file(path.with_extension("position")).unwrap(),
        }
        assert_eq!(checksum(&path), (mishap == 0).then_some(101), "mishap {mishap}");
        run(&path, 4).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), VALUES.concat());
        assert_eq!(checksum(&path), (mishap != 3).then_some(103));
    }
}
