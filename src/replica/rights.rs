//! What a replica may do while something holds it back.
//!
//! Several [`Hold`]s may apply at once. The replica has a [`Right`] if none of those that its row lists applies.
//! A right only permits: a replica that may save still waits until a save is due.

use super::Replica;
use super::saving::Persistence;
use wire::{Agreement, Hold, level};

/// Something that a hold may forbid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Right {
    /// To rely on the state, because it would survive the end of this replica.
    Vouch,
    /// To give callers their replies, and subscribers their events.
    Answer,
    /// To tell programs, peers and watchers that it answers.
    BeReady,
    /// To submit calls. Notes need no right, so a replica that yields still votes.
    Submit,
    /// To submit the ticks that fire timers.
    Tick,
    /// To take a regular snapshot, also when it closes.
    Save,
    /// To take an early snapshot.
    SaveEarly,
    /// To have the log record the position of a state that an earlier run has saved.
    Report,
    /// To take digests of the state, and to promote an early snapshot.
    Compare,
    /// To give the state to a peer or a backup.
    Offer,
}

impl Replica {
    /// The table. It returns the first hold that forbids this right, so a cause stands before its effects.
    #[inline(always)]
    pub(super) fn obstacle(&self, right: Right) -> Option<Hold> {
        macro_rules! any {
            ($($hold:ident),+) => { $(if self.has(Hold::$hold) { Some(Hold::$hold) } else)+ { None } };
        }
        match right {
            Right::Vouch => any!(Restoring, Damaged, UnconfirmedChanges, Unnamed, Unregistered),
            Right::Answer => {
                any!(
                    Restoring,
                    Yielding,
                    Listening,
                    Damaged,
                    UnconfirmedChanges,
                    Unnamed,
                    Unregistered,
                    Uncompared
                )
            }
            Right::BeReady => any!(
                CutOff,
                Restoring,
                Yielding,
                Listening,
                Damaged,
                Behind,
                CatchingUp,
                UnconfirmedChanges,
                Unnamed,
                Unregistered,
                Unbegun,
                Comparing
            ),
            // Behind a failure, further calls could fail too, and each would need the vote of this run.
            Right::Submit => any!(Yielding, Behind, OldLevel),
            Right::Tick => any!(Behind, OldLevel),
            // An uncompared state may be saved, because the first answer needs a recorded save.
            Right::Save => any!(Yielding, Damaged, AwaitingVerdict, Replaying, Unnamed),
            Right::SaveEarly => {
                any!(Restoring, Yielding, Disputed, Damaged, AwaitingVerdict, Unconfirmed, Unnamed, Unbegun)
            }
            Right::Report => any!(Damaged, AwaitingVerdict, Replaying),
            Right::Compare => any!(Restoring, Damaged, AwaitingVerdict, Unconfirmed, Unnamed),
            // The copy of a disputed state would vote for it, and could outvote the correct one. A replay is no
            // obstacle, because it never ends without a leader, and a backup must get a state then too.
            Right::Offer => {
                any!(
                    Restoring,
                    Yielding,
                    Disputed,
                    Damaged,
                    AwaitingVerdict,
                    Unconfirmed,
                    Unnamed,
                    Uncompared
                )
            }
        }
    }

    #[inline(always)]
    pub(super) fn may(&self, right: Right) -> bool {
        self.obstacle(right).is_none()
    }

    #[inline(always)]
    pub(super) fn has(&self, hold: Hold) -> bool {
        match hold {
            Hold::CutOff => self.is_cut_off,
            Hold::CatchingUp => self.is_catching_up,
            Hold::Restoring => !self.is_following(),
            Hold::Yielding => self.yields(),
            Hold::Disputed => matches!(self.agreement(), Agreement::Disputed | Agreement::Diverged),
            Hold::Listening => self.digests.is_listening() || self.comparison.outcomes.is_listening(),
            Hold::Damaged => self.failures.hides_state(),
            Hold::AwaitingVerdict => !self.failures.is_final(),
            Hold::Behind => self.failures.is_stalled(),
            // A replay with fixed code may have applied a void command whose votes lie just ahead. Saving that would
            // let the acceptors trim what the last sound snapshot needs.
            Hold::Replaying => {
                !self.failures.is_live
                    && self.needs.active_shape().is_some()
                    && self.saves.durable.is_some()
                    && !self.has_passed_all_votes()
            }
            Hold::OldLevel => self.level < level::LOWEST,
            Hold::Unconfirmed => self.prefix.until.is_none(),
            // A close right after an answer could not save those commands.
            Hold::UnconfirmedChanges => self.prefix.until.is_none() && self.prefix.last != self.stored,
            Hold::Unnamed => self.naming.is_open(),
            // Until the acceptors keep the log for this replica, a crash could lose an acknowledged command.
            Hold::Unregistered => match self.saves.persistence {
                Persistence::Unknown => self.prefix.last.is_some(),
                Persistence::Volatile => false,
                Persistence::Snapshots | Persistence::Database => !self.is_registered || self.awaits_save,
            },
            Hold::Unbegun => self.needs.awaits_begin,
            Hold::Uncompared => self.first_comparison.holds_answers,
            Hold::Comparing => !self.first_comparison.is_over(),
        }
    }
}
