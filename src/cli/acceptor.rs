//! `paxos acceptor`

use super::error::CommandError;
use super::roles::{self, RoleArgs};
use super::{check, load};
use crate::conf::{self, Conf, Group, data_directory, size_text};
use crate::engine::reactor::{NextTurn, Reactor, ReactorOwner};
use crate::engine::{heap, storage};
use crate::journal::Owner;
use crate::protocol::acceptor::Acceptor;
use crate::protocol::safety::memory::Memory;
use clap::Args;
use paxos_engine::disk::markers;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;
use wire::Role;

#[derive(Args, Debug)]
pub struct AcceptorArgs {
    #[command(flatten)]
    role: RoleArgs,
    /// Directory for this acceptor's log; overrides `data` in the configuration
    ///
    /// `%i` stands for the id, `none` for no log. A relative path starts at the working directory,
    /// but in the configuration at the directory of that file.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

pub fn run(args: &AcceptorArgs) -> Result<ExitCode, CommandError> {
    let RoleArgs { id, conf: ref path, .. } = args.role;
    let mut conf = load(path)?;
    if !conf.is_acceptor(id) {
        return Err(CommandError::configuration(not_an_acceptor(id, &conf)));
    }
    if let Some(problem) = check::unaffordable(conf.reserve) {
        return Err(CommandError::configuration(format!("{}: `reserve`: {problem}", path.display())));
    }
    // Read the log before opening sockets: nobody would empty them meanwhile, and they would
    // overflow.
    let mut memory = Memory::touching(heap::touch);
    let journal = match data_of(args.data.as_deref(), id, &conf)? {
        None => None,
        Some(directory) => {
            super::restore::refuse_unfinished(&directory)?;
            let owner = Owner { cluster: conf.layout().cluster, acceptor: id };
            let journal = storage::open(&directory, owner, &mut memory);
            Some(journal.map_err(|error| {
                let sentence = format!("paxos: {}", error.sentence);
                if error.for_good { CommandError::configuration(sentence) } else { sentence.into() }
            })?)
        }
    };
    let directory = journal.as_ref().map(|journal| journal.medium.directory());
    if directory.is_some_and(markers::is_converted) && !conf.has_line("keep") {
        log::info!(target: "paxos", "this log began with release 0.1.0, and is not trimmed until you write `keep`");
        conf.keep = u64::MAX;
    }
    // Only warnings: an acceptor that is short of space must start, so that it can trim.
    for (_, shortage) in check::space::shortages(&conf, directory) {
        log::warn!(target: "paxos", "{shortage}");
    }
    if conf.reserve > 0 {
        let start = Instant::now();
        memory.reserve(conf.reserve);
        let ms = start.elapsed().as_millis();
        log::info!(target: "paxos", "reserved {} of memory in {ms} ms", size_text(conf.reserve));
    }
    let (mut reactor, mut setup) = Reactor::open(Role::Acceptor, id, &conf, journal, ReactorOwner::Program)?;
    setup.sizes.keep_converted = !conf.has_line("keep");
    let mut acceptor = Acceptor::remembering(setup, memory);
    roles::exit_code(roles::run(&args.role, &mut reactor, &mut acceptor, |_, _| NextTurn::Whenever)?)
}

/// Names the acceptors that the configuration has, and the line that would add this one.
fn not_an_acceptor(id: u16, conf: &Conf) -> String {
    let words = |ids: &[u16]| ids.iter().map(u16::to_string).collect::<Vec<_>>();
    let mut more = conf.acceptor_ids.clone();
    more.push(id);
    more.sort_unstable();
    let line = match conf.group(Role::Acceptor) {
        Group::Multicast(group) => format!("{} {} {}", group.ip(), group.port(), words(&more).join(" ")),
        Group::Unicast(group) => {
            let members: Vec<String> = group.members.iter().map(ToString::to_string).collect();
            format!("unicast {} {id}=HOST:PORT", members.join(" "))
        }
    };
    format!(
        "{}: acceptor {id} is not one of the acceptors, which are {}; start one of those. Only in a new cluster, \
         without logs, you can add it: write `acceptors {line}` in the configuration of every process",
        conf.path.display(),
        words(&conf.acceptor_ids).join(", "),
    )
}

/// Directory of an acceptor's log. `option` is the value of `--data`.
pub fn data_of(option: Option<&Path>, id: u16, conf: &Conf) -> Result<Option<PathBuf>, CommandError> {
    Ok(match option {
        None => conf.data_of(id),
        Some(directory) if directory.as_os_str() == "none" => None,
        Some(directory) => match directory.to_str() {
            // Shells leave the `~` of `--data=~/x` as it is.
            Some(data) => {
                conf::literal_path(data).map_err(|problem| format!("--data: {problem}"))?;
                Some(data_directory(data, id))
            }
            None => Some(directory.into()), // A path that is not UTF-8 has no `%i` in it.
        },
    })
}
