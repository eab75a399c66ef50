//! Why a service refuses a command, and how a reply says so.

use super::json::{self, Form, Reader};
use super::reply::{LossyText, REJECTED, refuse};
use crate::embed::Error;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::any::Any;
use std::fmt;

/// The reply to a command that has failed is a rejection with this code. So release 0.9 knows that it has no effect.
const FAILED: &str = "paxos.failed";
/// The text of a failure enters the log, so it is cut after this many characters.
const FAILED_TEXT_MAX: usize = 500;

/// Why a service refuses a command. Make one from a string: `Err("the seat is taken".into())`.
///
/// The reason is for people. Add a code and data for programs, which get them from
/// [`Replica::try_execute`](crate::Replica::try_execute).
///
/// ```
/// # use paxos_broadcast::Rejection;
/// let rejection = Rejection::new("sold-out", "only 3 seats are left").with_data(&3);
/// assert_eq!((rejection.code(), rejection.data()), (Some("sold-out"), Ok(3)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection(Box<Grounds>); // The box keeps the result of `check` small.

#[derive(Clone, Debug, PartialEq, Eq)]
struct Grounds {
    reason: String,
    code: Option<String>,
    /// As JSON.
    data: Option<String>,
}

impl Rejection {
    /// A rejection with a code, such as `"sold-out"`.
    pub fn new(code: impl Into<String>, reason: impl Into<String>) -> Rejection {
        Rejection(Box::new(Grounds { reason: reason.into(), code: Some(code.into()), data: None }))
    }

    /// Adds data for the caller. If JSON cannot hold it, the caller gets `{"unencodable":"why"}`.
    #[must_use]
    pub fn with_data(mut self, data: &(impl Serialize + ?Sized)) -> Rejection {
        self.0.data = Some(encode_or_explain(data));
        self
    }

    /// The sentence for people.
    pub fn reason(&self) -> &str {
        &self.0.reason
    }

    /// The code, if the service has given one.
    pub fn code(&self) -> Option<&str> {
        self.0.code.as_deref()
    }

    /// Decodes the data, which is `null` if the service has given none.
    ///
    /// # Errors
    /// [`Error::Malformed`] when the data has another type.
    pub fn data<T: DeserializeOwned>(&self) -> Result<T, Error> {
        json::decode(self.data_json().as_bytes())
            .map_err(|error| Error::Malformed(format!("the rejection's data cannot be decoded: {error}")))
    }

    /// The data as the service has written it.
    #[doc(hidden)] // For the gateway.
    pub fn data_json(&self) -> &str {
        self.0.data.as_deref().unwrap_or("null")
    }

    /// Whether it stands for a command that has failed.
    #[doc(hidden)]
    pub fn is_failure(&self) -> bool {
        self.code() == Some(FAILED)
    }

    /// Reads the reply of a typed service. `None`: it is no rejection.
    pub fn from_reply(reply: &[u8]) -> Option<Rejection> {
        let members = reply.starts_with(REJECTED).then(|| Reader::new(reply).members())?.ok()?;
        let member = |name| members.iter().find(|(key, _)| json::name(key) == name).map(|(_, value)| *value);
        let text = |name| json::decode(member(name)?).ok().map(|LossyText(text)| text);
        Some(Rejection(Box::new(Grounds {
            reason: text("rejected")?,
            code: text("code"),
            data: member("data").map(|data| String::from_utf8_lossy(data).into()),
        })))
    }

    #[cold]
    pub(super) fn write(self, reply: &mut Vec<u8>) {
        let Grounds { reason, code, data } = *self.0;
        refuse(reply, REJECTED, &reason);
        for (name, value) in [("code", code.map(|code| Value::from(code).to_string())), ("data", data)] {
            if let Some(value) = value {
                reply.pop();
                reply.extend_from_slice(format!(",\"{name}\":{value}}}").as_bytes());
            }
        }
    }
}

/// `None`: the panic has no message, so it is meant to end the replica.
pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> Option<&str> {
    panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied())
}

/// The reply to a callback that has panicked, if the panic has a message.
pub(crate) fn failed_reply(panic: &(dyn Any + Send)) -> Option<Box<[u8]>> {
    let text = panic_message(panic)?;
    let (text, mut reply) = (String::from_iter(text.chars().take(FAILED_TEXT_MAX)), Vec::new());
    Rejection::new(FAILED, format!("the command has failed, and has no effect: {text}")).write(&mut reply);
    Some(reply.into())
}

/// Encodes an event or the data of a rejection. A panic would fail the command, perhaps for one NaN.
pub(super) fn encode_or_explain(value: &(impl Serialize + ?Sized)) -> String {
    match json::encode(value, Form::Exact) {
        Ok(bytes) => String::from_utf8(bytes).expect("JSON is UTF-8"),
        Err(error) => {
            log::warn!(target: "paxos", "JSON cannot hold an event or the data of a rejection: {error}");
            json!({ "unencodable": error.to_string() }).to_string()
        }
    }
}

impl From<String> for Rejection {
    fn from(reason: String) -> Rejection {
        Rejection(Box::new(Grounds { reason, code: None, data: None }))
    }
}

impl From<&str> for Rejection {
    fn from(reason: &str) -> Rejection {
        String::from(reason).into()
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.reason())
    }
}

impl std::error::Error for Rejection {}
