//! Requests for instances, and their answers.

use super::{Interpreter, Message, only};
use crate::explain::lines::Receiver;
use crate::explain::step::Step;
use wire::{Ballot, Batch, Checkpoint, Fetch, Kind, Range, RangeRecord, Role, flags};

impl Interpreter<'_> {
    pub(super) fn catch_up(&mut self, message: &Message, ranges: &[RangeRecord]) -> bool {
        let receiver = Receiver::Group(Role::Proposer);
        match message.is_comparison() {
            true => self.request(
                message,
                receiver,
                ranges,
                "compare",
                ", which it has, because the ballot has changed",
            ),
            false => self.request(message, receiver, ranges, "catch-up", ""),
        }
    }

    pub(super) fn fetch(&mut self, message: &Message, body: &Fetch, ranges: &[RangeRecord]) -> bool {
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
    ) -> bool {
        let asked: Vec<Range> = RangeRecord::all(ranges).collect();
        let [instances, rest @ ..] = asked.as_slice() else { return false };
        self.lines.add_once((message.origin(), verb, &asked, remark), message.sending, || {
            let remark = match rest.iter().fold(0, |sum: u64, range| sum.saturating_add(range.len())) {
                0 => remark.to_owned(),
                more => format!(", and {more} later{remark}"),
            };
            message.line(receiver, Step::Request { verb, instances: *instances, remark })
        })
    }

    /// A batch for a process that has asked for it.
    pub(super) fn batch(
        &mut self,
        message: &Message,
        instance: u64,
        ballot: Ballot,
        batch: Option<Batch>,
    ) -> bool {
        let is_decided = message.outline.header.flags & flags::DECIDED != 0;
        let batch = self.read_batch(instance, ballot, batch);
        let contents = batch.contents.clone();
        // An old instance would pass for undecided until the next watermark.
        if !is_decided || self.log.holds(instance) {
            self.log.propose(instance, ballot, batch);
        }
        let receiver = self.receiver(message.destination, Role::Learner);
        // Without multicast, the proposers get a copy of whatever goes to the learners' group.
        let is_for_proposer = matches!(receiver, Receiver::One(process) if process.role == Role::Proposer);
        if is_decided && is_for_proposer && message.cause.is_none() {
            return false;
        }
        // The same answer to the same group is no retry if another process has asked.
        let cause = message.cause.map(|request| (request.from, request.is_comparison));
        let identity = (message.origin(), message.destination, instance, ballot, is_decided, cause);
        self.lines.add_once(identity, message.sending, || {
            let statement = |verb, text| Step::Statement { verb, kind: Kind::Repair, text };
            let step = match (is_decided, message.is_comparison()) {
                (true, false) => Step::Learn { instances: only(instance), contents },
                (true, true) => statement("compare", format!("instance {instance}: {contents}")),
                (false, _) => statement(
                    "report",
                    format!("instance {instance}, accepted in ballot {ballot}: {contents}"),
                ),
            };
            message.line(receiver, step)
        })
    }

    pub(super) fn trimmed(&mut self, message: &Message, body: &Checkpoint) -> bool {
        let (kept_from, receiver) = (body.kept_from.get(), self.receiver(message.destination, Role::Learner));
        self.lines.add_once((message.origin(), message.destination, kept_from), message.sending, || {
            let text = format!("everything below instance {kept_from}");
            message.line(receiver, Step::Statement { verb: "trimmed", kind: Kind::Checkpoint, text })
        })
    }
}
