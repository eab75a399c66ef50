//! The node.

use crate::client::paxos_client;
use crate::learner::{paxos_learner, start_after};
use crate::machine::{Machine, paxos_service};
use crate::outcome::{Fault, guard};
use crate::replica::paxos_replica;
use crate::{arg, boxed, free, load, path, paxos_position, spin_time, text};
use paxos::{Config, Node};
use std::ffi::{c_char, c_int};

/// An acceptor and a proposer in this process, and with them a replica, or a client and a learner. Threads
/// can share it.
pub struct paxos_node(pub Node);

/// Starts a node, which keeps its log and its replica's snapshots in this directory. If `conf` is null, it
/// is node 1 of a cluster of one, on the UDP ports 7000 and 7001 of 127.0.0.1. Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_open(
    conf: *const c_char,
    id: u16,
    directory: *const c_char,
) -> *mut paxos_node {
    boxed(|| {
        // SAFETY: as the caller promises.
        let (config, directory) = unsafe {
            (if conf.is_null() { Config::single_node() } else { load(conf)? }, path(directory, "directory")?)
        };
        Ok(paxos_node(Node::try_open(&config, id, directory)?))
    })
}

/// The same with the text of a configuration instead of its path.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_open_text(
    conf_text: *const c_char,
    id: u16,
    directory: *const c_char,
) -> *mut paxos_node {
    boxed(|| {
        // SAFETY: as the caller promises.
        let (conf, directory) = unsafe { (text(conf_text, "conf_text")?, path(directory, "directory")?) };
        let conf = conf.to_str().map_err(|_| Fault::invalid("`conf_text` is not UTF-8"))?;
        Ok(paxos_node(Node::try_open(&Config::parse(conf)?, id, directory)?))
    })
}

/// Starts the node's replica, which takes the places of its client and learner. It copies `*service`. Returns
/// null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_replica(
    node: *const paxos_node,
    service: *const paxos_service,
) -> *mut paxos_replica {
    boxed(|| {
        // SAFETY: as the caller promises.
        let (node, machine) = unsafe { (&arg(node, "node")?.0, Machine::of(service)?) };
        paxos_replica::open(|| node.try_replica(machine))
    })
}

/// Starts the node's client. Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_client(node: *const paxos_node) -> *mut paxos_client {
    boxed(|| {
        // SAFETY: as the caller promises.
        let node = unsafe { &arg(node, "node")?.0 };
        node.client().map(paxos_client).map_err(|error| Fault::of(error, node.failure()))
    })
}

/// Starts the node's learner after this position, or with the first value if `after` is null. Returns null
/// after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_learner(
    node: *const paxos_node,
    after: *const paxos_position,
) -> *mut paxos_learner {
    boxed(|| {
        // SAFETY: as the caller promises.
        let (node, from) = unsafe { (&arg(node, "node")?.0, start_after(after)) };
        node.learner(from).map(paxos_learner).map_err(|error| Fault::of(error, node.failure()))
    })
}

/// Returns the error that has ended the node, if it has ended. `is_leader` may be null. It gets 1 while this
/// node leads, and otherwise 0.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_status(node: *const paxos_node, is_leader: *mut c_int) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let node = unsafe { &arg(node, "node")?.0 };
        if !is_leader.is_null() {
            // SAFETY: as the caller promises.
            unsafe { is_leader.write(node.is_leader().into()) };
        }
        node.failure().map_or(Ok(()), |failure| Err(failure.into()))
    })
}

/// Reads the key file again, for all roles of the node. After an error the old keys stay in use.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_reload_keys(node: *const paxos_node) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let node = unsafe { &arg(node, "node")?.0 };
        node.reload_keys().map_err(|error| Fault::of(error, node.failure()))
    })
}

/// Lets the busy node poll for up to so many microseconds before it sleeps, for all its roles. That speeds up
/// durable calls, but can take a whole core, and can slow volatile calls down. Try 300. The default is 0, which
/// turns it off. More than 1000 returns `PAXOS_CONFIGURATION`, and changes nothing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_set_spin(node: *const paxos_node, spin_us: u32) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let node = unsafe { &arg(node, "node")?.0 };
        node.set_spin(spin_time(spin_us)).map_err(|error| Fault::of(error, node.failure()))
    })
}

/// Hands the lead over, ends all roles, and frees the node. Its handles then fail, and must still be closed.
/// Close a replica first, so that the cluster hears of its last snapshot. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_close(node: *mut paxos_node) {
    // SAFETY: the caller got it from this library, and does not use it again.
    unsafe { free(node) }
}

impl Drop for paxos_node {
    fn drop(&mut self) {
        self.0.close();
    }
}
