//! Sending many packets with one system call.

use super::queue_watch::QueueWatch;
use super::{MESSAGES, RUN_BYTES_MAX, SEGMENTS_MAX};
use crate::logging as log;
use crate::system::datagrams::{Writer, check_segmentation};
use paxos_core::driver::Transmit;
use std::io;
use std::mem;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

/// How long to wait for room in the send buffer. The kernel calls it writable when less than half
/// is taken. By default that is when 3 of 7 runs of 64 kB are left: after 2 ms at 1 Gbit/s, after
/// 22 ms at 100 Mbit/s.
const ROOM_WAIT_MS: i32 = 30;
/// How long a host gets single packets after its path has refused a run, and how many such hosts
/// there may be before all do.
const NARROW_TIME: Duration = Duration::from_secs(60);
const NARROW_MAX: usize = 64;
const COMPLAINT_INTERVAL: Duration = Duration::from_secs(1);

/// Packets for one destination, equal in size and back to back. The last one may be shorter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PacketRun<'a> {
    pub to: SocketAddr,
    /// Any number of packets. `BatchSender` cuts what is too long for the kernel.
    pub bytes: &'a [u8],
    /// Length of each packet except the last. Not 0 unless `bytes` is empty.
    pub segment: usize,
}

/// How packets are sent, the best way first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendMode {
    /// sendmmsg of runs, which the kernel or the device cuts into packets (UDP_SEGMENT).
    Gso,
    /// sendmmsg of single packets.
    Mmsg,
}

/// The outcome of a `send`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SendCounts {
    /// Packets the kernel took.
    pub packets: u64,
    /// Bytes the kernel took, without headers.
    pub bytes: u64,
    /// System calls that it took, including failed ones and waiting.
    pub system_calls: u64,
    /// Packets the kernel did not take. They are lost, as if the network had lost them.
    pub refused: u64,
}

/// Called for every message that the kernel took, or did not take because of this error.
pub type SendObserver<'t> = &'t mut dyn FnMut(&PacketRun<'_>, Option<&io::Error>);

/// Sends runs in the best mode that the kernel supports.
pub struct BatchSender {
    mode: SendMode,
    /// Hosts whose path has refused a run, and when.
    narrow: Vec<(IpAddr, Instant)>,
    writer: Writer,
    queue_watch: QueueWatch,
    /// False for the rest of a `send` in which waiting for room in the send buffer did not help.
    patient: bool,
    complaint: Option<Instant>,
    /// Packets refused since the last complaint.
    unmentioned: u64,
}

impl BatchSender {
    /// A sender in the best mode that the kernel knows. The kernel or the device may still refuse
    /// runs when they are sent. Then the sender falls back to single packets on that path, and the log
    /// says so.
    pub fn new(socket: &UdpSocket) -> BatchSender {
        BatchSender::with_mode(if supports_segmentation(socket) { SendMode::Gso } else { SendMode::Mmsg })
    }

    /// A sender that begins in this mode, whatever the kernel knows. A kernel older than 4.18 takes
    /// a run of `SendMode::Gso` for one long datagram.
    pub fn with_mode(mode: SendMode) -> BatchSender {
        BatchSender {
            mode,
            narrow: Vec::with_capacity(NARROW_MAX),
            writer: Writer::new(),
            queue_watch: QueueWatch::default(),
            patient: true,
            complaint: None,
            unmentioned: 0,
        }
    }

    /// The present mode. It only ever becomes simpler.
    pub fn mode(&self) -> SendMode {
        self.mode
    }

    /// Sends all runs in order, with as few system calls as the mode allows. A call takes 64 runs,
    /// each of 64 packets or 65,507 bytes; or 64 packets. When the send buffer is full,
    /// this waits up to 30 ms, and again as long as that helps. So a slow link slows the process
    /// down, unless the interface's queue is shorter than the buffer and drops packets first.
    ///
    /// Never fails, see [`SendCounts::refused`].
    ///
    /// # Panics
    /// When a run that is not empty has packets of length 0.
    pub fn send<'a>(&mut self, socket: &UdpSocket, runs: impl Iterator<Item = PacketRun<'a>>) -> SendCounts {
        self.send_observed(socket, runs, &mut |_, _| {})
    }

    /// Like [`BatchSender::send`], and calls `observe` for every message.
    pub fn send_observed<'a>(
        &mut self,
        socket: &UdpSocket,
        runs: impl Iterator<Item = PacketRun<'a>>,
        observe: SendObserver<'_>,
    ) -> SendCounts {
        self.patient = true;
        self.narrow.retain(|(_, since)| since.elapsed() < NARROW_TIME);
        let mut sent = SendCounts::default();
        let mut messages: heapless::Vec<PacketRun, MESSAGES> = heapless::Vec::new();
        let mut runs = runs.peekable();
        if let Some(run) = runs.peek().filter(|run| !run.to.ip().is_loopback()) {
            self.queue_watch.begin(socket, run.to.is_ipv6());
        }
        for run in runs {
            assert!(run.segment > 0 || run.bytes.is_empty(), "packets of no length");
            let mut rest = run.bytes;
            while !rest.is_empty() {
                let (bytes, tail) = rest.split_at(rest.len().min(self.message_bytes(run)));
                messages.push(PacketRun { bytes, ..run }).expect("a full list was sent");
                rest = tail;
                if messages.is_full() {
                    self.flush(socket, &messages, &mut sent, observe);
                    messages.clear();
                }
            }
        }
        self.flush(socket, &messages, &mut sent, observe);
        self.queue_watch.end(socket, sent.bytes);
        sent
    }

    /// Bytes of a run of such packets that fit a message.
    fn message_bytes(&self, PacketRun { to, segment, .. }: PacketRun) -> usize {
        match self.mode {
            SendMode::Gso if !self.is_narrow(to.ip()) => {
                segment * (RUN_BYTES_MAX / segment).clamp(1, SEGMENTS_MAX)
            }
            _ => segment,
        }
    }

    fn flush(
        &mut self,
        socket: &UdpSocket,
        messages: &[PacketRun],
        sent: &mut SendCounts,
        observe: SendObserver<'_>,
    ) {
        let mut next = 0;
        // The message for which this has already waited.
        let mut waited = usize::MAX;
        while next < messages.len() {
            let message = &messages[next];
            sent.system_calls += 1;
            let error = match self.writer.write(socket, &messages[next..]) {
                Ok(taken) => {
                    messages[next..][..taken].iter().for_each(|message| {
                        sent.count(message);
                        observe(message, None);
                    });
                    next += taken;
                    continue;
                }
                Err(error) => error,
            };
            match error.raw_os_error() {
                Some(libc::EINTR) => continue,
                Some(libc::EAGAIN) if waited != next && self.wait_for_room(socket, sent) => {
                    waited = next;
                    continue;
                }
                Some(libc::ENOBUFS) => {
                    // The congestion controller finds a shaper's rate this way, so it deserves no warning.
                    self.queue_watch.note_drop();
                    sent.refused += message.packet_count();
                    observe(message, Some(&error));
                    next += 1;
                }
                Some(code)
                    if code != libc::EAGAIN && self.queue_watch.takes_blame(socket, message.to.is_ipv6()) => {
                }
                Some(code) if message.packet_count() > 1 && may_mean_no_segmentation(code) => {
                    // EINVAL has many causes. If single packets pass, the kernel refused the run.
                    let before = sent.packets;
                    let packets: heapless::Vec<PacketRun, SEGMENTS_MAX> =
                        message.packets().map(|bytes| PacketRun { bytes, ..*message }).collect();
                    self.flush(socket, &packets, sent, observe);
                    next += 1;
                    if sent.packets > before {
                        self.give_up_segmentation(message, &error);
                    }
                }
                _ => {
                    self.lose(message, &error, sent);
                    observe(message, Some(&error));
                    next += 1;
                }
            }
        }
    }

    /// Waits up to `ROOM_WAIT_MS` for room in the send buffer. Returns false if there is none, now
    /// or earlier in this `send`.
    fn wait_for_room(&mut self, socket: &UdpSocket, sent: &mut SendCounts) -> bool {
        if self.patient {
            let mut wait = libc::pollfd { fd: socket.as_raw_fd(), events: libc::POLLOUT, revents: 0 };
            sent.system_calls += 1;
            // SAFETY: one pollfd, mutably borrowed for the call.
            self.patient = unsafe { libc::poll(&mut wait, 1, ROOM_WAIT_MS) } > 0;
        }
        self.patient
    }

    fn is_narrow(&self, host: IpAddr) -> bool {
        self.narrow.iter().any(|(known, _)| *known == host)
    }

    fn give_up_segmentation(&mut self, message: &PacketRun, error: &io::Error) {
        let host = message.to.ip();
        if self.mode == SendMode::Mmsg || self.is_narrow(host) {
            return; // this run was cut before another one was refused
        }
        // The path to a group is the interface itself.
        if host.is_multicast() || self.narrow.len() == NARROW_MAX {
            self.mode = SendMode::Mmsg;
        } else {
            self.narrow.push((host, Instant::now()));
        }
        log::warn!(
            "the kernel refuses to send batches of {}-byte packets to {} (UDP_SEGMENT: {error}), so they \
             are sent one by one, which is slower; `paxos doctor` tells whether `mtu` is too large for \
             that path",
            message.segment,
            message.to
        );
    }

    fn lose(&mut self, message: &PacketRun, error: &io::Error, sent: &mut SendCounts) {
        let packets = message.packet_count();
        sent.refused += packets;
        self.unmentioned += packets;
        if self.complaint.is_none_or(|at| at.elapsed() >= COMPLAINT_INTERVAL) {
            let packets = mem::take(&mut self.unmentioned);
            let cause = match error.raw_os_error() {
                Some(libc::EPERM) => {
                    ". This host's firewall or a VPN's kill switch forbids them. Let it pass UDP to that address; \
                     `nft list ruleset` and `iptables -S OUTPUT` show its rules"
                }
                _ => "",
            };
            log::warn!(
                "could not send {packets} packets, the last to {}: {error}; the protocol treats them as lost{cause}",
                message.to
            );
            self.complaint = Some(Instant::now());
        }
    }
}

impl PacketRun<'_> {
    /// One run for each recipient.
    pub fn copies(transmit: Transmit<'_>) -> impl Iterator<Item = PacketRun<'_>> {
        let Transmit { bytes, segment, .. } = transmit;
        transmit.addresses().map(move |to| PacketRun { to, bytes, segment })
    }

    /// Its packets.
    pub fn packets(&self) -> impl Iterator<Item = &[u8]> {
        self.bytes.chunks(self.segment.max(1))
    }

    pub(crate) fn packet_count(&self) -> u64 {
        self.bytes.len().div_ceil(self.segment) as u64
    }
}

impl SendCounts {
    fn count(&mut self, message: &PacketRun) {
        self.packets += message.packet_count();
        self.bytes += message.bytes.len() as u64;
    }
}

fn supports_segmentation(socket: &UdpSocket) -> bool {
    let checked = check_segmentation(socket).inspect_err(|error| {
        log::info!(
            "the kernel lacks segmentation offload (UDP_SEGMENT: {error}), so packets are sent one by one"
        );
    });
    checked.is_ok()
}

/// Errors by which a kernel or a device refuses to cut runs. Some have other causes as well: EIO
/// means that the device computes no checksums, EINVAL and EMSGSIZE that a segment exceeds the MTU.
fn may_mean_no_segmentation(code: i32) -> bool {
    matches!(code, libc::EIO | libc::EINVAL | libc::EMSGSIZE | libc::ENOPROTOOPT | libc::EOPNOTSUPP)
}
