//! Why a replica cannot continue, and a remedy that destroys nothing.

use super::saver::Saver;
use crate::embed::Failure;
use paxos_core::protocol::Stop;
use paxos_core::protocol::safety::lineage::Place;
use paxos_engine::logging as log;
use paxos_replica::Status;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use wire::Agreement;

/// What to do with a replica whose commands were lost when disks went back.
const REJOIN: &str = "To rejoin, start with an empty directory and state. If the log is trimmed or migrated, that \
                      needs a peer whose state has lost nothing, or else the restore of a backup";

/// Warns of troubles that begin, and with which the replica goes on.
pub fn log_changes(id: u16, before: Status, now: Status) {
    if now.agreement == Agreement::Disputed && before.agreement != now.agreement {
        log::warn!(
            target: "paxos",
            "the state of replica {id} differs from that of a peer, so only the replica that has run the longest \
             answers. The state machine is not deterministic, or a new release behaves differently before its \
             upgrade; `paxos status` says what to do"
        );
    }
    match (before.long_hold, now.long_hold) {
        (former, Some(hold)) if former != Some(hold) => {
            log::info!(target: "paxos", "replica {id} is not ready, because {hold}")
        }
        (Some(_), None) if now.is_ready => log::info!(target: "paxos", "replica {id} is ready"),
        _ => {}
    }
    if now.clock_offset != before.clock_offset {
        let ahead = Duration::from_nanos(now.clock_offset).as_secs_f64();
        log::warn!(target: "paxos", "the acceptors' clocks have stepped, and cluster time now runs {ahead:.1} s ahead of them");
    }
    if before.version > 0 && now.version != before.version {
        log::info!(target: "paxos", "replica {id} now applies version {} of its service", now.version);
    }
    if now.lacks_time && !before.lacks_time {
        log::warn!(
            target: "paxos",
            "replica {id} has no cluster time, because no majority of the acceptors' clocks agrees; timers \
             may fire late. Synchronize the clocks"
        );
    }
}

pub fn warn_of_new_fields(id: u16, names: &str) {
    log::warn!(
        target: "paxos",
        "replica {id} differs from a peer of the same release in the state's new {names}. A new field needs a \
         fixed default, and `apply` must leave it alone until the upgrade. Unless the release has a new version \
         whose `on_upgrade` sets it, the deploy cannot finish, so roll it back"
    );
}

/// A learner's own sentences advise command-line flags, and know nothing of snapshots or peers.
pub fn explain(stop: Stop, is_new: bool, saver: &Saver, refusals: &BTreeMap<SocketAddr, String>) -> Failure {
    let refusals: Vec<String> = refusals.iter().map(|(peer, reason)| format!("{peer}: {reason}")).collect();
    let peers = match refusals.is_empty() {
        true => "No other replica was heard".into(),
        false => format!("No other replica supplied a state ({})", refusals.join("; ")),
    };
    let reason = match stop {
        Stop::Trimmed { kept_from: 0, .. } => {
            format!("the transfer of a peer's state broke off. {peers}. Start this replica again")
        }
        Stop::Trimmed { kept_from, .. } => format!(
            "the state lacks commands from before instance {kept_from}, which the acceptors have trimmed. {peers}. \
             Start a replica with a newer state, and then this one again"
        ),
        Stop::Missed { .. } => format!(
            "the state lacks commands from a cluster that has migrated to this one. {peers}. Start a replica that \
             has followed the migration, or start this one with the old configuration while the old cluster runs"
        ),
        Stop::Misplaced { position, place: Place::Lost { kept_until } } => format!(
            "the state continues at {position}, but a recovery or restore kept that log only below instance \
             {kept_until}. No earlier state fits. Keep this one: it may be the last copy of the lost commands. To \
             rejoin, start with an empty directory and state"
        ),
        Stop::Misplaced { position, place: Place::Future } => format!(
            "the state continues at {position}, beyond the end of the log. Keep it, and check whether the acceptors \
             were started from old copies of their data. {REJOIN}"
        ),
        Stop::Misplaced { position, .. } => format!(
            "the state continues at {position}, in a log that this cluster does not continue. Either the \
             configuration names another cluster, or the acceptors have lost their data. Keep the state; \
             to start over, use another directory"
        ),
        Stop::SetBack => format!(
            "the state holds commands that the cluster's log lacks, as if the acceptors' disks went back to \
             snapshots. Keep this state: it may be the last copy of those commands. {REJOIN}"
        ),
        _ => return Failure::of_stop(stop, stop.to_string()),
    };
    let hint = match stop {
        Stop::Trimmed { .. } | Stop::Missed { .. } if is_new => {
            ". If the service is new, it can begin without those commands. For that it must be a typed service with \
             a name"
        }
        _ => "",
    };
    let damage: String = saver.damage.iter().flat_map(|damage| [damage, "; "]).collect();
    Failure::of_stop(stop, format!("{}: {damage}{reason}{hint}", saver.path.display()))
}
