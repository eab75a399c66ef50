//! `paxos doctor`: examines a host and its network, before a cluster runs there or while it does.
//!
//! Every host runs a doctor. Each sends small numbered packets to the four groups and to the other
//! doctors. It also sends tallies of what it heard: to the groups, directly, and by IP broadcast.
//! So the doctors find each other even without multicast, and each knows what all have heard. A
//! doctor uses the same sockets as a process (interface, `ttl`, buffers, batches), so its findings
//! hold for processes, which ignore its packets.
//!
//! ```text
//! live ─► Course ─► Survey ─┐
//! host ─► Facts ────────────┴► judge::findings ─► text, json
//! ```
//!
//! In networks without multicast a doctor examines the way to each listed process: see [`members`].
//!
//! [`live`], [`host`] and [`igmp`] use the system, the rest is pure. [`kinds`] explains every finding.

pub mod clocks;
pub mod course;
pub mod facts;
pub mod host;
pub mod igmp;
pub mod json;
pub mod judge;
pub mod kinds;
pub mod live;
pub mod marks;
pub mod members;
pub mod plan;
pub mod source;
pub mod strangers;
pub mod survey;
pub mod text;
