//! Makes a state machine of a typed service.

use super::calls::decode_command;
use super::json::{self, Form};
use super::{Context, Rejection, Service};
use crate::embed::{Position, Snapshot, StateMachine, Timers, Value};
use sha2::{Digest, Sha256};
use std::io::{self, Read};
use std::marker::PhantomData;
use std::ops::{Deref, RangeInclusive};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// How each kind of reply begins. A brace ends it.
pub(super) const OK: &[u8] = br#"{"ok":"#;
pub(super) const REJECTED: &[u8] = br#"{"rejected":"#;
pub(super) const MALFORMED: &[u8] = br#"{"malformed":"#;
/// The command was applied, and JSON cannot hold its reply.
pub(super) const UNENCODABLE: &[u8] = br#"{"unencodable":"#;

/// On average, a request for a digest encodes at most this many bytes. `_service.py` samples alike.
const DIGEST_BUDGET: usize = 256 << 10;

/// The [`StateMachine`] of a [`Service`]. It dereferences to the service, so reads see its fields.
#[derive(Debug)]
pub struct Typed<S> {
    state: S,
    timers: Timers,
    version: u32,
    /// That of the last command.
    instance: u64,
    /// The length of the state's JSON at the last digest or restore.
    size: AtomicUsize,
}

impl<S: Service> Typed<S> {
    /// `state` is the state before the first command, and must be the same on every replica.
    pub fn new(state: S) -> Typed<S> {
        Typed {
            state,
            timers: Timers::default(),
            version: *S::VERSIONS.start(),
            instance: 0,
            size: AtomicUsize::new(0),
        }
    }

    /// Lets a read see the cluster time and the timers.
    pub fn cluster_timers(&self) -> &Timers {
        &self.timers
    }

    #[inline]
    fn split(&mut self, position: Option<Position>) -> (&mut S, Context<'_, S>) {
        (
            &mut self.state,
            Context { timers: &mut self.timers, position, version: self.version, service: PhantomData },
        )
    }

    /// Picks one instance in 2^n for a large state. Replicas that differ in n share the rarer picks.
    fn is_sampled(&self) -> bool {
        let bits = usize::BITS - (self.size.load(Relaxed) / DIGEST_BUDGET).leading_zeros();
        self.instance.wrapping_mul(0x9e37_79b9_7f4a_7c15).leading_zeros() >= bits
    }
}

impl<S: Service> StateMachine for Typed<S> {
    #[inline]
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        self.instance = command.position.instance;
        let (state, mut context) = self.split(Some(command.position));
        match decode_command::<S>(command.bytes).map(|command| state.apply(command, &mut context)) {
            Ok(Ok(answer)) => {
                reply.reserve(64);
                reply.extend_from_slice(OK);
                match json::write(reply, &answer, Form::Exact) {
                    Ok(()) => reply.push(b'}'),
                    Err(error) => refuse(reply, UNENCODABLE, &error.to_string()),
                }
            }
            Ok(Err(Rejection(reason))) => refuse(reply, REJECTED, &reason),
            Err(error) => {
                refuse(reply, MALFORMED, &format!("the service cannot decode the command: {error}"))
            }
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        S::HAS_TIMERS.then_some(&mut self.timers)
    }

    fn on_timer(&mut self, key: &[u8]) {
        let (state, mut context) = self.split(None);
        state.on_timer(&String::from_utf8_lossy(key), &mut context);
    }

    fn service_name(&self) -> Option<&str> {
        S::NAME
    }

    fn service_versions(&self) -> RangeInclusive<u32> {
        S::VERSIONS
    }

    fn set_service_version(&mut self, version: u32) {
        self.version = version;
    }

    fn on_upgrade(&mut self, version: u32) {
        let (state, mut context) = self.split(None);
        state.on_upgrade(version, &mut context);
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let state = self.state.clone();
        Some(Box::new(move |to| {
            let bytes = json::encode(&state, Form::Exact);
            to.write_all(
                &bytes.map_err(|error| io::Error::other(format!("the state cannot be encoded: {error}")))?,
            )
        }))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        self.state = json::decode(&bytes).map_err(|error| {
            let name = std::any::type_name::<S>();
            io::Error::other(format!(
                "the snapshot holds no {name}: {error}; a new field needs `#[serde(default)]`"
            ))
        })?;
        *self.size.get_mut() = bytes.len();
        Ok(())
    }

    /// A state that cannot be encoded has no digest. Its next save reports why.
    fn digest(&self) -> Option<u64> {
        // Until the upgrade, peers may run a release whose state has other fields.
        if !S::HAS_DIGEST || self.version < *S::VERSIONS.end() || !self.is_sampled() {
            return None;
        }
        let bytes = json::encode(&self.state, Form::Comparable).ok()?;
        self.size.store(bytes.len(), Relaxed);
        Sha256::digest(&bytes).first_chunk().copied().map(u64::from_be_bytes)
    }

    fn is_nonblocking(&self) -> bool {
        S::IS_NONBLOCKING
    }
}

impl<S> Deref for Typed<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.state
    }
}

#[cold]
fn refuse(reply: &mut Vec<u8>, kind: &[u8], reason: &str) {
    reply.clear();
    reply.extend_from_slice(kind);
    json::write(reply, reason, Form::Exact).expect("JSON holds any string");
    reply.push(b'}');
}
