//! `paxos status`: the failure tolerance, the nodes, the other processes, and the findings.

use super::columns::{TableColumn, fit, number, words};
use super::nodes::node_lines;
use crate::finding::{self, Finding};
use anstyle::{AnsiColor, Style};
use paxos_admin::health::cluster::{ClusterView, ListedProcess};
use paxos_admin::health::process::{ObservedProcess, ObservedReplica};
use paxos_core::protocol::Nanos;
use paxos_core::text::{abridged, bytes, counted, grouped, list, micros, rate, span, wrap};
use std::fmt::{self, Write};
use std::time::Duration;
use wire::Role;
use wire::status::state;

const COLUMNS: [TableColumn; 22] = [
    words("PROCESS", 9),
    words("HOST", 9),
    number("PORT", 2),
    words("VERSION", 1),
    number("KEY", 1),
    number("UP", 6),
    words("STATE", 9),
    words("BALLOT", 5),
    number("DECIDED", 9),
    number("PER S", 9),
    number("LAG", 9),
    number("IN FLIGHT", 3),
    number("DROPS", 8),
    number("REPEATS", 1),
    number("SYNC P99", 4),
    number("KEEPS", 7),
    number("BOUND", 0),
    number("APPLIED", 4),
    number("SAVED", 4),
    number("MEMORY", 7),
    words("SERVICE", 6),
    number("TIME AHEAD", 6),
];

/// Which processes get a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rows {
    /// Like `Overview`, but the roles of a node share one row.
    Nodes,
    /// Of a role with more than [`ROWS_MAX`] processes only replicas, and those that need attention.
    #[default]
    Overview,
    All,
}

const ROWS_MAX: usize = 20;

const BAD: Style = AnsiColor::Red.on_default();

/// Writes a line about the cluster, a row for each process, and the findings. Lines break at
/// `width`.
pub fn write(
    to: &mut impl Write,
    (width, rows): (Option<usize>, Rows),
    cluster: &ClusterView,
    findings: &[Finding],
    now: Nanos,
) -> fmt::Result {
    let style = if finding::problems(findings) == 0 { AnsiColor::Green.on_default() } else { BAD }.bold();
    writeln!(to, "{style}{}{style:#}", wrap(&cluster.summary(now), width, 4))?;
    writeln!(to, "{}", wrap(&headline(cluster, now), width, 4))?;
    if cluster.processes().next().is_some() {
        let (mut processes, omitted) = listed(cluster, rows, now);
        if rows == Rows::Nodes {
            let mut nodes = cluster.nodes(now);
            nodes.retain(|node| cluster.is_node(node.id));
            write_rows(to, &node_lines(&nodes, width, now), |at| !nodes[at].is_healthy())?;
            processes.retain(|one| {
                !one.observed.map_or(cluster.is_node(one.id), |one| cluster.is_part_of_node(one))
            });
        }
        let lines = process_lines(cluster, &processes, width, now);
        write_rows(to, &lines, |at| needs_attention(cluster, &processes[at], now))?;
        if let Some(omitted) = omitted {
            writeln!(to, "and {omitted}, which --all lists")?;
        }
    }
    writeln!(to)?;
    if findings.is_empty() {
        return writeln!(to, "{}", wrap(&all_well(cluster), width, 4));
    }
    match rows {
        Rows::Nodes | Rows::Overview => finding::write(to, &finding::abridge(findings), width),
        Rows::All => finding::write(to, findings, width),
    }
}

/// Writes a table unless it has only its titles.
fn write_rows(to: &mut impl Write, lines: &[String], is_faulty: impl Fn(usize) -> bool) -> fmt::Result {
    let Some((titles, rows)) = lines.split_first().filter(|(_, rows)| !rows.is_empty()) else {
        return Ok(());
    };
    writeln!(to, "\n{titles}")?;
    for (at, row) in rows.iter().enumerate() {
        let style = if is_faulty(at) { BAD } else { Style::new() };
        writeln!(to, "{style}{row}{style:#}")?;
    }
    Ok(())
}

/// The processes that get a row, and what is left out: `990 more clients and 12 more learners`.
pub fn listed(cluster: &ClusterView, rows: Rows, now: Nanos) -> (Vec<ListedProcess<'_>>, Option<String>) {
    let (mut processes, mut omitted) = (cluster.list(), Vec::new());
    for role in [Role::Client, Role::Learner] {
        let all = processes.iter().filter(|process| process.role == role).count();
        if rows == Rows::All || all <= ROWS_MAX {
            continue;
        }
        let (mut shown, mut faulty) = (0, 0);
        processes.retain(|process| {
            if process.role != role {
                return true;
            }
            let is_faulty = needs_attention(cluster, process, now);
            faulty += usize::from(is_faulty);
            let is_shown =
                is_faulty && faulty <= ROWS_MAX || process.observed.is_some_and(|one| one.replica.is_some());
            shown += usize::from(is_shown);
            is_shown
        });
        if shown < all {
            omitted.push(counted((all - shown) as u64, &format!("more {role}"), &format!("more {role}s")));
        }
    }
    (processes, (!omitted.is_empty()).then(|| list(&omitted)))
}

/// `cluster 1234abcd of paxos.conf: 3 acceptors, …`
fn headline(cluster: &ClusterView, now: Nanos) -> String {
    let count = |role| cluster.live(role, now).count() as u64;
    let passive = match cluster.live(Role::Learner, now).filter(|one| one.is(state::PASSIVE)).count() {
        0 => String::new(),
        passive => format!(" ({} passive)", grouped(passive as u64)),
    };
    let roles = [
        counted(count(Role::Acceptor), "acceptor", "acceptors")
            + &format!(" of {}", cluster.conf.acceptors.len()),
        counted(count(Role::Proposer), "proposer", "proposers"),
        counted(count(Role::Learner), "learner", "learners") + &passive,
        counted(count(Role::Client), "client", "clients"),
    ];
    let leader = match cluster.leader(now) {
        Some(leader) => format!("{} leads", leader.sender),
        None => "nobody leads".into(),
    };
    let (nodes, others): (Vec<_>, Vec<_>) =
        cluster.below_level(wire::level::HIGHEST, now).partition(|one| cluster.is_part_of_node(one));
    let nodes = nodes.iter().filter(|one| one.sender.role == Role::Acceptor);
    let older: Vec<String> = nodes
        .map(|one| format!("node {}", one.sender.id))
        .chain(others.iter().map(|one| one.sender.to_string()))
        .collect();
    let level = match cluster.level(now) {
        Some(level) if level < wire::level::HIGHEST && !older.is_empty() => {
            format!("; level {level}, held back by {}", abridged(&older))
        }
        Some(level) if let Some(at) = cluster.rises_at(now) => format!("; level {level} until {at}"),
        Some(level) => format!("; level {level}"),
        None => String::new(),
    };
    format!(
        "cluster {:08x} {} {}: {}; {leader}; {} instances/s, {} values/s{level}",
        cluster.conf.id,
        if cluster.has_followed { "after that of" } else { "of" },
        cluster.conf.path,
        list(&roles),
        rate(cluster.rate(now)),
        rate(cluster.values(now))
    )
}

/// What to say when there are no findings.
fn all_well(cluster: &ClusterView) -> String {
    match cluster.compared() {
        Some((until, count)) => format!(
            "all is well; {} agree below instance {}",
            counted(count as u64, "process", "processes"),
            grouped(until)
        ),
        None => "all is well; no two learners or proposers could be compared yet".into(),
    }
}

/// What a process is doing, in a word or two.
fn activity(cluster: &ClusterView, process: &ObservedProcess, now: Nanos) -> String {
    let replica = || cluster.replica_state(process.sender.id, Some(process), now);
    if process.sender.role == Role::Learner && cluster.halted(process.sender.id).is_some() {
        return replica().into();
    }
    if process.has_ended() {
        return "ended".into();
    }
    if process.is_silent(now) {
        return format!("silent {}", span(process.silence(now)));
    }
    let word = match process.sender.role {
        _ if cluster.deafness(process, now).is_some() => "deaf",
        Role::Proposer if process.is(state::LEADING) => "leads",
        Role::Proposer if process.is(state::PREPARING) => "prepares",
        Role::Proposer if process.is(state::UNFIT) => "unfit",
        Role::Proposer if !process.is(state::READY) => "catches up",
        Role::Proposer => "follows",
        Role::Acceptor if process.is(state::DISPUTED) => "disputed",
        Role::Acceptor if !process.is(state::MEMBER) => "no memory",
        Role::Acceptor if process.is(state::FULL) => "full",
        Role::Acceptor if process.is(state::BLIND) => "blind",
        Role::Acceptor if process.is(state::DURABLE) => "votes, disk",
        Role::Acceptor => "votes",
        Role::Learner if process.is_stuck() => "stuck",
        Role::Learner if process.is(state::PASSIVE) => "passive",
        Role::Learner if process.replica.is_some() => replica(),
        Role::Learner => "delivers",
        Role::Client if process.is_stuck() => "waits",
        Role::Client => "submits",
        Role::Observer => "observes",
    };
    word.into()
}

fn refuses_transfers(cluster: &ClusterView, replica: u16) -> bool {
    cluster.pulse(replica).is_some_and(|pulse| pulse.health.refuses_transfers == 1)
}

/// Whether somebody should look at a process now.
pub fn needs_attention(cluster: &ClusterView, listed: &ListedProcess<'_>, now: Nanos) -> bool {
    let Some(process) = listed.observed else { return true };
    process.is_silent(now)
        || listed.role == Role::Learner
            && (cluster.halted(listed.id).is_some() || refuses_transfers(cluster, listed.id))
        || cluster.deafness(process, now).is_some()
        || process
            .replica
            .as_ref()
            .is_some_and(|replica| replica.differs() || replica.snapshot_error.is_some())
        || match process.sender.role {
            Role::Acceptor => !process.is(state::MEMBER) || process.is(state::FULL),
            Role::Learner | Role::Client => process.is_stuck(),
            Role::Proposer | Role::Observer => false,
        }
}

/// The cells of a process in the order of [`COLUMNS`]; `-` where it has nothing to show.
fn cells(cluster: &ClusterView, listed: &ListedProcess<'_>, now: Nanos) -> [String; COLUMNS.len()] {
    let none = || "-".to_string();
    let name = format!("{}{}", listed.role.letter(), listed.id);
    let Some(process) = listed.observed else {
        let mut cells = std::array::from_fn(|_| none());
        (cells[0], cells[6]) = (
            name,
            cluster
                .halted(listed.id)
                .filter(|_| listed.role == Role::Learner)
                .map_or("missing".into(), |condition| condition.to_string()),
        );
        return cells;
    };
    let status = &process.last.status;
    let is_client = process.sender.role == Role::Client;
    let has_in_flight = is_client || process.is(state::LEADING);
    let ballot = status.ballot.get();
    let service = process.replica.as_ref().and_then(|replica| replica.service);
    let [applied, saved] = process.replica.as_ref().map(ObservedReplica::positions).unwrap_or_default();
    [
        name,
        cluster.host(process.address.ip()),
        process.address.port().to_string(),
        process.version(),
        key_cell(process).unwrap_or_else(none),
        span(Duration::from_millis(status.up_ms.get())),
        activity(cluster, process, now),
        if ballot.is_zero() { none() } else { ballot.to_string() },
        grouped(status.decided_until.get()),
        process.rates().map_or_else(none, |rates| rate(rates.decided)),
        if is_client { none() } else { grouped(process.lag()) },
        if has_in_flight { grouped(status.in_flight.get().into()) } else { none() },
        grouped(status.drops.get().into()),
        grouped(status.repeats.get()),
        if status.sync_p99_us.get() > 0 { micros(status.sync_p99_us.get()) } else { none() },
        match process.sender.role {
            Role::Acceptor => {
                let time = span(Duration::from_millis(status.kept_ms.get()));
                format!("{} of {time}", bytes(status.kept_bytes.get()))
            }
            _ => none(),
        },
        if process.sender.role == Role::Acceptor { bound_cell(status) } else { none() },
        applied.unwrap_or_else(none),
        saved.unwrap_or_else(none),
        bytes(status.memory.get()),
        service.and_then(service_cell).unwrap_or_else(none),
        service
            .map(|report| report.clock_offset_ns.get())
            .filter(|ahead| *ahead > 0)
            .map_or_else(none, |ahead| span(Duration::from_nanos(ahead))),
    ]
}

pub(super) fn key_cell(process: &ObservedProcess) -> Option<String> {
    let ids = process.key_ids().or(process.last.key.map(|id| vec![id]))?;
    Some(ids.iter().map(u8::to_string).collect::<Vec<_>>().join(","))
}

/// Such as `orders v1 of 2` during a deploy. An unnamed service without versions has nothing to show.
pub(super) fn service_cell(report: wire::ServiceReport) -> Option<String> {
    let (name, active, highest) = (report.service, report.active.get(), report.highest.get());
    let version = match highest {
        ..=1 => String::new(),
        _ if highest == active => format!("v{active}"),
        _ => format!("v{active} of {highest}"),
    };
    Some(format!("{name} {version}").trim().to_owned()).filter(|cell| !cell.is_empty())
}

/// The processes as lines of a table, the titles first. A narrow one leaves out columns.
pub fn process_lines(
    cluster: &ClusterView,
    processes: &[ListedProcess<'_>],
    width: Option<usize>,
    now: Nanos,
) -> Vec<String> {
    let rows: Vec<_> = processes.iter().map(|process| cells(cluster, process, now)).collect();
    fit(&COLUMNS, &rows, width)
}

/// The size beyond which an acceptor trims its log.
pub(super) fn bound_cell(status: &wire::ProcessStatus) -> String {
    match status.keep.get() {
        u64::MAX => "all".into(),
        keep => bytes(keep),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_admin::health::scene::{S, Scene};

    fn told(scene: &Scene) -> String {
        told_within(scene, None)
    }

    fn told_within(scene: &Scene, width: Option<usize>) -> String {
        let mut text = String::new();
        write(&mut text, (width, Rows::Overview), &scene.cluster, &scene.findings(), scene.now)
            .expect("writing to a String cannot fail");
        anstream::adapter::strip_str(&text).to_string()
    }

    #[test]
    fn a_healthy_cluster_is_a_table_and_a_sentence() {
        let mut scene = Scene::healthy();
        let acceptor = scene.key(Role::Acceptor, 1);
        scene.change(acceptor, |status| {
            status.state = (state::MEMBER | state::DURABLE).into();
            status.free = (1 << 50).into();
            status.sync_p99_us = 1234.into();
            status.keep = (20 << 30).into();
            (status.kept_bytes, status.kept_ms) = ((1 << 30).into(), 7_200_000.into());
        });
        scene.pass(60 * S);
        let text = told(&scene);
        assert!(text.starts_with("working, 1 more server may fail\n"), "{text}");
        let lines: Vec<&str> = text.lines().skip(1).collect();
        assert!(
            lines[0].starts_with(
                "cluster 000000c1 of paxos.conf: 3 acceptors of 3, 2 proposers, 2 learners and 1 client; P1 leads"
            ),
            "{text}"
        );
        assert!(lines[2].starts_with("PROCESS  HOST"), "{text}");
        let row = lines.iter().find(|line| line.starts_with("A1")).expect("it is there");
        let cells: Vec<&str> = row.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        assert_eq!(
            cells,
            [
                "A1",
                "10.0.0.1",
                "4000",
                "0.1.0",
                "1 min",
                "votes, disk",
                "1.P1",
                "1,000",
                "0",
                "0",
                "-",
                "0",
                "0",
                "1.2 ms",
                "1.0 GiB of 2 h 0 min",
                "20.0 GiB",
                "28.6 MiB"
            ]
        );
        assert_eq!(*lines.last().expect("some"), "all is well; 4 processes agree below instance 1,000");
        let ends: Vec<usize> = lines[2..11].iter().map(|line| line.chars().count()).collect();
        assert!(ends.iter().all(|end| *end == ends[0]), "all rows end at the same column:\n{text}");
    }

    #[test]
    fn passive_learners_are_marked_and_counted() {
        let mut scene = Scene::healthy();
        let learner = scene.key(Role::Learner, 2);
        scene.change(learner, |status| status.state = state::PASSIVE.into());
        scene.pass(2 * S);
        let text = told(&scene);
        let marked: Vec<&str> = text.lines().filter(|line| line.contains("  passive")).collect();
        assert!(matches!(marked[..], [row] if row.starts_with("L2")), "{text}");
        assert!(text.contains("2 learners (1 passive)"), "{text}");
    }

    #[test]
    fn what_is_wrong_stands_below_with_what_to_do() {
        let mut scene = Scene::healthy();
        let key = scene.key(Role::Acceptor, 3);
        scene.silence(key);
        scene.pass(5 * S);
        let text = told(&scene);
        assert!(text.contains("A3") && text.contains("silent 5 s"), "{text}");
        let expected = "\nproblem acceptor-missing: acceptor 3 at 10.0.0.1:4000 has been silent for 5 s; no other acceptor may fail now\n    → restart it";
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn a_terminal_of_80_columns_has_room_for_all() {
        let mut scene = Scene::healthy();
        let acceptor = scene.key(Role::Acceptor, 3);
        scene.silence(acceptor);
        scene.pass(5 * S);
        let text = told_within(&scene, Some(80));
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        for word in ["PROCESS", "HOST", "STATE", "DECIDED", "LAG", "silent 5 s", "    → restart it"] {
            assert!(text.contains(word), "{word}:\n{text}");
        }
        assert!(!text.contains("VERSION"), "{text}");
        assert!(told_within(&scene, Some(200)).contains("VERSION"), "it is there where there is room");
        assert!(told_within(&scene, Some(1)).contains("PROCESS"), "no width makes it fail");
    }

    #[test]
    fn an_acceptor_that_was_never_heard_has_a_row() {
        let mut scene = Scene::empty();
        scene.join((Role::Acceptor, 2, 12), |_| {});
        let text = told(&scene);
        let rows: Vec<&str> = text.lines().filter(|line| line.contains("  missing")).collect();
        assert!(
            matches!(rows[..], [first, third] if first.starts_with("A1") && third.starts_with("A3")),
            "{text}"
        );
    }

    #[test]
    fn the_same_advice_is_given_once() {
        let mut scene = Scene::healthy();
        for id in [1, 2] {
            let learner = scene.key(Role::Learner, id);
            scene.silence(learner);
        }
        scene.pass(5 * S);
        let text = told(&scene);
        assert_eq!(text.matches("problem silent").count(), 2, "{text}");
        assert_eq!(text.matches("restart it if it has ended").count(), 1, "{text}");
    }

    #[test]
    fn without_a_process_there_is_no_table() {
        let text = told(&Scene::empty());
        assert!(!text.contains("PROCESS") && text.contains("problem nobody"), "{text}");
    }
}
