//! The hosts of a run with their processes, and the loop that watches them.

use crate::check::membership::Membership;
use crate::check::progress::Stream;
use crate::disk::Disk;
use crate::faults::Kind;
use crate::layout::Roles;
use crate::network::{Namespace, Network};
use crate::options::{Disks, Options, Workload};
use crate::process::{self, Process, TICK, TIMEOUT};
use crate::sandbox::{self, say};
use crate::{check, workload};
use rustix::process::Signal;
use rustix::thread::{CapabilitySet, remove_capability_from_bounding_set};
use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub struct Cluster {
    pub options: &'static Options,
    pub hosts: Vec<Host>,
    pub network: Network,
    /// Where the workload shows its progress.
    pub streams: Vec<Arc<Stream>>,
}

impl Cluster {
    /// Returns once all acceptors vote.
    pub fn start(options: &'static Options) -> Cluster {
        sandbox::enter();
        let mut configuration = options.configuration();
        if options.key {
            process::run("paxos keygen paxos.key");
            configuration += "key paxos.key\n";
        } else {
            configuration += "key none\n";
        }
        fs::write("paxos.conf", configuration).unwrap();
        let network = Network::new(options.hosts().len(), options.ipv6);
        let places = options.hosts().into_iter().zip(network.namespaces);
        let hosts = places.map(|(roles, namespace)| Host::new(options, roles, namespace)).collect();
        let mut cluster = Cluster { options, hosts, network, streams: Vec::new() };
        cluster.hosts.iter_mut().for_each(Host::start);
        cluster.wait("the acceptors to found a log", TIMEOUT, Cluster::is_whole);
        cluster
    }

    /// The hosts that a role or a name stands for.
    pub fn find(&self, name: &str) -> Vec<usize> {
        (0..self.hosts.len()).filter(|at| self.hosts[*at].roles.is(name)).collect()
    }

    /// Whether every acceptor votes and knows all that it ever knew.
    pub fn is_whole(&mut self) -> bool {
        self.hosts.iter().all(|host| host.membership.whole_since().is_some())
    }

    /// Notices what has happened on the hosts, and does what is due there.
    pub fn watch(&mut self) {
        self.hosts.iter_mut().for_each(Host::watch);
    }

    /// Returns whether the condition came true in time.
    pub fn wait_up_to(&mut self, limit: Duration, mut is_done: impl FnMut(&mut Cluster) -> bool) -> bool {
        let deadline = Instant::now() + limit;
        while !is_done(self) {
            if Instant::now() >= deadline {
                return false;
            }
            std::thread::sleep(TICK);
            self.watch();
        }
        true
    }

    #[track_caller]
    pub fn wait(&mut self, what: &str, limit: Duration, is_done: impl FnMut(&mut Cluster) -> bool) {
        assert!(self.wait_up_to(limit, is_done), "waited {limit:?} for {what}");
    }

    pub fn pass(&mut self, time: Duration) {
        self.wait_up_to(time, |_| false);
    }

    /// Kills them all before it waits for any.
    pub fn kill(&mut self, hosts: &[usize]) {
        hosts.iter().for_each(|at| self.hosts[*at].signal(Signal::KILL));
        hosts.iter().for_each(|at| self.hosts[*at].kill());
    }

    pub fn finish(mut self) {
        self.kill(&Vec::from_iter(0..self.hosts.len()));
        check::membership::report(&self.hosts);
        self.hosts.into_iter().filter_map(|host| host.disk).for_each(Disk::discard);
    }
}

type Action = Box<dyn FnOnce(&mut Host) + Send>;

/// A network namespace with one process, and perhaps a disk.
pub struct Host {
    pub options: &'static Options,
    pub roles: Roles,
    pub namespace: &'static Namespace,
    pub disk: Option<Disk>,
    pub process: Option<Process>,
    pub starts: u32,
    pub membership: Membership,
    /// The offset of the clock that the next process gets.
    pub skew: Option<&'static str>,
    /// Whether it has a fault that stays.
    pub is_struck: bool,
    timer: Option<(Instant, Action)>,
}

impl Host {
    fn new(options: &'static Options, roles: Roles, namespace: &'static Namespace) -> Host {
        let (name, mib) = (roles.name(), options.disk_mib());
        let disk = if options.has_data(&roles) && options.disks == Disks::Ext4 {
            Disk::ext4(&name, mib).or_else(|| {
                say(&format!("{name} gets no ext4 disk here, so a power cut only kills it"));
                Some(Disk::in_memory(&name, mib))
            })
        } else {
            let is_filled = options.stay == Some(Kind::FillDisk) && roles.is(&options.target);
            (options.has_data(&roles) || is_filled).then(|| Disk::in_memory(&name, mib))
        };
        Host {
            skew: options.skew_of(&roles),
            options,
            roles,
            namespace,
            disk,
            process: None,
            starts: 0,
            membership: Membership::default(),
            is_struck: false,
            timer: None,
        }
    }

    /// Where its process stores its log and its snapshots.
    pub fn data(&self) -> String {
        self.disk.as_ref().map_or("none".into(), |disk| format!("{}/data", disk.path))
    }

    /// Like [`process::command`], with the program and the clock of this host.
    pub fn command(&self, line: &str) -> Command {
        let mut command = process::command(line);
        if let Some((_, program)) = self.options.program.iter().rfind(|(name, _)| self.roles.is(name)) {
            let usual = std::mem::replace(&mut command, Command::new(program));
            command.args(usual.get_args()).stdin(std::process::Stdio::piped());
        }
        // Services lack this capability, and must renew their groups without it.
        // SAFETY: the closure makes one system call, and does not allocate.
        unsafe { command.pre_exec(|| Ok(remove_capability_from_bounding_set(CapabilitySet::NET_RAW)?)) };
        if let Some(skew) = self.skew {
            // The library would name shared memory after a process id, which other sandboxes have too.
            process::output("mount -t tmpfs faketime /dev/shm");
            command.env("LD_PRELOAD", process::faketime_library().expect("the supervisor has found it"));
            command.envs([("FAKETIME", skew), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")]);
        }
        command
    }

    pub fn start(&mut self) {
        self.starts += 1;
        // The key-value example logs only warnings.
        if self.roles.is("acceptor") && self.options.workload != Workload::Kv {
            self.membership.begin(self.options.disks != Disks::None);
        }
        self.process = Some(self.namespace.within(|| workload::launch(self)));
    }

    pub fn signal(&mut self, signal: Signal) {
        self.process.iter_mut().for_each(|process| process.signal(signal));
    }

    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Ends every fault of the process.
    pub fn revive(&mut self) {
        self.timer = None;
        if self.process.is_some() { self.signal(Signal::CONT) } else { self.start() }
    }

    /// Replaces the action that was scheduled before.
    pub fn after(&mut self, milliseconds: u64, action: impl FnOnce(&mut Host) + Send + 'static) {
        self.timer = Some((Instant::now() + Duration::from_millis(milliseconds), Box::new(action)));
    }

    fn watch(&mut self) {
        if let Some(process) = &mut self.process {
            self.membership.observe(&self.roles, process);
            match process.exit_status().map(|status| status.code()) {
                None => {}
                // The acceptors have trimmed what it needed while it was silent.
                Some(Some(66)) if self.roles.is("learner") && self.options.trims() => {
                    eprintln!("{} has fallen behind the trimmed log", self.roles.name());
                    self.start();
                }
                // A service manager restarts it.
                Some(_) if self.is_struck => {
                    self.kill();
                    if self.timer.is_none() {
                        self.after(2000, Host::start);
                    }
                }
                Some(_) => process.assert_runs(),
            }
        }
        if let Some((_, action)) = self.timer.take_if(|(due, _)| *due <= Instant::now()) {
            action(self);
        }
    }
}
