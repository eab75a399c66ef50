//! Phase 2, and the decisions that follow from it.

use super::{Interpreter, Message, only, owner};
use crate::dump::SenderId;
use crate::explain::event::{Event, Receiver};
use crate::explain::log::{SeenBatch, VoteEffect, Votes};
use crate::explain::step::{Decision, Evidence, Step};
use wire::{Ballot, Batch, Kind, Phase2b, Range, RangeRecord, Role};
use zerocopy::byteorder::big_endian::U64;

impl Interpreter<'_> {
    pub(super) fn accept(&mut self, message: &Message, instance: u64, ballot: Ballot, batch: Option<Batch>) {
        let batch = self.read_batch(instance, ballot, batch);
        let contents = batch.contents.clone();
        self.log.propose(instance, ballot, batch);
        self.report_once((Kind::Phase2a as u8, self.log.id, instance, ballot), message.sending, |this| {
            let earlier = this.log.earlier_vote(instance, ballot).map(Box::new);
            let step = Step::Accept { instances: only(instance), ballot, contents, earlier };
            message.event(Receiver::Group(Role::Acceptor), step)
        });
    }

    pub(super) fn accepted(
        &mut self,
        message: &Message,
        body: &Phase2b,
        lives: &[U64],
        ranges: &[RangeRecord],
    ) {
        let (sender, ballot) = (message.outline.sender, body.ballot.get());
        let stance = (!ranges.is_empty()).then(|| self.log.stances.note(sender, body.life.get(), lives));
        let Some(stance) = stance.flatten() else { return };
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
        for instances in accepted {
            let last = self.log.batch(instances.until - 1, ballot);
            let is_open = last.is_some_and(|batch| batch.contents.is_open);
            let is_hidden =
                (instances.first..instances.until).all(|instance| self.hides_proposal(instance, ballot));
            self.report(Event {
                is_hidden,
                ..message.event(receiver, Step::Accepted { instances, ballot, is_open })
            });
        }
        decisions.into_iter().for_each(|decision| self.decide(message, decision));
    }

    /// The leader of this ballot says that every instance below `until` is decided.
    pub(super) fn watermark(&mut self, message: &Message, ballot: Ballot, until: u64) {
        self.log.horizon = self.log.horizon.max(until);
        while let Some(decision) = self.log.decide_below(ballot, until) {
            self.decide(message, decision);
        }
    }

    fn decide(&mut self, message: &Message, Decision { instance, ballot, evidence }: Decision) {
        let entries = self.log.batch(instance, ballot).and_then(SeenBatch::known_entries);
        self.roster.decide(entries, message.sending.time_ns);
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
            let is_repeat = matches!(evidence, Evidence::Votes { is_repeat: true, .. });
            let event = |step| Event::new(message.sending.time_ns, message.log, step);
            self.report(event(Step::Decided { instances: only(instance), ballot, evidence, contents }));
            if !is_repeat {
                self.log.abandoned(instance, ballot).into_iter().for_each(|step| self.report(event(step)));
            }
        }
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
