//! The cluster time at which a command of a plain client runs.
//!
//! Such a command has no stamp, and the last one may be old. So from level 7 on, a service with timers runs it at the
//! time of a later [`Stamp`]. A replica that [waits](crate::failures) for one sends a *time tick*, which dates all
//! plain commands before it. The state then rests at that tick, and relies on nothing that a recovery could cut off.
//!
//! A release without timers does not wait. So any stamp dates the commands that its sender had applied, or a
//! replay by a later release would run them at the time of the replay.

use super::{Machine, Service, ValueId};
use crate::envelope::{Context, Envelope};
use crate::protocol::Nanos;
use crate::protocol::safety::only_copy::ENVELOPE_MAGIC;
use crate::protocol::safety::value_list::ValueOrigin;
use crate::timeline::comparable;

/// The text of a time tick.
pub(crate) const TIME_TICK: &[u8] = b"time\n";

/// What an envelope says about the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    pub(crate) value: ValueId,
    /// `None`: its sender had no cluster time.
    time: Option<Nanos>,
    context: Context,
    is_time_tick: bool,
}

impl Stamp {
    pub fn read(origin: &ValueOrigin, value: &[u8]) -> Option<Stamp> {
        let Envelope { time, context, tick, command, .. } =
            Envelope::open(origin.session, origin.sequence, value)?;
        let is_time_tick = tick.is_some() && command == TIME_TICK;
        Some(Stamp { value: origin.into(), time, context: context?, is_time_tick })
    }

    /// Whether it dates the earlier command with this [number](Service::undated_number). The first such stamp counts.
    pub fn dates(&self, number: u64) -> bool {
        self.is_time_tick || comparable(self.context.seen, number).is_some_and(|seen| seen > number)
    }
}

impl<M: Machine> Service<M> {
    /// The number of the next value, if that needs the time of a later stamp. The host then puts that stamp into
    /// [`super::Steps::stamp`].
    #[inline]
    pub fn undated_number(&mut self, origin: &ValueOrigin, value: &[u8]) -> Option<u64> {
        let is_plain = !value.starts_with(ENVELOPE_MAGIC) && origin.position.digest != 0;
        let needs_time = is_plain
            && self.machine.timers().is_some()
            && !self.awaits_begin
            && self.active_shape().is_none_or(|active| !active.rules.is_for_another_service(value));
        needs_time.then(|| self.timeline.unwrap_or_default().values)
    }

    /// Moves cluster time to a later stamp, and fires timers. Returns whether the stamp counts.
    #[inline(never)]
    pub(super) fn advance_time_to(&mut self, Stamp { time, context, .. }: Stamp) -> bool {
        let values = self.timeline.unwrap_or_default().values;
        let seen = comparable(context.seen, values).map_or(0, |seen| seen.min(values));
        let context = Some(Context { seen, change: None, ..context });
        self.advance_time(&Envelope { time, context, ..Envelope::default() })
    }
}
