//! Tasks that workers share: `tasks ID paxos.conf add TASK...` or `… work`.
//!
//! A worker holds a lease on its task, and renews it while it works. If the worker dies, a timer
//! returns the task to the queue. So every task is finished, though one may be started twice.

use paxos::{Config, Replica, Snapshot, StateMachine, Timers, Value};
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read};
use std::time::Duration;

const LEASE: Duration = Duration::from_secs(2);

#[derive(Default)]
struct Tasks {
    queue: VecDeque<String>,
    /// By the number of the lease, which is also the key of its timer.
    taken: BTreeMap<String, String>,
    leases: u64,
    timers: Timers,
}

impl StateMachine for Tasks {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        let command = String::from_utf8_lossy(command.bytes);
        match command.split_once(' ').unwrap_or((&command, "")) {
            ("add", task) => self.queue.push_back(task.into()),
            ("take", _) => {
                let Some(task) = self.queue.pop_front() else { return };
                self.leases += 1;
                let lease = self.leases.to_string();
                // Only the worker whose command this is gets the reply.
                reply.extend(format!("{lease} {task}").bytes());
                self.timers.set(lease.as_bytes(), LEASE);
                self.taken.insert(lease, task);
            }
            ("renew", lease) if self.taken.contains_key(lease) => self.timers.set(lease.as_bytes(), LEASE),
            ("finish", lease) if self.timers.cancel(lease.as_bytes()) => _ = self.taken.remove(lease),
            _ => reply.extend(b"lost"),
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        Some(&mut self.timers)
    }

    fn on_timer(&mut self, lease: &[u8]) {
        self.queue.extend(self.taken.remove(&*String::from_utf8_lossy(lease)));
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let state = (self.queue.clone(), self.taken.clone(), self.leases);
        Some(Box::new(move |to| Ok(serde_json::to_writer(to, &state)?)))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        (self.queue, self.taken, self.leases) = serde_json::from_reader(from)?;
        Ok(())
    }
}

fn main() -> Result<(), paxos::Error> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, id, conf, what, tasks @ ..] = &arguments[..] else {
        panic!("usage: tasks ID paxos.conf add TASK..., or tasks ID paxos.conf work")
    };
    let id = id.parse().expect("the id is a number");
    let replica = Replica::open(&Config::load(conf)?, id, format!("tasks-{id}"), Tasks::default())?;
    let call = |command: String| {
        replica
            .call(command.as_bytes(), Duration::MAX)
            .map(|reply| String::from_utf8_lossy(&reply).into_owned())
    };
    for task in tasks {
        call(format!("add {task}"))?;
    }
    if what != "work" {
        return Ok(());
    }
    'tasks: loop {
        let reply = call("take".into())?;
        let Some((lease, task)) = reply.split_once(' ') else {
            std::thread::sleep(Duration::from_millis(500));
            continue;
        };
        println!("started {task}");
        for report in ["renew", "renew", "finish"] {
            std::thread::sleep(LEASE / 4); // the work
            if call(format!("{report} {lease}"))? == "lost" {
                println!("lost {task}");
                continue 'tasks;
            }
        }
        println!("finished {task}");
    }
}
