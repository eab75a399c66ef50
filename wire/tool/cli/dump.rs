//! The command line of `wire dump`.

use super::captures::{self, name, say};
use super::follow::Followed;
use super::polled::PolledStdin;
use super::write_error;
use crate::capture::{self, Capture, CaptureGaps};
use crate::dump::{
    CaptureInput, DatagramStream, Depth, DumpFormat, DumpOptions, DumpSummary, Filter, FlushFirst, Host,
    Output, dump,
};
use crate::explain::{ExplainOptions, explain};
use crate::live::Live;
use crate::text::CUT_ADVICE;
use clap::ColorChoice;
use signal_hook::consts::SIGINT;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use wire::Keys;

/// How often a followed file is read again. The delay is too short to notice.
const LOOK: Duration = Duration::from_millis(50);

const AFTER_HELP: &str = "\
Each line shows the seconds since the first packet of the cluster, the source, the destination and
the packet. Traces of processes (paxos --trace) also show the process and `in` or `out`. Brackets
after a packet say why it was refused or not sent, and what the process missed before it.

With --explain a line shows who takes which step: prepare, promise, accept, accepted, decided and a few
more. It stands for all packets that say the same. A decision is printed only if the capture has the
votes of a majority, or the leader's word. The last lines say what is still open, and why.
docs/reference/tracing.md lists the steps.

--since and --until use the same seconds. A filter on the content of packets leaves out malformed
ones. If the capture cut a packet, a filter sees only its kind and sender, and the instance and
ballot of a 2a or value. A warning counts the cut or sealed packets that a filter could not judge.
--follow prints packets as they arrive; it does not sort them by time.

A summary on standard error counts the frames that hold no packet of the cluster. The exit status is
1 if a file, or a part of it, could not be read; everything readable is still printed. Supported
links: Ethernet (with VLAN tags), Linux cooked v1 and v2, BSD loopback and raw IP, with IPv4 or IPv6.

Examples:
  tcpdump -i lo -w run.pcap udp               record on loopback; end it with ^C
  wire dump run.pcap --explain                only the protocol
  wire dump run.pcap                          every packet
  wire dump a.pcap b.pcap --instance 7        what two hosts saw of one instance, by time
  wire dump run.pcap --explain --kind leads,resigns,stalled
  wire dump run.pcap --kind 2a,2b --ballot 3.P1
  wire dump run.pcap --json | jq .kind        the objects are described in wire/tool/json.md
  tcpdump -i lo -U -w - udp | wire dump -     watch while it happens
  wire dump --follow run.pcap                 the same, from a file that another writes
  wire dump --live paxos.conf                 the same of the groups alone, without tcpdump and its rights
  wire dump a1.pcapng                         what `paxos acceptor 1 paxos.conf --trace a1.pcapng` saw";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct DumpArgs {
    /// pcap or pcapng files, as tcpdump -w and tshark -w write them, merged by time; - is standard
    /// input
    #[arg(required_unless_present = "live", value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Listen to the four groups of this configuration, on its interface and with its key, until ^C
    #[arg(long, value_name = "CONF", conflicts_with_all = ["files", "follow"])]
    live: Option<PathBuf>,

    #[command(flatten)]
    key: captures::KeyArg,

    /// Print only the steps of Paxos, in its own words, with the values and each decision
    #[arg(long, conflicts_with_all = ["hex", "json", "malformed"])]
    explain: bool,

    /// Print the header, the body and each record of a packet below its line. With --explain, print
    /// every value of a batch
    #[arg(short, long)]
    verbose: bool,

    /// Print each field of a packet below its line, with its bytes
    #[arg(short = 'x', long)]
    hex: bool,

    /// Print a JSON object per line instead of text
    #[arg(long, conflicts_with_all = ["verbose", "hex"])]
    json: bool,

    /// Keep reading as the files grow, until ^C; a file may be missing at first, or be replaced
    #[arg(short, long)]
    follow: bool,

    /// Colour the lines; auto does so on a terminal, unless NO_COLOR is set
    #[arg(long, value_enum, value_name = "WHEN", default_value_t)]
    color: ColorChoice,

    // Last, because its heading applies to all options behind it.
    #[command(flatten)]
    filter: Filter,
}

pub fn run(args: DumpArgs) -> Result<ExitCode, String> {
    captures::stdin_once(&args.files)?;
    if !args.explain {
        args.filter.refuse_steps()?;
    }
    let mut keys = args.key.keys()?;
    let stdout = io::stdout();
    let options = DumpOptions {
        filter: args.filter,
        format: if args.json { DumpFormat::Json } else { DumpFormat::Lines },
        depth: match (args.hex, args.verbose) {
            (true, _) => Depth::Bytes,
            (_, true) => Depth::Fields,
            _ => Depth::Line,
        },
        colour: match args.color {
            ColorChoice::Auto => anstream::AutoStream::choice(&stdout) != anstream::ColorChoice::Never,
            choice => choice == ColorChoice::Always,
        },
    };
    let output = Output::new(stdout.lock());
    let is_endless = args.follow || args.live.is_some();
    let mut host = Patient {
        is_endless,
        pause: if args.live.is_some() { Duration::ZERO } else { LOOK },
        talk: captures::Talk::default(),
        ended: Arc::default(),
    };
    if is_endless {
        // The second ^C ends the process even if it is blocked on its output.
        signal_hook::flag::register_conditional_shutdown(SIGINT, 130, host.ended.clone())
            .and_then(|_| signal_hook::flag::register(SIGINT, host.ended.clone()))
            .map_err(|error| format!("cannot wait for SIGINT: {error}"))?;
    }
    let mut inputs = Vec::new();
    if let Some(conf) = &args.live {
        let live = Live::open(conf, host.ended.clone())?;
        if let (None, Some(path)) = (&keys, live.key_file()) {
            // Without permission to read the keys, one can still see the headers.
            keys = Keys::load(path).map_err(|error| say(&format!("{error}; only headers are shown"))).ok();
        }
        inputs.push(CaptureInput {
            name: name(conf),
            stream: captures::opened(capture_of(live, &output), keys.as_ref()),
        });
    }
    for path in &args.files {
        let stream = if args.follow {
            follow(path, &host.ended, &output)
        } else if args.explain && args.files.len() == 1 && captures::is_stdin(path) {
            captures::open(path, 0).map(|_| capture_of(PolledStdin, &output))
        } else {
            captures::open(path, inputs.len()).map(|reader| capture_of(reader, &output))
        };
        match stream {
            Ok(stream) => {
                let stream = captures::opened(stream, keys.as_ref());
                inputs.push(CaptureInput { name: name(path), stream });
            }
            Err(error) => host.talk.fail(&error),
        }
    }
    if inputs.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    let (summary, written) = if args.explain {
        let is_live = is_endless || !args.files.iter().all(|path| captures::is_file(path));
        let options = ExplainOptions {
            filter: options.filter,
            colour: options.colour,
            lists_all: args.verbose,
            is_live,
        };
        let (summary, written) = explain(inputs, &options, &output, &mut host);
        let is_silent = host.talk.failed && summary.is_empty();
        (if is_silent { Vec::new() } else { vec![summary.to_string()] }, written)
    } else {
        let (summary, written) = dump(inputs, &options, &output, &mut host);
        let is_silent = host.talk.failed && summary == DumpSummary::default();
        (if is_silent { Vec::new() } else { sentences(summary, options.format) }, written)
    };
    match written {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => return Err(write_error(&error)),
        Ok(()) => summary.iter().for_each(|sentence| say(sentence)),
        Err(_) => {}
    }
    Ok(host.talk.finish())
}

/// The summary of a plain dump, and how to see more.
fn sentences(summary: DumpSummary, format: DumpFormat) -> Vec<String> {
    let mut sentences = vec![summary.to_string()];
    if summary.frames.truncated > 0 {
        sentences.push(CUT_ADVICE.into());
    }
    if summary.packets > 0 && format == DumpFormat::Lines {
        sentences.push("--explain prints only the steps of Paxos, with the values and each decision".into());
    }
    sentences
}

fn follow<'a, W: Write>(
    path: &Path,
    ended: &Arc<AtomicBool>,
    output: &'a Output<W>,
) -> Result<Box<dyn DatagramStream + 'a>, String> {
    if captures::is_stdin(path) {
        return Err(
            "standard input is always read until it is closed: leave out --follow, or name a file".into()
        );
    }
    if let Ok(false) = path.try_exists() {
        say(&format!("{}: not there yet, waiting for it", path.display()));
    } else {
        let file = captures::open_file(path)?;
        if !path.is_file() {
            // A pipe is always read until it is closed.
            return Ok(capture_of(file, output));
        }
    }
    Ok(Box::new(Followed::new(path.into(), ended.clone())))
}

fn capture_of<'a, W: Write>(input: impl Read + 'a, output: &'a Output<W>) -> Box<dyn DatagramStream + 'a> {
    Box::new(Capture::new(FlushFirst::new(input, output)))
}

/// Waits for more data until ^C, for --follow and --live.
struct Patient {
    /// Only a signal ends the dump, so the first gap of an input is reported at once.
    is_endless: bool,
    /// How long it waits. --live has waited already, and stamps each packet when it reads it.
    pause: Duration,
    talk: captures::Talk,
    ended: Arc<AtomicBool>,
}

impl Host for Patient {
    fn failed(&mut self, name: &str, error: capture::CaptureError) {
        self.talk.failed(name, error);
    }

    fn note_gaps(&mut self, name: &str, gaps: CaptureGaps) {
        if self.is_endless && !self.talk.gaps.contains_key(name) {
            say(&format!("{name}: {gaps}; the total follows after ^C"));
        }
        self.talk.note_gaps(name, gaps);
    }

    fn note_doubt(&mut self) {
        if self.is_endless {
            say(
                "the filters leave out sealed or truncated packets, which may match; the total follows after ^C",
            );
        }
    }

    fn warn(&mut self, sentence: &str) {
        if self.is_endless { say(sentence) } else { self.talk.warn(sentence) }
    }

    fn wait(&mut self) -> bool {
        std::thread::sleep(self.pause);
        !self.ended.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dump::{BallotId, InstanceFilter};
    use clap::Parser;
    use wire::Kind;

    #[derive(Parser)]
    struct Alone {
        #[command(flatten)]
        args: DumpArgs,
    }

    fn parse(line: &str) -> Result<Filter, String> {
        let words = std::iter::once("dump").chain(line.split_whitespace());
        Alone::try_parse_from(words).map(|alone| alone.args.filter).map_err(|error| error.to_string())
    }

    #[test]
    fn filters_are_understood_as_they_are_written() {
        let line = "a b --kind 2a,catch-up --instance 7..9 --ballot 3.P1 --from A2,l1 --client C1,2 --since -1 --until 2s";
        let filter = parse(line).expect("well formed");
        assert_eq!(filter.kinds, ["2a", "catch-up"]);
        assert_eq!(filter.instances, Some(InstanceFilter { first: 7, last: 8 }));
        assert_eq!(filter.ballot, Some(BallotId { round: 3, proposer: 1 }));
        assert_eq!(filter.from.len(), 2);
        assert_eq!(filter.clients, [1, 2]);
        assert_eq!((filter.since_ns, filter.until_ns), (Some(-1_000_000_000), Some(2_000_000_000)));
        assert!(!filter.malformed);
    }

    #[test]
    fn an_unknown_kind_is_answered_with_the_list_of_kinds() {
        let told = parse("a --kind 2c").expect_err("there is no such kind");
        for kind in Kind::ALL {
            assert!(told.contains(kind.name()), "{told}");
        }
    }

    #[test]
    fn a_step_is_a_kind_only_in_an_explanation() {
        let filter = parse("a --kind 2a,decided").expect("both are known");
        assert!(filter.refuse_steps().is_err_and(|told| told.ends_with("--explain --kind decided")));
        assert_eq!(parse("a --kind 2a,submit,ack").map(|filter| filter.refuse_steps()), Ok(Ok(())));
    }

    #[test]
    fn what_is_malformed_has_no_kind_to_filter_for() {
        let told = parse("a --malformed --kind 2a").expect_err("nothing can be both");
        assert!(told.contains("'--malformed' cannot be used with '--kind"), "{told}");
        assert!(parse("a --malformed --since 1").is_ok());
    }
}
