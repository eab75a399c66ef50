//! What a learner knows decided, and delivers: every instance once, in their order.

use super::checkpoint::{CheckpointPlace, CheckpointReader, NoCheckpoint};
use super::deliver::{Deliver, ValueFormat};
use super::digest::Digest;
use super::log_follower::{LogFollower, PacketAdmission};
use super::log_state::LogState;
use super::output::LineOutput;
use super::quorum::Acceptors;
use super::sessions::{Session, Sessions};
use super::succession::LogPhase;
use super::value_list::{Position, ValueList};
use super::window::{InstanceWindow, SlotLayout};
use crate::limits::ACCEPTORS_MAX;
use crate::protocol::{Nanos, Outbox, Setup};
use wire::{Body, Checkpoint, Packet};

pub struct LearnedLog {
    log: LogFollower,
    acceptors: Acceptors,
    window: InstanceWindow,
    deliver: Deliver,
    digest: Digest,
    /// Instances below are not to be printed. `None`: all that the acceptors still have is.
    from: Option<u64>,
    /// It knows where to begin: see [`LearnedLog::try_settle`].
    settled: bool,
    /// What the acceptors that told so far still have begins with this checkpoint.
    oldest: Option<CheckpointPlace>,
    /// Which acceptors that are.
    told: [bool; ACCEPTORS_MAX],
    /// The instance from which on it delivers.
    begins: u64,
    /// The checkpoint that is read. Until then the window holds the instances with its pieces.
    reader: Option<CheckpointReader>,
    /// By acceptor: it keeps nothing below this instance.
    kept_from: [u64; ACCEPTORS_MAX],
}

impl LearnedLog {
    /// Delivers from this position on, or all that the acceptors still have, in this format.
    pub fn new(setup: &Setup, format: ValueFormat, from: Option<Position>) -> LearnedLog {
        let acceptors = Acceptors::new(&setup.acceptors);
        let space = SlotLayout { batch: setup.layout.batch_room(), ..SlotLayout::default() };
        LearnedLog {
            log: LogFollower::new(&acceptors, setup.suspect).following(from.map_or(0, |from| from.log_id)),
            window: InstanceWindow::new(
                &acceptors,
                2 * setup.sizes.pipeline as usize,
                2 * setup.sizes.pipeline,
                space,
            ),
            deliver: Deliver::new(format, from.unwrap_or_default(), space.batch),
            digest: Digest::new(setup.sizes.interval),
            acceptors,
            from: from.map(|from| from.instance),
            settled: from.is_some(),
            oldest: None,
            told: [false; ACCEPTORS_MAX],
            begins: 0,
            reader: None,
            kept_from: [0; ACCEPTORS_MAX],
        }
    }

    pub fn window(&self) -> &InstanceWindow {
        &self.window
    }

    /// How the session of a client stands.
    pub fn session(&self, client: u16) -> &Session {
        self.deliver.sessions().get(client)
    }

    pub fn sessions(&self) -> &Sessions {
        self.deliver.sessions()
    }

    /// Whether the order goes on in another cluster, or another log.
    pub fn phase(&self) -> &LogPhase {
        &self.deliver.sessions().phase
    }

    /// The same for another cluster, in which the order goes on behind this log. Nothing is delivered
    /// there before it does.
    pub fn in_successor(&self, setup: &Setup) -> LearnedLog {
        let mut log = LearnedLog::new(setup, self.deliver.format, Some(Position::START));
        log.expect(self.deliver.sessions().order_end(self.log_id()));
        log
    }

    /// The former log was delivered up to this position. Delivers nothing until this log is known to
    /// continue from there.
    fn expect(&mut self, behind: Position) {
        self.from = Some(0);
        self.deliver.expect(behind);
    }

    /// What the next log must know if nothing was printed here: the place behind the last value, and what this
    /// log amounts to. This forgets it.
    pub fn take_state(&mut self) -> (Position, LogState) {
        let (end, mut state) = (self.deliver.sessions().order_end(self.log_id()), self.deliver.take_state());
        let ancestors = &mut state.sessions.ancestors;
        ancestors.rotate_left(1);
        ancestors[ancestors.len() - 1] = self.log_id();
        (end, state)
    }

    /// What a program has not taken yet, and the memory that holds the batches.
    pub fn values(&self) -> (&ValueList, &[u8]) {
        (&self.deliver.values, self.window.memory())
    }

    /// The program has taken everything.
    pub fn clear_values(&mut self) {
        self.deliver.values.clear();
    }

    pub fn digest(&self) -> &Digest {
        &self.digest
    }

    /// The log that is followed; 0 while none was heard of.
    pub fn log_id(&self) -> u32 {
        self.log.log_id()
    }

    /// Decides whether a packet may pass. On [`PacketAdmission::Restart`] this log has begun anew:
    /// nothing of the former one was delivered.
    pub fn admit(&mut self, now: Nanos, packet: &Packet<'_>, out: &mut Outbox) -> PacketAdmission {
        let admission = self.log.admit(now, packet, self.delivered_until() > 0, out);
        if admission == PacketAdmission::Restart {
            if self.deliver.from.log_id != 0 {
                // Perhaps the order goes on here, and nothing is missing between.
                self.expect(self.deliver.from);
            }
            self.window.clear(&self.acceptors);
            (self.reader, self.oldest, self.kept_from) = (None, None, [0; ACCEPTORS_MAX]);
            self.told.fill(false);
        }
        admission
    }

    /// Takes what a packet says of the log: a proposal, votes, a watermark, or a decided batch.
    pub fn learn(&mut self, packet: &Packet<'_>) {
        if let Body::Phase2b(..) = packet.body {
            if let Some(acceptor) = self.acceptors.index(packet.sender.id) {
                self.window.vote(acceptor, packet);
            }
        } else {
            self.window.learn(packet);
        }
    }

    /// An instance for which two batches came that cannot both be right, or a checkpoint of another
    /// order. The process must not go on.
    pub fn conflict(&self) -> Option<u64> {
        self.window.conflict().or(self.digest.conflict())
    }

    /// Every instance below is delivered, or was not to be.
    pub fn delivered_until(&self) -> u64 {
        self.digest.until()
    }

    /// The instance from which on it delivers: 0, or that of the checkpoint with which it began.
    pub fn begins(&self) -> u64 {
        self.begins
    }

    /// Whether it is clear where to begin. Whoever wants all that is left first hears of a majority of
    /// the acceptors what they keep, if `waits`. Each trims its own log. What only one of them has
    /// would be gone if that one failed meanwhile.
    pub fn try_settle(&mut self, waits: bool) -> bool {
        let heard = self.told.iter().filter(|told| **told).count() >= self.acceptors.majority();
        if !self.settled && (heard || !waits) {
            self.settled = true;
            if let Some(place) = self.oldest {
                self.read(place);
            }
        }
        self.settled
    }

    /// Goes on from a checkpoint.
    fn read(&mut self, place: CheckpointPlace) {
        self.reader = Some(CheckpointReader::new(place, self.digest.interval()));
        self.window.go_to(place.first);
    }

    /// An acceptor tells what it keeps, and where checkpoints are. Goes on from one if nothing is
    /// lost by that. Returns where the log begins if a majority of the acceptors has trimmed what
    /// this process must deliver next.
    pub fn hears_checkpoint(&mut self, acceptor: u16, body: &Checkpoint) -> Option<u64> {
        let next = self.delivered_until();
        let (latest, oldest) = (CheckpointPlace::latest(body), CheckpointPlace::oldest(body));
        if !self.settled {
            self.told[self.acceptors.index(acceptor)?] = true;
            self.oldest = self.oldest.into_iter().chain(oldest).max_by_key(|place| place.at);
            return None;
        }
        let begins = match self.from {
            Some(from) if latest.at <= from => Some(latest),
            Some(from) => oldest.filter(|place| place.at <= from),
            None => oldest.filter(|_| next == self.begins), // nothing was delivered yet
        };
        if let Some(place) = begins.filter(|place| place.at > next)
            && self.reader.as_ref().is_none_or(|reader| reader.place.is_gone(body))
        {
            self.read(place);
        }
        self.kept_from[self.acceptors.index(acceptor)?] = body.kept_from.get();
        let without = self.kept_from.iter().filter(|kept_from| **kept_from > self.needed());
        (without.count() >= self.acceptors.majority()).then_some(body.kept_from.get())
    }

    /// Whether the next instance is one that is to be printed, and not one that only leads there.
    pub fn has_arrived(&self) -> bool {
        self.reader.is_none() && self.delivered_until() >= self.from.unwrap_or(0)
    }

    /// Whether no acceptor has the instance that must be delivered next.
    pub fn is_gone(&self) -> bool {
        self.kept_from[..self.acceptors.len()].iter().all(|kept_from| *kept_from > self.needed())
    }

    /// The first instance that the acceptors must still have for this learner.
    fn needed(&self) -> u64 {
        self.reader.as_ref().map_or(self.delivered_until(), |reader| reader.place.first)
    }

    /// Delivers the next instance, if it is decided.
    pub fn deliver(&mut self, output: &mut LineOutput) -> bool {
        if !self.settled {
            return false;
        }
        let Some(instance) = self.window.advance() else { return false };
        let (_, batch) = self.window.get(instance).expect("what was decided is held");
        if let Some(reader) = &mut self.reader {
            let mut next = self.digest.until();
            match reader.instance(instance, batch) {
                Ok(None) => return true,
                Ok(Some(state)) => {
                    next = reader.place.at;
                    self.begins = next;
                    self.digest = state.digest.clone();
                    self.deliver.resume(state);
                }
                Err(NoCheckpoint) => {}
            }
            self.reader = None;
            self.window.go_to(next);
            return true;
        }
        let (tail, held) = (self.window.tail(instance), self.window.memory());
        self.deliver.from.log_id = self.log.log_id();
        self.deliver.instance(instance, batch, tail, held, output);
        self.digest.instance(batch);
        true
    }
}
