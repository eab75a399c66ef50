//! The decisions of a replicated state machine, without I/O.
