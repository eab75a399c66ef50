//! What acceptors say of themselves: promises, lives, who let them in, what they accepted.

use super::instances::Stance;
use super::log::Page;
use super::members::Help;
use super::place::Place;
use super::rule::Rule;
use super::starts::{Promised, Said, Start};
use super::{Judge, by_sequence};
use crate::{Ballot, JoinAnswer, LIVES_MAX, Packet, Phase1b, Phase2b, Range, RangeRecord, Run};
use zerocopy::byteorder::big_endian::U64;

impl Judge {
    /// Judges the promise that a packet of an acceptor names. Some packets also name its life.
    pub(super) fn promises(
        &mut self,
        at: usize,
        place: Place,
        packet: &Packet,
        ballot: Ballot,
        life: Option<u64>,
    ) {
        if packet.header.log.get() == 0 {
            return;
        }
        self.judged(Rule::Promises);
        let (sender, sequence) = (packet.sender, packet.header.sequence());
        let said = Said { sequence, value: ballot, place };
        let start = &mut self.starts[at];
        if let Some(last) = start.promised.say(said) {
            let (first, then) =
                if last.sequence < sequence { (last.value, ballot) } else { (ballot, last.value) };
            let text = format!("{sender} promised {first:#}, and names {then:#} later");
            self.alarms.push((Rule::Promises, text, by_sequence(last, sequence, place)));
        }
        if let Some(fence) = start.fence
            && fence.sequence < sequence
            && fence.value > ballot
        {
            let text =
                format!("{sender} promised {:#} to one that joined, and names {ballot:#} later", fence.value);
            self.alarms.push((Rule::Promises, text, vec![fence.place, place]));
        }
        let Some(life) = life else { return };
        let (known, news) = match start.by_life.iter_mut().find(|known| known.life == life) {
            Some(known) if known.lowest.0 <= ballot && ballot <= known.highest.0 => return,
            Some(known) => {
                if ballot < known.lowest.0 {
                    known.lowest = (ballot, place);
                } else {
                    known.highest = (ballot, place);
                }
                (*known, true)
            }
            None => {
                let new = Promised { life, lowest: (ballot, place), highest: (ballot, place) };
                (new, start.by_life.push(new).is_ok())
            }
        };
        if news {
            self.across_restarts(at, &known);
        }
    }

    /// Whether one start of a process came before another. A clock may have been set back, and a packet
    /// late, so numbers and arrival must agree where the judge does not see everything.
    fn precedes(&self, one: &Start, other: &Start) -> bool {
        if self.exact {
            return one.first.ordinal < other.first.ordinal;
        }
        one.incarnation < other.incarnation && one.first.time_ns < other.first.time_ns
    }

    /// The other starts of the same process.
    fn siblings(&self, at: usize) -> impl Iterator<Item = &Start> {
        let me = &self.starts[at];
        self.starts.iter().filter(|other| {
            (other.role, other.id, other.cluster) == (me.role, me.id, me.cluster)
                && other.incarnation != me.incarnation
        })
    }

    /// The incarnations of earlier starts of the same process.
    fn earlier(&self, at: usize) -> Vec<u64> {
        let earlier = self.siblings(at).filter(|other| self.precedes(other, &self.starts[at]));
        earlier.map(|other| other.incarnation).collect()
    }

    /// Who speaks from one life in several starts remembers what it promised in the earlier ones.
    fn across_restarts(&mut self, at: usize, own: &Promised) {
        let me = &self.starts[at];
        let mut alarms = Vec::new();
        for other in self.siblings(at) {
            let Some(theirs) = other.by_life.iter().find(|theirs| theirs.life == own.life) else { continue };
            let (earlier, later) = match (self.precedes(other, me), self.precedes(me, other)) {
                (true, _) => (theirs.highest, own.lowest),
                (_, true) => (own.highest, theirs.lowest),
                _ => continue,
            };
            if later.0 < earlier.0 {
                let text = format!(
                    "A{} promised {:#}, and names {:#} after a restart, in the same life",
                    me.id, earlier.0, later.0
                );
                alarms.push((Rule::Promises, text, vec![earlier.1, later.1]));
            }
        }
        self.alarms.append(&mut alarms);
    }

    /// An acceptor says from which life it speaks, and which lives of others it knows.
    fn lives(&mut self, at: usize, place: Place, packet: &Packet, (epoch, life): (u16, u64), told: &[U64]) {
        self.judged(Rule::Lives);
        let (sender, sequence) = (packet.sender, packet.header.sequence());
        let start = &mut self.starts[at];
        if let Some(last) = start.life.say(Said { sequence, value: life, place }) {
            let text = format!("{sender} goes back to a life that it had begun anew");
            self.alarms.push((Rule::Lives, text, by_sequence(last, sequence, place)));
        }
        if !told.is_empty() && !told.iter().any(|known| known.get() == life) {
            let text = format!("{sender} speaks from life {life:x}, and knows that it is over");
            self.alarms.push((Rule::Lives, text, vec![place]));
        }
        if core::mem::replace(&mut start.epoch, epoch) != epoch {
            start.told = None;
        }
        let falls = start.told.as_ref().filter(|last| {
            let one_by_one = || last.value.iter().zip(told);
            last.value.len() == told.len()
                && if last.sequence < sequence {
                    one_by_one().any(|(before, now)| now.get() < *before)
                } else {
                    one_by_one().any(|(later, now)| now.get() > *later)
                }
        });
        if let Some(last) = falls {
            let proof = vec![last.place.min(place), last.place.max(place)];
            self.alarms.push((Rule::Lives, format!("{sender} has forgotten a life of another"), proof));
        }
        match &mut start.told {
            Some(last) if last.sequence > sequence => {}
            Some(last) => {
                (last.sequence, last.place) = (sequence, place);
                last.value.clear();
                last.value.extend(told.iter().take(LIVES_MAX).map(|life| life.get()));
            }
            none => {
                let value = told.iter().take(LIVES_MAX).map(|life| life.get()).collect();
                *none = Some(Said { sequence, value, place });
            }
        }
    }

    /// An acceptor promises or votes: it must be one of the set, and have been let in.
    fn speaks(&mut self, place: Place, packet: &Packet, (epoch, life): (u16, u64), told: &[U64]) {
        let id = packet.sender.id;
        self.judged(Rule::Set);
        let mut alarms = core::mem::take(&mut self.alarms);
        if let Some(log) = self.log_of(packet, 0) {
            let members = log.members_of(epoch);
            if !told.is_empty() {
                members.heard(id, told.len(), place);
            }
            if members.size > 0 && members.ids.len() > members.size {
                let ids: Vec<String> = members.ids.iter().map(|(id, _)| format!("A{id}")).collect();
                let text = format!("{} promise or vote in a set of {}", ids.join(", "), members.size);
                alarms.push((Rule::Set, text, members.ids.iter().map(|(_, place)| *place).collect()));
            }
            members.speaks(id, life, place);
        }
        self.alarms = alarms;
    }

    pub(super) fn phase1b(
        &mut self,
        at: usize,
        place: Place,
        packet: &Packet,
        body: &Phase1b,
        told: &[U64],
        runs: &[Run],
    ) {
        let life = body.life.get();
        self.promises(at, place, packet, body.ballot.get(), Some(life));
        let epoch = body.ballot.get().epoch();
        self.lives(at, place, packet, (epoch, life), told);
        self.speaks(place, packet, (epoch, life), told);
        self.judged(Rule::Memory);
        let sender = packet.sender;
        let (blind, complete) = (body.blind_until.get(), body.complete_until.get());
        let told = Range { first: body.from.get().max(blind), until: body.until.get() };
        let page = Page { told, complete_until: complete, runs };
        let (sequence, earlier) = (packet.header.sequence(), self.earlier(at));
        self.with_log(packet, body.from.get(), |log, _, alarms| {
            let before = |start: u64, number: u64| {
                if start == sender.incarnation { number < sequence } else { earlier.contains(&start) }
            };
            log.tells((sender.id, life), &before, &page, place, alarms);
            log.members_of(body.ballot.get().epoch()).sees(sender.id, life, (blind, complete), place);
        });
        self.claims(place, packet, complete);
    }

    pub(super) fn phase2b(
        &mut self,
        at: usize,
        place: Place,
        packet: &Packet,
        body: &Phase2b,
        told: &[U64],
        ranges: &[RangeRecord],
    ) {
        let (life, ballot) = (body.life.get(), body.ballot.get());
        self.promises(at, place, packet, ballot, Some(life));
        let epoch = body.ballot.get().epoch();
        self.lives(at, place, packet, (epoch, life), told);
        self.speaks(place, packet, (epoch, life), told);
        let mut own = told.iter().enumerate().filter(|(_, known)| known.get() == life);
        let index = own.next().map(|(at, _)| at).filter(|_| own.next().is_none());
        let stance = Stance {
            acceptor: packet.sender.id,
            incarnation: packet.sender.incarnation,
            life,
            lives: told.iter().take(LIVES_MAX).map(|life| life.get()).collect(),
            index,
        };
        let first = ranges.first().map_or(body.decided_until.get(), |range| range.range().first);
        self.with_log(packet, first, |log, ordered, alarms| {
            let stamp = (packet.header.sequence(), ballot);
            log.votes(stance, stamp, ranges, (place, ordered), alarms);
        });
        self.claims(place, packet, body.decided_until.get().max(body.complete_until.get()));
    }

    pub(super) fn helped(
        &mut self,
        at: usize,
        place: Place,
        packet: &Packet,
        body: &JoinAnswer,
        told: &[U64],
    ) {
        if packet.header.log.get() == 0 {
            return;
        }
        let (sequence, ballot) = (packet.header.sequence(), body.ballot.get());
        let start = &mut self.starts[at];
        if let Some(last) = start.promised.last()
            && last.sequence > sequence
            && last.value < ballot
        {
            let text = format!("{} promised {ballot:#}, and names {:#} later", packet.sender, last.value);
            self.alarms.push((Rule::Promises, text, vec![place, last.place]));
        }
        if start.fence.is_none_or(|fence| fence.value < ballot) {
            start.fence = Some(Said { sequence, value: ballot, place });
        }
        self.lives(at, place, packet, (ballot.epoch(), body.life.get()), told);
        let acceptor = packet.sender.id;
        let (joiner, top) = (body.joiner.get(), body.top.get());
        let former = body.former.get() != 0 && body.former.get() != joiner;
        if joiner != 0
            && let Some(log) = self.log_of(packet, 0)
        {
            log.members_of(ballot.epoch()).helped(joiner, Help { acceptor, former, top, place });
        }
        self.claims(place, packet, body.complete_until.get());
    }
}
