//! What to measure: the cluster, its load and the length of a run.

use super::lan::Lan;
use super::table::number;
use clap::{Args, value_parser};
use paxos_core::limits::{ACCEPTORS_MAX, PEERS_MAX};
use paxos_engine::conf::{self, HEARTBEAT_DEFAULT, SUSPECT_DEFAULT, TRACE_SNAP, duration_text, size_text};
use paxos_engine::text::counted;
use std::fmt;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use wire::Role;

/// What a run measures. The fields with options describe the cluster, and all commands have these
/// options. Each command sets the other fields itself.
#[derive(Args, Clone, Debug)]
pub struct Setting {
    /// Number of learners
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = value_parser!(u16).range(1..=100))]
    pub learners: u16,
    /// Number of proposers
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = value_parser!(u16).range(1..=PEERS_MAX as i64))]
    pub proposers: u16,
    /// Number of acceptors
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u16).range(1..=ACCEPTORS_MAX as i64))]
    pub acceptors: u16,
    /// Largest IP packet
    #[arg(long, value_name = "BYTES", default_value_t = 1500, value_parser = value_parser!(u16).range(1280..=9216))]
    pub mtu: u16,
    /// Keep the acceptors' logs below this directory; without it the acceptors are volatile
    ///
    /// All files are removed at the end. `raw` measures the disk of this directory, or else of
    /// temporary files.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Memory that each acceptor reserves at its start, as `reserve` in the configuration
    #[arg(long, value_name = "SIZE", default_value = "0", value_parser = conf::reserve)]
    pub reserve: usize,
    /// Let each process write a trace into this directory, to measure what that costs
    #[arg(long, value_name = "DIR")]
    pub trace: Option<PathBuf>,
    /// Keep only this many bytes of each packet in a trace; 0 keeps all
    #[arg(long, value_name = "BYTES", default_value_t = TRACE_SNAP, value_parser = conf::trace_snap, requires = "trace")]
    pub trace_snap: usize,
    /// Authenticate the packets with a key, to measure what that costs
    #[arg(long)]
    pub key: bool,
    /// Authenticate and encrypt the packets
    #[arg(long)]
    pub encrypt: bool,
    /// Send a separate copy to each process, as in a network without multicast
    #[arg(long)]
    pub unicast: bool,
    /// Let each role poll for up to this long before it sleeps, as with its own --spin
    #[arg(long, value_name = "DURATION", value_parser = conf::spin)]
    pub spin: Option<Duration>,
    /// Bytes of a value without its newline.
    #[arg(skip = 100_usize)]
    pub size: usize,
    #[arg(skip = 1_u16)]
    pub clients: u16,
    #[arg(skip = HEARTBEAT_DEFAULT)]
    pub heartbeat: Duration,
    #[arg(skip = SUSPECT_DEFAULT)]
    pub suspect: Duration,
    /// Percent of the datagrams to drop.
    #[arg(skip)]
    pub loss: f64,
    /// Hosts for the processes; without it they all use the loopback interface.
    #[arg(skip)]
    pub lan: Option<Rc<Lan>>,
    /// Values per second of all clients together; without it as fast as possible.
    #[arg(skip)]
    pub rate: Option<u64>,
    /// Bytes of the log that acceptors keep. `None`: the default.
    #[arg(skip)]
    pub keep: Option<u64>,
    /// By default the run ends for another reason.
    #[arg(skip = Amount::Seconds(f64::INFINITY))]
    pub amount: Amount,
}

/// The length of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Amount {
    /// The first tenth is not measured. Infinite for runs that end for another reason.
    Seconds(f64),
    /// Values of all clients together, all of them measured.
    Values(u64),
}

impl Setting {
    /// Values that a client submits at most after its opening value; `None` if it goes on until it
    /// is stopped.
    pub fn values_of(&self, client: usize) -> Option<u64> {
        let all = match (self.amount, self.rate) {
            (Amount::Values(all), _) => all,
            (Amount::Seconds(seconds), Some(rate)) if seconds.is_finite() => {
                (seconds * rate as f64).ceil() as u64
            }
            (Amount::Seconds(_), _) => return None,
        };
        // The first clients submit the remainder.
        let clients = u64::from(self.clients);
        Some(all / clients + u64::from((client as u64) < all % clients))
    }

    /// The processes of the cluster, in the order in which they start.
    pub fn members(&self) -> impl Iterator<Item = (Role, u16)> {
        let roles = [
            (Role::Acceptor, self.acceptors),
            (Role::Proposer, self.proposers),
            (Role::Learner, self.learners),
            (Role::Client, self.clients),
        ];
        roles.into_iter().flat_map(|(role, count)| (1..=count).map(move |id| (role, id)))
    }

    /// Whether a key that is made for the run seals the packets.
    pub fn is_sealed(&self) -> bool {
        self.key || self.encrypt
    }

    /// Processes that receive the leader's multicast, without the leader itself.
    pub fn receivers(&self) -> u16 {
        self.acceptors + self.learners + self.proposers - 1
    }

    /// `100 B, 1,000/s`
    pub fn title(&self) -> String {
        let size = number(self.size as f64);
        match self.rate {
            None => format!("{size} B, no limit"),
            Some(rate) => format!("{size} B, {}/s", number(rate as f64)),
        }
    }

    /// `1 client, 2 proposers, 3 volatile acceptors, 2 learners, MTU 1500 bytes`
    pub fn shape(&self) -> String {
        let durable = if self.data.is_some() { "durable" } else { "volatile" };
        let count = |number: u16, name: &str| counted(number.into(), name, &format!("{name}s"));
        let mut shape = format!(
            "{}, {}, {}, {}, MTU {} bytes",
            count(self.clients, "client"),
            count(self.proposers, "proposer"),
            count(self.acceptors, &format!("{durable} acceptor")),
            count(self.learners, "learner"),
            self.mtu
        );
        if self.reserve > 0 {
            shape += &format!(", {} of memory reserved by each acceptor", size_text(self.reserve));
        }
        shape += match self.is_sealed() {
            _ if self.encrypt => ", encrypted",
            true => ", sealed",
            false => "",
        };
        shape += if self.unicast { ", unicast" } else { "" };
        if (self.heartbeat, self.suspect) != (HEARTBEAT_DEFAULT, SUSPECT_DEFAULT) {
            let (heartbeat, suspect) = (duration_text(self.heartbeat), duration_text(self.suspect));
            shape += &format!(", heartbeat {heartbeat}, suspect {suspect}");
        }
        if let Some(spin) = self.spin {
            shape += &format!(", spin {}", duration_text(spin));
        }
        shape
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shape())?;
        if self.loss > 0.0 {
            write!(f, ", {} % of datagrams lost", number(self.loss))?;
        }
        match self.amount {
            Amount::Seconds(seconds) => write!(f, "; {} s a run", number(seconds)),
            Amount::Values(values) => write!(f, "; {} values a run", number(values as f64)),
        }
    }
}

#[cfg(test)]
impl Setting {
    /// The default cluster with one client that submits values of 100 bytes.
    pub fn example() -> Setting {
        let matches = Setting::augment_args(clap::Command::new("bench")).get_matches_from(["bench"]);
        <Setting as clap::FromArgMatches>::from_arg_matches(&matches).expect("all options have defaults")
    }
}
