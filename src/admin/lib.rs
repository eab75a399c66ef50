//! What the operator's commands decide, on top of [`paxos_core`] and [`paxos_replica`].
//!
//! The crate is `no_std`, like those two. The commands and the simulator supply sockets, clocks and files.
//!
//! | module | what it holds |
//! |---|---|
//! | [`procedures`] | backup, archives, restore, recovery and migration |
//! | [`health`] | the verdicts of `paxos status`, from what all processes report |

#![cfg_attr(not(test), no_std)]
#![warn(unreachable_pub)]

extern crate alloc;

pub mod health;
pub mod procedures;

use paxos_core::{journal, limits, protocol, pure_std, text, tolerance};
use paxos_replica as replica;
