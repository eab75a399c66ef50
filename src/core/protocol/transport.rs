//! Reliable delivery over UDP, for all roles. Nothing here affects the order.
//!
//! - [`flow`] keeps the leader from overflowing a receiver's buffer.
//! - [`sending`] keeps a sender from flooding its path, and finds the packets that it must repeat.
//! - [`catch_up`] fetches the decided instances that a receiver has missed all the same.

pub mod catch_up;
pub mod flow;
pub mod sending;
