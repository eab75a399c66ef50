//! Phase 2, and the decisions that follow from it.

use super::{Interpreter, Message, only, owner};
use crate::dump::SenderId;
use crate::explain::lines::{Line, Receiver};
use crate::explain::log::{VoteEffect, Votes};
use crate::explain::step::{Decision, Evidence, Step};
use wire::{Ballot, Batch, Kind, Phase2b, Range, RangeRecord, Role};
use zerocopy::byteorder::big_endian::U64;

impl Interpreter<'_> {
    pub(super) fn accept(
        &mut self,
        message: &Message,
        instance: u64,
        ballot: Ballot,
        batch: Option<Batch>,
    ) -> bool {
        let batch = self.read_batch(instance, ballot, batch);
        let contents = batch.contents.clone();
        self.log.propose(instance, ballot, batch);
        let log = &self.log;
        self.lines.add_once((Kind::Phase2a as u8, log.id, instance, ballot), message.sending, || {
            let earlier = log.earlier_vote(instance, ballot).map(Box::new);
            let step = Step::Accept { instances: only(instance), ballot, contents, earlier };
            message.line(Receiver::Group(Role::Acceptor), step)
        })
    }

    pub(super) fn accepted(
        &mut self,
        message: &Message,
        body: &Phase2b,
        lives: &[U64],
        ranges: &[RangeRecord],
    ) -> bool {
        let (sender, ballot) = (message.outline.sender, body.ballot.get());
        let stance = (!ranges.is_empty()).then(|| self.log.stances.note(sender, body.life.get(), lives));
        let Some(stance) = stance.flatten() else { return false };
        let votes = Votes { stance, ballot, ranges: RangeRecord::all(ranges).collect() };
        let (mut accepted, mut decisions) = (Vec::<Range>::new(), Vec::new());
        for effect in self.log.vote(sender.id, votes) {
            match (effect, accepted.last_mut()) {
                (VoteEffect::Decided(decision), _) => decisions.push(decision),
                (VoteEffect::Accepted(instance), _)
                    if !self.wants(message, [sender.id], instance, ballot) => {}
                (VoteEffect::Accepted(instance), Some(last)) if last.until == instance => last.until += 1,
                (VoteEffect::Accepted(instance), _) => accepted.push(only(instance)),
            }
        }
        // Votes always go to the leader. Under load they go to nobody else.
        let receiver = match self.receiver(message.destination, Role::Learner) {
            group @ Receiver::Group(_) => group,
            _ => owner(ballot),
        };
        let mut is_shown = !accepted.is_empty();
        for instances in accepted {
            let last = self.log.batch(instances.until - 1, ballot);
            let is_open = last.is_some_and(|batch| batch.contents.is_open);
            self.lines.add(message.line(receiver, Step::Accepted { instances, ballot, is_open }));
        }
        for decision in decisions {
            is_shown |= self.decide(message, decision);
        }
        is_shown
    }

    /// The leader of this ballot says that every instance below `until` is decided.
    pub(super) fn watermark(&mut self, message: &Message, ballot: Ballot, until: u64) -> bool {
        self.log.horizon = self.log.horizon.max(until);
        let mut is_shown = false;
        while let Some(decision) = self.log.decide_below(ballot, until) {
            is_shown |= self.decide(message, decision);
        }
        is_shown
    }

    fn decide(&mut self, message: &Message, Decision { instance, ballot, evidence }: Decision) -> bool {
        let is_wanted = match &evidence {
            Evidence::Votes { majority, .. } => self.wants(
                message,
                majority.iter().flat_map(|majority| &majority.voters).copied(),
                instance,
                ballot,
            ),
            Evidence::Watermark { leader } => self.wants(message, [*leader], instance, ballot),
        };
        if is_wanted {
            let contents = self.log.batch(instance, ballot).map(|batch| batch.contents.clone());
            let step = Step::Decided { instances: only(instance), evidence, contents };
            self.lines.add(Line::new(message.sending.time_ns, message.log, step));
        }
        is_wanted
    }

    /// Whether the filter asks for a vote or a decision that these senders' packets show. Such packets name
    /// many instances and no client, so the filter judges each proposal instead.
    fn wants(
        &self,
        message: &Message,
        ids: impl IntoIterator<Item = u16>,
        instance: u64,
        ballot: Ballot,
    ) -> bool {
        let (filter, role) = (self.filter, message.outline.sender.role);
        filter.wants_time(message.sending.time_ns)
            && filter.wants_instance(instance)
            && filter.wants_ballot(ballot)
            && ids.into_iter().any(|id| filter.wants_front(message.outline.kind, SenderId { role, id }))
            && (filter.clients.is_empty()
                || self.log.batch(instance, ballot).is_some_and(|batch| batch.is_wanted))
    }
}
