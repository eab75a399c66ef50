//! Doing what the role left in its outbox.

use super::RoleSockets;
use crate::logging as log;
use crate::net::batch::PacketRun;
use crate::trace::PacketTrace;
use paxos_core::driver::Transmit;
use paxos_core::protocol::{Nanos, Outbox};
use std::fmt;
use wire::Packet;

impl RoleSockets {
    /// Logs the role's notices, and its packets if the user wants them. `held` is the role's own
    /// memory. Returns whether the role's state has changed.
    #[inline]
    pub fn log_turn(&mut self, now: Nanos, out: &mut Outbox, held: &[u8]) -> bool {
        (out.has_notices() || self.print_packets) && self.log_news(now, out, held)
    }

    #[cold]
    fn log_news(&mut self, now: Nanos, out: &mut Outbox, held: &[u8]) -> bool {
        let mut has_changed = false;
        for notice in &out.take_notices() {
            self.notices.write(now, *notice, self.is_loopback() && !self.conf.is_unicast());
            if notice.is_state_change() {
                (self.state, has_changed) = (Some(*notice), true);
            }
        }
        if self.print_packets {
            let drafts = out.direct_runs(held).flat_map(|(_, bytes, segment)| bytes.chunks(segment));
            for packet in drafts.flat_map(Packet::parse_opened) {
                log::debug!(target: "paxos", "> {packet}");
            }
            let mut copy = [0; wire::PACKET_MAX];
            for (_, bytes) in out.queued(held) {
                let copy = &mut copy[..bytes.len()];
                copy.copy_from_slice(bytes);
                if let Ok(packet) =
                    out.sealer().map_or_else(|| Packet::parse(bytes), |sealer| sealer.read(copy))
                {
                    log::debug!(target: "paxos", "> {packet}");
                }
            }
        }
        has_changed
    }

    /// Sends packets from the role's own socket.
    pub fn send<'a>(
        &mut self,
        transmits: impl Iterator<Item = Transmit<'a>>,
        trace: Option<&mut PacketTrace>,
    ) {
        let Some((own, address)) = self.endpoints.sockets().last().zip(self.address()) else {
            return; // the interface is missing
        };
        let runs = transmits.flat_map(PacketRun::copies);
        let sent = match trace {
            None => self.sender.send(own, runs),
            Some(trace) => {
                // Before the packets leave, so that no receiver's trace has an earlier time.
                trace.clock();
                self.sender.send_observed(own, runs, &mut |run, error| {
                    let lost = error.map(|error| error as &dyn fmt::Display);
                    trace.sent(address, run.to, run.packets(), lost);
                })
            }
        };
        self.stats.count(sent);
    }
}
