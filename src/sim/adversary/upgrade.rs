//! Runs that begin with a stored log below the lowest live level, and raise it amid their faults.
//!
//! The programs that write this log do as release 0.9 does: they read every level, and leave a log
//! at its own until somebody asks for more.

use super::Adversary;
use wire::level::{self, stored};

impl Adversary {
    /// Call this before the first process starts.
    pub(super) fn draw_stored_level(&mut self) {
        // A member list of this release has the fields of level 4.
        let lowest = if self.cluster.changes_members { stored::SHAPES } else { stored::BASE };
        let stored = self.chance.between(lowest.into(), (level::LOWEST - 1).into());
        self.say(format!("programs have levels {stored} to {}", level::HIGHEST));
        if self.cluster.layout.has_replicas {
            self.say("proposers hear no request"); // or the replicas would have the log raised at once
        }
    }

    /// The former release uses the log first.
    pub(super) fn store_low_log(&mut self) {
        self.next_client("1 value");
        self.say("expect clients done within 60s");
        self.say("expect everybody caught up within 60s");
        if self.cluster.layout.has_replicas {
            // These calls wait for a leader that raises the log, or for one that hears the replicas' request.
            self.say("replicas get 3 calls and reads");
            let restarts = self.chance.percent(70);
            if restarts {
                self.upgrade();
            }
            self.start_this_release();
            self.cluster.has_low_log = false;
            self.say("calm");
            if !restarts {
                // Nothing holds the log until the replicas have asked again, for the raise and for their records.
                self.say("pass 200ms");
            }
        } else if self.chance.percent(40) {
            self.say("programs have any level"); // Every restart upgrades a process, or rolls it back.
        }
    }

    /// Its leaders raise a log to the lowest live level at once, and further when the time for a rollback is over.
    fn start_this_release(&mut self) {
        self.say(format!("programs have levels {} to {}", level::LOWEST, level::HIGHEST));
        let seconds = self.chance.pick(&[1, 5, 20, 80_000]);
        self.say(format!("rollbacks are possible for {seconds}s"));
    }

    /// Upgrades in the middle of the procedure that has just begun, sometimes.
    pub(super) fn maybe_upgrade(&mut self) {
        if self.cluster.has_low_log && self.chance.percent(60) {
            self.pause();
            self.upgrade();
        }
    }

    /// Restarts all proposers with this release. The next fault finds the raise in flight.
    pub(super) fn upgrade(&mut self) {
        if !std::mem::take(&mut self.cluster.has_low_log) {
            return;
        }
        if self.cluster.durable && !self.cluster.awaits_saves() && self.chance.percent(25) {
            self.say("disk of acceptors is full");
            self.next_client("200 values of 1400 bytes");
            self.wait_out(500);
        }
        self.start_this_release();
        for _ in 0..self.chance.pick(&[1, 1, 2, 3]) {
            self.say("crash proposers");
            self.revive("proposer", 1..=self.cluster.proposers);
            let kind = self.chance.pick(&["2a", "2a", "2b"]);
            self.say(format!("wait for {kind} at most {}ms", 2 * self.cluster.suspect));
        }
    }
}
