//! The checkers. Each workload calls those that apply to it.

pub mod history;
pub mod membership;
pub mod order;
pub mod progress;
