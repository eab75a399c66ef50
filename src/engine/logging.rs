//! The macros of the crate `log`, for code that may run in a thread of the library.
//!
//! A log handler is the program's code, so these run it with the program's signal mask. Import this
//! module under the name `log`.

use crate::signals::ProgramCode;
use facade::{Log, Metadata, Record};

#[doc(hidden)]
pub use ::log as facade;
pub use ::log::{Level, log_enabled};

/// Passes each message on to the program's logger.
#[doc(hidden)]
pub struct ProgramLogger;

impl Log for ProgramLogger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        facade::logger().enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        let _code = ProgramCode::enter();
        facade::logger().log(record);
    }

    fn flush(&self) {}
}

#[doc(hidden)]
#[macro_export]
macro_rules! program_log {
    ($($argument:tt)+) => { $crate::logging::facade::log!(logger: $crate::logging::ProgramLogger, $($argument)+) };
}
pub use program_log as log;

#[doc(hidden)]
#[macro_export]
macro_rules! program_error {
    ($($argument:tt)+) => { $crate::logging::facade::error!(logger: $crate::logging::ProgramLogger, $($argument)+) };
}
pub use program_error as error;

#[doc(hidden)]
#[macro_export]
macro_rules! program_warn {
    ($($argument:tt)+) => { $crate::logging::facade::warn!(logger: $crate::logging::ProgramLogger, $($argument)+) };
}
pub use program_warn as warn;

#[doc(hidden)]
#[macro_export]
macro_rules! program_info {
    ($($argument:tt)+) => { $crate::logging::facade::info!(logger: $crate::logging::ProgramLogger, $($argument)+) };
}
pub use program_info as info;

#[doc(hidden)]
#[macro_export]
macro_rules! program_debug {
    ($($argument:tt)+) => { $crate::logging::facade::debug!(logger: $crate::logging::ProgramLogger, $($argument)+) };
}
pub use program_debug as debug;
