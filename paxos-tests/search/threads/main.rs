//! Runs the path of a call under random thread schedules, with shuttle.
//!
//! The library's own hub, worker and applier queue, submit, apply, answer and withdraw calls, and hand the
//! reactor from thread to thread. A lost wake-up shows as a deadlock, and shuttle prints the schedule that replays it.

extern crate self as paxos_engine;

/// Shuttle runs all its threads in one of the system. This gives each its own copy of the library's thread-locals.
macro_rules! thread_local {
    ($(#[$doc:meta])* static $name:ident: $kind:ty = $value:expr $(;)?) => {
        shuttle::thread_local!(static $name: $kind = $value);
    };
}

#[allow(dead_code)] // The library's files need more than the scenarios use.
mod engine;
#[allow(dead_code, unused_imports)]
mod library;
mod scenarios;
mod service;
mod stand_ins;
mod sync;

use embed::CallError;
use engine::{clock, poller, reactor, signals, status};
use library::embed;
use log as logging;
use scenarios::{HELPED_WAKERS, Outcome, STRAY_WAKERS, Scenario};
use service::{Kind, Service};
use shuttle::scheduler::RandomScheduler;
use std::time::Duration;

const ALL: &[Kind] = &[Kind::Plain, Kind::Nonblocking, Kind::Callbacks, Kind::Database];

const SCENARIOS: [(&str, Scenario, &[Kind]); 9] = [
    ("a loop gets company", scenarios::a_loop_gets_company, ALL),
    ("a pipeline and a batch overlap", scenarios::a_pipeline_and_a_batch_overlap, ALL),
    ("a loop ends with a call that nobody waits for", scenarios::a_loop_ends_without_waiting, ALL),
    ("callers leave, and the replica ends", scenarios::callers_leave_and_the_replica_ends, ALL),
    ("a waker calls again", scenarios::a_waker_calls_again, ALL),
    ("reads meet calls", scenarios::reads_meet_calls, ALL),
    (
        "a reply passes a slow command",
        scenarios::a_reply_passes_a_slow_command,
        &[Kind::Plain, Kind::Callbacks],
    ),
    ("a late reply passes a slow command", scenarios::a_late_reply_passes_a_slow_command, &[Kind::Plain]),
    ("tasks wake each other", scenarios::tasks_wake_each_other, ALL),
];

fn main() {
    let mut arguments = std::env::args().skip(1);
    let schedules = arguments.next().and_then(|count| count.parse().ok()).expect("run.sh passes a number");
    let filter = arguments.next().unwrap_or_default();
    let mut config = shuttle::Config::new();
    (config.stack_size, config.silence_warnings) = (4 << 20, true);
    for (name, scenario, kinds) in SCENARIOS {
        for &kind in kinds.iter().filter(|kind| format!("{name}, {kind:?}").contains(&filter)) {
            println!("{name}, {kind:?}: {schedules} schedules each without and with group commit");
            // The alarm of a group commit causes turns, which could hide a lost wake-up.
            for has_group_commit in [false, true] {
                shuttle::Runner::new(RandomScheduler::new_from_seed(1, schedules), config.clone())
                    .run(move || check(scenario, &Service::start(kind, has_group_commit)));
            }
        }
    }
    // Without `has_callbacks`, each of these would be a callback of C that races with the replica's thread.
    println!("{} wakers of a plain state machine have run beside its slow command", STRAY_WAKERS.get());
    assert!(STRAY_WAKERS.get() > 0 || !filter.is_empty(), "no schedule reaches the race between callbacks");
    println!("{} tasks were woken by another task", HELPED_WAKERS.get());
    assert!(HELPED_WAKERS.get() > 0 || !filter.is_empty(), "no schedule lets a task wake another");
}

/// Each submitted command belongs to exactly one caller, who has its reply or its ticket.
fn check(scenario: Scenario, service: &std::sync::Arc<Service>) {
    let mut outcomes = scenarios::calls(service, 1, Duration::MAX); // A new replica holds its first reply back.
    outcomes.extend(scenario(service));
    let submitted = service.stop();
    let number = |outcome: &Outcome| match outcome {
        Ok(reply) => Some(scenarios::number(reply)),
        Err(CallError::OutcomeUnknown { ticket, .. }) => Some(ticket.number()),
        Err(_) => None,
    };
    let mut numbers: Vec<_> = outcomes.iter().filter_map(number).collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(1..=submitted), "{submitted} commands were submitted: {outcomes:?}");
}
