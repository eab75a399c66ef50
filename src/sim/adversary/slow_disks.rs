//! Invariant 28: while a majority's syncs end, values are decided, and the lead does not move for a disk's sake.

use super::Adversary;
use crate::world::World;

/// Longer syncs show nothing new, and the cluster repeats its packets all the while.
const SYNC_MAX_MS: u64 = 6_000;
/// A value may wait for a running write and then for its own, and so may its session. A new segment takes
/// up to five syncs, a checkpoint a few, and a new leader needs promises and the last proposals.
const SYNCS_PER_VALUE: u64 = 24;

impl Adversary {
    /// The time of a sync around `suspect`, and up to ten times that, in milliseconds.
    pub(super) fn slow_sync(&mut self) -> u64 {
        self.cluster.suspect * self.chance.pick(&[20, 60, 140, 300, 1_000]) / 100
    }

    /// Whether [`Adversary::crawl`] can tell who should lead.
    pub(super) fn may_crawl(&self) -> bool {
        let cluster = &self.cluster;
        cluster.durable && !cluster.beyond && !cluster.changes_members && !cluster.awaits_saves()
    }

    /// Every majority includes a slow disk, in a cluster that is healthy otherwise.
    pub(super) fn crawl(&mut self, world: &World) {
        let (acceptors, suspect) = (self.cluster.acceptors, self.cluster.suspect);
        self.recover(world);
        // An earlier fault may still cost proposer 1 the lead for a while.
        let still = format!("expect ballots still for {}ms within {}ms", 2 * suspect, 300 * suspect);
        self.say(still.clone());
        self.say(format!("expect proposer 1 leads within {}ms", 300 * suspect));
        self.say(still);
        self.say("begin counting");
        let sync = self.slow_sync().min(SYNC_MAX_MS);
        self.say(format!("disk of acceptors takes {sync}ms"));
        let (mut campaigns, mut syncs) = (0, SYNCS_PER_VALUE);
        match self.chance.below(5) {
            0 if acceptors > 2 => self.say(format!("crash acceptor {acceptors}")),
            1 if acceptors > 2 => self.say(format!("disk of acceptor {acceptors} hangs")),
            2 if acceptors > 2 && self.cluster.proposers > 1 => {
                self.submit_one();
                self.wait_out(sync / 2);
                self.say("crash proposer 1");
                (campaigns, syncs) = (self.cluster.proposers, 2 * SYNCS_PER_VALUE);
            }
            _ => {}
        }
        // Only one slow disk is needed now.
        for id in (2..=acceptors / 2 + 1).filter(|_| self.chance.percent(30)).collect::<Vec<_>>() {
            self.say(format!("disk of acceptor {id} takes 0ms"));
        }
        self.submit_one();
        self.say(format!("expect clients done within {}ms", syncs * sync + 3 * suspect + 1_000));
        self.say(format!("expect at most {campaigns} campaigns"));
        self.say("calm");
    }

    fn submit_one(&mut self) {
        self.next_client("1 value");
    }
}
