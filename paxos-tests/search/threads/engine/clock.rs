//! The replica's clock. Only the reactor's alarm moves it, so a hold of commands never ends by chance.

use paxos_core::protocol::Nanos;
use std::cell::Cell;
use std::time::Duration;

std::thread_local!(pub static NOW: Cell<Nanos> = const { Cell::new(0) });

pub struct Clock;

impl Clock {
    pub fn start() -> Clock {
        Clock
    }

    pub fn now(&self) -> Nanos {
        NOW.get()
    }
}

pub fn nanos(duration: Duration) -> Nanos {
    duration.as_nanos() as Nanos
}
