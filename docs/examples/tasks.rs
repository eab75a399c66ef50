//! Tasks that workers share, and each is taken once: `tasks ID paxos.conf add TASK...` or `… work`.

use paxos::{Config, Replica, Snapshot, StateMachine, Value};
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::time::Duration;

#[derive(Default)]
struct Tasks(VecDeque<String>);

impl StateMachine for Tasks {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        match String::from_utf8_lossy(command.bytes).strip_prefix("add ") {
            // A snapshot has a line for each task.
            Some(tasks) => {
                self.0.extend(tasks.split(['\r', '\n']).filter(|task| !task.is_empty()).map(String::from))
            }
            // Only the worker whose command this is gets the reply.
            None => reply.extend(self.0.pop_front().unwrap_or_default().bytes()),
        }
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let tasks: Vec<String> = self.0.iter().cloned().collect();
        Some(Box::new(move |to: &mut dyn Write| to.write_all(tasks.join("\n").as_bytes())))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.0 = io::read_to_string(from)?.lines().map(str::to_string).collect();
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
    for task in tasks {
        replica.call(format!("add {task}").as_bytes(), Duration::MAX)?;
    }
    if what != "work" {
        return Ok(());
    }
    loop {
        match replica.call(b"take", Duration::MAX)? {
            task if task.is_empty() => std::thread::sleep(Duration::from_secs(1)),
            task => println!("{}", String::from_utf8_lossy(&task)),
        }
    }
}
