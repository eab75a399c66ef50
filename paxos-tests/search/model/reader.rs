//! A replica's read: the shipped answers, and the shipped [`ReadQuorum`].
//!
//! The read begins at the moment when the first instance is chosen. A later read could only get fewer
//! answers. From then on every acceptor answers in every state, and the reader may count any of those
//! answers in any order. The state keeps only answers that miss the instance, because no other one can
//! lower the read index.

use crate::learner::orders;
use crate::packets::{LAYOUT, LOG};
use crate::shape::{Plant, Shape};
use crate::world::{State, World};
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::safety::quorum::Acceptors;
use paxos_core::protocol::safety::read_quorum::ReadQuorum;
use paxos_core::protocol::{Outbox, To};
use std::sync::Arc;
use wire::{Body, Packet, ProcessId, ReadRequest, Role};
use zerocopy::{FromZeros, IntoBytes};

/// The packet of an acceptor that says that it has accepted nothing.
pub type EmptyAnswer = Arc<[u8]>;

/// What the acceptor with this id answers now, if that misses the first instance.
pub fn empty_answer(shape: &Shape, id: u16, acceptor: &Acceptor) -> Option<EmptyAnswer> {
    let sender = ProcessId { role: Role::Acceptor, id, incarnation: 1 };
    let mut out = Outbox::new(LAYOUT, sender);
    out.set_log_id(LOG);
    acceptor.state().answer_read(To::Group(Role::Learner), 0, &ReadRequest::new_zeroed(), &mut out);
    let (_, bytes) = out.queued(&[]).next()?;
    let Body::ReadIndex(&(mut body), told) = parse(bytes).body else { unreachable!("it answers a read") };
    let mut told = told.to_vec();
    match shape.plant {
        Plant::ReadsIgnoreBlindness => body.top = acceptor.store().top().into(),
        Plant::ReadsOfAnyLife => told.fill(0.into()),
        _ => {}
    }
    (body.top.get() == 0).then(|| crate::packets::encode(sender, (LOG, 0), &body, &[told.as_bytes()]).into())
}

impl World {
    /// Adds the answers of this state, if the read has begun.
    pub fn answer_read(&self, state: &mut State) {
        if self.shape.reads && state.chosen != 0 {
            let answers: Vec<_> =
                self.acceptors(state).filter_map(|local| local.empty_answer.clone()).collect();
            state.empty_answers.extend(answers);
        }
    }

    /// Whether some reader gets a read index that misses the chosen instance.
    pub fn has_stale_read(&self, state: &State) -> bool {
        let answers: Vec<_> = state.empty_answers.iter().map(|bytes| parse(bytes)).collect();
        let mut is_safe = |order: &[usize]| {
            let mut quorum = ReadQuorum::new(LOG, &Acceptors::new(&self.shape.ids()), 0, 0);
            order.iter().all(|at| {
                quorum.count(&answers[*at]);
                quorum.index().is_none()
            })
        };
        !answers.is_empty() && !orders(answers.len(), &mut is_safe)
    }
}

fn parse(bytes: &[u8]) -> Packet<'_> {
    Packet::parse(bytes).expect("only what can be read is sent")
}
