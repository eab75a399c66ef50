//! A descriptor that any thread can make readable: an eventfd on Linux, and a pipe elsewhere.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

pub struct Bell {
    reader: OwnedFd,
    /// `None`: the reader is an eventfd, which also takes the writes.
    writer: Option<OwnedFd>,
}

impl Bell {
    #[cfg(target_os = "linux")]
    pub fn new() -> io::Result<Bell> {
        use rustix::event::{EventfdFlags, eventfd};
        Ok(Bell { reader: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?, writer: None })
    }

    #[cfg(not(target_os = "linux"))]
    pub fn new() -> io::Result<Bell> {
        let (reader, writer) = io::pipe()?;
        rustix::io::ioctl_fionbio(&reader, true)?;
        rustix::io::ioctl_fionbio(&writer, true)?;
        Ok(Bell { reader: reader.into(), writer: Some(writer.into()) })
    }

    pub fn ring(&self) {
        let writer = self.writer.as_ref().unwrap_or(&self.reader);
        let _ = rustix::io::write(writer, &1_u64.to_ne_bytes()); // a full one is readable, too
    }

    /// A pipe that has rung very often stays readable, and is cleared again.
    pub fn clear(&self) {
        let _ = rustix::io::read(&self.reader, &mut [0; 64]);
    }
}

impl AsRawFd for Bell {
    fn as_raw_fd(&self) -> RawFd {
        self.reader.as_raw_fd()
    }
}
