//! The name that tells apart the services which share one order.

use core::fmt;
use core::str::FromStr;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// The name of a replicated service, padded with zeros. No name is one more service.
#[derive(
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    FromBytes,
    IntoBytes,
    Immutable,
    KnownLayout,
    Unaligned,
)]
#[repr(transparent)]
pub struct ServiceName([u8; ServiceName::LENGTH]);

/// A text is no [`ServiceName`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParseServiceNameError;

impl ServiceName {
    /// Bytes of the longest name.
    pub const LENGTH: usize = 32;
    /// The service without a name. Below protocol level 3 it is the only one.
    pub const NONE: ServiceName = ServiceName([0; ServiceName::LENGTH]);

    /// Takes the bytes of a packet or a file, whatever they are.
    pub fn from_be_bytes(bytes: [u8; ServiceName::LENGTH]) -> ServiceName {
        ServiceName(bytes)
    }

    /// The bytes for a packet or a file.
    pub fn to_be_bytes(self) -> [u8; ServiceName::LENGTH] {
        self.0
    }

    /// Whether this is not [`ServiceName::NONE`].
    pub fn is_named(self) -> bool {
        self != ServiceName::NONE
    }

    /// Names the service in a sentence: "service `orders`", or "the unnamed service".
    pub fn describe(self) -> String {
        if self.is_named() { format!("service `{self}`") } else { "the unnamed service".into() }
    }
}

impl FromStr for ServiceName {
    type Err = ParseServiceNameError;

    fn from_str(text: &str) -> Result<ServiceName, ParseServiceNameError> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if !(1..=ServiceName::LENGTH).contains(&text.len()) || !text.bytes().all(is_allowed) {
            return Err(ParseServiceNameError);
        }
        let mut name = ServiceName::NONE;
        name.0[..text.len()].copy_from_slice(text.as_bytes());
        Ok(name)
    }
}

/// [`ServiceName::NONE`] prints as nothing.
impl fmt::Display for ServiceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let length = self.0.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        f.pad(&self.0[..length].escape_ascii().to_string())
    }
}

impl fmt::Debug for ServiceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{self}\"")
    }
}

impl fmt::Display for ParseServiceNameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a service name has 1 to 32 ASCII letters, digits, `-`, `_` or `.`")
    }
}

impl core::error::Error for ParseServiceNameError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_comes_back_from_its_text_and_other_texts_are_refused() {
        for text in ["a", "orders-2.eu_west", &"x".repeat(32)] {
            assert_eq!(text.parse::<ServiceName>().unwrap().to_string(), text);
        }
        for text in ["", "a b", "a/b", "ä", "a\0", &"x".repeat(33)] {
            assert_eq!(text.parse::<ServiceName>(), Err(ParseServiceNameError));
        }
    }
}
