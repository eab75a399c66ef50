//! The programs that use a process's client and learner.

use super::World;
use crate::check::Checked;
use crate::failure::hold;
use crate::process::{EndRequest, Process, Program, learner_of};
use crate::stream::Shape;
use paxos_core::limits::MS;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::value_list::{HEAD, Position, ValueCursor, ValueOrigin};
use wire::Role;

/// The id of the learner that acts like that of a gateway. It begins at the end of the log, and keeps asking
/// where the log ends now.
pub(super) const GATEWAY: u16 = 7080;

impl World {
    /// Submits what is due, and consumes what is delivered.
    pub(super) fn run_programs(&mut self, start: usize, process: &mut Process) -> Checked {
        if process.io.is_muted {
            return Ok(());
        }
        if let Some(client) = process.node.client_mut()
            && let state = process.io.state(Role::Client)
            && let Some(feed) =
                state.feed.as_mut().filter(|_| state.program == Program::Plain && !state.leaves)
            && feed.offer(client, &mut self.streams[feed.stream], self.now)
        {
            process.node.request_turn(Role::Client);
        }
        let Some(program) = process.io.role(Role::Learner).map(|state| state.program) else { return Ok(()) };
        let has_values = values(learner_of(&mut process.node)).next().is_some();
        if has_values {
            let slow = self.slow_programs.iter().rev().find(|(who, _)| process.hosts(*who));
            let due = self.now + slow.map_or(0, |(_, time)| *time);
            let consumes_at = &mut process.io.state(Role::Learner).consumes_at;
            if *consumes_at.get_or_insert(due) > self.now {
                return Ok(());
            }
            *consumes_at = None;
            process.node.request_turn(Role::Learner);
        }
        match program {
            Program::Plain | Program::Operator => self.print(process),
            Program::Replica => self.run_replica(start, process),
            Program::Consumer => self.consume(process),
            Program::Backup => {
                self.run_backup(process);
                Ok(())
            }
        }
    }

    /// Keeps the stream of a client up to date, because the checker looks its values up there.
    pub(super) fn note_submissions(&mut self, process: &Process) {
        let feed = process.io.role(Role::Client).and_then(|state| state.feed.as_ref());
        if let (Some(feed), Some(client)) = (feed, process.node.client()) {
            let stream = &mut self.streams[feed.stream];
            stream.session = client.session();
            if stream.shape == Shape::Calls {
                stream.offered = client.progress().offered;
            }
        }
    }

    /// Prints a list of values as lines, and saves if the learner does that on demand.
    fn print(&mut self, process: &mut Process) -> Checked {
        let (learner, state) = (learner_of(&mut process.node), process.io.state(Role::Learner));
        for (_, value) in values(learner) {
            state.output.extend_from_slice(value);
            state.output.push(b'\n');
        }
        learner.clear_values();
        if state.view.saves && learner.is_save_wanted() && state.saved_until != learner.delivered_until() {
            state.saved_until = learner.delivered_until();
            save(learner);
            process.node.request_turn(Role::Learner);
        }
        let checked = self.check_output(process).and_then(|()| self.run_gateway(process));
        self.found(checked)
    }

    /// Invariant 26: once a request for the end of the log is confirmed, every value that was chosen before
    /// it is delivered.
    fn run_gateway(&mut self, process: &mut Process) -> Checked {
        let (learner, state) = (learner_of(&mut process.node), process.io.state(Role::Learner));
        if state.me.id != GATEWAY {
            return Ok(());
        }
        if state.view.from == Some(HEAD) {
            state.view.from = learner.begin_at_end().or(Some(HEAD));
            return Ok(());
        }
        let request = &mut state.end_request;
        if let Some(chosen) = request.chosen.take_if(|_| learner.confirmed_reads() >= request.count) {
            hold!(
                state.printed >= chosen,
                Acknowledged,
                "{} finds an end that lies before a chosen value",
                state.me
            );
            self.count("end of the log confirmed");
        }
        if request.chosen.is_none() && self.now >= request.began + 20 * MS {
            let chosen = Some(self.checker.current().delivery.output().len());
            *request = EndRequest { count: request.count + 1, began: self.now, chosen };
        }
        if learner.await_reads(request.count - u64::from(request.chosen.is_some())..request.count) {
            process.node.request_turn(Role::Learner);
        }
        Ok(())
    }

    fn consume(&mut self, process: &mut Process) -> Checked {
        let (cluster, learner) = (cluster_of(process), learner_of(&mut process.node));
        let mut state = self.service.consumer;
        for (origin, value) in values(learner) {
            self.extend_state(&mut state, cluster, &origin, value)?;
        }
        self.service.consumer = state;
        learner.clear_values();
        Ok(())
    }
}

/// What a learner has delivered as a list.
pub(super) fn values(learner: &Learner) -> impl Iterator<Item = (ValueOrigin, &[u8])> {
    let ((list, held), mut cursor) = (learner.values(), ValueCursor::default());
    std::iter::from_fn(move || list.next(&mut cursor, held))
}

/// The cluster that the learner of this process reads.
pub(super) fn cluster_of(process: &Process) -> u32 {
    process.node.driver(Role::Learner).expect("the process has a learner").out.layout().cluster
}

/// Reports what a learner has delivered as saved.
pub(crate) fn save(learner: &mut Learner) {
    let instance = learner.delivered_until().saturating_sub(1);
    learner.set_saved(Position::new(learner.log_id(), instance, u32::MAX));
}
