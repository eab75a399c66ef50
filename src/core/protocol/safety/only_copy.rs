//! The values of which the log is the only copy, as a function of the log alone (invariant 12).
//!
//! A saved state holds only the values that its service takes as commands. A typed service records a position
//! before its first command, so that position stands for its values. Every other value is a command of the unnamed
//! service, if there is one. Until that service has saved it, nothing but the log has it.

use core::ops::Range;
use wire::{Control, Entry};

/// What a replica's envelope around a command begins with. No text begins like this, and no line of
/// `paxos client` contains it.
pub const ENVELOPE_MAGIC: &[u8; 7] = b"\xffpaxos\n";
/// The flags of an envelope follow its session and its sequence number.
pub const ENVELOPE_FLAGS_AT: usize = ENVELOPE_MAGIC.len() + 16;
/// The envelope holds no command.
pub const IS_TICK: u8 = 4;
/// The replica of a typed service has sent the command.
pub const IS_VALIDATED: u8 = 128;

/// The instances from the first to the last such value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnsavedValues(pub Range<u64>);

impl UnsavedValues {
    /// The highest number stands for none.
    pub fn first(&self) -> u64 {
        if self.0.is_empty() { u64::MAX } else { self.0.start }
    }

    /// Takes a delivered entry, whose first bytes may continue a value. All values of a session are of one kind, so
    /// the first one that begins here tells.
    #[inline]
    pub(super) fn note(&mut self, instance: u64, entry: &Entry<'_>, continues: bool) {
        if self.0.contains(&instance) {
            return;
        }
        let mut values = entry.values();
        if continues && values.next().is_none() {
            return;
        }
        let value = values.rest();
        let has_magic = value.iter().zip(ENVELOPE_MAGIC).all(|(byte, magic)| byte == magic);
        if !has_magic
            || value.get(ENVELOPE_FLAGS_AT).is_some_and(|flags| flags & (IS_TICK | IS_VALIDATED) == 0)
        {
            self.0 = self.first().min(instance)..instance + 1;
        }
    }

    /// Takes a control entry that has an effect.
    pub(super) fn apply(&mut self, control: Control) {
        match control {
            Control::Saved { until, .. } if until < self.0.end => self.0.start = self.0.start.max(until),
            Control::Saved { .. } | Control::Release { .. } => self.0 = 0..0,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    fn envelope(flags: u8) -> Vec<u8> {
        [&ENVELOPE_MAGIC[..], &[0; 16], &[flags], b"{}"].concat()
    }

    fn note(unsaved: &mut UnsavedValues, instance: u64, piece: &[u8], continues: bool) {
        unsaved.note(instance, &Entry { client: 1, incarnation: 1, number: 0, ends: 0, piece }, continues);
    }

    #[test]
    fn only_the_values_of_typed_services_and_ticks_need_no_other_copy() {
        for (piece, continues, is_unsaved) in [
            (&b"plain\n"[..], false, true),
            (b"\n", false, true),
            (b"end\nnext", true, true),
            (&envelope(1), false, true),
            (b"middle", true, false),
            (b"end\n", true, false),
            (&envelope(IS_TICK), false, false),
            (&envelope(IS_VALIDATED), false, false),
            (&envelope(IS_VALIDATED)[..5], false, false),
        ] {
            let mut unsaved = UnsavedValues::default();
            note(&mut unsaved, 7, piece, continues);
            assert_eq!(unsaved.first() == 7, is_unsaved, "{piece:?}");
        }
    }

    #[test]
    fn only_the_unnamed_service_releases_them() {
        let (mut unsaved, service) = (UnsavedValues::default(), "locks".parse().unwrap());
        [3, 9].into_iter().for_each(|instance| note(&mut unsaved, instance, b"plain\n", false));
        let firsts = [
            Control::ServiceSaved { service, replica: 1, until: 20 },
            Control::ServiceRelease { service, before: 20 },
            Control::Saved { replica: 2, until: 9 },
            Control::Saved { replica: 2, until: 10 },
        ]
        .map(|control| {
            unsaved.apply(control);
            unsaved.first()
        });
        assert_eq!(firsts, [3, 3, 9, u64::MAX]);
    }
}
