//! Network namespaces: private networks that disappear with the processes in them.

use paxos_engine::system::process::{enter_network, unshare_network, unshare_user_and_network};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::path::Path;
use std::process::Command;

/// A network. It exists as long as this handle, or a process in it.
#[derive(Debug)]
pub struct Namespace(File);

impl Namespace {
    /// Makes a network with nothing but a loopback interface that is down.
    pub fn new() -> io::Result<Namespace> {
        let made = within(|| {
            unshare_network()?;
            Namespace::present()
        });
        made?
    }

    /// The network of this thread.
    pub fn present() -> io::Result<Namespace> {
        File::open("/proc/thread-self/ns/net").map(Namespace)
    }

    /// Another handle.
    pub fn share(&self) -> io::Result<Namespace> {
        self.0.try_clone().map(Namespace)
    }

    /// A path that other programs can use while this handle exists.
    pub fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }

    /// Moves the calling thread into this network. This is one system call, so a child can do it
    /// between fork and exec.
    pub fn enter(&self) -> io::Result<()> {
        enter_network(self.0.as_fd())
    }

    /// Calls `what` in this network. Sockets opened there stay there.
    pub fn visit<T: Send>(&self, what: impl FnOnce() -> T + Send) -> Result<T, String> {
        let done = within(|| self.enter().map(|()| what()));
        done.and_then(|done| done).map_err(|error| format!("cannot enter a network namespace: {error}"))
    }
}

/// Calls `what` in a new thread, because each thread has its own namespace.
fn within<T: Send>(what: impl FnOnce() -> T + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, what)?;
        thread.join().map_err(|_| io::Error::other("a thread panicked"))
    })
}

/// Moves this process from the host's network to a new one. Threads and processes started later are
/// there as well, so call this before starting any thread. `why`: the option or command that needs
/// it.
pub fn leave(why: &str) -> Result<(), String> {
    left().map_err(|error| {
        format!(
            "{why} needs a network namespace of its own, which this system does not permit ({error}); run it as \
             root, or allow users to make namespaces (sysctl kernel.unprivileged_userns_clone, \
             user.max_user_namespaces)"
        )
    })
}

/// Moves this process to a new network with a loopback interface that drops this percentage of all
/// datagrams. See [`leave`].
pub fn with_loss(percent: f64) -> Result<(), String> {
    const WHY: &str = "--loss";
    leave(WHY)?;
    command(WHY, "ip link set lo up")?;
    command(WHY, "ip link set lo multicast on")?;
    // Otherwise a run of packets (UDP_SEGMENT) would be lost or kept as a whole.
    command(WHY, "ip link set lo gso_max_segs 1")?;
    let probability = percent / 100.0;
    let rule =
        format!("iptables -A INPUT -p udp -m statistic --mode random --probability {probability} -j DROP");
    command(WHY, &rule).map(drop)
}

fn left() -> io::Result<()> {
    if unshare_network().is_ok() {
        return Ok(());
    }
    // Every user can be root in a user namespace, and make a network there.
    let (user, group) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
    unshare_user_and_network()?;
    let map = |name: &str, text: String| fs::write(Path::new("/proc/self").join(name), text);
    map("setgroups", "deny".into())?;
    map("uid_map", format!("0 {user} 1"))?;
    map("gid_map", format!("0 {group} 1"))
}

/// Runs a command line, and returns its output. `why`: the option or command that needs it.
pub fn command(why: &str, line: &str) -> Result<String, String> {
    let mut words = line.split_whitespace();
    let program = words.next().unwrap_or_default();
    let advice = match program {
        "iptables" => "install iptables with its `statistic` match",
        _ => "install iproute2, and a kernel with veth, bridge and sch_tbf",
    };
    let mut command = Command::new(program);
    // The root of a user namespace cannot write to the default lock file of iptables.
    command.env("XTABLES_LOCKFILE", "/dev/null");
    match command.args(words).output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(output) => {
            let said = String::from_utf8_lossy(&output.stderr);
            Err(format!("{why}: `{line}` failed: {}; {advice}", said.trim()))
        }
        Err(error) => Err(format!("{why}: {program} cannot be started ({error}); {advice}")),
    }
}
