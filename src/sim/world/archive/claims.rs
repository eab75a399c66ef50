//! Invariant 31: an archive that is called current restores the cluster as it runs now, and nothing
//! is deleted before its replacement is checked.
//!
//! The checks look at copies of the directory. They take their expectations from the model and the
//! acceptors, and not from the archive's own [shortfalls](paxos_admin::procedures::archive::Shortfall).

use super::restores::{promised, verified};
use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::service::directory::SimulatedDirectory;
use crate::world::World;
use crate::world::procedures::StoredBackup;
use paxos_admin::procedures::archive::{
    Archive, ArchiveFile, ArchiveSource, Catalog, Departure, FileKind, Point, Timestamp,
};
use paxos_admin::procedures::backup::file::BackupReader;
use paxos_admin::procedures::restore::verify;
use paxos_replica::store::Directory;
use wire::{Role, ServiceName};

#[derive(Default)]
pub(super) struct Claims {
    /// The archive has been damaged.
    pub has_damage: bool,
    /// The files that were damaged under the running archiver, which has not found that yet.
    pub hidden: Vec<ArchiveFile>,
    /// The archive could restore this many values after its last damage, and has not been current since.
    floor: Option<usize>,
    /// The service has taken a name, so its release cannot replay earlier points.
    pub is_renamed: bool,
    /// Until its replicas have answered again, the log may not tell that.
    pub is_renaming: bool,
    claimed: Timestamp,
    /// The directory as it was at a claim, and after a deletion. The checks are still to come.
    at_claim: Option<SimulatedDirectory>,
    at_deletion: Option<SimulatedDirectory>,
    /// How many switches of versions the replicas had applied at the last check.
    switches: u64,
}

impl World {
    /// Takes note of what the archiver says after a turn. Every claim after a switch or after damage
    /// is checked, and some of the others.
    pub(super) fn note_claim(&mut self, current: Timestamp, has_deleted: bool) {
        let switches = self.tally().get("version switched").copied().unwrap_or(0);
        let (claims, directory) = (&mut self.backups.archive.claims, &self.backups.archive.directory);
        if has_deleted && claims.floor.is_some() {
            claims.at_deletion = Some(directory.copy());
        }
        let is_new = core::mem::replace(&mut claims.claimed, current) != current && current != Timestamp(0);
        if is_new && claims.hidden.is_empty() && !claims.is_renaming {
            let has_switched = core::mem::replace(&mut claims.switches, switches) != switches;
            if claims.floor.take().is_some() || has_switched || self.chance.once_in(16) {
                claims.at_claim = Some(directory.copy());
            }
        }
    }

    pub(super) fn check_claims(&mut self) -> Checked {
        let claims = &mut self.backups.archive.claims;
        let at_claim = claims.at_claim.take();
        if let Some((directory, floor)) = claims.at_deletion.take().zip(claims.floor) {
            let count = self.restorable_count(directory);
            hold!(
                count >= floor,
                Archive,
                "retention has left {count} of {floor} values that could be restored"
            );
            self.count("deletion beside damage checked");
        }
        at_claim.map_or(Ok(()), |directory| self.check_current(directory))
    }

    /// The archiver says that these files restore the cluster as it ran at their end.
    pub(super) fn check_current(&mut self, directory: SimulatedDirectory) -> Checked {
        let (mut archive, keep) = (promised(Archive::open(directory)), self.conditions.sizes.keep);
        archive.keep = keep;
        let plan = archive.plan(Departure::Newest, Point::End).map_err(|error| error.to_string());
        hold!(plan.is_ok(), Archive, "a current archive does not restore: {:?}", plan.as_ref().err());
        let plan = plan.expect("it does");
        let bytes = promised(archive.extract(&plan, Vec::new()));
        let mut backup = StoredBackup { cluster: self.cluster, packet_length: 0, bytes, states: Vec::new() };
        let restored = verify(&mut backup).expect("it was extracted from intact files");
        let (contents, mut log_bytes) = (&restored.contents, 0);
        let mut reader = BackupReader::new(&backup.bytes[..]).expect("it verifies");
        while let Some(batch) = reader.next_batch(contents).expect("it verifies") {
            log_bytes += batch.as_bytes().len() as u64;
        }
        let (_, trimmed) = (self.cluster, 0).max(self.service.trimmed);
        let (first, given_up) = (contents.instances.start, self.backups.archive.log_from());
        hold!(
            contents.is_whole || first <= trimmed.max(given_up) || log_bytes >= keep,
            Archive,
            "a restore has {log_bytes} bytes from instance {first} on, but the nodes keep {keep} from {trimmed} on"
        );
        // The replicas may not have got that far.
        if self.count_with(plan.last) <= self.service.model.len() {
            for replicas in self.services() {
                let name = self.release_of(replicas[0], 1).name;
                if restored.log.sessions.saved.services().any(|service| service == name) {
                    let versions = self.replay_backup(&backup.bytes, replicas[0]).versions;
                    hold!(
                        versions.start() == versions.end(),
                        Archive,
                        "a restore of {} needs a release with the versions {versions:?}",
                        name.describe()
                    );
                }
            }
            self.count("current archive restored");
        }
        Ok(())
    }

    /// Flips a bit in a file, or deletes the file. Only the former may escape a running archiver for a while.
    pub(super) fn damage_archive(&mut self, hits_newest: bool) -> Checked {
        self.check_claims()?;
        let host = &mut self.backups.archive;
        let mut catalog = Catalog::new(host.directory.list().expect("listing never fails"));
        catalog.files.retain(|file| file.kind != FileKind::Gap);
        let Some(newest) = catalog.fulls().pop() else { return Ok(()) };
        let file = if hits_newest { newest } else { self.chance.pick(&catalog.files) };
        let archiver = host.running.as_ref().map(|running| &running.core);
        // A file that retention has just checked may still go bad before it deletes another.
        let is_fair = archiver.is_none_or(|archiver| !archiver.is_busy());
        if self.chance.percent(75) || host.directory.remove(&file.to_string()).is_err() {
            host.directory.damage(&file.to_string(), &mut self.chance);
            if archiver.is_some() && !host.reported.contains(&file) {
                host.claims.hidden.push(file);
            }
        } else {
            host.claims.hidden.retain(|hidden| *hidden != file);
            host.reported.retain(|reported| *reported != file);
        }
        host.claims.has_damage = true;
        let directory = host.directory.copy();
        self.backups.archive.claims.floor = is_fair.then(|| self.restorable_count(directory));
        self.note("archive damaged", file);
        Ok(())
    }

    /// The operator stops the replicas of the unnamed service with the same state, and names the service.
    pub(super) fn name_service(&mut self) -> Checked {
        if !self.service.evolution.may_take_name() || self.service.model.len() == 0 {
            return Err(Failure::Script("only a used service without a name or an upgrade takes one".into()));
        }
        self.check_claims()?;
        for id in self.services().swap_remove(0) {
            self.crash(Who { role: Role::Learner, id: Some(id) }, false)?;
            self.supply_state(id);
        }
        self.service.evolution.names[0] = "a".parse::<ServiceName>().expect("it is valid");
        self.service.model.forget_effects(0);
        let claims = &mut self.backups.archive.claims;
        (claims.is_renamed, claims.is_renaming) = (true, true);
        self.count("service named");
        Ok(())
    }

    /// How many values the latest point has that can be restored.
    fn restorable_count(&self, directory: SimulatedDirectory) -> usize {
        let spans = verified(directory).map(|mut archive| archive.spans()).unwrap_or_default();
        spans.iter().map(|span| self.count_with(span.last)).max().unwrap_or(0)
    }
}
