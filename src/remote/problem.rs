//! What the problems of a gateway mean to a caller.

use crate::Outcome;
use paxos_broadcast::{CallError, Error, Rejection};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;

/// An RFC 9457 problem, for a whole request or for one command of a batch.
#[derive(Deserialize)]
pub struct Problem {
    pub status: u16,
    /// `None`: a proxy has answered.
    pub code: Option<String>,
    pub detail: String,
    pub rejection: Option<Grounds>,
}

#[derive(Deserialize)]
pub struct Grounds {
    code: Box<RawValue>,
    data: Box<RawValue>,
}

impl Problem {
    /// Whether another try may succeed.
    pub fn is_transient(&self) -> bool {
        matches!(self.status, 408 | 429 | 502..=504) || self.code.is_none() && self.status >= 500
    }

    /// Whether a command may have taken effect. Only a gateway's own answer proves that it has not.
    pub fn leaves_doubt(&self) -> bool {
        self.status == 504 || self.code.is_none() && self.is_transient()
    }

    /// For a problem that is not transient.
    pub fn into_error(self) -> Error {
        match self.code.as_deref().unwrap_or_default() {
            "rejected" => Error::Rejected(self.detail),
            "command-failed" | "service-failed" => Error::Failed(self.detail),
            "malformed" => Error::Malformed(self.detail),
            "too-large" => Error::TooLong,
            "key-too-old" => Error::TooOld,
            "key-reused" => Error::IdReused,
            "events-lost" => Error::EventsLost,
            "unsupported" => Error::Unsupported(self.detail),
            _ => Error::Configuration(format!("{} (status {})", self.detail, self.status)),
        }
    }

    /// For the problem of one command, if it is not transient.
    pub fn into_outcome<R>(self) -> Outcome<R> {
        match self.code.as_deref().unwrap_or_default() {
            "rejected" => Ok(Err(self.into_rejection())),
            "service-failed" => Err(CallError::AppliedWithoutReply(Error::Malformed(self.detail))),
            "too-large" | "unsupported" => Err(CallError::NotSubmitted(self.into_error())),
            _ => Err(CallError::Refused(self.into_error())),
        }
    }

    /// Builds the reply that the service has given, so that the data keeps its text.
    fn into_rejection(self) -> Rejection {
        let grounds = self.rejection.map_or(Cow::from(""), |Grounds { code, data }| match data.get() {
            "null" => format!(r#","code":{code}"#).into(),
            data => format!(r#","code":{code},"data":{data}"#).into(),
        });
        let reply = format!(r#"{{"rejected":{}{grounds}}}"#, serde_json::Value::from(self.detail));
        Rejection::from_reply(reply.as_bytes()).expect("it has the form of a rejection")
    }
}
