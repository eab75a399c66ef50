//! Unit tests of a service, without a cluster.

use crate::embed::{
    CallError, Error, Event, Hosted, Rejection, RequestId, Service, StateMachine, Typed, typed,
};
use paxos_core::protocol::Nanos;
use paxos_core::replica::calls::{NoReply, Refusal};
use paxos_core::replica::service::{Standalone, Unsupported};
use std::fmt;
use std::time::Duration;

/// Holds a service and a fake clock. Everything happens at once, in the test's own thread.
///
/// The clock begins at the start of the year 2030, and the service with its lowest version. Commands,
/// replies and events pass through JSON, as they do in a cluster.
///
/// ```
/// # use paxos_broadcast as paxos;
/// use paxos::testing::Fixture;
/// use paxos::{Context, Rejection, Service};
/// use std::time::Duration;
///
/// #[derive(Clone, serde::Serialize, serde::Deserialize)]
/// struct Kitchen;
///
/// impl Service for Kitchen {
///     type Command = String;
///     type Reply = ();
///     const HAS_TIMERS: bool = true;
///     const HAS_EVENTS: bool = true;
///
///     fn apply(&mut self, dish: String, context: &mut Context<Self>) -> Result<(), Rejection> {
///         context.set_timer(&dish, Duration::from_secs(300));
///         Ok(())
///     }
///
///     fn on_timer(&mut self, dish: &str, context: &mut Context<Self>) {
///         context.emit(dish, "done");
///     }
/// }
///
/// let mut kitchen = Fixture::new(Kitchen);
/// kitchen.execute(&"egg".into())?;
/// kitchen.advance(Duration::from_secs(299));
/// assert!(kitchen.take_events().is_empty());
/// kitchen.advance(Duration::from_secs(1));
/// assert_eq!(kitchen.take_events()[0].key(), "egg");
/// # Ok::<(), Rejection>(())
/// ```
pub struct Fixture<M>(Standalone<Hosted<M>>);

impl<S: Service> Fixture<Typed<S>> {
    /// `state` is the state before the first command.
    ///
    /// # Panics
    /// When a replica would refuse the service, for example for its name.
    #[track_caller]
    pub fn new(state: S) -> Fixture<Typed<S>> {
        Fixture::of_machine(Typed::new(state)).expect("a replica would refuse this service")
    }

    /// Applies a command, and returns its reply.
    ///
    /// # Errors
    /// When the service rejects the command.
    ///
    /// # Panics
    /// When a real caller would get [`Error::Malformed`].
    #[track_caller]
    pub fn execute(&mut self, command: &S::Command) -> Result<S::Reply, Rejection> {
        let outcome = typed::encode::<S>(command).and_then(|bytes| typed::decode_outcome(&self.call(&bytes)));
        outcome.expect("the call would fail in a cluster")
    }
}

impl<M: StateMachine> Fixture<M> {
    /// Like [`Fixture::new`], for any state machine. The fixture never calls `store_record`, and
    /// each command is a batch.
    ///
    /// # Errors
    /// [`Error::Unsupported`] when a replica would refuse the state machine.
    pub fn of_machine(machine: M) -> Result<Fixture<M>, Error> {
        Standalone::new(Hosted::with_type(machine)).map(Fixture).map_err(unsupported)
    }

    /// Applies a command that is given as bytes, and returns the reply.
    pub fn call(&mut self, command: &[u8]) -> Vec<u8> {
        self.pass_door(None, command).expect("only a request id can be refused")
    }

    /// Like [`Fixture::call`], but a second call with this id only returns the first reply.
    ///
    /// # Errors
    /// As [`Replica::call_once`](crate::Replica::call_once).
    pub fn call_once(&mut self, id: RequestId, command: &[u8]) -> Result<Vec<u8>, CallError> {
        self.pass_door(Some(id), command)
            .map_err(|refusal| CallError::new(NoReply::Refused(refusal), Error::TooOld))
    }

    /// Moves the clock. Each timer fires at exactly its deadline, whereas in a cluster it fires a little later.
    pub fn advance(&mut self, by: Duration) {
        self.0.advance(by.as_nanos().try_into().unwrap_or(Nanos::MAX));
    }

    /// Switches the service to a later version.
    ///
    /// # Errors
    /// [`Error::Unsupported`] when the service lacks this version.
    pub fn upgrade(&mut self, version: u32) -> Result<(), Error> {
        self.0.upgrade(version).map_err(unsupported)
    }

    /// Returns the events since the last call of this method.
    pub fn take_events(&mut self) -> Vec<Event> {
        self.0.events.drain(..).map(Event).collect()
    }

    /// The state, as a read sees it.
    pub fn state(&self) -> &M {
        &self.0.service.machine.inner
    }

    fn pass_door(&mut self, id: Option<RequestId>, command: &[u8]) -> Result<Vec<u8>, Refusal> {
        let judgement =
            self.0.service.machine.own_shape().map(|shape| shape.judge(command)).unwrap_or_default();
        self.0.call(judgement.command(id, command))
    }
}

impl<M> fmt::Debug for Fixture<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fixture").finish_non_exhaustive()
    }
}

fn unsupported(reason: Unsupported) -> Error {
    Error::Unsupported(reason.to_string())
}
