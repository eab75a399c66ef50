//! The poller of the crate `polling`, as it is. On macOS that is a kqueue.

use polling::{Events, Poller};
use std::io;
use std::time::Duration;

pub struct Selector {
    pub sources: Poller,
}

impl Selector {
    pub fn new() -> io::Result<Selector> {
        Ok(Selector { sources: Poller::new()? })
    }

    pub fn notify(&self) -> io::Result<()> {
        self.sources.notify()
    }

    pub fn wait(
        &self,
        scratch: &mut Events,
        timeout: Option<Duration>,
        report: impl FnMut(usize),
    ) -> io::Result<()> {
        scratch.clear();
        self.sources.wait(scratch, timeout)?;
        scratch.iter().map(|event| event.key).for_each(report);
        Ok(())
    }
}
