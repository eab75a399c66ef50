//! The submit queue of a leader: puts each client's entries in order, and acknowledges them.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use crate::limits::SESSIONS;
use crate::protocol::Nanos;
use crate::protocol::outbox::{Outbox, To};
use crate::protocol::safety::proposals::EntryLog;
use crate::protocol::safety::sessions::Sessions;
use crate::protocol::transport::flow::{cost, share};
use core::net::SocketAddr;
use wire::{
    Ack, AckRecord, BEYOND_BITS, ENTRY_OVERHEAD, Entry, Role, SPAN_MAX, SessionStatus, flags, sequence_field,
};
use zerocopy::{FromZeros, IntoBytes};

/// What every client may have on the way, in packets.
const FIRST_PACKETS: u32 = 2;
const NONE: u16 = u16::MAX;
/// Clients that are served at once however short the queue is.
const CLIENTS_LEAST: usize = 16;
/// A client that was silent for this long has no share in the credit any more: 1 s.
const ACTIVE: Nanos = 1_000_000_000;

/// On a full path an ack tells of so many arrivals and decisions together, if as many decisions are still to come.
const ACK_EVERY: u64 = 6;

/// How often a client is told directly which session is the latest, before its group is.
const DIRECT_ANSWERS: usize = 3;

/// A client's session as the leader serves it.
struct ClientSession {
    client: u16,
    incarnation: u64,
    /// Entries below are in the log.
    logged: u64,
    heard: Nanos,
    /// One past the sequence number of the latest packet that came from the client.
    heard_until: u64,
    /// Where the client sends from.
    at: SocketAddr,
    /// Until then the leader sends the client's acks to all clients: an entry came again, so an ack
    /// to this client alone may have been lost.
    shared_until: Nanos,
    /// How much the client may have on the way, as it was last told. The credit begins small, and
    /// doubles with every ack up to the client's share. So when many clients come together, the
    /// leader knows them all before any has much on the way.
    credit: u32,
    /// An ack is owed.
    due: bool,
    /// The sum of the logged and the decided entries at the last ack. `None`: the next one must not wait.
    acked: Option<u64>,
    /// Entries that came too early wait in a pool. Entry n has its place there in field n modulo
    /// the length.
    waiting: [u16; BEYOND_BITS],
    waits: u32,
}

/// What bounds the credit of clients.
#[derive(Clone, Copy, Debug)]
pub struct AckLimits {
    /// The receive buffer of the sockets that clients send to, bytes.
    pub space: u32,
    /// Room in the log, in packets.
    pub free: u64,
    /// The longest packet, bytes.
    pub packet: usize,
    /// Too many batches wait for the leader's path.
    pub is_backlogged: bool,
    /// Every ack takes room from the proposals.
    pub is_path_full: bool,
}

pub struct SubmitQueue {
    room: usize,
    clients: Vec<ClientSession>,
    /// How many it serves at once.
    most: usize,
    /// By client id: the place of its session in `clients`.
    index: Box<[u16]>,
    pool: Box<[u8]>,
    /// By place in the pool: the entries that are too long for it.
    long: BTreeMap<u16, Box<[u8]>>,
    /// By place in the pool: the length of the entry, and how it tells where values end.
    kept: Box<[(u16, u16)]>,
    free: Vec<u16>,
    due: Vec<u16>,
    /// Whose entries are drained first.
    first: usize,
    turned_away: heapless::Vec<(u16, u64, SessionStatus, SocketAddr), 64>,
    /// Where the latest of those were sent. A rival with the same id must not take an answer for its own, so
    /// it goes to all clients only after several direct ones were in vain.
    told: heapless::HistoryBuf<SocketAddr, 32>,
    /// So many clients listen that each gets its acks alone.
    pub is_crowded: bool,
    /// How many clients were heard lately, and when they are counted again.
    active: (u64, Nanos),
}

impl SubmitQueue {
    /// A packet holds an entry of `room` bytes. So many entries may wait, and half as many clients are served at once.
    pub fn new(room: usize, waiting: u16) -> SubmitQueue {
        let clients = usize::from(waiting / 2).max(CLIENTS_LEAST);
        SubmitQueue {
            room,
            most: clients,
            clients: Vec::with_capacity(clients),
            index: vec![NONE; SESSIONS].into_boxed_slice(),
            pool: vec![0; usize::from(waiting) * room].into_boxed_slice(),
            long: BTreeMap::new(),
            kept: vec![(0, 0); waiting.into()].into_boxed_slice(),
            free: (0..waiting).collect(),
            due: Vec::with_capacity(clients),
            first: 0,
            turned_away: heapless::Vec::new(),
            told: heapless::HistoryBuf::new(),
            is_crowded: false,
            active: (1, 0),
        }
    }

    /// Forgets everything that is not decided. Another leader, or another ballot, begins with what
    /// the log says.
    pub fn clear(&mut self) {
        for at in 0..self.clients.len() {
            self.release(at);
            self.index[usize::from(self.clients[at].client)] = NONE;
        }
        self.clients.clear();
        self.due.clear();
        self.turned_away.clear();
    }

    /// An entry came from this address, in the packet of this sequence number.
    #[inline(always)] // Reading the entry from memory would wait for the copy of the one before.
    pub fn submit(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        sequence: u64,
        entry: Entry<'_>,
        log: &mut impl EntryLog,
    ) {
        let applied = *log.session(entry.client);
        if entry.incarnation < applied.incarnation {
            let _ =
                self.turned_away.push((entry.client, applied.incarnation, SessionStatus::Superseded, from));
            return;
        }
        if entry.incarnation == applied.incarnation && applied.ended {
            let _ = self.turned_away.push((entry.client, applied.incarnation, SessionStatus::Ended, from));
            return;
        }
        let decided = if entry.incarnation == applied.incarnation { applied.next } else { 0 };
        let Some(at) = self.session(now, entry, decided, from, log) else { return };
        let place = (entry.number % BEYOND_BITS as u64) as usize;
        let session = &mut self.clients[at];
        (session.heard, session.at) = (now, from);
        session.heard_until = session.heard_until.max(sequence + 1);
        if entry.number < session.logged || session.waiting[place] != NONE {
            session.shared_until = now + ACTIVE;
        }
        let known =
            entry.piece.len() > self.room.max(SPAN_MAX - ENTRY_OVERHEAD) || entry.number < session.logged;
        if !known && entry.number == session.logged && session.waiting[place] == NONE && log.append(entry) {
            session.logged += 1;
            // A client with one entry in flight gets a single ack, on decision, and so wakes only
            // once.
            if entry.number > decided || session.waits > 0 {
                self.owe(at);
            }
        } else {
            session.acked = None;
            self.owe(at);
            if known {
                return;
            }
            self.keep(at, entry);
        }
        self.drain(at, log);
    }

    /// A client asks for the latest session of its id. If there is no room for the answer, it asks
    /// again.
    pub fn tell_latest(&mut self, client: u16, from: SocketAddr, sessions: &Sessions) {
        let served = self.clients.get(usize::from(self.index[usize::from(client)]));
        let latest = sessions.get(client).incarnation.max(served.map_or(0, |session| session.incarnation));
        let _ = self.turned_away.push((client, latest, SessionStatus::Superseded, from));
    }

    /// Moves entries that waited into the log, as far as they are in order and there is room.
    pub fn drain_all(&mut self, log: &mut impl EntryLog) {
        if self.free.len() == self.kept.len() {
            return;
        }
        // Begins with another client each time: when the log is nearly full, the first one takes
        // all the room.
        self.first = self.first.wrapping_add(1);
        for turn in 0..self.clients.len() {
            let at = (turn + self.first % self.clients.len()) % self.clients.len();
            if self.clients[at].waits > 0 {
                self.drain(at, log);
            }
        }
    }

    /// When this client last submitted an entry; 0 if the queue does not serve it.
    pub fn heard(&self, client: u16) -> Nanos {
        self.clients.get(usize::from(self.index[usize::from(client)])).map_or(0, |session| session.heard)
    }

    /// Entries of this client were decided: it is owed an ack.
    #[inline]
    pub fn decided(&mut self, client: u16) {
        let at = self.index[usize::from(client)];
        if at != NONE {
            self.owe(at.into());
        }
    }

    /// Notes that this client is owed an ack.
    #[inline]
    fn owe(&mut self, at: usize) {
        if !core::mem::replace(&mut self.clients[at].due, true) {
            self.due.push(at as u16);
        }
    }

    #[inline]
    pub fn owes_acks(&self) -> bool {
        !self.due.is_empty() || !self.turned_away.is_empty()
    }

    /// Sends the acks that are owed, behind this body.
    pub fn acknowledge(
        &mut self,
        now: Nanos,
        sessions: &Sessions,
        body: Ack,
        AckLimits { space, free, packet, is_backlogged, is_path_full }: AckLimits,
        out: &mut Outbox,
    ) {
        if !self.owes_acks() {
            return;
        }
        if now >= self.active.1 {
            let active =
                self.clients.iter().filter(|session| now.saturating_sub(session.heard) < ACTIVE).count();
            self.active = (active.max(1) as u64, now + ACTIVE / 20);
        }
        let whole = share(space).min(free * cost(packet));
        let least = FIRST_PACKETS as u64 * cost(packet);
        let credit = (whole / self.active.0).max(least).min(u32::MAX.into()) as u32;
        let fair_share = if is_backlogged { self.mean_backlog(sessions) } else { u64::MAX };
        let mut records: heapless::Vec<AckRecord, 18> = heapless::Vec::new();
        let layout = out.layout();
        let room = layout.room_behind(size_of::<Ack>()) - 20; // the header of IPv6 is that much longer
        let per_packet = records.capacity().min(room / size_of::<AckRecord>());
        let mut add = |record: AckRecord, alone: Option<SocketAddr>, out: &mut Outbox| {
            if let Some(to) = alone {
                return out.send_flagged(To::Peer(to), flags::LEADING, &body, &[record.as_bytes()]);
            }
            let _ = records.push(record);
            if records.len() == per_packet {
                out.send_flagged(To::Group(Role::Client), flags::LEADING, &body, &[records.as_bytes()]);
                records.clear();
            }
        };
        for &(client, incarnation, status, from) in &self.turned_away {
            let mut record = AckRecord::new_zeroed();
            (record.client, record.incarnation, record.status) =
                (client.into(), incarnation.into(), status as u8);
            if status == SessionStatus::Superseded {
                record.beyond = sessions.input_note(client);
            }
            let is_direct =
                self.is_crowded || self.told.iter().filter(|told| **told == from).count() < DIRECT_ANSWERS;
            self.told.write(from);
            add(record, is_direct.then_some(from), out);
        }
        for &at in &self.due {
            let session = &mut self.clients[usize::from(at)];
            session.due = false;
            let undecided = session.undecided(sessions);
            let events = 2 * session.logged - undecided;
            if is_path_full
                && undecided > ACK_EVERY
                && session.acked.is_some_and(|acked| events < acked + ACK_EVERY)
            {
                continue;
            }
            session.acked = Some(events);
            session.credit =
                session.credit.saturating_mul(2).clamp(FIRST_PACKETS * cost(packet) as u32, credit);
            let mut record = sessions.ack(session.client, session.incarnation);
            if undecided >= fair_share {
                session.credit = 0;
            }
            record.credit = session.credit.into();
            session.received(&mut record);
            add(record, self.is_crowded.then_some(session.at), out);
        }
        if !records.is_empty() {
            let to = self.only_due(now, out).map_or(To::Group(Role::Client), To::Peer);
            out.send_flagged(to, flags::LEADING, &body, &[records.as_bytes()]);
        }
        self.due.clear();
        self.turned_away.clear();
    }

    /// How many undecided entries a client has on average, among those that have any. It is never 0.
    fn mean_backlog(&self, sessions: &Sessions) -> u64 {
        let backlogs =
            self.clients.iter().map(|session| session.undecided(sessions)).filter(|entries| *entries > 0);
        let (clients, entries) =
            backlogs.fold((0, 0), |(clients, sum), entries| (clients + 1, sum + entries));
        u64::checked_div(entries, clients).unwrap_or(1)
    }

    /// The address of the only client that an ack is owed to. That ack need not wake the other
    /// clients, nor use their links. Within a node no ack gets lost.
    fn only_due(&self, now: Nanos, out: &Outbox) -> Option<SocketAddr> {
        match self.due[..] {
            [at] if self.turned_away.is_empty() => {
                let session = &self.clients[usize::from(at)];
                (now >= session.shared_until || out.is_sibling(To::Peer(session.at))).then_some(session.at)
            }
            _ => None,
        }
    }

    /// The place of a client's session, which is made if it is new. `None` if the leader serves a
    /// later session of that client. There is one exception: if the later session has nothing in
    /// the log, and was silent for a second, it has ended without a trace. Then the earlier one
    /// goes on.
    fn session(
        &mut self,
        now: Nanos,
        Entry { client, incarnation, .. }: Entry<'_>,
        decided: u64,
        from: SocketAddr,
        log: &impl EntryLog,
    ) -> Option<usize> {
        let is_silent = |session: &ClientSession| now.saturating_sub(session.heard) >= ACTIVE;
        let served = usize::from(self.index[usize::from(client)]);
        let at = if let Some(session) = self.clients.get(served) {
            let gone = session.logged == 0 && is_silent(session);
            if session.incarnation == incarnation {
                return Some(served);
            }
            if session.incarnation > incarnation && !gone {
                return None;
            }
            served
        } else if self.clients.len() < self.most {
            self.active.1 = 0; // one more shares
            self.clients.len()
        } else {
            // The client that was silent for longest gives way. It loses nothing: its session lives
            // in the log. Clients that are held back never fall silent, and may be waiting for an exempt one.
            let (oldest, session) =
                self.clients.iter().enumerate().min_by_key(|(_, session)| session.heard)?;
            if !is_silent(session) && !log.is_exempt(client) {
                return None;
            }
            self.index[usize::from(session.client)] = NONE;
            oldest
        };
        let mut new = ClientSession {
            client,
            incarnation,
            logged: decided,
            heard: now,
            heard_until: 0,
            at: from,
            shared_until: 0,
            credit: 0,
            due: false,
            acked: None,
            waiting: [NONE; BEYOND_BITS],
            waits: 0,
        };
        if at < self.clients.len() {
            self.release(at);
            new.due = self.clients[at].due; // it stands in the list of those that are due
            self.clients[at] = new;
        } else {
            self.clients.push(new);
        }
        self.index[usize::from(client)] = at as u16;
        Some(at)
    }

    fn keep(&mut self, at: usize, entry: Entry<'_>) {
        let session = &mut self.clients[at];
        let place = (entry.number % BEYOND_BITS as u64) as usize;
        if entry.number - session.logged >= BEYOND_BITS as u64 || session.waiting[place] != NONE {
            return;
        }
        let Some(free) = self.free.pop() else { return };
        session.waiting[place] = free;
        session.waits += 1;
        self.kept[usize::from(free)] = (entry.piece.len() as u16, entry.ends);
        if entry.piece.len() > self.room {
            self.long.insert(free, entry.piece.into());
        } else {
            self.pool[usize::from(free) * self.room..][..entry.piece.len()].copy_from_slice(entry.piece);
        }
    }

    fn drain(&mut self, at: usize, log: &mut impl EntryLog) {
        let session = &mut self.clients[at];
        while session.waits > 0 {
            let place = (session.logged % BEYOND_BITS as u64) as usize;
            let slot = session.waiting[place];
            if slot == NONE {
                return;
            }
            let (length, ends) = self.kept[usize::from(slot)];
            let piece = match self.long.get(&slot) {
                Some(piece) => piece,
                None => &self.pool[usize::from(slot) * self.room..][..length.into()],
            };
            let (client, incarnation, number) = (session.client, session.incarnation, session.logged);
            if !log.append(Entry { client, incarnation, number, ends, piece }) {
                return;
            }
            session.waiting[place] = NONE;
            session.waits -= 1;
            session.logged += 1;
            self.long.remove(&slot);
            self.free.push(slot);
        }
    }

    /// Gives the places of waiting entries back to the pool.
    fn release(&mut self, at: usize) {
        let session = &mut self.clients[at];
        for place in &mut session.waiting {
            if *place != NONE {
                self.long.remove(place);
                self.free.push(core::mem::replace(place, NONE));
            }
        }
        session.waits = 0;
    }
}

impl ClientSession {
    /// How many of its entries are in the log, and not decided.
    #[inline]
    fn undecided(&self, sessions: &Sessions) -> u64 {
        let applied = sessions.get(self.client);
        self.logged.saturating_sub(if applied.incarnation == self.incarnation { applied.next } else { 0 })
    }

    /// Fills in which entries have come.
    fn received(&self, record: &mut AckRecord) {
        let came = |number: u64| self.waiting[(number % BEYOND_BITS as u64) as usize] != NONE;
        let end = self.logged + BEYOND_BITS as u64;
        let mut received = self.logged;
        if self.waits > 0 {
            while received < end && came(received) {
                received += 1;
            }
            for number in received + 1..end {
                let bit = (number - received - 1) as usize;
                record.beyond[bit / 8] |= u8::from(came(number)) << (bit % 8);
            }
        }
        record.received_until = received.max(record.decided_until.get()).into();
        record.heard_until = sequence_field(self.heard_until);
    }
}

#[cfg(test)]
mod tests;
