//! Episodes in the life of a replicated service.

use super::Adversary;
use crate::world::World;

impl Adversary {
    /// Until the log records a saved position, the acceptors may trim what no replica has saved. An
    /// answer after the first command shows that it does.
    pub(super) fn open_service(&mut self) {
        if !self.evolves {
            // A user's state machine may lack the first version. Its calls wait until the service has its lowest.
            self.say("replicas get 3 calls");
            self.say("expect replicas answer within 60s");
        }
        self.next_client("1 value");
        self.say("expect clients done within 60s");
        self.say("expect replicas answer within 60s");
        self.say("replicas get 3 calls");
    }

    /// All faults end, and every replica answers with the whole state.
    pub(super) fn settle(&mut self, world: &World) {
        self.everybody_returns(world);
        self.say("expect clients done within 60s");
        self.say("expect replicas answer within 60s");
    }

    /// All clocks jump, because a user's timers may be far longer than a run.
    pub(super) fn let_time_pass(&mut self) {
        let (seconds, times) = self.chance.pick(&[(1, 1), (10, 1), (60, 1), (3_600, 1), (86_400, 2)]);
        (0..times).for_each(|_| self.say(format!("clocks jump {seconds}s")));
        self.wait_out(1_100); // replicas read the clocks once a second
        self.say("replicas get 10 calls");
    }

    /// After a last power cut all replicas come back with the whole state, and then rest.
    pub(super) fn close_service(&mut self, world: &World) {
        self.all_power_is_cut(world);
        self.settle(world);
        self.say("expect replicas rest within 60s");
    }
}
