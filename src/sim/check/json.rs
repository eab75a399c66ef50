//! Reads what a learner prints with `--format json`, as a consumer would.

use paxos_core::protocol::safety::value_list::ValueOrigin;
use serde_json::Value;

/// The origin and the bytes of the value in one line. `None`: the line is malformed.
pub fn parse(line: &[u8]) -> Option<(ValueOrigin, Vec<u8>)> {
    let object: Value = serde_json::from_slice(line).ok()?;
    let origin = ValueOrigin {
        position: object["position"].as_str()?.parse().ok()?,
        client: object["client"].as_u64()?.try_into().ok()?,
        session: u64::from_str_radix(object["session"].as_str()?, 16).ok()?,
        sequence: object["sequence"].as_u64()?,
    };
    if let Some(text) = object["value"].as_str() {
        return Some((origin, text.into()));
    }
    let digits = object["bytes"].as_str()?;
    let byte = |at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    Some((origin, (0..digits.len()).step_by(2).map(byte).collect::<Option<_>>()?))
}
