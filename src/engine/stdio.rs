//! The standard streams: a client's input and a learner's output.

pub mod output_file;
pub mod stdin;
pub mod stdout;
