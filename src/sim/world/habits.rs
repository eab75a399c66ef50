//! What happens to a process again and again: it restarts, or sleeps.

use super::World;
use crate::failure::Failure;
use crate::network::Who;
use crate::script::{DiskFate, Fault, Habit};
use paxos_core::protocol::Nanos;
use wire::ProcessId;

/// A habit, and when it shows next.
#[derive(Clone, Copy, Debug)]
pub struct Recurring {
    habit: Habit,
    next: Nanos,
    /// The process was started, and crashes next.
    started: bool,
}

impl Recurring {
    pub fn concerns(&self, who: Who) -> bool {
        let (role, id) = self.habit.one;
        who.is(ProcessId { role, id, incarnation: 0 })
    }
}

impl World {
    /// The first time is now.
    pub(crate) fn begin_habit(&mut self, habit: Habit) {
        self.habits.push(Recurring { habit, next: self.now, started: false });
    }

    /// When the next one shows.
    pub(super) fn next_habit(&self) -> Option<Nanos> {
        self.habits.iter().map(|recurring| recurring.next).min()
    }

    /// Lets happen what is due at this time.
    pub(super) fn indulge(&mut self, now: Nanos) -> Result<(), Failure> {
        for at in 0..self.habits.len() {
            let Recurring { habit: Habit { one: (role, id), every, fault }, next, started } = self.habits[at];
            if next > now {
                continue;
            }
            let who = Who { role, id: Some(id) };
            let next = match fault {
                Fault::Sleeps(time) => {
                    self.pause(who, time);
                    now + every
                }
                Fault::Restarts(up) if started => {
                    self.crash(who, false)?;
                    now + every - up
                }
                Fault::Restarts(up) => {
                    self.crash(who, false)?; // one that ran before
                    self.restart(role, id, DiskFate::Same)?;
                    now + up
                }
            };
            let started = !started && matches!(fault, Fault::Restarts(_));
            self.habits[at] = Recurring { next, started, ..self.habits[at] };
        }
        Ok(())
    }
}
