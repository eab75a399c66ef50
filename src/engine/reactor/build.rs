//! Opening everything that a process needs.

use super::{ALARM, CHANGES, HANGUPS, Reactor, SIGNALS, buffer, watch, watch_sockets};
use crate::alarm::Alarm;
use crate::clock::{self, Clock};
use crate::conf::Conf;
use crate::disk::files::Files;
use crate::net::batch::{BatchReceiver, BatchSender};
use crate::net::endpoints::Endpoints;
use crate::net::hearing::Hearing;
use crate::net::key_file::KeyFile;
use crate::net::read_policy::{ReadBatchSize, WakePolicy};
use crate::net::refusals::Refusals;
use crate::net::roster::Roster;
use crate::notices::NoticeLog;
use crate::stats::Stats;
use crate::status::Reporter;
use crate::supervisor::Supervisor;
use paxos_core::driver::{Driver, DriverOptions};
use paxos_core::journal::Journal;
use paxos_core::protocol::{LogSizes, Setup, listens_to};
use polling::Poller;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use wire::{ProcessId, Role};

/// Who runs a reactor.
#[derive(Debug)]
pub enum ReactorOwner {
    /// A program of its own. It ends with SIGTERM and SIGINT, reads its keys again with SIGHUP, and
    /// reports to its service manager.
    Program,
    /// Another program.
    Embedder,
}

impl Reactor {
    /// Opens the sockets of a process with this role and id. `journal`: that of a process that keeps
    /// one on a disk.
    pub fn open(
        role: Role,
        id: u16,
        conf: &Conf,
        journal: Option<Journal<Files>>,
        owner: ReactorOwner,
    ) -> Result<(Reactor, Setup), String> {
        let poller = Arc::new(Poller::new().map_err(|error| system("wait for packets", error))?);
        let is_program = matches!(owner, ReactorOwner::Program);
        let (mut supervisor, mut signals) = (None, None);
        if is_program {
            supervisor = Supervisor::of_environment().unwrap_or_else(|sentence| {
                log::warn!(target: "paxos", "{sentence}");
                None
            });
            // Before the process says that it is there, or a signal right after that would end it like a failure.
            let caught = catch_signals(supervisor.is_some()).and_then(|signals| {
                watch(&poller, &signals, SIGNALS)?;
                Ok(signals)
            });
            signals = Some(caught.map_err(|error| system("catch signals", error))?);
        }
        let (mut reactor, setup) = Reactor::build(poller, role, id, conf, journal, is_program)?;
        (reactor.signals, reactor.supervisor) = (signals, supervisor);
        Ok((reactor, setup))
    }

    /// The same without signals and a service manager.
    pub(super) fn build(
        poller: Arc<Poller>,
        role: Role,
        id: u16,
        conf: &Conf,
        journal: Option<Journal<Files>>,
        is_program: bool,
    ) -> Result<(Reactor, Setup), String> {
        let endpoints = Endpoints::open(conf, role, id, listens_to(role))?;
        let (sockets, via) = (endpoints.sockets(), &endpoints.interface);
        let [.., own] = sockets else { unreachable!("a role has a socket of its own") };
        let sender = BatchSender::new(own);
        let address = endpoints.addresses()[sockets.len() - 1];
        let layout = conf.layout();
        let me = ProcessId { role, id, incarnation: clock::incarnation() };
        let setup = Setup {
            me,
            layout,
            address,
            acceptors: conf.acceptor_ids.clone(),
            heartbeat: clock::nanos(conf.heartbeat),
            suspect: clock::nanos(conf.suspect),
            seed: clock::random(),
            sizes: LogSizes {
                keep: conf.keep,
                cache: conf.cache,
                headroom: conf.headroom(),
                ..LogSizes::default()
            },
        };
        watch_sockets(&poller, sockets).map_err(|error| system("wait for packets", error))?;
        let alarm = Alarm::new().map_err(|error| system("set timers", error))?;
        watch(&poller, &alarm.as_fd(), ALARM).map_err(|error| system("set timers", error))?;
        if let Some(changes) = endpoints.changes() {
            watch(&poller, &changes, CHANGES).map_err(|error| system("hear of changed addresses", error))?;
        }
        let reporter = Reporter::new(conf, role, journal.as_ref().map(|journal| journal.medium.directory()));
        let opened = conf.key_file().map(|path| KeyFile::open(path, conf.encrypt, is_program));
        let (key_file, keys) = opened.transpose()?.unzip();
        if let Some(KeyFile { hangups: Some(hangups), .. }) = &key_file {
            watch(&poller, hangups, HANGUPS).map_err(|error| system("catch SIGHUP", error))?;
        }
        let clock = Clock::start();
        let groups: Vec<Role> = endpoints.groups().collect();
        log::log!(
            target: "paxos",
            chatty(role),
            "{role} {id} on {} ({}), cluster {:08x}, receive buffers of {} bytes{}",
            via.name,
            via.address,
            layout.cluster,
            buffer(sockets),
            if via.loopback && !conf.is_unicast() {
                "; nothing leaves this host: write `interface NAME` in the configuration to change that"
            } else {
                ""
            }
        );
        if let Some((key_file, keys)) = key_file.as_ref().zip(keys.as_ref()) {
            log::log!(target: "paxos", chatty(role), "{}", key_file.text(keys));
        }
        let options = DriverOptions {
            groups: &groups,
            keys,
            encrypts: conf.encrypt,
            is_durable: journal.is_some(),
            secret: clock::random(),
        };
        let mut driver = Driver::new(&setup, Roster::new(&conf.directory(), me), options);
        driver.set_loopback(via.loopback);
        let reactor = Reactor {
            poller,
            alarm,
            clock,
            read_delay: 0,
            drops: vec![0; sockets.len()],
            wake_policies: vec![WakePolicy::default(); sockets.len()],
            batch_sizes: vec![ReadBatchSize::default(); sockets.len()],
            endpoints,
            signals: None,
            receiver: BatchReceiver::new(),
            sender,
            notices: NoticeLog::new(journal.is_some()),
            driver,
            journal,
            groups,
            me,
            layout,
            output: None,
            wake: Some(0),
            stats: Stats::default(),
            refusals: Refusals::default(),
            hearing: Hearing::new(conf.heartbeat, role != Role::Client),
            print_packets: log::log_enabled!(log::Level::Debug),
            reporter,
            trace: None,
            supervisor: None,
            state: None,
            key_file,
            scratch: Vec::with_capacity(layout.packet),
            conf: conf.clone(),
            is_program,
            leaves: false,
        };
        Ok((reactor, setup))
    }
}

fn system(doing: &str, error: io::Error) -> String {
    format!("cannot {doing}: {error}")
}

/// The level of messages about the network. The user of a client cares about values, so there they
/// are only for debugging.
pub(super) fn chatty(role: Role) -> log::Level {
    if role == Role::Client { log::Level::Debug } else { log::Level::Info }
}

/// A stream that becomes readable with the first SIGTERM or SIGINT. The second one ends the process
/// at once, even if its output is blocked. SIGHUP does not end a process that a service manager has
/// started, because there it asks for a reload. Elsewhere it does, because the terminal was closed.
fn catch_signals(supervised: bool) -> io::Result<UnixStream> {
    let (read, write) = UnixStream::pair()?;
    let seen = Arc::new(AtomicBool::new(false));
    for signal in [signal_hook::consts::SIGTERM, signal_hook::consts::SIGINT] {
        signal_hook::flag::register_conditional_shutdown(signal, 1, Arc::clone(&seen))?;
        signal_hook::flag::register(signal, Arc::clone(&seen))?;
        signal_hook::low_level::pipe::register(signal, write.try_clone()?)?;
    }
    if supervised {
        signal_hook::flag::register(signal_hook::consts::SIGHUP, Arc::default())?;
    }
    Ok(read)
}
