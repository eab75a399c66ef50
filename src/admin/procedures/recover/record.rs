//! Records a recovery in the first member list of the new log, so that every node can end the
//! former ones (invariant 30).

use super::Survey;
use crate::protocol::safety::recovery::Founding;
use core::net::SocketAddr;
use wire::{FormerNode, ListedNode, RecoveryRecord, SUPERSEDED_MAX, level};

/// One run of `paxos recover`.
#[derive(Clone, Copy)]
pub struct RecoveryRun<'a> {
    pub survivor: u16,
    /// Seconds since 1970.
    pub time: u32,
    /// The nodes of the old log.
    pub nodes: &'a [ListedNode],
}

impl Survey {
    /// Plans the record. `locate` finds the acceptor of a former node. Returns false if the new log
    /// can have no record, because its level is too low or it has no member list.
    pub fn record(
        &mut self,
        founding: &Founding,
        run: RecoveryRun<'_>,
        locate: impl Fn(&ListedNode) -> Option<SocketAddr>,
    ) -> bool {
        if self.log.as_ref().is_none_or(|log| log.sessions.level < level::stored::RECOVERIES) {
            return false;
        }
        let earlier = self.recovery.members.as_ref().and_then(|list| list.recovery.clone());
        let mut record = run.extend(earlier.unwrap_or_default(), self.recovery.remains.log, founding, locate);
        loop {
            self.recovery.record = Some(record.clone());
            if self.recovery.first_list(founding).and_then(|list| list.to_bytes()).is_some() {
                return true;
            } else if record.former.is_empty() {
                self.recovery.record = None;
                return false;
            }
            record.former.remove(0); // that node still ends once it reaches a node of the new log
        }
    }
}

impl RecoveryRun<'_> {
    fn extend(
        self,
        mut record: RecoveryRecord,
        log: u32,
        founding: &Founding,
        locate: impl Fn(&ListedNode) -> Option<SocketAddr>,
    ) -> RecoveryRecord {
        (record.survivor, record.time) = (self.survivor, self.time.max(record.time.saturating_add(1)));
        record.logs.push(log);
        record.logs.drain(..record.logs.len().saturating_sub(SUPERSEDED_MAX));
        let stays = |old: &ListedNode| {
            founding.nodes.iter().any(|new| (&new.host, new.ports) == (&old.host, old.ports))
        };
        // A survivor at another address may be a copy in a rehearsal, which must not seek out the
        // cluster.
        if !self.nodes.iter().any(|old| old.id == self.survivor && stays(old)) {
            record.former.clear();
            return record;
        }
        let left_out = self.nodes.iter().filter(|old| old.ports[0] != 0 && !stays(old));
        record
            .former
            .extend(left_out.filter_map(|old| Some(FormerNode { id: old.id, address: locate(old)? })));
        record
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::members::founder;
    use alloc::vec::Vec;

    fn node(id: u16, host: u8) -> ListedNode {
        founder(id, alloc::format!("10.0.0.{host}"), [7000, 7001])
    }

    fn recover(
        earlier: RecoveryRecord,
        log: u32,
        old: &[ListedNode],
        survivor: ListedNode,
    ) -> RecoveryRecord {
        let run = RecoveryRun { survivor: survivor.id, time: 50, nodes: old };
        let founding =
            Founding { log_id: 9, nodes: [survivor].into(), have_changed: true, retired: Vec::new() };
        run.extend(earlier, log, &founding, |node| {
            Some((node.host.parse::<core::net::IpAddr>().ok()?, 7000).into())
        })
    }

    #[test]
    fn a_record_keeps_the_logs_and_the_nodes_of_earlier_recoveries() {
        let first = recover(RecoveryRecord::default(), 1, &[node(1, 1), node(2, 2)], node(2, 2));
        let second = recover(first, 3, &[node(2, 2), node(3, 3)], node(3, 3));
        let ids: Vec<u16> = second.former.iter().map(|node| node.id).collect();
        assert_eq!(
            (second.survivor, second.time, &second.logs[..], &ids[..]),
            (3, 51, &[1, 3][..], &[1, 2][..])
        );
    }

    #[test]
    fn a_copy_at_another_address_records_no_address() {
        let record = recover(RecoveryRecord::default(), 1, &[node(1, 1), node(2, 2)], node(2, 9));
        assert_eq!((record.logs, record.former), ([1].into(), Vec::new()));
    }
}
