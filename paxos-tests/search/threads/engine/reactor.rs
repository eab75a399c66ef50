//! A reactor whose client and learner get each answer of the cluster when the scheduler says so.

use super::clock::NOW;
use super::cluster::Cluster;
use super::poller::{Events, Poller};
use paxos_core::limits::MS;
use paxos_core::node::HostedRole;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::{Nanos, Setup, Stop};
use shuttle::sync::mpsc::{self, Sender};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use wire::Role;

const GUESTS: [Role; 2] = [Role::Learner, Role::Client];
const SERVERS: [Role; 2] = [Role::Acceptor, Role::Proposer];
/// No role delays a packet for longer.
const ROUND: Nanos = 2 * MS;

pub struct Reactor {
    cluster: Cluster,
    poller: Arc<Poller>,
    /// Has a thread move the clock to this time, and make the poller readable.
    network: Sender<Nanos>,
    awaits_answer: bool,
    wake: Option<Nanos>,
    alarm: Nanos,
}

#[derive(Clone)]
pub struct Conf {
    pub keep: u64,
    /// Commands then wait to share a sync.
    pub is_durable: bool,
}

pub enum ReactorOwner {
    Embedder,
}

pub enum End {
    Role(Stop),
    Signal,
    OutputClosed,
    Command,
}

#[derive(Debug)]
pub enum ReactorError {
    Successor { cause: StartError },
    System,
}

pub type StartError = io::Error;

pub struct Departure {
    pub role: HostedRole,
    pub outcome: Result<End, ReactorError>,
}

pub struct LearnerIdentity<'a> {
    pub incarnation: u64,
    pub address: Option<SocketAddr>,
    pub conf: &'a Conf,
}

impl Reactor {
    pub fn open(_: u16, _: ReactorOwner) -> Result<Reactor, StartError> {
        let (poller, (network, times)) = (Arc::new(Poller::default()), mpsc::channel());
        let socket = Arc::clone(&poller);
        NOW.set(0);
        shuttle::thread::spawn(move || {
            while let Ok(time) = times.recv() {
                NOW.set(NOW.get().max(time));
                socket.set_readable(true);
            }
        });
        Ok(Reactor { cluster: Cluster::start(), poller, network, awaits_answer: false, wake: None, alarm: 0 })
    }

    pub fn turn(
        &mut self,
        events: &Events,
        mut application: impl FnMut(&mut Reactor),
    ) -> Result<Option<End>, ReactorError> {
        if events.0 {
            self.poller.set_readable(false);
            self.awaits_answer = false;
            self.cluster.settle(ROUND);
        }
        application(self);
        // The real reactor goes back and forth more often. This one leaves more turns to the library.
        if self.cluster.step(&GUESTS) {
            application(self);
        }
        if self.cluster.is_due(&SERVERS) && !std::mem::replace(&mut self.awaits_answer, true) {
            self.network.send(0).expect("its thread ends after the reactor");
        }
        Ok(None)
    }

    pub fn set_alarm(&mut self) -> io::Result<bool> {
        if let Some(wake) = self.wake.filter(|wake| *wake != self.alarm) {
            self.alarm = wake;
            self.network.send(wake).expect("its thread ends after the reactor");
        }
        Ok(self.cluster.is_due(&GUESTS))
    }

    pub fn limit_waits(&mut self, _: Option<Nanos>) {}

    pub fn wake_after(&mut self, time: Option<Nanos>) {
        self.wake = time.map(|time| NOW.get() + time);
    }

    pub fn poller(&self) -> Arc<Poller> {
        Arc::clone(&self.poller)
    }

    pub fn add(
        &mut self,
        _: &Conf,
        role: Role,
        make: impl FnOnce(Setup) -> HostedRole,
    ) -> Result<(), StartError> {
        self.cluster.add(role, make);
        Ok(())
    }

    pub fn remove(&mut self, role: Role) -> Option<HostedRole> {
        let at = self.cluster.members.iter().position(|member| member.name == role)?;
        Some(self.cluster.members.remove(at).role)
    }

    pub fn request_turn(&mut self, role: Role) {
        self.cluster.members.iter_mut().for_each(|member| member.wants_turn |= member.name == role);
    }

    pub fn client(&self) -> Option<&Client> {
        self.cluster.members.iter().find_map(|member| match &member.role {
            HostedRole::Client(client) => Some(&**client),
            _ => None,
        })
    }

    pub fn client_mut(&mut self) -> Option<&mut Client> {
        self.cluster.members.iter_mut().find_map(|member| match &mut member.role {
            HostedRole::Client(client) => Some(&mut **client),
            _ => None,
        })
    }

    pub fn learner_mut(&mut self) -> Option<&mut Learner> {
        self.learner_place()?.as_deref_mut()
    }

    pub fn take_learner(&mut self) -> Option<Box<Learner>> {
        self.learner_place()?.take()
    }

    pub fn return_learner(&mut self, learner: Box<Learner>) {
        *self.learner_place().expect("it was borrowed") = Some(learner);
    }

    pub fn remove_learner(&mut self, _: Option<Box<Learner>>) {
        self.remove(Role::Learner);
    }

    fn learner_place(&mut self) -> Option<&mut Option<Box<Learner>>> {
        self.cluster.members.iter_mut().find_map(|member| match &mut member.role {
            HostedRole::Learner(place) => Some(place),
            _ => None,
        })
    }
}

/// No role stops or migrates, and nobody watches the node.
impl Reactor {
    pub fn attach_pulse(&self, _: impl Sized) {}

    pub fn finish(&mut self) {}

    pub fn has_learner_stopped(&self) -> bool {
        false
    }

    pub fn home_of_guest(&self, conf: &Conf, _: impl Sized) -> Conf {
        conf.clone()
    }

    pub fn is_leader(&self) -> bool {
        true
    }

    pub fn learner(&self) -> Option<&Learner> {
        unreachable!("no scenario asks for the members")
    }

    pub fn learner_identity(&self) -> Option<LearnerIdentity<'_>> {
        None
    }

    pub fn reload_keys(&mut self) -> io::Result<()> {
        unreachable!("there are no keys")
    }

    pub fn take_departure(&mut self) -> Option<Departure> {
        None
    }

    pub fn wait(&mut self, _: &mut Events, _: Duration) -> io::Result<()> {
        unreachable!("the hub has a thread")
    }
}

impl Conf {
    pub fn anchored(&self) -> Conf {
        self.clone()
    }

    pub fn data_of(&self, _: u16) -> Option<()> {
        self.is_durable.then_some(())
    }

    pub fn following(&self, _: impl Sized) -> Conf {
        self.clone()
    }
}

impl fmt::Display for ReactorError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

pub fn auto_id() -> u16 {
    unreachable!("the replica has an id")
}
