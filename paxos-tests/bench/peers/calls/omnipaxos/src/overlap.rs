//! Syncs that overlap, each in a thread of its own.
//!
//! The library takes its log for durable at once. So a follower's messages wait here until all that it had
//! written is durable. The leader counts its own vote when another one arrives, so those votes wait too.

use crate::Command;
use crate::front::FRONT;
use anyhow::Result;
use member::{LogFile, Setup};
use omnipaxos::messages::Message;
use omnipaxos::messages::sequence_paxos::{PaxosMessage, PaxosMsg};
use std::collections::VecDeque;
use std::io;
use std::sync::mpsc::{self, Receiver, Sender};

/// The bytes for a thread, and their buffers once they are durable.
type Lane = (Sender<Vec<u8>>, Receiver<io::Result<Vec<u8>>>);

pub struct Lanes {
    threads: Vec<Lane>,
    /// For each write that runs, the length of the log that it makes durable.
    running: VecDeque<usize>,
    /// So many writes have ended, and the log is durable below this index.
    ended: usize,
    durable_until: usize,
    spare: Vec<Vec<u8>>,
    /// Messages that may leave once so many writes have ended.
    held: VecDeque<(usize, Message<Command>)>,
    /// Votes that the leader has not counted yet, with their indexes.
    votes: Vec<(usize, Message<Command>)>,
}

impl Lanes {
    pub fn start(setup: &Setup, count: usize) -> io::Result<Lanes> {
        let start_thread = |lane| {
            let mut file = LogFile::create(&setup.directory.join(format!("log-{}-{lane}", setup.id)))?;
            let ((writes, queue), (done, results)) = (mpsc::channel::<Vec<u8>>(), mpsc::channel());
            std::thread::spawn(move || {
                for bytes in queue {
                    let _ = done.send(file.append(&bytes).map(|()| bytes)); // The server may have ended.
                    FRONT.ring();
                }
            });
            Ok((writes, results))
        };
        Ok(Lanes {
            threads: (0..count).map(start_thread).collect::<io::Result<_>>()?,
            running: VecDeque::new(),
            ended: 0,
            durable_until: 0,
            spare: Vec::new(),
            held: VecDeque::new(),
            votes: Vec::new(),
        })
    }

    pub fn has_room(&self) -> bool {
        self.running.len() < self.threads.len()
    }

    /// Takes the bytes, which make the log durable below this index.
    pub fn write(&mut self, bytes: &mut Vec<u8>, until: usize) -> Result<()> {
        let (writes, _) = &self.threads[(self.ended + self.running.len()) % self.threads.len()];
        self.running.push_back(until);
        Ok(writes.send(std::mem::replace(bytes, self.spare.pop().unwrap_or_default()))?)
    }

    /// Notes the writes that have ended, in the order in which they began.
    pub fn collect(&mut self) -> io::Result<()> {
        while let Ok(result) = self.threads[self.ended % self.threads.len()].1.try_recv() {
            self.spare.push_mut(result?).clear();
            self.durable_until = self.running.pop_front().expect("this write has begun");
            self.ended += 1;
        }
        Ok(())
    }

    /// Replaces a follower's new messages by those that may leave now.
    pub fn hold_back(&mut self, messages: &mut Vec<Message<Command>>, has_unwritten: bool) {
        let needed = self.ended + self.running.len() + usize::from(has_unwritten);
        self.held.extend(messages.drain(..).map(|message| (needed, message)));
        let due = self.held.partition_point(|(needed, _)| *needed <= self.ended);
        messages.extend(self.held.drain(..due).map(|(_, message)| message));
    }

    /// Returns a message that has arrived, unless it is a vote. Those come from [`Lanes::take_votes`].
    pub fn admit(&mut self, message: Message<Command>) -> Option<Message<Command>> {
        let Message::SequencePaxos(PaxosMessage { msg: PaxosMsg::Accepted(vote), .. }) = &message else {
            return Some(message);
        };
        self.votes.push((vote.accepted_idx, message));
        None
    }

    /// The votes for what is durable here by now.
    pub fn take_votes(&mut self) -> impl Iterator<Item = Message<Command>> {
        let durable_until = self.durable_until;
        self.votes.extract_if(.., move |(index, _)| *index <= durable_until).map(|(_, vote)| vote)
    }
}
