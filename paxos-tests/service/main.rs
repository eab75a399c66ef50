//! Tests of a replicated service with real processes, through the public API and commands only.
//!
//! `run_linearizable.sh`, `run_life_cycle.sh` and `nodes/run_kills.sh` start this program in network and
//! mount namespaces of its own, in an empty directory, with `PAXOS_BIN` naming the program under test.

mod deployment;
mod history;
#[path = "../nodes/kills.rs"]
mod kills;
mod life_cycle;
mod linearizable;
mod process;
mod registers;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["replica", id, conf, directory] => registers::serve(number(id), conf, directory),
        ["node", id, conf, directory] => registers::serve_in_node(number(id), conf, directory),
        ["life-cycle", seed, layout] => life_cycle::run(number(seed), layout),
        ["kills", seed, count] => kills::run(number(seed), number(count)),
        ["caller", id, run] => kills::call_for_ever(number(id), number(run)),
        ["linearizable", seed, faults, ref hosts @ ..] => {
            linearizable::run(number(seed), number(faults), hosts)
        }
        _ => panic!("run run_linearizable.sh or run_life_cycle.sh in paxos-tests/service"),
    }
}

#[track_caller]
fn number<T: std::str::FromStr>(word: &str) -> T {
    word.parse().unwrap_or_else(|_| panic!("{word:?} is not a number"))
}
