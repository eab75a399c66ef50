//! Faults of the acceptors' memories and disks.

use super::Adversary;
use crate::world::World;

impl Adversary {
    /// Whether this acceptor may lose its memory, too.
    pub(super) fn may_lose(&self, world: &World, id: u64) -> bool {
        self.cluster.beyond || world.may_lose(id as u16)
    }

    pub(in crate::adversary) fn lose_memory(&mut self, id: u64) {
        if self.cluster.set_back && self.chance.percent(50) {
            self.say("clocks are set back"); // so that its new life seems older than the last one
        }
        let disk = if self.cluster.durable { " with an empty disk" } else { "" };
        self.say(format!("restart acceptor {id}{disk}"));
    }

    pub(super) fn acceptor_crashes(&mut self, world: &World) {
        let id = self.informed(world);
        if self.cluster.durable {
            let how = self.chance.pick(&["crash", "cut the power of", "cut the power of"]);
            let whom = if self.chance.percent(20) { "acceptors".into() } else { format!("acceptor {id}") };
            let moment = self.chance.pick(&[
                "",
                " before writing",
                " before syncing",
                " before sending",
                " while sending",
            ]);
            self.say(format!("{how} {whom}{moment}"));
        } else if self.may_lose(world, id) {
            let moment = self.chance.pick(&["", " before sending", " while sending"]);
            self.say(format!("crash acceptor {id}{moment}"));
        }
    }

    pub(super) fn acceptor_restarts(&mut self, world: &World) {
        let id = self.informed(world);
        if self.cluster.durable || self.may_lose(world, id) {
            self.say(format!("restart acceptor {id}"));
        }
    }

    pub(super) fn disk_is_lost(&mut self, world: &World) {
        let id = self.informed(world);
        if self.cluster.durable && self.may_lose(world, id) {
            let with =
                self.chance.pick(&["an empty disk", "1 flipped bit", "30 flipped bits", "300 flipped bits"]);
            self.say(format!("restart acceptor {id} with {with}"));
        }
    }

    /// The disk is not mounted when the acceptor starts, and is back later.
    pub(super) fn disk_is_away(&mut self, world: &World) {
        let id = self.informed(world);
        if self.chance.percent(50) {
            self.disks_return(world);
        } else if self.cluster.durable && self.may_lose(world, id) {
            self.say(format!("restart acceptor {id} without its disk"));
            if self.chance.percent(50) {
                // It may become a member without its memory, and vote.
                let time = self.chance.pick(&[100, 500, 2_000]);
                self.say(format!("wait {time}ms"));
            }
        }
    }

    /// The disk is back before the acceptor can be a member without it. Another acceptor may be in
    /// doubt for the same reason.
    pub(super) fn disk_is_away_briefly(&mut self, world: &World) {
        let id = self.acceptor();
        if !self.cluster.durable || self.cluster.acceptors < 3 || !world.may_doubt(id as u16) {
            return;
        }
        for other in (1..=self.cluster.acceptors).filter(|other| world.is_in_doubt(*other as u16)) {
            self.say(format!("acceptor {other} hears no join"));
        }
        self.say(format!("restart acceptor {id} without its disk"));
        self.say("wait for helped at most 1s");
        let deaf = self.acceptor();
        self.say(format!("acceptor {deaf} hears no join"));
        let time = self.chance.pick(&[20, 200, 50_000]);
        self.say(format!("wait {time}us"));
        self.say(format!("restart acceptor {id} with its former disk"));
        self.say("heal");
    }

    /// All hosts boot without their volumes, for longer than the others remember a log.
    pub(super) fn all_disks_are_away(&mut self, world: &World) {
        let ids = 1..=self.cluster.acceptors;
        let is_settled = world.has_begun() && ids.clone().all(|id| world.is_dependable(id as u16));
        if !self.cluster.durable || !is_settled || world.is_reshuffling() || world.is_moving() {
            return;
        }
        self.say("cut the power of acceptors");
        ids.clone().for_each(|id| self.say(format!("restart acceptor {id} without its disk")));
        let time = self.chance.pick(&[50, 1_000, 7_000]);
        self.say(format!("wait {time}ms"));
        self.say("crash acceptors");
        ids.for_each(|id| self.say(format!("restart acceptor {id} with its former disk")));
    }

    pub(super) fn volume_changes(&mut self, world: &World) {
        let id = self.informed(world);
        if !self.cluster.durable || !world.has_settled_volume(id as u16) || world.is_moving() {
            return;
        }
        if self.chance.percent(40) {
            return self.machine_goes_back(id);
        }
        let has_copy = world.has_old_copy(id as u16);
        let moves = !has_copy && self.chance.percent(80);
        if moves {
            self.say(format!("restart acceptor {id} on a new volume"));
            let time = self.chance.pick(&[1, 100, 1_000]);
            self.say(format!("wait {time}ms"));
        }
        if (has_copy || moves) && self.may_lose(world, id) && self.chance.percent(50) {
            return self.say(format!("restart acceptor {id} with an old copy of its volume"));
        }
        self.say(format!("restart acceptor {id} before its volume is mounted"));
        let time = self.chance.pick(&[1, 100, 2_000]);
        self.say(format!("wait {time}ms"));
        self.say(format!("revive acceptor {id}"));
    }

    /// A whole machine goes back to a snapshot, with its mount marker. All other faults stay.
    fn machine_goes_back(&mut self, id: u64) {
        let suspect = self.cluster.suspect;
        self.say(format!("acceptor {id} takes a snapshot"));
        self.next_client("10 values at 100/s");
        self.say(format!("pass {}ms", suspect + 100)); // Announcements come with the heartbeats.
        self.say(format!("acceptor {id} goes back alone"));
        self.say(format!("wait {}ms", suspect / 2));
        self.say(format!("acceptor {id} is emptied unless it has noticed"));
    }

    pub(super) fn disk_misbehaves(&mut self, _: &World) {
        if self.cluster.durable {
            let whose = if self.chance.percent(40) {
                "acceptors".into()
            } else {
                format!("acceptor {}", self.acceptor())
            };
            let crawls = format!("takes {}ms", self.slow_sync());
            let trouble = self.chance.pick(&[
                "takes 200us",
                "takes 5ms",
                "takes 100ms",
                &crawls,
                &crawls,
                "hangs",
                "is full",
                "is full",
                "has space",
                "fails",
            ]);
            self.say(format!("disk of {whose} {trouble}"));
        }
    }

    /// An acceptor loses its memory, and hears nothing of what was decided before.
    pub(super) fn acceptor_stays_blind(&mut self, world: &World) {
        let id = self.informed(world);
        if self.may_lose(world, id) {
            self.say("acceptors hear no value");
            self.lose_memory(id);
            self.say("wait 1s");
        }
    }

    /// An acceptor loses its memory, and hears only some helpers. In a larger cluster the next one may
    /// lose its own before the first has joined.
    pub(super) fn memories_are_lost(&mut self, world: &World) {
        let id = self.informed(world);
        if !self.may_lose(world, id) {
            self.say("heal");
            return self.say("wait 300ms");
        }
        self.lose_memory(id);
        for _ in 0..self.chance.below(4) {
            let kind = self.chance.pick(&["join", "helped"]);
            self.say(format!("wait for {kind} at most 300ms"));
        }
        let other = self.acceptor();
        match self.chance.below(4) {
            0 => self.say(format!("acceptor {other} hears no acceptors")),
            1 if !self.cluster.set_back => self.say(format!("hold helped from acceptor {other}")),
            _ => {}
        }
    }

    pub(in crate::adversary) fn restart_is_rehearsed(&mut self, _: &World) {
        if self.cluster.durable {
            let id = self.acceptor();
            for bits in [0, 1, self.chance.pick(&[1, 2, 4, 30]), 300] {
                self.say(format!("rehearse a restart of acceptor {id} with {bits} flipped bits"));
            }
        }
    }

    pub(super) fn disk_fills_up(&mut self, _: &World) {
        if self.cluster.durable {
            let one = format!("acceptor {}", self.acceptor());
            let whose = self.chance.pick(&[one.as_str(), "acceptors"]).to_owned();
            self.say(format!("disk of {whose} is full"));
            self.next_client("50 values of 1400 bytes");
            self.say("wait 100ms");
        }
    }

    /// Each start must deal with what the one before it has left on the disk.
    pub(super) fn acceptor_keeps_crashing(&mut self, _: &World) {
        if self.cluster.durable {
            let id = self.acceptor();
            self.next_client("20 values of 3000 bytes at 100/s");
            for _ in 0..self.chance.between(2, 5) {
                let how = self.chance.pick(&["crash", "cut the power of", "cut the power of"]);
                let moment = self.chance.pick(&["", " before syncing", " before syncing"]);
                self.say(format!("{how} acceptor {id}{moment}"));
                self.say("wait 30ms");
                self.say(format!("revive acceptor {id}"));
            }
        }
    }

    /// Slow disks have several frames in flight at each crash. A start needs some writes to find its disk slow.
    pub(super) fn overlap_is_cut_short(&mut self, _: &World) {
        if self.cluster.durable {
            let (one, bytes) = (format!("acceptor {}", self.acceptor()), self.chance.pick(&[20, 20, 1400]));
            let whose = self.chance.pick(&[one.as_str(), "acceptors"]).to_owned();
            self.say(format!("disk of {whose} takes 3ms"));
            self.next_client(&format!("300 values of {bytes} bytes at 1500/s"));
            let (how, time) =
                (self.chance.pick(&["crash", "cut the power of"]), self.chance.between(80, 180));
            self.say(format!("pass {time}ms"));
            self.say(format!("{how} {one}"));
            self.say(format!("revive {one}"));
        }
    }
}
