//! The two ends of a value's way: a client submits it and gets its ack, and learners deliver it.

use super::{Interpreter, Message, only, owner};
use crate::addresses::Audience;
use crate::dump::SenderId;
use crate::explain::Detail;
use crate::explain::event::{Event, Receiver};
use crate::explain::roster::WAIT_NS;
use crate::explain::step::Step;
use crate::explain::values::Contents;
use std::rc::Rc;
use wire::{AckRecord, Ballot, Entry, Kind, ProcessStatus, Range, Report, Role};

impl Interpreter<'_> {
    /// Every client begins with this question, so it gets a line only if the answer takes long.
    pub(super) fn question(&mut self, message: &Message, session: u64) {
        let waited_ns = self.roster.ask(message.sender().id, session, message.sending.time_ns);
        let (origin, receiver) = (message.origin(), self.proposer(message));
        let event = |is_hidden| Event { is_hidden, ..message.event(receiver, Step::Question { session }) };
        self.report_once((Kind::Submit as u8, origin), message.sending, |_| event(true));
        if waited_ns >= WAIT_NS {
            self.report_once((Kind::Submit as u8, origin, "unanswered"), message.sending, |_| event(false));
        }
    }

    pub(super) fn submit(&mut self, message: &Message, session: u64, number: u64, entry: Option<Entry>) {
        let (id, receiver) = ((message.sender().id, session, number), self.proposer(message));
        self.roster.submit(id, message.sending.time_ns);
        // What a client repeats to a new leader gets a new line.
        self.report_once((Kind::Submit as u8, id, self.log.leader.ballot), message.sending, |this| {
            let contents = Rc::new(entry.map_or_else(Contents::cut, |entry| this.values.read([entry])));
            if this.detail >= Detail::Steps {
                this.submitted.insert(id, contents.clone());
            }
            message.event(receiver, Step::Submit { session, entries: only(number), contents })
        });
    }

    fn proposer(&self, message: &Message) -> Receiver {
        match self.addresses.audience(message.destination) {
            Audience::One(process) => Receiver::One(process),
            _ => Receiver::Group(Role::Proposer),
        }
    }

    pub(super) fn acknowledge(&mut self, message: &Message, record: &AckRecord) {
        let (client, session) = (record.client.get(), record.incarnation.get());
        let is_wanted = self.filter.clients.is_empty() || self.filter.clients.contains(&client);
        if let Some(entries) = self.roster.acknowledge(record, message.sending.time_ns)
            && is_wanted
            && message.sending.is_wanted
        {
            let contents = self.submitted_in(client, session, entries).map(Rc::new);
            let receiver = Receiver::One(SenderId { role: Role::Client, id: client });
            self.report(message.event(receiver, Step::Acknowledged { client, session, entries, contents }));
        }
    }

    /// The values of these entries, if the capture has shown the submits of all.
    fn submitted_in(&self, client: u16, session: u64, entries: Range) -> Option<Contents> {
        let mut all: Option<Contents> = None;
        for number in entries.first..entries.until {
            let contents = self.submitted.get(&(client, session, number))?;
            match &mut all {
                Some(all) if !all.is_bookkeeping && contents.is_bookkeeping => {}
                Some(all) if !all.is_bookkeeping => all.append(contents),
                _ => all = Some(Contents::clone(contents)),
            }
        }
        all
    }

    /// A replica reports only what it has saved, so its position comes from its status alone.
    pub(super) fn read_report(&mut self, message: &Message, body: &Report) {
        if !self.roster.processes.get(&message.sender()).is_some_and(|learner| learner.is_replica) {
            self.deliver(message, owner(body.ballot.get()), body.ballot.get(), body.delivered_until.get());
        }
    }

    /// A learner also sends its status when it ends, which gives its final position.
    pub(super) fn read_status(&mut self, message: &Message, body: &ProcessStatus) {
        if [0, self.log.id].contains(&message.outline.header.log.get()) {
            self.deliver(
                message,
                Receiver::Group(Role::Proposer),
                body.ballot.get(),
                body.decided_until.get(),
            );
        }
    }

    fn deliver(&mut self, message: &Message, receiver: Receiver, ballot: Ballot, until: u64) {
        let (sender, time_ns) = (message.outline.sender, message.sending.time_ns);
        let progress = self.log.learners.entry(sender.id).or_default();
        if let Some(instances) = progress.report(sender.incarnation, until, self.log.horizon, time_ns)
            && message.sending.is_wanted
        {
            let is_hidden =
                (instances.first..instances.until).all(|instance| self.hides_proposal(instance, ballot));
            self.report(Event { is_hidden, ..message.event(receiver, Step::Delivered { instances }) });
        }
    }
}
