//! Reads what `--format json` prints, strictly.

use paxos::Position;
use serde_json::Value;

/// One printed value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub position: Position,
    pub client: u16,
    pub session: u64,
    pub sequence: u64,
    pub value: Vec<u8>,
    /// It came as `"bytes"`, in hexadecimal.
    pub hexadecimal: bool,
}

/// Reads one line, without its newline.
///
/// # Panics
/// When it is not `{"position":…,"client":…,"session":…,"sequence":…,"value":…}` or the same with
/// `"bytes"`.
#[track_caller]
pub fn line(text: &str) -> Line {
    let object: Value = serde_json::from_str(text).unwrap_or_else(|error| panic!("{error} in {text:?}"));
    let number = |key: &str| object[key].as_u64().unwrap_or_else(|| panic!("no number {key} in {text:?}"));
    let string = |key: &str| object[key].as_str().unwrap_or_else(|| panic!("no text {key} in {text:?}"));
    let (client, sequence) = (number("client"), number("sequence"));
    let (position, session) = (string("position"), string("session"));
    let hexadecimal = object["bytes"].is_string();
    let key = if hexadecimal { "bytes" } else { "value" };
    let begin = format!(
        r#"{{"position":"{position}","client":{client},"session":"{session}","sequence":{sequence},"{key}":""#
    );
    assert!(text.starts_with(&begin), "{begin:?} expected in {text:?}");
    assert_eq!(object.as_object().map(|object| object.len()), Some(6), "{text:?}");
    assert_eq!(position.split('.').nth(1), Some(&*number("instance").to_string()), "{text:?}");
    let value = if hexadecimal { unhex(string(key)) } else { string(key).into() };
    Line {
        position: position.parse().expect("a position"),
        client: client.try_into().expect("an id is 16 bits"),
        session: u64::from_str_radix(session, 16).expect("hexadecimal digits"),
        sequence,
        value,
        hexadecimal,
    }
}

#[track_caller]
fn unhex(text: &str) -> Vec<u8> {
    let digit = |digit: u8| char::from(digit).to_digit(16).expect("hexadecimal digits") as u8;
    text.as_bytes().chunks(2).map(|pair| digit(pair[0]) << 4 | digit(pair[1])).collect()
}
