//! The standard streams: a client's input and a learner's output.

pub mod stdin;
pub mod stdout;
