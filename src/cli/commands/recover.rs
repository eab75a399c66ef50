//! `paxos recover`: restarts a cluster after a majority of the acceptors lost their memory for
//! good.

mod damaged;
pub mod new_cluster;
mod report;
pub mod stopped;

use super::node_name::load_node;
use super::restore::owner::{FileOwner, hand_over};
use super::{CommandError, complain, print};
use crate::watch::listen::StatusListener;
use clap::{Args, ValueEnum};
use damaged::IntactBeginning;
use new_cluster::{alone, locator, names, next_steps, with_voters};
use paxos_admin::procedures::recover::{RecoverError, RecoveryRun, Survey};
use paxos_admin::procedures::stopped::StoppedLog;
use paxos_core::journal::{Journal, Medium, OpenError, format2, scan};
use paxos_core::protocol::acceptor::Supersession;
use paxos_core::protocol::safety::memory::{Memory, Remains};
use paxos_core::protocol::safety::recovery::{NoRecovery, Recovery};
use paxos_engine::conf::{ACCEPTORS_MAX, Conf};
use paxos_engine::disk::files::{Files, Segments};
use paxos_engine::disk::{recoveries, salvage, stamps};
use paxos_engine::text::{grouped, list};
use report::{
    DAMAGED, MOVED, SUPERSEDED, describe_ballot, describe_choice, describe_log, describe_start,
    describe_states,
};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};
use stopped::StoppedAcceptor;
use wire::syntax::shell::quoted;
use wire::{ListedNode, MemberList};

const NEXT: &str = "Nothing was changed. If a majority of the nodes can return with its data, start those \
     instead,\nwhich loses nothing. Otherwise run this for every node that still has its data, and choose the one that \
     has\nkept the most instances. Among equals, take the highest ballot, and then the most doubtful ones.\n\
     Stop all processes of the cluster. Then run the same command with --yes.\n";

/// A long `status` period must not hold up a recovery.
const LISTENING_MAX: Duration = Duration::from_secs(5);

#[derive(Args, Debug)]
#[command(override_usage = "paxos recover [OPTIONS] <DIR>\n       paxos recover [OPTIONS] <ID> <CONF>")]
pub struct RecoverArgs {
    /// Data directory of the node that the cluster will continue from, or an id; the node must be stopped
    #[arg(value_name = "DIR|ID")]
    node: PathBuf,
    /// After an id: the configuration file
    conf: Option<PathBuf>,
    /// After an id: its data directory, as in `paxos acceptor --data`
    #[arg(long, value_name = "DIR", requires = "conf")]
    data: Option<PathBuf>,
    /// Perform the recovery; without this option the command only reports what would be lost
    #[arg(long)]
    yes: bool,
    /// Make this node a cluster of one, which serves at once and grows with `paxos member add`
    #[arg(long)]
    alone: bool,
    /// Recover although the file lists other nodes than the acceptor remembers; those of the file count
    #[arg(long, conflicts_with = "alone")]
    accept_members: bool,
    /// What to keep if the log is damaged, or does not continue the newest state [default: a whole log, if a
    /// service can use it]
    #[arg(long, value_enum, value_name = "WHAT")]
    from: Option<RecoverySource>,
    /// A snapshot directory to look at, beside DIR/replica; may be repeated
    #[arg(long, value_name = "DIR")]
    state: Vec<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum RecoverySource {
    Log,
    State,
}

/// What `--yes` does.
struct RecoveryPlan {
    survey: Survey,
    /// With the nodes of the new log.
    conf: Conf,
    /// The nodes of the old one.
    former: Vec<ListedNode>,
    report: String,
    /// What the operator must decide first, because afterwards a warning would come too late.
    objection: Option<String>,
    /// An earlier run has done all this.
    is_done: bool,
}

pub fn run(args: &RecoverArgs) -> Result<ExitCode, CommandError> {
    let (id, file) = load_node(&args.node, args.conf.as_deref())?;
    let conf = with_identity(&StoppedAcceptor::find(&file, id, args.data.as_deref())?);
    let acceptor = StoppedAcceptor::find(&conf, id, args.data.as_deref())?;
    acceptor.warn_of_absent_volume();
    let beginning = match args.from {
        Some(RecoverySource::State) => None,
        _ => IntactBeginning::find(&acceptor)?,
    };
    let text = match beginning {
        Some(beginning) => recover_beginning(args, &acceptor, &file, beginning)?,
        None => recover_whole(args, &acceptor, &file)?,
    };
    print(text.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// Returns what to print. `file` is the configuration as the operator has written it.
fn recover_whole(
    args: &RecoverArgs,
    acceptor: &StoppedAcceptor<'_>,
    file: &Conf,
) -> Result<String, CommandError> {
    let has_state = args.from == Some(RecoverySource::State) && !acceptor.states(&args.state)?.1.is_empty();
    let open = if has_state { StoppedLog::open_or_empty } else { StoppedLog::open };
    match open(acceptor.segments()?, acceptor.owner()) {
        Err(RecoverError::Open(OpenError::Version { found: format2::FORMAT })) if !args.yes => {
            Ok(format!("{}\n{NEXT}", describe_log(acceptor.id, &remains_of_release_0_1(acceptor)?)))
        }
        Ok(mut log) if !args.yes => {
            Ok(describe_plan(acceptor, plan(args, acceptor, (&log.memory, &mut log.journal), None)?))
        }
        looked @ (Ok(_) | Err(RecoverError::Open(OpenError::Version { found: format2::FORMAT }))) => {
            drop(looked); // with its lock
            keeping_owners(acceptor, || {
                let mut memory = Memory::default();
                let mut journal = acceptor.open(&mut memory)?;
                let plan = plan(args, acceptor, (&memory, &mut journal), None)?;
                perform(acceptor, file, plan, || Ok(journal))
            })
        }
        Err(error) => Err(acceptor.explain(error)),
    }
}

/// The same for a damaged log. A snapshot or another node may have more, so the operator must ask for this.
fn recover_beginning(
    args: &RecoverArgs,
    acceptor: &StoppedAcceptor<'_>,
    file: &Conf,
    mut beginning: IntactBeginning,
) -> Result<String, CommandError> {
    let (damage, log) = (beginning.describe(), &mut beginning.log);
    let plan = plan(args, acceptor, (&log.memory, &mut log.journal), Some(damage))?;
    if args.from.is_none() {
        print(format!("{}\n", plan.report).as_bytes())?;
        return Err(format!("{}: {DAMAGED}", acceptor.directory.display()).into());
    }
    if !args.yes {
        return Ok(describe_plan(acceptor, plan));
    }
    keeping_owners(acceptor, || {
        let text = perform(acceptor, file, plan, || beginning.install(acceptor))?;
        salvage::finish(&acceptor.directory).map_err(|error| acceptor.explain_io(error))?;
        Ok(text)
    })
}

fn describe_plan(acceptor: &StoppedAcceptor<'_>, plan: RecoveryPlan) -> String {
    match plan {
        plan if plan.is_done => {
            let steps = next_steps(&acceptor.with_conf(&plan.conf), plan.survey.recovery.remains.log);
            describe_done(acceptor.id, &plan.survey) + &steps
        }
        RecoveryPlan { report, objection: Some(objection), .. } => {
            format!("{report}\nWarning: {objection}.\n\n{NEXT}")
        }
        RecoveryPlan { report, .. } => format!("{report}\n{NEXT}"),
    }
}

/// Gives the files that `work` creates to the owner of the directory, also if it fails.
fn keeping_owners(
    acceptor: &StoppedAcceptor<'_>,
    work: impl FnOnce() -> Result<String, CommandError>,
) -> Result<String, CommandError> {
    let done = work();
    for directory in [&acceptor.directory, &acceptor.data] {
        hand_over(directory, FileOwner::of(directory))
            .map_err(|error| format!("{}: {error}", directory.display()))?;
    }
    done
}

/// It calls `open` only if the plan is to be committed.
fn perform(
    acceptor: &StoppedAcceptor<'_>,
    file: &Conf,
    plan: RecoveryPlan,
    open: impl FnOnce() -> Result<Journal<Files>, CommandError>,
) -> Result<String, CommandError> {
    let RecoveryPlan { mut survey, conf, former, report, objection, is_done } = plan;
    let mut journal; // It locks the directory until the end.
    let acceptor = acceptor.with_conf(&conf);
    let mut log_id = survey.recovery.remains.log;
    let text = if is_done {
        describe_done(acceptor.id, &survey)
    } else if let Some(objection) = objection {
        let sentence = format!("{}: nothing was recovered, because {objection}", conf.path.display());
        return Err(CommandError::configuration(sentence));
    } else {
        journal = open()?;
        let founding = acceptor.founding(&Vec::from_iter(former.iter().map(|node| node.id)));
        // Of two recoveries the later one wins, but this one must not end the cluster that has superseded its log.
        let now = SystemTime::UNIX_EPOCH.elapsed().ok().filter(|_| !is_superseded(&acceptor, &survey));
        let time = now.map_or(0, |time| time.as_secs() as u32);
        let run = RecoveryRun { survivor: acceptor.id, time, nodes: &former };
        let logs = Supersession { old: survey.recovery.remains.log, new: founding.log_id };
        let is_recorded = survey.record(&founding, run, locator(&conf, &former));
        let noted = if is_recorded { Ok(()) } else { recoveries::note(&acceptor.directory, logs) };
        noted
            .and_then(|()| survey.commit(&mut journal, founding.clone()))
            .map_err(|error| format!("{}: {error}", acceptor.directory.display()))?;
        log_id = founding.log_id;
        let kept = match survey.start {
            Some(last) => format!("The order continues after position {last}"),
            None => format!(
                "Below instance {} the order is what it was, and positions stay valid",
                grouped(survey.recovery.shared_until())
            ),
        };
        format!("{report}\nDone. {kept}.\n")
    };
    if let Err(error) = stamps::mark_chosen(&acceptor.data) {
        complain(&format!(
            "warning: cannot renew the stamp of {}: {error}. If the node takes its directory for an older one, \
             correct that, and run this command again",
            acceptor.data.display()
        ));
    }
    // The directory describes the cluster to which the order has moved.
    if !survey.has_moved()
        && let Err(error) = acceptor.describe()
    {
        let remedy = match Conf::load(&acceptor.data) {
            Ok(_) => "The node starts without that, and updates the file once it can",
            Err(_) => "Correct that, and run this command again before you start the node",
        };
        let data = acceptor.data.display();
        complain(&format!("warning: cannot write the new members into {data}: {error}. {remedy}"));
    }
    if conf != *file
        && conf.home().is_none()
        && let Err(error) = conf.save_nodes()
    {
        complain(&format!(
            "warning: cannot write the new members into {}: {error}. Start the node with its directory",
            conf.path.display()
        ));
    }
    Ok(text + &next_steps(&acceptor, log_id))
}

/// `damage` says why the journal is only the beginning of a log.
fn plan<M: Medium>(
    args: &RecoverArgs,
    acceptor: &StoppedAcceptor<'_>,
    (memory, journal): (&Memory, &mut Journal<M>),
    damage: Option<String>,
) -> Result<RecoveryPlan, CommandError> {
    let (paths, states) = acceptor.states(&args.state)?;
    let planned = Recovery::plan(memory, journal);
    // The lost records may have begun the log that an earlier recovery has prepared.
    let is_repeated = damage.is_none() && matches!(planned, Err(NoRecovery::Done { .. }));
    let survey = match planned {
        Ok(recovery) => Survey::of_plan(recovery, memory, journal),
        Err(NoRecovery::Done { log_id, .. }) => {
            Survey::of_plan(Recovery::of_log(log_id, memory, journal), memory, journal)
        }
        Err(nothing) => Survey::of_states(&states, memory, journal)
            .filter(|_| args.from == Some(RecoverySource::State))
            .ok_or(RecoverError::Nothing(nothing)),
    };
    let mut survey = survey.map_err(|error| acceptor.explain(error))?;
    let (file, id, list) = (acceptor.conf, acceptor.id, survey.recovery.members.as_ref());
    let remembered = list.map_or_else(|| founders(file), |list| list.nodes.clone());
    let (conf, mut objection) = match list {
        _ if args.alone => (alone(file, id, None)?, None),
        _ if args.accept_members => (file.clone(), None),
        Some(list) if file.is_from(&acceptor.data) || is_repeated => {
            (with_voters(file, Some(id), list), None)
        }
        _ => (file.clone(), other_members(&remembered, &file.nodes())),
    };
    let start = match args.from {
        Some(RecoverySource::Log) => None,
        Some(RecoverySource::State) if states.is_empty() => {
            let sentence = format!(
                "{}: there is no intact snapshot; name its directory with --state",
                acceptor.data.display()
            );
            return Err(CommandError::configuration(sentence));
        }
        Some(RecoverySource::State) => survey.detached_state(&states),
        None => survey.only_start(&states),
    };
    let (remains, ballot) = (&survey.recovery.remains, survey.recovery.doubtful_ballot);
    let mut report = start.map_or_else(
        || describe_log(id, remains) + &describe_ballot(ballot),
        |state| describe_start(id, remains, state),
    );
    report.insert_str(0, &damage.unwrap_or_default());
    start.into_iter().for_each(|state| survey.begin_at(state, acceptor.batch_room()));
    if args.from == Some(RecoverySource::State) && !survey.continues_any(&states) && !survey.has_moved() {
        return Err(acceptor.refuse_states(survey.recovery.remains.log));
    }
    report += &format!("{}nodes     {}\n", describe_states(&survey, &paths, &states), names(&conf.nodes()));
    report.extend(survey.has_moved().then_some(MOVED));
    report.extend(is_superseded(acceptor, &survey).then_some(SUPERSEDED));
    if let Some(state) = survey.detached_state(&states).filter(|_| args.from.is_none()) {
        // An empty peer rebuilds the state from a whole log, and hands it on.
        let has_help = conf.acceptor_ids.len() > 1 && survey.log.as_ref().is_some_and(|log| log.is_whole());
        match survey.stranded_state(&states) {
            Some(_) if !has_help && objection.is_none() => {
                objection = Some(describe_choice(state) + ".\nChoose one of the two")
            }
            _ if args.yes => {}
            _ => report += &format!("\nThe recovery keeps the log, but {}.\n", describe_choice(state)),
        }
    }
    let has_other_nodes = (args.alone || args.accept_members) && names(&remembered) != names(&conf.nodes());
    let is_done = is_repeated && start.is_none() && !has_other_nodes;
    // With the same nodes, a majority without a leader outvotes the recovered one, and comes to no harm.
    let endangered = (has_other_nodes && remembered.len() > 1).then_some(survey.recovery.remains.log);
    if !is_done
        && (args.yes || has_other_nodes)
        && let Some(reason) = running_cluster(acceptor, endangered)
    {
        if args.yes || args.alone {
            return Err(format!("nothing was recovered, because {reason}").into());
        }
        objection = Some(reason);
    }
    // Without a list only the directory knows where the nodes were, because the operator may have edited the file.
    let described = Conf::load(&acceptor.data).ok().filter(|_| survey.recovery.members.is_none());
    let former = described.map_or(remembered, |described| founders(&described));
    Ok(RecoveryPlan { survey, conf, former, report, objection, is_done })
}

fn is_superseded(acceptor: &StoppedAcceptor<'_>, survey: &Survey) -> bool {
    recoveries::check_current(&acceptor.directory, survey.recovery.remains.log).is_err()
}

/// Listens to the cluster, and says so if one of its nodes leads, or if a majority still runs the `endangered` log.
/// A recovery must also work without a network or a key, so a failure to listen is no objection.
/// But a key that only this run cannot use is one, because the recovered node would then reach the others.
fn running_cluster(acceptor: &StoppedAcceptor<'_>, endangered: Option<u32>) -> Option<String> {
    if let Some(Err(error)) =
        acceptor.conf.key_file().filter(|key| key.exists()).map(|key| wire::Keys::load(&key))
    {
        return Some(format!("this command cannot check whether other nodes still run.\n{error}"));
    }
    let listen = || -> Result<_, String> {
        let mut listener = StatusListener::open(acceptor.conf)?;
        let half = listener.cluster.warm_up().min(LISTENING_MAX) / 2;
        listener.listen_for(half)?;
        if listener.cluster.packets > 0 {
            listener.listen_for(half)?;
        }
        Ok(listener)
    };
    let tell =
        |error: &String| log::info!(target: "paxos", "cannot check whether other nodes still run: {error}");
    let listener = listen().inspect_err(tell).ok()?;
    let (cluster, now) = (&listener.cluster, listener.now());
    let (id, path) = (acceptor.id, quoted(acceptor.conf.path.display()));
    if let Some((log, voters)) = endangered.and_then(|log| Some((log, cluster.intact_majority(log, now)?))) {
        return Some(format!(
            "a majority of the nodes ({}) still runs log {log:08x}.\n\
             A recovery would end those nodes, and could lose values that they have acknowledged.\n\
             Start node {id} as usual instead, and follow the advice of `paxos status {path}`.\n\
             If you do want to give up their log, stop them first",
            list(&voters),
        ));
    }
    let leader = cluster.leader(now)?;
    Some(format!(
        "node {} at {} leads log {:08x} of this cluster.\n\
         A recovery would begin a second order beside that one. Recover only one node of a cluster.\n\
         If that node was recovered, move this directory aside, and add this host with `paxos member add`.\n\
         Otherwise start node {id} as usual. If you do want to give up that log, stop its nodes first",
        leader.sender.id,
        cluster.place(leader),
        leader.last.log
    ))
}

fn describe_done(id: u16, survey: &Survey) -> String {
    let until = grouped(survey.recovery.remains.until);
    format!(
        "Acceptor {id} is recovered already, and holds the order up to instance {until}. Nothing was changed.\n\n"
    )
}

/// The ids of the first nodes are part of a cluster's id. If the operator has deleted lost nodes from the file,
/// the disk tells the founders. A directory without a description has only the id, which the usual numberings
/// are tried against.
fn with_identity(acceptor: &StoppedAcceptor<'_>) -> Conf {
    let (conf, owner) = (acceptor.conf, Segments::of(&acceptor.directory).owner());
    let described = Conf::load(&acceptor.data).ok().map(|described| described.founder_ids().to_vec());
    let usual = (0..=ACCEPTORS_MAX as u16).flat_map(|last| [0, 1].map(|first| Vec::from_iter(first..=last)));
    let candidates = described.into_iter().chain(usual).map(|founders| {
        let mut candidate = conf.with_members(&MemberList { nodes: conf.nodes(), ..MemberList::default() });
        (candidate.founders, candidate.groups) = (founders, conf.groups.clone());
        candidate
    });
    let is_owner = |conf: &Conf| owner.is_some_and(|owner| owner.cluster == conf.layout().cluster);
    [conf.clone()].into_iter().chain(candidates).find(is_owner).unwrap_or_else(|| conf.clone())
}

/// The first nodes of a cluster, with the addresses that the file has for them.
fn founders(conf: &Conf) -> Vec<ListedNode> {
    let mut first = conf.clone();
    first.acceptor_ids = conf.founder_ids().to_vec();
    first.nodes()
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

/// Says so if the file lists other nodes than the log. An outdated file would bring removed nodes back.
fn other_members(remembered: &[ListedNode], listed: &[ListedNode]) -> Option<String> {
    let (remembered, listed) = (names(remembered), names(listed));
    (remembered != listed).then(|| {
        format!(
            "the acceptor remembers other members than this file lists.\n\
             acceptor  {remembered}\n\
             file      {listed}\n\
             The recovered cluster has the nodes of the file. If that is outdated, name the node's directory instead.\n\
             If you want these nodes, --yes also needs --accept-members"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::protocol::members::founder;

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
