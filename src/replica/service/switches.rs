//! The rules that the log switches on for a service, so that the commands before them replay as they ran.

use super::{Machine, Service};
use crate::protocol::safety::value_list::ValueOrigin;

/// Which of the newer rules hold for the next value. All replicas and all replays agree on them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Switches {
    /// The value was decided at protocol level 7 or later.
    pub has_level_7: bool,
    /// The service has recorded its first shape at that level, or has been upgraded there. So the host undoes a
    /// command that rejects its call after a write. Earlier versions may rely on keeping that write.
    pub undoes_rejections: bool,
}

impl<M: Machine> Service<M> {
    /// Call this before each value. Only a position of level 7 has a digest.
    #[inline]
    pub(super) fn follow_level(&mut self, origin: &ValueOrigin) {
        let has_level_7 = origin.position.digest != 0;
        if has_level_7 != self.switches.has_level_7 {
            self.switch(Switches { has_level_7, ..self.switches });
        }
    }

    #[cold]
    pub(super) fn switch(&mut self, switches: Switches) {
        // An undo would run the earlier commands by the new rules.
        self.steps.journal.take_if(|journal| !journal.is_empty());
        self.switches = switches;
        self.machine.set_switches(switches);
    }
}
