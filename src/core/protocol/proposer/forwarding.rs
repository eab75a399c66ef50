//! Sends clients on to the cluster in which the order continues.

use super::super::notice::Notice;
use super::super::outbox::{Outbox, To};
use super::super::safety::sessions::Sessions;
use super::super::safety::succession::LogPhase;
use super::Proposer;
use wire::MIGRATION;

impl Proposer {
    /// If the log has ended, tells a client where the order goes on, and which of its entries are decided.
    /// [`MIGRATION`] stands for all clients: those ask then. Returns whether the log has ended.
    pub(super) fn tell_successor(&self, to: To, client: u16, out: &mut Outbox) -> bool {
        let former = self.moved_log().filter(|_| client != MIGRATION);
        let sessions = former.unwrap_or(self.proposals.sessions());
        let LogPhase::Ended { successor } = &sessions.phase else { return false };
        out.send(to, &sessions.successor(client), &[successor.as_bytes()]);
        true
    }

    /// The acceptors have begun a new log. Returns the end of a log that has moved, which they no longer know.
    pub(super) fn take_moved_log(&mut self, out: &mut Outbox) -> Option<Sessions> {
        let is_remembered = self.moved_log().is_some();
        let moved = self.proposals.take_final_sessions().or(self.moved.take().filter(|_| is_remembered));
        moved.inspect(|_| out.notice(Notice::MoveForgotten))
    }

    /// A former log that has moved. Clients with the old configuration must not begin a separate order
    /// here. That holds until the present log is in use, as when the order migrates back.
    fn moved_log(&self) -> Option<&Sessions> {
        let present = self.proposals.sessions();
        self.moved
            .as_ref()
            .filter(|_| present.phase == LogPhase::Open && present.lineage.is_empty() && present.is_unused())
    }
}
