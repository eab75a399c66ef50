//! The end of a turn: what must not be forgotten is durable before any packet that says so leaves.

use crate::journal::Frame;
use crate::protocol::outbox::Outbox;

impl Outbox {
    /// Ends a turn in the only order that is safe. When `persist` fails nothing leaves.
    pub fn persist_then_send<E>(
        &mut self,
        persist: impl FnOnce(&mut Frame) -> Result<(), E>,
        send: impl FnOnce(&Outbox),
    ) -> Result<(), E> {
        if let Some(frame) = self.journal().filter(|frame| frame.wanted()) {
            persist(frame)?;
            frame.clear();
        }
        send(self);
        self.sent();
        Ok(())
    }
}
