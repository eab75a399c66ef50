//! What a reader asks for, and how it names its place when it resumes.

use crate::event::Format;
use crate::{Problem, header_items, query};
use axum::http::{HeaderMap, Uri};
use paxos_broadcast::Position;
use serde::Deserialize;

/// The bookmark before the first value of all.
const START: &str = "start";

/// `P` names a place: the position of a value, or the id of an event.
pub struct FollowRequest<P = Position> {
    pub start: ReaderStart<P>,
    pub prefix: Option<String>,
    pub limit: u64,
    pub ends_at_present: bool,
}

pub enum ReaderStart<P> {
    At(P),
    Oldest,
    Last(usize),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FollowQuery {
    after: Option<String>,
    from: Option<FromWord>,
    last: Option<u32>,
    limit: Option<u64>,
    prefix: Option<String>,
    until: Option<UntilWord>,
    /// The guard reads it.
    #[serde(rename = "access_token")]
    _token: Option<String>,
    #[serde(rename = "_")]
    _cache_buster: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum FromWord {
    Start,
    Oldest,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum UntilWord {
    Now,
}

impl<P> FollowRequest<P> {
    pub fn parse(
        uri: &Uri,
        headers: &HeaderMap,
        default: ReaderStart<P>,
        read_bookmark: fn(&str) -> Result<P, Problem>,
    ) -> Result<FollowRequest<P>, Problem> {
        let FollowQuery { after, from, last, limit, prefix, until, .. } = query(uri)?;
        let mut start = match (after, from, last) {
            (Some(after), None, None) => ReaderStart::At(read_bookmark(&after)?),
            (None, Some(FromWord::Oldest), None) => ReaderStart::Oldest,
            (None, Some(FromWord::Start), None) => ReaderStart::At(read_bookmark(START)?),
            (None, None, None) => default,
            (None, None, Some(count)) => ReaderStart::Last(count as usize),
            _ => return Err(Problem::malformed("give only one of `after`, `from` and `last`")),
        };
        if let Some(id) = headers.get("last-event-id").filter(|id| !id.is_empty()) {
            start = ReaderStart::At(read_bookmark(&String::from_utf8_lossy(id.as_bytes()))?);
        }
        Ok(FollowRequest {
            start,
            prefix,
            limit: limit.unwrap_or(u64::MAX),
            ends_at_present: until.is_some(),
        })
    }
}

/// Events are sent only to a reader that names them, and likes them no less than lines (RFC 9110 §12.5.1).
pub fn negotiate_format(headers: &HeaderMap) -> Format {
    let weight = |wanted: &str| {
        let of_item = |item: String| {
            let mut parts = item.split(';').map(str::trim);
            parts.next().filter(|name| *name == wanted)?;
            Some(parts.find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok()).unwrap_or(1.0))
        };
        header_items(headers, "accept").find_map(of_item).unwrap_or(0.0)
    };
    let events = weight("text/event-stream");
    if events > 0.0 && events >= weight("application/x-ndjson") { Format::Events } else { Format::Lines }
}

/// Whether the reader, or its proxy, wants a status code for every problem (RFC 7240 §4.4).
pub fn is_strict(headers: &HeaderMap) -> bool {
    header_items(headers, "prefer").any(|item| item == "handling=strict")
}

/// The header `Paxos-Checksum` of level 6: whether the reader wants checksums, and that of its last batch if it has one.
pub fn parse_checksum(headers: &HeaderMap) -> Result<(bool, Option<u64>), Problem> {
    match header_items(headers, "paxos-checksum").next().as_deref() {
        None => Ok((false, None)),
        Some("none") => Ok((true, None)),
        Some(text) => match u64::from_str_radix(text, 16) {
            Ok(checksum) if text.len() == 16 => Ok((true, Some(checksum))),
            _ => Err(Problem::malformed("Paxos-Checksum is `none`, or the 16 digits of a line's `checksum`")),
        },
    }
}

/// What a reader sends as `after` to begin at this position. The start of a later log has no bookmark.
pub fn bookmark(from: Position) -> Option<String> {
    match from.index.checked_sub(1) {
        Some(index) => Some(Position { index, ..from }.to_string()),
        None if from == Position::START => Some(START.into()),
        None => Some(Position::new(from.log_id, from.instance.checked_sub(1)?, u32::MAX).to_string()),
    }
}

pub fn position_after(bookmark: &str) -> Result<Position, Problem> {
    match bookmark.parse() {
        Ok(Position { log_id, instance, index: u32::MAX, .. }) if instance < u64::MAX => {
            Ok(Position::new(log_id, instance + 1, 0))
        }
        Ok(position) => Ok(position.next()),
        Err(_) if bookmark == START => Ok(Position::START),
        Err(error) => Err(Problem::malformed(format!("{bookmark:?} is not a position: {error}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bookmark_leads_back_to_its_position() {
        for (log_id, instance, index) in [(0, 0, 0), (7, 0, 1), (7, 1, 0), (7, 9, 4)] {
            let position = Position::new(log_id, instance, index);
            assert_eq!(position_after(&bookmark(position).unwrap()).unwrap(), position);
        }
    }

    #[test]
    fn accept_has_weights_and_no_letter_case() {
        for (accept, format) in [
            ("*/*", Format::Lines),
            ("text/html, Text/Event-Stream", Format::Events),
            ("text/event-stream; Q=0", Format::Lines),
            ("text/event-stream;q=0.5,application/x-ndjson", Format::Lines),
        ] {
            let headers = HeaderMap::from_iter([("accept".parse().unwrap(), accept.parse().unwrap())]);
            assert_eq!(negotiate_format(&headers), format, "{accept}");
        }
    }
}
