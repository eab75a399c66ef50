//! Link types: which header a frame has before IP.
//!
//! <https://www.tcpdump.org/linktypes.html>

use etherparse::EtherType;
use std::fmt;

/// The type of the frames in a capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkType(pub u32);

impl LinkType {
    pub(crate) const NULL: LinkType = LinkType(0);
    pub(crate) const ETHERNET: LinkType = LinkType(1);
    /// Raw IP. Some systems have their own numbers for it.
    pub(crate) const RAW_BSD: LinkType = LinkType(12);
    pub(crate) const RAW_OPENBSD: LinkType = LinkType(14);
    pub(crate) const RAW: LinkType = LinkType(101);
    pub(crate) const LOOP: LinkType = LinkType(108);
    pub(crate) const LINUX_COOKED: LinkType = LinkType(113);
    pub(crate) const IPV4: LinkType = LinkType(228);
    pub(crate) const IPV6: LinkType = LinkType(229);
    pub(crate) const LINUX_COOKED_2: LinkType = LinkType(276);

    /// The types that [`LinkType::network`] can read.
    pub(super) fn supported() -> impl Iterator<Item = LinkType> {
        (0..=LinkType::LINUX_COOKED_2.0).map(LinkType).filter(|link| link.is_supported())
    }

    pub(super) fn is_supported(self) -> bool {
        self.network(&[0; 20]).is_some()
    }

    /// The Ethernet type and the bytes behind the link header. `None` if the frame ends within the
    /// header, or the link type is unsupported.
    pub(super) fn network(self, frame: &[u8]) -> Option<(EtherType, &[u8])> {
        // The length of the header, and the offset of the Ethernet type in it.
        let (header, ether_type) = match self {
            LinkType::ETHERNET => (14, 12),
            LinkType::LINUX_COOKED => (16, 14),
            LinkType::LINUX_COOKED_2 => (20, 0),
            LinkType::NULL | LinkType::LOOP => {
                let (family, payload) = frame.split_first_chunk()?;
                return Some((family_type(*family), payload));
            }
            LinkType::RAW_BSD | LinkType::RAW_OPENBSD | LinkType::RAW | LinkType::IPV4 | LinkType::IPV6 => {
                return Some((version_type(*frame.first()?), frame));
            }
            _ => return None,
        };
        let (header, payload) = frame.split_at_checked(header)?;
        Some((EtherType(super::ByteOrder::Big.u16(header, ether_type)), payload))
    }
}

/// `Ethernet (1)`.
impl fmt::Display for LinkType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.0 {
            0 => "BSD loopback",
            1 => "Ethernet",
            6 => "Token Ring",
            9 => "PPP",
            10 => "FDDI",
            12 | 14 | 101 => "raw IP",
            105 => "Wi-Fi",
            108 => "OpenBSD loopback",
            113 => "Linux cooked v1",
            119 => "Wi-Fi with Prism header",
            127 => "Wi-Fi with radiotap header",
            147..=162 => "private use",
            187 | 201 => "Bluetooth HCI",
            189 | 220 | 249 => "USB",
            195 | 215 | 230 | 283 => "IEEE 802.15.4",
            227 => "CAN",
            228 => "raw IPv4",
            229 => "raw IPv6",
            239 => "Linux NFLOG",
            242 => "InfiniBand",
            247 => "IP over InfiniBand",
            251 => "Bluetooth LE",
            252 => "Wireshark upper PDU",
            253 => "Linux netlink",
            276 => "Linux cooked v2",
            number => return write!(f, "number {number}"),
        };
        write!(f, "{name} ({})", self.0)
    }
}

/// Stands for an address family other than IPv4 and IPv6.
const OTHER: EtherType = EtherType(0);

/// The family is in the byte order of the capturing host (type 0) or of the network (type 108). On
/// all systems 2 means IPv4. IPv6 is 24 on NetBSD and OpenBSD, 28 on FreeBSD, and 30 on macOS.
fn family_type(family: [u8; 4]) -> EtherType {
    match family {
        [2, 0, 0, 0] | [0, 0, 0, 2] => EtherType::IPV4,
        [24 | 28 | 30, 0, 0, 0] | [0, 0, 0, 24 | 28 | 30] => EtherType::IPV6,
        _ => OTHER,
    }
}

fn version_type(first: u8) -> EtherType {
    match first >> 4 {
        4 => EtherType::IPV4,
        6 => EtherType::IPV6,
        _ => OTHER,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_type_is_supported_when_its_frames_can_be_read() {
        for number in 0..1000 {
            let link = LinkType(number);
            assert_eq!(link.network(&[0x45; 100]).is_some(), LinkType::supported().any(|one| one == link));
            assert_eq!(link.network(&[]), None, "{link}");
        }
    }

    #[test]
    fn bsd_loopback_has_three_families_for_ipv6_in_both_byte_orders() {
        let ipv6 = [24, 28, 30].map(|family| (family, EtherType::IPV6));
        for (family, expected) in [(2_u32, EtherType::IPV4), (7, OTHER)].into_iter().chain(ipv6) {
            for header in [family.to_le_bytes(), family.to_be_bytes()] {
                for link in [LinkType::NULL, LinkType::LOOP] {
                    let ether_type = link.network(&header).map(|(ether_type, _)| ether_type);
                    assert_eq!(ether_type, Some(expected), "{link}, {header:?}");
                }
            }
        }
    }

    #[test]
    fn link_types_print_with_their_numbers() {
        assert_eq!(LinkType::ETHERNET.to_string(), "Ethernet (1)");
        assert_eq!(LinkType(127).to_string(), "Wi-Fi with radiotap header (127)");
        assert_eq!(LinkType(999).to_string(), "number 999");
    }
}
