//! Requests to callgrind, and the files that it writes. Its `callgrind.h` defines the requests.

use crate::lockstep;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::Path;

const FIRST_REQUEST: usize = (b'C' as usize) << 24 | (b'T' as usize) << 16;
const ZERO_STATS: usize = FIRST_REQUEST + 1;
const TOGGLE_COLLECT: usize = FIRST_REQUEST + 2;
const DUMP_STATS_AT: usize = FIRST_REQUEST + 3;
const START_INSTRUMENTATION: usize = FIRST_REQUEST + 4;

thread_local! {
    /// The system calls that this thread would make without the lockstep, less those that it has made.
    static CORRECTION: Cell<i64> = const { Cell::new(0) };
}

#[derive(Clone, Copy, Default)]
pub struct Counts {
    pub instructions: i64,
    pub system_calls: i64,
}

pub fn start() {
    request(START_INSTRUMENTATION, 0);
}

/// Stops or resumes counting this thread's instructions. System calls are always counted.
pub fn toggle() {
    request(TOGGLE_COLLECT, 0);
}

pub fn correct_system_calls(by: i64) {
    CORRECTION.set(CORRECTION.get() + by);
}

/// Forgets this thread's counts.
pub fn zero() {
    CORRECTION.set(0);
    request(ZERO_STATS, 0);
}

/// Writes this thread's counts to a file.
pub fn dump() {
    let label = format!("{} {}\0", lockstep::node(), CORRECTION.get());
    request(DUMP_STATS_AT, label.as_ptr().expose_provenance());
}

/// Adds up the latest dumps by node. They stay as `SHAPE.nodeID.*`, for `callgrind_annotate`.
pub fn collect(directory: &Path, shape: &str) -> Result<BTreeMap<u16, Counts>, Box<dyn Error>> {
    let mut nodes = BTreeMap::<u16, Counts>::new();
    for entry in fs::read_dir(directory)?.collect::<Result<Vec<_>, _>>()? {
        let name = entry.file_name();
        let Some(part) = name.to_str().and_then(|name| name.strip_prefix("callgrind.")) else { continue };
        let text = fs::read_to_string(entry.path())?;
        let numbers = |prefix: &str| -> Result<Vec<i64>, Box<dyn Error>> {
            let line = text.lines().find_map(|line| line.strip_prefix(prefix));
            let line = line.ok_or_else(|| format!("{} lacks `{prefix}`", name.display()))?;
            Ok(line.split_whitespace().map(str::parse).collect::<Result<_, _>>()?)
        };
        let (label, totals) = (numbers("desc: Trigger: Client Request:")?, numbers("summary:")?);
        let counts = nodes.entry(label[0].try_into()?).or_default();
        counts.instructions += totals[0];
        counts.system_calls += totals.get(1).unwrap_or(&0) + label[1];
        fs::rename(entry.path(), directory.join(format!("{shape}.node{}.{part}", label[0])))?;
    }
    if nodes.is_empty() { Err("callgrind has counted nothing".into()) } else { Ok(nodes) }
}

fn request(code: usize, argument: usize) {
    let words = [code, argument, 0, 0, 0, 0];
    // SAFETY: the rotations add up to two full turns, so the processor changes nothing but the flags.
    // Valgrind recognizes them, reads `words`, and answers in rdx.
    unsafe {
        std::arch::asm!(
            "rol rdi, 3", "rol rdi, 13", "rol rdi, 61", "rol rdi, 51", "xchg rbx, rbx",
            in("rax") words.as_ptr(),
            inout("rdx") 0usize => _,
        );
    }
}
