//! The system calls that only Linux has, beside a slower POSIX version of each.
//!
//! Both versions have the same modules with the same items, and those of `linux` say what an item
//! does. macOS gets the POSIX version. The feature `posix` selects it on Linux, where it is tested.
//! Its comments cite XNU 11417, the kernel of macOS 15.
//!
//! Syncs are not here. On macOS `File::sync_data` and `File::sync_all` use `F_FULLFSYNC`, which
//! flushes the drive's cache. A plain `fsync` does not, so never call that directly.

#[cfg(linux_layer)]
mod linux {
    pub mod datagrams;
    pub mod disk;
    pub mod memory;
    mod message;
    pub mod pipes;
    pub mod probes;
    pub mod process;
    pub mod selector;
    pub mod signals;
    pub mod tcp;
    pub mod timer;
    pub mod udp;
}
#[cfg(linux_layer)]
pub use linux::*;

#[cfg(not(linux_layer))]
mod posix {
    pub mod datagrams;
    pub mod disk;
    pub mod memory;
    pub mod pipes;
    pub mod probes;
    pub mod process;
    pub mod selector;
    pub mod signals;
    pub mod tcp;
    pub mod timer;
    pub mod udp;

    fn needs_linux<T>() -> std::io::Result<T> {
        Err(std::io::Error::new(std::io::ErrorKind::Unsupported, "it needs Linux"))
    }
}
#[cfg(not(linux_layer))]
pub use posix::*;

/// Whether this build uses the Linux version.
pub const IS_LINUX: bool = cfg!(linux_layer);
