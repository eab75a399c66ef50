//! Damaged, random and absurd datagrams for all four groups.
//!
//! Without a key, nobody can recognize a plausible forgery with a correct tag. The sprayer even answers
//! who asks whether the forged process runs. It sends damage
//! (random bytes, cut and changed packets), old packets again, and packets with a correct tag and impossible
//! contents: instances near 2^64, ranges of billions, outdated ballots, unknown senders, kinds and roles.

mod forge;

pub use forge::Forge;

use super::Cluster;
use socket2::{Domain, Protocol, Socket, Type};
use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;
use wire::{Body, HEADER_LEN, Header, Layout, PACKET_MAX, Packet, ProcessId, Role, Stamp, encode, flags};
use zerocopy::FromBytes;

/// Random numbers that are the same for the same seed (xorshift64*, Vigna 2016).
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Random {
        Random(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    pub fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 8
    }

    pub fn below(&mut self, bound: usize) -> usize {
        (self.next() % bound as u64) as usize
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn bytes(&mut self, length: usize) -> Vec<u8> {
        (0..length).map(|_| self.next() as u8).collect()
    }
}

/// Sockets that hear all four groups.
pub struct Listener {
    sockets: [UdpSocket; 4],
}

impl Listener {
    pub fn new(cluster: &Cluster) -> Listener {
        Listener { sockets: cluster.groups.map(|group| open(group).expect("loopback does multicast")) }
    }

    /// The valid packets that arrived since the last call.
    pub fn take(&self, most: usize) -> Vec<Vec<u8>> {
        let mut packets = self.take_any(most);
        packets.retain(|packet| Packet::parse(packet).is_ok());
        packets
    }

    /// Like [`Listener::take`] for sealed packets and others.
    pub fn take_any(&self, most: usize) -> Vec<Vec<u8>> {
        let mut packets = Vec::new();
        let mut bytes = [0; 65_536];
        for socket in &self.sockets {
            for _ in 0..most {
                let Ok(length) = socket.recv(&mut bytes) else { break };
                packets.extend(wire::split(&bytes[..length]).map(<[u8]>::to_vec));
            }
        }
        packets
    }
}

fn open(group: SocketAddr) -> std::io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_reuse_address(true)?;
    socket.bind(&group.into())?;
    let std::net::IpAddr::V4(ip) = group.ip() else { unreachable!("the tests use IPv4") };
    socket.join_multicast_v4(&ip, &Ipv4Addr::LOCALHOST)?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

/// Sends datagrams to the groups, slowly enough for the processes to read most of them.
pub struct Sprayer {
    /// Indexed by the last bits of the sender's id, because nobody believes several acceptors at one address.
    sockets: [UdpSocket; 4],
    groups: [SocketAddr; 4],
    pub sent: usize,
    /// Whether it pauses now and then.
    paced: bool,
    /// Whether it answers those who ask if somebody runs whom it has posed as.
    answers: bool,
    /// The latest packet header in the name of each process.
    posed_as: HashMap<(u8, u16), Header>,
}

impl Sprayer {
    /// # Panics
    /// If there is no loopback interface.
    pub fn new(cluster: &Cluster) -> Sprayer {
        let socket = |_| {
            let socket =
                Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP)).expect("a socket can be had");
            socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).expect("loopback is there");
            socket.set_multicast_if_v4(&Ipv4Addr::LOCALHOST).expect("loopback does multicast");
            socket.set_nonblocking(true).expect("sockets can be");
            socket.into()
        };
        Sprayer {
            sockets: [0; 4].map(socket),
            groups: cluster.groups,
            sent: 0,
            paced: true,
            answers: true,
            posed_as: HashMap::new(),
        }
    }

    /// A sprayer that never pauses.
    pub fn unpaced(cluster: &Cluster) -> Sprayer {
        Sprayer { paced: false, ..Sprayer::new(cluster) }
    }

    /// A sprayer that answers nobody.
    pub fn deaf(cluster: &Cluster) -> Sprayer {
        Sprayer { answers: false, ..Sprayer::new(cluster) }
    }

    /// From now on, sends to ports where nobody listens.
    pub fn miss(&mut self) {
        self.groups.iter_mut().for_each(|group| group.set_port(9)); // RFC 863
    }

    /// Sends to one group. A full buffer may drop the datagram, as any network may.
    pub fn send(&mut self, role: Role, datagram: &[u8]) {
        self.answer();
        let mut id = 0;
        if let Ok((header, _)) = Header::read_from_prefix(datagram) {
            id = header.id.get();
            self.posed_as.insert((header.role, id), header);
        }
        let _ = self.sockets[usize::from(id) % 4].send_to(datagram, self.groups[role as usize - 1]);
        self.sent += 1;
        if self.paced && self.sent.is_multiple_of(32) {
            std::thread::sleep(Duration::from_millis(1)); // the pace, nothing that a result depends on
        }
    }

    /// Sends to one group, until whoever asks there whether the sender runs has got an answer and
    /// believes the packet.
    pub fn insist(&mut self, role: Role, datagram: &[u8]) {
        loop {
            self.send(role, datagram);
            std::thread::sleep(Duration::from_millis(30)); // more than a round trip
            if self.answer() == 0 {
                return;
            }
            std::thread::sleep(Duration::from_millis(5)); // the answers come to other sockets
        }
    }

    /// Answers everybody who asks whether somebody runs whom this sprayer has posed as. Returns how
    /// many asked.
    fn answer(&self) -> usize {
        let mut answers = 0;
        if !self.answers {
            return 0;
        }
        let mut bytes = [0; PACKET_MAX];
        for socket in &self.sockets {
            while let Ok((length, from)) = socket.recv_from(&mut bytes) {
                let Ok(packet) = Packet::parse(&bytes[..length]) else { continue };
                let Body::Hello(hello, ..) = packet.body else { continue };
                let Some((role, id)) = hello.asked().filter(|_| packet.has(flags::ASK)) else { continue };
                let Some(header) = self.posed_as.get(&(role as u8, id)) else { continue };
                let layout = Layout { packet: PACKET_MAX, cluster: header.cluster.get(), trailer: 0 };
                let me = ProcessId { role, id, incarnation: header.incarnation.get() };
                let mut answer = [0; 100];
                let length = encode(&mut answer, layout, me, Stamp::default(), hello, &[]);
                let _ = socket.send_to(&answer[..length], from);
                answers += 1;
            }
        }
        answers
    }

    /// Sends to all groups.
    pub fn send_all(&mut self, datagram: &[u8]) {
        for role in Role::GROUPS {
            self.send(role, datagram);
        }
    }

    /// The address that datagrams without a valid sender come from. Nobody listens there.
    pub fn address(&self) -> SocketAddr {
        self.sockets[0].local_addr().expect("it is bound")
    }
}

/// A damaged datagram, or an old one again.
pub fn damaged(random: &mut Random, samples: &[Vec<u8>]) -> Vec<u8> {
    let mut packet = samples[random.below(samples.len())].clone();
    match random.below(6) {
        0 => {
            let length = random.below(1600);
            random.bytes(length)
        }
        1 => {
            packet.truncate(random.below(packet.len()));
            packet
        }
        2 => {
            // A valid header before random bytes.
            packet.truncate(HEADER_LEN + random.below(40));
            let length = random.below(1400);
            packet.extend(random.bytes(length));
            packet
        }
        3 => {
            let other = &samples[random.below(samples.len())];
            packet.extend_from_slice(&other[..random.below(other.len())]);
            packet
        }
        _ => {
            for _ in 0..=random.below(4) {
                let at = random.below(packet.len());
                packet[at] ^= 1 << random.below(8);
            }
            packet
        }
    }
}

/// Whether these packets show that there is a leader.
pub fn leads(samples: &[Vec<u8>]) -> bool {
    let is_2a =
        |packet: &Vec<u8>| matches!(Packet::parse(packet), Ok(Packet { body: Body::Phase2a(..), .. }));
    samples.iter().any(is_2a)
}
