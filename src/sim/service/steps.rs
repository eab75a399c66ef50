//! Everyday work and everyday faults. Faults pile up until the operator settles the service.

use super::host::{Ask, Host};
use super::network::{ACCEPTORS, HOUR, PROPOSERS, SUSPECT};
use super::programs::Producer;
use super::{Mode, Service};
use paxos_core::limits::MS;
use wire::level;

const STEPS_PER_RUN: usize = 10;

type Step = (&'static str, fn(&mut Service));

/// Steps that lose no command, and keep every position.
const STEPS: &[Step] = &[
    ("call", |service| service.ask(60, 20)),
    ("only read", |service| service.ask(0, 100)),
    ("write", Service::write),
    ("write", Service::write),
    ("close", |service| {
        let at = service.any(service.hosts.len());
        service.close(at);
    }),
    ("crash", Service::crash),
    ("crash a server", Service::crash_server),
    ("restart without an acceptor", Service::restart_without_acceptor),
    ("cut all power", Service::cut_all_power),
    ("cut off", Service::cut_off),
    ("fill disks", Service::fill_disks),
    ("lose packets", |service| service.network.loss_percent = 15),
    ("restart", Service::heal),
    ("settle", Service::settle),
    ("replace", Service::replace),
    ("migrate", Service::migrate),
];
const BUILT_IN_STEPS: &[Step] = &[
    ("recover", Service::recover),
    ("back up or restore", Service::back_up_or_restore),
    ("upgrade", Service::upgrade),
];
const USER_STEPS: &[Step] = &[("let time pass", Service::let_time_pass as fn(&mut Service)); 3];

impl Service {
    pub(super) fn live(&mut self) {
        self.settle();
        self.ask(100, 3);
        let steps = [STEPS, if self.mode == Mode::User { USER_STEPS } else { BUILT_IN_STEPS }].concat();
        for _ in 0..STEPS_PER_RUN {
            let (name, step) = self.network.chance.pick(&steps);
            self.network.note("step", format_args!("{name}; {}", self.cluster));
            step(self);
            self.check_trimming();
            if self.network.level < level::HIGHEST {
                self.settle(); // level 1 protects only replicas that run and can save
            }
        }
        self.cut_all_power();
        self.settle();
        self.rest();
    }

    /// Every timer fires, every replica says that it is ready, and then nothing more is written.
    fn rest(&mut self) {
        let is_at_rest = |host: &Host| {
            host.process.as_ref().is_some_and(|process| process.status().is_ready && !process.awaits_timer())
        };
        self.expect("the replicas are ready, and all timers have fired", |service| {
            service.hosts.iter().all(is_at_rest)
        });
        if self.mode == (Mode::Requests { has_timers: true }) {
            self.settle(); // ticks may be in flight
            let length = self.model.len();
            self.run_for(2 * SUSPECT, |service| {
                service.model.len() > length || !service.hosts.iter().all(is_at_rest)
            });
            assert_eq!(self.model.len(), length, "an idle service writes");
            assert!(self.hosts.iter().all(is_at_rest), "an idle replica is not ready");
        }
    }

    /// All clocks jump, because a user's timers may be far longer than a run.
    fn let_time_pass(&mut self) {
        self.network.epoch +=
            self.network.chance.pick(&[HOUR / 3600, HOUR / 360, HOUR / 60, HOUR, 48 * HOUR]);
        self.run_for(1100 * MS, |_| false); // replicas read the clocks once a second
        self.ask(100, 10);
    }

    /// A database can follow only a service without request ids and timers.
    pub(super) fn new_host(&mut self, id: u16) -> Host {
        Host::new(id, self.mode == Mode::Plain && self.network.chance.once_in(4))
    }

    /// Heals all faults, and waits until every program has the whole order.
    pub(super) fn settle(&mut self) {
        self.expect("the client's values are decided", |service| {
            service.heal();
            service.producer.is_done()
        });
        let since = self.network.now;
        self.expect("every replica answers", |service| {
            service.heal();
            let mut have_answered = true;
            for process in service.hosts.iter_mut().filter_map(|host| host.process.as_mut()) {
                if process.read_at < Some(since) && process.is_idle() {
                    process.ask(Ask::Read, &mut service.network, &mut service.model);
                }
                have_answered &= process.is_idle();
            }
            have_answered
        });
        assert!(self.model.keeps_promises(), "a value that was acknowledged to the client is missing");
        self.expect("the learner has caught up", |service| {
            service.heal();
            service.consumer.is_current(&service.model)
        });
    }

    fn heal(&mut self) {
        self.heal_cluster();
        for host in &mut self.hosts {
            host.heal(self.cluster.number, &mut self.network, &self.model);
        }
        self.consumer.heal(self.cluster.number, self.gone(), &mut self.network, &self.model);
    }

    pub(super) fn heal_cluster(&mut self) {
        self.network.loss_percent = 0;
        self.cluster.heal(&mut self.network);
    }

    /// How many commands an acceptor has trimmed, or never had.
    fn gone(&self) -> usize {
        self.model.count_before(self.cluster.number, self.cluster.kept_from())
    }

    /// Invariant 12.
    fn check_trimming(&mut self) {
        let (gone, saved) = (self.gone(), self.hosts[self.best_host()].disk.state().count);
        assert!(gone <= saved, "{gone} commands are gone, and only {saved} are saved; {}", self.cluster);
        if self.cluster.kept_from() > 0 {
            self.network.note("trimmed", gone);
        }
    }

    /// The one whose disk has the newest state.
    pub(super) fn best_host(&self) -> usize {
        (0..self.hosts.len()).max_by_key(|at| self.hosts[*at].disk.state().count).expect("there is a host")
    }

    pub(super) fn any(&mut self, count: usize) -> usize {
        self.network.chance.below(count as u64) as usize
    }

    /// Starts calls and reads at running replicas. The last ones are still in flight afterwards.
    pub(super) fn ask(&mut self, calls_percent: u64, requests: u64) {
        for _ in 0..requests {
            let at = self.any(self.hosts.len());
            if let Some(process) = &mut self.hosts[at].process {
                let ask = match (self.network.chance.percent(calls_percent), self.mode) {
                    (false, _) => Ask::Read,
                    (true, Mode::Requests { .. }) if self.network.chance.once_in(2) => Ask::Request,
                    (true, _) => Ask::Call,
                };
                process.ask(ask, &mut self.network, &mut self.model);
            }
            let pause = self.network.chance.below(4) * MS;
            self.run_for(pause, |_| false);
        }
    }

    /// A plain client writes enough for the acceptors to trim, unless they hold it back.
    fn write(&mut self) {
        if self.network.chance.once_in(2) {
            self.cluster.heal(&mut self.network);
        }
        let most = if self.network.level == level::HIGHEST { 120 } else { 30 };
        let commands = self.network.chance.between(20, most);
        self.producer.write(commands, self.cluster.number, &mut self.network);
        self.run_for(3 * SUSPECT, |service| service.producer.is_done());
    }

    pub(super) fn close(&mut self, at: usize) {
        let host = &mut self.hosts[at];
        let Some(process) = &mut host.process else { return };
        let applied = process.offer().map_or(0, |(_, image)| image.state.count);
        host.disk.directory.set_full(false);
        process.core.close();
        self.expect("the replica has closed", |service| service.hosts[at].process.is_none());
        assert!(self.hosts[at].disk.promised >= applied, "a replica has closed without saving");
    }

    fn crash(&mut self) {
        let at = self.any(self.hosts.len());
        if let Some(process) = self.hosts[at].process.as_mut().filter(|_| self.network.chance.once_in(2)) {
            process.core.request_save(); // so that the crash interrupts a write
            self.tick();
        }
        self.hosts[at].crash(self.network.chance.once_in(2), &mut self.network);
        self.consumer.learner = None;
    }

    fn crash_server(&mut self) {
        let at = self.any(ACCEPTORS.len() + PROPOSERS.len());
        match at.checked_sub(ACCEPTORS.len()) {
            Some(at) => self.cluster.proposers[at] = None,
            None => self.cluster.cut_power(at, &mut self.network),
        }
    }

    /// If one of the other two clocks is wrong, the replica cannot tell which.
    fn restart_without_acceptor(&mut self) {
        let (acceptor, at) = (self.any(ACCEPTORS.len()), self.any(self.hosts.len()));
        self.cluster.cut_power(acceptor, &mut self.network);
        self.hosts[at].crash(false, &mut self.network);
        self.hosts[at].heal(self.cluster.number, &mut self.network, &self.model);
        self.run_for(2 * SUSPECT, |_| false);
        self.ask(100, 20);
        self.run_for(8 * SUSPECT, |service| {
            service.hosts[at].process.as_ref().is_none_or(|process| process.is_idle())
        });
    }

    pub(super) fn cut_all_power(&mut self) {
        self.cluster.cut_all_power(&mut self.network);
        self.hosts.iter_mut().for_each(|host| host.crash(true, &mut self.network));
        (self.producer, self.consumer.learner) = (Producer::default(), None);
    }

    fn cut_off(&mut self) {
        let at = self.any(self.hosts.len());
        if let Some(process) = &mut self.hosts[at].process {
            process.is_cut_off = true;
            process.ask(Ask::Call, &mut self.network, &mut self.model);
        }
    }

    fn fill_disks(&mut self) {
        let chance = &mut self.network.chance;
        if chance.once_in(3) {
            (0..ACCEPTORS.len()).for_each(|at| self.cluster.set_full(at, chance.percent(70)));
        } else {
            self.hosts.iter().for_each(|host| host.disk.directory.set_full(chance.percent(80)));
        }
    }

    /// Replaces the replicas one by one, or damages their snapshots, as long as a peer has saved as much.
    fn replace(&mut self) {
        for at in 0..self.hosts.len() {
            self.hosts[at].crash(true, &mut self.network);
            let own = self.hosts[at].disk.state().count;
            if self.hosts.iter().enumerate().any(|(peer, host)| peer != at && host.disk.promised >= own) {
                let (host, network) = (&mut self.hosts[at], &mut self.network);
                network.note("disk lost or damaged", host.id);
                host.disk.promised = 0;
                match network.chance.below(3) {
                    0 => host.disk.directory.damage("snapshot", &mut network.chance),
                    1 => *host = Host::new(host.id, false),
                    _ => {
                        let id = network.next_serial();
                        self.hosts[at] = self.new_host(id);
                    }
                }
            }
            self.settle();
        }
    }
}
