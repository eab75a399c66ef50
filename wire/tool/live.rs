//! `wire dump --live`: listens to the multicast groups of a cluster.
//!
//! [`Live`] turns the datagrams into a capture, so the rest of the tool needs no other way to read
//! them. Its sockets are set up like those of the processes: bound to the group, joined on one
//! interface, with UDP_GRO. Without UDP_GRO the kernel would split each run of packets, and the
//! sender would pay for that.

#[cfg(target_os = "linux")]
mod linux;

#[cfg(target_os = "linux")]
use linux::{drops, join};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::io::{self, Read};
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Instant, SystemTime, UNIX_EPOCH};
use wire::pcapng::{self, Direction, HEADERS, Passage};
use wire::syntax::conf::{self, InterfaceSelector};

const KEYS: [&str; 4] = ["clients", "proposers", "acceptors", "learners"];
/// Bytes of the longest datagram that UDP over IPv4 can carry.
const DATAGRAM_MAX: usize = 65_535 - HEADERS;
/// How many datagrams are read from a socket before the next socket has its turn.
const TURN: usize = 16;
/// The longest wait for packets. ^C interrupts a wait, but if it comes just before, it is noticed
/// only afterwards.
const LATE: Timespec = Timespec { tv_sec: 0, tv_nsec: 200_000_000 };

/// The packets of the groups as a capture, until `ended` is set.
pub struct Live {
    sockets: Vec<(UdpSocket, SocketAddr)>,
    started: Instant,
    base_ns: u64,
    datagram: Box<[u8]>,
    /// `capture[given..]` was not read yet.
    capture: Vec<u8>,
    given: usize,
    /// The datagrams that were read, and the drops that the capture has recorded.
    received: u64,
    dropped: u64,
    ended: Arc<AtomicBool>,
    key: Option<PathBuf>,
}

/// The settings of a configuration that matter to a listener.
#[derive(Debug)]
struct LiveConf {
    groups: [SocketAddr; 4],
    interface: InterfaceSelector,
    key: Option<PathBuf>,
}

impl Live {
    /// Joins the four groups of a configuration. The capture ends when `ended` is set.
    ///
    /// # Errors
    /// A sentence for the user.
    pub fn open(conf: &Path, ended: Arc<AtomicBool>) -> Result<Live, String> {
        // A node's data directory holds its configuration.
        let described = conf.join("cluster.conf");
        let conf = if described.exists() { &described } else { conf };
        let named = |what: String| format!("{}: {what}", conf.display());
        let text = wire::syntax::text::read(conf).map_err(|error| named(error.to_string()))?;
        let LiveConf { groups, interface, key } = read(&text).map_err(named)?;
        let open = |group: SocketAddr| match join(group, &interface) {
            Ok(socket) => Ok((socket, group)),
            Err(error) => Err(named(format!("cannot listen to {group} by {interface}: {error}"))),
        };
        let sockets = groups.into_iter().map(open).collect::<Result<_, _>>()?;
        let mut capture = Vec::new();
        pcapng::section(&mut capture, "wire");
        pcapng::interface(&mut capture, "live", "the groups of a cluster", 0);
        let base = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(Live {
            sockets,
            started: Instant::now(),
            base_ns: base.as_nanos() as u64, // until the year 2554
            datagram: vec![0; DATAGRAM_MAX].into(),
            capture,
            given: 0,
            received: 0,
            dropped: 0,
            ended,
            // A relative path starts at the directory of the configuration.
            key: key.map(|key| conf.parent().unwrap_or(Path::new("")).join(key)),
        })
    }

    /// The key file of the cluster.
    pub fn key_file(&self) -> Option<&Path> {
        self.key.as_deref()
    }

    fn now_ns(&self) -> u64 {
        self.base_ns + self.started.elapsed().as_nanos() as u64
    }

    /// Adds statistics to the capture if the kernel has dropped more, as it does while the output blocks.
    fn record_drops(&mut self) {
        let dropped = self.sockets.iter().filter_map(|(socket, _)| drops(socket)).map(u64::from).sum();
        if std::mem::replace(&mut self.dropped, dropped) != dropped {
            let time_ns = self.now_ns();
            pcapng::statistics(&mut self.capture, time_ns, self.received, dropped, "");
        }
    }

    /// Waits a moment for packets, and adds them to the capture.
    fn wait(&mut self) -> io::Result<()> {
        let mut polled: Vec<_> =
            self.sockets.iter().map(|(socket, _)| PollFd::new(socket, PollFlags::IN)).collect();
        match poll(&mut polled, Some(&LATE)) {
            Ok(0) | Err(Errno::INTR) => return Ok(()),
            polled => polled?,
        };
        for (socket, group) in &self.sockets {
            for _ in 0..TURN {
                let (length, from) = match socket.recv_from(&mut self.datagram) {
                    Ok(datagram) => datagram,
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    Err(error) => return Err(error),
                };
                self.received += 1;
                let time_ns = self.now_ns();
                let passage = Passage { time_ns, from, to: *group, direction: Direction::In };
                pcapng::packet(&mut self.capture, &passage, &self.datagram[..length], 0, "");
            }
        }
        Ok(())
    }
}

impl Read for Live {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.given == self.capture.len() {
            self.capture.clear();
            self.given = 0;
            if !self.ended.load(Ordering::Relaxed) {
                self.wait()?;
            }
            self.record_drops();
            // The reader may have lines to print before it asks again.
            if self.capture.is_empty() && !self.ended.load(Ordering::Relaxed) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
        }
        let length = (&self.capture[self.given..]).read(buffer)?;
        self.given += length;
        Ok(length)
    }
}

/// Reads the settings that matter to a listener, and ignores all others.
fn read(text: &str) -> Result<LiveConf, String> {
    let mut groups = [None; 4];
    let mut interface = InterfaceSelector::Loopback;
    let mut keys = None;
    for words in conf::lines(text) {
        let Some(key) = words.first() else { continue };
        let wrong = |what: &str| format!("line {}: {what}", key.at.line);
        let (key, value) = (key.text, |at: usize| words.get(at).map_or("", |word| word.text));
        if let Some(role) = KEYS.iter().position(|known| *known == key) {
            let (Ok(address), Ok(port)) = (conf::group_address(value(1)), conf::port(value(2))) else {
                return Err(wrong(&format!(
                    "write {key}, a multicast address and a port; what goes to `unicast` groups is only in traces"
                )));
            };
            groups[role] = Some(SocketAddr::new(address, port));
        } else if key == "interface" {
            interface = conf::interface(value(1)).map_err(|what| wrong(&what))?;
        } else if key == "key" {
            keys = match value(1) {
                "" => return Err(wrong("write the name of a file of keys, or `none`")),
                "none" => None,
                path => Some(PathBuf::from(path)),
            };
        }
    }
    let [Some(clients), Some(proposers), Some(acceptors), Some(learners)] = groups else {
        return Err(format!("the groups are missing; there must be lines for {}", KEYS.join(", ")));
    };
    Ok(LiveConf { groups: [clients, proposers, acceptors, learners], interface, key: keys })
}

#[cfg(not(target_os = "linux"))]
fn join(_group: SocketAddr, _interface: &InterfaceSelector) -> io::Result<UdpSocket> {
    Err(io::Error::other("--live needs Linux; record a process with --trace, or capture with tcpdump"))
}

#[cfg(not(target_os = "linux"))]
fn drops(_socket: &UdpSocket) -> Option<u32> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONF: &str = "clients 239.0.0.1 5000 # a comment\n\nproposers 239.0.0.1 6000\nacceptors 239.0.0.1 7000 0 1 2\n\
                        learners 239.0.0.1 8000\nmtu 9000\n";

    #[test]
    fn groups_and_interface_are_found_and_what_is_wrong_is_told_with_its_line() {
        let LiveConf { groups, interface, key } = read(CONF).expect("it is whole");
        assert!(key.is_none() && read(&format!("{CONF}key none")).expect("it is whole").key.is_none());
        assert_eq!(groups.map(|group| group.port()), [5000, 6000, 7000, 8000]);
        assert_eq!(interface, InterfaceSelector::Loopback);
        assert_eq!(
            read(&format!("{CONF}interface eth7")).expect("it is whole").interface.to_string(),
            "eth7"
        );
        assert!(read(&CONF.replace("learners", "#")).unwrap_err().contains("the groups are missing"));
        let told = read(&CONF.replace("239.0.0.1 7000", "10.0.0.1 7000")).unwrap_err();
        assert!(told.starts_with("line 4: write acceptors"), "{told}");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn what_is_sent_to_a_group_comes_as_a_capture_or_is_counted_as_dropped() {
        use crate::capture::Capture;
        use std::net::Ipv4Addr;
        let [_, high, mid, low] = std::process::id().to_be_bytes();
        let address = Ipv4Addr::new(239, 128 | high & 63, mid, low);
        let path = tempfile::NamedTempFile::new().expect("a temporary file").into_temp_path();
        let text = format!("{CONF}key our.key\n").replace("239.0.0.1", &address.to_string());
        std::fs::write(&path, text).expect("there is space");
        let live = Live::open(&path, Arc::default()).expect("loopback is there");
        assert_eq!(live.key_file(), Some(&*path.with_file_name("our.key")));
        let sender = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has ports");
        socket2::SockRef::from(&sender).set_multicast_if_v4(&Ipv4Addr::LOCALHOST).expect("it is there");
        sender.send_to(b"PX 1", (address, 6000)).expect("loopback takes it");
        sender.send_to(b"PX 2", (address, 8000)).expect("loopback takes it");
        let mut capture = Capture::new(live);
        for (bytes, port) in [(b"PX 1", 6000), (b"PX 2", 8000)] {
            let datagram = capture.next().expect("it never ends").expect("it is whole");
            assert_eq!(datagram.bytes, bytes);
            assert_eq!(datagram.destination, SocketAddr::from((address, port)));
            assert_eq!(datagram.source, sender.local_addr().expect("it is bound"));
        }
        socket2::SockRef::from(&capture.reader().sockets[1].0).set_recv_buffer_size(0).expect("it shrinks");
        for _ in 0..100 {
            sender.send_to(b"PX 3", (address, 6000)).expect("loopback takes it");
        }
        assert!(capture.next().is_some());
        capture.reader().ended.store(true, Ordering::Relaxed);
        let read = 1 + capture.by_ref().count() as u64;
        assert!((1..=100 - read).contains(&capture.gaps().dropped), "{:?}", capture.gaps());
    }
}
