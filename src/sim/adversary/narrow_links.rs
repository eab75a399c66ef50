//! Load only slows (invariant 35), and a path with room is used (invariant 39).

use super::Adversary;
use crate::world::World;

impl Adversary {
    /// All links get another rate, or the one to a single receiver does. Some rates are lower than supported.
    pub(super) fn links_are_narrow(&mut self, world: &World) {
        let (rate, queue) = (self.chance.pick(&[2, 5, 20, 100]), self.queue_kib());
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
        self.next_client("4000 values of 1300 bytes");
        self.cluster.is_long = true;
        let (rates, queue) = match self.chance.percent(25) {
            true => (&[10, 16][..], "a policer".to_owned()),
            false => (&[10, 11, 13, 16][..], format!("{} KiB", self.queue_kib())),
        };
        for _ in 0..2 {
            let rate = self.chance.pick(rates);
            self.say(format!("links carry {rate} Mbit/s behind {queue}"));
            self.wait_out(2_000);
        }
        self.say("expect at most 0 campaigns");
        self.recover(world);
    }

    /// A client imports over long paths that lose and reorder packets. They have room for many times the
    /// pace that is expected, which a sender misses if it takes their losses for congestion.
    pub(super) fn import_from_afar(&mut self, world: &World) {
        let (latency, jitter) = (self.chance.pick(&[5, 15, 30]), self.chance.pick(&[0, 2, 5]));
        let loss = self.chance.between(1, 2);
        self.say(format!("links take {latency}ms"));
        self.say(format!("delay {jitter}ms"));
        self.say(format!("lose {loss}%"));
        self.wait_out(10_000); // until the senders have forgotten the shorter round trip
        self.next_client("1500 values of 1300 bytes");
        self.cluster.is_long = true;
        self.say("expect 1400 more delivered within 7s");
        self.recover(world);
    }

    fn queue_kib(&mut self) -> u64 {
        self.chance.pick(&[64, 1_500]) * self.cluster.packet.div_ceil(3_000)
    }
}
