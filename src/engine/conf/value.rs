//! Turns a word into a value, and back.
//!
//! An error reads `what is wrong; what to write`. The caller adds an example of the key.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use super::InterfaceSelector;
use crate::trace::SNAP_MIN;
use paxos_core::limits::{STORE_MAX, TRACE_BLOCK_MIN};

/// How many characters of a word a message repeats.
const EXCERPT_MAX: usize = 40;

/// Linux's `IFNAMSIZ` without the zero byte at the end.
const INTERFACE_NAME_MAX: usize = 15;

/// Units of time in microseconds, the largest first.
const TIME_UNITS: [(&str, u64); 4] = [("m", 60_000_000), ("s", 1_000_000), ("ms", 1000), ("us", 1)];

/// Units of size in bytes. Sizes are printed in the last two.
const SIZE_UNITS: [(&str, usize); 5] =
    [("k", 1000), ("M", 1_000_000), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];

/// The beginning of a word for a message. Characters that a terminal would hide or obey are
/// escaped.
pub(super) fn excerpt(word: &str) -> String {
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
pub(super) fn group_address(word: &str) -> Result<IpAddr, String> {
    let address = ip(word).map_err(|what| format!("{what}; write the group's address, or `unicast`"))?;
    let groups = match address {
        _ if address.is_multicast() => return Ok(address),
        IpAddr::V4(_) => "from 224.0.0.0 to 239.255.255.255",
        IpAddr::V6(_) => "that begins with ff",
    };
    Err(format!("{address} is not a multicast group; write an address {groups}, or `unicast`"))
}

pub(super) fn port(word: &str) -> Result<u16, String> {
    whole(word, 1..=u16::MAX)
        .ok_or_else(|| format!("{} is not a port; write a number from 1 to 65535", excerpt(word)))
}

pub(super) fn acceptor_id(word: &str) -> Result<u16, String> {
    let todo = "write numbers from 0 to 65535, a space between two";
    whole(word, 0..=u16::MAX).ok_or_else(|| format!("{} is not an acceptor's id; {todo}", excerpt(word)))
}

pub(super) fn interface(word: &str) -> Result<InterfaceSelector, String> {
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

/// The value of `ttl`, in hops.
pub(super) fn ttl(word: &str) -> Result<u8, String> {
    whole(word, 1..=u8::MAX)
        .ok_or_else(|| format!("{} is not a ttl; write a number of hops from 1 to 255", excerpt(word)))
}

/// The value of `mtu`, in bytes. Below 1280 a full page of votes would not fit a packet; 9216 is the
/// usual jumbo frame.
pub(super) fn mtu(word: &str) -> Result<u16, String> {
    whole(word, 1280..=9216)
        .ok_or_else(|| format!("{} is not an mtu; write a number of bytes from 1280 to 9216", excerpt(word)))
}

pub fn heartbeat(word: &str) -> Result<Duration, String> {
    duration(word, Duration::from_millis(1)..=Duration::from_secs(600))
}

pub fn suspect(word: &str) -> Result<Duration, String> {
    duration(word, Duration::from_millis(1)..=Duration::from_secs(3600))
}

/// The value of `rate`, in values per second.
pub fn rate(word: &str) -> Result<Option<u32>, String> {
    if word == "none" {
        return Ok(None);
    }
    let todo = "write values per second from 1 to 4294967295, or `none`";
    whole(word, 1..=u32::MAX).map(Some).ok_or_else(|| format!("{} is not a rate; {todo}", excerpt(word)))
}

pub(super) fn status(word: &str) -> Result<Option<Duration>, String> {
    if word == "off" {
        return Ok(None);
    }
    wait(word).map(Some).map_err(|what| format!("{what}, or `off`"))
}

/// A period of `status`, or how long a tool listens. A period of 10 ms still costs a process little.
pub fn wait(word: &str) -> Result<Duration, String> {
    duration(word, Duration::from_millis(10)..=Duration::from_secs(3600))
}

/// The value of `buffer`, in bytes. 64 KiB have room for one full GSO send, 65,507 bytes.
pub(super) fn buffer(word: &str) -> Result<usize, String> {
    size(word, 1 << 16..=1 << 30, "64KiB to 1024MiB")
}

/// The value of `reserve`, in bytes. A volatile acceptor can fill the memory of a large host.
pub fn reserve(word: &str) -> Result<usize, String> {
    size(word, 0..=STORE_MAX, "0 to 65536MiB")
}

/// The value of `keep`, in bytes; [`u64::MAX`] for everything. Processes that were away for a moment
/// must find what they missed in the least that is kept.
pub(super) fn keep(word: &str) -> Result<u64, String> {
    if word == "all" {
        return Ok(u64::MAX);
    }
    let bytes = size(word, 16 << 20..=1 << 46, "16MiB to 65536GiB");
    bytes.map(|bytes| bytes as u64).map_err(|what| format!("{what}, or `all`"))
}

/// The value of `cache`, in bytes.
pub(super) fn cache(word: &str) -> Result<usize, String> {
    size(word, 1 << 20..=STORE_MAX / 2, "1MiB to 32GiB")
}

/// The size of a trace, both files together, in bytes. Each file needs room for four blocks.
pub fn trace_size(word: &str) -> Result<usize, String> {
    size(word, 8 * TRACE_BLOCK_MIN..=1 << 40, "1MiB to 1048576MiB")
}

/// The part of each packet in a trace that is enough for its headers, and for who votes for what,
/// in bytes.
pub const TRACE_SNAP: usize = 96;

/// How many bytes of each packet a trace keeps; 0 for all.
pub fn trace_snap(word: &str) -> Result<usize, String> {
    match word.parse() {
        Ok(bytes) if bytes == 0 || (SNAP_MIN..=65_535).contains(&bytes) => Ok(bytes),
        _ => Err(format!("write a number of bytes from {SNAP_MIN} to 65535, or 0 for whole packets")),
    }
}

/// A size within these bounds. `from_to` is their text.
fn size(word: &str, bounds: RangeInclusive<usize>, from_to: &str) -> Result<usize, String> {
    let todo = format!("write a size from {from_to}, in bytes or with k, M, KiB, MiB or GiB behind it");
    let (number, unit) = split_unit(word);
    let scale = match unit {
        "" => Some(1),
        _ => SIZE_UNITS.iter().find(|(name, _)| *name == unit).map(|(_, scale)| *scale),
    };
    let bytes = scale.and_then(|scale| Some(whole(number, 0..=usize::MAX)?.saturating_mul(scale)));
    match bytes {
        Some(bytes) if bounds.contains(&bytes) => Ok(bytes),
        Some(_) => Err(format!("{} is out of range; {todo}", excerpt(word))),
        None => Err(format!("{} is not a size; {todo}", excerpt(word))),
    }
}

/// The value of `data`: a directory. In its name `%i` stands for the acceptor's id.
pub(super) fn data(word: &str) -> Result<Option<String>, String> {
    if word == "none" {
        return Ok(None);
    }
    literal_path(word)?;
    match word.replace("%i", "").split_once('%') {
        None => Ok(Some(word.to_string())),
        Some((_, after)) => {
            let what = excerpt(&after.chars().take(1).collect::<String>());
            Err(format!("%{what} stands for nothing; write `%i` for the acceptor's id, or no %"))
        }
    }
}

/// The value of `key`: a file.
pub(super) fn key(word: &str) -> Result<Option<String>, String> {
    literal_path(word)?;
    Ok(Some(word).filter(|word| *word != "none").map(Into::into))
}

/// Refuses a path that only a shell would expand. The system would look for a directory called `~`
/// or `$HOME`.
///
/// # Errors
/// What is wrong with the word, and the full path if it is known.
pub fn literal_path(word: &str) -> Result<(), String> {
    let home = std::env::var("HOME").ok().filter(|home| home.starts_with('/'));
    let home = home.as_deref().unwrap_or("/home/NAME").trim_end_matches('/');
    let (name, rest) = word.split_at(word.find('/').unwrap_or(word.len()));
    let full = match name {
        "~" | "$HOME" | "${HOME}" => format!("the full path, `{}`", excerpt(&format!("{home}{rest}"))),
        _ if name.starts_with(['~', '$']) => "the full path".to_string(),
        _ => return Ok(()),
    };
    Err(format!("{} is not expanded here, as a shell would do; write {full}", excerpt(name)))
}

pub(super) fn encrypt(word: &str) -> Result<bool, String> {
    match word {
        "yes" => Ok(true),
        "no" => Ok(false),
        _ => Err(format!("{} is neither yes nor no; write one of them", excerpt(word))),
    }
}

/// A duration as the file writes it, in the largest unit that leaves no fraction.
pub fn duration_text(duration: Duration) -> String {
    let micros = duration.as_micros();
    let exact = TIME_UNITS.iter().find(|(_, scale)| micros.is_multiple_of(u128::from(*scale)));
    let (unit, scale) = exact.unwrap_or(&("us", 1));
    format!("{}{unit}", micros / u128::from(*scale))
}

/// A size as the file writes it, in the largest of MiB, KiB and bytes that leaves no fraction.
pub fn size_text(bytes: usize) -> String {
    match SIZE_UNITS[2..].iter().find(|(_, scale)| bytes > 0 && bytes.is_multiple_of(*scale)) {
        Some((unit, scale)) => format!("{}{unit}", bytes / scale),
        None => bytes.to_string(),
    }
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
fn whole<T: FromStr + PartialOrd>(word: &str, range: RangeInclusive<T>) -> Option<T> {
    let digits = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
    digits.then(|| word.parse().ok()).flatten().filter(|value| range.contains(value))
}

/// The number at the start of a word, and what follows it.
fn split_unit(word: &str) -> (&str, &str) {
    let end = word.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(word.len());
    word.split_at(end)
}

fn duration(word: &str, range: RangeInclusive<Duration>) -> Result<Duration, String> {
    let what = excerpt(word);
    let (number, unit) = split_unit(word);
    if unit.is_empty() && !number.is_empty() {
        return Err(format!("{what} has no unit; write us, ms, s or m behind the number"));
    }
    let scale = TIME_UNITS.iter().find(|(name, _)| *name == unit).map(|(_, scale)| *scale);
    let Some((micros, exact)) = scale.and_then(|scale| micros(number, scale)) else {
        return Err(format!("{what} is not a duration; write a number and us, ms, s or m"));
    };
    let value = Duration::from_micros(micros);
    if !range.contains(&value) {
        let (least, most) = (duration_text(*range.start()), duration_text(*range.end()));
        return Err(format!("{what} is out of range; write a duration from {least} to {most}"));
    }
    match exact {
        true => Ok(value),
        false => Err(format!("{what} is finer than a microsecond; write fewer digits")),
    }
}

/// `number` units of `scale` microseconds, rounded down, and whether that is exact. `None` if it is
/// not a decimal number. A number that is too large becomes the largest one, which no range
/// contains.
fn micros(number: &str, scale: u64) -> Option<(u64, bool)> {
    let (integer, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !digits(integer) || !digits(fraction) {
        return None;
    }
    let fraction = fraction.trim_end_matches('0');
    // With more than eight digits, no unit is a whole number of microseconds.
    let (digits, more) = fraction.split_at(fraction.len().min(8));
    let (part, divisor) = (digits.parse::<u64>().unwrap_or(0) * scale, 10_u64.pow(digits.len() as u32));
    let whole = integer.parse::<u64>().unwrap_or(u64::MAX).saturating_mul(scale);
    Some((whole.saturating_add(part / divisor), more.is_empty() && part.is_multiple_of(divisor)))
}
