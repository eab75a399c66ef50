//! Selects the packets of a story, and says what each of them means.

mod lines;
mod summary;

use super::{StoryScope, Subject};
use crate::facts::{EntryId, decided_until, entry_ids, instances};
use crate::outline::{Front, Outline, Part};
use crate::requests::Requests;
use crate::sighting::Sighting;
use crate::votes::{Majority, Stances};
use lines::{Repeatable, StoryLines};
use std::collections::{BTreeMap, BTreeSet};
use wire::{Ballot, Batch, Body, Packet, Phase2b, Role, SessionStatus, flags};
use zerocopy::byteorder::big_endian::U64;

/// One ballot's proposal for one instance.
#[derive(Default)]
struct Proposed {
    at: Option<i128>,
    /// `None` until a complete packet shows them.
    entries: Option<Vec<EntryId>>,
    /// Indices of [`Stances`].
    votes: heapless::Vec<u16, 32>,
    /// When a majority of votes had been seen.
    quorum: Option<i128>,
}

pub struct Teller<'a> {
    subject: Subject,
    found: &'a StoryScope,
    lines: StoryLines,
    requests: Requests,
    /// The packets seen so far. Several captures may contain the same.
    seen: BTreeSet<(Role, u16, u64, u64)>,
    again: u64,
    submitted: BTreeMap<EntryId, i128>,
    resubmitted: u64,
    proposed: BTreeMap<(u32, u64, Ballot), Proposed>,
    retransmitted: u64,
    repeated_votes: u64,
    stances: Stances,
    /// Processes that have shown that they know it to be decided.
    knows: BTreeSet<(Role, u16, u64, u64)>,
    /// Starts of acceptors that have shown that they keep it no more.
    trimmed: BTreeSet<(u16, u64)>,
    first_repair: Option<i128>,
    acknowledged: BTreeMap<EntryId, i128>,
    delivered: BTreeMap<u16, i128>,
}

impl<'a> Teller<'a> {
    pub fn new(subject: Subject, found: &'a StoryScope) -> Teller<'a> {
        Teller {
            subject,
            found,
            lines: StoryLines::default(),
            requests: Requests::default(),
            seen: BTreeSet::new(),
            again: 0,
            submitted: BTreeMap::new(),
            resubmitted: 0,
            proposed: BTreeMap::new(),
            retransmitted: 0,
            repeated_votes: 0,
            stances: Stances::default(),
            knows: BTreeSet::new(),
            trimmed: BTreeSet::new(),
            first_repair: None,
            acknowledged: BTreeMap::new(),
            delivered: BTreeMap::new(),
        }
    }

    /// The instances of the story that the packet names.
    fn named(&self, packet: &Packet) -> Vec<u64> {
        let ranges = instances(packet).filter(|range| !range.is_empty());
        ranges.flat_map(|range| self.found.instances.range(range.first..range.until)).copied().collect()
    }

    fn has_voted(&self, proposal: (u32, u64, Ballot), acceptor: u16, life: u64) -> bool {
        let votes = self.proposed.get(&proposal).map(|proposed| &proposed.votes);
        votes.into_iter().flatten().any(|stance| self.stances.voter(*stance) == (acceptor, life))
    }

    pub fn see(&mut self, sighting: &Sighting) {
        let time_ns = sighting.time_ns;
        let message = sighting.message().filter(|_| !matches!(sighting.part, Part::Sealed(..)));
        let Some((outline, packet)) = &message else { return };
        let packet = packet.as_ref();
        let sender = outline.sender;
        let stamp = (sender.role, sender.id, sender.incarnation, outline.sequence);
        let again = self.seen.contains(&stamp);
        let what = match self.requests.cause(sighting.datagram, outline, packet) {
            Some(request) if request.is_comparison => self.comparison(outline, packet),
            _ => self.meaning(time_ns, outline, packet, again),
        };
        let Some(what) = what else { return };
        if again {
            self.again += 1;
            return;
        }
        self.seen.insert(stamp);
        let step = Repeatable::of(what, outline, packet.map(|packet| (packet, self.named(packet))));
        let Some(packet) = packet else {
            return self.lines.fold(time_ns, step, &format_args!("{outline} (cut)"));
        };
        self.lines.fold(time_ns, step, packet);
        if let Body::Phase2b(body, lives, _) = packet.body {
            self.votes(time_ns, packet, body, lives);
        }
    }

    /// What a packet of a learner's comparison means for the story. Nothing was lost.
    fn comparison(&self, outline: &Outline, packet: Option<&Packet>) -> Option<String> {
        match outline.front {
            Front::Repair { instance, .. } if self.found.instances.contains(&instance) => {
                Some("sent for comparison".into())
            }
            _ => {
                packet.filter(|packet| !self.named(packet).is_empty()).map(|_| "wanted for comparison".into())
            }
        }
    }

    /// What a packet means for the story. `None` if it does not belong to it, or only repeats
    /// another. `packet` is `None` if the capture cut it. `again`: another capture has shown it
    /// already.
    fn meaning(
        &mut self,
        time_ns: i128,
        outline: &Outline,
        packet: Option<&Packet>,
        again: bool,
    ) -> Option<String> {
        let (sender, log) = (outline.sender, outline.header.log.get());
        let batch = packet.and_then(|packet| match packet.body {
            Body::Phase2a(_, batch) | Body::Repair(_, batch) => Some(batch),
            _ => None,
        });
        match outline.front {
            Front::Submit { session, number } => {
                return self.submits(time_ns, (sender.id, session, number), again);
            }
            Front::Phase2a { ballot, instance, .. } if self.found.instances.contains(&instance) => {
                return Some(self.proposes(time_ns, (log, instance, ballot), batch, again));
            }
            Front::Repair { ballot, instance } if self.found.instances.contains(&instance) => {
                self.carries((log, instance, ballot), batch);
                if outline.header.flags & flags::DECIDED == 0 {
                    return Some("told as accepted".into());
                }
                self.first_repair.get_or_insert(time_ns);
                return Some("repaired".into());
            }
            _ => {}
        }
        let packet = packet?;
        let named = self.named(packet);
        match packet.body {
            Body::Phase2b(body, ..) if !named.is_empty() => {
                let (ballot, life) = (body.ballot.get(), body.life.get());
                if named.iter().all(|instance| self.has_voted((log, *instance, ballot), sender.id, life)) {
                    self.repeated_votes += u64::from(!again);
                    return None;
                }
                Some(format!("accepted by {sender}"))
            }
            Body::Phase1b(..) if !named.is_empty() => Some("told to a new leader".into()),
            Body::CatchUp(..) if !named.is_empty() => Some("missed".into()),
            Body::Fetch(..) if !named.is_empty() => Some("asked of an acceptor".into()),
            Body::Report(body) if sender.role == Role::Learner => {
                self.knowing(packet)?;
                match self.part(body.delivered_until.get()) {
                    Some(last) => Some(format!("delivered to i{last} by {sender}")),
                    None => {
                        self.delivered.entry(sender.id).or_insert(time_ns);
                        Some(format!("delivered by {sender}"))
                    }
                }
            }
            Body::Checkpoint(body) if self.is_below(body.kept_from.get()) => {
                let news = self.trimmed.insert((sender.id, sender.incarnation));
                news.then(|| format!("trimmed by {sender}"))
            }
            Body::Ack(_, records) => {
                let before = self.acknowledged.len();
                for record in records.iter().filter(|record| record.status() == Some(SessionStatus::Open)) {
                    let (client, session) = (record.client.get(), record.incarnation.get());
                    let until = (client, session, record.decided_until.get());
                    for id in self.found.entries.range((client, session, 0)..until) {
                        self.acknowledged.entry(*id).or_insert(time_ns);
                    }
                }
                (self.acknowledged.len() > before).then(|| "acknowledged".into())
            }
            _ => self.knowing(packet),
        }
    }

    fn submits(&mut self, time_ns: i128, id: EntryId, again: bool) -> Option<String> {
        if !self.found.entries.contains(&id) {
            return None;
        }
        if self.submitted.contains_key(&id) {
            self.resubmitted += u64::from(!again);
            return Some("submitted again".into());
        }
        self.submitted.insert(id, time_ns);
        Some("submitted".into())
    }

    fn proposes(
        &mut self,
        time_ns: i128,
        (log, instance, ballot): (u32, u64, Ballot),
        batch: Option<Batch>,
        again: bool,
    ) -> String {
        let others = self.proposed.iter().filter(|((_, known, other), proposed)| {
            *known == instance && *other != ballot && proposed.at.is_some()
        });
        let alike = |other: &Ballot| other.to_string() == ballot.to_string();
        let what = match others.map(|((_, _, other), _)| alike(other)).max() {
            None => "proposed",
            Some(false) => "proposed in another ballot",
            // Their ballots print alike, because the incarnation is left out.
            Some(true) => "proposed by another start",
        };
        self.carries((log, instance, ballot), batch);
        let proposed = self.proposed.entry((log, instance, ballot)).or_default();
        if proposed.at.is_some() {
            self.retransmitted += u64::from(!again);
            return "proposed again".into();
        }
        proposed.at = Some(time_ns);
        what.into()
    }

    /// Notes what was proposed for an instance in a ballot.
    fn carries(&mut self, proposal: (u32, u64, Ballot), batch: Option<Batch>) {
        let proposed = self.proposed.entry(proposal).or_default();
        if let (Some(batch), None) = (batch, &proposed.entries) {
            proposed.entries = Some(entry_ids(batch).collect());
        }
    }

    /// The sender knows that all instances below `until` are decided. Returns what is new about
    /// that for the story.
    fn knowing(&mut self, packet: &Packet) -> Option<String> {
        let until = decided_until(packet);
        let last = self.found.instances.range(..until).next_back().copied()?;
        let sender = packet.sender;
        let news = self.knows.insert((sender.role, sender.id, sender.incarnation, last));
        news.then(|| match self.part(until) {
            Some(last) => format!("decided to i{last}, says {sender}"),
            None => format!("decided, says {sender}"),
        })
    }

    /// Whether all of the story's instances are below this one.
    fn is_below(&self, instance: u64) -> bool {
        self.found.instances.last().is_some_and(|last| *last < instance)
    }

    /// The last of the story's instances below `until`, if others follow.
    fn part(&self, until: u64) -> Option<u64> {
        self.found.instances.range(until..).next()?;
        self.found.instances.range(..until).next_back().copied()
    }

    fn votes(&mut self, time_ns: i128, packet: &Packet, body: &Phase2b, lives: &[U64]) {
        let (sender, ballot, life) = (packet.sender, body.ballot.get(), body.life.get());
        let Some(stance) = self.stances.note(sender, life, lives) else { return };
        for instance in self.named(packet) {
            let proposed = self.proposed.entry((packet.header.log.get(), instance, ballot)).or_default();
            if proposed.votes.contains(&stance) {
                continue;
            }
            let _ = proposed.votes.push(stance); // so many are enough
            if proposed.quorum.is_none()
                && let Some(Majority { voters, acceptors }) = self.stances.majority(&proposed.votes)
            {
                proposed.quorum = Some(time_ns);
                let who: Vec<String> = voters.iter().map(|id| format!("A{id}")).collect();
                let what = format!(
                    "instance {instance}: {} of {acceptors} voted in {ballot}: {}",
                    voters.len(),
                    who.join(", ")
                );
                self.lines.add(time_ns, "DECIDED", &what);
            }
        }
    }
}
