//! The syntax of `paxos.conf`: its lines and words, and the values that say where packets travel.
//!
//! An error reads `what is wrong; what to write`.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::ops::RangeInclusive;
use std::str::FromStr;

/// How many characters of a word a message repeats.
const EXCERPT_MAX: usize = 40;

/// Linux's `IFNAMSIZ` without the zero byte at the end.
const INTERFACE_NAME_MAX: usize = 15;

/// The words of each line of a [decoded](super::text::decode) text, without comments.
pub fn lines(text: &str) -> impl Iterator<Item = Vec<Word<'_>>> {
    (1..).zip(text.lines()).map(|(line, text)| words(line, text))
}

/// A place in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct At {
    /// From 1.
    pub line: usize,
    /// From 1, in characters.
    pub column: usize,
}

/// A key or a value.
#[derive(Clone, Copy, Debug)]
pub struct Word<'a> {
    /// It has no whitespace.
    pub text: &'a str,
    /// Where it begins.
    pub at: At,
}

impl Word<'_> {
    /// The place behind it, where a missing word would be.
    pub fn end(&self) -> At {
        At { column: self.at.column + self.text.chars().count(), ..self.at }
    }
}

/// The words of a line up to its comment.
fn words(line: usize, text: &str) -> Vec<Word<'_>> {
    let text = text.split('#').next().unwrap_or(text);
    let mut words = Vec::new();
    let mut start: Option<(usize, At)> = None;
    // A space behind the last character ends the last word like any other.
    let characters = text.char_indices().chain([(text.len(), ' ')]);
    for (column, (offset, character)) in (1..).zip(characters) {
        match start {
            None if !character.is_whitespace() => start = Some((offset, At { line, column })),
            Some((from, at)) if character.is_whitespace() => {
                words.push(Word { text: &text[from..offset], at });
                start = None;
            }
            _ => {}
        }
    }
    words
}

/// Selects the network interface of every socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InterfaceSelector {
    /// Loopback: nothing leaves this host. This is the default, and `interface loopback` says it,
    /// too.
    Loopback,
    /// By name, for example `eth0`. It has 1 to 15 bytes, and perhaps does not exist.
    Named(String),
    /// By one of its addresses, which perhaps does not exist. Never a group, 0.0.0.0 or
    /// 255.255.255.255.
    Address(IpAddr),
}

/// The value of an `interface` line.
impl fmt::Display for InterfaceSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            InterfaceSelector::Loopback => f.write_str("loopback"),
            InterfaceSelector::Named(name) => f.write_str(name),
            InterfaceSelector::Address(address) => write!(f, "{address}"),
        }
    }
}

/// The beginning of a word for a message. Characters that a terminal would hide or obey are
/// escaped.
pub fn excerpt(word: &str) -> String {
    let mut text = String::new();
    for c in word.chars().take(EXCERPT_MAX) {
        match c {
            '\'' | '"' | '\\' => text.push(c),
            _ => text.extend(c.escape_debug()),
        }
    }
    if word.chars().nth(EXCERPT_MAX).is_some() {
        text.push('…');
    }
    text
}

/// The address of a multicast group.
pub fn group_address(word: &str) -> Result<IpAddr, String> {
    let address = ip(word).map_err(|what| format!("{what}; write the group's address, or `unicast`"))?;
    let groups = match address {
        _ if address.is_multicast() => return Ok(address),
        IpAddr::V4(_) => "from 224.0.0.0 to 239.255.255.255",
        IpAddr::V6(_) => "that begins with ff",
    };
    Err(format!("{address} is not a multicast group; write an address {groups}, or `unicast`"))
}

/// A UDP port.
pub fn port(word: &str) -> Result<u16, String> {
    whole(word, 1..=u16::MAX)
        .ok_or_else(|| format!("{} is not a port; write a number from 1 to 65535", excerpt(word)))
}

/// The value of `interface`.
pub fn interface(word: &str) -> Result<InterfaceSelector, String> {
    let todo = "write the name of an interface or its own address";
    if word == "loopback" {
        return Ok(InterfaceSelector::Loopback);
    }
    if is_ipv6(word) || word.chars().all(|c| c.is_ascii_digit() || c == '.') {
        let address = ip(word).map_err(|what| format!("{what}; {todo}"))?;
        return match address {
            _ if address.is_multicast() => Err(format!("{address} is a multicast group; {todo}")),
            _ if address.is_unspecified() || address == IpAddr::V4(Ipv4Addr::BROADCAST) => {
                Err(format!("{address} is no interface's own address; {todo}"))
            }
            _ => Ok(InterfaceSelector::Address(address)),
        };
    }
    let printable = excerpt(word) == word;
    if word.len() > INTERFACE_NAME_MAX || word.contains(['/', ':']) || !printable {
        return Err(format!("{} cannot be the name of an interface; {todo}", excerpt(word)));
    }
    Ok(InterfaceSelector::Named(word.to_string()))
}

/// An IP address, or what is wrong with the word.
fn ip(word: &str) -> Result<IpAddr, String> {
    word.parse().map_err(|_| match is_ipv6(word) {
        true => format!("{} has more than an IPv6 address", excerpt(word)),
        false => format!("{} is not an IP address", excerpt(word)),
    })
}

/// Whether the word is an IPv6 address in any form: `::1`, `[::1]`, `[::1]:7000`, `fe80::1%eth0`.
fn is_ipv6(word: &str) -> bool {
    let bare = word.trim_start_matches('[').trim_end_matches(']');
    let zoneless = bare.split('%').next().unwrap_or(bare);
    Ipv6Addr::from_str(zoneless).is_ok() || SocketAddrV6::from_str(word).is_ok()
}

/// A whole number in decimal, without a sign, within `range`.
pub fn whole<T: FromStr + PartialOrd>(word: &str, range: RangeInclusive<T>) -> Option<T> {
    let digits = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
    digits.then(|| word.parse().ok()).flatten().filter(|value| range.contains(value))
}
