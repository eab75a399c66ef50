//! What clients and learners, the *guests* of a cluster, have in common.
//!
//! - [`attendance`] tells the servers that a guest runs.
//! - [`leader_lag`] notices a leader that lacks what a guest has already seen.

pub mod attendance;
pub mod leader_lag;
