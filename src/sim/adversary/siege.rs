//! Faults that stay, while the others must go on.

use super::Adversary;
use crate::chance::Chance;
use crate::world::World;
use core::ops::RangeInclusive;

/// What ails a proposer `P` for good.
const PROPOSER: [&str; 14] = [
    "crash P",
    "P hears nothing",
    "P hears no clients",
    "P hears no proposers",
    "P hears no acceptors",
    "P hears no learners",
    "P hears no 2b",
    "P hears no 1b",
    "nobody hears P",
    "clients hear no P",
    "proposers hear no P",
    "acceptors hear no P",
    "P hears no clients; P hears no proposers",
    "P hears no acceptors; P hears no clients",
];

/// What ails an acceptor `A` or a learner `L` for good.
const OTHERS: [&str; 12] = [
    "A hears nothing",
    "A hears no proposers",
    "A hears no acceptors",
    "A hears no 2a",
    "nobody hears A",
    "proposers hear no A",
    "learners hear no A",
    "crash A",
    "turns of A take 20ms",
    "L hears nothing",
    "nobody hears L",
    "L hears no 2a",
];

/// What ails the disk of an acceptor.
const DISK: [&str; 5] = [
    "disk of A takes 5ms",
    "disk of A takes 100ms",
    "disk of A takes 4s",
    "disk of A hangs",
    "disk of A is full",
];

impl Adversary {
    /// One process is faulty for good. The others go on within twice the suspicion time, also
    /// later, when whoever took over the lead may have given it back.
    pub(super) fn besiege(&mut self, world: &World) {
        self.recover(world);
        let suspect = self.cluster.suspect;
        if self.chance.percent(15) {
            self.wait_out(4 * suspect); // a quiet cluster must notice as soon
        }
        self.submit_slowly();
        let (acceptors, proposers) = (self.cluster.acceptors, self.cluster.proposers);
        let chance = &mut self.chance;
        let fault = match chance.below(8) {
            0..=3 if proposers > 1 => chance.pick(&PROPOSER).to_owned(),
            4 | 5 if proposers > 1 => again_and_again("P", suspect, chance),
            6 if self.cluster.durable && acceptors > 2 => chance.pick(&DISK).to_owned(),
            7 if self.cluster.durable && acceptors > 2 => again_and_again("A", suspect, chance),
            _ if acceptors > 2 => chance.pick(&OTHERS).to_owned(),
            _ => again_and_again("L", suspect, chance),
        };
        let any = chance.between(1, proposers + 1);
        let proposer = chance.pick(&[1, 1, any]);
        let fault = fault
            .replace('P', &format!("proposer {proposer}"))
            .replace('A', &format!("acceptor {}", chance.between(1, acceptors + 1)))
            .replace('L', &format!("learner {}", chance.between(1, self.cluster.learners + 1)));
        let wait = chance.between(1, 4 * suspect);
        self.say(format!("wait {}ms", wait / 4));
        fault.split("; ").for_each(|sentence| self.say(sentence));
        for _ in 0..2 {
            self.submit_slowly();
            // It takes at least 3 s until others notice that a leader hears no clients.
            let time = (2 * suspect + 2_000).max(6_000);
            // The fault of a node hits its learner, too.
            let outcome = if fault.contains("learner") || !self.cluster.nodes.is_empty() {
                "clients done"
            } else {
                "all delivered"
            };
            self.say(format!("expect {outcome} within {}ms", time + 1_000));
            self.wait_out(wait);
        }
        self.say("calm");
    }

    fn submit_slowly(&mut self) {
        self.next_client("10 values of 100 bytes at 10/s");
    }

    /// All faults end, and who was down starts again.
    pub(super) fn everybody_returns(&mut self, world: &World) {
        self.say("calm");
        self.disks_return(world);
        if world.has_twins() && !self.cluster.nodes.is_empty() {
            self.say("crash proposers"); // otherwise a twin may yet end a node
        }
        self.revive_all();
        for id in (1..=self.cluster.acceptors).filter(|id| world.has_successor(*id as u16)) {
            self.say(format!("the other host of node {id} starts"));
        }
        if (1..=self.cluster.acceptors).any(|id| world.is_in_doubt(id as u16)) || world.has_twins() {
            self.wait_out(3_000); // until the others have told it, and the wrong twin has ended
        }
        if world.is_moving() {
            self.say("expect the cluster moved within 60s");
        }
    }

    pub(super) fn revive_all(&mut self) {
        self.revive("acceptor", 1..=self.cluster.acceptors);
        self.revive("proposer", 1..=self.cluster.proposers);
        self.revive("learner", 1..=self.cluster.learners);
    }

    /// Without loss nothing takes longer than to notice who has died, and to catch up.
    fn expect_soon(&mut self, world: &World, outcome: &str) {
        // Member changes lengthen a log by thousands of no-ops, and the smallest buffer takes one per round trip.
        let backlog = 2 * world.frontier().saturating_sub(2_048);
        let is_slow = self.cluster.is_long || self.cluster.starves_fragments;
        let catch_up = if is_slow { 60_000 } else { 4_000 + backlog };
        // A learner that needs trimmed instances gives up only after the leader has looked for them.
        let suspicions = if self.cluster.trims { 5 } else { 3 };
        self.say(format!("expect {outcome} within {}ms", catch_up + suspicions * self.cluster.suspect));
    }

    /// All faults end, and nobody may stay behind. No new value comes that would remind anybody.
    pub(super) fn recover(&mut self, world: &World) {
        self.everybody_returns(world);
        self.all_remember();
        self.expect_soon(world, "all delivered");
        self.expect_soon(world, "everybody caught up");
        if self.cluster.layout.has_replicas {
            self.say("expect replicas answer within 60s");
        }
    }

    /// A majority of the acceptors recovers, and has no time to learn from the others. Those keep
    /// their faults or are cut off. TigerBeetle's simulator has such a liveness mode.
    pub(super) fn leave_survivors(&mut self, world: &World) {
        let (acceptors, majority) = (self.cluster.acceptors, self.cluster.acceptors as usize / 2 + 1);
        let mut survivors: Vec<u64> = (1..=acceptors).filter(|id| world.is_dependable(*id as u16)).collect();
        if survivors.len() < majority || world.is_moving() || world.has_twins() {
            return self.recover(world);
        }
        self.chance.shuffle(&mut survivors);
        if self.chance.percent(50) {
            let known = world.acceptors_by_knowledge();
            survivors.sort_by_key(|id| known.iter().position(|other| other == id));
        }
        survivors.truncate(majority);
        // Those that lost something get it from the majority, although it may know least.
        let is_cut_clean = self.chance.percent(70) || !self.cluster.nodes.is_empty();
        let is_needy = |id: &u64| !world.is_dependable(*id as u16) && !world.is_in_doubt(*id as u16);
        survivors.extend((1..=acceptors).filter(is_needy).filter(|_| self.chance.percent(60)));
        let mut names: Vec<String> = survivors.iter().map(|id| format!("acceptor {id}")).collect();
        let nodes = self.cluster.nodes.clone();
        let apart = (1..=self.cluster.proposers).filter(|id| !nodes.contains(id));
        names.extend(apart.map(|id| format!("proposer {id}")));
        self.say(format!("{}, learners, clients recover", names.join(", ")));
        for id in 1..=acceptors {
            if survivors.contains(&id) {
                self.revive("acceptor", id..=id);
            } else if is_cut_clean {
                self.say(format!("acceptor {id} is cut off"));
            }
        }
        let any = self.chance.between(1, self.cluster.proposers + 1);
        let proposer = world.candidate().map_or(any, u64::from); // it must get out of its campaign by itself
        let proposer = if nodes.contains(&proposer) { survivors[0] } else { proposer };
        for id in (1..=self.cluster.proposers).filter(|id| !nodes.contains(id)) {
            if self.chance.percent(if id == proposer { 20 } else { 60 }) {
                self.say(format!("crash proposer {id}"));
            }
        }
        self.revive("proposer", proposer..=proposer);
        self.revive("learner", 1..=self.cluster.learners);
        if self.chance.percent(55) {
            self.next_client("3 values");
        }
        self.expect_soon(world, "all delivered");
        if is_cut_clean {
            self.expect_soon(world, "everybody caught up");
        }
        if self.chance.percent(50) {
            self.draw_view(world);
            self.say("restart learner 1");
            self.expect_soon(world, "all delivered");
        }
        self.say("calm");
    }

    pub(super) fn revive(&mut self, role: &str, ids: RangeInclusive<u64>) {
        ids.for_each(|id| self.say(format!("revive {role} {id}")));
    }

    /// Disks that were not mounted are mounted again.
    pub(super) fn disks_return(&mut self, world: &World) {
        for id in (1..=self.cluster.acceptors).filter(|id| world.is_disk_away(*id as u16)) {
            self.say(format!("restart acceptor {id} with its former disk"));
        }
    }

    /// All acceptors forget everything at once. So they begin a new log. Learners of the former one
    /// end, and others start.
    pub(super) fn begin_anew(&mut self, world: &World) {
        self.everybody_returns(world);
        if self.cluster.durable {
            if self.episodes.is_empty() && self.cluster.acceptors > 2 && self.chance.percent(50) {
                self.outlive_log();
            }
            return self.say("wait 20s"); // a person must recover what was lost
        }
        self.say("wait 20s");
        let acceptors = self.cluster.acceptors;
        // A client of the former log that got nothing into it goes over to the next one.
        let waits = self.chance.percent(50);
        if waits {
            self.say("acceptors hear no 2a");
            self.next_client("20 values");
            let time = self.chance.pick(&[1, 30, 1_000]);
            self.say(format!("wait {time}ms"));
        }
        // After a migration they must restart, so that they lose the line `continues`.
        if self.chance.percent(50) || world.has_migrated() || world.is_moving() {
            self.say("crash proposers");
        }
        if self.cluster.set_back || self.episodes.is_empty() && self.chance.percent(30) {
            self.say("clocks are set back");
        }
        self.say("crash acceptors");
        self.say("heal");
        let absent = self.chance.pick(&[0, 0, acceptors.saturating_sub(1) / 2]);
        self.revive("acceptor", absent + 1..=acceptors);
        self.revive("proposer", 1..=self.cluster.proposers);
        if !waits {
            self.wait_out(10_000);
            self.next_client("20 values");
        }
        self.revive("learner", 1..=self.cluster.learners);
        self.say("expect 20 more delivered within 60s");
        self.revive("acceptor", 1..=acceptors);
        self.say("expect acceptors whole within 60s");
    }

    /// The only disk that is left comes back after the acceptors have begun a new log.
    fn outlive_log(&mut self) {
        let survivor = self.acceptor();
        ["clients", "learners", "proposers", "acceptors"]
            .into_iter()
            .for_each(|who| self.say(format!("crash {who}")));
        for id in 1..=self.cluster.acceptors {
            let disk = if id == survivor { "without its disk" } else { "with an empty disk" };
            self.say(format!("revive acceptor {id} {disk}"));
        }
        self.wait_out(8_000);
        self.revive_all();
        self.next_client("3 values");
        self.wait_out(1_000);
        self.say(format!("restart acceptor {survivor} with its former disk"));
    }

    /// The last faults end, or stay with a minority, and everything is delivered.
    pub(super) fn end(&mut self, world: &World) {
        if self.cluster.beyond {
            return self.begin_anew(world);
        }
        self.everybody_returns(world);
        self.all_remember();
        if !self.cluster.durable && self.chance.percent(10) {
            self.expect_soon(world, "all delivered");
            self.say("beyond what is claimed");
            return self.begin_anew(world);
        }
        let acceptors = self.cluster.acceptors;
        for id in 1..=(acceptors - 1) / 2 {
            if self.chance.percent(20) && !(self.cluster.layout.has_nodes() && self.cluster.awaits_saves()) {
                let id = (id + self.chance.below(2) * acceptors / 2).min(acceptors);
                let fate = self.chance.pick(&["crash acceptor A", "acceptor A is cut off"]);
                self.say(fate.replace('A', &id.to_string()));
            }
        }
        if self.cluster.proposers > 1 && self.cluster.nodes.is_empty() && self.chance.percent(20) {
            let id = self.chance.between(1, self.cluster.proposers + 1);
            self.say(format!("crash proposer {id}"));
        }
        // What is lost at the very end must be noticed although nothing follows it.
        let weather = self.chance.pick(&["calm", "calm", "lose 5%", "lose 30%", "lose 20% in bursts of 10"]);
        if weather != "calm" {
            self.say(weather);
        }
        if self.chance.percent(50) {
            self.next_client("5 values of 1000 bytes");
        }
        if weather == "calm" {
            self.expect_soon(world, "all delivered");
        } else {
            // A learner with the smallest buffer fetches one instance per round trip. About one
            // request in twenty meets a burst, which costs 2 s of backoff. Allow twice that.
            let backlog = if weather.contains("bursts") { world.frontier() / 5 } else { 0 };
            self.say(format!("expect all delivered within {}s", backlog.max(120)));
        }
        self.say("calm");
        if self.chance.percent(25) {
            self.say(format!("expect ballots still for {}ms within 60s", 2 * self.cluster.suspect));
            self.say("expect one leader within 20s");
        }
    }
}

/// It restarts, or sleeps, again and again.
pub(super) fn again_and_again(who: &str, suspect: u64, chance: &mut Chance) -> String {
    let every = suspect * chance.pick(&[6, 20, 40, 80, 120, 160, 200]) / 100;
    let share = chance.pick(&[10, 50, 90, 97]);
    match chance.below(2) {
        0 => format!("{who} restarts every {every}ms after {}ms", (every * share / 100).max(1)),
        _ => format!("{who} sleeps {}ms of every {every}ms", (every * share / 100).max(1)),
    }
}
