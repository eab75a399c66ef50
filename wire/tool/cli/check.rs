//! The command line of `wire check`.

use super::captures::{CaptureArgs, Talk, say};
use crate::check::{Order, check, look_up};
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Rules:
  one-value     a ballot has one value for each instance
  one-decision  an instance has one decided value, which all higher ballots propose again
  proposed      acceptors vote only for proposed values
  decided       a decision has the votes of a majority in one ballot, all from current lives
  acknowledged  acks name only decided values
  promises      an acceptor keeps its promise, also across restarts of one life
  memory        a 1b reports all that its sender accepted, or says what it has forgotten
  lives         no acceptor uses a life that it knows to be over
  members       an acceptor that votes founded the log, or a majority admitted it
  watermarks    the watermark of a process never falls
  checkpoints   an acceptor has the checkpoints that it names, and what it trimmed stays trimmed
  starts        a ballot and an incarnation belong to one start of one process
  set           there are no more acceptors than the configuration allows

A capture may lack packets. The check reports what it could not judge for that reason: an acceptor
whose sequence numbers have gaps may have cast any vote. If the log began before the capture, it does
not judge decisions without votes. In a capture of a whole cluster on one host (one file, loopback) a
claim must follow its proof. Elsewhere the claim may come first.

The exit status is 1 if a rule is broken. It is 2 if no broken rule was found, but a capture could not
be read completely or holds no packet to judge.

Examples:
  tcpdump -i lo -B 65536 -w run.pcap udp      record all of a cluster on loopback; end it with ^C
  wire check run.pcap
  wire check a.pcap b.pcap c.pcap             what three hosts saw
  wire check --json run.pcap | jq -r 'select(.check == \"violation\") | .text'
  paxos sim --seed 7 --trace run.pcapng && wire check run.pcapng";

/// The exit status if no broken rule was found, but not everything could be checked.
const UNKNOWN: u8 = 2;

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct CheckCapturesArgs {
    #[command(flatten)]
    captures: CaptureArgs,

    /// Print violations, what could not be judged, and a summary as JSON, an object per line
    #[arg(long)]
    json: bool,

    /// Trust the order of packets: one host ran all processes and recorded everything. This is the
    /// default for a single file with only loopback addresses
    #[arg(long, conflicts_with = "any_order")]
    one_host: bool,

    /// Do not trust the order of packets
    #[arg(long)]
    any_order: bool,
}

pub fn run(args: &CheckCapturesArgs) -> Result<ExitCode, String> {
    // Status 1 means a broken rule.
    Ok(judge(args).unwrap_or_else(|error| {
        say(&error);
        ExitCode::from(UNKNOWN)
    }))
}

fn judge(args: &CheckCapturesArgs) -> Result<ExitCode, String> {
    let mut talk = Talk::default();
    let (paths, inputs) = args.captures.open(&mut talk)?;
    if inputs.is_empty() {
        return Ok(ExitCode::from(UNKNOWN));
    }
    let order = match (args.one_host, args.any_order) {
        (true, _) => Order::AsHappened,
        (_, true) => Order::Unknown,
        _ => Order::Guess,
    };
    let files: Vec<String> = inputs.iter().map(|input| input.name.clone()).collect();
    let mut report = check(inputs, order, &mut talk);
    for (at, path) in paths.iter().enumerate() {
        if !report.wanted(at).is_empty()
            && let Some(mut stream) = args.captures.reopen(path)
        {
            look_up(&mut report, at, &mut *stream);
        }
    }
    let text = if args.json { report.json(&files) } else { report.text(&files) };
    super::print(&text)?;
    let has_failed = talk.finish() != ExitCode::SUCCESS;
    Ok(match (report.is_fine(), has_failed || report.packets == 0) {
        (false, _) => ExitCode::FAILURE,
        (true, true) => ExitCode::from(UNKNOWN),
        (true, false) => ExitCode::SUCCESS,
    })
}

#[cfg(test)]
mod tests {
    use super::AFTER_HELP;
    use crate::check::Rule;

    #[test]
    fn the_help_lists_every_rule() {
        let rules = AFTER_HELP.lines().skip(1).map_while(|line| line.split_whitespace().next());
        assert_eq!(rules.collect::<Vec<_>>(), Rule::ALL.map(Rule::name));
    }
}
