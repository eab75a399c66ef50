//! Backups, restores and recoveries: under load, and killed at random moments.

use super::deployment::{LEARNER, OUTPUT, REPLICAS, SERVERS, everything};
use super::{Model, PADDING, Sequence};
use crate::layout::Member::{Acceptor, Replica};
use crate::layout::Roles;
use crate::process::{self, Process, command};
use crate::service::Connection;
use std::fs::{self, File};
use std::time::Duration;

const BACKUP: &str = "disks/backup";
/// Commands of a load, and how many of them are submitted in a second.
const LOAD: (usize, usize) = (600, 600);

/// The model when a load began, and the commands of that load. A procedure keeps any prefix of them.
#[derive(Clone)]
pub struct Uncertain {
    before: Model,
    load: Vec<String>,
}

impl Sequence {
    /// Two acceptors lose their disks under load. The third may lack the last decisions.
    pub(super) fn recover(&mut self) {
        self.leave_old_release();
        self.compare();
        self.await_equal_acceptors();
        let (survivor, (kept, client)) = (self.random.u16(1..=3), self.begin_load());
        std::thread::sleep(Duration::from_millis(self.random.u64(..400)));
        self.cluster.kill(&SERVERS);
        drop(client);
        // A replica that saves now may be ahead of the survivor.
        self.shut_down(&[&REPLICAS[..], &[LEARNER]].concat());
        self.cluster.lose_disks(&[Acceptor(survivor % 3 + 1), Acceptor((survivor + 1) % 3 + 1)]);
        let line = format!("paxos recover {survivor} {}", self.cluster.conf());
        process::run(&line);
        self.interrupt(&format!("{line} --yes"));
        process::run(&format!("{line} --yes"));
        self.cluster.start(&[&SERVERS[..], &REPLICAS].concat());
        self.continue_from(kept);
        self.replace_learner();
    }

    /// Every backup is restored: at the next such step, or at the end.
    pub(super) fn back_up_or_restore(&mut self) {
        self.leave_old_release();
        self.compare();
        if let Some(backup) = self.backup.take() {
            return self.restore(backup);
        }
        self.backup =
            Some(if self.random.u8(..4) == 0 { self.back_up_directories() } else { self.back_up() });
        process::run(&format!("paxos backup --verify {BACKUP}"));
    }

    fn back_up(&mut self) -> Uncertain {
        let ((kept, client), line) = (self.begin_load(), format!("paxos backup {}", self.cluster.conf()));
        self.interrupt(&format!("{line} {BACKUP}"));
        self.has_killed_backup = true;
        if self.random.bool() {
            process::run(&format!("{line} {BACKUP}"));
            let is_draft = |file: fs::DirEntry| {
                file.file_name().to_string_lossy().starts_with("unfinished")
                    && file.metadata().unwrap().len() > 0
            };
            assert!(
                !fs::read_dir("disks").unwrap().flatten().any(is_draft),
                "a killed backup has left its draft"
            );
        } else {
            let file = File::create(BACKUP).unwrap().into();
            Process::start_with_output("commands", &mut command(&format!("{line} -")), Some(file)).succeeds();
        }
        client.succeeds();
        kept
    }

    fn back_up_directories(&mut self) -> Uncertain {
        self.await_equal_acceptors();
        let id = self.random.u16(1..=3);
        self.cluster.stop(&[Replica(id)]);
        self.shut_down(&[Acceptor(id)]);
        let [data, state] = [Acceptor(id), Replica(id)].map(|member| self.cluster.disk(member).path.clone());
        process::run(&format!(
            "paxos backup {} {BACKUP} --data {data}/data --state {state}/data",
            self.cluster.conf()
        ));
        self.cluster.start(&[Acceptor(id), Replica(id)]);
        Uncertain { before: self.model.clone(), load: Vec::new() }
    }

    /// All acceptors and replicas lose their disks.
    fn restore(&mut self, backup: Uncertain) {
        self.write();
        let seen = self.output();
        let lost = [&SERVERS[..], &REPLICAS].concat();
        self.cluster.kill(&everything());
        self.cluster.lose_disks(&lost);
        let acceptor = self.random.u16(1..=3);
        let disk = self.cluster.disk(Replica(self.random.u16(1..=3))).path.clone();
        self.cluster.disk(Acceptor(acceptor));
        let line = format!("paxos restore {acceptor} {} {BACKUP} --state {disk}/data", self.cluster.conf());
        self.interrupt(&line);
        let mut again = Process::start("commands", &mut command(&line));
        assert!(
            again.wait().success() || again.messages().contains("restored already"),
            "{}",
            again.messages()
        );
        fs::remove_file(BACKUP).unwrap();
        self.cluster.start(&lost);
        self.continue_from(backup);

        // The learner has written values that no longer exist, and must not mix the two histories.
        let status = self.cluster.spawn(&Roles(vec![LEARNER])).wait();
        assert_eq!(status.code(), Some(65), "exit status of a learner that is ahead of the backup");
        assert!(fs::read(OUTPUT).unwrap() == seen, "the learner has changed its file");
        self.replace_learner();
    }

    /// Starts a client that submits for a second. The model gets all of its commands.
    fn begin_load(&mut self) -> (Uncertain, Process) {
        let (before, padding) = (self.model.clone(), self.random.choice([0, PADDING]).unwrap());
        let load = Vec::from_iter((0..LOAD.0).map(|_| self.next_command(padding).0));
        fs::write("disks/load", &self.model.order[before.order.len()..]).unwrap();
        let mut client = command(&format!("paxos client 8 {} --rate {}", self.cluster.conf(), LOAD.1));
        (
            Uncertain { before, load },
            Process::start("client", client.stdin(File::open("disks/load").unwrap())),
        )
    }

    /// Starts a command, and kills it at a random moment unless it has ended by then.
    fn interrupt(&mut self, line: &str) {
        let _running = Process::start("commands", &mut command(line));
        let longest = self.random.choice([5, 30, 200]).unwrap();
        std::thread::sleep(Duration::from_micros(self.random.u64(..longest * 1000)));
    }

    /// Takes the model back to the prefix of the load that the service has.
    fn continue_from(&mut self, Uncertain { before, load }: Uncertain) {
        let (state, mut load) = (self.cluster.ask(1, Connection::read), load.into_iter());
        self.model = before;
        while self.model.state != state {
            let command = load.next().expect("the state is none that the service had during the procedure");
            self.model.state.execute(&command);
            self.model.order.extend([&command, "\n"]);
        }
    }

    /// Starts a learner with an empty file, which gets all that is kept.
    fn replace_learner(&mut self) {
        let kept = self.model.order.len();
        self.write();
        self.cluster.lose_disks(&[LEARNER]);
        self.cluster.start(&[LEARNER]);
        self.output_start = self.model.order.len().saturating_sub(self.output().len());
        assert!(self.output_start <= kept, "the new learner has skipped values");
        self.compare();
    }
}
