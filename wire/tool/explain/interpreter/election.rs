//! Phase 1, refusals, and changes of the leader.

use super::{Interpreter, Message, Sending, owner};
use crate::explain::event::{Event, Receiver};
use crate::explain::log::Leadership;
use crate::explain::step::{ElectionVerb, Instances, Step};
use crate::explain::values::Contents;
use crate::text::{TextBuffer, short};
use std::rc::Rc;
use wire::{Ballot, Kind, Nack, Phase1a, Phase1b, Phase2b, Range, Role, Run, flags};

/// How many runs of a promise are named.
const RUNS_SHOWN: usize = 2;
/// A proposer takes up an offer of the lead at once, so an older one does not explain an election, ns.
const OFFER_NS: i128 = 1_000_000_000;

impl Interpreter<'_> {
    pub(super) fn prepare(&mut self, message: &Message, body: &Phase1a) {
        let (ballot, from) = (body.ballot.get(), body.from.get());
        self.log.horizon = self.log.horizon.max(from);
        let is_further = ballot == self.log.prepared;
        self.log.prepared = self.log.prepared.max(ballot);
        let sending = self.election_step(message, &[ballot], from);
        self.report_once((Kind::Phase1a as u8, ballot, from), sending, |this| {
            let leader = &this.log.leader;
            let mut text = TextBuffer(format!("ballot {ballot}, from instance {from} on"));
            let (led, silence) = (leader.ballot, short((sending.time_ns - leader.heard_ns).max(0)));
            let is_rival = !led.is_zero() && led < ballot && led.proposer() != ballot.proposer();
            if is_further {
                write!(text, "; the same election goes on");
            } else if is_rival && leader.offered_ns.is_some_and(|at_ns| sending.time_ns < at_ns + OFFER_NS) {
                write!(text, "; P{} has offered to hand over", led.proposer());
            } else if is_rival && !leader.has_resigned {
                write!(text, "; P{} was last heard {silence} ago", led.proposer());
            }
            message.event(Receiver::Group(Role::Acceptor), step(ElectionVerb::Prepare, ballot, text.0))
        });
    }

    pub(super) fn promise(&mut self, message: &Message, body: &Phase1b, runs: &[Run]) {
        let ballot = body.ballot.get();
        self.log.report(message.sender().id, ballot, runs);
        let contents = match runs {
            [run] if run.range().len() == 1 => self.log.batch(run.first.get(), run.ballot.get()),
            _ => None,
        };
        let contents = contents.map(|batch| batch.contents.clone());
        let text = promise_text(body, runs, &contents);
        let sending = self.election_step(message, &[ballot], body.from.get());
        self.answer(
            message,
            sending,
            owner(ballot),
            Step::Election { verb: ElectionVerb::Promise, ballot, text, contents },
        );
    }

    pub(super) fn refuse(&mut self, message: &Message, body: &Nack) {
        let (refused, promised) = (body.refused.get(), body.promised.get());
        let text = match message.outline.header.flags & flags::FENCE {
            0 => format!("ballot {refused}, having promised ballot {promised}"),
            _ => format!("ballot {refused}, having promised {}", fence_text(promised)),
        };
        let sending = self.election_step(message, &[refused, promised], self.log.horizon);
        self.answer(message, sending, owner(refused), step(ElectionVerb::Refuse, refused, text));
    }

    /// An acceptor that joins ends the leader's ballot. The leader hears that from the others' 2b.
    pub(super) fn fence(&mut self, message: &Message, body: &Phase2b) {
        if message.outline.header.flags & flags::FENCE != 0 {
            let fence = body.ballot.get();
            let sending = self.election_step(message, &[fence], self.log.horizon);
            let step = step(ElectionVerb::Promise, fence, fence_text(fence));
            self.answer(message, sending, Receiver::Group(Role::Proposer), step);
        }
    }

    /// The sender acts as the leader of this ballot.
    pub(super) fn leads(&mut self, message: &Message, ballot: Ballot) {
        let former = self.log.leader.ballot;
        if ballot <= former {
            return;
        }
        let Sending { time_ns, sequence, .. } = message.sending;
        self.log.leader = Leadership { ballot, sequence, heard_ns: time_ns, ..Leadership::default() };
        self.roster.forget_questions();
        let mut text = TextBuffer(format!("ballot {ballot}"));
        if !former.is_zero() && former.proposer() != ballot.proposer() {
            write!(text, ", in place of P{}", former.proposer());
        }
        self.change_leader(message, ElectionVerb::Leads, text.0);
    }

    /// A proposer says that it cannot lead. That is news if it has led until now.
    pub(super) fn resign(&mut self, message: &Message, why: &str) {
        let (sender, leader) = (message.outline.sender, &mut self.log.leader);
        let ballot = leader.ballot;
        let is_news = (sender.id, sender.incarnation) == (ballot.proposer(), ballot.incarnation())
            && message.sending.sequence > leader.sequence
            && !std::mem::replace(&mut leader.has_resigned, true);
        if is_news {
            self.change_leader(message, ElectionVerb::Resigns, format!("ballot {ballot}, {why}"));
        }
    }

    fn change_leader(&mut self, message: &Message, verb: ElectionVerb, text: String) {
        let ballot = self.log.leader.ballot;
        let sending = self.election_step(message, &[ballot], self.log.horizon);
        if sending.is_wanted {
            self.report(
                Event::new(sending.time_ns, message.log, step(verb, ballot, text))
                    .sent(message.sender(), None),
            );
        }
    }

    /// Reports a promise or a refusal. The same words from the same start of an acceptor are a retry.
    fn answer(&mut self, message: &Message, sending: Sending, to: Receiver, step: Step) {
        self.report_once((message.origin(), step.to_string()), sending, |_| message.event(to, step));
    }

    /// Applies the filter to a step of an election. One phase 1 serves all instances from `from` on, so a filter
    /// for any of them selects it.
    fn election_step(&self, message: &Message, ballots: &[Ballot], from: u64) -> Sending {
        let filter = self.filter;
        let is_wanted = filter.wants_time(message.sending.time_ns)
            && filter.wants_front(message.outline.kind, message.sender())
            && filter.instances.is_none_or(|wanted| wanted.last >= from)
            && ballots.iter().any(|ballot| filter.wants_ballot(*ballot))
            && filter.clients.is_empty();
        Sending { is_wanted, ..message.sending }
    }
}

fn step(verb: ElectionVerb, ballot: Ballot, text: String) -> Step {
    Step::Election { verb, ballot, text, contents: None }
}

/// A fence is the ballot of an acceptor, not of a proposer.
fn fence_text(fence: Ballot) -> String {
    format!("A{}, which is joining, to refuse older ballots (round {})", fence.proposer(), fence.round())
}

fn promise_text(body: &Phase1b, runs: &[Run], contents: &Option<Rc<Contents>>) -> String {
    let mut text = TextBuffer(format!("ballot {}, having accepted ", body.ballot.get()));
    for (at, run) in runs.iter().take(RUNS_SHOWN).enumerate() {
        let comma = if at == 0 { "" } else { ", " };
        write!(text, "{comma}{} in ballot {}", Instances(run.range()), run.ballot.get());
    }
    let (from, until, blind_until) = (body.from.get(), body.until.get(), body.blind_until.get());
    match (runs, from.max(blind_until)) {
        ([], first) if first < until && until < body.top.get() => {
            write!(text, "nothing in {}", Instances(Range::new(first, until)));
        }
        ([], 0) => write!(text, "nothing"),
        ([], first) => write!(text, "nothing from instance {first} on"),
        _ if runs.len() > RUNS_SHOWN => write!(text, ", and more"),
        _ => contents.iter().for_each(|contents| write!(text, ": {contents}")),
    }
    if blind_until > from {
        write!(text, "; it cannot tell what it accepted below instance {blind_until}");
    }
    text.0
}
