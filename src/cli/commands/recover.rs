//! `paxos recover`: restarts a cluster after a majority of the acceptors lost their memory for
//! good.

pub mod stopped;

use super::restore::owner::{FileOwner, hand_over};
use super::{CommandError, load, print};
use clap::Args;
use paxos_core::journal::{OpenError, format2, scan};
use paxos_core::procedures::recover::{RecoverError, Survey};
use paxos_core::procedures::stopped::StoppedLog;
use paxos_core::protocol::safety::lineage::Place;
use paxos_core::protocol::safety::memory::{Memory, Remains};
use paxos_core::protocol::safety::recovery::NoRecovery;
use paxos_engine::members::address;
use paxos_engine::text::grouped;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use stopped::{StoppedAcceptor, next_steps};
use wire::ListedNode;

const NEXT: &str = "Nothing was changed. Run this for every acceptor that still has its data, and choose the one \
     with\nthe longest log. Stop all processes of the cluster. Then run the same command with --yes.\n";

#[derive(Args, Debug)]
pub struct RecoverArgs {
    /// Id of the acceptor whose log the cluster will continue with; it must be stopped
    id: u16,
    /// Configuration file
    conf: PathBuf,
    /// Its data directory, as in `paxos acceptor --data`
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Perform the recovery; without this option the command only reports what would be lost
    #[arg(long)]
    yes: bool,
    /// Recover although the file lists other nodes than the acceptor remembers; those of the file count
    #[arg(long)]
    accept_members: bool,
}

pub fn run(args: &RecoverArgs) -> Result<ExitCode, CommandError> {
    let conf = load(&args.conf)?;
    let (id, acceptor) = (args.id, StoppedAcceptor::find(&conf, args.id, args.data.as_deref())?);
    let mut memory = Memory::default();
    let (survey, journal) = match StoppedLog::open(acceptor.segments()?, acceptor.owner()) {
        Err(RecoverError::Open(OpenError::Version { found: format2::FORMAT })) if !args.yes => {
            print(format!("{}\n{NEXT}", describe(id, &remains_of_release_0_1(&acceptor)?)).as_bytes())?;
            return Ok(ExitCode::SUCCESS);
        }
        Ok(mut log) if !args.yes => (log.survey(), None),
        looked @ (Ok(_) | Err(RecoverError::Open(OpenError::Version { found: format2::FORMAT }))) => {
            drop(looked); // with its lock
            let mut journal = acceptor.open(&mut memory)?;
            (Survey::of(&memory, &mut journal), Some(journal))
        }
        Err(error) => return Err(acceptor.explain(error)),
    };
    let hand_back = || {
        let handed = hand_over(&acceptor.directory, FileOwner::of(&acceptor.directory));
        handed.map_err(|error| format!("{}: {error}", acceptor.directory.display()))
    };
    // A recovery cannot be repeated with another file, so afterwards a warning would come too late.
    if args.yes
        && !args.accept_members
        && let Some(difference) = survey.as_ref().ok().and_then(|survey| compare_members(&acceptor, survey))
    {
        drop(journal);
        hand_back()?;
        let sentence = format!("{}: nothing was recovered, because {difference}", conf.path.display());
        return Err(CommandError::configuration(sentence));
    }
    let text = match (survey, journal) {
        (Err(RecoverError::Nothing(NoRecovery::Done { log_id, until })), _) => format!(
            "Acceptor {id} is recovered already, and holds the order up to instance {}. Nothing was changed.\n\n{}",
            grouped(until),
            next_steps(id, log_id, false)
        ),
        (Err(error), _) => return Err(acceptor.explain(error)),
        (Ok(survey), None) => format!("{}\n{NEXT}", report(&acceptor, &survey)?),
        (Ok(survey), Some(mut journal)) => {
            let (report, founding) = (report(&acceptor, &survey)?, acceptor.founding());
            let failed = |error| format!("{}: {error}", acceptor.directory.display());
            survey.commit(&mut journal, founding.clone()).map_err(failed)?;
            format!(
                "{report}\nDone. {}Below instance {} the order is what it was, and positions stay valid.\n",
                next_steps(id, founding.log_id, false),
                grouped(survey.recovery.shared_until())
            )
        }
    };
    if args.yes {
        hand_back()?;
    }
    print(text.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// Such a log opens only after its conversion, which a dry run must not begin.
fn remains_of_release_0_1(acceptor: &StoppedAcceptor<'_>) -> Result<Remains, CommandError> {
    let mut memory = Memory::default();
    let scanned = scan(&mut acceptor.segments()?, Some(acceptor.owner()), &mut |_, record| {
        memory.recall(record);
        Ok(())
    });
    scanned.map(|_| memory.remains()).map_err(|error| acceptor.explain(error.into()))
}

/// What becomes of the log, and of the node's snapshots.
fn report(acceptor: &StoppedAcceptor<'_>, survey: &Survey) -> Result<String, CommandError> {
    let mut text = describe(acceptor.id, &survey.recovery.remains);
    for snapshot in acceptor.snapshots(&[])? {
        let verdict = match survey.place(snapshot.reader.position) {
            Some(Place::Here(_)) => "fits",
            Some(Place::Trimmed | Place::Earlier) => "is older than the kept log",
            Some(Place::Future | Place::Lost { .. }) => "is ahead of what is known to be decided",
            Some(Place::Foreign) => "belongs to another order",
            None => continue,
        };
        let _ = writeln!(
            text,
            "state     {}, up to position {}, {verdict}",
            snapshot.path, snapshot.reader.position
        );
    }
    if let Some(difference) = compare_members(acceptor, survey) {
        let _ = writeln!(text, "\nWarning: {difference}.");
    }
    if survey.has_moved() {
        text.push_str(
            "\nThe order has moved from this log to another cluster. This log holds only the values before the move,\n\
             and sends clients on. To recover the order itself, use the configuration file of that cluster.\n",
        );
    }
    Ok(text)
}

fn compare_members(acceptor: &StoppedAcceptor<'_>, survey: &Survey) -> Option<String> {
    other_members(&survey.recovery.members.as_ref()?.nodes, &acceptor.founding().nodes)
}

/// Says so if the file lists other nodes than the log. An outdated file would bring removed nodes back.
fn other_members(remembered: &[ListedNode], listed: &[ListedNode]) -> Option<String> {
    // With multicast a host is only a label.
    let name = |node: &ListedNode| match node.ports[0] {
        0 => node.id.to_string(),
        _ => format!("{}={}", node.id, address(node)),
    };
    let names = |nodes: &[ListedNode]| nodes.iter().map(name).collect::<Vec<_>>().join(" ");
    let (remembered, listed) = (names(remembered), names(listed));
    (remembered != listed).then(|| {
        format!(
            "the acceptor remembers other members than this file lists.\n\
             acceptor  {remembered}\n\
             file      {listed}\n\
             The recovered cluster has the nodes of the file. If that is outdated, use the current one.\n\
             If you want these nodes, --yes also needs --accept-members"
        )
    })
}

/// What is kept, what is doubtful and what is lost.
fn describe(id: u16, remains: &Remains) -> String {
    let Remains { log, decided_until, until, ref missing, .. } = *remains;
    let doubtful = until - decided_until - missing.iter().filter(|at| **at >= decided_until).count() as u64;
    let mut text = format!(
        "Acceptor {id} holds log {log:08x} up to instance {}.\n\
         kept      {} instances that it knows to be decided\n\
         doubtful  {} instances that it accepted; from now on they count as decided, whether they were or not\n\
         lost      {} instances in between",
        grouped(until),
        grouped(decided_until),
        grouped(doubtful),
        grouped(missing.len() as u64),
    );
    if let Some(first) = missing.first() {
        let _ = write!(
            text,
            ", the first of them {first}, and what their clients submitted after them in the same session"
        );
    }
    text.push_str(
        "\nlost      everything decided after that which only other acceptors accepted. Clients may have been told\n\
         \x20         that such values are decided, and learners may have printed them.\n",
    );
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::members::founder;

    #[test]
    fn a_file_with_other_members_than_the_log_gets_a_warning() {
        let node = |id: u16, host: &str, port: u16| founder(id, host.into(), [port; 2]);
        let now = [node(2, "db2", 7000), node(3, "db3", 7000)];
        assert_eq!(other_members(&now, &now), None);
        assert_eq!(other_members(&[node(2, "label", 0)], &[node(2, "", 0)]), None);
        let warning = other_members(&now, &[node(2, "db1", 7000)]).unwrap();
        assert!(warning.contains("acceptor  2=db2:7000 3=db3:7000\nfile      2=db1:7000\n"), "{warning}");
    }
}
