//! Invariant 35: load only slows.

use super::Adversary;
use crate::world::World;

impl Adversary {
    /// All links get another rate, or the one to a single receiver does.
    pub(super) fn links_are_narrow(&mut self, world: &World) {
        let (rate, queue) = (self.chance.pick(&[5, 20, 100]), self.queue_kib());
        let whose = match self.chance.percent(70) {
            true => "links carry".to_owned(),
            false => format!("{} receives", self.anybody(world)),
        };
        self.say(format!("{whose} {rate} Mbit/s behind {queue} KiB"));
    }

    /// A client submits more than the links of a healthy cluster carry, for long enough to show a flood.
    pub(super) fn import(&mut self, world: &World) {
        let suspect = self.cluster.suspect;
        self.recover(world);
        self.say(format!("expect proposer 1 leads within {}ms", 300 * suspect));
        self.wait_out(2 * suspect);
        self.say("begin counting");
        self.next_client("2000 values of 1300 bytes");
        self.cluster.is_long = true;
        let queue = self.queue_kib();
        for _ in 0..2 {
            let rate = self.chance.pick(&[3, 5, 8]);
            self.say(format!("links carry {rate} Mbit/s behind {queue} KiB"));
            self.wait_out(2_000);
        }
        self.say("expect at most 0 campaigns");
        self.recover(world);
    }

    fn queue_kib(&mut self) -> u64 {
        self.chance.pick(&[64, 1_500]) * self.cluster.packet.div_ceil(3_000)
    }
}
