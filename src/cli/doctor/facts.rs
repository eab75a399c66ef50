//! Facts about this host: [`super::host`] reads them from the system, and [`super::judge`] judges
//! them.

use paxos_engine::conf::Conf;
use paxos_engine::net::batch::SendMode;
use std::net::{IpAddr, SocketAddr};

/// Everything that a doctor knows about its own host at the end.
#[derive(Clone, Debug)]
pub struct Facts {
    pub conf: Conf,
    pub host: String,
    pub link: HostLink,
    pub receive: Buffer,
    pub send: Buffer,
    /// How packets were sent, after the engine's fallbacks.
    pub sending: SendMode,
    /// Whether the kernel delivers runs of packets as one.
    pub gro: bool,
    /// Whether the cipher can use the processor's AES instructions.
    pub has_fast_cipher: bool,
    /// Runs that arrived as one datagram.
    pub coalesced: u64,
    /// Effective `net.ipv4.conf.*.rp_filter` of the interface: 0 off, 1 strict, 2 loose.
    pub reverse_path: Option<u8>,
    /// Packets that this filter dropped meanwhile, on all interfaces.
    pub reverse_path_drops: Option<u64>,
    /// Packets that the doctor's receive buffers dropped.
    pub drops: u32,
    pub unsent: Vec<Unsent>,
    pub bridge: Option<Bridge>,
    pub querier: Querier,
    /// Each change of the host's clock meanwhile, nanoseconds; negative when it was set back.
    pub steps: Vec<i64>,
    /// Length of the examination.
    pub seconds: f64,
    /// Hosts that should run the doctor, if the user said so.
    pub expected: Option<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostLink {
    pub name: String,
    pub index: u32,
    pub address: IpAddr,
    pub mask: Option<IpAddr>,
    pub loopback: bool,
    /// Longest IP packet, bytes.
    pub mtu: Option<u32>,
    /// Its other addresses of the same family.
    pub more: Vec<IpAddr>,
    /// All interfaces that reach other hosts, with their addresses.
    pub choices: Vec<(String, IpAddr)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Buffer {
    /// Requested bytes.
    pub asked: usize,
    /// Granted bytes. The kernel shows twice as many, to include the overhead of packets.
    pub got: usize,
    /// The sysctl that limits the size, and its value.
    pub sysctl: &'static str,
    pub most: Option<u64>,
}

/// Packets that the kernel refused to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsent {
    pub to: SocketAddr,
    pub error: String,
    /// The error number of the system.
    pub code: Option<i32>,
    pub packets: u64,
}

/// The bridge that the interface is, or that it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bridge {
    pub name: String,
    pub snooping: bool,
    pub querier: bool,
}

/// Whether an IGMP querier is on the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Querier {
    /// Loopback needs none.
    NotNeeded,
    /// Only root can find out.
    NotAllowed,
    /// The system does not let the doctor look, or the groups are of IPv6, which has MLD instead.
    NotLooked,
    /// The host's own firewall drops IGMP.
    Filtered,
    /// The querier at this address asked or answered.
    Heard(IpAddr),
    /// None answered.
    Silent,
}

impl HostLink {
    /// Whether an address is in the network of the interface.
    pub fn is_near(&self, address: IpAddr) -> bool {
        match (self.mask, self.address, address) {
            (Some(IpAddr::V4(mask)), IpAddr::V4(own), IpAddr::V4(other)) => own & mask == other & mask,
            (Some(IpAddr::V6(mask)), IpAddr::V6(own), IpAddr::V6(other)) => own & mask == other & mask,
            _ => true,
        }
    }

    /// Length of the network prefix, bits.
    pub fn prefix(&self) -> u32 {
        match self.mask {
            Some(IpAddr::V4(mask)) => mask.to_bits().leading_ones(),
            Some(IpAddr::V6(mask)) => mask.to_bits().leading_ones(),
            None if self.address.is_ipv6() => 128,
            None => 32,
        }
    }
}
