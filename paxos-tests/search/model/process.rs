//! One acceptor: the shipped one, driven as the engine drives it.

use crate::packets::{LAYOUT, LOG, PacketId, Packets, address, value};
use crate::reader::{self, EmptyAnswer};
use crate::shape::{Plant, Restarts, Shape};
use core::hash::{Hash, Hasher};
use paxos_core::journal::{Frame, FrameHeader, LogMembership, LogRecord};
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::{LogSizes, Outbox, Process as _, Setup, Stop, To};
use paxos_core::timer_wheel::TimerWheel;
use std::collections::BTreeSet;
use std::hash::DefaultHasher;
use wire::{Ballot, Body, Packet, Phase1b, Phase2b, ProcessId, RangeRecord, Role, Run};

/// A start of an acceptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Start {
    pub slot: u8,
    /// The index of the acceptor, one less than its id.
    pub acceptor: u8,
    /// The number of its memory, from 1.
    pub memory: u8,
    /// It restarted with its memory.
    pub again: bool,
    /// It starts without memory. Otherwise it is a member at once.
    pub blank: bool,
}

impl Start {
    /// Lives are ordered in time by the bits above these, as
    /// [`paxos_core::protocol::safety::membership`] makes them.
    const LIFE: u32 = 22;

    pub fn life(memory: u64) -> u64 {
        memory << Start::LIFE
    }

    fn setup(self, shape: &Shape) -> Setup {
        let life = if shape.behind && self.blank { 1 } else { Start::life(self.memory.into()) };
        let incarnation = life + u64::from(self.again);
        Setup {
            me: ProcessId { role: Role::Acceptor, id: u16::from(self.acceptor) + 1, incarnation },
            layout: LAYOUT,
            address: address(self.slot.into()),
            acceptors: shape.ids(),
            continues: false,
            heartbeat: HEARTBEAT,
            suspect: 5_000_000_000,
            seed: 1,
            sizes: if shape.trims {
                LogSizes { keep: 0, ..LogSizes::default() }
            } else {
                LogSizes::default()
            },
        }
    }
}

/// An input of an acceptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    Packet(PacketId),
    /// A restart. The acceptor forgets what was not durable.
    Restart,
    /// The running write ends.
    Sync,
}

/// What an acceptor accepted for an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Held {
    pub instance: u8,
    pub ballot: Ballot,
    pub decided: bool,
    pub value: u8,
}

pub struct Process<'a> {
    shape: &'a Shape,
    packets: &'a Packets,
    start: Start,
    acceptor: Acceptor,
    out: Outbox,
    /// The frames that are durable.
    log: Vec<Vec<u8>>,
    /// The frame that is being written.
    writing: Option<Vec<u8>>,
    joined_blind: bool,
    /// What the acceptor did wrong.
    pub fault: Option<&'static str>,
}

const HEARTBEAT: u64 = 2_000_000_000;

/// These acceptors match no logs. One that does only ignores packets meanwhile, which the model may lose anyway.
fn outbox(setup: &Setup) -> Outbox {
    Outbox::new(LAYOUT, setup.me).with_host(|host| host.matches_logs = false)
}

impl<'a> Process<'a> {
    /// Starts an acceptor. Only a blank one sends packets now, because the others know all members.
    pub fn new(shape: &'a Shape, packets: &'a Packets, start: Start) -> (Process<'a>, Vec<PacketId>) {
        let setup = start.setup(shape);
        let mut out = outbox(&setup);
        if shape.durable {
            out = out.durable();
        }
        let mut process = Process {
            shape,
            packets,
            start,
            acceptor: Acceptor::new(setup.clone()),
            out,
            log: Vec::new(),
            writing: None,
            joined_blind: false,
            fault: None,
        };
        if !start.blank {
            let standing = LogMembership {
                life: Start::life(start.memory.into()),
                log: LOG,
                blind_until: 0,
                founds: 0,
                lives: shape.ids().iter().map(|_| Start::life(1)).collect(),
                helped: shape.ids().iter().map(|_| Start::life(1)).collect(),
                members: None,
            };
            let mut memory = Memory::default();
            if let Some(frame) = process.out.journal() {
                frame.standing(&standing);
                process.log.push(frame.finish(1, 1, 0).0.to_vec());
                frame.clear();
            }
            memory.recall(LogRecord::Membership(standing));
            process.acceptor = Acceptor::remembering(setup, memory);
        }
        let sent = process.begin();
        (process, if start.blank { sent } else { Vec::new() })
    }

    /// Runs from the start until the acceptor may assume that its id is free.
    fn begin(&mut self) -> Vec<PacketId> {
        self.acceptor.start(0, &mut self.out);
        let mut wheel = TimerWheel::default();
        // The first timer of an acceptor ends its wait for another process with its id.
        let settled = self.out.next_timer(&mut wheel).expect("it arms timers when it starts");
        for timer in self.out.take_due_timers(settled, &mut wheel) {
            self.acceptor.timer(0, timer, &mut self.out);
        }
        self.turn()
    }

    pub fn take(&mut self, input: Input) -> Vec<PacketId> {
        let (life, promised, held) = (self.acceptor.life(), self.acceptor.promised(), self.held());
        let was_writing = self.is_writing();
        let sent = match input {
            Input::Packet(id) => {
                let sealed = self.packets.get(id);
                self.acceptor.packet(0, sealed.from, &sealed.packet(), &mut self.out);
                self.turn()
            }
            Input::Restart => {
                self.restart();
                self.begin()
            }
            Input::Sync => self.sync(),
        };
        if self.shape.plant != Plant::Nothing {
            return sent; // let us see what comes of it
        }
        // A restart may forget a promise that nobody was told of. `check_durable` covers all others.
        let may_fall = input == Input::Restart && was_writing;
        if self.acceptor.life() == life && self.acceptor.promised() < promised && !may_fall {
            self.fault = Some("a promise fell");
        }
        let news = self.held().into_iter().filter(|now| !held.contains(now) && !now.decided);
        if input != Input::Restart && news.into_iter().any(|now| now.ballot < promised) {
            self.fault = Some("it accepted below its promise");
        }
        sent
    }

    /// Ends a turn as a node does. Unless writes take time, the frame is durable at once.
    fn turn(&mut self) -> Vec<PacketId> {
        loop {
            self.acceptor.turn(0, &mut self.out);
            if !self.out.take_again() {
                break;
            }
        }
        self.out.take_notices();
        self.joined_blind |= self.acceptor.blind_until() > 0;
        match self.out.stopping() {
            None => {}
            Some(Stop::Conflict { .. }) => self.fault = Some("two values met for one instance"),
            Some(_) => self.fault = Some("it ended"),
        }
        let mut frame = Frame::with_capacity(0);
        if !self.is_writing() && self.out.close_frame(&mut frame) {
            self.writing = Some(frame.finish(1, self.start.slot.into(), 0).0.to_vec());
            if self.shape.writes_take_time {
                self.acceptor.job_begins(0, frame.length(), &mut self.out);
            } else {
                self.end_write();
            }
        }
        self.send()
    }

    /// Ends the running write, and takes the turn that has waited for it.
    fn sync(&mut self) -> Vec<PacketId> {
        if !self.is_writing() {
            return Vec::new();
        }
        self.end_write();
        self.acceptor.job_ends(0, &mut self.out);
        if self.shape.plant == Plant::NextFrameTakenForDurable {
            self.acceptor.turn(0, &mut self.out);
            if self.out.close_frame(&mut Frame::with_capacity(0)) {
                self.out.frame_is_durable();
            }
        }
        let mut sent = self.send();
        self.acceptor.journal_space(u64::MAX, 0);
        sent.append(&mut self.turn());
        sent
    }

    fn end_write(&mut self) {
        self.log.extend(self.writing.take());
        self.out.frame_is_durable();
    }

    pub fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    fn send(&mut self) -> Vec<PacketId> {
        let leaving: Vec<(To, Vec<u8>)> =
            self.out.queued(&[]).map(|(to, bytes)| (to, bytes.to_vec())).collect();
        self.out.sent();
        if self.shape.durable && self.shape.plant == Plant::Nothing {
            self.check_durable(&leaving);
        }
        let slot = usize::from(self.start.slot);
        leaving.iter().flat_map(|(to, bytes)| self.packets.of_acceptor(slot, *to, bytes)).collect()
    }

    /// Reads the log as a restart does.
    fn memory(&self, mut keep: impl FnMut(&LogRecord<'_>) -> bool) -> Memory {
        let mut memory = Memory::default();
        let torn = self.shape.plant == Plant::SentBeforeDurable && self.log.len() > 1;
        for bytes in &self.log[..self.log.len() - usize::from(torn)] {
            let frame = FrameHeader::find(bytes, 1).expect("a frame was written");
            let whole = frame.records(bytes, |_, mut record| {
                if self.shape.plant == Plant::BlindnessForgotten
                    && let LogRecord::Membership(standing) = &mut record
                {
                    standing.blind_until = 0;
                }
                if keep(&record) {
                    memory.recall(record);
                }
            });
            assert!(whole.is_ok_and(|condition| condition.bodies == 0), "what was written is whole");
        }
        memory
    }

    fn restart(&mut self) {
        self.start.again = self.shape.restarts != Restarts::Often;
        let setup = self.start.setup(self.shape);
        let memory = match self.shape.plant {
            Plant::PromisesForgotten => self.memory(|record| !matches!(record, LogRecord::Promised { .. })),
            Plant::VotesForgotten => self.memory(|record| !matches!(record, LogRecord::Accepted { .. })),
            _ => self.memory(|_| true),
        };
        (self.out, self.writing) = (outbox(&setup).durable(), None);
        self.acceptor = Acceptor::remembering(setup, memory);
    }

    /// Checks that a crash right now would make no sent packet untrue (invariant 4).
    fn check_durable(&mut self, leaving: &[(To, Vec<u8>)]) {
        let setup = self.start.setup(self.shape);
        let again = Acceptor::remembering(setup, self.memory(|_| true));
        for (_, bytes) in leaving {
            let durable = match Packet::parse(bytes).expect("only what can be read is sent").body {
                Body::Phase1b(body, _, runs) => promise_holds(&again, body, runs),
                Body::Phase2b(body, _, ranges) => vote_holds(&again, body, ranges),
                Body::JoinAnswer(body, _) => body.ballot.get() <= again.promised(),
                _ => true,
            };
            if !durable {
                self.fault = Some("a packet left before what it says was durable");
            }
        }
    }

    pub fn promised(&self) -> Ballot {
        self.acceptor.promised()
    }

    pub fn life(&self) -> u64 {
        self.acceptor.life()
    }

    pub fn is_member(&self) -> bool {
        self.acceptor.is_member()
    }

    /// Whether it joined blind, and knows everything again.
    pub fn sees_again(&self) -> bool {
        self.joined_blind && self.acceptor.blind_until() == 0
    }

    /// Whether it has forgotten an instance because a checkpoint stands for it.
    pub fn has_trimmed(&self) -> bool {
        self.acceptor.store().kept_from() > 0
    }

    pub fn start(&self) -> Start {
        self.start
    }

    pub fn empty_answer(&self) -> Option<EmptyAnswer> {
        let id = u16::from(self.start.acceptor) + 1;
        self.shape.reads.then(|| reader::empty_answer(self.shape, id, &self.acceptor)).flatten()
    }

    pub fn held(&self) -> Vec<Held> {
        let store = self.acceptor.store();
        let instances = 0..self.shape.instances as u8;
        let held = instances.filter_map(|instance| {
            let held = store.get(instance.into())?;
            Some(Held { instance, ballot: held.ballot, decided: held.decided, value: value(held.bytes) })
        });
        held.collect()
    }

    /// A hash of everything that tells two states of acceptors apart.
    pub fn essence(mut self) -> [u64; 2] {
        let mut essence = self.hashes(());
        // What waits for the disk shows in what each write makes durable, and lets go.
        while self.is_writing() {
            let sent = BTreeSet::from_iter(self.sync());
            essence = self.hashes((essence, sent));
        }
        essence
    }

    fn hashes(&self, more: impl Hash) -> [u64; 2] {
        let memory = self.shape.durable.then(|| self.memory(|_| true));
        [1_u64, 2].map(|salt| {
            let mut hasher = DefaultHasher::new();
            (salt, self.start, self.fault, &more).hash(&mut hasher);
            (&self.acceptor, &memory).hash(&mut hasher);
            if self.shape.plant == Plant::SentBeforeDurable {
                self.log.last().hash(&mut hasher);
            }
            hasher.finish()
        })
    }
}

fn promise_holds(again: &Acceptor, body: &Phase1b, runs: &[Run]) -> bool {
    body.ballot.get() <= again.promised()
        && runs.iter().all(|run| {
            let range = run.range();
            (range.first..range.until).all(|at| again.store().ballot(at) >= run.ballot.get())
        })
}

fn vote_holds(again: &Acceptor, body: &Phase2b, ranges: &[RangeRecord]) -> bool {
    let mut instances = RangeRecord::all(ranges).flat_map(|range| range.first..range.until);
    body.ballot.get() <= again.promised() && instances.all(|at| again.store().ballot(at) >= body.ballot.get())
}
