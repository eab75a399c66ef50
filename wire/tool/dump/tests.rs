//! What the user sees.

use super::*;
use crate::capture::samples::{
    self, Heard, PcapFile, damaged, encoded, ethernet, example, inputs, on_ethernet, packet, passage, pcap,
    trace,
};
use crate::capture::{ByteOrder, Capture, CaptureError, Direction, LinkType};
use std::cell::RefCell;
use std::io::Read;
use wire::pcapng::{self, HEADERS, Passage};

/// Prints a capture to an output that is flushed before each read. The capture must not be blamed.
fn dump_to<W: Write>(file: impl Read, output: &Output<W>) -> io::Result<()> {
    let stream = Box::new(Capture::new(FlushFirst::new(file, output)));
    dump(
        vec![CaptureInput { name: "a".into(), stream }],
        &DumpOptions::default(),
        output,
        &mut Heard::default(),
    )
    .1
}

/// The lines, the summary, and what could not be read.
fn dumped_with(files: &[&[u8]], options: &DumpOptions) -> (String, String, Vec<CaptureError>) {
    let mut heard = Heard { errors: Some(Vec::new()), ..Heard::default() };
    let (lines, summary) = samples::dumped(inputs(files), options, &mut heard);
    (lines, summary, heard.errors.unwrap_or_default())
}

fn dumped(file: &[u8]) -> (String, String, Vec<CaptureError>) {
    dumped_with(&[file], &DumpOptions::default())
}

#[test]
fn a_packet_is_a_line_and_the_rest_is_counted() {
    let file = pcap(&[
        on_ethernet(b"another program"),
        ethernet(0),
        on_ethernet(&damaged()),
        on_ethernet(&packet(3)[..12]),
        on_ethernet(&[packet(0), packet(0), packet(0)[..45].to_vec()].concat()),
    ]);
    let (lines, summary, errors) = dumped(&file);
    assert!(errors.is_empty());
    assert_eq!(
        lines,
        "  0.000000  127.0.0.1:5000 > 239.0.0.1:7000  A2 hello
  0.001000  127.0.0.1:5000 > 239.0.0.1:7000  malformed: tag does not match: damaged or forged
  0.002000  127.0.0.1:5000 > 239.0.0.1:7000  malformed: too short: 12 of 40 bytes
  0.003000  127.0.0.1:5000 > 239.0.0.1:7000  A2 hello
  0.003000  127.0.0.1:5000 > 239.0.0.1:7000  A2 hello
  0.003000  127.0.0.1:5000 > 239.0.0.1:7000  malformed: says 48 bytes, has 45
"
    );
    assert_eq!(summary, "3 packets, 3 malformed, 1 foreign frame, 0 IP fragments, 0 truncated");
}

#[test]
fn of_a_cut_datagram_the_whole_packets_are_printed_and_the_cut_is_named() {
    let mut cut = on_ethernet(&[packet(0), packet(0)].concat());
    cut.truncate(42 + 60);
    let (lines, summary, _) = dumped(&pcap(&[cut])[..]);
    assert_eq!(
        lines,
        "  0.000000  127.0.0.1:5000 > 239.0.0.1:7000  A2 hello
  0.000000  127.0.0.1:5000 > 239.0.0.1:7000  truncated by the capture: 60 of 96 bytes
"
    );
    assert_eq!(summary, "1 packet, 0 malformed, 0 foreign frames, 0 IP fragments, 1 truncated");
}

#[test]
fn fragments_are_named_with_what_may_be_the_cause() {
    let mut first = ethernet(0);
    first[20] = 0x20;
    first[38..40].copy_from_slice(&3008u16.to_be_bytes());
    let (lines, summary, _) = dumped(&pcap(&[first])[..]);
    assert!(lines.ends_with("  first of several IP fragments: 48 of 3000 bytes\n"), "{lines}");
    assert!(summary.contains("1 IP fragment, 0 truncated (fragments are not reassembled"), "{summary}");
}

#[test]
fn columns_grow_to_the_widest_address_and_times_may_run_backwards() {
    let mut printer = LinePrinter::new(false, Depth::Line);
    let mut text = String::new();
    let mut datagram = samples::datagram(&packet(0));
    datagram.destination = "10.0.0.2:2".parse().expect("an address");
    for (time_ns, source) in [(0, "10.0.0.1:1"), (-2_000, "192.168.100.100:65535"), (9_000, "10.0.0.1:1")] {
        datagram.source = source.parse().expect("an address");
        printer.begin(&datagram, time_ns);
        parts(&datagram).for_each(|found| printer.part(&mut text, &found));
    }
    assert_eq!(
        text,
        "  0.000000      10.0.0.1:1 > 10.0.0.2:2      A2 hello
 -0.000002 192.168.100.100:65535 > 10.0.0.2:2      A2 hello
  0.000009            10.0.0.1:1 > 10.0.0.2:2      A2 hello
"
    );
}

#[test]
fn a_capture_of_only_foreign_frames_gets_a_hint() {
    let (_, summary, _) = dumped(&pcap(&[on_ethernet(b"the underlay of a tunnel")]));
    assert!(summary.starts_with("0 packets, 0 malformed, 1 foreign frame") && summary.contains("VXLAN"));
}

#[test]
fn a_cut_file_is_printed_up_to_the_cut() {
    let file = pcap(&[ethernet(0), ethernet(0)]);
    let (lines, summary, errors) = dumped(&file[..file.len() - 1]);
    assert_eq!(lines.lines().count(), 1);
    assert!(summary.starts_with("1 packet,"));
    assert!(matches!(errors[..], [CaptureError::Cut { missing: 1, .. }]));
}

#[test]
fn all_that_came_is_shown_before_more_is_waited_for() {
    struct Live<'a> {
        chunks: Vec<&'a [u8]>,
        shown: &'a RefCell<Vec<u8>>,
        lines_at_read: &'a RefCell<Vec<usize>>,
    }
    impl Read for Live<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let lines = self.shown.borrow().iter().filter(|byte| **byte == b'\n').count();
            self.lines_at_read.borrow_mut().push(lines);
            let Some(chunk) = self.chunks.pop() else { return Ok(0) };
            buffer[..chunk.len()].copy_from_slice(chunk);
            Ok(chunk.len())
        }
    }
    struct Shared<'a>(&'a RefCell<Vec<u8>>);
    impl Write for Shared<'_> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.borrow_mut().write(bytes)
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    // The first chunk ends with a foreign frame, the second in the middle of a record.
    let file = pcap(&[ethernet(0), ethernet(0), on_ethernet(b"another program"), ethernet(0)]);
    let third = pcap(&[ethernet(0), ethernet(0), on_ethernet(b"another program")]).len();
    let (shown, lines_at_read) = (RefCell::default(), RefCell::default());
    let chunks = vec![&file[third + 30..], &file[third..third + 30], &file[..third]];
    let live = Live { chunks, shown: &shown, lines_at_read: &lines_at_read };
    dump_to(live, &Output::new(Shared(&shown))).expect("a vector takes it");
    assert_eq!(*lines_at_read.borrow(), [0, 2, 2, 3]);
}

#[test]
fn a_reader_that_left_ends_the_dump_with_the_error_of_writing() {
    struct Left;
    impl Write for Left {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let many: Vec<_> = (0..1000).map(ethernet).collect();
    // Also when the file is cut: it does not matter any more.
    for (frames, cut) in [(&many[..1], 0), (&many[..2], 1), (&many[..], 0)] {
        let file = pcap(frames);
        let written = dump_to(&file[..file.len() - cut], &Output::new(Left));
        assert!(written.is_err_and(|error| error.kind() == io::ErrorKind::BrokenPipe));
    }
}

#[test]
fn captures_are_merged_by_time_and_each_keeps_its_own_order() {
    let at = |file: PcapFile, us: u32, sequence| file.record((1000, us), &ethernet(sequence), usize::MAX);
    let file = || PcapFile::new(ByteOrder::Little, PcapFile::US, LinkType::ETHERNET);
    // The clock of the second steps back; of equal times the first file's comes first.
    let first = at(at(at(file(), 10, 7), 40, 2), 50, 3).bytes;
    let second = at(at(at(file(), 20, 4), 5, 5), 40, 6).bytes;
    let (lines, summary, errors) = dumped_with(&[&first, &second], &DumpOptions::default());
    let times: Vec<_> = lines.lines().map(|line| line[..10].trim()).collect();
    assert_eq!(times, ["0.000000", "0.000010", "-0.000005", "0.000030", "0.000030", "0.000040"]);
    assert_eq!(lines.split("level ").skip(1).map(|rest| &rest[..1]).collect::<String>(), "745263");
    assert!(summary.starts_with("6 packets, 0 malformed") && errors.is_empty());
}

#[test]
fn a_file_that_cannot_be_read_does_not_hide_the_others() {
    let whole = pcap(&[ethernet(0), ethernet(0)]);
    let (lines, _, errors) =
        dumped_with(&[&whole, b"no capture", &whole[..whole.len() - 1]], &DumpOptions::default());
    assert_eq!((lines.lines().count(), errors.len()), (3, 2));
}

#[test]
fn times_are_filtered_as_they_are_printed_whatever_else_is_left_out() {
    let file = pcap(&[ethernet(0), ethernet(0), ethernet(0), ethernet(0)]);
    let filter = Filter { since_ns: Some(1_000_000), until_ns: Some(3_000_000), ..Filter::default() };
    let (lines, summary, _) = dumped_with(&[&file], &DumpOptions { filter, ..DumpOptions::default() });
    assert_eq!(lines.lines().map(|line| &line[..10]).collect::<Vec<_>>(), ["  0.001000", "  0.002000"]);
    assert!(summary.starts_with("2 packets, 0 malformed, 2 more that the filters left out, "), "{summary}");
}

#[test]
fn what_is_malformed_is_shown_alone_or_with_all_packets() {
    let mut cut = on_ethernet(&[packet(0), packet(0)].concat());
    cut.truncate(42 + 60);
    let file = pcap(&[ethernet(0), on_ethernet(&damaged()), cut]);
    let lines =
        |filter| dumped_with(&[&file], &DumpOptions { filter, ..DumpOptions::default() }).0.lines().count();
    assert_eq!(lines(Filter::default()), 4);
    assert_eq!(lines(Filter { malformed: true, ..Filter::default() }), 1);
    assert_eq!(lines(Filter { kinds: vec![wire::Kind::Hello.name()], ..Filter::default() }), 2);
    assert_eq!(lines(Filter { kinds: vec![wire::Kind::Nack.name()], ..Filter::default() }), 0);
}

#[test]
fn colours_are_asked_for_and_surround_the_same_text() {
    let file = pcap(&[ethernet(0), on_ethernet(&packet(3)[..12])]);
    let (plain, ..) = dumped(&file);
    let (coloured, ..) = dumped_with(&[&file], &DumpOptions { colour: true, ..DumpOptions::default() });
    assert!(!plain.contains('\u{1b}') && coloured.contains("\u{1b}[34mA2 hello\u{1b}[0m\n"), "{coloured:?}");
    assert_eq!(anstream::adapter::strip_str(&coloured).to_string(), plain);
}

#[test]
fn a_trace_shows_the_process_the_direction_and_what_was_refused() {
    let (mut file, sent) = (trace("A2", 0), passage(Direction::Out));
    let came = Passage { time_ns: sent.time_ns + 2_000, direction: Direction::In, ..sent };
    pcapng::packet(&mut file, &sent, &packet(0), 0, "");
    pcapng::packet(&mut file, &came, b"stranger", 0, "refused: \u{1B}[1m");
    pcapng::packet(&mut file, &came, b"", 0, "refused: empty");
    pcapng::packet(&mut file, &came, &packet(3), 28 + 44, "");
    let (lines, summary, errors) = dumped(&file);
    assert!(errors.is_empty());
    let length = packet(3).len();
    let place = |time, way| format!("  {time} A2 {way}  127.0.0.1:5000 > 239.0.0.1:7000 ");
    let expected = [
        place("0.000000", "out") + " A2 hello\n",
        place("0.000002", "in ") + " malformed: not ours: wrong magic  [refused: .[1m]\n",
        place("0.000002", "in ") + " malformed: too short: 0 of 40 bytes  [refused: empty]\n",
        place("0.000002", "in ")
            + &format!(" A2 hello in packet 3, truncated by the capture: 44 of {length} bytes\n"),
    ];
    assert_eq!(lines, expected.concat());
    assert_eq!(summary, "1 packet, 2 malformed, 0 foreign frames, 0 IP fragments, 1 truncated");
}

/// A trace of A2 with one packet in it, cut after so many bytes.
fn trace_of(packet: &[u8], bytes: usize, comment: &str) -> Vec<u8> {
    let mut file = trace("A2", HEADERS + bytes);
    pcapng::packet(&mut file, &passage(Direction::In), packet, HEADERS + bytes, comment);
    pcapng::filler(&mut file, pcapng::FILLER_MIN);
    file
}

#[test]
fn of_a_packet_that_a_trace_cut_the_filters_see_what_is_left_of_it() {
    let file = trace_of(&example(wire::Kind::Phase2a), 68, "");
    let told = |filter| dumped_with(&[&file], &DumpOptions { filter, ..DumpOptions::default() });
    let lines = |filter| told(filter).0.lines().count();
    let instances =
        |first| Filter { instances: Some(InstanceFilter { first, last: first }), ..Filter::default() };
    let from = |role| Filter { from: vec![SenderId { role, id: 1 }], ..Filter::default() };
    let ballot = |round| Filter { ballot: Some(BallotId { round, proposer: 1 }), ..Filter::default() };
    let kinds = |kind: wire::Kind| Filter { kinds: vec![kind.name()], ..Filter::default() };
    assert_eq!((lines(instances(7)), lines(instances(8))), (1, 0));
    assert_eq!((lines(from(wire::Role::Proposer)), lines(from(wire::Role::Learner))), (1, 0));
    assert_eq!((lines(ballot(3)), lines(ballot(2))), (1, 0));
    assert_eq!((lines(kinds(wire::Kind::Phase2a)), lines(kinds(wire::Kind::Phase2b))), (1, 0));
    assert_eq!(lines(Filter { clients: vec![1], ..Filter::default() }), 0, "values are not there");
    assert_eq!(lines(Filter { malformed: true, ..Filter::default() }), 0);
    let summary = told(instances(8)).1;
    assert!(summary.starts_with("0 packets, 0 malformed, 1 more that the filters left out, "), "{summary}");
}

#[test]
fn the_fields_of_a_cut_packet_are_shown_as_far_as_they_are_there() {
    let file = trace_of(&example(wire::Kind::Phase2a), 68, "said of it");
    let (lines, ..) = dumped_with(&[&file], &DumpOptions { depth: Depth::Fields, ..DumpOptions::default() });
    let lines: Vec<_> = lines.lines().collect();
    assert!(
        lines[0]
            .ends_with("  P1 2a 3.P1 i7 decided<5, truncated by the capture: 68 of 113 bytes  [said of it]"),
        "{lines:?}"
    );
    assert!(
        lines[1].starts_with(&format!("    header    version {}, kind 2a,", wire::VERSION))
            && lines[2].starts_with("    2a   ")
    );
}

#[test]
fn lines_of_traces_and_of_other_captures_are_aligned_once_a_trace_was_seen() {
    let trace = trace_of(&packet(0), 1000, "");
    let (lines, ..) = dumped_with(&[&trace, &pcap(&[ethernet(0)])], &DumpOptions::default());
    let columns: Vec<_> = lines.lines().map(|line| line.find(" > ").expect("a destination")).collect();
    assert_eq!(columns.len(), 2);
    assert!(lines.starts_with("  0.000000 A2 in   127.0.0.1:5000 > "), "{lines}");
    assert!(columns[0] == columns[1], "{lines}");
}

/// The warnings of `wire dump`, and those of the commands that count, draw or follow packets.
fn warnings(file: &[u8], filter: Filter) -> [String; 2] {
    let mut heard = [Heard::default(), Heard::default()];
    crate::sighting::each(inputs(&[file]), &filter, &mut heard[1], |_| {});
    samples::dumped(inputs(&[file]), &DumpOptions { filter, ..DumpOptions::default() }, &mut heard[0]);
    heard.map(|heard| heard.warnings.join("\n"))
}

#[test]
fn a_filter_warns_of_the_packets_that_it_cannot_judge() {
    let seven = || Filter { instances: Some(InstanceFilter { first: 7, last: 7 }), ..Filter::default() };
    let mut vote = example(wire::Kind::Phase2b);
    let cut = trace_of(&vote, 50, "");
    vote[..2].copy_from_slice(&wire::MAGIC_SEALED);
    let sealed = trace_of(&vote, 1000, "");
    for (file, remedy) in [(&cut, "--trace-snap 0"), (&sealed, "--key")] {
        assert!(warnings(file, seven()).iter().all(|text| text.contains(remedy)), "{remedy}");
        assert_eq!(warnings(file, Filter { kinds: vec![wire::Kind::Phase2a.name()], ..seven() }), ["", ""]);
    }
    assert!(warnings(&sealed, Filter::default())[1].contains("--key"));
    assert!(warnings(&cut, Filter::default())[1].contains("--trace-snap 0"));
}

#[test]
fn a_gap_is_reported_although_no_packet_follows_it() {
    let mut file = trace_of(&packet(0), 1000, "");
    pcapng::statistics(&mut file, 0, 1, 0, "9 packets are left out here: the disk did not keep up");
    assert!(warnings(&file, Filter::default()).iter().all(|text| text.contains("missing 9 of the packets")));
}

#[test]
fn the_filter_for_a_client_keeps_all_fragments_of_its_long_entries() {
    use wire::{Body, EntryHeader, Packet, Piece, Stamp};
    use zerocopy::FromBytes;
    let bytes = example(wire::Kind::Phase2aFragment);
    let model = Packet::parse(&bytes).expect("an example is well formed");
    let Body::Phase2aFragment(&body, _) = model.body else { panic!("{model}") };
    let frames = [(1, 0), (2, 0), (1, 1), (2, 1)].map(|(client, index): (u16, _)| {
        let (mut body, mut batch) = (body, [0; 2000]);
        EntryHeader::mut_from_prefix(&mut batch).expect("it fits").0.client = client.into();
        let (piece, tail) = Piece::cut(&batch, 1000, index, 0);
        (body.piece, body.whole.instance) = (piece, u64::from(10 + client).into());
        on_ethernet(&encoded(model.sender, Stamp { log: 1, ..Stamp::default() }, &body, &[tail]))
    });
    let filter = Filter { clients: vec![1], ..Filter::default() };
    let (lines, ..) = dumped_with(&[&pcap(&frames)], &DumpOptions { filter, ..DumpOptions::default() });
    assert_eq!((lines.lines().count(), lines.matches(" i11").count()), (2, 2), "{lines}");
}
