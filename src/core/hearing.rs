//! Notices when this process is deaf. A firewall, a switch that does not forward a group, or a
//! cable can let it send but not receive. Only the process itself can tell, so it reports this in
//! its status and in its log.
//!
//! Only packets to the groups count. Direct answers are rare, and may arrive where multicast does
//! not.

use crate::protocol::Nanos;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use wire::ProcessStatus;

/// A process logs that it hears nobody after this time at the earliest.
const SILENCE_MIN: Duration = Duration::from_secs(10);
/// Losing this many heartbeats in a row is no accident.
const HEARTBEATS: u32 = 4;

/// When others were heard last.
#[derive(Debug)]
pub struct Hearing {
    /// Any other process, or the start of this one.
    anybody: Nanos,
    /// A process at another address.
    other_host: Nanos,
    /// How long the silence may last before it is logged. `None`: it is never logged.
    patience: Option<Nanos>,
    warned: bool,
}

/// A change that is worth logging.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Nobody was heard for this time.
    Lost(Duration),
    Heard,
}

impl Hearing {
    /// `heartbeat`: how often other processes send. `logs`: whether the user wants to know.
    pub fn new(heartbeat: Duration, logs: bool) -> Hearing {
        let patience = (HEARTBEATS * heartbeat).max(SILENCE_MIN).as_nanos() as Nanos;
        Hearing { anybody: 0, other_host: 0, patience: logs.then_some(patience), warned: false }
    }

    /// The process has joined the network at this time.
    pub fn begin(&mut self, now: Nanos) {
        (self.anybody, self.other_host) = (now, now);
    }

    /// A packet from another process of this cluster came to a group. `own`: the address of this
    /// process.
    pub fn heard(&mut self, now: Nanos, from: SocketAddr, own: IpAddr) {
        self.anybody = now;
        if from.ip() != own {
            self.other_host = now;
        }
    }

    /// Returns each change once, when it happens.
    pub fn change(&mut self, now: Nanos) -> Option<Change> {
        let silence = now.saturating_sub(self.anybody);
        let lost = silence >= self.patience?;
        if lost == core::mem::replace(&mut self.warned, lost) {
            return None;
        }
        Some(if lost { Change::Lost(Duration::from_nanos(silence)) } else { Change::Heard })
    }

    /// Fills in this process's status.
    pub fn report(&self, now: Nanos, status: &mut ProcessStatus) {
        let ms = |at: Nanos| u32::try_from(now.saturating_sub(at) / 1_000_000).unwrap_or(u32::MAX);
        status.unheard_ms = ms(self.anybody).into();
        status.unheard_hosts_ms = ms(self.other_host).into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zerocopy::FromZeros;

    const S: Nanos = 1_000_000_000;
    const OWN: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));

    #[test]
    fn a_process_that_hears_nobody_says_so_once_and_when_it_is_over() {
        let mut hearing = Hearing::new(Duration::from_secs(2), true);
        assert_eq!(hearing.change(9 * S), None);
        assert_eq!(hearing.change(10 * S), Some(Change::Lost(Duration::from_secs(10))));
        assert_eq!(hearing.change(20 * S), None);
        hearing.heard(21 * S, SocketAddr::from((OWN, 1)), OWN);
        assert_eq!([hearing.change(21 * S), hearing.change(22 * S)], [Some(Change::Heard), None]);
        let mut quiet = Hearing::new(Duration::from_secs(60), true);
        assert_eq!(quiet.change(239 * S), None, "others speak as rarely as that");
        assert!(quiet.change(240 * S).is_some());
        assert_eq!(Hearing::new(Duration::from_secs(2), false).change(100 * S), None);
    }

    #[test]
    fn the_own_host_is_told_from_others() {
        let mut hearing = Hearing::new(Duration::from_secs(2), true);
        hearing.heard(3 * S, SocketAddr::from(([10, 0, 0, 2], 1)), OWN);
        hearing.heard(5 * S, SocketAddr::from((OWN, 1)), OWN);
        let mut status = ProcessStatus::new_zeroed();
        hearing.report(6 * S, &mut status);
        assert_eq!((status.unheard_ms.get(), status.unheard_hosts_ms.get()), (1000, 3000));
    }
}
