//! Wakes a task when a learner has work. The library knows no runtime, so a thread watches.

use crate::embed::{Failure, lock, spawn};
use paxos_engine::poller::Poller;
use paxos_engine::signals::ProgramCode;
use polling::{Event, Events};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::thread::{self, JoinHandle};

pub struct Readiness {
    shared: Arc<Watch>,
    source: Arc<Poller>,
    thread: Option<JoinHandle<()>>,
}

struct Watch {
    poller: polling::Poller,
    waker: Mutex<Option<Waker>>,
    is_closed: AtomicBool,
}

impl Readiness {
    /// `source` is readable whenever the learner has work.
    pub fn watch(source: &Arc<Poller>) -> Result<Readiness, Failure> {
        let poller = polling::Poller::new().map_err(Failure::system)?;
        // SAFETY: this value keeps the source open, and makes the poller forget it when it is dropped.
        unsafe { poller.add(&**source, Event::none(0)) }.map_err(Failure::system)?;
        let shared = Arc::new(Watch { poller, waker: Mutex::default(), is_closed: AtomicBool::new(false) });
        let mut readiness =
            Readiness { shared: Arc::clone(&shared), source: Arc::clone(source), thread: None };
        readiness.thread = Some(spawn("waker", move || shared.run())?);
        Ok(readiness)
    }

    /// Wakes this task once, as soon as the source is readable.
    pub fn register(&self, waker: &Waker) -> Result<(), Failure> {
        *lock(&self.shared.waker) = Some(waker.clone());
        self.shared.poller.modify(&*self.source, Event::readable(0)).map_err(Failure::system)
    }
}

impl Watch {
    fn run(&self) {
        let mut events = Events::new();
        while !self.is_closed.load(Ordering::Acquire) {
            events.clear();
            let _ = self.poller.wait(&mut events, None); // after an error the task looks for itself
            let waker = lock(&self.waker).take();
            let _code = ProgramCode::enter();
            waker.into_iter().for_each(Waker::wake);
        }
    }
}

impl Drop for Readiness {
    fn drop(&mut self) {
        self.shared.is_closed.store(true, Ordering::Release);
        let _ = self.shared.poller.delete(&*self.source);
        let thread = self.thread.take().filter(|thread| thread.thread().id() != thread::current().id());
        if let (Ok(()), Some(thread)) = (self.shared.poller.notify(), thread) {
            let _ = thread.join(); // only a waker can have panicked
        }
    }
}
