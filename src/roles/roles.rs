//! What the commands that run roles share: arguments, the run itself, and what its end means.

use super::error::CommandError;
use clap::Args;
use clap::builder::ValueParser;
use paxos_core::protocol::Nanos;
use paxos_engine::conf::{self, TRACE_SNAP};
use paxos_engine::reactor::{End, NextTurn, Reactor, auto_id};
use paxos_engine::stdio::stdout::{FULL_DISK_PAUSE, lacks_space};
use paxos_engine::trace;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use wire::Role;

/// What may stand for the id of a process.
pub trait IdArg: Clone + Send + Sync + 'static {
    const HELP: &'static str;
    fn parser() -> ValueParser;
}

impl IdArg for u16 {
    const HELP: &'static str = "Id of this process among those of its role, 0 to 65535";

    fn parser() -> ValueParser {
        clap::value_parser!(u16).into()
    }
}

/// The id of a client or learner.
#[derive(Clone, Copy, Debug)]
pub struct GuestId {
    pub number: u16,
    /// The number was drawn, and another one will be if it is taken.
    pub is_auto: bool,
}

impl IdArg for GuestId {
    const HELP: &'static str =
        "Id of this process among those of its role, 0 to 65535, or `auto` for a free one";

    fn parser() -> ValueParser {
        ValueParser::new(|text: &str| match text.parse::<u16>() {
            Ok(number) => Ok(GuestId { number, is_auto: false }),
            Err(_) if text == "auto" => Ok(GuestId { number: auto_id(), is_auto: true }),
            Err(_) => Err(format!("{text} is not in 0..=65535, and not `auto`")),
        })
    }
}

#[derive(Args, Debug)]
pub struct RoleArgs<Id: IdArg = u16> {
    #[arg(value_parser = Id::parser(), help = Id::HELP)]
    pub id: Id,
    /// Configuration file, the same for all processes
    pub conf: PathBuf,
    #[command(flatten)]
    pub records: RecordArgs,
    #[command(flatten)]
    spin: SpinArgs,
}

/// How a process waits.
#[derive(Args, Debug)]
pub struct SpinArgs {
    /// While busy, poll for up to this long before sleeping, as in `300us`; 1us to 1ms
    ///
    /// That lowers the latency of durable values. It can take a whole core, and can slow down a cluster without disks.
    #[arg(long, value_name = "DURATION", value_parser = conf::spin)]
    spin: Option<Duration>,
}

impl SpinArgs {
    /// Zero without the option.
    pub fn time(&self) -> Duration {
        self.spin.unwrap_or_default()
    }
}

/// What a process records about itself.
#[derive(Args, Debug)]
pub struct RecordArgs {
    /// Write counters (packets, system calls, drops, resends) to a file on exit, as one JSON object
    #[arg(long, value_name = "FILE")]
    pub stats: Option<PathBuf>,
    #[command(flatten)]
    trace: TraceArgs,
}

#[derive(Args, Debug)]
struct TraceArgs {
    /// Record every packet sent or received in a pcapng file, for `wire dump` and Wireshark
    ///
    /// The trace also says why a packet was refused or could not be sent. An existing FILE becomes
    /// FILE.1.
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Limit the size of the trace, FILE and FILE.1 together
    ///
    /// When FILE reaches half of it, it becomes FILE.1 and a new FILE begins.
    #[arg(long, value_name = "SIZE", default_value = "1024MiB", value_parser = conf::trace_size, requires = "trace")]
    trace_max: usize,
    /// Keep only this many bytes of each packet in the trace, IP and UDP headers included; 0 keeps
    /// all
    ///
    /// Packets of up to 256 bytes always stay whole. With 0, a slow disk can cost a third of the
    /// throughput.
    #[arg(long, value_name = "BYTES", default_value_t = TRACE_SNAP, value_parser = conf::trace_snap, requires = "trace")]
    trace_snap: usize,
}

impl RecordArgs {
    pub fn start_trace(&self, reactor: &mut Reactor) -> Result<(), CommandError> {
        let TraceArgs { trace: Some(path), trace_max, trace_snap } = &self.trace else { return Ok(()) };
        let options = trace::TraceOptions { path: path.clone(), bytes_max: *trace_max, snap: *trace_snap };
        reactor.trace(&options).map_err(|error| error.to_string().into())
    }

    /// While the disk is full it waits, until a signal ends the process.
    pub fn write_stats(&self, stats: &Value, reactor: &Reactor) -> Result<(), CommandError> {
        let Some(path) = &self.stats else { return Ok(()) };
        let mut warned = false;
        while let Err(error) = fs::write(path, format!("{stats}\n")) {
            if !lacks_space(&error) || !reactor.pause(FULL_DISK_PAUSE) {
                return Err(format!("--stats {}: {error}", path.display()).into());
            }
            if !std::mem::replace(&mut warned, true) {
                log::warn!(
                    target: "paxos",
                    "--stats {}: {error}; the process is waiting for space",
                    path.display()
                );
            }
        }
        Ok(())
    }
}

/// Runs the only role of a node until it ends, then writes its counters. Calls `command` in every turn.
pub fn run(
    args: &RoleArgs<impl IdArg>,
    role: Role,
    reactor: &mut Reactor,
    command: impl FnMut(Nanos, &mut Reactor) -> NextTurn,
) -> Result<End, CommandError> {
    args.records.start_trace(reactor)?;
    reactor.poller().set_spin(args.spin.time());
    let end = reactor.run(command);
    reactor.finish();
    args.records.write_stats(&reactor.stats(role).into(), reactor)?;
    Ok(end?)
}

/// Exit status of a role that has no work of its own to finish.
pub fn exit_code(end: End) -> Result<ExitCode, CommandError> {
    match end {
        End::Signal | End::OutputClosed | End::Command => Ok(ExitCode::SUCCESS),
        End::Role(stop) => Err(CommandError::stopped(stop, stop.to_string())),
    }
}
