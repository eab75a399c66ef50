//! Finds the user of this host who has opened a connection on loopback.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

/// The other end of a connection. Every request has it as an extension.
#[derive(Clone)]
pub struct Caller {
    pub address: SocketAddr,
    gateway: SocketAddr,
    user: Arc<OnceLock<Option<u32>>>,
}

impl Caller {
    pub fn new(address: SocketAddr, gateway: SocketAddr) -> Caller {
        Caller { address, gateway, user: Arc::default() }
    }

    /// The owner of the caller's socket, or `None` if the kernel names nobody. Only the first call asks it.
    pub fn user(&self) -> Option<u32> {
        *self.user.get_or_init(|| {
            #[cfg(target_os = "linux")]
            if let Some(user) = self.ask_kernel() {
                return Some(user);
            }
            self.search_tables()
        })
    }

    /// Looks the socket up with sock_diag(7), which takes constant time.
    #[cfg(target_os = "linux")]
    fn ask_kernel(&self) -> Option<u32> {
        use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
        const SOCK_DIAG_BY_FAMILY: [u8; 2] = 20u16.to_ne_bytes();
        const NLM_F_REQUEST: [u8; 2] = 1u16.to_ne_bytes();
        const IPPROTO_TCP: u8 = 6;

        let padded = |address: SocketAddr| match address.ip() {
            IpAddr::V4(ip) => [ip.octets(), [0; 4], [0; 4], [0; 4]].concat(),
            IpAddr::V6(ip) => ip.octets().into(),
        };
        let family = if self.address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let ports = [self.address.port().to_be_bytes(), self.gateway.port().to_be_bytes()].concat();
        let (any_state, any_interface, any_cookie) = ([0xff; 4], [0; 4], [0xff; 8]);
        // This is a `nlmsghdr`, followed by an `inet_diag_req_v2`.
        let request = [
            &72u32.to_ne_bytes()[..],
            &SOCK_DIAG_BY_FAMILY,
            &NLM_F_REQUEST,
            &[0; 8],
            &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
            &any_state,
            &ports,
            &padded(self.address),
            &padded(self.gateway),
            &any_interface,
            &any_cookie,
        ];
        let protocol = Some(netlink::SOCK_DIAG);
        let socket =
            net::socket_with(AddressFamily::NETLINK, SocketType::DGRAM, SocketFlags::CLOEXEC, protocol)
                .ok()?;
        net::send(&socket, &request.concat(), SendFlags::empty()).ok()?;
        let mut answer = [0; 512];
        net::recv(&socket, &mut answer[..], RecvFlags::DONTWAIT).ok()?;
        // The answer is a `nlmsghdr`, followed by an `inet_diag_msg`. It may describe a listener instead.
        let is_match = answer[4..6] == SOCK_DIAG_BY_FAMILY && answer[20..24] == ports;
        let [user, inode] = [80, 84].map(|at| answer[at..].first_chunk().copied().map(u32::from_ne_bytes));
        // A socket that its program has closed has no inode, and the kernel then names root.
        user.filter(|_| is_match && inode != Some(0))
    }

    /// Searches the tables of all sockets, because some kernels and sandboxes lack sock_diag(7).
    fn search_tables(&self) -> Option<u32> {
        let ends = [self.address, self.gateway].map(|end| Some((end.ip().to_canonical(), end.port())));
        let owner = |line: &str| match line.split_whitespace().take(10).collect::<Vec<_>>()[..] {
            [_, from, to, _, _, _, _, user, _, inode]
                if inode != "0" && [from, to].map(parse_end) == ends =>
            {
                user.parse().ok()
            }
            _ => None,
        };
        let tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
        tables.into_iter().find_map(|table| fs::read_to_string(table).ok()?.lines().find_map(owner))
    }
}

/// Parses an address and a port such as `0100007F:1BA8`. Each word of the address has the host's byte order.
fn parse_end(text: &str) -> Option<(IpAddr, u16)> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = hex::decode(address).ok()?;
    bytes.as_chunks_mut().0.iter_mut().for_each(|word| *word = u32::from_be_bytes(*word).to_ne_bytes());
    let short = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
    let ip = short.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok()?;
    Some((ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn only_an_open_socket_has_a_user() {
        let me = Some(rustix::process::geteuid().as_raw());
        // Java reaches an IPv4 address through a socket of IPv6. A host may lack IPv6.
        for (own, dialled) in [("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("127.0.0.1", "::ffff:127.0.0.1")]
        {
            if dialled.contains(':') && TcpListener::bind("[::1]:0").is_err() {
                continue;
            }
            let listener = TcpListener::bind((own, 0)).unwrap();
            let gateway = listener.local_addr().unwrap();
            let client = TcpStream::connect((dialled, gateway.port())).unwrap();
            let (_connection, address) = listener.accept().unwrap();
            let caller = Caller::new(address, gateway);
            assert_eq!([caller.user(), caller.search_tables()], [me; 2], "{dialled}");
            assert!([me, None].contains(&caller.ask_kernel()), "{dialled}");
            drop(client);
            assert_eq!(Caller::new(address, gateway).user(), None, "{dialled}");
        }
    }
}
