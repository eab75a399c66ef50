//! `wire flow`: its options, and where the picture goes.

use super::captures::{CaptureArgs, Talk, name, say};
use crate::dump::Filter;
use crate::flow::{FlowOptions, FlowSummary, PictureFormat, flow};
use crate::text::plural;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
The picture has a vertical line for each process, with time running downwards, and an arrow from the
sender of each packet to each receiver. Colours show the kinds of packets.

A dashed arrow is inferred: the receiver listens to that address, but one capture cannot show when
the packet arrived. For solid arrows, add the trace of each process (paxos --trace), or name a
capture after the process that it was recorded at (A2.pcap, learner1.pcap). Packets that such a
trace lacks are crossed out. The clocks of all captures are taken to agree.

Long gaps are shortened and labelled. If there are more packets than --events, similar ones (same
sender, kind and destination) that follow each other are drawn as one, with their number. A picture
takes about 1 KiB per event. In the HTML page you can hover over a packet to read its line, filter
by words, drag and zoom.

Examples:
  wire flow run.pcap -o run.html
  wire flow run.pcap --explain -o paxos.svg
  wire flow run.pcap --since 1.05 --until 1.06 -o one.svg
  wire flow run.pcap --instance 7 -o - >seven.svg
  wire flow traces/*.pcapng -o losses.html";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct FlowArgs {
    #[command(flatten)]
    captures: CaptureArgs,

    /// Write the picture to FILE.svg, or a page to FILE.html; - is standard output, as SVG
    #[arg(short, long, value_name = "FILE", value_parser = target)]
    output: Target,

    /// Draw only the steps of Paxos, in the words of wire dump --explain
    #[arg(long)]
    explain: bool,

    /// Draw at most this many packets one by one
    #[arg(long, value_name = "COUNT", default_value_t = 1500, value_parser = clap::value_parser!(u32).range(10..=20_000))]
    events: u32,

    /// Title of the picture [default: the names of the files]
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,

    // Last, because its heading applies to all options behind it.
    #[command(flatten)]
    filter: Filter,
}

#[derive(Clone, Debug)]
struct Target {
    /// `None`: standard output.
    path: Option<PathBuf>,
    format: PictureFormat,
}

fn target(text: &str) -> Result<Target, String> {
    if text == "-" {
        return Ok(Target { path: None, format: PictureFormat::Svg });
    }
    let path = PathBuf::from(text);
    let ending = path.extension().map(|ending| ending.to_ascii_lowercase());
    let format = match ending.as_ref().and_then(|ending| ending.to_str()) {
        Some("svg") => PictureFormat::Svg,
        Some("html" | "htm") => PictureFormat::Html,
        _ => return Err("the name says what is written: end it with .svg or .html".into()),
    };
    Ok(Target { path: Some(path), format })
}

pub fn run(args: FlowArgs) -> Result<ExitCode, String> {
    if !args.explain {
        args.filter.refuse_steps()?;
    }
    let mut talk = Talk::default();
    let (_, inputs) = args.captures.open(&mut talk)?;
    if inputs.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    let last = |path: &PathBuf| {
        path.file_name().map_or_else(|| name(path), |last| last.to_string_lossy().into_owned())
    };
    let named = || args.captures.files.iter().map(last).collect::<Vec<_>>().join(", ");
    let options = FlowOptions {
        filter: args.filter,
        is_explained: args.explain,
        format: args.output.format,
        events_max: args.events as usize,
        title: args.title.unwrap_or_else(named),
    };
    let filtered = options.filter != Filter::default();
    let (text, summary) = flow(inputs, &options, &mut talk);
    match args.output.path {
        None => super::print(&text)?,
        // The picture may show decrypted values, so it gets the mode of a trace.
        Some(path) => File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o640)
            .open(&path)
            .and_then(|mut file| file.write_all(text.as_bytes()))
            .map_err(|error| format!("{}: {error}", path.display()))?,
    }
    say(&told(&summary, filtered));
    Ok(talk.finish())
}

/// The summary in one line.
fn told(summary: &FlowSummary, filtered: bool) -> String {
    let (packets, events) = (summary.packets, summary.events);
    let mut told = format!("{packets} packet{} of {} processes", plural(packets), summary.processes);
    if (events as u64) < packets {
        told += &format!(", drawn as {events}: those alike together");
    }
    if summary.left_out > 0 {
        told += &format!(", {} more left out", summary.left_out);
    }
    if packets == 0 && filtered {
        told += "; is the filter too narrow?";
    }
    told
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_the_output_says_what_it_is() {
        assert_eq!(target("a.SVG").map(|target| target.format), Ok(PictureFormat::Svg));
        assert_eq!(target("b/a.html").map(|target| target.format), Ok(PictureFormat::Html));
        assert!(target("-").is_ok_and(|target| target.path.is_none()));
        assert!(target("a.png").is_err() && target("svg").is_err());
    }

    #[test]
    fn a_filter_is_blamed_only_where_there_is_one() {
        let nothing = FlowSummary::default();
        assert_eq!(told(&nothing, false), "0 packets of 0 processes");
        assert!(told(&nothing, true).ends_with("is the filter too narrow?"));
    }
}
