//! Messages to the service manager that started this process, as in sd_notify(3).
//!
//! They say that the process is ready, alive or stopping, and carry a status line for the user. A
//! service manager that does not read its socket must not block the process, so messages that it
//! does not take at once are dropped. Nothing here allocates after the start.

use super::stats::Stats;
use paxos_core::limits::SUPERVISOR_MESSAGE as MESSAGE;
use paxos_core::protocol::{Nanos, Notice};
use std::env;
use std::ffi::OsStr;
use std::fmt::{self, Display, Write};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// How often to send the status line when only numbers have changed.
const INTERVAL: Nanos = 10_000_000_000;
/// How soon to send it after another change.
const SOON: Nanos = 1_000_000_000;
/// How long the first message waits for a service manager whose queue is full.
const READY_PATIENCE: Duration = Duration::from_secs(5);

/// The service manager.
#[derive(Debug)]
pub struct Supervisor {
    socket: UnixDatagram,
    /// How often it must hear that the process is alive, if it asks for that: half of its timeout.
    pulse: Option<Nanos>,
    /// When to call [`Supervisor::alive`] at the latest.
    pub next: Nanos,
    /// When the status line was sent last.
    sent: Nanos,
}

impl Supervisor {
    /// The service manager that the environment names: `NOTIFY_SOCKET`, `WATCHDOG_USEC` and
    /// `WATCHDOG_PID`. It logs a socket that cannot be reached.
    pub fn of_environment() -> Option<Supervisor> {
        let name = env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty())?;
        let number = |name: &str| env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
        let ours = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(std::process::id()));
        let patience_us = number("WATCHDOG_USEC").filter(|us| ours && *us > 0);
        let warn = |error: &io::Error| {
            let name = name.display();
            log::warn!(
                target: "paxos",
                "cannot notify the service manager at NOTIFY_SOCKET={name} that this process is ready: \
                 {error}"
            );
        };
        Supervisor::at(&name, patience_us).inspect_err(warn).ok()
    }

    /// The service manager at this socket: a path, or `@` and a name in the abstract namespace. If
    /// it watches the process, it takes it for hung after `patience_us`.
    ///
    /// # Errors
    /// When nobody is there.
    pub fn at(name: &OsStr, patience_us: Option<u64>) -> io::Result<Supervisor> {
        let address = match name.as_bytes() {
            [b'@', name @ ..] => crate::system::process::abstract_address(name)?,
            _ => SocketAddr::from_pathname(name)?,
        };
        let socket = UnixDatagram::unbound()?;
        socket.connect_addr(&address)?;
        socket.set_write_timeout(Some(READY_PATIENCE))?;
        let pulse = patience_us.map(|us| (us.saturating_mul(1000) / 2).max(1));
        Ok(Supervisor { socket, pulse, next: 0, sent: 0 })
    }

    /// Says that the process is ready, so that others that wait for it can start. Only this message
    /// waits for a busy service manager, because it is sent only once.
    pub fn ready(&mut self, now: Nanos) {
        self.send("READY=1");
        let _ = self.socket.set_nonblocking(true); // this cannot fail for a socket
        self.next = now;
    }

    /// The status line has changed. It will be sent soon, but not after every change.
    pub fn changed(&mut self) {
        self.next = self.next.min(self.sent + SOON);
    }

    /// Says that the process is alive, and sends the status line.
    pub fn alive(&mut self, now: Nanos, how: impl Display) {
        let mut message = heapless::String::<MESSAGE>::new();
        if self.pulse.is_some() {
            let _ = message.push_str("WATCHDOG=1\n"); // it fits
        }
        let _ = write!(Truncating(&mut message), "STATUS={how}"); // this cannot fail
        self.send(&message);
        self.sent = now;
        self.next = now + self.pulse.unwrap_or(INTERVAL).min(INTERVAL);
    }

    /// Says that the process is ending in order.
    pub fn stopping(&mut self) {
        self.send("STOPPING=1");
    }

    fn send(&self, message: &str) {
        // The service manager may have ended or be busy. That is its problem.
        let _ = self.socket.send(message.as_bytes());
    }
}

/// The state of a process in one line.
pub struct StatusLine<'a> {
    /// The latest notice about its own state.
    pub state: Option<Notice>,
    pub decided_until: u64,
    pub stats: &'a Stats,
}

impl fmt::Display for StatusLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(state) = self.state {
            write!(f, "{state}; ")?;
        }
        let Stats { received, sent, drops, .. } = self.stats;
        write!(f, "decided below instance {}; {received} packets read, {sent} sent", self.decided_until)?;
        match self.stats.refusals() {
            0 => {}
            refused => write!(f, ", {refused} refused")?,
        }
        match drops {
            0 => Ok(()),
            drops => write!(f, ", {drops} dropped in receive buffers"),
        }
    }
}

/// Writes as much text as fits, without cutting a character in two.
struct Truncating<'a>(&'a mut heapless::String<MESSAGE>);

impl Write for Truncating<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = text.floor_char_boundary(self.0.capacity() - self.0.len());
        let _ = self.0.push_str(&text[..end]); // there is room
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::tempdir;

    fn heard(socket: &UnixDatagram) -> String {
        let mut bytes = [0; 2 * MESSAGE];
        let length = socket.recv(&mut bytes).unwrap();
        String::from_utf8(bytes[..length].to_vec()).unwrap()
    }

    #[test]
    fn a_service_manager_hears_that_all_is_ready_then_every_half_of_its_patience_that_we_live() {
        let directory = tempdir().unwrap();
        let path = directory.path().join("notify");
        let manager = UnixDatagram::bind(&path).unwrap();
        let mut supervisor = Supervisor::at(path.as_os_str(), Some(3_000_000)).unwrap();
        supervisor.ready(7);
        assert_eq!((heard(&manager).as_str(), supervisor.next), ("READY=1", 7));
        supervisor.alive(7, "leading");
        assert_eq!(heard(&manager), "WATCHDOG=1\nSTATUS=leading");
        assert_eq!(supervisor.next, 1_500_000_007);
        supervisor.changed();
        assert_eq!(supervisor.next, SOON + 7);
        supervisor.stopping();
        assert_eq!(heard(&manager), "STOPPING=1");
    }

    #[test]
    #[cfg(linux_layer)]
    fn without_a_watchdog_only_the_line_is_told_and_a_longer_one_is_cut() {
        use std::os::linux::net::SocketAddrExt;
        let name = format!("paxos-test-{}-{}", std::process::id(), crate::clock::random());
        let manager = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        let mut supervisor = Supervisor::at(OsStr::new(&format!("@{name}")), None).unwrap();
        supervisor.alive(0, "é".repeat(MESSAGE));
        let said = heard(&manager);
        assert!(said.starts_with("STATUS=éé") && said.len() > MESSAGE - 2, "{said}");
        assert_eq!(supervisor.next, INTERVAL);
    }

    #[test]
    fn a_service_manager_that_does_not_listen_stops_nobody() {
        let directory = tempdir().unwrap();
        let path = directory.path().join("notify");
        let manager = UnixDatagram::bind(&path).unwrap();
        let mut supervisor = Supervisor::at(path.as_os_str(), None).unwrap();
        supervisor.ready(0);
        for now in 0..10_000 {
            supervisor.alive(now, "busy"); // more than its socket holds
        }
        drop(manager);
        supervisor.stopping();
        assert!(Supervisor::at(path.as_os_str(), None).is_err());
    }

    #[test]
    fn how_a_process_does_is_a_line_without_what_did_not_happen() {
        let mut stats = Stats { received: 7, sent: 5, ..Stats::default() };
        let line = StatusLine { state: None, decided_until: 3, stats: &stats };
        assert_eq!(line.to_string(), "decided below instance 3; 7 packets read, 5 sent");
        (stats.refused[0], stats.drops) = (2, 1);
        let line = StatusLine { state: Some(Notice::Blank), decided_until: 3, stats: &stats };
        let expected = format!(
            "{}; decided below instance 3; 7 packets read, 5 sent, 2 refused, 1 dropped in receive buffers",
            Notice::Blank
        );
        assert_eq!(line.to_string(), expected);
    }
}
