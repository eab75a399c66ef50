//! What the user sees of the packets in a bundle.

use super::*;
use crate::capture::Capture;
use crate::capture::samples::{self, Heard, bundle, damaged, on_ethernet, packet, passage, pcap, trace};
use wire::pcapng::{self, Direction};
use wire::sealing::{Destination, Sealer};
use wire::{Bundle, Hello, Key, Keys, Kind, Layout, PACKET_MAX, ProcessId, Role, Stamp, TRAILER_LEN};

/// The lines without their times and addresses, and then the warnings.
fn dumped(stream: impl DatagramStream, kinds: &[Kind], depth: Depth) -> Vec<String> {
    let filter = Filter { kinds: kinds.iter().map(|kind| kind.name()).collect(), ..Filter::default() };
    let options = DumpOptions { filter, depth, ..DumpOptions::default() };
    let inputs = vec![CaptureInput { name: "a".into(), stream: Box::new(stream) }];
    let mut heard = Heard::default();
    let (text, _) = samples::dumped(inputs, &options, &mut heard);
    let lines = text.lines().map(|line| line.rsplit(":7000  ").next().unwrap_or(line).into());
    lines.chain(heard.warnings).collect()
}

#[test]
fn each_packet_follows_its_bundle_and_has_its_own_fields() {
    let file = pcap(&[on_ethernet(&bundle(&[&packet(0), &damaged()]))]);
    assert_eq!(
        dumped(Capture::new(&file[..]), &[], Depth::Line),
        [
            "P9 bundle of 2: hello hello",
            "A2 hello  [bundled]",
            "malformed: tag does not match: damaged or forged  [bundled]"
        ]
    );
    let fields = dumped(Capture::new(&file[..]), &[], Depth::Fields).join("\n");
    assert!(fields.contains("    hello     answered") && !fields.contains("\\x"), "{fields}");
}

#[test]
fn the_trace_of_the_sender_shows_a_bundled_packet_once() {
    let mut file = trace("N2", 0);
    for datagram in [packet(0), bundle(&[&packet(0)])] {
        pcapng::packet(&mut file, &passage(Direction::Out), &datagram, 0, "");
    }
    assert_eq!(dumped(Capture::new(&file[..]), &[Kind::Hello], Depth::Line), ["A2 hello"]);
}

#[test]
fn a_key_opens_the_packets_of_a_bundle_and_without_it_a_filter_warns() {
    let key = Key::new(1, std::array::from_fn(|at| at as u8));
    let keys = Keys::parse(&key.line()).expect("a key");
    let layout = Layout { packet: 1472, cluster: 5, trailer: TRAILER_LEN };
    let [acceptor, proposer] =
        [Role::Acceptor, Role::Proposer].map(|role| ProcessId { role, id: 2, incarnation: 1 });
    let (to, stamp) = (Destination::group(Role::Proposer), Stamp::default());
    for encrypts in [false, true] {
        let sealer = |sender| Sealer::new(&key, layout.cluster, sender, encrypts);
        let (mut inner, mut outer) = ([0; PACKET_MAX], [0; PACKET_MAX]);
        let hello = Hello { answered: 0.into() };
        let length = sealer(acceptor).seal(&mut inner, layout, acceptor, stamp, to, &hello, &[]);
        let (body, tail) = (Bundle { count: 1.into() }, [&[Bundle::bit(Role::Proposer)], &inner[..length]]);
        let length = sealer(proposer).seal(&mut outer, layout, proposer, stamp, to, &body, &tail);
        let file = pcap(&[on_ethernet(&outer[..length])]);

        let opened = Unsealed::new(Box::new(Capture::new(&file[..])), keys.clone());
        assert_eq!(dumped(opened, &[Kind::Hello], Depth::Line), ["A2 hello  [bundled]"]);
        let closed = dumped(Capture::new(&file[..]), &[Kind::Hello], Depth::Line);
        assert!(matches!(&closed[..], [warning] if warning.contains("1 of the sealed")), "{closed:?}");
    }
}

#[test]
fn a_filter_warns_of_a_bundle_that_was_cut() {
    let mut cut = on_ethernet(&bundle(&[&packet(0)]));
    cut.truncate(cut.len() - 1);
    let lines = dumped(Capture::new(&pcap(&[cut])[..]), &[Kind::Hello], Depth::Line);
    assert!(matches!(&lines[..], [warning] if warning.contains("1 of the truncated")), "{lines:?}");
}
