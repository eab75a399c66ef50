//! A role's requests to arm and cancel timers. Its driver carries them out on the node's [`TimerWheel`].

use super::Outbox;
use crate::protocol::{Nanos, TIMERS};
use crate::timer_wheel::{CAPACITY, TimerSet, TimerWheel};
use wire::Role;

const _: () = assert!(first_timer(Role::Observer) + TIMERS <= CAPACITY);

/// Declares the timers of a role as an enum. The wheel knows each by its number, and `of` leads back.
macro_rules! declare_timers {
    (enum $name:ident { $($(#[$doc:meta])* $timer:ident,)+ }) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        enum $name {
            $($(#[$doc])* $timer,)+
        }

        impl $name {
            #[inline]
            fn of(number: usize) -> $name {
                const ALL: &[$name] = &[$($name::$timer),+];
                const { assert!(ALL.len() <= $crate::protocol::TIMERS - 2, "the driver needs two timers") };
                ALL[number]
            }
        }

        impl From<$name> for usize {
            #[inline]
            fn from(timer: $name) -> usize {
                timer as usize
            }
        }
    };
}
pub(crate) use declare_timers;

/// The timers of this role on its node's wheel.
#[inline]
pub(crate) const fn timers_of(role: Role) -> TimerSet {
    ((1 << TIMERS) - 1) << first_timer(role)
}

/// Each role numbers its timers from 0. On the wheel, the numbers of the roles follow each other.
#[inline]
const fn first_timer(role: Role) -> usize {
    (role as usize - 1) * TIMERS
}

/// The requests that the wheel has not seen yet. The last request for a timer counts.
#[derive(Default)]
pub(super) struct TimerRequests {
    armed: heapless::LinearMap<usize, Nanos, TIMERS>,
    /// The wheel cancels these timers after it has armed the others.
    cancelled: TimerSet,
}

impl Outbox {
    /// Arms a timer of this role, or moves it.
    #[inline]
    pub fn arm(&mut self, timer: impl Into<usize>, at: Nanos) {
        let timer = timer.into();
        assert!(timer < TIMERS);
        self.timers.cancelled &= !(1 << timer);
        let _ = self.timers.armed.insert(timer, at); // The map has room for every timer.
    }

    /// When to repeat routine work that can wait for `pause` at most. An idle node does it with a heartbeat, or
    /// at equal steps between two, so that it wakes once for the work of all its roles.
    pub fn next_step(&self, now: Nanos, pause: Nanos, heartbeat: Nanos) -> Nanos {
        if !self.host().beats_in_step {
            return now + pause;
        }
        let period = self.beat_period(heartbeat);
        if pause >= period {
            return (now + pause) / period * period;
        }
        let (steps, since_beat) = (period.div_ceil(pause.max(1)), now % period);
        now - since_beat + (period * (since_beat * steps / period + 1)).div_ceil(steps)
    }

    /// The time between the heartbeats of an idle node. Its roles share the lowest bits of their incarnations.
    pub(crate) fn beat_period(&self, heartbeat: Nanos) -> Nanos {
        heartbeat - heartbeat / 32 * (self.me.incarnation % 256) / 256
    }

    #[inline]
    pub fn disarm(&mut self, timer: impl Into<usize>) {
        self.timers.cancelled |= 1 << timer.into();
    }

    /// Carries out the role's requests.
    #[inline]
    pub fn schedule(&mut self, wheel: &mut TimerWheel) {
        if !self.timers.armed.is_empty() || self.timers.cancelled != 0 {
            self.timers.drain_into(wheel, first_timer(self.me.role));
        }
    }

    /// Carries out the role's requests, and returns when its next timer is due.
    pub fn next_timer(&mut self, wheel: &mut TimerWheel) -> Option<Nanos> {
        self.schedule(wheel);
        wheel.next_deadline(timers_of(self.me.role))
    }

    /// Carries out the role's requests, and takes its due timers in the order of their deadlines. A timer
    /// that the role arms meanwhile fires in the next turn at the earliest.
    #[inline]
    pub fn take_due_timers<'a>(
        &mut self,
        now: Nanos,
        wheel: &'a mut TimerWheel,
    ) -> impl Iterator<Item = usize> + use<'a> {
        self.schedule(wheel);
        let (role, has_any) = (self.me.role, wheel.advance(now) != 0);
        core::iter::from_fn(move || {
            let timer = if has_any { wheel.pop_expired(timers_of(role)) } else { None };
            timer.map(|timer| timer - first_timer(role))
        })
    }
}

impl TimerRequests {
    fn drain_into(&mut self, wheel: &mut TimerWheel, first: usize) {
        for (timer, at) in &self.armed {
            wheel.arm(first + timer, *at);
        }
        self.armed.clear();
        wheel.cancel(core::mem::take(&mut self.cancelled) << first);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::tests::{LAYOUT, setup};

    #[test]
    fn an_idle_node_does_routine_work_in_time_and_with_its_heartbeats() {
        let setup = setup(Role::Proposer, 1, 201);
        let heartbeat = setup.heartbeat;
        let mut out = Outbox::new(LAYOUT, setup.me);
        assert_eq!(out.next_step(7, 100, heartbeat), 107);
        out = out.with_host(|host| host.beats_in_step = true);
        for pause in [heartbeat / 7, heartbeat / 2, heartbeat, 10 * heartbeat] {
            let mut now = 12_345;
            for _ in 0..30 {
                let (next, beat) = (out.next_step(now, pause, heartbeat), setup.next_heartbeat(now, &out));
                assert!(now < next && next <= now + pause);
                assert!(
                    next <= beat || setup.next_heartbeat(next - 1, &out) == next,
                    "it misses a heartbeat"
                );
                now = next;
            }
        }
    }

    #[test]
    fn roles_share_a_wheel_and_the_last_request_for_a_timer_counts() {
        let mut wheel = TimerWheel::default();
        let [mut client, mut proposer] =
            [Role::Client, Role::Proposer].map(|role| Outbox::new(LAYOUT, setup(role, 1, 9).me));
        proposer.arm(0_usize, 5);
        proposer.arm(1_usize, 6);
        assert_eq!(proposer.next_timer(&mut wheel), Some(5));
        client.arm(0_usize, 10);
        client.disarm(0_usize);
        client.disarm(1_usize);
        client.arm(1_usize, 30);
        client.arm(TIMERS - 1, 90);
        client.arm(TIMERS - 1, 20);
        assert_eq!(Vec::from_iter(client.take_due_timers(50, &mut wheel)), [TIMERS - 1, 1]);
        assert_eq!(client.next_timer(&mut wheel), None);
        // Both timers of the proposer have expired meanwhile, but it can still cancel one.
        proposer.disarm(1_usize);
        assert_eq!(Vec::from_iter(proposer.take_due_timers(50, &mut wheel)), [0]);
    }
}
