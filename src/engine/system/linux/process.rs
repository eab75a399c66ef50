//! The process and its threads: random numbers, scheduling and namespaces.

use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};
use rustix::rand::{GetRandomFlags, getrandom};
use rustix::thread::{
    LinkNameSpaceType, UnshareFlags, move_into_link_name_space, set_current_timer_slack, unshare_unsafe,
};
use std::io;
use std::num::NonZeroU64;
use std::os::fd::BorrowedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::SocketAddr;

/// Fills up to 256 bytes with random ones that nobody can guess.
pub fn fill_random(bytes: &mut [u8]) -> io::Result<()> {
    let (length, taken) = (bytes.len(), getrandom(bytes, GetRandomFlags::empty())?);
    if taken == length {
        return Ok(());
    }
    Err(io::Error::other(format!("it gave {taken} of {length}")))
}

/// The address of a Unix socket that has a name but no file.
pub fn abstract_address(name: &[u8]) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}

/// Lets this thread wake up without interrupting others. Interrupting a turn costs more than a
/// block that waits.
pub fn yield_to_others() {
    let parameters = libc::sched_param { sched_priority: 0 };
    // SAFETY: the kernel reads the parameters, which outlive the call. 0 is the calling thread. If
    // the kernel refuses, the thread runs like any other.
    let _ = unsafe { libc::sched_setscheduler(0, libc::SCHED_BATCH, &raw const parameters) };
}

/// Makes the sleeps of this thread end on time. By default the kernel may extend them by 50 µs.
pub fn be_punctual() {
    let _ = set_current_timer_slack(NonZeroU64::new(1));
}

/// Makes the kernel kill this process when the thread that started it ends.
pub fn die_with(parent: Pid) -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have died before that call.
    if getppid() == Some(parent) { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
}

/// Moves this thread into a new network namespace.
pub fn unshare_network() -> io::Result<()> {
    unshare(UnshareFlags::NEWNET)
}

/// The same within a new user namespace, which needs no privilege.
pub fn unshare_user_and_network() -> io::Result<()> {
    unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNET)
}

/// Moves this thread into that network namespace.
pub fn enter_network(namespace: BorrowedFd<'_>) -> io::Result<()> {
    Ok(move_into_link_name_space(namespace, Some(LinkNameSpaceType::Network))?)
}

fn unshare(flags: UnshareFlags) -> io::Result<()> {
    // SAFETY: unshare is unsafe because it can detach descriptors or memory that others use. These
    // flags only name network and user namespaces.
    Ok(unsafe { unshare_unsafe(flags) }?)
}
