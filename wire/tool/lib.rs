//! The tool `wire`: it reads captures of the engine's packets, and prints, counts, draws or checks
//! them.
//!
//! [`capture`] reads a file, [`dump`] prints it, [`mod@explain`] tells it in the words of Paxos,
//! [`mod@stat`] counts it, [`mod@flow`] draws it, [`story`] follows one value through it, and
//! [`mod@check`] judges it by the rules of the protocol. [`cli`] is the command line.

#![warn(missing_docs)]

mod addresses;
pub mod capture;
pub mod check;
pub mod cli;
mod copies;
mod dissector;
pub mod dump;
#[cfg(test)]
mod every_kind;
pub mod explain;
mod facts;
pub mod flow;
mod live;
mod outline;
mod requests;
mod sighting;
pub mod stat;
pub mod story;
mod text;
mod version5;
mod votes;
mod wholes;
mod window;
