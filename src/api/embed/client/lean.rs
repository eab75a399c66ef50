//! Clients for the gateway, which runs many at once and finds their values in the log.

use super::{Client, ClientSession, role};
use crate::embed::hub::HubOwner;
use crate::embed::{Config, Error, Failure};
use paxos_core::protocol::client::Client as ClientRole;
use paxos_core::protocol::{Process, Setup};
use paxos_engine::reactor::{Reactor, ReactorOwner, auto_id};
use std::time::Duration;

/// A client keeps half as many packets: 256 × 1,472 bytes = 377 KB, a quarter of the usual window.
const PIPELINE: u64 = 512;

#[doc(hidden)] // For the gateway.
impl Client {
    /// Starts a client with a small window, and without an `id` with a free one. The longest values do not
    /// fit that window, so use [`Client::try_submit_part`].
    pub fn open_lean(config: &Config, id: Option<u16>) -> Result<Client, Error> {
        match id {
            Some(id) => start(config, id, |setup| ClientRole::new(shrink(setup))),
            None => start(config, auto_id(), |setup| ClientRole::auto(shrink(setup)))
                .map(|client| Client { is_auto: true, ..client }),
        }
    }

    /// Takes a drawn id from a client that has ended or does not answer. Unlike after [`Client::open`],
    /// others may draw the id again later.
    pub fn open_fence(config: &Config, id: u16) -> Result<Client, Error> {
        start(config, id, |setup| {
            let mut role = ClientRole::new(shrink(setup.clone()));
            role.change_id(setup); // This marks the session as that of a drawn id.
            role
        })
    }

    /// Begins the session in the log. Returns its number, and the sequence number of its first value.
    pub fn begin_session(&self, timeout: Duration) -> Result<(u64, u64), Error> {
        let former = self.count_former(timeout)?;
        let ClientSession { hub, end } = self.session()?;
        role(&hub.lock(), end)
            .map(|role| (role.session(), former))
            .map_err(|end| end.failure.clone().into_error())
    }

    /// Like [`Client::try_submit`], but the value may wait for [`Client::send_offered`]. So values that are
    /// offered together share their packets.
    pub fn try_offer(&self, value: &[u8]) -> Result<(), Error> {
        if value.len() > super::VALUE_MAX {
            return Err(Error::TooLong);
        }
        let mut is_taken = false;
        let offered = self.with_role(|role| {
            is_taken = role.has_room_for(value.len()) && role.offer_value(value) > value.len();
            false
        });
        offered.map_err(Failure::into_error)?;
        if is_taken { Ok(()) } else { Err(Error::TimedOut) }
    }

    /// Sends what was offered, unless the client has ended.
    pub fn send_offered(&self) {
        let Ok(ClientSession { hub, end }) = self.session() else { return };
        let mut state = hub.lock();
        if end.get().is_none()
            && let Ok(reactor) = state.running()
        {
            reactor.request_turn(wire::Role::Client);
            hub.turn(state);
        }
    }

    /// Submits as much of a value as fits at once. Returns the rest, which must be submitted next even if it
    /// is empty.
    pub fn try_submit_part<'a>(&self, value: &'a [u8]) -> Result<Option<&'a [u8]>, Error> {
        self.enter(1, Duration::ZERO, |role| value.get(role.offer_value(value)..))
    }
}

fn start(config: &Config, id: u16, new: fn(Setup) -> ClientRole) -> Result<Client, Error> {
    Client::refuse_reserved(id)
        .and_then(|()| Reactor::open(id, ReactorOwner::Embedder).map_err(Failure::of_start))
        .and_then(|reactor| HubOwner::start(&format!("client {id}"), reactor))
        .and_then(|hub| Client::join_as(&hub, config, new))
        .map_err(Failure::into_error)
}

fn shrink(mut setup: Setup) -> Setup {
    setup.sizes.pipeline = PIPELINE;
    setup
}
