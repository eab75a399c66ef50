//! Listens to the proposers' group, where every process reports its status.
//!
//! The other groups carry the values: listening there would cost a loaded host as much as a learner
//! does. A listener sends little. In a cluster with a key it asks each process whether it runs now, see
//! [`Guard`]. In a unicast group it says that it is there, see [`Roster`]. And a tool that wants one verdict
//! asks for the reports, see [`Inquiry`].

use super::census::Census;
use super::crowd::Crowd;
use super::hosts;
use super::inquiry::Inquiry;
use crate::interrupt::{self, is_interrupted};
use paxos_admin::health::cluster::{ClusterView, HeardPacket, LocalFacts, ViewConf};
use paxos_core::driver::guard::Guard;
use paxos_core::driver::neighbours::Neighbours;
use paxos_core::driver::roster::Roster;
use paxos_core::protocol::{Nanos, Outbox, To};
use paxos_engine::clock::{self, Clock, nanos};
use paxos_engine::conf::Conf;
use paxos_engine::logging as log;
use paxos_engine::net::batch::BatchReceiver;
use paxos_engine::net::endpoints::Endpoints;
use paxos_engine::net::sockets;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;
use wire::sealing::{Destination, Seal, Sealer};
use wire::{Body, Hello, Keys, Layout, Packet, ProcessId, Refusal, Role, flags};

/// Hears the proposers' group.
pub struct GroupReceiver {
    me: ProcessId,
    /// The socket of the group, while its interface exists.
    endpoints: Endpoints,
    receiver: BatchReceiver,
    /// Opens sealed packets, if the cluster has a key.
    guard: Option<Guard>,
    outbox: Outbox,
    roster: Roster,
    crowd: Crowd,
    neighbours: Option<Neighbours>,
    ttl: u8,
    clock: Clock,
    /// The last call of [`GroupReceiver::receive`] ran out of time before the socket was empty.
    is_behind: bool,
}

impl GroupReceiver {
    /// Joins the proposers' group of a configuration.
    pub fn open(conf: &Conf, clock: Clock) -> Result<GroupReceiver, String> {
        let endpoints = Endpoints::listen(conf, clock, Role::Proposer).map_err(|error| error.to_string())?;
        let incarnation = clock::incarnation();
        let me = ProcessId { role: Role::Observer, id: incarnation as u16, incarnation };
        let (outbox, keys) = outbox(conf, conf.layout(), me)?;
        let roster = Roster::new(&conf.directory(), me);
        let mut guard = keys.map(|keys| Guard::new(keys, me, nanos(conf.suspect)));
        if let Some(guard) = guard.as_mut().filter(|_| !roster.is_multicast(Role::Proposer)) {
            guard.presence().use_unicast();
        }
        Ok(GroupReceiver {
            me,
            endpoints,
            receiver: BatchReceiver::new(),
            guard,
            outbox,
            neighbours: Neighbours::new(me.role, &roster),
            roster,
            crowd: Crowd::new(nanos(conf.heartbeat)),
            ttl: conf.ttl,
            clock,
            is_behind: false,
        })
    }

    pub fn now(&self) -> Nanos {
        self.clock.now()
    }

    /// Waits for packets, or until `also` is readable, but no longer than `wait`; then hands the
    /// packets to `take`. It returns after [`READING_MAX`] even if more keep coming.
    pub fn receive(
        &mut self,
        wait: Duration,
        also: Option<BorrowedFd<'_>>,
        mut take: impl FnMut(HeardPacket<'_>),
    ) -> Result<(), String> {
        let failed = |error: std::io::Error| format!("the proposers' group cannot be read: {error}");
        let now = self.clock.now();
        self.endpoints.changed();
        if let Some(list) = self.outbox.take_new_members() {
            self.endpoints.follow_members(&list, &mut self.roster);
        }
        self.endpoints.resolve(now, &mut self.roster);
        self.endpoints.renew_groups(now);
        if self.endpoints.are_outdated(now) {
            self.endpoints.reopen(now);
        }
        let mut wait = wait;
        if let Some(next) = self.endpoints.due() {
            wait = wait.min(Duration::from_nanos(next.saturating_sub(now)));
        }
        if let Some(next) = self.roster.next {
            if now >= next {
                self.roster.turn(now, &mut self.outbox);
                self.send();
            }
            wait = wait.min(Duration::from_nanos(self.roster.next.unwrap_or(now).saturating_sub(now)));
        }
        let sockets = self.endpoints.sockets().iter().map(AsFd::as_fd);
        interrupt::wait(sockets.chain(self.endpoints.changes()).chain(also), Some(wait)).map_err(failed)?;
        let group = Destination::group(Role::Proposer);
        let own = self.endpoints.addresses().last().map_or(group, |own| Destination::process(*own));
        let until = self.clock.now() + nanos(READING_MAX);
        self.is_behind = false;
        while !self.is_behind
            && let [socket] = self.endpoints.sockets()
            && self.receiver.read(socket).map_err(failed)? > 0
        {
            let at = self.clock.now();
            self.endpoints.note_arrivals(at, 0, &self.receiver);
            for (&from, bytes) in self.receiver.packets_mut() {
                let key = Seal::of(bytes).ok().map(|seal| seal.key);
                let packet = match &mut self.guard {
                    None => Packet::parse(bytes),
                    Some(guard) => {
                        let opened = guard.open(at, from, (0, &[group, own]), bytes);
                        // A proposer sends its roster as soon as the listener answers it. The guard
                        // refuses that roster until the proposer has answered, so ask first.
                        guard.presence().ask_all(at, &mut self.outbox);
                        opened
                    }
                };
                if let (Some(neighbours), Ok(packet)) = (&mut self.neighbours, &packet)
                    && packet.header.cluster.get() == self.outbox.layout().cluster
                    && !neighbours.admit(at, from, packet, 0, &self.roster)
                {
                    // A tool may not run for long, and need not wait once it has resolved all names.
                    if neighbours.is_foreign(at, from) || self.endpoints.lookup.failures().next().is_none() {
                        take(HeardPacket { at, from, key, packet: Err(Refusal::Foreign) });
                    }
                    continue;
                }
                if let Ok(packet) = &packet {
                    self.crowd.hears(at, from, packet, &mut self.roster, &mut self.outbox);
                    if packet.header.cluster.get() == self.outbox.layout().cluster {
                        self.outbox.hear_members(packet, false);
                    }
                    if let Body::Hello(hello, ..) = packet.body
                        && packet.has(flags::ASK)
                        && hello.asked() == Some((self.me.role, self.me.id))
                    {
                        self.outbox.send(To::Peer(from), &Hello { answered: hello.answered }, &[]);
                    }
                }
                take(HeardPacket { at, from, key, packet });
            }
            self.send();
            self.is_behind = self.clock.now() >= until;
        }
        Ok(())
    }

    /// Sends what is queued. What cannot be sent is lost like any packet, and comes again.
    fn send(&mut self) {
        if self.outbox.is_empty() {
            return;
        }
        // The socket of a multicast group has no address from which it could send.
        let other =
            self.roster.next.is_none().then(|| sockets::unicast(&self.endpoints.interface, self.ttl, 65_536));
        let socket = match &other {
            None => self.endpoints.sockets().last(),
            Some(other) => other.as_ref().ok(),
        };
        for (to, packet) in self.outbox.queued(&[]) {
            let (first, others) = self.roster.listeners(to);
            for to in first.iter().chain(others) {
                let _ = socket.map(|socket| socket.send_to(packet, to));
            }
        }
        self.outbox.sent();
    }
}

/// Says whether a tool has found in a view what it hopes for.
pub type Judgement<'a> = &'a dyn Fn(&ClusterView, Nanos) -> bool;

/// Listens to the status of all processes.
pub struct StatusListener {
    pub(super) receiver: GroupReceiver,
    pub cluster: ClusterView,
}

impl StatusListener {
    pub fn open(conf: &Conf) -> Result<StatusListener, String> {
        StatusListener::with_clock(conf, Clock::start())
    }

    /// Listens to another cluster from now on. Time goes on.
    pub fn reopen(&mut self, conf: &Conf) -> Result<(), String> {
        *self = StatusListener::with_clock(conf, self.receiver.clock)?;
        Ok(())
    }

    /// Stops listening.
    pub fn into_cluster(self) -> ClusterView {
        self.cluster
    }

    /// Seals with the first of these keys from now on, and accepts all of them.
    pub fn set_keys(&mut self, keys: Keys, encrypts: bool) {
        let GroupReceiver { guard: Some(guard), outbox, me, .. } = &mut self.receiver else { return };
        outbox.seal_with(Sealer::new(keys.first(), outbox.layout().cluster, *me, encrypts));
        self.cluster.conf.keys = keys.held().to_vec();
        guard.replace(keys);
    }

    fn with_clock(conf: &Conf, clock: Clock) -> Result<StatusListener, String> {
        if conf.status.is_none() {
            return Err(format!(
                "{}: with `status off` no process reports its status; write `status 1s` and restart the processes",
                conf.path.display()
            ));
        }
        let receiver = GroupReceiver::open(conf, clock)?;
        let mut cluster = ClusterView::new(view_conf(conf)?, receiver.clock.now());
        cluster.hosts = hosts::load();
        cluster.local = LocalFacts {
            nodes: conf.nodes(),
            founders: conf.founder_ids().to_vec(),
            home: conf.home().map(|(id, directory)| (id, directory.display().to_string())),
            lacks_file: !conf.file().is_file(),
        };
        Ok(StatusListener { receiver, cluster })
    }

    pub fn now(&self) -> Nanos {
        self.receiver.clock.now()
    }

    /// Waits for packets, or until `also` is readable, but no longer than `wait`; then takes the
    /// packets.
    pub fn listen(&mut self, wait: Duration, also: Option<BorrowedFd<'_>>) -> Result<(), String> {
        self.receiver.receive(wait, also, |heard| self.cluster.packet(heard))?;
        self.cluster.tick(self.receiver.clock.now());
        Ok(())
    }

    /// Listens for this time, or until a signal ends the tool. If reports are still unread then, or
    /// those of a crowd are incomplete, it takes up to as long again for them.
    pub fn listen_for(&mut self, time: Duration) -> Result<(), String> {
        self.listen_or_ask(time, None)
    }

    /// Listens for the warm-up, unless the answers to its questions satisfy `is_well` sooner.
    pub fn examine(&mut self, is_well: Judgement<'_>) -> Result<(), String> {
        self.listen_or_ask(self.cluster.warm_up(), Some(is_well))
    }

    /// Asks all processes for their status, and waits briefly, at most for `wait`. Returns whether all have
    /// answered and satisfy `is_well`. The view then has these answers. Otherwise it has only periodic reports.
    pub fn ask(&mut self, wait: Duration, is_well: Judgement<'_>) -> Result<bool, String> {
        let end = self.now() + nanos(wait.min(ASKING_MAX).min(self.cluster.conf.period));
        let mut inquiry = Inquiry::new(self.cluster.for_answers(self.now()));
        while self.now() < end && !is_interrupted() {
            let next = inquiry.ask(self.now(), &mut self.receiver.outbox);
            self.receiver.send();
            let pause = Duration::from_nanos(next.min(end).saturating_sub(self.now()));
            self.receiver.receive(pause, None, |heard| {
                self.cluster.packet(heard);
                inquiry.on_packet(heard);
            })?;
            let now = self.now();
            if inquiry.cluster.is_answered(now) && is_well(&inquiry.cluster, now) {
                self.cluster = inquiry.cluster;
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn listen_or_ask(&mut self, time: Duration, is_well: Option<Judgement<'_>>) -> Result<(), String> {
        let mut census = Census::default();
        let given_up = self.now() + nanos(NAMES_WAIT);
        while self.receiver.endpoints.lookup.is_starting() && self.now() < given_up && !is_interrupted() {
            self.take_census(&mut census, given_up)?;
        }
        let end = self.now() + nanos(time);
        if let Some(is_well) = is_well
            && self.ask(time, is_well)?
        {
            return Ok(());
        }
        while self.now() < end && !is_interrupted() {
            self.take_census(&mut census, end)?;
        }
        let end = end.saturating_add(nanos(time));
        while (self.receiver.is_behind || census.is_incomplete()) && self.now() < end && !is_interrupted() {
            self.take_census(&mut census, end)?;
        }
        if self.receiver.is_behind && !is_interrupted() {
            log::warn!(
                target: "paxos",
                "reports come faster than this host can read them, so running processes may seem to be missing; \
                 run this on a less busy host"
            );
        }
        Ok(())
    }

    /// Like [`StatusListener::listen`], for one pause that ends by this time.
    fn take_census(&mut self, census: &mut Census, end: Nanos) -> Result<(), String> {
        let left = Duration::from_nanos(end.saturating_sub(self.now()));
        self.receiver.receive(left.min(PAUSE), None, |heard| {
            census.hears(&heard);
            self.cluster.packet(heard);
        })?;
        self.cluster.tick(self.now());
        Ok(())
    }
}

fn view_conf(conf: &Conf) -> Result<ViewConf, String> {
    let keys = conf.key_file().as_deref().map(Keys::load).transpose()?;
    Ok(ViewConf {
        path: conf.path.display().to_string(),
        is_unicast: conf.is_unicast(),
        id: conf.layout().cluster,
        acceptors: conf.acceptor_ids.clone(),
        heartbeat: conf.heartbeat,
        suspect: conf.suspect,
        period: conf.status.unwrap_or_default(),
        keys: keys.map(|keys| keys.held().to_vec()).unwrap_or_default(),
    })
}

/// The packets of a tool, which are sealed if the cluster has a key, and the keys.
pub fn outbox(conf: &Conf, layout: Layout, me: ProcessId) -> Result<(Outbox, Option<Keys>), String> {
    let keys =
        conf.key_file().map(|path| Keys::load(&path)).transpose().map_err(|error| error.to_string())?;
    let mut outbox = Outbox::new(layout, me);
    if let Some(keys) = &keys {
        outbox.seal_with(Sealer::new(keys.first(), layout.cluster, me, conf.encrypt));
    }
    Ok((outbox, keys))
}

/// How often to check whether to stop.
const PAUSE: Duration = Duration::from_millis(100);
/// How long to ask. A healthy cluster needs up to five rounds of questions, and a busy one a few more.
const ASKING_MAX: Duration = Duration::from_millis(800);
/// How long to read in one go. On a starved host the socket of a large cluster is never empty, and the
/// caller must still keep its deadline, greet the servers and answer scrapers.
const READING_MAX: Duration = Duration::from_millis(100);
/// How long a slow resolver may delay listening. Its second name server is asked after 5 s.
const NAMES_WAIT: Duration = Duration::from_secs(7);

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::UdpSocket;
    use std::os::unix::fs::PermissionsExt;
    use std::time::Instant;

    /// The sockets of a proposer and an acceptor, and a configuration that lists them.
    fn servers() -> ([UdpSocket; 2], String) {
        let servers = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        let [proposer, acceptor] = servers.each_ref().map(|server| server.local_addr().unwrap());
        let text = format!(
            "clients unicast\nlearners unicast\nproposers unicast 1={proposer}\nacceptors unicast 1={acceptor}\n"
        );
        (servers, text)
    }

    #[test]
    fn a_listener_with_a_key_asks_a_proposer_before_it_answers() {
        let (directory, ([socket, _], text)) = (tempfile::tempdir().unwrap(), servers());
        let key = directory.path().join("paxos.key");
        let digits: String = (0..32_u8).map(|at| format!("{:02x}", at * 7)).collect();
        std::fs::write(&key, format!("1 {digits}\n")).unwrap();
        std::fs::set_permissions(&key, PermissionsExt::from_mode(0o600)).unwrap();
        let conf = Conf::parse(&format!("{text}key {}\n", key.display()), "paxos.conf").unwrap();
        let mut receiver = GroupReceiver::open(&conf, Clock::start()).unwrap();
        let (address, proposer) =
            (receiver.endpoints.addresses()[0], ProcessId { role: Role::Proposer, id: 1, incarnation: 7 });
        let (mut out, keys) = outbox(&conf, conf.layout(), proposer).unwrap();
        let question = Hello::question(Role::Observer, receiver.me.id, 9, false);
        out.send_flagged(To::Peer(address), flags::ASK, &question, &[]);
        socket.send_to(out.queued(&[]).next().unwrap().1, address).unwrap();
        receiver.receive(Duration::from_secs(30), None, |_| {}).unwrap();

        let mut guard = Guard::new(keys.unwrap(), proposer, nanos(conf.suspect));
        let own = [Destination::group(Role::Acceptor), Destination::process(socket.local_addr().unwrap())];
        let (mut buffer, mut has_asked) = ([0; 1472], false);
        socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        loop {
            let length = socket.recv(&mut buffer).unwrap();
            let packet = guard.authenticate((0, &own), &mut buffer[..length]).unwrap();
            if matches!(packet.body, Body::Hello(hello, ..) if hello.answered == question.answered) {
                break;
            }
            let wants_group = matches!(packet.body, Body::Hello(hello, ..) if hello.wants_group());
            assert!(!packet.has(flags::ASK) || !wants_group, "every other listener would get the answer");
            has_asked |= packet.has(flags::ASK);
        }
        assert!(has_asked);
    }

    #[test]
    fn a_listener_returns_although_its_socket_is_never_empty() {
        let (servers, text) = servers();
        let conf = Conf::parse(&text, "paxos.conf").unwrap();
        let mut receiver = GroupReceiver::open(&conf, Clock::start()).unwrap();
        let (address, end) = (receiver.endpoints.addresses()[0], Instant::now() + Duration::from_secs(30));
        let feed = || {
            if Instant::now() < end {
                servers[0].send_to(b"noise", address).unwrap();
            }
        };
        (0..64).for_each(|_| feed());
        while !receiver.is_behind && Instant::now() < end {
            receiver.receive(PAUSE, None, |_| feed()).unwrap();
        }
        assert!(receiver.is_behind && Instant::now() < end);
    }
}
