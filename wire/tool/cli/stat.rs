//! The command line of `wire stat`.

use super::captures::{CaptureArgs, Talk};
use crate::dump::Filter;
use crate::stat::{json, stat, text};
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Each packet counts once, even if several captures, interfaces or receivers show it. Times are those of
the captures, and the clocks of several hosts are taken to agree. A loss shows only if one capture has the
packet, and that of its receiver goes on without it. The last lines say what is still open, and why.

Memory is bounded: wire stat distinguishes 64 processes, and follows 4096 instances and 7000 entries at
once.

Examples:
  wire stat run.pcap
  wire stat traces/*.pcapng       also what each of them lacks of what the others show
  wire stat run.pcap --since 10 --until 20
  wire stat run.pcap --json | jq .submit_to_ack_ns.p99    the object is described in wire/tool/json.md";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct StatArgs {
    #[command(flatten)]
    captures: CaptureArgs,

    /// Print one JSON object instead of tables
    #[arg(long)]
    json: bool,

    // Last, because its heading applies to all options behind it.
    #[command(flatten)]
    filter: Filter,
}

pub fn run(args: StatArgs) -> Result<ExitCode, String> {
    args.filter.refuse_steps()?;
    let mut talk = Talk::default();
    let (_, inputs) = args.captures.open(&mut talk)?;
    if inputs.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    let counted = stat(inputs, &args.filter, &mut talk);
    super::print(&if args.json { json(&counted) } else { text(&counted) })?;
    Ok(talk.finish())
}
