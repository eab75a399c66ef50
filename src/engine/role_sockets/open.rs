//! Opening everything that a role needs.

use super::{CHANGES, HANGUPS, RoleSockets, space};
use crate::clock;
use crate::conf::Conf;
use crate::event_loop::{EventLoop, ReactorOwner, watch};
use crate::logging as log;
use crate::net::batch::BatchSender;
use crate::net::endpoints::Endpoints;
use crate::net::key_file::KeyFile;
use crate::net::own_host::OwnHost;
use crate::net::refusals::Refusals;
use crate::notices::NoticeLog;
use crate::reactor::StartError;
use crate::stats::Stats;
use crate::status::Reporter;
use paxos_core::driver::roster::Roster;
use paxos_core::driver::{Driver, DriverOptions};
use paxos_core::hearing::Hearing;
use paxos_core::limits::AUTO_IDS;
use paxos_core::protocol::{LogSizes, Setup, listens_to};
use paxos_core::roll_call::RollCall;
use std::path::Path;
use std::sync::Arc;
use wire::{Keys, MIGRATION, ProcessId, Role};

/// What the sockets are opened for.
pub struct SocketPlan<'a> {
    pub me: ProcessId,
    pub conf: &'a Conf,
    /// The directory of its journal, if it keeps one.
    pub data: Option<&'a Path>,
    /// Another role of the process reads the packets of its groups.
    pub shares_groups: bool,
    /// The first of its [`super::KEYS`] keys of the poller.
    pub first_key: usize,
}

impl RoleSockets {
    /// Opens the sockets of a role, and makes its driver.
    pub fn open(
        event_loop: &EventLoop,
        plan: SocketPlan<'_>,
    ) -> Result<(RoleSockets, Driver, Setup), StartError> {
        let SocketPlan { me, conf, data, shares_groups, first_key } = plan;
        let ProcessId { role, id, .. } = me;
        let endpoints = Endpoints::open(
            conf,
            event_loop.clock,
            (role, id),
            if shares_groups { &[] } else { listens_to(role) },
        )?;
        let [.., own] = endpoints.sockets() else { unreachable!("a role has a socket of its own") };
        let catches_hangups = event_loop.is_program() && !shares_groups;
        let opened = conf.key_file().map(|path| KeyFile::open(path, conf.encrypt));
        let (mut key_file, keys) = opened.transpose()?.unzip();
        if let Some(key_file) = key_file.as_mut().filter(|_| catches_hangups) {
            key_file.catch_hangups().map_err(StartError::system("catch SIGHUP"))?;
        }
        // Gateways and commands read the log through learners that the user has not asked for.
        let is_helper = role == Role::Learner
            && (event_loop.owner != ReactorOwner::Program || shares_groups)
            && (AUTO_IDS.contains(&id) || id == MIGRATION);
        let level = |is_quiet| if is_quiet { log::Level::Debug } else { log::Level::Info };
        let mut sockets = RoleSockets {
            me,
            conf: conf.clone(),
            layout: conf.layout(),
            clock: event_loop.clock,
            poller: Arc::clone(&event_loop.poller),
            first_key,
            groups: endpoints.groups().collect(),
            drops: Default::default(),
            space: space(endpoints.sockets()),
            sender: BatchSender::new(own),
            endpoints,
            own_host: (role == Role::Acceptor).then(|| OwnHost::new(conf, id)),
            stats: Stats::default(),
            overflowed: 0,
            refusals: Refusals::default(),
            notices: NoticeLog::new(data.is_some()).at_level(level(is_helper)),
            // The user of a client cares about values, not about the network.
            routine: level(is_helper || role == Role::Client),
            hearing: Hearing::new(conf.heartbeat, role != Role::Client),
            roll_call: conf.status.filter(|_| role == Role::Proposer).map(|period| {
                Box::new(RollCall::new(
                    event_loop.clock.now(),
                    me,
                    conf.layout().cluster,
                    clock::nanos(period),
                ))
            }),
            is_unicast: conf.has_unicast(),
            print_packets: log::log_enabled!(log::Level::Debug),
            reporter: Reporter::new(conf, role, data),
            state: None,
            key_file,
        };
        sockets.hearing.begin(event_loop.clock.now());
        sockets.watch_all()?;
        sockets.announce(keys.as_ref(), data.is_some());
        let multicast =
            listens_to(role).iter().copied().filter(|group| conf.group(*group).multicast().is_some());
        let groups = if shares_groups { multicast.collect() } else { sockets.groups.clone() };
        let options = DriverOptions {
            groups: &groups,
            keys,
            encrypts: conf.encrypt,
            is_durable: data.is_some(),
            secret: clock::random(),
        };
        let setup = sockets.setup();
        let mut driver = Driver::new(&setup, Roster::new(&conf.directory(), me), options);
        driver.set_loopback(sockets.is_loopback());
        sockets.locate(event_loop.clock.now(), &mut driver);
        Ok((sockets, driver, setup))
    }

    fn watch_all(&self) -> Result<(), StartError> {
        self.watch_sockets().map_err(StartError::system("wait for packets"))?;
        if let Some(changes) = self.endpoints.changes() {
            watch(&self.poller, &changes, self.first_key + CHANGES)
                .map_err(StartError::system("watch for address changes"))?;
        }
        if let Some(KeyFile { hangups: Some(hangups), .. }) = &self.key_file {
            watch(&self.poller, hangups, self.first_key + HANGUPS)
                .map_err(StartError::system("catch SIGHUP"))?;
        }
        Ok(())
    }

    fn setup(&self) -> Setup {
        let conf = &self.conf;
        Setup {
            me: self.me,
            layout: self.layout,
            address: self.address().expect("a role has a socket of its own"),
            acceptors: conf.founder_ids().to_vec(),
            continues: conf.continues,
            heartbeat: clock::nanos(conf.heartbeat),
            suspect: clock::nanos(conf.suspect),
            seed: clock::random(),
            sizes: LogSizes {
                keep: conf.keep,
                cache: conf.effective_cache(),
                headroom: conf.headroom(),
                ..LogSizes::default()
            },
        }
    }

    fn announce(&self, keys: Option<&Keys>, is_durable: bool) {
        let (ProcessId { role, id, .. }, via) = (self.me, &self.endpoints.interface);
        log::log!(
            target: "paxos",
            self.routine,
            "started {role} {id} on {} ({}), cluster {:08x}, with receive buffers of {} bytes{}{}",
            via.name,
            via.address,
            self.layout.cluster,
            self.buffer(),
            if role == Role::Acceptor && !is_durable {
                "; it begins empty and keeps its log in memory, so set `data DIRECTORY` if the log must survive a \
                 restart"
            } else {
                ""
            },
            if via.loopback && !self.conf.is_unicast() {
                "; it reaches only this host, so set `interface NAME` in the configuration for a cluster \
                 of several hosts"
            } else {
                ""
            }
        );
        if let Some((key_file, keys)) = self.key_file.as_ref().zip(keys) {
            log::log!(target: "paxos", self.routine, "{}", key_file.text(keys));
        }
    }

    /// The receive buffer as `buffer` in the configuration and net.core.rmem_max count it. The kernel
    /// grants twice that and uses half of it for itself.
    pub(super) fn buffer(&self) -> usize {
        self.space / 2
    }
}
