//! Requests for instances, and their answers.

use super::{Interpreter, Message, only};
use crate::explain::event::{Event, Occurrence, Receiver};
use crate::explain::step::Step;
use wire::{Ballot, Batch, Checkpoint, Fetch, Kind, Prefix, Range, RangeRecord, Role, flags};

impl Interpreter<'_> {
    pub(super) fn catch_up(&mut self, message: &Message, ranges: &[RangeRecord]) {
        let (verb, remark) = match self.is_comparison() {
            true => ("compare", ", which it has, because the ballot has changed"),
            false => ("catch-up", ""),
        };
        self.request(message, Receiver::Group(Role::Proposer), ranges, verb, remark)
    }

    pub(super) fn fetch(&mut self, message: &Message, body: &Fetch, ranges: &[RangeRecord]) {
        let remark = match self.receiver(body.to(), Role::Learner) {
            Receiver::One(process) if process == message.sender() => String::new(),
            Receiver::One(process) => format!(" for {process}"),
            _ => format!(" for {}", body.to()),
        };
        let receiver = self.receiver(message.destination, Role::Acceptor);
        self.request(message, receiver, ranges, "fetch", &remark)
    }

    fn request(
        &mut self,
        message: &Message,
        receiver: Receiver,
        ranges: &[RangeRecord],
        verb: &'static str,
        remark: &str,
    ) {
        let asked: Vec<Range> = RangeRecord::all(ranges).collect();
        let filter = self.filter;
        let mut steps = (asked.iter().filter(|range| filter.wants_any(**range))).map(|&instances| {
            message.event(receiver, Step::Request { verb, instances, remark: remark.into() })
        });
        let Some(first) = steps.next() else { return };
        self.report_once((message.origin(), verb, &asked, remark), message.sending, |_| first);
        // The first range stands for the whole request in its retries.
        if let Some(Event { step: Step::Request { .. }, occurrence: Occurrence::First { .. }, .. }) =
            self.events.last()
        {
            self.events.extend(steps);
        }
    }

    /// A batch for a process that has asked for it.
    pub(super) fn repair(&mut self, message: &Message, instance: u64, ballot: Ballot, batch: Option<Batch>) {
        let is_decided = message.outline.header.flags & flags::DECIDED != 0;
        let batch = self.read_batch(instance, ballot, batch);
        let contents = batch.contents.clone();
        if is_decided {
            self.roster.decide(batch.known_entries(), message.sending.time_ns);
        }
        // An old instance would pass for undecided until the next watermark.
        if !is_decided || self.log.holds(instance) {
            self.log.propose(instance, ballot, batch);
        }
        let receiver = self.receiver(message.destination, Role::Learner);
        // Without multicast, the proposers get a copy of whatever goes to the learners' group.
        let is_for_proposer = matches!(receiver, Receiver::One(process) if process.role == Role::Proposer);
        if is_decided && is_for_proposer && self.cause.is_none() {
            return;
        }
        // The same answer to the same group is no retry if another process has asked.
        let cause = self.cause.map(|request| (request.from, request.is_comparison));
        let identity = (message.origin(), message.destination, instance, ballot, is_decided, cause);
        self.report_once(identity, message.sending, |this| {
            let statement = |verb, text| Step::Statement { verb, kind: Kind::Repair, text };
            let step = match (is_decided, this.is_comparison()) {
                (true, false) => Step::Learn { instances: only(instance), contents },
                (true, true) => statement("compare", format!("instance {instance}: {contents}")),
                (false, _) => statement(
                    "report",
                    format!("instance {instance}, accepted in ballot {ballot}: {contents}"),
                ),
            };
            message.event(receiver, step)
        });
    }

    /// A learner asks a new leader for the digest of what it has delivered, or the leader answers.
    pub(super) fn compare_digests(&mut self, message: &Message, body: &Prefix) {
        let (until, digest) = (body.until.get(), body.digest.get());
        let (receiver, text) = match message.sender().role {
            Role::Proposer => (
                self.receiver(message.destination, Role::Learner),
                format!("the log below instance {until} has the digest {digest:016x}"),
            ),
            _ => (
                Receiver::Group(Role::Proposer),
                format!("the log below instance {until}, which it has, because the leader has changed"),
            ),
        };
        self.report_once(
            (message.origin(), message.destination, Kind::Prefix as u8, until),
            message.sending,
            |_| message.event(receiver, Step::Statement { verb: "compare", kind: Kind::Prefix, text }),
        );
    }

    pub(super) fn trimmed(&mut self, message: &Message, body: &Checkpoint) {
        let (kept_from, receiver) = (body.kept_from.get(), self.receiver(message.destination, Role::Learner));
        self.report_once((message.origin(), message.destination, kept_from), message.sending, |_| {
            let text = format!("everything below instance {kept_from}");
            message.event(receiver, Step::Statement { verb: "trimmed", kind: Kind::Checkpoint, text })
        });
    }
}
