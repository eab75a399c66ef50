//! The trait that a typed service implements, and what its commands may use.

use super::codec::{self, Codec};
use super::rejection::{self, Rejection};
use crate::embed::{Emission, Position, Timers};
use paxos_core::limits::EVENT_BYTES;
use paxos_replica::events::EVENT_FILE_BYTES;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::time::Duration;

/// A replicated state, and what commands do to it. Snapshots and digests follow from its type.
///
/// [`Node::service`](crate::Node::service) runs one. All replicas apply the same commands in the same
/// order, so `check` and `apply` must not depend on the host's clock, on random numbers, or on the order of a
/// hash map.
///
/// Calls wait while a replica clones the state for a snapshot or a digest. Another thread does the rest,
/// and reads each snapshot back before it counts.
///
/// ```
/// # use paxos_broadcast as paxos;
/// use paxos::{Config, Context, Node, Rejection, Service};
/// use serde::{Deserialize, Serialize};
/// use std::time::Duration;
///
/// #[derive(Clone, Serialize, Deserialize)]
/// struct Stock {
///     left: u32,
/// }
///
/// impl Service for Stock {
///     type Command = u32;
///     type Reply = u32;
///
///     fn check(&self, wanted: &u32, _: &Context<Self>) -> Result<(), Rejection> {
///         if *wanted <= self.left { Ok(()) } else { Err("too few are left".into()) }
///     }
///
///     fn apply(&mut self, wanted: u32, _: &mut Context<Self>) -> u32 {
///         self.left -= wanted;
///         self.left
///     }
/// }
///
/// # let directory = tempfile::tempdir()?;
/// let config = Config::builder().node(1, "127.0.0.1:7400").build()?;
/// let node = Node::open(&config, 1, &directory)?;
/// let stock = node.service(Stock { left: 10 })?;
/// let timeout = Duration::from_secs(60);
/// assert_eq!(stock.execute(&7, timeout)?, 3);
/// assert!(stock.execute(&7, timeout).is_err());
/// assert_eq!(stock.read(timeout, |stock| stock.left)?, 3);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub trait Service: Serialize + DeserializeOwned + Clone + Send + 'static {
    /// What callers ask for, usually an enum. A value that is no command only fails its caller.
    type Command: Serialize + DeserializeOwned;
    /// What they get back.
    type Reply: Serialize + DeserializeOwned;

    /// Lets several services share one order. Commands are addressed to this name, so no other typed
    /// service applies them. See [`StateMachine::service_name`](crate::StateMachine::service_name).
    const NAME: Option<&'static str> = None;
    /// The versions that this code can apply. Behave as before until [`Context::version`] says
    /// otherwise. [`Replica::upgrade`](crate::Replica::upgrade) switches.
    const VERSIONS: RangeInclusive<u32> = 1..=1;
    /// Fields, arguments and commands that the highest version no longer has, such as `"Bank.accounts"` or
    /// `"Command.Close"`, with the names that serde uses. After the upgrade to that version, a release may
    /// delete them, and with them their data.
    const RETIRED: &'static [&'static str] = &[];
    /// How this release writes its commands into the log. Replicas read every codec, so a release may change it
    /// without a new version. Replies, events and HTTP use JSON.
    const CODEC: Codec = Codec::Json;
    /// Turns on the cluster time and the timers of [`Context`].
    const HAS_TIMERS: bool = false;
    /// Turns on [`Context::emit`].
    const HAS_EVENTS: bool = false;
    /// How many bytes of the newest events each replica keeps for subscribers, in memory and in its snapshots.
    /// An event counts 128 bytes more than its key and its value. The default is 8 MiB.
    const EVENT_BYTES: usize = EVENT_BYTES;
    /// How many bytes of older events each replica keeps in files. An event takes 28 bytes more than its key and its
    /// value. The default is 1 GiB, and the files never take more than their disk has left.
    const EVENT_FILE_BYTES: u64 = EVENT_FILE_BYTES;
    /// See [`StateMachine::is_nonblocking`](crate::StateMachine::is_nonblocking).
    const IS_NONBLOCKING: bool = false;
    /// Whether replicas compare digests of the state. Each digest needs a clone of it.
    const HAS_DIGEST: bool = true;

    /// Decides whether the next command is applied. Every replica runs this just before [`Service::apply`], on the
    /// same state. It can change nothing, so a rejection has no effect.
    ///
    /// # Errors
    /// The caller gets [`Error::Rejected`](crate::Error::Rejected).
    fn check(&self, _command: &Self::Command, _context: &Context<'_, Self>) -> Result<(), Rejection> {
        Ok(())
    }

    /// Applies a command that has passed [`Service::check`]. A panic is undone, which costs a restore of the state,
    /// and the caller gets [`Error::Failed`](crate::Error::Failed).
    fn apply(&mut self, command: Self::Command, context: &mut Context<'_, Self>) -> Self::Reply;

    /// A timer has fired, at the same place in the order on every replica. A panic is undone, and the timer
    /// fires again later.
    fn on_timer(&mut self, _key: &str, _context: &mut Context<'_, Self>) {}

    /// The service switches to this version, and may convert its state. [`Context::version`] is the former one.
    /// A panic ends the replica.
    fn on_upgrade(&mut self, _version: u32, _context: &mut Context<'_, Self>) {}

    /// This state was loaded from a snapshot, and replaces `previous`. Rebuild the fields with `#[serde(skip)]`
    /// here, or take them from `previous`. Change nothing else, because only this replica runs the method.
    fn on_restore(&mut self, _previous: Self) {}
}

/// What a [`Service`] may know and do beside its state. All of it is the same on every replica.
#[derive(Debug)]
pub struct Context<'a, S> {
    effects: &'a mut SideEffects,
    position: Option<Position>,
    version: u32,
    /// See [`Context::reject_keeping_changes`].
    pub(super) rejection: Option<Rejection>,
    service: PhantomData<fn(&S)>,
}

/// What a service changes beside its state.
#[derive(Debug, Default)]
pub(super) struct SideEffects {
    pub(super) timers: Timers,
    /// `None` while nobody takes the events, as when another state machine wraps this one.
    pub(super) emitted: Option<Vec<Emission>>,
}

impl<'a, S: Service> Context<'a, S> {
    #[inline]
    pub(super) fn new(effects: &'a mut SideEffects, position: Option<Position>, version: u32) -> Self {
        Context { effects, position, version, rejection: None, service: PhantomData }
    }

    /// The place of the command in the order. A timer or an upgrade has none.
    pub fn position(&self) -> Option<Position> {
        self.position
    }

    /// The active one of [`Service::VERSIONS`].
    pub fn version(&self) -> u32 {
        self.version
    }

    /// Gives the caller of [`Service::apply`] this rejection in place of the reply, and **keeps all that the command
    /// changes**, with its timers and events. That suits a count of wrong passwords. Other rejections belong in
    /// [`Service::check`].
    ///
    /// The result only stands in for the reply that `apply` must return. If your reply has no default, call
    /// `reject_keeping_changes::<()>`, and return any reply.
    ///
    /// ```
    /// # use paxos_broadcast::{Context, Service};
    /// # #[derive(Clone, serde::Serialize, serde::Deserialize)]
    /// # struct Safe { code: u32, wrong_tries: u32, contents: String }
    /// # impl Service for Safe {
    /// #     type Command = u32;
    /// #     type Reply = String;
    /// fn apply(&mut self, code: u32, context: &mut Context<Self>) -> String {
    ///     if code != self.code {
    ///         self.wrong_tries += 1;
    ///         return context.reject_keeping_changes("the code is wrong");
    ///     }
    ///     self.contents.clone()
    /// }
    /// # }
    /// ```
    pub fn reject_keeping_changes<T: Default>(&mut self, rejection: impl Into<Rejection>) -> T {
        self.rejection = Some(rejection.into());
        T::default()
    }

    /// Tells [subscribers](crate::Replica::events) that something has happened. They filter by a prefix of the
    /// key, and get the value as JSON, or `{"unencodable":"why"}` if JSON cannot hold it.
    ///
    /// To change what a command emits, add a version.
    pub fn emit(&mut self, key: &str, value: &(impl Serialize + ?Sized)) {
        const { assert!(S::HAS_EVENTS, "a service that emits events needs `const HAS_EVENTS: bool = true;`") };
        if let Some(emitted) = &mut self.effects.emitted {
            emitted.push(Emission { key: key.into(), json: rejection::encode_or_explain(value).into() });
        }
    }

    /// The cluster time since the Unix epoch. See [`Timers::now`]. A command of a plain [`Client`](crate::Client)
    /// waits until a replica has put the time into the log.
    pub fn now(&self) -> Duration {
        const { require_timers::<S>() };
        self.effects.timers.now()
    }

    /// Has [`Service::on_timer`] called once `after` has passed. That replaces a timer with the same key.
    pub fn set_timer(&mut self, key: &str, after: Duration) {
        const { require_timers::<S>() };
        self.effects.timers.set(key.as_bytes(), after);
    }

    /// Removes a timer, and returns whether there was one.
    pub fn cancel_timer(&mut self, key: &str) -> bool {
        const { require_timers::<S>() };
        self.effects.timers.cancel(key.as_bytes())
    }

    /// How long it takes until a timer fires.
    pub fn remaining(&self, key: &str) -> Option<Duration> {
        const { require_timers::<S>() };
        self.effects.timers.remaining(key.as_bytes())
    }
}

/// Fails the build, because such a timer would never fire.
const fn require_timers<S: Service>() {
    assert!(S::HAS_TIMERS, "a service that uses time or timers needs `const HAS_TIMERS: bool = true;`");
}

#[inline]
pub fn encode_with<S: Service>(codec: Codec, command: &S::Command) -> serde_json::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(128);
    write_command::<S>(codec, &mut bytes, command).map(|()| bytes)
}

/// Replaces the contents of `out` with the command.
#[inline]
pub fn write_command<S: Service>(
    codec: Codec,
    out: &mut Vec<u8>,
    command: &S::Command,
) -> serde_json::Result<()> {
    match S::NAME {
        Some(name) => codec.write(out, &(name, command)),
        None => codec.write(out, command),
    }
}

#[inline]
pub fn decode_command<S: Service>(bytes: &[u8]) -> serde_json::Result<S::Command> {
    codec::decode(bytes, S::NAME)
}
