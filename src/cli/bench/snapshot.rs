//! A new replica gets a large state from another one, while commands keep coming.

use super::library::with_servers;
use super::measure::Measure;
use super::setting::Setting;
use paxos_broadcast::{Client, Config, Error, Replica, Snapshot, StateMachine, Value};
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// What acceptors keep, bytes. The first replica must have run for longer than that.
pub const KEEP: u64 = 64 << 20;
const PATIENCE: Duration = Duration::from_secs(60);
/// Bytes of a page of the state. A snapshot shares the pages that no command has changed since.
const PAGE: usize = 64 << 10;
/// Commands that change the same page.
const PER_PAGE: u64 = 1000;

/// The longest times of the first replica, microseconds.
#[derive(Default)]
struct Pauses {
    /// Between two commands.
    any: AtomicU64,
    /// Between two commands with a call of `snapshot` between them.
    snapshot: AtomicU64,
    /// `snapshot` was called since the last command.
    is_frozen: AtomicBool,
}

struct Pages {
    pages: Vec<Arc<[u8]>>,
    applied: Instant,
    pauses: Arc<Pauses>,
}

impl StateMachine for Pages {
    fn apply(&mut self, command: &Value<'_>, _: &mut Vec<u8>) {
        let now = Instant::now();
        let pause = (now - std::mem::replace(&mut self.applied, now)).as_micros() as u64;
        self.pauses.any.fetch_max(pause, Relaxed);
        if self.pauses.is_frozen.swap(false, Relaxed) {
            self.pauses.snapshot.fetch_max(pause, Relaxed);
        }
        let at = (command.sequence / PER_PAGE) as usize % self.pages.len();
        Arc::make_mut(&mut self.pages[at])[command.sequence as usize % PAGE] ^= 1;
    }

    fn snapshot(&self) -> Option<Snapshot> {
        self.pauses.is_frozen.store(true, Relaxed);
        let pages = self.pages.clone();
        Some(Box::new(move |to| pages.into_iter().try_for_each(|page| to.write_all(&page))))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.pages.iter_mut().try_for_each(|page| from.read_exact(Arc::make_mut(page)))
    }
}

/// Runs once, with a state of so many bytes and so many commands per second.
pub fn run(setting: &Setting, bytes: usize, rate: u64) -> Result<Vec<Measure>, String> {
    let directory = tempfile::tempdir().map_err(|error| error.to_string())?;
    let pauses = Arc::new(Pauses::default());
    let open = |config: &Config, id: u16, pages, pauses| {
        let machine = Pages { pages, applied: Instant::now(), pauses };
        let replica = Replica::open(config, id, directory.path().join(id.to_string()), machine)?;
        replica.set_spin(setting.spin.unwrap_or_default()).map(|()| replica)
    };
    let (count, size, suspect) = (bytes.div_ceil(PAGE).max(1), setting.size, setting.suspect);
    let measure = |config: &Config| {
        let first =
            open(config, 1, (0..count).map(|at| vec![at as u8; PAGE].into()).collect(), Arc::clone(&pauses))?;
        first.read(PATIENCE, |_| ())?;
        let is_done = AtomicBool::new(false);
        let (second, time) = thread::scope(|scope| {
            let load = scope.spawn(|| submit(first.client(), size, rate, &is_done));
            let keeps = Duration::from_secs_f64(KEEP as f64 / (rate as f64 * size as f64));
            thread::sleep(keeps / 16);
            pauses.any.store(0, Relaxed); // the wait for the first command is no pause
            thread::sleep(suspect + 2 * keeps); // until the acceptors have trimmed the log
            let begun = Instant::now();
            let second = open(config, 2, vec![vec![0; PAGE].into(); count], Arc::default());
            let second = second.and_then(|second| second.read(PATIENCE, |_| ()).map(|()| second));
            is_done.store(true, Relaxed);
            let time = begun.elapsed();
            load.join().expect("it does not panic")?;
            Ok::<_, Error>((second?, time))
        })?;
        let [one, other] = [first, second].map(|replica| replica.read(PATIENCE, |state| state.pages.clone()));
        if one? != other? {
            return Err(Error::Ended("their states differ".into()));
        }
        Ok(time)
    };
    let time = with_servers(setting, measure)?;
    let ms = |us: u64| us as f64 / 1e3;
    Ok(vec![
        Measure::new("up_to_date_ms", "new replica is up to date after, ms", time.as_secs_f64() * 1e3),
        Measure::new(
            "snapshot_pause_ms",
            "longest pause of apply at a snapshot, ms",
            ms(pauses.snapshot.load(Relaxed)),
        ),
        Measure::new("pause_ms", "longest pause of apply for any reason, ms", ms(pauses.any.load(Relaxed))),
    ])
}

/// Submits commands at this rate until it is told to stop.
fn submit(client: &Client, size: usize, rate: u64, is_done: &AtomicBool) -> Result<(), Error> {
    let (begun, command, mut count) = (Instant::now(), vec![b'v'; size], 0);
    while !is_done.load(Relaxed) {
        let due = (begun.elapsed().as_secs_f64() * rate as f64) as u64;
        (count..due).try_for_each(|_| client.submit(&command).map(|_| ()))?;
        count = due;
        thread::sleep(Duration::from_micros(500));
    }
    Ok(())
}
