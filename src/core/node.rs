//! Several roles of one cluster in one process, without I/O. The reactor and the simulator both run it.
//!
//! Each role keeps its own [`Driver`] and address, so on the network a node looks like separate
//! processes. Inside, the node saves work in three ways:
//!
//! - A packet for a sibling goes from the sender's outbox straight to that role.
//! - A proposal or vote from the network is read and authenticated once, for all roles.
//! - Nobody waits for the disk or the application. A role that does is *busy*: it takes no turn, and
//!   its packets wait in a bounded inbox, as they would in the socket of a separate process.
//!
//! The acceptor is busy while a [`DiskJob`] is out. Its packets stay in its outbox until then, those
//! for its siblings included (invariant 4). The learner is busy until its values are consumed.

mod disk;
mod inbox;
mod kinship;
mod routing;
mod seat;

pub use disk::DiskJob;
pub use kinship::{NodeTag, are_siblings, is_hosted, sharing_role};
pub use seat::HostedRole;

use crate::driver::roster::is_from;
use crate::driver::{Driver, Outgoing, Receipt, ReceiveBuffers, Transmit};
use crate::journal::{Journal, Medium};
use crate::protocol::client::Client;
use crate::protocol::learner::Learner;
use crate::protocol::proposer::Proposer;
use crate::protocol::{Nanos, Outbox, Process};
use crate::pure_std::io;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::SocketAddr;
use disk::Disk;
use seat::Seat;
use wire::{Refusal, Role};

/// The order of turns: first those that others wait for.
const TURN_ORDER: [Role; 4] = [Role::Acceptor, Role::Learner, Role::Client, Role::Proposer];
/// How often [`Node::run`] goes through the roles at most. A call on a single node takes three rounds.
const ROUNDS: usize = 4;

/// The roles of one cluster that share a process.
pub struct Node<M> {
    /// In the order of [`Role::GROUPS`].
    seats: [Option<Box<Seat>>; 4],
    disk: Disk<M>,
    /// Holds a sealed packet for a sibling, because decryption is in place.
    scratch: Vec<u8>,
}

/// What a node needs from the system that it runs on.
pub trait Environment<M> {
    /// A role has seen or refused a packet. `group`: the group that it was sent to.
    fn received(&mut self, role: Role, group: Option<Role>, receipt: &Receipt<'_>);
    /// A role has acted. The environment takes the notices, and may add packets.
    fn acted(&mut self, role: Role, process: &dyn Process, out: &mut Outbox);
    /// Sends these packets from the role's address.
    fn send<'a>(&mut self, role: Role, transmits: impl Iterator<Item = Transmit<'a>>);
    /// Packets went to the sibling at this address, and never left the process.
    fn passed(&mut self, role: Role, to: SocketAddr, transmit: &Transmit<'_>);
    /// Runs the job elsewhere, and then hands it to [`Node::job_done`].
    fn start_job(&mut self, job: DiskJob<M>);
}

impl<M: Medium> Default for Node<M> {
    fn default() -> Node<M> {
        Node { seats: Default::default(), disk: Disk::None, scratch: Vec::new() }
    }
}

impl<M: Medium> Node<M> {
    /// Starts a role. Its incarnation must come from the node's [`NodeTag`].
    pub fn add(
        &mut self,
        now: Nanos,
        role: HostedRole,
        mut driver: Driver,
        address: SocketAddr,
        buffers: ReceiveBuffers,
    ) {
        let at = index(driver.me().role);
        assert!(self.seats[at].is_none(), "a node has each role once");
        driver.roster_mut().join_node();
        self.scratch.reserve(driver.out.layout().packet);
        self.seats[at] = Some(Box::new(Seat::start(now, role, driver, address, buffers)));
    }

    /// Gives a durable acceptor its journal, right after [`Node::add`].
    pub fn set_journal(&mut self, journal: Journal<M>) {
        self.disk = Disk::idle(journal);
        let mut seat = self.seats[index(Role::Acceptor)].take().expect("the acceptor was added");
        self.prepare_acceptor(&mut seat);
        self.seats[index(Role::Acceptor)] = Some(seat);
    }

    /// The journal, unless a job has it.
    pub fn journal(&mut self) -> Option<&mut Journal<M>> {
        self.disk.journal()
    }

    /// Ends all roles without a word, as a crash does. Returns the journal, unless a job has it.
    pub fn into_journal(self) -> Option<Journal<M>> {
        self.disk.into_journal()
    }

    /// Ends a role after it has said farewell. An acceptor drops what is not durable yet, and all
    /// packets that may depend on it.
    pub fn remove(&mut self, now: Nanos, role: Role, env: &mut impl Environment<M>) -> Option<HostedRole> {
        let mut seat = self.seats[index(role)].take()?;
        let out = &mut seat.driver.out;
        if let Some(frame) = out.journal() {
            frame.clear();
            out.sent();
        }
        out.farewell();
        if let Some(process) = seat.role.process() {
            env.acted(role, process, out);
        }
        let _ = self.release(now, &mut seat, Ok(()), env); // there is nothing to persist
        Some(seat.role)
    }

    /// Takes a packet from a socket of `owner`: that of this group, or its own. Tells `note` the sender's
    /// address, and why no role may see the packet. Ignores the node's own packets, which multicast loops back.
    #[inline]
    pub fn receive(
        &mut self,
        now: Nanos,
        (owner, group): (Role, Option<Role>),
        from: &SocketAddr,
        bytes: &mut [u8],
        env: &mut impl Environment<M>,
        note: impl FnOnce(&SocketAddr, Option<&Refusal>),
    ) {
        if self.seats.iter().flatten().any(|seat| is_from(seat.driver.me(), bytes)) {
            return;
        }
        let Some(Seat { driver, .. }) = self.seats[index(owner)].as_deref_mut() else { return };
        let origin = driver.roster().origin(from, bytes);
        let from = origin.as_ref().unwrap_or(from);
        let audience = routing::audience(driver.roster(), owner, group, bytes);
        match driver.authenticate(now, from, group, bytes) {
            Ok(authentic) => {
                for seat in self.seats.iter_mut().flatten().filter(|seat| audience.has(seat.name())) {
                    seat.offer(now, from, audience.group, &authentic, env);
                }
                note(from, None);
            }
            Err(receipt) => {
                env.received(owner, group, &receipt);
                note(from, receipt.packet.as_ref().err());
            }
        }
    }

    /// Takes the turns that are due, and those that they cause. Returns whether there were any.
    /// [`Node::deadline`] tells if more are due.
    pub fn run(&mut self, now: Nanos, env: &mut impl Environment<M>) -> bool {
        for round in 0..ROUNDS {
            let mut is_quiet = true;
            for role in TURN_ORDER {
                if let Some(mut seat) = self.seats[index(role)].take_if(|seat| seat.is_due(now)) {
                    self.turn(now, &mut seat, env);
                    self.seats[index(role)] = Some(seat);
                    is_quiet = false;
                }
            }
            if is_quiet {
                return round > 0;
            }
        }
        true
    }

    /// The acceptor goes on after a job that [`Environment::start_job`] took.
    ///
    /// # Errors
    /// That of the write. The acceptor then stays silent for good.
    pub fn job_done(&mut self, now: Nanos, job: DiskJob<M>, env: &mut impl Environment<M>) -> io::Result<()> {
        let Some(mut seat) = self.seats[index(Role::Acceptor)].take() else { return Ok(()) };
        let result = match self.disk.finish(job, &mut seat) {
            Some(written) => {
                self.release(now, &mut seat, written, env).map(|()| self.end_turn(&mut seat, env))
            }
            None => Ok(()),
        };
        seat.awaits_disk |= result.is_err();
        self.prepare_acceptor(&mut seat);
        self.seats[index(Role::Acceptor)] = Some(seat);
        result
    }

    /// When [`Node::run`] is due, even if no packet arrives.
    pub fn deadline(&self) -> Option<Nanos> {
        self.seats.iter().flatten().filter_map(|seat| seat.deadline()).min()
    }

    fn turn(&mut self, now: Nanos, seat: &mut Seat, env: &mut impl Environment<M>) {
        self.prepare_acceptor(seat);
        seat.act(now, env);
        if let Some(job) = self.disk.start_write(seat) {
            return env.start_job(job);
        }
        let _ = self.release(now, seat, Ok(()), env); // there is nothing to persist
        self.end_turn(seat, env);
    }

    fn end_turn(&mut self, seat: &mut Seat, env: &mut impl Environment<M>) {
        seat.wants_turn |= seat.driver.out.take_again();
        seat.timer = seat.driver.deadline();
        if let Some(job) = self.disk.start_read(seat) {
            env.start_job(job);
        }
    }

    /// Tells the acceptor how much its journal can take.
    fn prepare_acceptor(&mut self, seat: &mut Seat) {
        if let HostedRole::Acceptor(acceptor) = &mut seat.role {
            seat.driver.begin_turn(self.disk.journal(), &mut **acceptor);
        }
    }

    /// Lets a role's packets go, unless the write that they depend on has failed.
    fn release(
        &mut self,
        now: Nanos,
        seat: &mut Seat,
        written: io::Result<()>,
        env: &mut impl Environment<M>,
    ) -> io::Result<()> {
        let sender = (seat.name(), seat.address);
        let held = seat.role.process().map_or(&[][..], Process::send_buffer);
        let send = |outgoing: Outgoing<'_>| self.route(now, sender, outgoing, env);
        seat.driver.persist_then_send(now, held, |_| written, send)
    }
}

/// Access to the roles.
impl<M> Node<M> {
    pub fn has(&self, role: Role) -> bool {
        self.seat(role).is_some()
    }

    pub fn driver(&self, role: Role) -> Option<&Driver> {
        self.seat(role).map(|seat| &seat.driver)
    }

    pub fn driver_mut(&mut self, role: Role) -> Option<&mut Driver> {
        self.seat_mut(role).map(|seat| &mut seat.driver)
    }

    pub fn role(&self, role: Role) -> Option<&HostedRole> {
        self.seat(role).map(|seat| &seat.role)
    }

    pub fn proposer(&self) -> Option<&Proposer> {
        if let HostedRole::Proposer(proposer) = self.role(Role::Proposer)? { Some(proposer) } else { None }
    }

    pub fn client(&self) -> Option<&Client> {
        if let HostedRole::Client(client) = self.role(Role::Client)? { Some(client) } else { None }
    }

    /// Follow it with [`Node::request_turn`] if there is something to send.
    pub fn client_mut(&mut self) -> Option<&mut Client> {
        let role = &mut self.seat_mut(Role::Client)?.role;
        if let HostedRole::Client(client) = role { Some(client) } else { None }
    }

    /// The place of the learner. The application may take it out, to consume its values elsewhere.
    pub fn learner_mut(&mut self) -> Option<&mut Option<Box<Learner>>> {
        let role = &mut self.seat_mut(Role::Learner)?.role;
        if let HostedRole::Learner(learner) = role { Some(learner) } else { None }
    }

    /// Makes the role take a turn as soon as it can.
    pub fn request_turn(&mut self, role: Role) {
        if let Some(seat) = self.seat_mut(role) {
            seat.wants_turn = true;
        }
    }

    /// Whether the role can take no turn now.
    pub fn is_busy(&self, role: Role) -> bool {
        self.seat(role).is_none_or(|seat| seat.is_busy() || seat.driver.out.stopping().is_some())
    }

    /// A number that changes whenever a role hears of a decision.
    pub fn progress(&self) -> u64 {
        let processes = self
            .seats
            .iter()
            .flatten()
            .filter(|seat| seat.name() != Role::Learner)
            .filter_map(|seat| seat.role.process());
        processes.fold(0, |sum, process| sum.wrapping_add(process.decided_until()))
    }

    /// The state of the receive buffers, which all roles share.
    pub fn set_buffers(&mut self, buffers: ReceiveBuffers) {
        self.seats.iter_mut().flatten().for_each(|seat| seat.set_buffers(buffers));
    }

    /// Packets that did not fit the role's inbox.
    pub fn inbox_drops(&self, role: Role) -> u32 {
        self.seat(role).map_or(0, Seat::inbox_drops)
    }

    /// The role's own socket has another address now.
    pub fn set_address(&mut self, role: Role, address: SocketAddr) {
        if let Some(seat) = self.seat_mut(role) {
            seat.set_address(address);
        }
    }

    fn seat(&self, role: Role) -> Option<&Seat> {
        self.seats[index(role)].as_deref()
    }

    fn seat_mut(&mut self, role: Role) -> Option<&mut Seat> {
        self.seats[index(role)].as_deref_mut()
    }
}

fn index(role: Role) -> usize {
    role as usize - 1
}
