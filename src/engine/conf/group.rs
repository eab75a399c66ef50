//! How the listeners of a group are reached: by multicast, or each by itself.

use super::value::{excerpt, port};
use std::fmt;
use std::net::{IpAddr, SocketAddr};

/// The group of a role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Group {
    /// One packet reaches all.
    Multicast(SocketAddr),
    /// Every listener gets a packet of its own.
    Unicast(UnicastGroup),
}

/// The processes of a role, in a network without multicast.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnicastGroup {
    /// The port of those that are not listed, such as learners; 0: any.
    pub port: u16,
    /// Where to find proposers and acceptors. All others announce themselves to them.
    pub members: Vec<Member>,
}

/// A process that the others find in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: u16,
    /// An address, or a name that the system looks up.
    pub host: String,
    pub port: u16,
}

impl Group {
    /// The address of a multicast group.
    pub fn multicast(&self) -> Option<SocketAddr> {
        match self {
            Group::Multicast(group) => Some(*group),
            Group::Unicast(_) => None,
        }
    }

    /// The processes that the configuration lists; none of a multicast group.
    pub fn members(&self) -> &[Member] {
        match self {
            Group::Multicast(_) => &[],
            Group::Unicast(group) => &group.members,
        }
    }

    /// The port of processes that are not listed.
    pub fn port(&self) -> u16 {
        match self {
            Group::Multicast(group) => group.port(),
            Group::Unicast(group) => group.port,
        }
    }

    /// Whether its packets may need the longer headers of IPv6.
    pub(super) fn may_be_ipv6(&self) -> bool {
        match self {
            Group::Multicast(group) => group.is_ipv6(),
            Group::Unicast(group) => {
                group.members.iter().any(|member| !matches!(member.ip(), Some(IpAddr::V4(_))))
            }
        }
    }
}

/// The address of a multicast group, or `unicast`.
impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Group::Multicast(group) => write!(f, "{group}"),
            Group::Unicast(_) => f.write_str("unicast"),
        }
    }
}

impl Member {
    /// The address, if the file has that and no name.
    pub fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// Reads `ID=HOST:PORT`. An error says what is wrong, and what to write.
    pub(super) fn read(word: &str) -> Result<Member, String> {
        let what = excerpt(word);
        let todo = "write ID=HOST:PORT for each";
        let Some((id, at)) = word.split_once('=') else {
            return Err(format!("{what} names no process and its address; {todo}"));
        };
        let is_number = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_digit());
        let id = id.parse().ok().filter(|_| is_number);
        let Some(id) = id else {
            return Err(format!("{what} does not begin with an id from 0 to 65535; {todo}"));
        };
        let Some((host, number)) = at.rsplit_once(':') else {
            return Err(format!("{what} has no port; {todo}"));
        };
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = bare.unwrap_or(host);
        let address: Option<IpAddr> = host.parse().ok();
        let is_named = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        let looks_like_address = host.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        match address {
            Some(IpAddr::V6(_)) if bare.is_none() => {
                return Err(format!(
                    "{what} has an IPv6 address without brackets; write {id}=[{host}]:{number}"
                ));
            }
            Some(ip) if ip.is_multicast() || ip.is_unspecified() => {
                return Err(format!("{ip} is not the address of one host; {todo}"));
            }
            Some(_) => {}
            None if host.len() > 253 => {
                return Err(format!(
                    "{} is longer than the 253 characters that a name may have; {todo}",
                    excerpt(host)
                ));
            }
            None if host.is_empty()
                || looks_like_address
                || bare.is_some()
                || !host.bytes().all(is_named) =>
            {
                return Err(format!(
                    "{} is neither an address nor the name of a host; {todo}",
                    excerpt(host)
                ));
            }
            None => {}
        }
        Ok(Member { id, host: host.to_ascii_lowercase(), port: port(number)? })
    }
}

/// `1=10.0.0.1:7000`
impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Member { id, host, port } = self;
        if host.contains(':') { write!(f, "{id}=[{host}]:{port}") } else { write!(f, "{id}={host}:{port}") }
    }
}
