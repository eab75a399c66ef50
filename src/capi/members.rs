//! The members of a cluster.

use crate::node::paxos_node;
use crate::outcome::{Fault, guard};
use crate::{arg, boxed, free, load, out, path, patience, text};
use paxos::{Config, Error, Member, MemberList, Members, Node};
use std::ffi::{c_char, c_int};

/// The most nodes of a cluster.
pub const PAXOS_MEMBERS_MAX: usize = 15;
/// Room for a host name, a port and the zero byte.
pub const PAXOS_ADDRESS_SIZE: usize = 272;

/// Lists and changes the nodes of a running cluster. Threads can share it. Each call blocks until the change
/// has taken effect, and can be repeated. PAXOS_UNSUPPORTED means that the cluster refuses the change, and
/// after PAXOS_TIMED_OUT it may still happen.
pub struct paxos_members(Members);

/// A node of a cluster.
#[repr(C)]
pub struct paxos_member {
    /// Its id.
    pub id: u16,
    /// 1 if it votes, and 0 while it joins.
    pub votes: c_int,
    /// HOST:PORT. With multicast it is only a label, and may be empty.
    pub address: [c_char; PAXOS_ADDRESS_SIZE],
}

/// The nodes of a cluster after a call.
#[repr(C)]
pub struct paxos_member_list {
    /// How many nodes there are.
    pub count: usize,
    /// By ascending id.
    pub nodes: [paxos_member; PAXOS_MEMBERS_MAX],
    /// The id of the leader; -1 if none answers.
    pub leader: i32,
    /// The id of the node that the call was about; -1 for none.
    pub id: i32,
    /// What a new node passes to paxos_node_join.
    pub seed: [c_char; PAXOS_ADDRESS_SIZE],
}

/// Opens the members of the cluster in this file, which it does not change. Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_members_open(conf: *const c_char) -> *mut paxos_members {
    // SAFETY: as the caller promises.
    boxed(|| Ok(paxos_members(Members::new(&unsafe { load(conf) }?))))
}

/// The same for the cluster of a node.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_members(node: *const paxos_node) -> *mut paxos_members {
    // SAFETY: as the caller promises.
    boxed(|| Ok(paxos_members(unsafe { arg(node, "node") }?.0.members())))
}

/// Lists the nodes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_members_list(
    members: *const paxos_members,
    timeout_ms: i64,
    list: *mut paxos_member_list,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { call(members, list, |members| Ok(members.list(patience(timeout_ms)))) }
}

/// Adds a node at HOST or HOST:PORT. Then start it there, with paxos_node_join.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_members_add(
    members: *const paxos_members,
    host: *const c_char,
    timeout_ms: i64,
    list: *mut paxos_member_list,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { call(members, list, |members| Ok(members.add(word(host, "host")?, patience(timeout_ms)))) }
}

/// Gives the id of a node to a new host. The old one ends, now or when it returns.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_members_replace(
    members: *const paxos_members,
    id: u16,
    host: *const c_char,
    timeout_ms: i64,
    list: *mut paxos_member_list,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe {
        call(members, list, |members| Ok(members.replace(id, word(host, "host")?, patience(timeout_ms))))
    }
}

/// Removes a node. It ends, now or when it returns.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_members_remove(
    members: *const paxos_members,
    id: u16,
    timeout_ms: i64,
    list: *mut paxos_member_list,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { call(members, list, |members| Ok(members.remove(id, patience(timeout_ms)))) }
}

/// Hands the lead to a node, which from then on leads whenever it can.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_members_lead(
    members: *const paxos_members,
    id: u16,
    timeout_ms: i64,
    list: *mut paxos_member_list,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { call(members, list, |members| Ok(members.lead(id, patience(timeout_ms)))) }
}

/// Frees it. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_members_close(members: *mut paxos_members) {
    // SAFETY: the caller got it from this library, and does not use it again.
    unsafe { free(members) }
}

/// Starts a node that was added, with the configuration of the node at `seed`. The directory keeps that, so
/// later starts do not need the seed. `key` names the cluster's key file, and is null if it has none.
/// Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_join(
    seed: *const c_char,
    id: u16,
    directory: *const c_char,
    key: *const c_char,
    timeout_ms: i64,
) -> *mut paxos_node {
    boxed(|| {
        // SAFETY: as the caller promises.
        let (seed, directory, key) =
            unsafe { (word(seed, "seed")?, path(directory, "directory")?, path(key, "key").ok()) };
        let config = Config::join(seed, id, directory, key, patience(timeout_ms))?;
        Ok(paxos_node(Node::try_open(&config, id, directory)?))
    })
}

unsafe fn call(
    members: *const paxos_members,
    list: *mut paxos_member_list,
    work: impl FnOnce(&Members) -> Result<Result<MemberList, Error>, Fault>,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (members, list) = unsafe { (&arg(members, "members")?.0, out(list, "list")?) };
        let MemberList { nodes, leader, id, seed, .. } = work(members)??;
        let member = |node: Option<&Member>| paxos_member {
            id: node.map_or(0, |node| node.id),
            votes: node.is_some_and(|node| node.votes).into(),
            address: address(node.map_or("", |node| &node.address)),
        };
        list.write(paxos_member_list {
            count: nodes.len().min(PAXOS_MEMBERS_MAX),
            nodes: std::array::from_fn(|at| member(nodes.get(at))),
            leader: leader.map_or(-1, i32::from),
            id: id.map_or(-1, i32::from),
            seed: address(&seed),
        });
        Ok(())
    })
}

unsafe fn word<'a>(word: *const c_char, name: &str) -> Result<&'a str, Fault> {
    // SAFETY: as for `text`.
    unsafe { text(word, name) }?.to_str().map_err(|_| Fault::invalid(&format!("`{name}` is not UTF-8")))
}

fn address(text: &str) -> [c_char; PAXOS_ADDRESS_SIZE] {
    let mut bytes = text.bytes().take(PAXOS_ADDRESS_SIZE - 1);
    std::array::from_fn(|_| bytes.next().unwrap_or(0) as c_char)
}
