//! The roles that one process has in a cluster, without I/O. The reactor and the simulator both run it.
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
mod lines;
mod routing;
mod slot;

pub use disk::DiskJob;
pub use kinship::{NodeTag, are_siblings, is_hosted, sharing_role};
pub use slot::HostedRole;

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
use routing::Audience;
use slot::RoleSlot;
use wire::{Refusal, Role};

/// The order of turns: first those that others wait for.
const TURN_ORDER: [Role; 4] = [Role::Acceptor, Role::Learner, Role::Client, Role::Proposer];
/// How often [`Node::run`] goes through the roles at most. A call on a single node takes three rounds.
const ROUNDS: usize = 4;

/// The roles of one cluster that share a process.
pub struct Node<M> {
    /// In the order of [`Role::GROUPS`].
    slots: [Option<Box<RoleSlot>>; 4],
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
        Node { slots: Default::default(), disk: Disk::None, scratch: Vec::new() }
    }
}

impl<M: Medium> Node<M> {
    /// Starts a role. Its incarnation must come from the node's [`NodeTag`]. An acceptor that has
    /// siblings comes after one of them.
    pub fn add(
        &mut self,
        now: Nanos,
        role: HostedRole,
        mut driver: Driver,
        address: SocketAddr,
        buffers: ReceiveBuffers,
    ) {
        let at = index(driver.me().role);
        assert!(self.slots[at].is_none(), "a node has each role once");
        driver.roster_mut().join_node();
        self.scratch.reserve(driver.out.layout().packet);
        let mut slot = RoleSlot::new(role, driver, address, buffers, self.role_count() > 0);
        slot.start(now);
        self.slots[at] = Some(Box::new(slot));
    }

    /// Gives a durable acceptor its journal, right after [`Node::add`].
    pub fn set_journal(&mut self, journal: Journal<M>) {
        self.disk = Disk::idle(journal);
        let mut slot = self.slots[index(Role::Acceptor)].take().expect("the acceptor was added");
        self.prepare_acceptor(&mut slot);
        self.slots[index(Role::Acceptor)] = Some(slot);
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
        let mut slot = self.slots[index(role)].take()?;
        let out = &mut slot.driver.out;
        if let Some(frame) = out.journal() {
            frame.clear();
            out.sent();
        }
        out.farewell();
        if let Some(process) = slot.role.process() {
            env.acted(role, process, out);
        }
        let _ = self.release(now, &mut slot, Ok(()), env); // there is nothing to persist
        Some(slot.role)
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
        if self.slots.iter().flatten().any(|slot| is_from(slot.driver.me(), bytes)) {
            return;
        }
        let is_alone = self.role_count() == 1;
        let Some(RoleSlot { driver, .. }) = self.slots[index(owner)].as_deref_mut() else { return };
        let origin = driver.roster().origin(from, bytes);
        let from = origin.as_ref().unwrap_or(from);
        let audience = match is_alone {
            true => Audience::only(owner, group),
            false => routing::audience(driver.roster(), owner, group, bytes),
        };
        match driver.authenticate(now, from, group, bytes) {
            Ok(authentic) => {
                for slot in self.slots.iter_mut().flatten().filter(|slot| audience.has(slot.name())) {
                    slot.offer(now, from, audience.group, &authentic, env);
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
                is_quiet &= !self.step(now, role, env);
            }
            if is_quiet {
                return round > 0;
            }
        }
        true
    }

    /// Takes one turn of this role, if one is due, and returns whether it was. Use this for a learner
    /// that prints lines or copies batches, because its next turn may overwrite them.
    #[inline]
    pub fn step(&mut self, now: Nanos, role: Role, env: &mut impl Environment<M>) -> bool {
        let Some(mut slot) = self.slots[index(role)].take_if(|slot| slot.is_due(now)) else { return false };
        self.turn(now, &mut slot, env);
        self.slots[index(role)] = Some(slot);
        true
    }

    /// The acceptor goes on after a job that [`Environment::start_job`] took.
    ///
    /// # Errors
    /// That of the write. The acceptor then stays silent for good.
    pub fn job_done(&mut self, now: Nanos, job: DiskJob<M>, env: &mut impl Environment<M>) -> io::Result<()> {
        let Some(mut slot) = self.slots[index(Role::Acceptor)].take() else { return Ok(()) };
        let result = match self.disk.finish(job, &mut slot) {
            Some(written) => {
                self.release(now, &mut slot, written, env).map(|()| self.end_turn(&mut slot, env))
            }
            None => Ok(()),
        };
        slot.awaits_disk |= result.is_err();
        self.prepare_acceptor(&mut slot);
        self.slots[index(Role::Acceptor)] = Some(slot);
        result
    }

    /// When [`Node::run`] is due, even if no packet arrives.
    pub fn deadline(&self) -> Option<Nanos> {
        self.slots.iter().flatten().filter_map(|slot| slot.deadline()).min()
    }

    fn turn(&mut self, now: Nanos, slot: &mut RoleSlot, env: &mut impl Environment<M>) {
        self.prepare_acceptor(slot);
        slot.act(now, env);
        if let Some(job) = self.disk.start_write(slot) {
            return env.start_job(job);
        }
        let _ = self.release(now, slot, Ok(()), env); // there is nothing to persist
        self.end_turn(slot, env);
    }

    fn end_turn(&mut self, slot: &mut RoleSlot, env: &mut impl Environment<M>) {
        slot.wants_turn |= slot.driver.out.take_again();
        slot.timer = slot.driver.deadline();
        if let Some(job) = self.disk.start_read(slot) {
            env.start_job(job);
        }
    }

    /// Tells the acceptor how much its journal can take.
    fn prepare_acceptor(&mut self, slot: &mut RoleSlot) {
        if let HostedRole::Acceptor(acceptor) = &mut slot.role {
            slot.driver.begin_turn(self.disk.journal(), &mut **acceptor);
        }
    }

    /// Lets a role's packets go, unless the write that they depend on has failed.
    fn release(
        &mut self,
        now: Nanos,
        slot: &mut RoleSlot,
        written: io::Result<()>,
        env: &mut impl Environment<M>,
    ) -> io::Result<()> {
        let sender = (slot.name(), slot.address);
        let held = slot.role.process().map_or(&[][..], Process::send_buffer);
        let send = |outgoing: Outgoing<'_>| self.route(now, sender, outgoing, env);
        slot.driver.persist_then_send(now, held, |_| written, send)
    }
}

/// Access to the roles.
impl<M> Node<M> {
    pub fn has(&self, role: Role) -> bool {
        self.slot(role).is_some()
    }

    pub fn driver(&self, role: Role) -> Option<&Driver> {
        self.slot(role).map(|slot| &slot.driver)
    }

    pub fn driver_mut(&mut self, role: Role) -> Option<&mut Driver> {
        self.slot_mut(role).map(|slot| &mut slot.driver)
    }

    pub fn role(&self, role: Role) -> Option<&HostedRole> {
        self.slot(role).map(|slot| &slot.role)
    }

    pub fn proposer(&self) -> Option<&Proposer> {
        if let HostedRole::Proposer(proposer) = self.role(Role::Proposer)? { Some(proposer) } else { None }
    }

    pub fn client(&self) -> Option<&Client> {
        if let HostedRole::Client(client) = self.role(Role::Client)? { Some(client) } else { None }
    }

    /// Follow it with [`Node::request_turn`] if there is something to send.
    pub fn client_mut(&mut self) -> Option<&mut Client> {
        let role = &mut self.slot_mut(Role::Client)?.role;
        if let HostedRole::Client(client) = role { Some(client) } else { None }
    }

    /// The place of the learner. The application may take it out, to consume its values elsewhere.
    pub fn learner_mut(&mut self) -> Option<&mut Option<Box<Learner>>> {
        let role = &mut self.slot_mut(Role::Learner)?.role;
        if let HostedRole::Learner(learner) = role { Some(learner) } else { None }
    }

    /// Makes the role take a turn as soon as it can.
    pub fn request_turn(&mut self, role: Role) {
        if let Some(slot) = self.slot_mut(role) {
            slot.wants_turn = true;
        }
    }

    /// Whether the role can take no turn now.
    pub fn is_busy(&self, role: Role) -> bool {
        self.slot(role).is_none_or(|slot| slot.is_busy() || slot.driver.out.stopping().is_some())
    }

    /// Whether a role has asked to stop.
    pub fn has_stopped_role(&self) -> bool {
        self.slots.iter().flatten().any(|slot| slot.driver.out.stopping().is_some())
    }

    /// A number that changes whenever a role hears of a decision.
    pub fn progress(&self) -> u64 {
        let processes = self
            .slots
            .iter()
            .flatten()
            .filter(|slot| slot.name() != Role::Learner)
            .filter_map(|slot| slot.role.process());
        processes.fold(0, |sum, process| sum.wrapping_add(process.decided_until()))
    }

    /// The state of the receive buffers, which all roles share.
    pub fn set_buffers(&mut self, buffers: ReceiveBuffers) {
        self.slots.iter_mut().flatten().for_each(|slot| slot.set_buffers(buffers));
    }

    /// Packets that did not fit the role's inbox.
    pub fn inbox_drops(&self, role: Role) -> u32 {
        self.slot(role).map_or(0, RoleSlot::inbox_drops)
    }

    /// The role's own socket has another address now.
    pub fn set_address(&mut self, role: Role, address: SocketAddr) {
        if let Some(slot) = self.slot_mut(role) {
            slot.set_address(address);
        }
    }

    /// It leaves out a role that is taking its turn.
    fn role_count(&self) -> usize {
        self.slots.iter().flatten().count()
    }

    fn slot(&self, role: Role) -> Option<&RoleSlot> {
        self.slots[index(role)].as_deref()
    }

    fn slot_mut(&mut self, role: Role) -> Option<&mut RoleSlot> {
        self.slots[index(role)].as_deref_mut()
    }
}

fn index(role: Role) -> usize {
    role as usize - 1
}
