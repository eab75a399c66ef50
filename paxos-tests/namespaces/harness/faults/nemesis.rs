//! Carries out a plan. Each lane has a thread, which strikes and repairs one fault after another.

use super::Kind;
use super::plan::{Plan, Step, Then};
use crate::check::progress;
use crate::cluster::Cluster;
use crate::options::{Options, Workload};
use crate::process::{TICK, append, wait_for};
use crate::sandbox::say;
use std::collections::BTreeMap;
use std::io::Write;
use std::sync::{Mutex, MutexGuard};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

/// Stands for the network among the hosts that a fault claims.
const NETWORK: usize = usize::MAX;
/// Before an acceptor loses its memory, all have heard each other for this long. Whatever a majority
/// has accepted is then on more than one of them.
const CALM: Duration = Duration::from_secs(2);

pub fn run(cluster: &mut Cluster, plan: Plan) {
    progress::await_steps(cluster, 1);
    let (options, begun) = (cluster.options, Instant::now());
    let end = options.count.is_none().then(|| begun + Duration::from_secs(options.seconds));
    let (claims, made, longest_waits) = Default::default();
    let shared = Shared { cluster, claims, network_whole_since: begun, made, longest_waits };
    let nemesis = &Nemesis { shared: Mutex::new(shared), begun, end };
    thread::scope(|scope| {
        let lanes = plan.lanes.iter().enumerate();
        let lanes = Vec::from_iter(lanes.map(|(lane, steps)| scope.spawn(move || nemesis.play(lane, steps))));
        while !lanes.iter().all(|lane| lane.is_finished()) || end.is_some_and(|end| Instant::now() < end) {
            sleep(TICK);
            nemesis.lock().cluster.watch();
        }
    });
    let Shared { cluster, made, longest_waits, .. } = &mut *nemesis.lock();
    progress::await_steps(cluster, steps_of_progress(options));
    cluster.wait("every acceptor to catch up", options.time_limit(), Cluster::is_whole);

    let kinds = Vec::from_iter(made.iter().map(|(kind, count)| format!("{} {count}", kind.name())));
    let (count, dropped) = (made.values().sum::<u32>(), cluster.network.dropped);
    say(&format!("{count} faults in {:.0?}, seed {}: {}", begun.elapsed(), options.seed, kinds.join(", ")));
    let silence = progress::silences(&cluster.streams, begun).into_iter().max().unwrap_or_default();
    say(&format!("the longest silence was {silence:.2?}, and rules dropped {dropped} datagrams"));
    for (fault, wait) in longest_waits {
        say(&format!("after {fault}, everybody made progress again within {wait:.2?}"));
    }
    assert!(dropped > 0 || !made.keys().any(|kind| kind.drops_packets()), "no datagram was lost");
}

/// A caller of the registers takes a step every few milliseconds. Other steps are larger.
fn steps_of_progress(options: &Options) -> usize {
    if options.workload == Workload::Registers { 20 } else { 5 }
}

struct Nemesis<'a> {
    shared: Mutex<Shared<'a>>,
    begun: Instant,
    /// No fault begins after this.
    end: Option<Instant>,
}

struct Shared<'a> {
    cluster: &'a mut Cluster,
    /// Pairs of a lane and a host. The first lane in line for a host has it.
    claims: Vec<(usize, usize)>,
    network_whole_since: Instant,
    made: BTreeMap<Kind, u32>,
    /// From the repair to progress everywhere, for the faults that lose groups.
    longest_waits: BTreeMap<String, Duration>,
}

impl<'a> Nemesis<'a> {
    fn lock(&self) -> MutexGuard<'_, Shared<'a>> {
        self.shared.lock().unwrap()
    }

    fn play(&self, lane: usize, steps: &[Step]) {
        for step in steps {
            // A lane that is late halves its rests.
            sleep(step.at.saturating_sub(self.begun.elapsed()).max(step.rest / 2));
            self.claim(lane, step);
            if self.end.is_none_or(|end| Instant::now() < end) {
                self.perform(lane, step);
            }
            self.lock().claims.retain(|claim| claim.0 != lane);
            if self.end.is_some_and(|end| Instant::now() >= end) {
                return;
            }
        }
    }

    /// Waits until no other lane has what the step needs.
    fn claim(&self, lane: usize, step: &Step) {
        let mut hosts =
            if step.fault.kind.is_of_network() { vec![NETWORK] } else { step.fault.hosts.clone() };
        if step.wipes_acceptor {
            hosts.extend(self.lock().cluster.find("acceptor").into_iter().chain([NETWORK]));
        }
        self.lock().claims.extend(hosts.iter().map(|host| (lane, *host)));
        let is_first =
            |host: &usize| self.lock().claims.iter().find(|c| c.1 == *host) == Some(&(lane, *host));
        // Each wait of the other lanes has a limit.
        while !hosts.iter().all(is_first) {
            sleep(TICK);
        }
        if step.wipes_acceptor {
            wait_for("every acceptor to be whole", || {
                let shared = self.lock();
                let is_calm = |since: Option<Instant>| since.is_some_and(|since| since.elapsed() >= CALM);
                let mut hosts = shared.cluster.hosts.iter().map(|host| host.membership.whole_since());
                (is_calm(Some(shared.network_whole_since)) && hosts.all(is_calm)).then_some(())
            });
        }
    }

    fn perform(&self, lane: usize, step: &Step) {
        let Step { fault, text, .. } = step;
        let note = |event| writeln!(append("faults"), "{:.3?} {event} {text}", self.begun.elapsed()).unwrap();
        let mut shared = self.lock();
        note("strike");
        fault.strike(shared.cluster);
        *shared.made.entry(fault.kind).or_default() += 1;
        // The network may fail again while the acceptor rejoins.
        shared.claims.retain(|claim| !step.wipes_acceptor || *claim != (lane, NETWORK));
        drop(shared);
        sleep(step.lasts);

        let mut shared = self.lock();
        let (repaired, hits_all) = (Instant::now(), fault.hosts.len() == shared.cluster.hosts.len());
        fault.repair(shared.cluster);
        note("repair");
        if fault.kind.is_of_network() {
            shared.network_whole_since = Instant::now();
        }
        let has_progressed =
            progress::goal(&shared.cluster.streams, steps_of_progress(shared.cluster.options));
        drop(shared);
        if step.wipes_acceptor || step.then != Then::Nothing && !fault.kind.is_of_network() {
            let votes = |at: &usize| self.lock().cluster.hosts[*at].membership.is_member();
            wait_for(&format!("members after {text}"), || fault.hosts.iter().all(votes).then_some(()));
        }
        if step.then == Then::Progress {
            wait_for(&format!("progress after {text}"), || has_progressed().then_some(()));
            if fault.kind.loses_groups() {
                note("progress");
                let name = format!("{}{}", fault.kind.name(), if hits_all { ":all" } else { "" });
                let mut shared = self.lock();
                let longest = shared.longest_waits.entry(name).or_default();
                *longest = repaired.elapsed().max(*longest);
            }
        }
    }
}
