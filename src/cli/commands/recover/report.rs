//! What `paxos recover` tells the operator about the log and the states.

use paxos_admin::procedures::recover::{SavedState, Survey};
use paxos_core::protocol::safety::lineage::Place;
use paxos_core::protocol::safety::memory::Remains;
use paxos_engine::text::{counted, grouped};
use std::fmt::Write as _;
use wire::Ballot;

pub const SUPERSEDED: &str = "\nWarning: a recovery on another node has superseded this log, so it lacks all that was \
    ordered since. If this node meets that cluster, this node ends. Use it only to read the former values.\n";

pub const MOVED: &str = "\nThe order has moved from this log to another cluster. This log holds only the values before the move,\n\
    and sends clients on. To recover the order itself, use the configuration file of that cluster.\n";

pub const DAMAGED: &str = "nothing was changed, because the log is damaged. If a majority still has the log, start \
    this node, which then rejoins and loses nothing. If not, prefer another node or a backup that has more. \
    Otherwise choose:\n\
    --from log    keeps the intact beginning of the log.\n\
    --from state  keeps the newest intact snapshot of a replica, and drops the log";

/// What is kept, what is doubtful and what is lost.
pub fn describe_log(id: u16, remains: &Remains) -> String {
    let Remains { log, decided_until, until, ref missing, .. } = *remains;
    let doubtful = until - decided_until - missing.iter().filter(|at| **at >= decided_until).count() as u64;
    let instances = |count| counted(count, "instance", "instances");
    let mut text = format!(
        "Acceptor {id} holds log {log:08x} up to instance {}.\n\
         kept      {} that it knows to be decided\n\
         doubtful  {} that it accepted; from now on each counts as decided, whether it was or not\n\
         lost      {} in between",
        grouped(until),
        instances(decided_until),
        instances(doubtful),
        instances(missing.len() as u64),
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

/// A leader that was cut off holds many doubtful instances of an old ballot, which nobody has acknowledged.
pub fn describe_ballot(newest: Option<Ballot>) -> String {
    let line =
        |ballot: Ballot| format!("ballot    {} is the newest of a doubtful instance\n", ballot.round());
    newest.map(line).unwrap_or_default()
}

/// What is kept and what is lost if the new log begins at this state.
pub fn describe_start(id: u16, remains: &Remains, state: SavedState) -> String {
    let held = match remains.until {
        0 => format!("nothing usable of log {:08x}", remains.log),
        until => format!("log {:08x} up to instance {}", remains.log, grouped(until)),
    };
    format!(
        "Acceptor {id} holds {held}, and that does not continue the saved state.\n\
         kept      the state up to position {}, where the new log begins\n\
         dropped   the acceptor's log. If learners or other services need it, copy the directory first.\n\
         lost      every command after that state. Clients may have been told that such commands are decided.\n",
        state.last
    )
}

/// One line for each snapshot.
pub fn describe_states(survey: &Survey, paths: &[String], states: &[SavedState]) -> String {
    let line = |(path, state): (&String, &SavedState)| {
        let verdict = match survey.place(state.last)? {
            Place::Here(_) => "fits",
            Place::Trimmed | Place::Earlier => "is older than the kept log",
            Place::Future | Place::Lost { .. } => "is ahead of what is known to be decided",
            Place::Foreign => "belongs to another order",
        };
        Some(format!("state     {path}, up to position {}, {verdict}\n", state.last))
    };
    paths.iter().zip(states).filter_map(line).collect()
}

/// The two ways forward with a state that the log does not continue.
pub fn describe_choice(state: SavedState) -> String {
    format!(
        "the log does not continue the state up to position {}.\n\
         --from state  keeps that state, and drops the log, which learners and other services may need.\n\
         --from log    keeps the log. The replica then needs a snapshot that fits, or a peer's state. If the log\n\
         \x20             was never trimmed, it can also start again with its folder moved aside",
        state.last
    )
}
