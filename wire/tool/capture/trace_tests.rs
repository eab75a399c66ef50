//! The tool reads back what the codec's trace writer writes.

use crate::capture::samples::{packet as sample, passage, trace};
use crate::capture::{Capture, Note, SkippedFrames};
use wire::Packet;
use wire::pcapng::*;

#[test]
fn a_trace_is_read_back_with_process_direction_and_comments() {
    let mut file = trace("A2", 0);
    let passage = |direction| Passage { time_ns: 1_800_000_000_123_456_789, ..passage(direction) };
    packet(&mut file, &passage(Direction::In), &sample(7), 0, "");
    packet(&mut file, &passage(Direction::Out), &sample(8), 0, "not sent: no route");
    statistics(&mut file, 1_800_000_000_123_456_790, 7, 3, "3 datagrams dropped");
    packet(&mut file, &passage(Direction::In), b"stranger", 0, "refused: not ours");
    let mut capture = Capture::new(&file[..]);
    let read: Vec<_> = capture.by_ref().map(|next| next.expect("it is whole")).collect();
    assert_eq!(capture.skipped(), SkippedFrames::default());
    let note = |direction, comment: &str| Note {
        process: Some("A2".into()),
        direction: Some(direction),
        comment: (!comment.is_empty()).then(|| comment.into()),
    };
    assert_eq!(
        read.iter().map(|datagram| datagram.note.clone()).collect::<Vec<_>>(),
        [
            note(Direction::In, ""),
            note(Direction::Out, "not sent: no route"),
            note(Direction::In, "3 datagrams dropped; refused: not ours"),
        ]
    );
    for datagram in &read {
        assert_eq!(datagram.time_ns, 1_800_000_000_123_456_789);
        assert_eq!(
            (datagram.source.to_string(), datagram.destination.to_string(), datagram.truncated),
            ("127.0.0.1:5000".into(), "239.0.0.1:7000".into(), None)
        );
    }
    assert_eq!(Packet::parse(&read[0].bytes).map(|packet| packet.header.sequence()), Ok(7));
    assert_eq!(read[2].bytes, b"stranger");
}

#[test]
fn a_trace_may_have_packets_of_both_versions_of_ip() {
    let mut file = trace("A2", 64);
    let address = |text: &str| text.parse().expect("an address");
    let (from, to) = (address("[fd00::1]:5000"), address("[ff15::1]:7000"));
    packet(&mut file, &Passage { from, to, ..passage(Direction::In) }, &sample(7), 64, "");
    packet(&mut file, &passage(Direction::In), &sample(8), 0, "");
    let read: Vec<_> = Capture::new(&file[..]).map(Result::unwrap).collect();
    assert_eq!((read[0].source, read[0].destination), (from, to));
    assert_eq!(read[0].bytes, sample(7)[..64 - HEADERS]);
    assert_eq!(read[1].bytes, sample(8));
}

#[test]
fn the_headers_are_what_others_compute_too() {
    let mut file = Vec::new();
    packet(&mut file, &passage(Direction::In), &sample(7), 0, "");
    let ip = etherparse::Ipv4HeaderSlice::from_slice(&file[28..]).expect("a header");
    assert_eq!(ip.header_checksum(), ip.to_header().calc_header_checksum());
    assert_eq!(usize::from(ip.total_len()), HEADERS + sample(7).len());
}

#[test]
fn an_ipv6_datagram_has_the_checksum_of_its_whole_content() {
    let address = |text: &str| text.parse().expect("an address");
    let (from, to) = (address("[fd00::1]:5000"), address("[ff15::1]:7000"));
    let check = |content: &[u8], snap| {
        let mut file = Vec::new();
        packet(&mut file, &Passage { from, to, ..passage(Direction::In) }, content, snap, "");
        let (ip, rest) = etherparse::Ipv6Header::from_slice(&file[28..]).expect("a header");
        let (udp, _) = etherparse::UdpHeader::from_slice(rest).expect("a header");
        assert_eq!(udp.checksum, udp.calc_checksum_ipv6(&ip, content).expect("UDP can carry it"));
        udp.checksum
    };
    check(b"", 0);
    check(b"odd", 0);
    check(&[0xFF; 65_527], 96);
    // This content makes the sum 0, which would mean that there is no checksum.
    let complement = check(&[0, 0], 0).to_be_bytes();
    assert_eq!(check(&complement, 0), u16::MAX);
}

#[test]
fn packets_are_cut_after_so_many_bytes_and_say_so() {
    let mut file = trace("A2", 64);
    packet(&mut file, &passage(Direction::In), &sample(7), 64, "");
    packet(&mut file, &passage(Direction::In), &sample(7)[..40], 0, "");
    let read: Vec<_> = Capture::new(&file[..]).map(Result::unwrap).collect();
    let truncated = read[0].truncated.expect("it is cut");
    assert_eq!((truncated.captured, truncated.sent), (64 - HEADERS, sample(7).len()));
    assert_eq!((read[1].bytes.len(), read[1].truncated), (40, None));
}

#[test]
fn no_block_is_longer_than_is_promised_and_each_is_whole_words() {
    let comment = "ü".repeat(COMMENT_MAX);
    for length in 0..10 {
        let mut file = Vec::new();
        packet(&mut file, &passage(Direction::In), &[7; 10][..length], 0, &comment);
        assert!(file.len() <= PACKET_OVERHEAD + HEADERS + length && file.len() % 4 == 0);
    }
    let mut file = Vec::new();
    statistics(&mut file, 0, 0, 0, &comment);
    assert!(file.len() <= STATISTICS_MAX && file.len() % 4 == 0);
}

#[test]
fn the_longest_ipv6_datagram_is_cut_to_the_stated_snap_length() {
    let (mut described, mut block) = (Vec::new(), Vec::new());
    interface(&mut described, "A2", "", 96);
    let from = "[::1]:5000".parse().expect("an address");
    packet(&mut block, &Passage { from, to: from, ..passage(Direction::In) }, &[0; 65_527], 96, "");
    let (snap_length, captured_length) = (&described[12..16], &block[20..24]);
    assert_eq!(snap_length, captured_length);
}
