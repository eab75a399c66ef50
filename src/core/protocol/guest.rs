//! What clients and learners, the *guests* of a cluster, have in common.
//!
//! - [`attendance`] tells the servers that a guest runs.
//! - [`leader_lag`] notices a leader that lacks what a guest has already seen.

pub(super) mod attendance;
pub(super) mod leader_lag;
