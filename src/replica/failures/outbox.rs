//! The notes of a replica on their way into the log. They pass the gate at which its calls wait.

use super::wait::Run;
use crate::envelope::Envelope;
use crate::protocol::client::Client;
use crate::protocol::safety::sessions::Session;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

#[derive(Default)]
pub(super) struct NoteOutbox {
    /// The texts that the client has not taken yet.
    pub texts: VecDeque<Vec<u8>>,
    /// The client's session, and the number of the last note in it.
    last: Option<(u64, u64)>,
}

impl NoteOutbox {
    /// `None` until a note was submitted.
    pub(super) fn run(&self, id: u16) -> Option<Run> {
        self.last.map(|(session, _)| (id, session))
    }

    /// Whether every note has reached the log.
    pub(super) fn is_delivered(&self, latest: &Session) -> bool {
        self.texts.is_empty() && self.last.is_none_or(|(_, number)| number <= latest.values - latest.former)
    }

    /// Returns whether the client should take a turn.
    #[cold]
    pub(super) fn submit(&mut self, latest: &Session, client: &mut Client) -> bool {
        if client.certain_session() != Some(latest.incarnation) {
            return client.begin_session();
        }
        let before = self.last;
        while let Some(command) = self.texts.front() {
            let tick = Envelope { tick: Some(0), command, ..Envelope::default() };
            let value = tick.seal(latest.incarnation, latest.former + client.progress().offered);
            if !client.has_room_for(value.len()) {
                break;
            }
            client.offer_listed(&value);
            self.last = Some((latest.incarnation, client.progress().offered));
            self.texts.pop_front();
        }
        client.flush();
        self.last != before
    }
}
