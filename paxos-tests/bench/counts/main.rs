//! Counts the instructions and system calls of a replicated call, at the leader and at a follower.
//!
//! Three nodes with replicas run in this process, through the public API and with real sockets. Their
//! threads run in [`lockstep`] on a virtual clock, so the counts do not depend on the machine's load.
//! Callgrind counts them. `../counts.sh` starts this program.
//!
//! The counts leave out the kernel's instructions, and the polling of a caller whose reply is late.

#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod callgrind;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod cluster;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod lockstep;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod overrides;

/// Arguments: the directory of callgrind's output, then shapes such as `256x64`, then lines for the
/// configuration such as `data data-%i`.
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let directory = std::path::PathBuf::from(arguments.next().ok_or("counts.sh starts this program")?);
    let (lines, shapes): (Vec<_>, Vec<_>) = arguments.partition(|argument| argument.contains(' '));
    lockstep::begin();
    let cluster = cluster::Cluster::start(&directory, &lines)?;
    callgrind::start();
    // That has switched counting on in all threads, and it must be off in those that wait.
    lockstep::in_every_thread(callgrind::toggle);
    callgrind::toggle();
    for name in shapes {
        let shape = name.parse()?;
        cluster.call(shape)?; // fills the caches and pools
        lockstep::in_every_thread(callgrind::zero);
        let calls = cluster.call(shape)? as f64;
        lockstep::in_every_thread(callgrind::dump);
        let counts = callgrind::collect(&directory, &name)?;
        print!("{name}");
        for node in [cluster.leader(), cluster.follower()] {
            let callgrind::Counts { instructions, system_calls } = counts[&node];
            print!(" {:.0} {:.3}", instructions as f64 / calls, system_calls as f64 / calls);
        }
        println!();
    }
    std::process::exit(0) // an orderly end would only take time
}

#[cfg(not(all(target_arch = "x86_64", target_env = "gnu")))]
fn main() {
    eprintln!("skipped: instructions are counted only on x86-64 with glibc");
    std::process::exit(77);
}
