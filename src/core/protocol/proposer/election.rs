//! Election: who should lead (invariant 36). It only suggests. Ballots decide, so a wrong suggestion
//! costs time, never the order.
//!
//! The owner of the highest ballot has a *term*, which each sign of that proposer renews. Nobody
//! campaigns during a term, unless its owner offers the lead to a better proposer. After a term the
//! proposers take turns by rank.

use crate::limits::{ACCEPTORS_MAX, PEERS_MAX};
use crate::protocol::Nanos;
use crate::protocol::notice::{CampaignCause as Cause, Notice};
use crate::protocol::outbox::Outbox;
use core::cmp::Ordering;
use wire::{Ballot, Body, MemberList, Packet, ProcessId, Reach, flags};

/// A wait that grows fourfold with every relapse, and starts over after a long time without one.
#[derive(Clone, Copy, Default)]
pub struct Backoff {
    wait: Nanos,
    until: Nanos,
}

impl Backoff {
    pub fn fail(&mut self, now: Nanos, shortest: Nanos) {
        if now >= self.until + 8 * self.wait {
            self.wait = shortest;
        } else if !self.waits(now) {
            self.wait = (4 * self.wait).min(256 * shortest);
        }
        self.until = now + self.wait;
    }

    pub fn waits(&self, now: Nanos) -> bool {
        now < self.until
    }
}

/// Another proposer.
#[derive(Clone, Copy, Default)]
struct Peer {
    id: u16,
    incarnation: u64,
    /// Since when it has been heard, in one start and without a silence of the suspicion time.
    since: Nanos,
    heard: Nanos,
    /// It is silent, or said that it ends.
    gone: bool,
    /// The member list no longer has its node, so its silence is expected.
    removed: bool,
    /// The sequence number of its latest heartbeat.
    sequence: u64,
    unfit: bool,
    lags: bool,
    reach: Option<Reach>,
    /// How its reach compares to that of this process, and since when.
    margin: Option<(Ordering, Nanos)>,
    distrust: Backoff,
}

impl Peer {
    fn owns(&self, ballot: Ballot) -> bool {
        !ballot.is_zero() && (ballot.proposer(), ballot.incarnation()) == (self.id, self.incarnation)
    }

    /// An unknown reach counts as equal.
    fn compare_reach(&self, own: Option<u8>) -> Ordering {
        self.reach.zip(own).map_or(Ordering::Equal, |(theirs, own)| theirs.acceptors.cmp(&own))
    }
}

#[derive(Default)]
pub struct Election {
    id: u16,
    /// The id that counts as the lowest, by the member list.
    preferred: Option<u16>,
    /// That proposer has had no term since the operator named it.
    is_choice_new: bool,
    /// The id and the [`wire::ListedNode::since`] of each voter. Empty without a list: any proposer may lead.
    voters: heapless::Vec<(u16, u32), ACCEPTORS_MAX>,
    suspect: Nanos,
    /// The measured round trip to the farthest server.
    pub round_trip: Nanos,
    /// How many acceptors this process hears, as it has told the others.
    pub reach: Option<u8>,
    peers: heapless::Vec<Peer, PEERS_MAX>,
    born: Nanos,
    looked: Nanos,
    /// The ballot of the latest term, and when that term expires.
    ballot: Ballot,
    expires: Nanos,
    /// When the owner of a term last gave a sign of life, directly or through an acceptor.
    pub renewed: Nanos,
    /// Why and since when no other proposer has a term.
    vacancy: Option<(Cause, Nanos)>,
    /// How much of the recent past this process was not running.
    asleep: Nanos,
}

/// The term.
impl Election {
    pub fn new(id: u16, suspect: Nanos) -> Election {
        Election { id, suspect, ..Election::default() }
    }

    pub fn start(&mut self, now: Nanos) {
        (self.born, self.looked, self.vacancy) = (now, now, Some((Cause::NoLeader, now)));
    }

    /// Another proposer was seen to campaign for this ballot, or to lead it.
    pub fn renew(&mut self, now: Nanos, ballot: Ballot) {
        let has_recovered = matches!(self.cause(), Some(Cause::Silent | Cause::Unfit))
            && self.owner().is_none_or(|owner| !owner.unfit);
        if ballot > self.ballot || ballot == self.ballot && has_recovered {
            (self.ballot, self.vacancy) = (ballot, None);
        }
        if ballot == self.ballot {
            self.expires = now + self.suspect;
            self.renewed = now;
        }
    }

    /// An acceptor reports that it has heard the owner of this ballot at some time after `since`.
    ///
    /// If this process has heard the owner in that span too, the report may tell of the same packet.
    /// Dating it to now would add up to a heartbeat to the term of a dead leader.
    pub fn renew_by_report(&mut self, now: Nanos, ballot: Ballot, since: Nanos) {
        let owner = self.owner().filter(|owner| owner.owns(ballot) && owner.heard > since);
        self.renew(owner.map_or(now, |owner| owner.heard.max(self.renewed)), ballot);
    }

    /// An acceptor has promised this ballot, whose owner gets one turn to show itself. A process that
    /// knows of no earlier term cannot tell how old the promise is.
    pub fn promised(&mut self, now: Nanos, ballot: Ballot) {
        if ballot > self.ballot && !self.ballot.is_zero() {
            (self.ballot, self.expires, self.vacancy) = (ballot, now + self.turn(), None);
        }
    }

    /// Suspends the term for as long as somebody asks the leader in vain.
    pub fn judge_service(&mut self, now: Nanos, unserved: Option<ProcessId>) {
        if self.is_led() {
            let since = self.vacancy.map_or(now, |(_, since)| since);
            self.vacancy = unserved.map(|asker| (Cause::Unserved { asker }, since));
        }
    }

    /// This process campaigns. Returns the ballot of the former term.
    pub fn campaign(&mut self, now: Nanos, ballot: Ballot, cause: Cause) -> Ballot {
        self.end_term(now, cause);
        self.vacancy = Some((Cause::Retry, now));
        core::mem::replace(&mut self.ballot, ballot)
    }

    /// This process gives up its ballot.
    pub fn resign(&mut self, now: Nanos, cause: Cause) {
        self.vacancy = self.vacancy.and(Some((cause, now)));
    }

    fn end_term(&mut self, now: Nanos, cause: Cause) {
        if self.is_led() {
            self.vacancy = Some((cause, now));
            if let Some(owner) = self.peers.iter_mut().find(|peer| peer.id == self.ballot.proposer())
                && !matches!(cause, Cause::Exited | Cause::Members | Cause::Precedence)
            {
                owner.distrust.fail(now, self.suspect);
            }
        }
    }

    /// Whether another proposer leads or campaigns, as far as is known.
    pub fn is_led(&self) -> bool {
        matches!(self.cause(), None | Some(Cause::Unserved { .. }))
    }

    fn cause(&self) -> Option<Cause> {
        self.vacancy.map(|(cause, _)| cause)
    }

    fn owner(&self) -> Option<&Peer> {
        self.rivals().find(|peer| peer.owns(self.ballot))
    }

    /// The time that a proposer gets to take the lead, before the next one may.
    fn turn(&self) -> Nanos {
        self.suspect / 2 + 2 * self.round_trip
    }

    /// Why this proposer should campaign, if each better one has had its turn.
    pub fn cause_to_lead(&self, now: Nanos, unfit: bool, ready: bool) -> Option<Cause> {
        let (cause, since) = self.vacancy?;
        // If all fail, as with full disks, the owner keeps trying. More promises would only take space.
        if unfit && cause == Cause::Unfit && self.owner().is_some() {
            return None;
        }
        // A proposer that has just started may be gone again in a moment.
        let is_new = |since| now < since + self.suspect;
        let follows = self.ballot.is_zero() || self.ballot.proposer() != self.id;
        let own = (unfit, follows, is_new(self.born), Ordering::Equal, !ready, self.order(self.id));
        let is_better = |peer: &&Peer| {
            let has_failed = peer.unfit || peer.distrust.waits(now) || peer.owns(self.ballot);
            let misses = peer.compare_reach(self.reach).reverse();
            (has_failed, true, is_new(peer.since), misses, peer.lags, self.order(peer.id)) < own
        };
        let ahead = self.rivals().filter(is_better).count() as u64;
        (now >= since + ahead * self.turn()).then_some(cause)
    }

    /// The best proposer that has been better than this leader for the suspicion time. A leader that is
    /// `holding_against` a proposer yields only to the greater reach of another one.
    pub fn successor(&self, now: Nanos, holding_against: Option<u16>) -> Option<u16> {
        let rank = |peer: &Peer| {
            let (margin, _) = peer.margin.filter(|(_, since)| now >= since + self.suspect)?;
            // The operator's choice counts more than reach for one term, because not every proposer sees it fail.
            let is_chosen = self.preferred == Some(peer.id) && self.is_choice_new;
            let is_free = holding_against.is_none_or(|id| id != peer.id && margin.is_gt());
            let is_able = !peer.lags && !peer.distrust.waits(now);
            (is_free && is_able).then(|| (!is_chosen, margin.reverse(), self.order(peer.id)))
        };
        let own = (self.preferred != Some(self.id), Ordering::Equal, self.order(self.id));
        self.rivals().filter_map(rank).min().filter(|best| *best < own).map(|(.., (_, id))| id)
    }

    /// Why the leader has offered the lead to this process.
    pub fn cause_of_offer(&self) -> Cause {
        let reaches_more = self.owner().is_some_and(|owner| owner.compare_reach(self.reach).is_lt());
        if reaches_more { Cause::Reach } else { Cause::Precedence }
    }

    fn order(&self, id: u16) -> (bool, u16) {
        (self.preferred != Some(id), id)
    }
}

/// The other proposers.
impl Election {
    /// Any packet from a proposer shows that it lives. An unknown one counts as fit until its
    /// heartbeat says more. Returns whether it was known.
    pub fn alive(&mut self, now: Nanos, sender: ProcessId, out: &mut Outbox) -> bool {
        let (id, incarnation) = (sender.id, sender.incarnation);
        let margin = Some((Ordering::Equal, now));
        let new = Peer { id, incarnation, since: now, heard: now, margin, ..Peer::default() };
        let Some(peer) = self.peers.iter_mut().find(|peer| peer.id == id) else {
            if self.peers.is_full() {
                self.peers.retain(|peer| !peer.gone);
            }
            if self.peers.push(new).is_ok() {
                out.notice(Notice::Returned { proposer: id });
            }
            return false;
        };
        let (known, is_silent) = (!peer.gone, now >= peer.heard + self.suspect);
        if known && incarnation == peer.incarnation {
            peer.heard = now;
        } else if incarnation <= peer.incarnation && !is_silent {
            return true; // This is a delayed packet of a start that is over.
        } else {
            *peer = Peer { distrust: peer.distrust, removed: peer.removed, ..new };
            if self.ballot.proposer() == id && self.ballot.incarnation() < incarnation {
                self.end_term(now, Cause::Restarted);
            }
        }
        if !known {
            out.notice(Notice::Returned { proposer: id });
        }
        known
    }

    /// Takes a heartbeat or a reach. `highest` is the highest ballot that this process has heard of.
    pub fn hears(&mut self, now: Nanos, packet: &Packet<'_>, highest: Ballot) {
        let (sequence, own_reach) = (packet.header.sequence(), self.reach);
        let Some(peer) = self.peer(packet.sender).filter(|peer| sequence >= peer.sequence) else { return };
        let ballot = match packet.body {
            Body::Heartbeat(body) => body.ballot.get(),
            Body::Reach(body, _) => return peer.reach = Some(*body),
            _ => return,
        };
        peer.sequence = sequence;
        (peer.unfit, peer.lags) = (packet.has(flags::UNFIT), !packet.has(flags::READY));
        let margin = peer.compare_reach(own_reach);
        let since = peer.margin.filter(|(before, _)| *before == margin).map_or(now, |(_, since)| since);
        peer.margin = (!peer.unfit).then_some((margin, since));
        let peer = *peer;
        // A heartbeat names the highest ballot that its sender has heard of, perhaps not its own.
        if peer.owns(ballot) && (ballot >= highest || packet.has(flags::LEADING)) {
            self.renew(now, ballot);
        }
        match peer.owns(self.ballot) {
            true if peer.unfit => self.end_term(now, Cause::Unfit),
            true => self.renew(now, self.ballot),
            false => {}
        }
    }

    /// A proposer says that this start of it ends.
    pub fn ends(&mut self, now: Nanos, sender: ProcessId) {
        if let Some(peer) = self.peer(sender) {
            peer.gone = true;
        }
        if (self.ballot.proposer(), self.ballot.incarnation()) == (sender.id, sender.incarnation) {
            self.end_term(now, Cause::Exited);
        }
    }

    /// Only the voters of this list lead, and its leader goes first.
    pub fn follow_members(&mut self, now: Nanos, list: &MemberList) {
        // An operator who names a leader vouches for it, so its earlier failures no longer count.
        if let Some(peer) = self.peers.iter_mut().find(|peer| Some(peer.id) == list.leader) {
            peer.distrust = Backoff::default();
        }
        (self.preferred, self.is_choice_new) = (list.leader, true);
        let former =
            core::mem::replace(&mut self.voters, list.voters().map(|node| (node.id, node.since)).collect());
        // A host that has handed its seat over falls silent at once, unless it is the successor that leads by now.
        let has_left = |id: u16| {
            let is_new = |(voter, since): &(u16, u32)| *voter == id && !self.voters.contains(&(id, *since));
            list.votes(id) && former.iter().any(is_new) && self.ballot.epoch() < list.epoch
        };
        for peer in &mut self.peers {
            peer.removed = list.node(peer.id).is_none();
            peer.gone |= has_left(peer.id);
        }
        if !list.votes(self.ballot.proposer()) || has_left(self.ballot.proposer()) {
            self.end_term(now, Cause::Members);
        }
    }

    /// Notices silence. Turns pass only while this process `can_lead`. Returns whether the others
    /// should be asked for a sign of life.
    pub fn look(&mut self, now: Nanos, can_lead: bool, out: &mut Outbox) -> bool {
        let slept = now.saturating_sub(core::mem::replace(&mut self.looked, now));
        if slept > self.suspect / 2 {
            // This process could not hear the others. Packets that waited for it earn no more time than others.
            self.peers.iter_mut().for_each(|peer| peer.heard = now.min(peer.heard + slept));
            self.expires = (self.expires + slept).min(now + self.suspect);
        }
        self.asleep = (self.asleep + slept.saturating_sub(self.period())).saturating_sub(slept / 2);
        for peer in self.peers.iter_mut().filter(|peer| !peer.gone && now >= peer.heard + self.suspect) {
            peer.gone = true;
            if !peer.removed {
                out.notice(Notice::Suspected { proposer: peer.id });
            }
        }
        self.is_choice_new &= self.preferred != Some(self.ballot.proposer());
        if now >= self.expires {
            self.end_term(now, Cause::Silent);
        }
        if !can_lead {
            self.vacancy = self.cause().map(|cause| (cause, now));
        }
        let is_quiet = |peer: &Peer| !peer.gone && now >= peer.heard + self.suspect / 2;
        can_lead && !self.is_led() || self.alone() || self.peers.iter().any(is_quiet)
    }

    /// How often [`Election::look`] wants to be called.
    pub fn period(&self) -> Nanos {
        self.suspect / 10
    }

    /// Whether this process was not running for much of the time since this was last true.
    pub fn sleeps(&mut self) -> bool {
        let much = self.asleep >= self.suspect / 4;
        if much {
            self.asleep = 0;
        }
        much
    }

    fn peer(&mut self, who: ProcessId) -> Option<&mut Peer> {
        self.peers
            .iter_mut()
            .find(|peer| (peer.id, peer.incarnation) == (who.id, who.incarnation) && !peer.gone)
    }

    /// The other proposers that run and may lead. Nobody waits for a node without a vote.
    fn rivals(&self) -> impl Iterator<Item = &Peer> {
        let votes = |id| self.voters.is_empty() || self.voters.iter().any(|(voter, _)| *voter == id);
        self.peers.iter().filter(move |peer| !peer.gone && votes(peer.id))
    }

    /// The ballot of the term, and the [`Reach::askers`] of its owner.
    pub fn heard_by_leader(&self) -> (Ballot, [u8; 32]) {
        (self.ballot, self.owner().and_then(|owner| owner.reach).map_or([0; 32], |reach| reach.askers))
    }

    pub fn has_fit_rival(&self) -> bool {
        self.rivals().any(|peer| !peer.unfit)
    }

    pub fn has_ready_rival(&self) -> bool {
        self.rivals().any(|peer| !peer.unfit && !peer.lags)
    }

    /// Whether the proposer with this id runs.
    pub fn knows(&self, id: u16) -> bool {
        self.peers.iter().any(|peer| peer.id == id && !peer.gone)
    }

    fn alone(&self) -> bool {
        self.peers.iter().all(|peer| peer.gone)
    }
}

#[cfg(test)]
mod tests;
