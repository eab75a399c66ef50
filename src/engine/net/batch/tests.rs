//! Whatever the mode, packets arrive whole and in order.

use super::*;
use crate::conf::InterfaceSelector;
use crate::net::interface::{self, Interface, IpVersion};
use crate::net::sockets;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

const BUFFER: usize = 212_992;
#[cfg(linux_layer)]
const MODES: [SendMode; 2] = [SendMode::Gso, SendMode::Mmsg];
#[cfg(not(linux_layer))]
const MODES: [SendMode; 1] = [SendMode::Mmsg];

fn loopback() -> Interface {
    interface::find(&InterfaceSelector::Loopback, IpVersion::V4).expect("tests run where loopback is up")
}

/// A group of this test alone: the tests of another process may run beside it.
fn free_group(last_byte: u8) -> SocketAddr {
    let port = 10_001 + (std::process::id() % 10_000) as u16 * 2;
    SocketAddr::from((Ipv4Addr::new(239, 0, 0, last_byte), port))
}

fn bytes(length: usize, seed: usize) -> Vec<u8> {
    (0..length).map(|at| (at * 31 + at / 251 + seed * 101) as u8).collect()
}

/// The packets of one batch of reads, and how many datagrams they came in.
#[derive(Default)]
struct Got {
    packets: Vec<Vec<u8>>,
    datagrams: usize,
    coalesced: usize,
}

/// Reads until `packets` have come; gives up after two seconds.
fn receive(receiver: &mut BatchReceiver, socket: &UdpSocket, packets: usize) -> Got {
    let begin = Instant::now();
    let mut got = Got::default();
    while got.packets.len() < packets && begin.elapsed() < Duration::from_secs(2) {
        if receiver.read(socket).expect("the socket works") == 0 {
            std::thread::sleep(Duration::from_micros(100));
        }
        for datagram in receiver.datagrams() {
            assert!(!datagram.truncated && datagram.from.ip().is_loopback());
            got.datagrams += 1;
            got.coalesced += usize::from(datagram.segment < datagram.bytes.len());
            got.packets.extend(datagram.packets().map(<[u8]>::to_vec));
        }
    }
    assert_eq!(receiver.read(socket).expect("the socket works"), 0, "nothing came twice");
    got
}

/// Sends runs of these (bytes, segment) and holds what both receivers get against what was sent.
fn all_arrive_in_order(mode: SendMode, group: SocketAddr, lengths: &[(usize, usize)]) {
    let via = loopback();
    let listeners = [
        sockets::group(group, &via, BUFFER).expect("first listener"),
        sockets::group(group, &via, BUFFER).expect("second listener"),
    ];
    let socket = sockets::unicast(&via, 1, BUFFER).expect("socket to send from");
    let (mut sender, mut receiver) = (BatchSender::with_mode(mode), BatchReceiver::new());
    let contents: Vec<Vec<u8>> = (0..).zip(lengths).map(|(seed, &(length, _))| bytes(length, seed)).collect();
    let runs =
        || contents.iter().zip(lengths).map(|(bytes, &(_, segment))| PacketRun { to: group, bytes, segment });
    let expect: Vec<&[u8]> = runs().flat_map(|run| run.bytes.chunks(run.segment)).collect();
    let sent = sender.send(&socket, runs());
    assert_eq!(sent.packets, expect.len() as u64, "{mode:?}");
    assert_eq!(sent.bytes, contents.iter().map(Vec::len).sum::<usize>() as u64);
    assert_eq!((sent.refused, sender.mode()), (0, mode));
    for listener in &listeners {
        let got = receive(&mut receiver, listener, expect.len());
        assert!(got.packets == expect, "{mode:?}: {} of {} packets", got.packets.len(), expect.len());
        let calls = match mode {
            _ if !crate::system::IS_LINUX => expect.len(),
            SendMode::Gso => 1,
            SendMode::Mmsg => expect.len().div_ceil(MESSAGES),
        };
        assert_eq!(sent.system_calls, calls as u64, "{mode:?}");
        if mode == SendMode::Gso {
            assert!(got.coalesced > 0 && got.datagrams < expect.len(), "runs arrive as runs");
        }
    }
}

/// Without checksums the kernel refuses UDP_SEGMENT with EINVAL.
#[cfg(linux_layer)]
fn refuse_runs(socket: &UdpSocket) {
    crate::system::udp::set_option(&socket2::SockRef::from(socket), libc::SOL_SOCKET, libc::SO_NO_CHECK, &1)
        .unwrap();
}

#[test]
fn large_packets_arrive_whole_and_in_order_in_every_mode() {
    for mode in MODES {
        all_arrive_in_order(mode, free_group(41), &[(44 * 1472 + 100, 1472), (1472 * 3, 1472)]);
    }
}

#[test]
fn small_packets_arrive_whole_and_in_order_in_every_mode() {
    for mode in MODES {
        all_arrive_in_order(mode, free_group(42), &[(64 * 150 + 7, 64), (30, 64)]);
    }
}

#[test]
#[cfg(linux_layer)]
fn many_small_runs_leave_in_one_system_call_each_with_its_own_packet_length() {
    let (via, group) = (loopback(), free_group(44));
    let listener = sockets::group(group, &via, BUFFER).unwrap();
    let socket = sockets::unicast(&via, 1, BUFFER).unwrap();
    let (mut sender, mut receiver) = (BatchSender::new(&socket), BatchReceiver::new());
    let contents: Vec<Vec<u8>> = (0..60).map(|seed| bytes(3 * (20 + seed), seed)).collect();
    let runs = contents.iter().map(|bytes| PacketRun { to: group, bytes, segment: bytes.len() / 3 });
    let sent = sender.send(&socket, runs);
    assert_eq!((sent.packets, sent.system_calls, sent.refused), (180, 1, 0));
    let got = receive(&mut receiver, &listener, 180);
    assert_eq!((got.datagrams, got.coalesced), (60, 60));
    let expect: Vec<&[u8]> = contents.iter().flat_map(|bytes| bytes.chunks(bytes.len() / 3)).collect();
    assert!(got.packets == expect);
}

#[test]
fn runs_go_to_the_destinations_they_name() {
    let via = loopback();
    let (one, two) = (free_group(45), free_group(46));
    let listeners = [one, two].map(|group| sockets::group(group, &via, BUFFER).unwrap());
    let socket = sockets::unicast(&via, 1, BUFFER).unwrap();
    let other = sockets::unicast(&via, 1, BUFFER).unwrap();
    let direct = other.local_addr().unwrap();
    let runs = [(one, "first"), (two, "second"), (direct, "third"), (one, "last")];
    let runs = runs.map(|(to, text)| PacketRun { to, bytes: text.as_bytes(), segment: 100 });
    let mut receiver = BatchReceiver::new();
    assert_eq!(BatchSender::new(&socket).send(&socket, runs.into_iter()).packets, 4);
    assert_eq!(receive(&mut receiver, &listeners[0], 2).packets, [b"first".as_slice(), b"last"]);
    assert_eq!(receive(&mut receiver, &listeners[1], 1).packets, [b"second"]);
    assert_eq!(receive(&mut receiver, &other, 1).packets, [b"third"]);
}

#[test]
#[cfg(linux_layer)]
fn a_kernel_that_refuses_segmentation_makes_the_mode_fall_and_nothing_is_lost() {
    let (via, group) = (loopback(), free_group(47));
    let listener = sockets::group(group, &via, BUFFER).unwrap();
    let socket = sockets::unicast(&via, 1, BUFFER).unwrap();
    refuse_runs(&socket);
    let mut sender = BatchSender::new(&socket);
    assert_eq!(sender.mode(), SendMode::Gso);
    let content = bytes(64 * 150 + 9, 1);
    for _ in 0..2 {
        let sent = sender.send(&socket, [PacketRun { to: group, bytes: &content, segment: 64 }].into_iter());
        assert_eq!((sent.packets, sent.refused, sender.mode()), (151, 0, SendMode::Mmsg));
        let got = receive(&mut BatchReceiver::new(), &listener, 151);
        assert!(got.packets == content.chunks(64).collect::<Vec<_>>());
    }
}

#[test]
#[cfg(linux_layer)]
fn a_path_that_refuses_runs_does_not_slow_down_the_others() {
    let [refusing, sound] = [(); 2].map(|()| sockets::unicast(&loopback(), 1, BUFFER).unwrap());
    refuse_runs(&refusing);
    let [narrow, wide] = ["127.0.0.2:0", "127.0.0.3:0"].map(|at| UdpSocket::bind(at).unwrap());
    let mut sender = BatchSender::new(&sound);
    let mut messages = |from: &UdpSocket, to: &UdpSocket| {
        let (run, mut count) = (PacketRun { to: to.local_addr().unwrap(), bytes: &[0; 640], segment: 64 }, 0);
        assert_eq!(sender.send_observed(from, [run].into_iter(), &mut |_, _| count += 1).packets, 10);
        count
    };
    assert_eq!(
        [messages(&refusing, &narrow), messages(&sound, &narrow), messages(&sound, &wide)],
        [10, 10, 1]
    );
}

#[test]
fn a_refusal_for_other_reasons_costs_the_packets_and_not_the_mode() {
    let via = loopback();
    let socket = sockets::unicast(&via, 1, BUFFER).unwrap();
    let content = bytes(70_000, 1);
    let nowhere = SocketAddr::from((via.address, 0));
    for mode in MODES {
        let mut sender = BatchSender::with_mode(mode);
        // Port 0 is EINVAL, with segments and without.
        let runs = [PacketRun { to: nowhere, bytes: &content[..600], segment: 64 }];
        let sent = sender.send(&socket, runs.into_iter());
        assert_eq!((sent.packets, sent.refused, sender.mode()), (0, 10, mode));
        // One packet that no datagram can hold, between two that arrive.
        let to = free_group(48);
        let listener = sockets::group(to, &via, BUFFER).unwrap();
        let small = PacketRun { to, bytes: b"small", segment: 64 };
        let runs = [small, PacketRun { to, bytes: &content, segment: 70_000 }, small];
        let sent = sender.send(&socket, runs.into_iter());
        assert_eq!((sent.packets, sent.refused, sender.mode()), (2, 1, mode));
        assert_eq!(receive(&mut BatchReceiver::new(), &listener, 2).packets, [b"small", b"small"]);
    }
}

#[test]
#[cfg(linux_layer)]
fn a_receiver_with_a_small_buffer_says_how_much_it_dropped() {
    let (via, group) = (loopback(), free_group(49));
    let listener = sockets::group(group, &via, 4096).unwrap();
    let socket = sockets::unicast(&via, 1, BUFFER).unwrap();
    let (mut sender, mut receiver) = (BatchSender::with_mode(SendMode::Mmsg), BatchReceiver::new());
    let content = bytes(100 * 1472, 1);
    let sent = sender.send(&socket, [PacketRun { to: group, bytes: &content, segment: 1472 }].into_iter());
    assert_eq!((sent.packets, sent.refused), (100, 0), "the sender does not notice");
    let queue = sockets::queue(&listener);
    assert!(queue.allocated > 0 && queue.allocated <= queue.limit, "{queue:?}");
    let mut kept = 0;
    while receiver.read(&listener).unwrap() > 0 {
        kept += receiver.datagrams().count();
        assert_eq!(receiver.drops, None, "these were queued before anything was dropped");
    }
    assert_eq!(kept as u32 + queue.drops, 100);
    // The next one to be queued carries the count.
    sender.send(&socket, [PacketRun { to: group, bytes: b"after", segment: 5 }].into_iter());
    assert_eq!(receiver.read(&listener).unwrap(), 1);
    assert_eq!(receiver.drops, Some(queue.drops));
}

#[test]
#[cfg(linux_layer)]
fn of_a_run_that_is_cut_off_the_first_packet_comes_and_of_a_lone_one_as_much_as_was_asked_for() {
    let (via, group) = (loopback(), free_group(52));
    let listener = sockets::group(group, &via, BUFFER).unwrap();
    let socket = sockets::unicast(&via, 1, BUFFER).unwrap();
    let (mut sender, mut receiver) = (BatchSender::new(&socket), BatchReceiver::new());
    let content = bytes(10 * 1000, 1);
    for (length, segment) in [(10 * 1000, 1000), (300, 300), (2000, 2000)] {
        sender.send(&socket, [PacketRun { to: group, bytes: &content[..length], segment }].into_iter());
    }
    socket.send_to(&[], group).unwrap();
    let limit = ReadLimit { datagrams: 3, bytes: 1001 };
    assert_eq!(receiver.read_up_to(&listener, limit).unwrap(), 3, "no more than was asked for");
    let whole: Vec<_> = receiver.datagrams().map(|datagram| datagram.truncated).collect();
    assert_eq!((whole, receiver.bytes()), (vec![true, false, true], 1001 + 300 + 1001));
    let packets: Vec<_> = receiver.packets_mut().map(|(_, packet)| packet.to_vec()).collect();
    assert_eq!(packets, [&content[..1000], &content[..300], &content[..1001]]);
    assert_eq!(receiver.read_up_to(&listener, limit).unwrap(), 1);
    assert_eq!(receiver.packets_mut().map(|(_, packet)| packet.len()).collect::<Vec<_>>(), [0]);
    sender.send(&socket, [PacketRun { to: group, bytes: &content, segment: 1000 }].into_iter());
    assert_eq!(receive(&mut receiver, &listener, 10).packets.len(), 10, "the next read is of all");
}

#[test]
fn a_read_keeps_to_its_limit() {
    let [listener, socket] = [(); 2].map(|()| sockets::unicast(&loopback(), 1, BUFFER).unwrap());
    for length in [101, 100, 7] {
        socket.send_to(&bytes(length, 1), listener.local_addr().unwrap()).unwrap();
    }
    let (mut receiver, mut came, begun) = (BatchReceiver::new(), Vec::new(), Instant::now());
    while came.len() < 3 && begun.elapsed() < Duration::from_secs(10) {
        assert!(receiver.read_up_to(&listener, ReadLimit { datagrams: 2, bytes: 100 }).unwrap() <= 2);
        came.extend(receiver.datagrams().map(|datagram| (datagram.bytes.len(), datagram.truncated)));
    }
    assert_eq!(came, [(100, true), (100, false), (7, false)]);
}

#[test]
fn an_empty_datagram_is_one_empty_packet_and_an_empty_run_is_nothing() {
    let (via, group) = (loopback(), free_group(50));
    let listener = sockets::group(group, &via, BUFFER).unwrap();
    let socket = sockets::unicast(&via, 1, BUFFER).unwrap();
    let sent = BatchSender::new(&socket)
        .send(&socket, [PacketRun { to: group, bytes: &[], segment: 0 }].into_iter());
    assert_eq!(sent, SendCounts::default());
    socket.send_to(&[], group).unwrap();
    assert_eq!(receive(&mut BatchReceiver::new(), &listener, 1).packets, [b""]);
}

#[test]
fn a_receiver_may_be_moved_between_a_read_and_its_datagrams() {
    let (via, group) = (loopback(), free_group(51));
    let listener = sockets::group(group, &via, BUFFER).unwrap();
    let socket = sockets::unicast(&via, 1, BUFFER).unwrap();
    socket.send_to(b"one", group).unwrap();
    let mut receiver = BatchReceiver::new();
    assert_eq!(receiver.read(&listener).unwrap(), 1);
    let moved = Box::new(receiver);
    let datagram = moved.datagrams().next().unwrap();
    assert_eq!((datagram.bytes, datagram.segment), (b"one".as_slice(), 3));
    assert_eq!(datagram.from, socket.local_addr().unwrap());
}
