//! What learners print, when, and in which form.

use crate::cluster::process::first_line;
use crate::cluster::values::{complete, same_and_complete, unique};
use crate::cluster::{Cluster, Proc, json};
use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;

#[test]
fn a_learner_started_after_everything_prints_it_all_without_new_traffic() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    let inputs = [unique(1, 1000), unique(2, 1000)];
    cluster.client(1, &inputs[0], &[]).succeeds();
    cluster.client(2, &inputs[1], &[]).succeeds();
    let mut learners = cluster.learners([1, 2]);
    same_and_complete(&mut learners, &[&inputs[0], &inputs[1]]);
}

#[test]
fn a_learner_started_between_two_clients_prints_both() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    let inputs = [unique(1, 1000), unique(2, 1000)];
    let one = cluster.role("learner", 1, &[]);
    cluster.client(1, &inputs[0], &[]).succeeds();
    let two = cluster.role("learner", 2, &[]);
    cluster.client(2, &inputs[1], &[]).succeeds();
    same_and_complete(&mut [one, two], &[&inputs[0], &inputs[1]]);
}

#[test]
fn a_learner_until_idle_prints_everything_and_ends_with_success() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    let input = unique(1, 1000);
    cluster.client(1, &input, &[]).succeeds();
    let ended = cluster.role("learner", 1, &["--until-idle", "2"]).succeeds();
    complete(&String::from_utf8(ended.stdout).expect("text"), &[&input]);
}

/// People use it for backups, also of a cluster that is never idle.
#[test]
fn a_learner_until_now_prints_what_was_decided_when_it_started_and_ends() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    let input = unique(1, 1000);
    cluster.client(1, &input, &[]).succeeds();
    let mut busy = cluster.client(2, unique(2, 100_000), &["--rate", "2000"]);
    let ended = cluster.role("learner", 1, &["--until-now"]).succeeds();
    assert!(busy.runs(), "it should still submit");
    let text = String::from_utf8(ended.stdout).expect("text");
    assert!(text.starts_with(&input), "{} lines", text.lines().count());
    let ended = Cluster::quick().role("learner", 1, &["--until-now"]).fails();
    assert!(
        ended.code == Some(75) && ended.stderr.contains("no process of the cluster answered"),
        "{ended:?}"
    );
}

/// People use it for backups.
#[test]
fn a_learner_until_idle_says_so_when_it_cannot_know_that_it_printed_everything() {
    let cluster = Cluster::quick();
    let incomplete = |words: &str| {
        let ended = cluster.role("learner", 1, &["--until-idle", "0.2"]).fails();
        assert!(ended.code == Some(75) && ended.stderr.contains(words), "{ended:?}");
        ended.stdout
    };
    assert!(incomplete("no process of the cluster answered").is_empty());
    let (_acceptors, mut proposers) = cluster.servers();
    cluster.client(1, "x\n", &[]).succeeds();
    let mut learner = cluster.role("learner", 2, &["--until-idle", "2"]);
    learner.prints(1);
    proposers.iter_mut().for_each(Proc::kill);
    let ended = learner.fails();
    assert!(
        ended.code == Some(75) && ended.stderr.contains("no leader confirms where the order ends"),
        "{ended:?}"
    );
    assert_eq!(ended.stdout, b"x\n");
}

/// While nothing is decided nothing is printed, so no write tells that the reader has gone.
#[test]
fn a_learner_ends_with_its_reader_though_there_is_nothing_to_print() {
    let cluster = Cluster::new();
    let conf = cluster.conf().to_str().expect("a path of ours");
    let mut piped = Proc::start_piped(&cluster.write("piped", ""), &["learner", "1", conf]);
    let (socket, reader) = UnixStream::pair().expect("the system has sockets");
    let onto = OwnedFd::from(socket).into();
    let mut onto_socket = Proc::start_onto(&cluster.write("socket", ""), &["learner", "2", conf], onto);
    let mut nowhere = Proc::start_onto(&cluster.write("null", ""), &["learner", "3", conf], Stdio::null());
    piped.serves();
    onto_socket.serves();
    nowhere.serves();
    assert!(piped.runs() && onto_socket.runs());
    drop((piped.take_stdout(), reader));
    piped.succeeds();
    onto_socket.succeeds();
    nowhere.terminates();
}

#[test]
fn a_learner_waits_while_the_disk_under_its_output_is_full_and_can_be_ended_meanwhile() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    let conf = cluster.conf().to_str().expect("a path of ours");
    let full = File::options().write(true).open("/dev/full").expect("Linux has it");
    let mut learner = Proc::start_onto(&cluster.write("full", ""), &["learner", "1", conf], full.into());
    cluster.client(1, "x\n", &[]).succeeds();
    learner.says("stdout: No space left on device");
    learner.signal(libc::SIGTERM);
    let ended = learner.ends();
    assert_eq!(ended.code, Some(75), "the output lacks a delivered value: {}", ended.stderr);
    assert_eq!(ended.stderr.matches("No space").count(), 1, "{}", ended.stderr);
}

#[test]
fn until_idle_wants_a_number_of_seconds() {
    let cluster = Cluster::new();
    for wrong in ["soon", "-1", "inf", "NaN", "1e300"] {
        let ended = cluster.role("learner", 1, &[&format!("--until-idle={wrong}")]).fails();
        assert!(ended.stderr.contains("--until-idle"), "{wrong}: {}", ended.stderr);
        assert!(ended.stdout.is_empty());
    }
}

#[test]
fn json_tells_where_values_come_from_and_learners_begin_at_any_of_them() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    let mut learner = cluster.role("learner", 1, &["--format", "json"]);
    let texts = [unique(1, 300), unique(2, 300), "\"quoted\"\\ \t\u{1}\u{7f} über €\n\n".to_string()];
    cluster.client(1, &texts[0], &[]).succeeds();
    cluster.client(2, &texts[1], &[]).succeeds();
    cluster.client(7, &texts[2], &[]).succeeds();
    cluster.client(8, b"\xff\x00\n", &[]).succeeds();
    learner.prints(603);
    let printed = String::from_utf8(learner.terminates().stdout).expect("JSON is UTF-8, whatever the values");
    let lines: Vec<json::Line> = printed.lines().map(json::line).collect();
    assert!(lines.is_sorted_by(|a, b| a.position < b.position), "each has a position of its own");
    assert!(lines.iter().all(|line| line.position.log_id != 0 && line.session != 0));
    for (client, text) in
        [(1, texts[0].as_bytes()), (2, texts[1].as_bytes()), (7, texts[2].as_bytes()), (8, b"\xff\x00\n")]
    {
        let own: Vec<_> = lines.iter().filter(|line| line.client == client).collect();
        assert!(
            own.iter().map(|line| line.sequence).eq(0..own.len() as u64),
            "client {client} counts from 0"
        );
        let values: Vec<u8> = own.iter().flat_map(|line| [&line.value[..], b"\n"].concat()).collect();
        assert!(values == text, "the values of client {client}");
        assert!(
            own.iter().all(|line| line.hexadecimal == (client == 8)),
            "hexadecimal is for what is not UTF-8"
        );
    }
    learners_begin_at_instances_and_behind_positions(&cluster, &lines);
}

/// `--from` prints exactly what the JSON said of that instance and later ones, and `--after` what it
/// said behind that position.
#[track_caller]
fn learners_begin_at_instances_and_behind_positions(cluster: &Cluster, lines: &[json::Line]) {
    let middle = lines[lines.len() / 2].position;
    let instance = middle.instance;
    assert!(lines[0].position.instance < instance, "the values fill more than one instance");
    let prints = |option, value: String, first: usize| {
        let late = &lines[first..];
        let mut learner = cluster.role("learner", 2, &[option, &value]);
        learner.prints(late.len());
        let expected: Vec<u8> = late.iter().flat_map(|line| [&line.value[..], b"\n"].concat()).collect();
        assert!(learner.terminates().stdout == expected, "{option} {value}");
    };
    prints("--from", instance.to_string(), lines.partition_point(|line| line.position.instance < instance));
    prints("--after", middle.to_string(), lines.len() / 2 + 1);
    let other_log = format!("{:08x}.{instance}.0", !middle.log_id);
    let ended = cluster.role("learner", 2, &["--after", &other_log]).fails();
    assert!(ended.stderr.contains("began a new log"), "{}", ended.stderr);
}

#[test]
fn a_learner_whose_reader_goes_away_has_succeeded() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    let prefix = cluster.write("piped", "");
    let conf = cluster.conf().to_str().expect("a path of ours");
    let mut learner = Proc::start_piped(&prefix, &["learner", "1", conf]);
    let mut stdout = learner.take_stdout();
    let mut client = cluster.client(1, unique(1, 2000), &["--rate", "4000"]);
    assert!(first_line(&mut stdout).starts_with(b"value 0 of client 1"));
    drop(stdout);
    let ended = learner.succeeds();
    assert!(!ended.stderr.contains("rror") && !ended.stderr.contains("pipe"), "{}", ended.stderr);
    client.succeeds();
}

#[test]
fn every_role_ends_with_success_on_sigterm_and_on_sigint() {
    let cluster = Cluster::new();
    for signal in [libc::SIGTERM, libc::SIGINT] {
        let mut all = Vec::from(cluster.acceptors([1, 2, 3]));
        all.extend(cluster.proposers([1, 2]));
        all.extend(cluster.learners([1]));
        for process in &mut all {
            process.serves();
            process.signal(signal);
        }
        for process in &mut all {
            let ended = process.succeeds();
            assert!(!ended.stderr.contains("panicked"), "{}", ended.stderr);
        }
    }
}

#[test]
fn a_learner_ended_in_mid_stream_has_printed_whole_lines_that_are_the_beginning_of_the_order() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    let mut learners = cluster.learners([1, 2, 3]);
    let inputs = [unique(1, 2000), unique(2, 2000)];
    let _clients = [0, 1].map(|at| cluster.client(at as u16 + 1, &inputs[at], &["--rate", "4000"]));
    let mut early = Vec::new();
    for (learner, lines) in learners[..2].iter_mut().zip([300, 1200]) {
        learner.prints(lines);
        early.push(learner.terminates().stdout);
    }
    let whole = same_and_complete(&mut learners[2..], &[&inputs[0], &inputs[1]]);
    for output in early {
        assert!(output.ends_with(b"\n"), "whole lines");
        assert!(whole.as_bytes().starts_with(&output), "a learner's output is a prefix of another's");
    }
}

#[test]
fn stdout_is_data_and_stderr_is_talk() {
    let cluster = Cluster::new();
    let (mut acceptors, mut proposers) = (cluster.acceptors([1, 2, 3]), cluster.proposers([1]));
    let mut learner = cluster.role("learner", 1, &["-v"]);
    let mut client = cluster.run(&["client", "1", "-v"], cluster.conf(), &[], Stdio::null());
    assert!(client.succeeds().stdout.is_empty());
    cluster.client(2, "x\n", &[]).succeeds();
    learner.prints(1);
    let ended = learner.terminates();
    assert_eq!(ended.stdout, b"x\n");
    assert!(ended.stderr.contains("< P1 2a"), "-v tells every packet: {}", ended.stderr);
    for process in acceptors.iter_mut().chain(&mut proposers) {
        assert!(process.terminates().stdout.is_empty());
    }
}

#[test]
fn an_output_file_with_more_than_the_order_is_not_called_complete() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    cluster.client(1, "x\n", &[]).succeeds();
    let file = cluster.write("order", "x\ny\n");
    let options = ["--until-now", "--output", file.to_str().expect("a path of ours")];
    let ended = cluster.role("learner", 1, &options).fails();
    assert!(ended.code == Some(65) && ended.stderr.contains("2 bytes after the last value"), "{ended:?}");
}
