//! What is counted of small runs made by hand.

use super::*;
use crate::capture::samples::run::{SampleRun, small};
use crate::capture::samples::{Heard, bundle, inputs, packet, passage, trace};
use crate::explain::tests::{FIRST, Scene, adoption, lines_of, steps_with_trace};
use wire::Role;

pub fn counted(files: &[Vec<u8>]) -> Stat {
    stat(inputs(files), &Filter::default(), &mut Heard::default())
}

fn object(stat: &Stat) -> serde_json::Value {
    serde_json::from_str(&json(stat)).expect("it is JSON")
}

#[test]
fn every_packet_and_every_step_of_a_value_is_counted() {
    let stat = counted(&[small(50).whole()]);
    let told = object(&stat);
    let packets: u64 = stat.counts.rows.values().map(|row| row.packets).sum();
    assert_eq!(packets, 6 + 50 * 6);
    for (hop, us) in [
        ("submit_to_2a_ns", 10),
        ("2a_to_first_2b_ns", 10),
        ("2a_to_quorum_ns", 11),
        ("quorum_to_ack_ns", 9),
        ("submit_to_ack_ns", 30),
    ] {
        assert_eq!(told[hop]["count"], 50, "{hop}");
        let p50 = told[hop]["p50"].as_u64().expect("a number");
        assert!(p50.abs_diff(us * 1000) < 100, "{hop}: {p50} ns");
    }
    assert_eq!(
        (&told["values_chosen"], &told["instances_chosen"], &told["quorum"]),
        (&50.into(), &50.into(), &2.into())
    );
    assert_eq!((&told["leaders"][0]["process"], &told["leader_changes"]), (&"P1".into(), &1.into()));
    let values: u64 =
        told["values_over_time"].as_array().expect("one").iter().filter_map(|count| count.as_u64()).sum();
    assert_eq!(values, 50);
    assert!(told["gaps"].as_array().is_some_and(|gaps| gaps.iter().all(|gap| gap["missing"] == 0)));
}

#[test]
fn an_adopted_value_has_waited_for_its_quorum_since_its_first_proposal() {
    let waited_ms = |value| {
        object(&counted(&[adoption(value).run.whole()]))["2a_to_quorum_ns"]["max"]
            .as_u64()
            .map(|ns| ns / 100_000_000 * 100)
    };
    assert_eq!((waited_ms("apple\n"), waited_ms("plum\n")), (Some(5000), Some(0)));
}

#[test]
fn a_wait_for_a_leader_or_a_majority_shows_although_it_never_ends() {
    let mut scene = Scene::default();
    for _ in 0..4 {
        scene.submit(0, &lines_of("")).propose(FIRST, 0, &lines_of("apple\n")).after(999_800);
    }
    let expected = serde_json::json!([
        {"step": "accept", "sender": "P1", "from_ns": 100_000, "lasted_ns": 3_000_000_000u64},
        {"step": "question", "sender": "C1", "from_ns": 0, "lasted_ns": 3_000_000_000u64},
    ]);
    let stat = counted(&[scene.run.whole()]);
    assert_eq!(object(&stat)["longest_retries"], expected);
    assert_eq!(text(&stat).matches(" 3.00 s\n").count(), 2, "{}", text(&stat));
    let longer = text(&counted(&[scene.submit(0, &lines_of("")).run.whole()]));
    assert!(longer.find(" 4.00 s\n").expect("the question") < longer.find(" 3.00 s\n").expect("the accept"));
}

#[test]
fn sealed_packets_are_named_in_place_of_a_number_of_values() {
    let text = text(&counted(&[adoption("apple\n").sealed()]));
    assert!(text.contains("8 sealed") && text.contains("--key FILE") && !text.contains("0 values"), "{text}");
    assert!(
        text.lines().any(|line| line.starts_with("all ") && line.matches(" -").count() == 4),
        "none is cut: {text}"
    );
}

#[test]
fn repeats_are_told_from_packets_sighted_again() {
    let mut run = small(2);
    run.propose(5_000, 1, 1, b"value\n");
    let again = run.datagrams.last().expect("one").clone();
    run.datagrams.push(again);
    let stat = counted(&[run.whole()]);
    let row = stat.counts.rows[&(SenderId { role: Role::Proposer, id: 1 }, Kind::Phase2a)];
    assert_eq!((row.packets, row.repeats, row.again), (3, 1, 1));
    assert_eq!((row.load.entries, row.load.entry_bytes), (3, 18));
    let row = stat.counts.rows[&(SenderId { role: Role::Acceptor, id: 3 }, Kind::Phase2b)];
    assert_eq!((row.load.ranges, row.load.instances), (2, 2));
}

#[test]
fn a_second_capture_of_the_same_changes_no_count() {
    let file = small(20).whole();
    let once = object(&counted(std::slice::from_ref(&file)));
    let twice = object(&counted(&[file.clone(), file]));
    for same in ["packets", "values_chosen", "submit_to_ack_ns", "packets_over_time"] {
        assert_eq!(once[same], twice[same], "{same}");
    }
}

#[test]
fn what_one_capture_lacks_of_another_is_lost() {
    let mut run = small(30);
    // A loss shows only if the capture goes on for a while.
    (1..=3).for_each(|step| run.hello(step * 2_100_000, (Role::Learner, 2)));
    // The second lacks every fifth packet, and begins late.
    let lacking = run.pcap(1, usize::MAX, |at| at >= 20 && at % 5 > 0 || at > 185);
    let stat = counted(&[run.whole(), lacking]);
    let (mut lost, mut expected) = (0, 0);
    for gap in stat.counts.gaps() {
        if gap.file == 0 {
            assert_eq!((gap.missing, gap.lost), (0, 0), "{gap:?}");
        } else {
            (lost, expected) = (lost + gap.lost, expected + gap.expected);
        }
    }
    // Of 166 packets from there on 34; what is lost before the first sighting does not show.
    assert!((25..=34).contains(&lost) && expected <= 166 + 3, "{lost} of {expected}");
}

#[test]
fn a_packet_to_several_addresses_is_lost_at_any_of_them_although_its_sender_is_ahead() {
    let mut run = SampleRun::default();
    for number in 0..30 {
        run.propose(100_000 * number, 1, number.into(), b"value\n");
        // The packet goes to 127.0.0.1 and to 127.0.0.2.
        let (us, ip) = run.datagrams.pop().expect("it was sent");
        run.datagrams.extend([1, 2].map(|host| (us, [&ip[..16], &[127, 0, 0, host], &ip[20..]].concat())));
    }
    let second = run.pcap(250_000, usize::MAX, |at| at % 2 == 1 && at != 11);
    let stat = counted(&[run.whole(), second.clone()]);
    assert_eq!(
        stat.counts.gaps().iter().map(|gap| (gap.lost, gap.expected)).collect::<Vec<_>>(),
        [(0, 30), (1, 30)]
    );
    assert!(steps_with_trace(&run, second).contains(&"P1 lost at A2: accept instance 5, ballot 1.P1".into()));
}

#[test]
fn the_packets_of_a_bundle_count_once_although_it_cannot_be_read() {
    let mut file = trace("N2", 0);
    let mut sealed = bundle(&[&packet(0), &packet(1)]);
    sealed[..2].copy_from_slice(&wire::MAGIC_ENCRYPTED);
    wire::pcapng::packet(&mut file, &passage(wire::pcapng::Direction::Out), &sealed, 0, "");
    assert_eq!(object(&counted(&[file]))["packets"][0]["bytes"], wire::HEADER_LEN + 2 + wire::TRAILER_LEN);
}

#[test]
fn packets_cut_by_the_capture_are_counted_as_such() {
    let stat = counted(&[small(1).pcap(0, 28 + 44, |_| true)]);
    let cut: u64 = stat.counts.rows.values().map(|row| row.unread).sum();
    assert_eq!(cut, 12, "all of them");
    assert_eq!(stat.hops.chosen, 0);
    assert!(text(&stat).contains("12 cut by the capture"), "{}", text(&stat));
    assert_eq!(counted(&[small(1).pcap(0, 28 + 20, |_| true)]).cut_short, 12);
}

#[test]
fn the_tables_stand_under_their_heads() {
    let text = text(&counted(&[small(5).whole()]));
    let begin =
        text.lines().position(|line| line.trim_start().starts_with("packets")).expect("the first table");
    let table: Vec<&str> = text.lines().skip(begin).take_while(|line| !line.starts_with("repeats")).collect();
    let ends: Vec<usize> = table.iter().map(|line| line.chars().count()).collect();
    assert!(ends.windows(2).all(|two| two[0] == two[1]), "{text}");
    assert!(text.contains("5 values in 5 instances chosen by a majority (2 of 3)"), "{text}");
}

#[test]
fn packets_for_others_are_no_loss_and_no_vote_is_no_majority() {
    let run = small(5);
    let healthy = text(&counted(&[run.whole(), run.pcap(1, usize::MAX, |at| at % 5 > 0)]));
    assert!(healthy.contains("\nlosses: none\n") && !healthy.contains("missing"), "{healthy}");
    assert!(!text(&counted(&[small(0).whole()])).contains("majority"));
}

#[test]
fn nothing_at_all_is_told_in_a_line() {
    let stat = counted(&[SampleRun::default().whole()]);
    assert_eq!(text(&stat), "0 packets, 0 bytes, of 0 processes in 0.000000 s, from 0.000000 s on\n");
    assert_eq!(object(&stat)["submit_to_2a_ns"], serde_json::Value::Null);
}
