//! `paxos check`: prints a configuration, and checks whether this host can run a process with it.

use super::error::{CommandError, ExitStatus};
use super::{complain, load, print};
use crate::finding::Severity;
use paxos_engine::conf::Conf;
use paxos_engine::disk::files;
use paxos_engine::heap;
use paxos_roles::space;
use std::path::Path;
use std::process::ExitCode;
use wire::Keys;

/// Prints the configuration, then checks what it names on this host. Changes nothing.
pub fn run(path: &Path) -> Result<ExitCode, CommandError> {
    let conf = load(path)?;
    print(conf.to_string().as_bytes())?;
    let place = conf.path.display();
    let mut problems = problems(&conf);
    for (severity, what) in shortages(&conf) {
        match severity {
            Severity::Problem => problems.push(what),
            Severity::Warning => complain(&format!("{place}: warning: {what}")),
        }
    }
    let problems: Vec<String> = problems.into_iter().map(|what| format!("{place}: {what}")).collect();
    if problems.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    let sentence =
        format!("{}\n{place}: the file is well-formed, but does not fit this host", problems.join("\n"));
    Err(CommandError { status: ExitStatus::Failed, sentence })
}

fn problems(conf: &Conf) -> Vec<String> {
    let mut problems = paxos_engine::net::placement::problems(conf);
    if let Some(Err(error)) = conf.key_file().map(|path| Keys::load(&path)) {
        problems.push(format!("`key`: {error}"));
    }
    // Without `%i` all acceptors have one directory, and one line is enough.
    let mut directories: Vec<_> = conf.acceptor_ids.iter().filter_map(|id| conf.data_of(*id)).collect();
    directories.dedup();
    let unusable = directories.iter().find_map(|path| Some((path, files::usable(path).err()?)));
    if let Some((path, error)) = unusable {
        problems.push(format!("`data`: {}: {error}", path.display()));
    }
    problems.extend(heap::unaffordable(conf.reserve).map(|what| format!("`reserve`: {what}")));
    problems
}

/// What the acceptors of this host lack. They are those whose directories exist, or else the first.
fn shortages(conf: &Conf) -> Vec<(Severity, String)> {
    let all: Vec<_> = conf.acceptor_ids.iter().filter_map(|id| conf.data_of(*id)).collect();
    let here: Vec<_> = all.iter().filter(|directory| directory.exists()).collect();
    if here.is_empty() {
        return space::shortages(conf, all.first().map(AsRef::as_ref));
    }
    let mut found: Vec<_> =
        here.iter().flat_map(|directory| space::shortages(conf, Some(directory))).collect();
    found.sort();
    found.dedup();
    found
}
