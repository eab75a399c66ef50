//! What the capture has last shown of each process. The [ending](super::ending) is written from it.

use crate::dump::SenderId;
use crate::facts::EntryId;
use crate::outline::Outline;
use std::collections::BTreeMap;
use wire::{AckRecord, Body, HelloMeaning, Kind, Packet, Range, Role, SessionStatus, level, traits};

/// A wait is worth a line and a cause after this time, ns. A healthy cluster answers much sooner.
pub const WAIT_NS: i128 = 1_000_000_000;

/// An id has 16 bits, which bounds each table.
#[derive(Default)]
pub struct Roster {
    pub processes: BTreeMap<SenderId, Presence>,
    /// The latest session of each client.
    pub sessions: BTreeMap<u16, Session>,
    /// By proposer: what it last said about the acceptors.
    pub views: BTreeMap<u16, AcceptorView>,
    /// How many acceptors there are. Only a member of a log says that.
    pub acceptors: Option<usize>,
    /// The most acceptors that an ack has named.
    pub acceptors_min: usize,
    /// The time of the latest packet.
    pub now_ns: i128,
    /// When a batch that the capture lacks was last decided. It may hold any entry that was submitted before.
    pub unread_decision_ns: Option<i128>,
}

#[derive(Default)]
pub struct Presence {
    /// The incarnation and sequence number of its latest packet, and the time of that.
    number: (u64, u64),
    pub heard_ns: i128,
    /// A few packets follow a farewell, so it holds for the whole incarnation.
    pub has_said_farewell: bool,
    pub has_trace_ended: bool,
    /// The capture lies where its regular packets pass, so its silence means something.
    pub is_followed: bool,
    /// It is no plain learner, so it may report only what it has saved.
    pub is_replica: bool,
}

#[derive(Default)]
pub struct Session {
    pub number: u64,
    /// When the client first and last asked for a leader without an answer.
    pub asked_ns: Option<(i128, i128)>,
    submitted_until: u64,
    acknowledged_until: u64,
    /// The first entry that neither an ack nor a decision has covered, and since when it is the first.
    open_from: u64,
    open_since_ns: i128,
    pub submitted_ns: i128,
}

/// How many acceptors a proposer hears, and how many of those can vote. A status has only the voters.
#[derive(Clone, Copy)]
pub struct AcceptorView {
    pub time_ns: i128,
    pub heard: Option<usize>,
    pub voters: usize,
}

/// How far a learner has delivered a log.
#[derive(Default)]
pub struct Progress {
    incarnation: u64,
    pub until: u64,
    /// The first and the last report of this position while more was decided.
    behind_ns: Option<(i128, i128)>,
}

impl Roster {
    /// Notes that a process has sent a packet. `packet` is `None` if the capture has cut it.
    pub fn hear(&mut self, outline: &Outline, packet: Option<&Packet>, time_ns: i128) {
        self.now_ns = self.now_ns.max(time_ns);
        let sender = outline.sender;
        let (process, number) =
            (self.processes.entry(sender.into()).or_default(), (sender.incarnation, outline.sequence));
        if number <= process.number {
            return;
        }
        process.has_said_farewell &= process.number.0 == sender.incarnation;
        (process.number, process.heard_ns, process.has_trace_ended) = (number, time_ns, false);
        process.is_followed |= match outline.kind.whole() {
            Kind::Submit | Kind::Report | Kind::ProcessStatus => true,
            Kind::Hello | Kind::Ack | Kind::Admission => sender.role == Role::Acceptor,
            _ => matches!(sender.role, Role::Acceptor | Role::Proposer),
        };
        match packet.map(|packet| packet.body) {
            Some(Body::Hello(hello, _)) => {
                process.has_said_farewell |= hello.ends(sender);
                if let HelloMeaning::Greeting { level: level::stored::MEMBERS.., traits } = hello.meaning() {
                    process.is_replica = sender.role == Role::Learner && traits & traits::PLAIN == 0;
                }
            }
            Some(Body::Ack(body, _)) => {
                let [heard, blank] = [body.heard, body.blank].map(|bits| bits.get().count_ones() as usize);
                self.acceptors_min = self.acceptors_min.max(heard);
                let (heard, voters) = (Some(heard), heard - blank);
                self.views.insert(sender.id, AcceptorView { time_ns, heard, voters });
            }
            Some(Body::ProcessStatus(body, _)) if sender.role == Role::Proposer => {
                let voters = body.heard.get().count_ones() as usize;
                // A recent ack that agrees says more.
                let known = self.views.get(&sender.id).filter(|view| time_ns - view.time_ns < 2 * WAIT_NS);
                if known.is_none_or(|view| view.voters != voters) {
                    self.views.insert(sender.id, AcceptorView { time_ns, heard: None, voters });
                }
            }
            Some(Body::Phase1b(_, lives, _) | Body::Phase2b(_, lives, _) | Body::JoinAnswer(_, lives))
                if !lives.is_empty() =>
            {
                self.acceptors = Some(lives.len());
            }
            _ => {}
        }
    }

    pub fn end_trace(&mut self, process: SenderId) {
        self.processes.entry(process).and_modify(|process| process.has_trace_ended = true);
    }

    /// Notes a client's question for a leader. Returns how long it has asked.
    pub fn ask(&mut self, client: u16, session: u64, time_ns: i128) -> i128 {
        let known = self.sessions.entry(client).or_default();
        if known.number < session {
            *known = Session { number: session, ..Session::default() };
        }
        let (first_ns, last_ns) = known.asked_ns.get_or_insert((time_ns, time_ns));
        *last_ns = time_ns;
        time_ns - *first_ns
    }

    /// A new leader answers by unicast, which the capture may not show. So only further questions prove a wait.
    pub fn forget_questions(&mut self) {
        self.sessions.values_mut().for_each(|session| session.asked_ns = None);
    }

    pub fn submit(&mut self, (client, session, number): EntryId, time_ns: i128) {
        let Some(session) = self.session(client, session) else { return };
        if session.open_entry().is_none() {
            (session.open_from, session.open_since_ns) = (session.open_from.max(number), time_ns);
        }
        (session.submitted_until, session.submitted_ns) = (session.submitted_until.max(number + 1), time_ns);
    }

    /// Notes that a batch is decided. `entries` is `None` if the capture lacks them.
    pub fn decide(&mut self, entries: Option<&[EntryId]>, time_ns: i128) {
        let Some(entries) = entries else { return self.unread_decision_ns = Some(time_ns) };
        for &(client, number, entry) in entries {
            if let Some(session) = self.sessions.get_mut(&client).filter(|known| known.number <= number) {
                session.asked_ns = None;
                session.close(if session.number == number { entry + 1 } else { u64::MAX }, time_ns);
            }
        }
    }

    /// Returns the entries that no earlier ack has covered.
    pub fn acknowledge(&mut self, record: &AckRecord, time_ns: i128) -> Option<Range> {
        let (client, until) = (record.client.get(), record.decided_until.get());
        self.sessions.entry(client).and_modify(|session| session.asked_ns = None);
        let session = self.session(client, record.incarnation.get())?;
        match record.status()? {
            SessionStatus::Open => session.close(until, time_ns),
            SessionStatus::Ended => session.close(u64::MAX, time_ns),
            SessionStatus::Superseded => {}
        }
        (record.status() == Some(SessionStatus::Open) && session.acknowledged_until < until)
            .then(|| Range::new(std::mem::replace(&mut session.acknowledged_until, until), until))
    }

    /// A session that is past its question, unless a later one has replaced it.
    fn session(&mut self, client: u16, number: u64) -> Option<&mut Session> {
        let known = self.sessions.entry(client).or_default();
        if known.number < number {
            *known = Session { number, ..Session::default() };
        }
        (known.number == number).then(|| {
            known.asked_ns = None;
            known
        })
    }
}

impl Session {
    /// The first entry that waits for its decision, and since when.
    pub fn open_entry(&self) -> Option<(u64, i128)> {
        (self.open_from < self.submitted_until).then_some((self.open_from, self.open_since_ns))
    }

    fn close(&mut self, until: u64, time_ns: i128) {
        if self.open_from < until {
            (self.open_from, self.open_since_ns) = (until, time_ns);
        }
    }
}

impl Progress {
    /// Notes a report while the instances below `horizon` are decided. Returns those that are new in it.
    pub fn report(&mut self, incarnation: u64, until: u64, horizon: u64, time_ns: i128) -> Option<Range> {
        if (incarnation, until) < (self.incarnation, self.until) {
            return None;
        }
        let first = if incarnation == self.incarnation { self.until } else { 0 };
        let since_ns = self.behind_ns.filter(|_| first == until).map_or(time_ns, |(since_ns, _)| since_ns);
        *self = Progress { incarnation, until, behind_ns: (until < horizon).then_some((since_ns, time_ns)) };
        (first < until).then(|| Range::new(first, until))
    }

    /// Since when it reports the same position although more is decided, if that has lasted.
    pub fn stuck_since(&self) -> Option<i128> {
        self.behind_ns
            .filter(|(first_ns, last_ns)| last_ns - first_ns >= WAIT_NS)
            .map(|(first_ns, _)| first_ns)
    }
}
