//! A service without a cluster, whose clock moves only on request. Unit tests of programs run on it.

use super::{Changes, Machine, Service, Step, Unsupported};
use crate::calls::{Command, Refusal};
use crate::door::{self, Passage};
use crate::envelope::{Declaration, Envelope, ShapeNote};
use crate::events::EventRecord;
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::safety::value_list::{Position, ValueOrigin};
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The start of the year 2030 in UTC.
const FIRST_TIME: Nanos = 1_893_456_000_000 * MS;

pub struct Standalone<M> {
    pub service: Service<M>,
    /// All events that the test has not taken yet, also those that have left the tail.
    pub events: Vec<Arc<EventRecord>>,
    values: u64,
}

impl<M: Machine> Standalone<M> {
    /// Begins with the lowest version, as a new service does.
    pub fn new(machine: M) -> Result<Standalone<M>, Unsupported> {
        // Nothing is stored, so a database needs no records for its time.
        let service =
            Service { now: FIRST_TIME, record_room: Some(0), lacks_records: None, ..Service::new(machine)? };
        let mut standalone = Standalone { service, events: Vec::new(), values: 0 };
        standalone.upgrade(standalone.service.identity.lowest)?;
        Ok(standalone)
    }

    pub fn call(&mut self, call: Command<'_>) -> Result<Vec<u8>, Refusal> {
        let mark = self.service.active_shape().map(|_| self.service.identity.mark());
        let Passage { command, validation } = match door::pass(self.service.contract(), mark, call) {
            Ok(passage) => passage,
            Err(reply) => return Ok(reply),
        };
        let (note, time, mut reply) =
            (validation.map(ShapeNote::Validated), Some(self.service.now), Vec::new());
        let envelope = Envelope { id: call.id, command: &command, note, time, ..Envelope::default() };
        let verdict = self.step(|service, origin| {
            service.apply_envelope(origin, envelope, &mut reply, &mut Changes::default())
        });
        verdict.unwrap_or_else(|reason| panic!("a replica would end here: {reason}")).map(|()| reply)
    }

    /// The cluster time.
    pub fn now(&self) -> Nanos {
        self.service.now
    }

    /// Declares the step void that has just panicked. The host then undoes its value, and repeats that.
    pub fn void_failed_step(&mut self, reply: Box<[u8]>) {
        let number = self.service.steps.running.expect("a step has failed");
        self.service.steps.void.push((Step { value: (&self.origin()).into(), number }, reply));
        self.values -= 1;
    }

    /// Fires each timer at exactly its deadline, also those that other timers set.
    pub fn advance_to(&mut self, end: Nanos) {
        let mut earliest = self.service.now;
        while let Some(due) = self.service.machine.timers().and_then(|timers| timers.first_deadline()) {
            // A timer that sets itself again without a delay must not stop the clock.
            let due = if due > self.service.now { due } else { earliest };
            if due > end || due == Nanos::MAX {
                break;
            }
            (self.service.now, earliest) = (due, due.saturating_add(MS));
            self.step(|service, _| service.fire_timers(0));
        }
        self.service.now = end;
        self.service.show_time(true);
    }

    /// Switches to this version unless the service is past it, and records its shape as a replica would.
    pub fn upgrade(&mut self, version: u32) -> Result<(), Unsupported> {
        self.service.identity.check_version(version)?;
        self.step(|service, origin| {
            if version > service.version {
                service.switch_version(version)?;
            }
            let (Some(contract), identity) = (service.contract.clone(), service.identity) else {
                return Ok(());
            };
            let declaration =
                Declaration { service: identity.name, version, replaces: contract.recorded_hash() };
            service.declare(
                origin,
                declaration,
                if version == identity.highest { &contract.own } else { &[] },
            )
        })
    }

    fn origin(&self) -> ValueOrigin {
        // A digest stands for protocol level 7, which a new cluster has.
        let position = Position { digest: 1, ..Position::new(1, self.values, 0) };
        ValueOrigin { position, client: 1, session: 1, sequence: self.values }
    }

    /// Does the work of one value of the order.
    fn step<T>(&mut self, work: impl FnOnce(&mut Service<M>, &ValueOrigin) -> T) -> T {
        self.values += 1;
        let (origin, last) = (self.origin(), self.service.events.last());
        self.service.show_time(true);
        self.service.batches.open();
        self.service.begin_value(&origin);
        let result = work(&mut self.service, &origin);
        self.service.steps.void.clear();
        self.service.end_batch().unwrap_or_else(|error| panic!("`on_batch_end` fails: {error}"));
        self.service.collect_events(&origin);
        self.events.extend(self.service.events.after(last).into_iter().flatten().cloned());
        result
    }
}
