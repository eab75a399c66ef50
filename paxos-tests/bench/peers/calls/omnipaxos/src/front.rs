//! What a service needs around OmniPaxos: calls from other threads, typed commands, and authentication.

use crate::Command;
use anyhow::Result;
use member::callers::{self, Backend, Put};
use member::{FEATURES, Machine, Reply};
use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd};
use std::collections::VecDeque;
use std::os::fd::OwnedFd;
use std::sync::{LazyLock, Mutex};
use tokio::sync::oneshot;

pub type Caller = oneshot::Sender<Reply>;

pub static FRONT: LazyLock<Front> = LazyLock::new(|| Front {
    queue: Mutex::default(),
    bell: eventfd(0, EventfdFlags::NONBLOCK).expect("a descriptor is free"),
});

pub struct Front {
    queue: Mutex<(Vec<Command>, VecDeque<Caller>)>,
    bell: OwnedFd,
}

impl Front {
    pub fn take(&self, callers: &mut VecDeque<Caller>) -> Vec<Command> {
        let mut queue = self.queue.lock().expect("no holder panics");
        callers.append(&mut queue.1);
        std::mem::take(&mut queue.0)
    }

    pub fn poll_fd(&self) -> PollFd<'_> {
        PollFd::new(&self.bell, PollFlags::IN)
    }

    /// Ends the server's wait.
    pub fn ring(&self) {
        rustix::io::write(&self.bell, &1u64.to_ne_bytes()).expect("the counter is far from full");
    }

    pub fn silence(&self) {
        let _ = rustix::io::read(&self.bell, &mut [0; 8]);
    }
}

impl Backend for Front {
    type Call = oneshot::Receiver<Reply>;

    fn start(&self, number: u64, value: &str) -> Self::Call {
        let bytes = if FEATURES.is_typed {
            serde_json::to_vec(&Put::new(number, value)).expect("it is plain data")
        } else {
            callers::bytes(number, value)
        };
        let ((caller, call), command) = (oneshot::channel(), Command(bytes.into()));
        let mut queue = self.queue.lock().expect("no holder panics");
        queue.0.push(command);
        queue.1.push_back(caller);
        let is_first = queue.0.len() == 1;
        drop(queue);
        if is_first {
            self.ring();
        }
        call
    }

    fn wait(call: Self::Call) -> Result<Reply> {
        Ok(call.blocking_recv()?)
    }

    async fn reply(call: Self::Call) -> Result<Reply> {
        Ok(call.await?)
    }
}

#[inline]
pub fn apply(machine: &mut Machine, command: &[u8], caller: Option<Caller>) -> Result<Reply> {
    let reply = match FEATURES.is_typed {
        true => machine.apply(&serde_json::from_slice::<Put>(command)?.key()),
        false => machine.apply(command),
    };
    if let Some(caller) = caller {
        let _ = caller.send(reply);
    }
    Ok(reply)
}

/// Costs what our seals cost. The fixed key and nonce protect nothing.
pub fn proof(message: &[u8]) -> [u8; 16] {
    aegis::aegis128l::Aegis128L::<16>::new(&[1; 16], &[2; 16]).encrypt_in_place(&mut [], message)
}
