//! A cluster of real processes, on the loopback interface or on the hosts of a LAN.

use super::child::{self, ChildProcess};
use super::files::ClusterFiles;
use super::lan;
use super::setting::Setting;
use super::{procfs, temporary_directory};
use paxos_engine::conf::{Conf, duration_text, size_text};
use paxos_engine::keygen;
use serde_json::Value;
use std::path::PathBuf;
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{fs, io};
use tempfile::TempDir;
use wire::Role;

/// The key file, in the directory of the configuration.
const KEY_FILE: &str = "paxos.key";

/// Longest time for acceptors to reserve their memory.
const PATIENCE: Duration = Duration::from_secs(60);

pub struct BenchCluster {
    // Fields are dropped in this order: the processes end before their directories disappear.
    members: Vec<StartedProcess>,
    files: ClusterFiles,
    data: Option<TempDir>,
    setting: Setting,
    pub conf: Conf,
}

struct StartedProcess {
    role: Role,
    id: u16,
    process: ChildProcess,
    stats: PathBuf,
}

#[derive(Default)]
pub struct Pipes {
    pub clients: Vec<ChildStdin>,
    pub learners: Vec<ChildStdout>,
}

/// The counters of all processes, as `--stats` writes them.
pub struct ProcessCounts(Vec<(Role, Value)>);

impl BenchCluster {
    pub fn start(setting: &Setting) -> Result<(BenchCluster, Pipes), String> {
        let files = files(setting)?;
        let data = setting.data.as_deref().map(temporary_directory).transpose()?;
        let conf = Conf::load(&files.conf).map_err(|problems| problems.to_string())?;
        if setting.is_sealed() {
            keygen::create(&files.directory.path().join(KEY_FILE), None)?;
        }
        if let Some(directory) = &setting.trace {
            let made = fs::create_dir_all(directory);
            made.map_err(|error| format!("--trace {}: {error}", directory.display()))?;
        }
        let mut cluster = BenchCluster { members: Vec::new(), files, data, setting: setting.clone(), conf };
        let mut pipes = Pipes::default();
        for (role, id) in setting.members() {
            if role != Role::Acceptor {
                cluster.wait_for_memory(setting.reserve)?;
            }
            cluster.add(role, id, &mut pipes)?;
        }
        Ok((cluster, pipes))
    }

    fn wait_for_memory(&mut self, bytes: usize) -> Result<(), String> {
        let deadline = Instant::now() + PATIENCE;
        while self.pids(Role::Acceptor).any(|pid| procfs::peak_memory_kib(pid) < bytes as u64 >> 10) {
            self.check()?;
            if Instant::now() > deadline {
                let kib = bytes >> 10;
                return Err(format!(
                    "the acceptors did not get {kib} KiB of memory each within {} s",
                    PATIENCE.as_secs()
                ));
            }
            sleep(Duration::from_millis(10));
        }
        Ok(())
    }

    /// Starts a process, or restarts one that was killed.
    pub fn add(&mut self, role: Role, id: u16, pipes: &mut Pipes) -> Result<(), String> {
        let file = |end: &str| self.files.directory.path().join(format!("{role}-{id}.{end}"));
        let stats = file("stats");
        let mut command = child::command()?;
        command.args([role.to_string(), id.to_string()]).arg(&self.conf.path).arg("--stats").arg(&stats);
        if role == Role::Acceptor {
            let directory = self.data.as_ref().map(|data| data.path().join(format!("acceptor-{id}")));
            command.arg("--data").arg(directory.unwrap_or_else(|| "none".into()));
        }
        if let Some(directory) = &self.setting.trace {
            command.arg("--trace").arg(directory.join(format!("{role}-{id}.pcapng")));
            command.args(["--trace-snap", &self.setting.trace_snap.to_string()]);
        }
        if let Some(spin) = self.setting.spin {
            command.args(["--spin", &paxos_engine::text::duration_text(spin)]);
        }
        command.stdin(if role == Role::Client { Stdio::piped() } else { Stdio::null() });
        command.stdout(if role == Role::Learner { Stdio::piped() } else { Stdio::null() });
        let network = self.setting.lan.as_ref().map(|lan| lan.host(role, id));
        let mut process = ChildProcess::start(command, file("log"), network)?;
        pipes.clients.extend(process.child.stdin.take());
        pipes.learners.extend(process.child.stdout.take());
        self.members.push(StartedProcess { role, id, process, stats });
        Ok(())
    }

    /// Kills a process (SIGKILL). Its counters are lost.
    pub fn kill(&mut self, role: Role, id: u16) {
        self.members.retain(|member| (member.role, member.id) != (role, id));
    }

    /// Fails if a process has ended.
    pub fn check(&mut self) -> Result<(), String> {
        self.members.iter_mut().try_for_each(|member| member.process.check_runs())
    }

    /// CPU time of each role so far, nanoseconds, in the order of [`Role::GROUPS`].
    pub fn cpu_ns(&self) -> [u64; 4] {
        Role::GROUPS.map(|role| self.pids(role).map(procfs::cpu_ns).sum())
    }

    /// Peak memory of a process of each role, KiB, in the order of [`Role::GROUPS`].
    pub fn peak_memory_kib(&self) -> [u64; 4] {
        Role::GROUPS.map(|role| self.pids(role).map(procfs::peak_memory_kib).max().unwrap_or(0))
    }

    fn pids(&self, role: Role) -> impl Iterator<Item = u32> {
        self.members.iter().filter(move |member| member.role == role).map(|member| member.process.child.id())
    }

    /// Waits until the clients end, which have read all their stdin, then stops the others.
    pub fn end(&mut self) -> Result<ProcessCounts, String> {
        let (clients, mut others): (Vec<_>, Vec<_>) =
            self.members.iter_mut().partition(|member| member.role == Role::Client);
        for client in clients {
            client.process.succeeds()?;
        }
        others.iter_mut().for_each(|member| member.process.terminate());
        for member in others {
            member.process.succeeds()?;
        }
        let counts = |member: &StartedProcess| {
            let text = match fs::read_to_string(&member.stats) {
                // It was started again so late that it ended before it began.
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                text => text.map_err(|error| format!("{}: {error}", member.stats.display()))?,
            };
            let counts = serde_json::from_str(&text).map_err(|error| format!("{error} in {text}"))?;
            Ok(Some((member.role, counts)))
        };
        self.members
            .iter()
            .filter_map(|member| counts(member).transpose())
            .collect::<Result<_, String>>()
            .map(ProcessCounts)
    }
}

impl ProcessCounts {
    /// The sum of a counter over all processes; NaN if one lacks it.
    pub fn sum(&self, key: &str) -> f64 {
        self.0.iter().map(|(_, counts)| counts[key].as_f64().unwrap_or(f64::NAN)).sum()
    }

    /// How often the processes of a role sent something again, or requested something.
    pub fn sent_again(&self, role: Role) -> f64 {
        let processes = self.0.iter().filter(|(of, _)| *of == role);
        processes.map(|(_, counts)| counts["sent_again"].as_f64().unwrap_or(f64::NAN)).sum()
    }

    /// Processes for which the kernel refused GSO or GRO.
    pub fn slow_paths(&self) -> f64 {
        self.0.iter().filter(|(_, counts)| counts["gso"] != true || counts["gro"] != true).count() as f64
    }
}

fn files(setting: &Setting) -> Result<ClusterFiles, String> {
    let ids: Vec<String> = (1..=setting.acceptors).map(|id| id.to_string()).collect();
    let interface = match &setting.lan {
        _ if setting.unicast => "",
        Some(_) => &format!("interface {}\n", lan::INTERFACE),
        None => "interface loopback\n",
    };
    let keep = setting.keep.map(|bytes| format!("keep {}KiB\n", bytes >> 10)).unwrap_or_default();
    let mut more = format!(
        "{interface}{keep}mtu {}\nheartbeat {}\nsuspect {}\nreserve {}\n",
        setting.mtu,
        duration_text(setting.heartbeat),
        duration_text(setting.suspect),
        size_text(setting.reserve),
    );
    if setting.is_sealed() {
        more += &format!("key {KEY_FILE}\nencrypt {}\n", if setting.encrypt { "yes" } else { "no" });
    } else {
        more += "key none\n";
    }
    if setting.unicast {
        let host = |(role, id)| {
            (role, id, setting.lan.as_ref().map_or("127.0.0.1".into(), |lan| lan.address(role, id)))
        };
        let listed = setting.members().filter(|(role, _)| matches!(role, Role::Acceptor | Role::Proposer));
        return ClusterFiles::unicast(&listed.map(host).collect::<Vec<_>>(), &more);
    }
    ClusterFiles::create(&ids.join(" "), &more)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_configuration_is_understood() {
        let [heartbeat, suspect] = [50, 150].map(Duration::from_millis);
        let setting = Setting { acceptors: 5, mtu: 9000, heartbeat, suspect, ..Setting::example() };
        let files = files(&setting).expect("it can be written");
        let conf = Conf::load(&files.conf).unwrap_or_else(|wrong| panic!("{wrong}"));
        assert_eq!((conf.acceptor_ids.as_slice(), conf.mtu), ([1, 2, 3, 4, 5].as_slice(), 9000));
        assert_eq!((conf.heartbeat, conf.suspect), (heartbeat, suspect));
        assert_eq!(conf.groups, files.groups.map(paxos_engine::conf::Group::Multicast));
    }

    #[test]
    fn the_counts_of_processes_are_added() {
        let line = json!({"packets_sent": 7, "receive_drops": 3, "sent_again": 4, "gso": true, "gro": false});
        let counts = ProcessCounts(vec![(Role::Learner, line.clone()), (Role::Client, line)]);
        assert_eq!((counts.sum("packets_sent"), counts.sum("receive_drops")), (14.0, 6.0));
        assert_eq!(Role::GROUPS.map(|role| counts.sent_again(role)), [4.0, 0.0, 0.0, 4.0]);
        assert_eq!(counts.slow_paths(), 2.0);
        assert!(counts.sum("packets_lost").is_nan(), "nobody counts that");
    }
}
