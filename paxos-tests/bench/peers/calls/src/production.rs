//! The parts `production` and `stalls`. Their clusters last for all rounds, because warming up takes long.

use crate::Options;
use crate::cluster::{Cluster, Fault, System};
use crate::samples::{Series, number};
use crate::tables::{Goal, Table, name};
use anyhow::Result;
use member::Shape;
use member::callers::{Outcome, Style};
use std::time::Duration;

/// The callers, their number, the bytes of a value, and the least ratio to OmniPaxos with real and with
/// simulated disks.
const LOADS: [(Style, usize, usize, [Option<f64>; 2]); 6] = [
    (Style::Tasks, 1, 64, [None, None]),
    (Style::Threads, 32, 64, [Some(1.0), Some(1.5)]),
    (Style::Tasks, 256, 64, [Some(1.0), Some(1.7)]),
    (Style::Tasks, 256, 1024, [Some(0.95), Some(1.3)]),
    (Style::Tasks, 4096, 1024, [Some(1.0), Some(1.1)]),
    (Style::Rate, 10_000, 1024, [None, None]),
];

pub fn compare(options: &Options) -> Result<()> {
    let (ours, our_cold) = start(options, System::Keyed, 3)?;
    let (theirs, their_cold) = start(options, System::Omnipaxos, 3)?;
    let mut both = [ours, theirs];
    let is_simulated = options.site.disk.is_some();
    let mut table = Table::new(
        "production (misses in bold)",
        ["ours", "OmniPaxos", "ratio"].map(String::from).into_iter(),
    );
    let Shape { in_flight, size, time } = options.warm_up();
    let cold = [our_cold, their_cold, our_cold / their_cold].map(|figure| Some(number(figure)));
    table.row(&format!("{in_flight} tasks, {size} B: calls/s in the first {time:?}, once"), cold.into_iter());
    for (style, in_flight, size, goals) in LOADS.into_iter().filter(|load| options.sizes.contains(&load.2)) {
        // A run with large values must include a change of segments.
        let least = if size > 64 { options.long_time() } else { Duration::ZERO };
        let shape = Shape { in_flight, size, time: least.max(2 * options.time()) };
        let mut outcomes = [Vec::new(), Vec::new()];
        for at in (0..options.rounds).flat_map(|round| [round % 2, 1 - round % 2]) {
            outcomes[at].push(both[at].explain(|cluster| cluster.drive(style, shape))?);
        }
        let mut row = |label: String, goal: Option<Goal>, figure: fn(&Outcome) -> f64| {
            let [ours, theirs] = outcomes.each_ref().map(|all| all.iter().map(figure).collect::<Series>());
            let cells = [ours.to_string(), theirs.to_string(), Goal::cell(goal, &ours.over(&theirs))];
            table.row(&Goal::label(goal, &label), cells.map(Some).into_iter());
        };
        if style == Style::Rate {
            row(format!("{in_flight} calls/s, {size} B: p50, µs"), None, |outcome| outcome.p50_us);
            row("the same: p99.9, µs".into(), Some(Goal::AtMost(1.5)), |outcome| outcome.p999_us);
        } else {
            let goal = goals[usize::from(is_simulated)].map(Goal::AtLeast);
            row(format!("{in_flight} {}, {size} B: calls/s", name(style)), goal, |outcome| {
                outcome.per_second
            });
        }
    }
    let lone = Shape { in_flight: 1, size: 64, time: options.time() };
    let ratio =
        |ours: &mut Cluster| Ok(ours.read(lone.time)?.p50_us / ours.drive(Style::Threads, lone)?.p50_us);
    let ratios = (0..options.rounds).map(|_| both[0].explain(ratio)).collect::<Result<Series>>()?;
    let goal = is_simulated.then_some(Goal::AtMost(0.33));
    let cells = [Some(Goal::cell(goal, &ratios)), None, None];
    table.row(&Goal::label(goal, "a lone read's p50 / a lone command's"), cells.into_iter());
    Ok(())
}

/// Each round strikes another follower. The load is heavy enough for relays.
pub fn stalls(options: &Options) -> Result<()> {
    let (faults, goal) = ([Fault::None, Fault::Pause, Fault::Death], Some(Goal::AtMost(50.0)));
    let mut table = Table::new(
        &Goal::label(goal, "the longest call by a follower's fault, ms"),
        faults.map(name).into_iter(),
    );
    let shape = Shape { in_flight: 128, size: 1024, time: 3 * options.time() };
    for nodes in [3, 5] {
        let (mut cluster, _) = start(options, System::Keyed, nodes)?;
        let mut longest = faults.map(|_| Vec::new());
        for nth in (1..nodes.into()).cycle().take(options.rounds) {
            for (fault, times) in faults.into_iter().zip(&mut longest) {
                let outcome =
                    cluster.explain(|cluster| cluster.drive_beside(fault, nth, Style::Tasks, shape))?;
                times.push(outcome.max_us / 1e3);
            }
        }
        let cells = longest.map(|times| Some(Goal::cell(goal, &times.into_iter().collect())));
        table.row(&format!("{nodes} nodes"), cells.into_iter());
    }
    Ok(())
}

/// Returns a cluster that is warm, and the rate that it had at first.
fn start(options: &Options, system: System, nodes: u16) -> Result<(Cluster, f64)> {
    let mut cluster = Cluster::on_hosts(&options.site, system, nodes)?;
    let cold = cluster.warm_up(|cluster| Ok(cluster.drive(Style::Tasks, options.warm_up())?.per_second))?;
    Ok((cluster, cold))
}
