//! When the workload made progress.

use crate::cluster::Cluster;
use crate::process::TIMEOUT;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The answers to one caller, or the values of one client at one learner.
#[derive(Default)]
pub struct Stream {
    /// The hosts without which it cannot go on.
    pub hosts: Vec<usize>,
    times: Mutex<Vec<Instant>>,
}

impl Stream {
    pub fn add(cluster: &mut Cluster, hosts: Vec<usize>) -> Arc<Stream> {
        let stream = Arc::new(Stream { hosts, times: Mutex::default() });
        cluster.streams.push(stream.clone());
        stream
    }

    pub fn advance(&self) {
        self.times.lock().unwrap().push(Instant::now());
    }
}

/// Returns a condition that holds once each stream has advanced `steps` more times.
pub fn goal(streams: &[Arc<Stream>], steps: usize) -> impl Fn() -> bool + use<> {
    let count = |stream: &Stream| stream.times.lock().unwrap().len();
    let goals: Vec<_> = streams.iter().map(|stream| (stream.clone(), count(stream) + steps)).collect();
    move || goals.iter().all(|(stream, goal)| count(stream) >= *goal)
}

#[track_caller]
pub fn await_steps(cluster: &mut Cluster, steps: usize) {
    let is_reached = goal(&cluster.streams, steps);
    cluster.wait("the workload to make progress everywhere", TIMEOUT, |_| is_reached());
}

/// The times since `from` in which none of the streams advanced. The last one lasts until now.
pub fn silences(streams: &[Arc<Stream>], from: Instant) -> Vec<Duration> {
    let mut times: Vec<Instant> =
        streams.iter().flat_map(|each| each.times.lock().unwrap().clone()).collect();
    times.retain(|time| *time > from);
    times.extend([from, Instant::now()]);
    times.sort();
    times.windows(2).map(|pair| pair[1] - pair[0]).collect()
}
