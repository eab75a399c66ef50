//! What tshark makes of packets. These tests run with `all.sh --system`, which installs it.

use super::dissector;
use crate::capture::LinkType;
use crate::capture::samples::{bundle, example, examples, frame, packet, pcap, udp, udp_between};
use crate::dump::walk::{number, walk};
use std::process::{Command, Output};
use tempfile::TempDir;
use wire::{Kind, Packet};

/// tshark with the dissector, in a directory of its own.
struct Tshark {
    directory: TempDir,
}

impl Tshark {
    /// To look at these datagrams.
    fn new(datagrams: &[Vec<u8>]) -> Tshark {
        Tshark::with_ip_packets(datagrams.iter().map(|bytes| udp(bytes)))
    }

    fn with_ip_packets(packets: impl Iterator<Item = Vec<u8>>) -> Tshark {
        let directory = TempDir::new().expect("a directory for the test");
        let frames: Vec<_> = packets.map(|ip| frame(LinkType::ETHERNET, &ip)).collect();
        std::fs::write(directory.path().join("run.pcap"), pcap(&frames)).expect("a capture for the test");
        std::fs::write(directory.path().join("paxos.lua"), dissector()).expect("a dissector for the test");
        Tshark { directory }
    }

    /// What it prints; it must have nothing to complain of.
    fn run(&self, arguments: &[&str]) -> String {
        let Output { status, stdout, stderr } = Command::new("tshark")
            .current_dir(self.directory.path())
            .env("HOME", self.directory.path())
            .env_remove("XDG_CONFIG_HOME")
            .args(["-X", "lua_script:paxos.lua", "-r", "run.pcap"])
            .args(arguments)
            .output()
            .expect("tshark runs");
        let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
        assert!(
            status.success() && !stderr.contains(".lua") && !stdout.contains("Lua Error"),
            "{stderr}{stdout}"
        );
        stdout.into()
    }

    /// The numbers of the frames that a filter lets through, from 0.
    fn frames(&self, filter: &str) -> Vec<usize> {
        let numbers = self.run(&["-Y", filter, "-T", "fields", "-e", "frame.number"]);
        numbers.lines().map(|number| number.parse::<usize>().expect("a number") - 1).collect()
    }

    /// The info column of each frame.
    fn lines(&self) -> Vec<String> {
        self.run(&["-T", "fields", "-e", "_ws.col.Info"]).lines().map(Into::into).collect()
    }
}

/// The value of a field as PDML has it in `show`.
fn shown(name: &str, value: &str, bytes: &[u8]) -> String {
    let raw = || bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(":");
    match name {
        "magic" | "bytes" | "padding" | "conf" | "beyond" | "askers" | "reserved" | "host" | "problem"
        | "list" | "reason" | "service" => raw(),
        "tag" if bytes.len() == 1 => value.into(),
        "role" | "status" => number(bytes).to_string(),
        "flags" | "heard" | "blank" | "state" | "terms" | "successors" => {
            format!("0x{:0width$x}", number(bytes), width = bytes.len() * 2)
        }
        "ballot" | "refused" | "promised" => value.split('/').next().unwrap_or(value).into(),
        "tag" | "cluster" | "log" | "incarnation" | "session" | "life" | "answered" | "joiner" | "former"
        | "remembers" | "remembered" | "holds" | "acceptor_ids" | "digest" | "digest_8" | "digest_14"
        | "digest_20" | "successor" | "nonce" | "fingerprint" | "checksum" | "shape" | "scheme" | "asker"
        | "supersedes" | "start" | "hash" => {
            format!("0x{value}")
        }
        _ => value.into(),
    }
}

#[test]
#[ignore = "needs tshark"]
fn every_field_of_every_kind_is_shown_as_it_is() {
    let examples = examples();
    let tshark = Tshark::new(&examples);
    let pdml = tshark.run(&["-T", "pdml"]);
    let frames: Vec<&str> = pdml.split("<packet>").skip(1).collect();
    assert_eq!(frames.len(), examples.len());
    for (pdml, packet) in frames.iter().zip(&examples) {
        for part in walk(packet) {
            let group = part.title.split(' ').next().unwrap_or_default();
            let group = match group {
                "entry" | "ack" | "range" | "run" | "member" | "known" | "heard" | "listener"
                | "accepted"
                    if part.title.contains(' ') =>
                {
                    format!("{group}.")
                }
                "extension" | "tag" => "extension.".into(),
                _ => String::new(),
            };
            for piece in part.pieces {
                let show =
                    shown(piece.name.rsplit('.').next().unwrap_or_default(), &piece.value, piece.bytes);
                let (name, size) = (format!("paxos.{group}{}", piece.name), piece.bytes.len());
                let found = pdml.lines().any(|line| {
                    line.contains(&format!("name=\"{name}\""))
                        && line.contains(&format!(" size=\"{size}\" pos=\"{}\"", 42 + piece.at))
                        && line.contains(&format!(" show=\"{show}\""))
                });
                assert!(found, "{name} = {show} of {}\n{pdml}", Packet::parse(packet).unwrap());
            }
        }
        assert!(!pdml.contains("paxos.malformed"), "{}", Packet::parse(packet).unwrap());
    }
}

#[test]
#[ignore = "needs tshark"]
fn filters_find_what_they_name() {
    let examples = examples();
    let tshark = Tshark::new(&examples);
    let of = |wanted: &dyn Fn(&str) -> bool| -> Vec<usize> {
        let lines = examples.iter().map(|packet| Packet::parse(packet).unwrap().to_string());
        lines.enumerate().filter(|(_, line)| wanted(line)).map(|(at, _)| at).collect()
    };
    let check = |filter: &str, wanted: &dyn Fn(&str) -> bool| {
        let frames = tshark.frames(filter);
        assert!(!frames.is_empty(), "nothing for {filter}");
        assert_eq!(frames, of(wanted), "{filter}");
    };
    check("paxos", &|_| true);
    check("paxos.kind == \"2a\" && paxos.instance == 7", &|line| line.contains(" 2a 3.P1 i7 "));
    check("paxos.kind_number == 7", &|line| line.contains(" 2b "));
    // The bundle has a hello of A2.
    check("paxos.sender == \"A2\"", &|line| line.starts_with("A2 ") || line.contains(" bundle "));
    check("paxos.flags.leading == 1", &|line| line.contains("(leading)"));
    check("paxos.flags.fence == 1", &|line| line.contains("(fence)"));
    check("paxos.kind == \"2a\" && paxos.ballot.round == 3 && paxos.ballot.proposer == 1", &|line| {
        line.contains(" 2a 3.P1 ")
    });
    check("paxos.promised.round == 3", &|line| line.contains(" nack "));
    check("paxos.entry.bytes contains \"hello\"", &|line| line.contains("C1#0 6 B"));
    check("paxos.range.first == 7", &|line| line.contains("[7..9)") && !line.contains(" in "));
    check("paxos.ack.status == 1", &|line| line.contains("superseded"));
    check("paxos.member.id == 2", &|line| line.contains(" found "));
    check("paxos.known.life == 0xa1 && paxos.run.count == 2", &|line| line.contains("[8..10) in"));
    check("paxos.address == \"127.0.0.1\"", &|line| line.contains(" fetch "));
}

#[test]
#[ignore = "needs tshark"]
fn the_info_column_reads_like_the_one_line_printer() {
    let examples = examples();
    let tshark = Tshark::new(&examples);
    let lines = tshark.lines();
    let mut same = 0;
    for (line, packet) in lines.iter().zip(&examples) {
        let printed = Packet::parse(packet).unwrap().to_string();
        let start = |line: &str| line.split(' ').take(2).collect::<Vec<_>>().join(" ");
        assert_eq!(start(line), start(&printed));
        same += usize::from(*line == printed);
    }
    assert!(same >= 6, "{same} are the same of {lines:#?}");
}

#[test]
#[ignore = "needs tshark"]
fn filters_look_into_bundles() {
    let heartbeat = example(Kind::Heartbeat);
    let tshark = Tshark::new(&[bundle(&[&packet(1)]), bundle(&[&packet(1), &heartbeat])]);
    assert!(tshark.lines()[0].ends_with(" | A2 hello answered 1"), "{:?}", tshark.lines());
    assert_eq!(tshark.frames("paxos.kind == \"heartbeat\" && paxos.flags.leading == 1"), [1]);
}

#[test]
#[ignore = "needs tshark"]
fn several_packets_in_one_datagram_are_told_apart() {
    let run = packet(1).repeat(3);
    let all = examples();
    let tshark = Tshark::new(&[run, all.concat(), packet(1).repeat(1364)]);
    assert_eq!(tshark.lines()[0], "A2 hello answered 1 | A2 hello answered 1 | A2 hello answered 1");
    assert!(tshark.lines()[1].ends_with(&format!(" | and {} more", all.len() - 4)));
    assert!(tshark.lines()[2].ends_with(" | and 1360 more"));
    assert_eq!(tshark.frames("paxos.kind == \"over\" && paxos.kind == \"hello\""), [1]);
    assert!(tshark.frames("paxos.malformed").is_empty());
}

#[test]
#[ignore = "needs tshark"]
fn of_a_sealed_packet_what_can_be_read_is_shown_and_what_cannot_is_said_to_be_encrypted() {
    let plain = example(Kind::Phase2a);
    let sealed = |magic: &[u8]| {
        let mut packet = [&plain[..], &[7; wire::TRAILER_LEN]].concat();
        packet[..2].copy_from_slice(magic);
        let length = (packet.len() as u16).to_be_bytes();
        packet[4..6].copy_from_slice(&length);
        packet
    };
    let tshark = Tshark::new(&[plain.clone(), sealed(b"PS"), sealed(b"PE")]);
    let lines = tshark.lines();
    assert_eq!(lines[0], lines[1]);
    assert_eq!(lines[2], "P1 2a, encrypted");
    assert_eq!(tshark.frames("paxos.kind == \"2a\""), [0, 1, 2]);
    assert_eq!(tshark.frames("paxos.instance"), [0, 1]);
    assert!(tshark.frames("paxos.malformed").is_empty());
}

#[test]
#[ignore = "needs tshark"]
fn malformed_packets_are_flagged_with_the_reason() {
    let good = example(Kind::Phase2a);
    let change = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut packet = good.clone();
        change(&mut packet);
        let length = (packet.len() as u16).to_be_bytes();
        packet[4..6].copy_from_slice(&length);
        packet
    };
    let mut short = packet(0);
    short.truncate(12);
    let mut long = packet(0);
    long.push(0);
    let cases = [
        (change(&|p| p[2] = 99), "version 99, not 13"),
        (change(&|p| p[3] = 99), "unknown kind 99"),
        (change(&|p| p[6] = 9), "unknown role 9"),
        (change(&|p| p[6] = 3), "a acceptor does not send 2a"),
        (change(&|p| p[7] = 2), "reserved bits set in flags"),
        (change(&|p| p.truncate(50)), "body of 2a has a wrong length"),
        (change(&|p| p.truncate(p.len() - 1)), "body of 2a has a wrong length: an entry that is not whole"),
        (change(&|p| p.truncate(70)), "body of 2a has a wrong length: a record that is not whole"),
        (change(&|p| p[0x43] = 0), "body of 2a has a wrong length: an entry without bytes"),
        (short, "too short: 12 of 40 bytes"),
        (packet(0)[..45].to_vec(), "says 48 bytes, has 45"),
        (long, "not ours: wrong magic"),
    ];
    let mut datagrams: Vec<_> = cases.iter().map(|(packet, _)| packet.clone()).collect();
    datagrams.push(change(&|p| p[0x3F] = 1));
    datagrams.push(good.clone());
    datagrams.push(b"PX is what another program says, too".to_vec());
    let tshark = Tshark::new(&datagrams);
    let lines = tshark.lines();
    for (line, (packet, reason)) in lines.iter().zip(&cases) {
        assert!(line.ends_with(&format!("malformed: {reason}")), "{line}, not {reason}");
        assert!(Packet::parse(packet).is_err());
    }
    let flagged: Vec<_> = (0..=cases.len()).collect();
    assert_eq!(tshark.frames("paxos.malformed"), flagged, "and reserved bytes that are not zero");
    assert_eq!(tshark.frames("paxos"), (0..=cases.len() + 1).collect::<Vec<_>>(), "but not another program");
}

#[test]
#[ignore = "needs tshark"]
fn a_port_of_another_protocol_carries_our_packets_and_those_of_its_owner() {
    let mut bacnet = udp_between(47808, 7000, &[0x81, 0x0B, 0, 8, 1, 0, 0x10, 8]);
    bacnet.copy_within(20..22, 22); // It has this port at both ends.
    let ours = (7000..=7009).chain(32768..=u16::MAX).map(|port| udp_between(port, 7000, &packet(0)));
    let tshark = Tshark::with_ip_packets(std::iter::once(bacnet).chain(ours));
    assert_eq!(tshark.run(&["-Y", "!paxos", "-T", "fields", "-e", "bvlc.function"]), "0x0b\n");
}

#[test]
#[ignore = "needs tshark"]
fn a_cut_packet_has_its_fixed_fields() {
    let mut run = crate::capture::samples::run::SampleRun::default();
    run.propose(0, 1, 7, &[b'x'; 300]);
    let tshark = Tshark::new(&[]);
    std::fs::write(tshark.directory.path().join("run.pcap"), run.pcap(0, 96, |_| true))
        .expect("a capture for the test");
    assert_eq!(tshark.frames(r#"paxos.kind == "2a" && paxos.instance == 7"#), [0]);
}

#[test]
#[ignore = "needs tshark"]
fn no_bytes_make_an_error_in_the_dissector() {
    let mut numbers = crate::capture::samples::Numbers(11);
    let examples = examples();
    let datagrams: Vec<Vec<u8>> = (0..3000)
        .map(|round| {
            let mut packet = examples[round % examples.len()].clone();
            numbers.damage(&mut packet, 3);
            if numbers.below(3) == 0 {
                packet.truncate(6 + numbers.below(packet.len() - 5));
            }
            if numbers.below(2) == 0 {
                let length = (packet.len() as u16).to_be_bytes();
                packet[4..6].copy_from_slice(&length);
            }
            packet
        })
        .collect();
    let tshark = Tshark::new(&datagrams);
    assert!(tshark.run(&["-V"]).contains("Paxos"));
}

#[test]
#[ignore = "needs tshark"]
fn packets_of_version_5_and_converted_entries_are_dissected() {
    let mut packets: Vec<_> =
        crate::version5::tests::examples().into_iter().map(|(_, bytes)| bytes).collect();
    let mut converted = packets.iter().find(|packet| packet[3] == Kind::Repair as u8).unwrap().clone();
    converted[2] = wire::VERSION;
    wire::converted::convert(&mut converted[wire::BATCH_AT..]).unwrap();
    assert_eq!(walk(&converted).last().unwrap().title, "entry 1");
    packets.push(converted);
    let tshark = Tshark::new(&packets);
    let lines = tshark.lines();
    assert!(lines.iter().all(|line| !line.contains("malformed")), "{lines:#?}");
    assert_eq!(lines.iter().filter(|line| line.contains("C1#0 6 B, C2#5 3 B")).count(), 3, "{lines:#?}");
    assert!(tshark.run(&["-V"]).contains("address: 127.0.0.1"));
}
