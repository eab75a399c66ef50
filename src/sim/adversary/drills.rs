//! Drills: one mishap in a healthy cluster, with tight bounds on what it may cost.
//!
//! After a storm the cluster gets seconds to recover, and a mistake that only costs time hides in
//! them. A drill bounds the time, the packets and the campaigns by what its one mishap explains.

use super::Adversary;
use crate::world::World;

/// Something that goes wrong, and what it may cost.
struct Mishap {
    /// Sentences. `P` is the leader, `F` a follower, `G` the last follower, `A` an acceptor, `L` a learner,
    /// and `T` twice the suspicion time.
    script: &'static str,
    /// For how long it may hold up values: milliseconds, plus a percentage of the suspicion time.
    stall: (u64, u64),
    /// How many campaigns it may cause, for each follower.
    campaigns: u64,
}

const fn mishap(script: &'static str, stall: (u64, u64), campaigns: u64) -> Mishap {
    Mishap { script, stall, campaigns }
}

const MISHAPS: &[Mishap] = &[
    mishap("heal", (0, 0), 0),
    mishap("pass T", (0, 0), 0),
    mishap("duplicate 50%", (0, 0), 0),
    mishap("reorder 20%", (500, 0), 0),
    mishap("lose 5%", (500, 50), 0),
    mishap("lose 30%", (3000, 200), 20),
    mishap("revive F; end P", (100, 0), 3),
    mishap("revive F; crash P", (700, 160), 3),
    mishap("revive F; P is cut off", (700, 160), 3),
    mishap("revive F; restart F; crash P", (700, 160), 3),
    mishap("pause F for T; crash P; pass T", (700, 220), 3),
    mishap("revive F; P restarts every T after 100ms; pass T; pass T; pass T", (700, 160), 3),
    mishap("restart P", (200, 0), 3),
    // The last votes would show the newcomer that a leader has just been alive, so it would wait for `suspect`.
    mishap("crash proposers; pass 20ms; revive F", (200, 0), 1),
    mishap("pause P for T; pass T", (200, 0), 3),
    mishap("P is cut off; pass T; heal", (200, 50), 3),
    mishap("acceptors are cut off; pass T; heal", (400, 50), 3),
    mishap("proposers hear no 2b; pass 200ms; heal", (200, 0), 0),
    mishap("acceptors hear no 2a; pass 200ms; heal", (200, 0), 0),
    mishap("clients hear nothing; pass 200ms; heal", (400, 0), 0),
    mishap("move P", (200, 0), 0),
    mishap("move clients", (200, 0), 0),
    mishap("move acceptors", (200, 0), 0),
    mishap("move L", (200, 50), 0),
    mishap("restart F", (100, 0), 3),
    mishap("crash F", (100, 0), 0),
    mishap("pause F for T; pass T", (100, 0), 0),
    mishap("F is cut off; pass T; heal", (100, 0), 0),
    mishap("F, G are cut off; pass T; heal; pass T", (100, 0), 0),
    mishap("revive F; proposer 2, G are cut off; pass T; pass 500ms; heal; pass T", (100, 0), 0),
    mishap("F hears no P; pass T", (600, 0), 0),
    // The acceptor believes a checkpoint only after the heartbeat of the one that offers it.
    mishap("restart A; expect acceptors whole within 3s", (100, 0), 2),
    mishap("crash A", (100, 0), 0),
    mishap("disk of A hangs", (100, 0), 0),
    mishap("end A", (0, 0), 0),
    mishap("turns of A take 100ms", (600, 0), 0),
    mishap("A hears no acceptors", (0, 0), 0),
    mishap("A hears no fetch; crash proposers; revive P", (700, 0), 1),
    mishap("A hears nothing", (100, 0), 0),
    mishap("A is cut off; restart L", (700, 0), 0),
    mishap("A is cut off; restart P", (700, 0), 3),
    mishap("restart L", (700, 0), 0),
    mishap("crash L", (600, 0), 0),
    mishap("end L", (0, 0), 0),
    mishap("L hears no 2a", (600, 0), 0),
    mishap("L hears no 2b", (0, 0), 0),
    mishap("L hears no acceptors", (700, 50), 0),
    mishap("L hears no P; revive F", (4000, 300), 6),
    mishap(
        "client 999 submits 300 values of 1400 bytes; expect clients done within 2s; restart L; acceptors hear no fetch",
        (1000, 0),
        0,
    ),
    mishap("move F; F hears nothing; pass 700ms; crash P; heal", (700, 220), 3),
    mishap("L hears nothing; pass 700ms; move L; heal", (200, 100), 0),
    mishap("L is cut off; pass 700ms; heal", (200, 50), 0),
];

/// What clients submit during a drill.
struct Load {
    clients: u64,
    values: &'static str,
    /// The time and the instances that it takes at most in a healthy cluster.
    milliseconds: u64,
    instances: u64,
}

const LOADS: [Load; 4] = [
    Load { clients: 1, values: "1 value", milliseconds: 50, instances: 1 },
    Load { clients: 2, values: "15 values at 500/s", milliseconds: 80, instances: 30 },
    Load { clients: 1, values: "400 values of 1200 bytes", milliseconds: 80, instances: 450 },
    Load { clients: 4, values: "10 values of 5000 bytes", milliseconds: 80, instances: 200 },
];

impl Adversary {
    /// Invariant 37. The crash may come at any moment between two heartbeats, and the return before
    /// or after another proposer has taken over.
    pub(super) fn leader_comes_back(&mut self, world: &World) {
        let suspect = self.cluster.suspect;
        self.recover(world);
        self.say(format!("expect proposer 1 leads within {}ms", 3 * suspect));
        self.say("begin counting");
        for _ in 0..self.chance.between(1, 4) {
            let rate = self.chance.pick(&[1, 3, 10]);
            self.next_client(&format!("{} values at {rate}/s", rate * (5 * suspect).div_ceil(1_000)));
        }
        let uptime = self.chance.between(1, suspect);
        let downtime = self.chance.between(1, 3 * suspect);
        self.wait_out(uptime);
        self.say("crash proposer 1");
        self.wait_out(downtime);
        self.say("revive proposer 1");
        self.say(format!("expect proposer 1 leads within {}ms", 3 * suspect));
        self.say("expect at most 0 rescues");
        self.recover(world);
    }

    pub(super) fn drill(&mut self, world: &World) {
        let (acceptors, proposers, suspect) =
            (self.cluster.acceptors, self.cluster.proposers, self.cluster.suspect);
        let is_possible = |mishap: &&Mishap| {
            // Only a leader that still holds the whole log can do without the acceptors.
            let holds_all = world.frontier() == 0 && !self.cluster.trims;
            (proposers > 1 || !mishap.script.contains('F'))
                && (acceptors > 2 || !mishap.script.contains('A'))
                && (holds_all || !mishap.script.contains("acceptors hear no fetch"))
        };
        let mishap = self.chance.pick(&MISHAPS.iter().filter(is_possible).collect::<Vec<_>>());
        let load = self.chance.pick(&LOADS.each_ref());
        self.recover(world);
        // Until proposers trust each other, and have forgotten who asked in vain.
        self.wait_out((suspect * 3 / 2).max(1_200));
        self.say(format!("expect proposer 1 leads within {}ms", 300 * suspect));
        self.wait_out(suspect / 2);

        self.say("begin counting");
        (0..load.clients).for_each(|_| self.next_client(load.values));
        if self.chance.percent(70) {
            self.say("wait for 2a at most 50ms");
            let time = self.chance.between(1, 500);
            self.say(format!("wait {time}us"));
        }
        let script = mishap
            .script
            .replace('P', "proposer 1")
            .replace('F', &format!("proposer {}", self.chance.between(2, proposers.max(2) + 1)))
            .replace('G', &format!("proposer {proposers}"))
            .replace('A', &format!("acceptor {}", self.acceptor()))
            .replace('L', "learner 1")
            .replace('T', &format!("{}ms", 2 * suspect));
        script.split("; ").for_each(|sentence| self.say(sentence));
        self.next_client("1 value");
        let (mut stall, mut share) = mishap.stall;
        let mut campaigns = mishap.campaigns;
        if !self.cluster.is_sealed && mishap.script.contains("move") {
            // Without a key a new address counts only after the old one was silent for the suspicion time.
            (stall, share, campaigns) = (stall + 700, share + 220, campaigns + 3);
        }
        if self.cluster.unicast && mishap.script != "heal" {
            // Copies take new ways only with the next heartbeat.
            (stall, share) = (stall + 500, share + 50);
        }
        // A learner also falls behind while it waits for a new leader to confirm its history.
        let may_lag =
            mishap.script.contains('L') || mishap.script.contains('A') && mishap.script.contains('P');
        if self.cluster.trims && may_lag {
            // A learner that is too late takes so long to give up.
            (stall, share) = (stall + 500, share + 100);
        }
        let time = load.milliseconds + stall + share * suspect / 100;
        self.say(format!("expect all delivered within {time}ms"));
        self.say(format!("expect at most {} campaigns", campaigns * (proposers - 1).max(1)));
        // Each process may send about one packet per instance, and a few per millisecond that values wait.
        let processes = acceptors + proposers + self.cluster.learners + load.clients + 1;
        let waiting =
            stall + if mishap.script.contains('T') { 100 + suspect / 10 } else { share * suspect / 1_000 };
        self.say(format!("expect at most {} packets", processes * (30 + load.instances + 2 * waiting)));
        if mishap.script == "heal" && !self.cluster.unicast {
            self.say("expect at most 0 overflows");
        }
    }
}
