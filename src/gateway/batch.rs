//! A body with one value in each line.

use crate::Problem;
use crate::limits::{BATCH, VALUE};
use axum::http::{HeaderMap, header};
use paxos_broadcast::Position;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::fmt::Display;

/// The format has no registered media type. Clients use these subtypes, with or without `x-`.
const SUBTYPES: [&str; 5] = ["ndjson", "jsonl", "jsonlines", "json-lines", "ldjson"];

/// What a reader got can be sent again. Any other field would be data that is silently lost.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ValueLine {
    value: Option<String>,
    bytes: Option<String>,
    position: Option<String>,
    client: Option<IgnoredAny>,
    session: Option<IgnoredAny>,
    sequence: Option<IgnoredAny>,
    instance: Option<IgnoredAny>,
    command: Option<IgnoredAny>,
    checksum: Option<IgnoredAny>,
}

pub fn is_batch(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|text| text.to_str().ok());
    let subtype = content_type.and_then(|text| text.split([';', '/']).nth(1)).unwrap_or_default();
    SUBTYPES.contains(&subtype.trim().to_ascii_lowercase().trim_start_matches("x-"))
}

/// The lines that are not blank, with their numbers.
pub fn lines(body: &[u8]) -> impl Iterator<Item = (&[u8], usize)> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    body.split(|byte| *byte == b'\n').zip(1..).filter(|(line, _)| !line.trim_ascii().is_empty())
}

pub fn parse_lines(body: &[u8]) -> Result<Vec<Vec<u8>>, Problem> {
    let mut values = Vec::new();
    for (line, number) in lines(body) {
        let refuse = |reason: &dyn Display| {
            Problem::malformed(format!(
                r#"line {number} must be {{"value":"TEXT"}} or {{"bytes":"HEX"}}: {reason}"#
            ))
        };
        let value = match serde_json::from_slice::<ValueLine>(line).map_err(|error| refuse(&error))? {
            line if line.has_other_data() => return Err(refuse(&"its other fields would be lost")),
            ValueLine { value: Some(text), bytes: None, .. } => text.into_bytes(),
            ValueLine { value: None, bytes: Some(digits), .. } => {
                hex::decode(digits).map_err(|error| refuse(&error))?
            }
            _ => return Err(refuse(&"it has neither field, or both")),
        };
        if value.len() > VALUE || values.len() == BATCH {
            return Err(Problem::too_large(format!(
                "line {number}: send at most {BATCH} values of at most 1 MiB"
            )));
        }
        values.push(value);
    }
    Ok(values)
}

impl ValueLine {
    fn has_other_data(&self) -> bool {
        match &self.position {
            Some(position) => position.parse::<Position>().is_err(),
            None => [self.client, self.session, self.sequence, self.instance, self.command, self.checksum]
                .iter()
                .any(Option::is_some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_hold_text_or_any_bytes() {
        let body = "\u{feff}{\"value\":\"a\\nb\"}\r\n\n{\"bytes\":\"00fF\",\"position\":\"1.2.3\"}\n{\"value\":\"\"}";
        assert_eq!(parse_lines(body.as_bytes()).unwrap(), [&b"a\nb"[..], &[0, 255], &[]]);
    }

    #[test]
    fn one_wrong_line_refuses_the_whole_body() {
        for line in [
            "text",
            "{}",
            r#"{"value":1}"#,
            r#"{"bytes":"0"}"#,
            r#"{"value":"a","bytes":"00"}"#,
            r#"{"value":"a","sensor":"t1"}"#,
            r#"{"value":"a","client":"ada"}"#,
            r#"{"value":"a","position":"left"}"#,
        ] {
            let problem = parse_lines(format!("{{\"value\":\"a\"}}\n{line}\n").as_bytes()).unwrap_err();
            assert!(problem.to_string().starts_with("line 2 must be"), "{problem}");
        }
        let many = "{\"value\":\"\"}\n".repeat(BATCH + 1);
        assert_eq!(parse_lines(many.as_bytes()).unwrap_err().status, 413);
    }
}
