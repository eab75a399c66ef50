//! What programs get from the [library](paxos_broadcast), beside what pipes get and what the network takes.
//!
//! Values pass from a client to a learner within this process, and the same values pass through the pipes of
//! `paxos client` and `paxos learner`. Then a replica submits one command after another, first for a state
//! machine that may block, then for one that does not. Last, raw packets take as many hops as a command.

use super::cluster::BenchCluster;
use super::latency::Latency;
use super::measure::{Measure, find};
use super::raw::rounds;
use super::run::{self, WARM_UP};
use super::setting::Setting;
use paxos_broadcast::{Client, Config, Error, Learner, Position, Replica, StateMachine, Value};
use paxos_engine::clock;
use std::thread;
use std::time::{Duration, Instant};

/// Longest time for one value.
const PATIENCE: Duration = Duration::from_secs(20);
/// Replies that are not measured.
const FIRST_CALLS: u64 = 100;
/// How many values pass between two looks at the clock.
const LOOK: u64 = 1000;

/// Runs once. Each part takes `time`. The pipes come first or last, since what comes later finds memory that
/// is in use already.
pub fn run(setting: &Setting, time: Duration, pipes_first: bool) -> Result<Vec<Measure>, String> {
    let earlier = pipes_first.then(|| run::run(setting)).transpose()?;
    let per_s = with_servers(setting, |config| throughput(config, setting, time))?;
    let pipes = earlier.map_or_else(|| run::run(setting), Ok)?;
    let calls = |is_nonblocking| {
        with_servers(setting, |config| calls(config, Echo { is_nonblocking }, setting, time))
    };
    let blocking = calls(false)?.quantile_us(0.5);
    let calls = calls(true)?;
    let raw = rounds::measure(setting, time)?.back_to_back.quantile_us(0.5);
    let piped = find(&pipes, "values_per_s").unwrap_or(f64::NAN);
    let call = calls.quantile_us(0.5);
    Ok(vec![
        Measure::new("library_values_per_s", "values/s in a program", per_s),
        Measure::new("values_per_s", "values/s through pipes", piped),
        Measure::new("library_to_pipes", "program ÷ pipes", per_s / piped),
        Measure::new("call_p50_us", "call of a replica, p50, µs", call),
        Measure::new("call_p99_us", "call of a replica, p99, µs", calls.quantile_us(0.99)),
        Measure::new("raw_round_p50_us", "raw three hops, back to back, p50, µs", raw),
        Measure::new("call_to_raw", "call ÷ raw three hops", call / raw),
        Measure::new("blocking_call_to_raw", "the same, if apply may block", blocking / raw),
    ])
}

/// Measures something with new acceptors and proposers.
pub(super) fn with_servers<T>(
    setting: &Setting,
    measure: impl FnOnce(&Config) -> Result<T, Error>,
) -> Result<T, String> {
    let failed = |error: Error| format!("the library: {error}");
    let servers = Setting { clients: 0, learners: 0, ..setting.clone() };
    let (mut cluster, _) = BenchCluster::start(&servers)?;
    let config = Config::of(cluster.conf.clone());
    let measured = measure(&config).map_err(failed)?;
    cluster.end()?;
    Ok(measured)
}

/// Values per second from a client to a learner.
fn throughput(config: &Config, setting: &Setting, time: Duration) -> Result<f64, Error> {
    let client = Client::open(config, 1)?;
    let mut learner = Learner::open(config, 1, Position::START)?;
    setting.spin.map_or(Ok(()), |spin| client.set_spin(spin).and(learner.set_spin(spin)))?;
    client.wait(client.submit(b"the first")?, PATIENCE)?;
    learner.receive(PATIENCE)?;
    let (size, begun) = (setting.size, Instant::now());
    thread::scope(|scope| {
        let submitting = scope.spawn(|| {
            let (value, mut count) = (vec![b'v'; size], 0_u64);
            while count % LOOK != 0 || begun.elapsed() < time {
                _ = client.submit(&value)?;
                count += 1;
            }
            _ = client.submit(b"")?; // the last
            Ok(count)
        });
        // As through pipes, the beginning is not measured.
        let (mut received, mut from, mut to) = (0_u64, None, None);
        while !learner.receive(PATIENCE)?.bytes.is_empty() {
            received += 1;
            if received % LOOK == 0 {
                let after = begun.elapsed();
                if after >= time.mul_f64(WARM_UP) {
                    from.get_or_insert((after, received));
                }
                if after <= time {
                    to = Some((after, received));
                }
            }
        }
        let submitted = submitting.join().expect("it does not panic")?;
        assert_eq!(received, submitted);
        let ((from, before), (to, until)) = from.zip(to).ok_or(Error::TimedOut)?;
        Ok((until - before) as f64 / (to - from).as_secs_f64())
    })
}

struct Echo {
    is_nonblocking: bool,
}

impl StateMachine for Echo {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        reply.extend_from_slice(&command.bytes[..command.bytes.len().min(8)]);
    }

    fn is_nonblocking(&self) -> bool {
        self.is_nonblocking
    }
}

/// Latency from the submission of a command to its reply, with one on the way.
fn calls(config: &Config, machine: Echo, setting: &Setting, time: Duration) -> Result<Latency, Error> {
    let directory = tempfile::tempdir().map_err(|error| Error::Ended(error.to_string()))?;
    let replica = Replica::open(config, 2, directory.path(), machine)?;
    replica.set_spin(setting.spin.unwrap_or_default())?;
    let (mut latency, mut command) = (Latency::default(), vec![b'v'; setting.size.max(8)]);
    replica.read(PATIENCE, |_| ())?; // until there is a leader
    let begun = Instant::now();
    for number in 0_u64.. {
        command[..8].copy_from_slice(&number.to_be_bytes());
        let sent = Instant::now();
        let reply = replica.call(&command, PATIENCE)?;
        assert_eq!(reply, number.to_be_bytes());
        if number >= FIRST_CALLS {
            latency.record(clock::nanos(sent.elapsed()), 1);
            if begun.elapsed() >= time {
                break;
            }
        }
    }
    Ok(latency)
}
