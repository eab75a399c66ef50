//! How the state of a service [begins late](crate::late_start).
//!
//! The first [`Change::Begin`] for a service resets its time and its request ids. So a replica that
//! has waited for that tick agrees with one that replays the whole order, perhaps from an archive.

use super::{FIRST_VERSION, Machine, Service, Unsupported};
use crate::envelope::{Change, Context, Declaration, Envelope, ShapeNote};
use crate::protocol::safety::value_list::ValueOrigin;
use crate::replies::Replies;
use crate::timeline::{self, Timeline};
use twox_hash::XxHash3_64;
use wire::ServiceName;

impl<M: Machine> Service<M> {
    /// Performs [`crate::Action::AwaitBegin`].
    pub fn await_begin(&mut self) {
        self.awaits_begin = true;
    }

    /// Whether this value ends the wait.
    #[cold]
    pub(super) fn is_first_value(&self, origin: &ValueOrigin, value: &[u8]) -> Result<bool, Unsupported> {
        let Some(envelope) = Envelope::open(origin.session, origin.sequence, value) else { return Ok(false) };
        match (envelope.context.and_then(|context| context.change), envelope.note) {
            (Some(Change::Begin { service, .. }), _) => Ok(service == self.identity.name),
            // A replica that could still replay the whole order has come first.
            (Some(Change::Upgrade { service, .. }), _)
            | (_, Some(ShapeNote::Declares(Declaration { service, .. })))
                if service == self.identity.name =>
            {
                Err(Unsupported::OtherBeginning(service))
            }
            _ => Ok(false),
        }
    }

    /// Each replica that waits sends the tick, and only the first one counts.
    pub(super) fn may_begin(&self, service: ServiceName) -> bool {
        let is_late = self.timeline.is_some_and(|timeline| timeline::is_late(timeline.values));
        let is_unused = self.contract().is_some_and(|contract| contract.active.is_none());
        service == self.identity.name && is_unused && !is_late && self.version == FIRST_VERSION
    }

    #[cold]
    pub(super) fn begin(&mut self, tick: &ValueOrigin) {
        // A restore gives the tick another position, but keeps its session and its sequence number.
        let random = XxHash3_64::oneshot([tick.session, tick.sequence].map(u64::to_be_bytes).as_flattened());
        (self.awaits_begin, self.now, self.timeline) = (false, 0, Some(Timeline::late(random)));
        self.replies = Replies::default();
        self.replies.keep_ids();
    }

    /// A late service declares its shape before its first call, and says where it began. A state
    /// from before the service was retired must stop there, or two states would answer under one
    /// name.
    pub(super) fn check_beginning(
        &self,
        Declaration { service, .. }: Declaration,
        context: Option<Context>,
    ) -> Result<(), Unsupported> {
        let is_foreign =
            context.zip(self.timeline).is_some_and(|(context, own)| own.is_foreign(context.seen));
        if service == self.identity.name && is_foreign {
            Err(Unsupported::OtherBeginning(service))
        } else {
            Ok(())
        }
    }
}
