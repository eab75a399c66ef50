//! The kinds of reply that a typed service gives.

use super::json::{self, Form};

/// How each kind of reply begins. A brace ends it.
pub const OK: &[u8] = br#"{"ok":"#;
pub const REJECTED: &[u8] = br#"{"rejected":"#;
pub const MALFORMED: &[u8] = br#"{"malformed":"#;
/// The command was applied, and JSON cannot hold its reply.
pub const UNENCODABLE: &[u8] = br#"{"unencodable":"#;

#[cold]
pub fn refuse(reply: &mut Vec<u8>, kind: &[u8], reason: &str) {
    reply.clear();
    reply.extend_from_slice(kind);
    json::write(reply, reason, Form::Exact).expect("JSON holds any string");
    reply.push(b'}');
}
