//! `paxos migrate`: the order goes on in another cluster.
//!
//! The host reads both logs, calls [`Migration::poll`] after each turn, and performs the [`Action`] that
//! comes back. Each step follows from the two logs alone, so the command may be killed at any time and
//! run again. [`crate::protocol::safety::succession`] says what the steps do.

use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::safety::migration::{
    MigrationLog, MigrationRefusal, MigrationStep, check_old, next_step, with_noted_log,
};
use crate::protocol::safety::succession::LogPhase;
use alloc::boxed::Box;
use alloc::string::String;
use wire::level;

const INVITATIONS_APART: Nanos = 250 * MS;
/// How long a cluster may take to show a step that was submitted.
const STEP_TIMEOUT: Nanos = 20_000 * MS;
/// The least time that the new cluster gets to raise its level. A busy one may change leaders meanwhile.
const RAISE_TIMEOUT: Nanos = 10_000 * MS;
/// How long a cluster gets for what is only worth a try.
const GRACE: Nanos = 3_000 * MS;

pub struct MigrationOptions {
    /// The text of the new configuration, as the old cluster will tell it to clients.
    pub successor: String,
    /// Judges the text with which the old log has ended.
    pub is_new_cluster: Box<dyn Fn(&str) -> bool>,
    pub accepts_loss: bool,
    /// The new configuration says `continues yes`, so running nodes join it.
    pub invites: bool,
    /// That of the new configuration.
    pub suspect: Nanos,
}

/// What the host must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Send the successor's text to the proposers of the old cluster.
    Invite,
    /// Ask the new cluster for this protocol level.
    Raise(u8),
    /// Submit this command to the new cluster.
    Reserve,
    /// Submit this command to the old cluster, with this text.
    End(String),
    /// Submit this command to the new cluster, with the final state of the old log. That log is not
    /// looked at again.
    Begin,
    /// The order goes on in the new cluster.
    Finish { was_done: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MigrationError {
    Refused(MigrationRefusal),
    /// A cluster does not show this step.
    Stalled(MigrationStep),
}

pub struct Migration {
    options: MigrationOptions,
    /// When the old log was first seen, and the new one.
    old_since: Option<Nanos>,
    new_since: Option<Nanos>,
    next_invitation: Nanos,
    submitted: Option<Submission>,
}

#[derive(Clone, Copy)]
struct Submission {
    step: MigrationStep,
    old_log_id: u32,
    /// When the host came back from submitting it.
    since: Option<Nanos>,
}

impl Migration {
    pub fn new(options: MigrationOptions) -> Migration {
        Migration { options, old_since: None, new_since: None, next_invitation: 0, submitted: None }
    }

    /// Returns the next thing to do. A log is `None` until the host has read it to its end once.
    pub fn poll(
        &mut self,
        now: Nanos,
        old: Option<MigrationLog<'_>>,
        new: Option<MigrationLog<'_>>,
    ) -> Result<Option<Action>, MigrationError> {
        let Some(old) = old else { return Ok(None) };
        let old_since = *self.old_since.get_or_insert(now);
        let Some(new) = new else { return self.await_new(now, old, now - old_since) };
        let waited = now - *self.new_since.get_or_insert(now);
        if let Some(Submission { step, old_log_id, since }) = &mut self.submitted {
            let is_shown = match step {
                MigrationStep::Reserve => new.state.phase != LogPhase::Open || !new.state.is_unused(),
                MigrationStep::End => old.state.phase != LogPhase::Open,
                _ => new.state.phase != LogPhase::Reserved,
            };
            match *step {
                step if !is_shown && now - *since.get_or_insert(now) >= STEP_TIMEOUT => {
                    return Err(MigrationError::Stalled(step));
                }
                _ if !is_shown => return Ok(None),
                MigrationStep::Begin if new.state.lineage.migrated_from(*old_log_id) => {
                    return Ok(Some(Action::Finish { was_done: false }));
                }
                MigrationStep::Begin => return Err(MigrationError::Refused(MigrationRefusal::NewIsUsed)),
                _ => self.submitted = None,
            }
        }
        let step = match next_step(old, new, &self.options.is_new_cluster, self.options.accepts_loss) {
            Err(MigrationRefusal::LevelTooLow) if waited < RAISE_TIMEOUT.max(2 * self.options.suspect) => {
                return Ok(Some(Action::Raise(old.state.level.max(level::LOWEST))));
            }
            step => step.map_err(MigrationError::Refused)?,
        };
        let action = match step {
            MigrationStep::Done => return Ok(Some(Action::Finish { was_done: true })),
            MigrationStep::Reserve => Action::Reserve,
            MigrationStep::End => Action::End(with_noted_log(&self.options.successor, new.log_id)),
            MigrationStep::Begin => Action::Begin,
        };
        self.submitted = Some(Submission { step, old_log_id: old.log_id, since: None });
        Ok(Some(action))
    }

    /// The new cluster has not answered yet. No node is invited into it if the move cannot succeed.
    fn await_new(
        &mut self,
        now: Nanos,
        old: MigrationLog<'_>,
        waited: Nanos,
    ) -> Result<Option<Action>, MigrationError> {
        check_old(old).map_err(MigrationError::Refused)?;
        match &old.state.phase {
            // The new cluster would tell if it has the order under another configuration, or from a later move.
            LogPhase::Ended { successor } if waited >= GRACE && !(self.options.is_new_cluster)(successor) => {
                Err(MigrationError::Refused(MigrationRefusal::MovedElsewhere))
            }
            LogPhase::Open if self.options.invites && now >= self.next_invitation => {
                self.next_invitation = now + INVITATIONS_APART;
                Ok(Some(Action::Invite))
            }
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::safety::lineage::Ancestor;
    use crate::protocol::safety::log_state::LogState;
    use crate::protocol::safety::sessions::last_tail;
    use crate::protocol::safety::succession::Command;
    use alloc::vec::Vec;
    use wire::{Batch, EntryHeader, LISTED, MIGRATION};
    use zerocopy::IntoBytes;

    const OLD: u32 = 7;
    const NEW: u32 = 9;

    /// Two logs, and the commands that were submitted to them and are not decided yet.
    struct Clusters {
        old: LogState,
        new: LogState,
        in_flight: Vec<(u32, Vec<u8>)>,
        /// The highest level that the processes of the new cluster share.
        level: u8,
        now: Nanos,
    }

    fn decide(log: &mut LogState, client: u16, value: &[u8]) {
        let piece = [value, b"\n", &(value.len() as u16 + 1).to_be_bytes()].concat();
        let header = EntryHeader::new(client, 1, log.sessions.get(client).next, piece.len());
        let bytes = [EntryHeader { ends: (LISTED | 1).into(), ..header }.as_bytes(), &piece].concat();
        let batch = Batch::parse(&bytes).expect("it was just made");
        log.instance(batch, last_tail(batch), |_, _| {});
    }

    fn command(name: &'static str) -> Migration {
        Migration::new(MigrationOptions {
            successor: name.into(),
            is_new_cluster: Box::new(move |text| text.starts_with(name)),
            accepts_loss: false,
            invites: true,
            suspect: 1_000 * MS,
        })
    }

    fn view(log_id: u32, log: &LogState) -> Option<MigrationLog<'_>> {
        Some(MigrationLog { log_id, state: &log.sessions, continues: log_id == NEW })
    }

    impl Clusters {
        fn new(has_values: bool) -> Clusters {
            let (old, new) = (LogState::new(1), LogState::new(1));
            let mut clusters = Clusters { old, new, in_flight: Vec::new(), level: level::HIGHEST, now: 0 };
            if has_values {
                decide(&mut clusters.old, 1, b"a");
                clusters.old.sessions.level = level::stored::CONTROLS;
            }
            clusters
        }

        /// Polls once, and returns whether the command has finished.
        fn step(&mut self, command: &mut Migration) -> Result<bool, MigrationError> {
            self.now += 100 * MS;
            match command.poll(self.now, view(OLD, &self.old), view(NEW, &self.new))? {
                Some(Action::Raise(level)) if level <= self.level => self.new.sessions.level = level,
                Some(Action::Reserve) => self.in_flight.push((NEW, Command::Reserve.to_value())),
                Some(Action::End(text)) => {
                    self.in_flight.push((OLD, Command::End { successor: &text }.to_value()))
                }
                Some(Action::Begin) => {
                    let mut state = Vec::new();
                    self.old.copy_to(&mut state);
                    let mut copy = LogState::from_bytes(&state, 1).expect("it is a copy");
                    copy.sessions.lineage.push(Ancestor { log_id: OLD, shared_until: None });
                    state.clear();
                    copy.copy_to(&mut state);
                    let origin = self.old.sessions.order_end(OLD);
                    self.in_flight.push((NEW, Command::Begin { origin, state: &state }.to_value()));
                }
                Some(Action::Finish { .. }) => return Ok(true),
                Some(Action::Invite | Action::Raise(_)) | None => {}
            }
            Ok(false)
        }

        fn decide_oldest(&mut self) {
            if !self.in_flight.is_empty() {
                let (log_id, value) = self.in_flight.remove(0);
                decide(if log_id == OLD { &mut self.old } else { &mut self.new }, MIGRATION, &value);
            }
        }

        fn finish(&mut self, command: &mut Migration) -> Result<(), MigrationError> {
            while !self.step(command)? {
                self.decide_oldest();
            }
            Ok(())
        }
    }

    #[test]
    fn every_order_of_steps_decisions_values_and_kills_ends_with_one_order() {
        for mut events in 0..4_u32.pow(7) {
            let (mut clusters, mut running) = (Clusters::new(true), command("new"));
            clusters.new.sessions.level = level::stored::CONTROLS;
            for _ in 0..7 {
                match events % 4 {
                    0 | 1 => {
                        clusters.step(&mut running).expect("nothing is wrong");
                        if events % 4 == 1 {
                            running = command("new"); // what it has submitted may still be decided
                        }
                    }
                    2 => clusters.decide_oldest(),
                    _ => decide(&mut clusters.old, 1, b"b"),
                }
                events /= 4;
            }
            assert_eq!(clusters.finish(&mut running), Ok(()));
            (0..7).for_each(|_| clusters.decide_oldest());
            let (old, new) = (&clusters.old.sessions, &clusters.new.sessions);
            assert!(matches!((&old.phase, &new.phase), (LogPhase::Ended { .. }, LogPhase::Open)));
            assert_eq!((new.get(1), new.origin), (old.get(1), Some(old.order_end(OLD))));
        }
    }

    #[test]
    fn the_new_log_is_raised_before_it_continues_one_of_a_higher_level() {
        for (shared, expected) in [
            (level::HIGHEST, Ok(level::LOWEST)),
            (1, Err(MigrationError::Refused(MigrationRefusal::LevelTooLow))),
        ] {
            let mut clusters = Clusters { level: shared, ..Clusters::new(true) };
            assert_eq!(clusters.finish(&mut command("new")).map(|()| clusters.new.sessions.level), expected);
        }
    }

    #[test]
    fn no_node_is_invited_from_a_cluster_that_awaits_its_order_or_has_moved() {
        let (mut clusters, refused) = (Clusters::new(true), |refusal| Err(MigrationError::Refused(refusal)));
        assert_eq!(command("new").poll(0, view(OLD, &clusters.old), None), Ok(Some(Action::Invite)));
        assert_eq!(
            command("next").poll(0, view(NEW, &clusters.new), None),
            refused(MigrationRefusal::OldAwaitsOrder)
        );
        clusters.finish(&mut command("new")).expect("nothing is wrong");
        assert_eq!(command("next").poll(0, view(NEW, &clusters.new), None), Ok(Some(Action::Invite)));
        let mut stale = command("other");
        assert_eq!(stale.poll(0, view(OLD, &clusters.old), None), Ok(None));
        assert_eq!(
            stale.poll(GRACE, view(OLD, &clusters.old), None),
            refused(MigrationRefusal::MovedElsewhere)
        );
    }
}
