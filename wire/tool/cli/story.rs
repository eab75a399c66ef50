//! The command line of `wire story`.

use super::captures::{CaptureArgs, Talk, is_stdin, name};
use crate::dump::values;
use crate::story::{Subject, find, tell};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
The lines are those of wire dump --explain: the steps of the value or instance from its submit to its ack and
each delivery, the packets that were lost, and the elections before its decision. They end with what is still
open. Then you see how long each step took.

The captures are read twice, so they must be files, not pipes or standard input. They do not show
everything. A learner says how far it has delivered only now and then. Traces of processes cut
packets short unless --trace-snap is 0. Of a 2a that was cut, only the instance is known.
Each start of a client numbers its entries anew, so --client follows the latest start.

Examples:
  wire story run.pcap --value apple
  wire story run.pcap --instance 7
  wire story run.pcap --client C1 --sequence 0      the value that begins in entry 0 of client 1
  wire story a.pcap b.pcap --instance 7             what two hosts saw";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
#[command(group(clap::ArgGroup::new("subject").required(true).args(["value", "instance", "client"])))]
pub struct StoryArgs {
    #[command(flatten)]
    captures: CaptureArgs,

    /// Tell the story of the first value that equals this text, or else of the first that begins with it
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    value: Option<OsString>,

    /// Tell the story of this instance
    #[arg(long, value_name = "INSTANCE")]
    instance: Option<u64>,

    /// Tell the story of a value of this client: C1 or 1
    #[arg(long, value_name = "CLIENT", value_parser = values::client, requires = "sequence")]
    client: Option<u16>,

    /// The client's entry in which the value begins: 0 for C1#0 in a 2a
    #[arg(long, value_name = "NUMBER", requires = "client")]
    sequence: Option<u64>,
}

pub fn run(args: &StoryArgs) -> Result<ExitCode, String> {
    // Files that are not there are reported when they are opened.
    let read_once = |path: &&PathBuf| is_stdin(path) || path.exists() && !path.is_dir() && !path.is_file();
    if let Some(pipe) = args.captures.files.iter().find(read_once) {
        return Err(format!(
            "{}: a story reads its captures twice, which a pipe does not allow: save it to a file first",
            name(pipe)
        ));
    }
    let subject = match (&args.value, args.instance, args.client.zip(args.sequence)) {
        (Some(text), ..) => Subject::Text(text.as_encoded_bytes()),
        (_, Some(instance), _) => Subject::Instance(instance),
        (.., Some((client, number))) => Subject::Value { client, number },
        _ => unreachable!("the command line asks for one of them"),
    };
    let mut talk = Talk::default();
    let (_, inputs) = args.captures.open(&mut talk)?;
    if inputs.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    let found = find(inputs, subject, &mut talk);
    // The first reading has reported what cannot be read.
    let mut silent = Talk::quiet();
    let (_, inputs) = args.captures.open(&mut silent)?;
    let text = tell(inputs, subject, &found, &mut silent);
    super::print(&text)?;
    Ok(talk.finish())
}
