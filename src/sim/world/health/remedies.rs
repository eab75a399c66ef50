//! An operator who does exactly what `paxos status` advises.

use super::{World, problems, text};
use crate::check::Checked;
use crate::failure::hold;
use crate::network::Who;
use crate::script::DiskFate;
use paxos_core::finding::Remedy;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use wire::Role;

/// Long logs take up to a minute to catch up on.
const HEALING_TIME: Nanos = 60_000 * MS;

impl World {
    /// Follows the advice until no problem is left. Then the cluster must work.
    pub(super) fn follow_advice(&mut self) -> Checked {
        self.keep_lasting_faults()?;
        let (end, mut pause) =
            (self.now + HEALING_TIME + 10 * self.conditions.suspect, self.conditions.suspect);
        loop {
            let findings = self.status()?;
            if problems(&findings).next().is_none() {
                return self.judge_healthy().map(|()| self.end_hangs());
            }
            hold!(
                self.now < end,
                Health,
                "following the advice does not heal the cluster:{}",
                text(&findings)
            );
            let mut remedies: Vec<Remedy> =
                problems(&findings).flat_map(|finding| finding.remedies.clone()).collect();
            remedies.sort_unstable();
            remedies.dedup();
            for remedy in remedies {
                self.apply_remedy(remedy)?;
            }
            self.until(self.now + pause, |_| false)?;
            pause = (2 * pause).min(HEALING_TIME / 4);
        }
    }

    fn apply_remedy(&mut self, remedy: Remedy) -> Checked {
        self.tell(format_args!("--- the operator follows the advice: {remedy:?}"));
        match remedy {
            Remedy::Start(role, id) => {
                self.count("advice: start");
                self.bring_up(role, id)?;
            }
            Remedy::StartReplicas => {
                self.count("advice: start replicas");
                for id in 1..=self.service.replicas {
                    self.bring_up(Role::Learner, id)?;
                }
            }
            Remedy::RestartReplica(id) => {
                self.count("advice: restart replica");
                self.crash(Who { role: Role::Learner, id: Some(id) }, false)?;
                self.bring_up(Role::Learner, id)?;
            }
            Remedy::RepairNetwork => {
                self.count("advice: repair network");
                self.network.calm();
            }
            Remedy::FreeSpace(role, id) => {
                self.count("advice: free space");
                self.mend_disks(Who { role, id: Some(id) });
            }
            Remedy::RepairDisk(id) => {
                self.count("advice: repair disk");
                self.mend_disks(Who { role: Role::Acceptor, id: Some(id) });
            }
            Remedy::Recover(id) => {
                hold!(
                    self.is_beyond_claims(),
                    Health,
                    "`paxos recover` is advised, although a majority remembers"
                );
                self.recover_from(id)?;
            }
        }
        Ok(())
    }

    /// Starts a role that is down, and resumes one that is paused.
    fn bring_up(&mut self, role: Role, id: u16) -> Checked {
        self.pause(Who { role, id: Some(id) }, 0);
        if self.is_running(role, Some(id)) { Ok(()) } else { self.restart(role, id, DiskFate::Same) }
    }
}
