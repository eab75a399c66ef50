//! Reads the pcapng format, which consists of blocks with a type and a length.
//!
//! A section states its byte order. Then follow its interfaces, with their link types and clocks.
//! Packets refer to the interfaces by number.
//!
//! <https://www.ietf.org/archive/id/draft-ietf-opsawg-pcapng-02.html>

use super::input::RecordReader;
use super::{ByteOrder, CaptureError, CaptureGaps, LinkType, Note, RECORD_MAX, Record};
use std::io::Read;
use std::sync::Arc;
use wire::pcapng::{
    APPLICATION, BYTE_ORDER, Direction, ENHANCED_PACKET, INTERFACE, SECTION, STATISTICS, option,
};

/// How many interfaces a section may describe. This bounds the memory they take.
pub const INTERFACES_MAX: usize = 1 << 16;

/// The option of an interface with the offset of its times.
const OFFSET: u16 = 14;
const OBSOLETE_PACKET: u32 = 2;
const SIMPLE_PACKET: u32 = 3;
/// Bytes before the content of a block (type and length) and behind it (the length again).
const FRONT: usize = 8;
const BACK: usize = 4;

/// How many bytes of a name and of a comment are kept.
const NAME_MAX: usize = 32;
const COMMENT_MAX: usize = 1000;

/// A pcapng file.
#[derive(Default)]
pub struct PcapNg {
    order: ByteOrder,
    /// The interfaces of the current section.
    interfaces: Vec<CapturedInterface>,
    /// The time of the latest packet, ns. Simple packets have none of their own.
    time_ns: i64,
    /// Whether the current section is the trace of a process.
    of_process: bool,
    /// Comments on statistics since the last packet. The next packet gets them.
    remark: Option<String>,
    pub gaps: CaptureGaps,
}

impl PcapNg {
    /// The next frame, or `None` at the end of the file.
    pub fn next<'a>(
        &mut self,
        input: &'a mut RecordReader<impl Read>,
    ) -> Result<Option<Record<'a>>, CaptureError> {
        while input.begin_record()? {
            let at = input.record_at();
            let damaged = |what| CaptureError::Damaged { at, what };
            let front = input.peek_whole(FRONT + BACK)?;
            if self.order.u32(front, 0) == SECTION {
                self.order =
                    byte_order(front).ok_or_else(|| damaged("a section without a byte order".into()))?;
            }
            let (kind, length) = (self.order.u32(front, 0), self.order.u32(front, 4) as usize);
            if length < FRONT + BACK || length % 4 != 0 {
                return Err(damaged(format!("a block of {length} bytes")));
            }
            match kind {
                SECTION => self.begin_section(self.block(input, length)?).map_err(damaged)?,
                INTERFACE => {
                    let interface =
                        CapturedInterface::read(self.order, self.block(input, length)?).map_err(damaged)?;
                    if self.interfaces.len() == INTERFACES_MAX {
                        return Err(damaged(format!(
                            "one more interface than the {INTERFACES_MAX} of a section that are read"
                        )));
                    }
                    self.interfaces.push(interface);
                }
                ENHANCED_PACKET | OBSOLETE_PACKET | SIMPLE_PACKET => {
                    let block = self.block(input, length)?;
                    return self.packet(kind, block).map(Some).map_err(damaged);
                }
                STATISTICS if length <= RECORD_MAX => self.read_statistics(self.block(input, length)?),
                // Other blocks, for example of names or keys, have any length.
                _ if length > RECORD_MAX => input.skip(length)?,
                _ => drop(self.block(input, length)?),
            }
        }
        Ok(None)
    }

    /// Takes a whole block and returns its content.
    fn block<'a>(
        &self,
        input: &'a mut RecordReader<impl Read>,
        length: usize,
    ) -> Result<&'a [u8], CaptureError> {
        let at = input.record_at();
        let damaged = |what| CaptureError::Damaged { at, what };
        if length > RECORD_MAX {
            return Err(damaged(super::too_long("a block", length)));
        }
        let block = input.take(length)?;
        let (content, back) = block.split_at(length - BACK);
        match self.order.u32(back, 0) as usize {
            again if again == length => Ok(&content[FRONT..]),
            again => Err(damaged(format!("a block of {length} bytes that ends as one of {again}"))),
        }
    }

    fn begin_section(&mut self, content: &[u8]) -> Result<(), String> {
        demand(content, 16, "section")?;
        let (major, minor) = (self.order.u16(content, 4), self.order.u16(content, 6));
        if major != 1 {
            return Err(format!("pcapng of version {major}.{minor}, not 1"));
        }
        self.interfaces.clear();
        let application = first_option(self.order, &content[16..], option::APPLICATION);
        self.of_process = application.is_some_and(|name| name.starts_with(APPLICATION.as_bytes()));
        Ok(())
    }

    fn read_statistics(&mut self, content: &[u8]) {
        let (order, Some(rest)) = (self.order, content.get(12..)) else { return };
        if let Some(comment) = first_option(order, rest, option::COMMENT).map(|text| lossy(text, COMMENT_MAX))
        {
            self.gaps = self.gaps + CaptureGaps::from_comment(&comment);
            join(&mut self.remark, comment);
        }
        if !self.of_process
            && let Some(interface) = self.interfaces.get_mut(order.u32(content, 0) as usize)
            && let Some(value) = first_option(order, rest, option::DROPPED).filter(|value| value.len() == 8)
        {
            let new = (order.i64(value, 0) as u64).saturating_sub(interface.dropped);
            interface.dropped += new;
            self.gaps.dropped = self.gaps.dropped.saturating_add(new);
        }
    }

    fn packet<'a>(&mut self, kind: u32, content: &'a [u8]) -> Result<Record<'a>, String> {
        let order = self.order;
        let header = if kind == SIMPLE_PACKET { 4 } else { 20 };
        demand(content, header, "packet")?;
        let (fields, rest) = content.split_at(header);
        let number = match kind {
            ENHANCED_PACKET => order.u32(fields, 0) as usize,
            OBSOLETE_PACKET => order.u16(fields, 0).into(),
            _ => 0,
        };
        let described = self.interfaces.len();
        let interface = self
            .interfaces
            .get(number)
            .ok_or_else(|| format!("a packet of interface {number} where {described} are described"))?;
        let (length, original) = if kind == SIMPLE_PACKET {
            let original = order.u32(fields, 0) as usize;
            (original.min(interface.snap_length).min(rest.len()), original)
        } else {
            let ticks = u64::from(order.u32(fields, 4)) << 32 | u64::from(order.u32(fields, 8));
            self.time_ns = interface.clock.time_ns(ticks);
            (order.u32(fields, 12) as usize, order.u32(fields, 16) as usize)
        };
        let bytes = rest
            .get(..length)
            .ok_or_else(|| format!("{length} bytes of frame in a block with {}", rest.len()))?;
        let missing = original.saturating_sub(length);
        let mut note = Note { comment: self.remark.take(), ..Note::default() };
        if self.of_process {
            note.process.clone_from(&interface.name);
        }
        if kind == ENHANCED_PACKET {
            let after = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
            for (code, value) in options(order, after) {
                match code {
                    option::COMMENT => join(&mut note.comment, lossy(value, COMMENT_MAX)),
                    option::FLAGS if value.len() == 4 => note.direction = direction(order.u32(value, 0)),
                    _ => {}
                }
            }
        }
        Ok(Record { time_ns: self.time_ns, link: interface.link, bytes, missing, note })
    }
}

/// The byte order of a section that begins with these bytes.
fn byte_order(front: &[u8]) -> Option<ByteOrder> {
    [ByteOrder::Little, ByteOrder::Big].into_iter().find(|order| order.u32(front, FRONT) == BYTE_ORDER)
}

/// The options at the end of a block, up to the first invalid one.
fn options(order: ByteOrder, mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        if rest.len() < 4 {
            return None;
        }
        let (code, length) = (order.u16(rest, 0), usize::from(order.u16(rest, 2)));
        let value = rest[4..].get(..length)?;
        rest = rest.get(4 + length.next_multiple_of(4)..).unwrap_or_default();
        (code != 0).then_some((code, value))
    })
}

/// The value of the first option with this code.
fn first_option(order: ByteOrder, content: &[u8], wanted: u16) -> Option<&[u8]> {
    options(order, content).find_map(|(code, value)| (code == wanted).then_some(value))
}

/// The first bytes of a text, which may be invalid UTF-8.
fn lossy(text: &[u8], bytes_max: usize) -> String {
    String::from_utf8_lossy(&text[..text.len().min(bytes_max)]).into_owned()
}

/// Appends a comment to earlier ones, unless they become too long.
fn join(comments: &mut Option<String>, more: String) {
    match comments {
        None => *comments = Some(more),
        Some(text) if text.len() + more.len() > COMMENT_MAX => {}
        Some(text) => {
            text.push_str("; ");
            text.push_str(&more);
        }
    }
}

fn direction(flags: u32) -> Option<Direction> {
    match flags & 3 {
        1 => Some(Direction::In),
        2 => Some(Direction::Out),
        _ => None,
    }
}

fn demand(content: &[u8], length: usize, of: &str) -> Result<(), String> {
    if content.len() < length {
        return Err(format!("{} bytes of {of}, where {length} are needed", content.len()));
    }
    Ok(())
}

struct CapturedInterface {
    link: LinkType,
    /// The most bytes that are captured of a frame.
    snap_length: usize,
    clock: InterfaceClock,
    name: Option<Arc<str>>,
    /// The drops in its latest statistics, which count from the start of the capture.
    dropped: u64,
}

impl CapturedInterface {
    fn read(order: ByteOrder, content: &[u8]) -> Result<CapturedInterface, String> {
        demand(content, 8, "interface")?;
        let link = LinkType(order.u16(content, 0).into());
        let snap_length = match order.u32(content, 4) {
            0 => usize::MAX,
            length => length as usize,
        };
        let (mut clock, mut name) = (InterfaceClock { resolution: 6, offset_s: 0 }, None);
        for (code, value) in options(order, &content[8..]) {
            match (code, value) {
                (option::INTERFACE_NAME, _) => name = Some(lossy(value, NAME_MAX).into()),
                (option::RESOLUTION, &[resolution]) => clock.resolution = resolution,
                (OFFSET, _) if value.len() == 8 => clock.offset_s = order.i64(value, 0),
                _ => {}
            }
        }
        Ok(CapturedInterface { link, snap_length, clock, name, dropped: 0 })
    }
}

/// How an interface counts time.
struct InterfaceClock {
    /// A tick is 10^-n s, or 2^-n s when the top bit is set (option `if_tsresol`).
    resolution: u8,
    /// Seconds to add to all times (option `if_tsoffset`).
    offset_s: i64,
}

impl InterfaceClock {
    /// Nanoseconds since 1970. Times that do not fit are clamped.
    fn time_ns(&self, ticks: u64) -> i64 {
        // 2^64 * 10^9 < 2^94, so nothing here overflows.
        let ticks = u128::from(ticks) * 1_000_000_000;
        let exponent = u32::from(self.resolution & 0x7F);
        let ns = match self.resolution {
            0x80.. => ticks >> exponent,
            // A power that does not fit is larger than any dividend.
            _ => 10u128.checked_pow(exponent).map_or(0, |per_second| ticks / per_second),
        };
        let ns = ns as i128 + i128::from(self.offset_s) * 1_000_000_000;
        ns.clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_of_any_length_become_nanoseconds() {
        let time_ns = |resolution, offset_s, ticks| InterfaceClock { resolution, offset_s }.time_ns(ticks);
        assert_eq!(time_ns(6, 0, 1_500_000), 1_500_000_000);
        assert_eq!(time_ns(9, 0, 1_500_000), 1_500_000);
        assert_eq!(time_ns(12, 0, 1_500_000), 1_500);
        assert_eq!(time_ns(0, 0, 7), 7_000_000_000);
        assert_eq!(time_ns(0x80 | 10, 0, 1536), 1_500_000_000);
        assert_eq!(time_ns(6, -2, 1_500_000), -500_000_000);
    }

    #[test]
    fn absurd_clocks_are_clamped() {
        for resolution in 0..=u8::MAX {
            for offset_s in [i64::MIN, -1, 0, i64::MAX] {
                for ticks in [0, 1, u64::MAX] {
                    InterfaceClock { resolution, offset_s }.time_ns(ticks);
                }
            }
        }
        assert_eq!(InterfaceClock { resolution: 0, offset_s: 0 }.time_ns(u64::MAX), i64::MAX);
        assert_eq!(InterfaceClock { resolution: 127, offset_s: 0 }.time_ns(u64::MAX), 0);
        assert_eq!(InterfaceClock { resolution: 6, offset_s: i64::MIN }.time_ns(0), i64::MIN);
    }
}
