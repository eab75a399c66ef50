//! A cluster as it runs in production: durable, authenticated and typed, with a host for each member.

use super::{Cluster, Process, Site, System, with_settings};
use crate::lan::Lan;
use anyhow::{Context, Result, ensure};
use member::callers::{Outcome, Style};
use member::disk::DiskModel;
use member::{Features, Job, Request, Setup, Shape, host_of};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;
use tempfile::TempDir;

/// What happens to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    None,
    Pause,
    Death,
}

impl Cluster {
    pub fn on_hosts(site: &Site, system: System, count: u16) -> Result<Cluster> {
        let disk = site.disk.map(|micros| DiskModel {
            latency: Duration::from_micros(micros),
            bytes_per_second: site.disk_speed as f64 * 1e6,
        });
        let parent = if disk.is_some() { Path::new("/dev/shm") } else { &site.data };
        let directory = TempDir::with_prefix_in("paxos-calls-", parent)?;
        let (path, port) = (directory.path(), super::next_port());
        if disk.is_some() {
            let direct = File::options()
                .create_new(true)
                .write(true)
                .custom_flags(libc::O_DIRECT)
                .open(path.join("probe"));
            direct.context("a simulated disk needs direct writes to /dev/shm, which Linux has since 6.6")?;
        }
        let mut init = Command::new(site.paxos.as_ref().context("name the program `paxos` with --paxos")?);
        let init = init
            .arg("init")
            .args((1..=count).map(|id| host_of(id).to_string()))
            .current_dir(path)
            .output()?;
        ensure!(init.status.success(), "{}", String::from_utf8_lossy(&init.stderr));
        // With the defaults a short run would only measure fresh memory, and never trim.
        let written = fs::read_to_string(path.join("paxos.conf"))?;
        let short =
            with_settings(written.lines(), &["keep 64MiB", "cache 16MiB", "mtu 1500"].map(String::from));
        fs::write(path.join("paxos.conf"), with_settings(short.lines(), &site.set))?;
        let lan = Lan::new(format!("lan{port}"), count, &site.link)?;
        let start = |id: u16| {
            let setup = Setup {
                id,
                job: Job::Replica,
                directory: path.into(),
                is_durable: true,
                port,
                has_hosts: true,
                disk,
                spin: site.spin(),
            };
            let mut command = lan.command(id, &system.program(site)?);
            command.envs(Features::VARIABLES.map(|name| (name, "1"))).arg(serde_json::to_string(&setup)?);
            Process::start(command, path)
        };
        let members = (1..=count).map(start).collect::<Result<_>>()?;
        Ok(Cluster { system, members, others: Vec::new(), count: 0, directory })
    }

    /// Calls at the leader.
    pub fn drive(&mut self, style: Style, shape: Shape) -> Result<Outcome> {
        self.drive_beside(Fault::None, 1, style, shape)
    }

    /// The same, while the nth member after the leader has a fault. It begins after a third of the time, and
    /// lasts until the calls have ended.
    pub fn drive_beside(&mut self, fault: Fault, nth: usize, style: Style, shape: Shape) -> Result<Outcome> {
        self.under_one_leader(|cluster, leader| {
            let victim = (leader + nth) % cluster.members.len();
            let pid = Pid::from_child(&cluster.members[victim].child);
            let striker = thread::spawn(move || {
                thread::sleep(shape.time / 3);
                match fault {
                    Fault::None => Ok(()),
                    Fault::Pause => kill_process(pid, Signal::STOP),
                    Fault::Death => kill_process(pid, Signal::KILL),
                }
            });
            let outcome = cluster.members[leader].ask::<Outcome>(Request::Drive(style, shape));
            striker.join().expect("it does not panic")?;
            match fault {
                Fault::None => {}
                Fault::Pause => kill_process(pid, Signal::CONT)?,
                Fault::Death => cluster.members[victim].restart()?,
            }
            outcome.and_then(|outcome| cluster.settle(outcome.calls).map(|()| outcome))
        })
    }

    /// Reads at the leader.
    pub fn read(&mut self, time: Duration) -> Result<Outcome> {
        self.under_one_leader(|cluster, leader| cluster.members[leader].ask(Request::Read(time)))
    }
}
