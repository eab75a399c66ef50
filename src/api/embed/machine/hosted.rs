//! Presents a program's state machine to the core.

use super::StateMachine;
use crate::embed::{Emission, Position, Timers, Value, typed};
use paxos_core::protocol::safety::value_list::ValueOrigin;
use paxos_core::replica::service::{CommandRules, Machine};
use std::borrow::Cow;
use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// A program's state machine as the core sees it.
pub struct Hosted<M>(pub M);

impl<M: StateMachine> Machine for Hosted<M> {
    #[inline]
    fn apply(&mut self, origin: &ValueOrigin, bytes: &[u8], reply: &mut Vec<u8>) {
        let ValueOrigin { position, client, session, sequence } = *origin;
        self.0.apply(&Value { position, client, session, sequence, bytes }, reply);
    }

    fn apply_judged(&mut self, origin: &ValueOrigin, bytes: &[u8], reply: &mut Vec<u8>) {
        let ValueOrigin { position, client, session, sequence } = *origin;
        self.0.apply_judged(&Value { position, client, session, sequence, bytes }, reply);
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        self.0.timers()
    }

    fn on_timer(&mut self, key: &[u8]) {
        self.0.on_timer(key);
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.0.restore(from)
    }

    fn position(&self) -> Option<Position> {
        self.0.position()
    }

    fn load_records(&mut self) -> Option<Vec<u8>> {
        self.0.load_records()
    }

    fn store_record(&mut self, position: Position, record: &[u8], replaces: bool) {
        self.0.store_record(position, record, replaces);
    }

    fn on_batch_end(&mut self) -> io::Result<()> {
        self.0.on_batch_end()
    }

    fn service_name(&self) -> Option<&str> {
        self.0.service_name()
    }

    fn type_name(&self) -> Option<&str> {
        self.0.machine_type_name()
    }

    fn service_versions(&self) -> RangeInclusive<u32> {
        self.0.service_versions()
    }

    fn set_service_version(&mut self, version: u32) {
        self.0.set_service_version(version);
    }

    fn on_upgrade(&mut self, version: u32) {
        self.0.on_upgrade(version);
    }

    #[inline]
    fn event_bytes_kept(&self) -> Option<usize> {
        self.0.event_bytes_kept()
    }

    fn take_emitted(&mut self) -> Vec<Emission> {
        self.0.take_emitted()
    }

    fn shape(&self) -> Option<Arc<[u8]>> {
        self.0.command_shape().map(|shape| shape.text().as_bytes().into())
    }

    fn types_hash(&self) -> Option<u64> {
        self.0.command_shape().map(|shape| shape.types_hash())
    }

    fn base_form(command: &[u8]) -> Cow<'_, [u8]> {
        typed::Codec::json_of(command)
    }

    fn adopt_shape(&mut self, recorded: Option<&[u8]>) -> Result<Option<Box<dyn CommandRules>>, String> {
        typed::adopt(&mut self.0, recorded)
    }
}
