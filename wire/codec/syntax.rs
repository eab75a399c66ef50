//! Text that users write for both programs, `paxos` and `wire`.

pub mod conf;
pub mod duration;
pub mod shell;
pub mod text;
