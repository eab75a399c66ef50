//! `hashes FIRST COUNT`: runs these seeds as `paxos sim` does, and prints a line for each. The line has
//! the seed, `ok` or `fails`, the hash of all packets and their times, and the time at the end.
//!
//! `paxos sim --seed` would repeat the earlier seeds of a family for each seed, and prints no hash.

use paxos_sim::{Explorer, Story, Watch};

fn main() {
    let numbers: Result<Vec<u64>, _> = std::env::args().skip(1).map(|word| word.parse()).collect();
    let Ok(&[first, count]) = numbers.as_deref() else { panic!("usage: hashes FIRST COUNT") };
    paxos_engine::heap::keep_freed_blocks();
    let mut explorer = Explorer::default();
    for seed in first..first + count {
        let run = explorer.explore(seed, Story::Untold, Watch::default()).run;
        let result = if run.result.is_ok() { "ok" } else { "fails" };
        println!("{seed} {result} {:016x} {}", run.world.digest(), run.world.now());
    }
}
