//! Buffers the output until there is much of it, or until the input has to wait.

use std::cell::RefCell;
use std::io::{self, Read, Write};

/// How many bytes are buffered before they are written.
const FULL: usize = 64 << 10;

/// A buffered writer. The inputs share it, see [`FlushFirst`].
pub struct Output<W>(RefCell<PendingText<W>>);

struct PendingText<W> {
    text: String,
    to: W,
    /// The first error. Nothing is written after it.
    failed: Option<io::Error>,
}

impl<W: Write> Output<W> {
    /// `to` needs no buffer of its own.
    pub fn new(to: W) -> Output<W> {
        Output(RefCell::new(PendingText { text: String::with_capacity(2 * FULL), to, failed: None }))
    }

    /// Lets `print` append to the buffer.
    pub(crate) fn with(&self, print: impl FnOnce(&mut String)) {
        print(&mut self.0.borrow_mut().text);
    }

    /// Returns false if writing has failed.
    pub(crate) fn flush_when_full(&self) -> bool {
        self.0.borrow().text.len() < FULL || self.flush()
    }

    /// Writes the buffer. Returns false if writing has failed.
    pub fn flush(&self) -> bool {
        let buffer = &mut *self.0.borrow_mut();
        if buffer.failed.is_none() && !buffer.text.is_empty() {
            let written = buffer.to.write_all(buffer.text.as_bytes());
            buffer.failed = written.and_then(|()| buffer.to.flush()).err();
            buffer.text.clear();
        }
        buffer.failed.is_none()
    }

    /// Writes the buffer. Returns the first error since the start.
    pub(crate) fn finish(&self) -> io::Result<()> {
        self.flush();
        self.0.borrow_mut().failed.take().map_or(Ok(()), Err)
    }
}

/// An input that flushes the output before it reads, because reading may wait.
pub struct FlushFirst<'a, R, W> {
    input: R,
    output: &'a Output<W>,
}

impl<'a, R, W> FlushFirst<'a, R, W> {
    /// `output` is what prints the packets of this input.
    pub fn new(input: R, output: &'a Output<W>) -> FlushFirst<'a, R, W> {
        FlushFirst { input, output }
    }
}

impl<R: Read, W: Write> Read for FlushFirst<'_, R, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Without a reader of the output, the input pauses for good. An end would pass for a cut file.
        if self.output.flush() { self.input.read(buffer) } else { Err(io::ErrorKind::WouldBlock.into()) }
    }
}
