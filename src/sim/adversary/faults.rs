//! The kinds of faults. Each is one move of the adversary.

mod clients;
mod memory;
mod replicas;
mod takeovers;

use super::Adversary;
use super::siege::again_and_again;
use crate::layout::Layout;
use crate::world::World;
use wire::Role;

/// Says what goes wrong next.
pub(crate) type Move = fn(&mut Adversary, &World);

/// The part of the protocol that a fault mostly tries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Area {
    Leaders,
    Memory,
    Disks,
    Sessions,
    CatchUp,
    Network,
    /// These need replicas.
    Service,
}

/// All kinds, with their names. Each run has some of them, and always the last one.
pub(crate) const FAULTS: [(&str, Area, Move); 67] = [
    ("acceptors fail during a campaign", Area::Leaders, Adversary::campaign_is_disturbed),
    ("leaders change while packets are lost", Area::Leaders, Adversary::leaders_change_under_loss),
    ("proposals are left behind", Area::Leaders, Adversary::proposals_are_orphaned),
    ("another majority is left", Area::Leaders, Adversary::majority_changes),
    ("a follower holds an outvoted proposal", Area::Leaders, Adversary::follower_misses_a_ballot),
    ("an entry is proposed in two instances", Area::Leaders, Adversary::entry_is_proposed_twice),
    ("a proposer crashes", Area::Leaders, Adversary::proposer_crashes),
    ("a proposer restarts", Area::Leaders, Adversary::proposer_restarts),
    ("a proposer is paused", Area::Leaders, Adversary::proposer_sleeps),
    ("a proposer hears less", Area::Leaders, Adversary::proposer_hears_less),
    ("a proposer is heard less", Area::Leaders, Adversary::proposer_is_heard_less),
    ("acceptors miss proposals", Area::Leaders, Adversary::acceptor_misses_proposals),
    ("a process is told to end", Area::Leaders, Adversary::process_ends),
    ("a proposer starts twice", Area::Leaders, Adversary::twin_starts),
    ("the lead changes hands", Area::Leaders, Adversary::lead_changes),
    ("an acceptor restarts", Area::Memory, Adversary::acceptor_restarts),
    ("an acceptor hears less", Area::Memory, Adversary::acceptor_hears_less),
    ("a disk is lost or damaged", Area::Memory, Adversary::disk_is_lost),
    ("a disk is not mounted for a while", Area::Memory, Adversary::disk_is_away),
    ("a disk is not mounted for a moment", Area::Memory, Adversary::disk_is_away_briefly),
    ("no disk is mounted", Area::Memory, Adversary::all_disks_are_away),
    ("a volume moves, is late or is set back", Area::Memory, Adversary::volume_changes),
    ("an acceptor stays blind", Area::Memory, Adversary::acceptor_stays_blind),
    ("acceptors lose their memory in turn", Area::Memory, Adversary::memories_are_lost),
    ("an acceptor crashes", Area::Disks, Adversary::acceptor_crashes),
    ("a disk is slow, full or fails", Area::Disks, Adversary::disk_misbehaves),
    ("a copy of a disk is recovered", Area::Disks, Adversary::restart_is_rehearsed),
    ("a disk fills up", Area::Disks, Adversary::disk_fills_up),
    ("an acceptor crashes at each write", Area::Disks, Adversary::acceptor_keeps_crashing),
    ("an acceptor crashes while writes overlap", Area::Disks, Adversary::overlap_is_cut_short),
    ("all power is cut", Area::Disks, Adversary::all_power_is_cut),
    ("another client submits", Area::Sessions, Adversary::client_arrives),
    ("a client restarts or ends", Area::Sessions, Adversary::client_restarts),
    ("clocks are set back", Area::Sessions, Adversary::clocks_are_set_back),
    ("the cluster moves", Area::Sessions, Adversary::cluster_moves),
    ("a client dies within a value", Area::Sessions, Adversary::client_dies_within_value),
    ("a crowd of clients submits", Area::Sessions, Adversary::crowd_arrives),
    ("clients draw their ids", Area::Sessions, Adversary::auto_clients_arrive),
    ("a client misses packets", Area::Sessions, Adversary::client_misses_packets),
    ("a process restarts again and again", Area::CatchUp, Adversary::anybody_restarts_again_and_again),
    ("a learner restarts", Area::CatchUp, Adversary::learner_restarts),
    ("learners draw their ids", Area::CatchUp, Adversary::auto_learners_arrive),
    ("a learner is cut off within a value", Area::CatchUp, Adversary::learner_misses_rest_of_value),
    ("an operator releases the log", Area::CatchUp, Adversary::log_is_released),
    ("a process is paused", Area::CatchUp, Adversary::anybody_sleeps),
    ("a process falls behind", Area::CatchUp, Adversary::process_falls_behind),
    ("a process fails while it catches up", Area::CatchUp, Adversary::catch_up_is_cut_short),
    ("a process is slow", Area::CatchUp, Adversary::process_is_slow),
    ("a program consumes slowly", Area::CatchUp, Adversary::program_is_slow),
    ("callers are busy", Area::Service, Adversary::callers_are_busy),
    ("the log outgrows the snapshots", Area::Service, Adversary::log_grows),
    ("a replica closes", Area::Service, Adversary::replica_closes),
    ("a replica crashes while it saves", Area::Service, Adversary::replica_crashes_while_saving),
    ("a replica restarts without an acceptor", Area::Service, Adversary::replica_restarts_without_acceptor),
    ("a replica calls and hears nothing", Area::Service, Adversary::replica_hears_nothing),
    ("snapshots find no room", Area::Service, Adversary::snapshots_find_no_room),
    ("a snapshot is lost or damaged", Area::Service, Adversary::snapshot_is_lost),
    ("a link breaks", Area::Network, Adversary::link_breaks),
    ("packets of one kind are lost", Area::Network, Adversary::kind_is_lost),
    ("some processes are cut off", Area::Network, Adversary::some_are_cut_off),
    ("packets are lost", Area::Network, Adversary::packets_are_lost),
    ("packets are late, doubled or old", Area::Network, Adversary::packets_are_late),
    ("packets are damaged", Area::Network, Adversary::packets_are_damaged),
    ("packets of a process are held back", Area::Network, Adversary::packets_are_held),
    ("links are narrow", Area::Network, Adversary::links_are_narrow),
    ("an address changes", Area::Network, Adversary::address_changes),
    ("a fault ends", Area::Network, Adversary::relieve),
];

/// Whether this layout has what the fault of this kind strikes.
pub(crate) fn is_possible(kind: usize, layout: Layout) -> bool {
    layout.has_replicas || FAULTS[kind].1 != Area::Service
}

/// The first kinds leave a new leader a difficult start, so they often end a storm.
pub(super) const TAKEOVERS: u64 = 6;

/// With those of [`Area::Service`], these faults cost no acceptor its memory, and keep to a few kinds of
/// processes. A user's state machine meets them, and so does a recovered or restored log.
pub(super) const EVERYDAY: [&str; 8] = [
    "a proposer crashes",
    "an acceptor crashes",
    "a disk fills up",
    "all power is cut",
    "a learner restarts",
    "some processes are cut off",
    "packets are lost",
    "a fault ends",
];

/// Kinds of packets that decide something.
const PAXOS: [&str; 4] = ["1a", "1b", "2a", "2b"];
/// Those with which a process catches up.
const CATCH_UP: [&str; 4] = ["catch-up", "fetch", "value", "checkpoint"];

/// All kinds that matter.
pub(super) const KINDS: [&str; 23] = [
    "1a",
    "1b",
    "2a",
    "2b",
    "1a",
    "1b",
    "2a",
    "2b",
    "submit",
    "ack",
    "nack",
    "heartbeat",
    "watermark",
    "value",
    "catch-up",
    "fetch",
    "report",
    "join",
    "helped",
    "witness",
    "over",
    "hello",
    "checkpoint",
];

impl Adversary {
    /// A fault ends, or who was down returns. Every run has this.
    pub(super) fn relieve(&mut self, world: &World) {
        let mut down = Vec::new();
        for (role, count) in [
            (Role::Acceptor, self.cluster.acceptors),
            (Role::Proposer, self.cluster.proposers),
            (Role::Learner, self.cluster.learners),
        ] {
            let ids = (1..=count).filter(|id| !world.is_running(role, Some(*id as u16)));
            down.extend(ids.map(|id| format!("revive {} {id}", role.name())));
        }
        let sentence = match down.len() as u64 {
            some @ 1.. if self.chance.percent(70) => down.swap_remove(self.chance.below(some) as usize),
            _ => self.chance.pick(&["nobody is cut off", "heal", "release", "calm"]).to_owned(),
        };
        let again = sentence.strip_prefix("revive ").filter(|_| self.chance.percent(25)).map(str::to_owned);
        self.say(sentence);
        if let Some(who) = again.filter(|who| self.cluster.durable || !who.starts_with("acceptor")) {
            let time = self.chance.pick(&[1, 30_000, 500_000]);
            self.say(format!("wait {time}us"));
            self.say(format!("restart {who}"));
        }
        if self.cluster.starved {
            self.say("acceptors hear no value");
        }
    }

    /// Each acceptor hears what its kind hears. What the network does to all of them stays.
    fn acceptors_hear_again(&mut self) {
        self.say("nobody is cut off");
        for id in 1..=self.cluster.acceptors {
            self.say(format!("acceptor {id} hears again"));
        }
    }

    /// The leader, or any proposer.
    fn proposer(&mut self, world: &World) -> String {
        let leader = world.leaders().next().filter(|_| self.chance.percent(70));
        let id = leader.map_or_else(|| self.chance.between(1, self.cluster.proposers + 1), u64::from);
        format!("proposer {id}")
    }

    pub(super) fn acceptor(&mut self) -> u64 {
        self.chance.between(1, self.cluster.acceptors + 1)
    }

    /// An acceptor, often the one that knows most: others must go on without what it knows.
    fn informed(&mut self, world: &World) -> u64 {
        match world.acceptors_by_knowledge().last() {
            Some(id) if self.chance.percent(40) => *id,
            _ => self.acceptor(),
        }
    }

    pub(super) fn anybody(&mut self, world: &World) -> String {
        match self.chance.below(6) {
            0..=2 => format!("acceptor {}", self.acceptor()),
            3 | 4 => self.proposer(world),
            _ if self.chance.percent(50) => {
                format!("client {}", self.client())
            }
            _ => format!("learner {}", self.chance.between(1, self.cluster.learners + 1)),
        }
    }

    /// A time around the suspicion time, milliseconds.
    fn nap(&mut self) -> u64 {
        (self.cluster.suspect * self.chance.pick(&[1, 20, 90, 130, 250]) / 100).max(1)
    }

    fn proposer_crashes(&mut self, world: &World) {
        let who = self.proposer(world);
        let moment = self.chance.pick(&["", "", " before sending", " while sending"]);
        self.say(format!("crash {who}{moment}"));
    }

    fn proposer_restarts(&mut self, world: &World) {
        let who = self.proposer(world);
        self.say(format!("restart {who}"));
    }

    /// A process misses more than it can get from the windows of others.
    fn process_falls_behind(&mut self, world: &World) {
        let who = self.anybody(world);
        let how = self.chance.pick(&["is cut off", "is cut off", "hears nothing"]);
        self.say(format!("{who} {how}"));
        let values = self.chance.pick(&[10, 30, 30, 100, 300]);
        self.next_client(&format!("{values} values of 1500 bytes"));
        self.say("wait 700ms");
        self.say("heal");
        let kind = self.chance.pick(&CATCH_UP);
        self.say(format!("wait for {kind} at most {}ms", self.cluster.suspect));
    }

    /// A process starts late, and the acceptor or leader that helps it fails halfway.
    fn catch_up_is_cut_short(&mut self, world: &World) {
        let starts: [Move; 3] =
            [Adversary::learner_restarts, Adversary::proposer_restarts, Adversary::acceptor_restarts];
        self.chance.pick(&starts)(self, world);
        let (kind, who) = (self.chance.pick(&CATCH_UP), self.anybody(world));
        self.say(format!("wait for {kind} at most 1s"));
        let fault = self.chance.pick(&[
            "X is cut off",
            "X hears no value",
            "learners hear no value",
            "proposers hear no value",
            "acceptors hear no value",
        ]);
        self.say(fault.replace('X', &who));
        self.next_client("50 values of 1400 bytes at 2000/s"); // so that acceptors trim what it was fetching
        self.say("wait 100ms");
    }

    fn process_is_slow(&mut self, world: &World) {
        let (who, time) = (self.anybody(world), self.chance.pick(&[1, 5, 50]));
        self.say(format!("turns of {who} take {time}ms"));
    }

    fn proposer_sleeps(&mut self, world: &World) {
        let (who, time) = (self.proposer(world), self.nap());
        self.say(format!("pause {who} for {time}ms"));
    }

    fn proposer_hears_less(&mut self, world: &World) {
        let (who, acceptor) = (self.proposer(world), self.acceptor());
        let what = self.chance.pick(&[
            "nothing",
            "no acceptors",
            "no 2b",
            "no 1b",
            "no clients",
            "no proposers",
            "no A",
        ]);
        self.say(format!("{who} hears {}", what.replace('A', &format!("acceptor {acceptor}"))));
    }

    fn proposer_is_heard_less(&mut self, world: &World) {
        let (who, acceptor) = (self.proposer(world), self.acceptor());
        let whom = self.chance.pick(&["proposers", "acceptors", "learners", "clients", "A", "A"]);
        self.say(format!("{} hear no {who}", whom.replace('A', &format!("acceptor {acceptor}"))));
    }

    /// All acceptors but some miss what is proposed, so that a later leader finds little of it.
    fn acceptor_misses_proposals(&mut self, _: &World) {
        self.acceptors_hear_again();
        for id in 1..=self.cluster.acceptors {
            if self.chance.percent(60) {
                self.say(format!("acceptor {id} hears no 2a"));
            }
        }
    }

    fn acceptor_hears_less(&mut self, world: &World) {
        let (id, proposer) = (self.acceptor(), self.proposer(world));
        let what = self.chance.pick(&["nothing", "no 1a", "no 2a", "no acceptors", "no P", "again", "again"]);
        self.say(format!("acceptor {id} hears {}", what.replace('P', &proposer)));
    }

    fn anybody_restarts_again_and_again(&mut self, world: &World) {
        let who = self.anybody(world);
        let lasts = !who.starts_with("client") && (self.cluster.durable || !who.starts_with("acceptor"));
        if lasts {
            let habit = again_and_again(&who, self.cluster.suspect, &mut self.chance);
            self.say(habit);
        }
    }

    fn anybody_sleeps(&mut self, world: &World) {
        let (who, time) = (self.anybody(world), self.nap());
        self.say(format!("pause {who} for {time}ms"));
    }

    fn link_breaks(&mut self, world: &World) {
        let (one, other) = (self.anybody(world), self.anybody(world));
        self.say(format!("{one} hears no {other}"));
    }

    fn kind_is_lost(&mut self, world: &World) {
        let one = self.anybody(world);
        let who = self.chance.pick(&[&one[..], &one, "acceptors", "proposers", "learners"]).to_owned();
        let kind = self.chance.pick(&KINDS);
        self.say(format!("{who} hear no {kind}"));
    }

    fn some_are_cut_off(&mut self, world: &World) {
        let mut some = vec![self.anybody(world)];
        while self.chance.percent(60) {
            some.push(self.anybody(world));
        }
        self.say(format!("{} are cut off", some.join(", ")));
    }

    fn packets_are_lost(&mut self, _: &World) {
        let share = self.chance.pick(&[1, 10, 30, 50]);
        let bursts = self.chance.pick(&["", "", " in bursts of 3", " in bursts of 50"]);
        self.say(format!("lose {share}%{bursts}"));
    }

    fn packets_are_late(&mut self, _: &World) {
        let what = self.chance.pick(&[
            "duplicate 10%",
            "duplicate 50%",
            "reorder 10%",
            "reorder 60%",
            "replay 2%",
            "replay 20%",
            "delay 500us",
            "delay 5ms",
            "delay 40ms",
        ]);
        if !(self.cluster.set_back && what.starts_with("replay")) {
            self.say(what);
        }
    }

    fn packets_are_damaged(&mut self, _: &World) {
        let what = self.chance.pick(&[
            "damage 2%",
            "damage 20%",
            "acceptors hear of an instance far ahead",
            "acceptors hear of ballots far above",
        ]);
        self.say(what);
    }

    fn packets_are_held(&mut self, world: &World) {
        let (from, to) = (self.anybody(world), self.anybody(world));
        let (vital, any) = (self.chance.pick(&PAXOS), self.chance.pick(&KINDS));
        let what = self.chance.pick(&["all", "all", vital, any]);
        let to = if self.chance.percent(50) { format!(" to {to}") } else { String::new() };
        if !self.cluster.set_back {
            self.say(format!("hold {what} from {from}{to}"));
        }
    }

    fn address_changes(&mut self, world: &World) {
        let who = self.anybody(world);
        self.say(format!("move {who}"));
    }

    fn process_ends(&mut self, world: &World) {
        let who = self.anybody(world);
        let volatile = who.strip_prefix("acceptor ").filter(|_| !self.cluster.durable);
        if volatile.is_none_or(|id| self.may_lose(world, id.parse().expect("it is a number"))) {
            self.say(format!("end {who}"));
        }
    }

    pub(super) fn cluster_moves(&mut self, world: &World) {
        // Where too many memories are lost, nobody may ever answer.
        if !self.cluster.beyond
            && !self.cluster.is_forked
            && !world.is_reshuffling()
            && !self.is_archiving()
            && !self.episodes.iter().any(|episode| matches!(episode, super::Episode::Reshuffle(_)))
        {
            self.submit();
            self.pause();
            self.send_failing_calls();
            self.say("the cluster moves");
            self.send_failing_calls();
            self.maybe_upgrade();
        }
    }

    fn twin_starts(&mut self, world: &World) {
        // Without multicast nobody finds a proposer at an address that is not listed.
        if !self.cluster.unicast {
            let who = self.proposer(world);
            self.say(format!("start another {who}"));
        }
    }
}
