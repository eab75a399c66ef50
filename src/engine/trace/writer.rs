//! The thread that writes a trace. It starts a new file when the present one is long enough.
//!
//! Large blocks bypass the page cache (O_DIRECT). The cache would copy them, which costs more than
//! everything else that a trace does, and would evict other files. Direct writes need whole
//! sectors, so these blocks end with a filler. Small blocks go through the page cache. They let a
//! reader follow what happened a moment ago. When the disk falls behind, all blocks go through the
//! cache.

use super::TraceOptions;
use super::block::{TraceBlock, complete_sector, gap};
use crate::disk::direct_file::DirectFile;
use crate::disk::files::create_private;
use crate::logging as log;
use crate::signals::spawn_thread;
use paxos_core::limits::{TRACE_BLOCK, TRACE_BLOCK_MIN, TRACE_MEMORY};
use rustix::fs::{FlockOperation, flock};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TryRecvError, sync_channel};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Blocks of at least this many bytes bypass the cache. The filler is then a few percent at most.
const DIRECT_MIN: usize = 64 << 10;

/// The blocks that a process and its writer exchange, as the process sees them.
pub struct Blocks {
    /// Empty blocks. The last one is reused first, because it is still in the processor's cache.
    empty: Vec<TraceBlock>,
    /// How many blocks are with the writer, and not yet written.
    writing: usize,
    /// To the writer, until the trace ends. The flag says that the disk is falling behind.
    full: Option<SyncSender<(TraceBlock, bool)>>,
    written: Receiver<TraceBlock>,
    /// The writer has stopped, because a write failed.
    pub over: bool,
}

impl Blocks {
    /// An empty block, unless the writer has all of them or has stopped.
    pub fn take(&mut self) -> Option<TraceBlock> {
        loop {
            match self.written.try_recv() {
                Ok(block) => self.put_back(block),
                Err(TryRecvError::Empty) => return self.empty.pop(),
                Err(TryRecvError::Disconnected) => {
                    self.over = true;
                    return None;
                }
            }
        }
    }

    /// Hands a block to the writer.
    pub fn give(&mut self, block: TraceBlock) {
        if block.is_empty() {
            return self.empty.push(block);
        }
        let behind = self.writing > self.empty.len();
        self.writing += 1;
        if let Some(full) = &self.full {
            let _ = full.send((block, behind)); // there is room for all blocks; `take` notices an end
        }
    }

    /// Waits until all blocks are written, or until the deadline.
    pub fn wait_until_written(&mut self, deadline: Instant) {
        while self.is_writing() {
            match self.written.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(block) => self.put_back(block),
                Err(RecvTimeoutError::Timeout) => return,
                Err(RecvTimeoutError::Disconnected) => self.over = true,
            }
        }
    }

    /// Ends the writer, and waits until it has released the file, or until the deadline.
    pub fn close(&mut self, deadline: Instant) {
        self.full = None;
        self.wait_until_written(deadline);
        if !self.is_writing() {
            // No block is left, so this returns when the thread ends.
            let _ = self.written.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        }
    }

    /// Whether the writer still has blocks to write.
    pub fn is_writing(&self) -> bool {
        self.writing > 0 && !self.over
    }

    fn put_back(&mut self, mut block: TraceBlock) {
        block.clear();
        self.empty.push(block);
        self.writing -= 1;
    }
}

/// The file that the blocks go to.
pub struct Writer {
    path: PathBuf,
    file: File,
    /// The same file for large blocks. `None` for a pipe or a device, which cannot be renamed or
    /// truncated either.
    direct: Option<DirectFile>,
    /// The length of the whole blocks in `file`.
    length: usize,
    /// Where the last of them begins.
    last_block: usize,
    /// The length after which a new file begins.
    length_max: usize,
    /// The beginning of every file.
    header: Vec<u8>,
}

/// Why a trace cannot begin.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    #[error("--trace {0}: {1}")]
    File(PathBuf, io::Error),
    #[error("--trace {0}: this is a directory; name a file in it")]
    Directory(PathBuf),
    #[error("--trace {0}: another process writes it; give each process a file of its own")]
    InUse(PathBuf),
    #[error("cannot start a thread for the trace: {0}")]
    Thread(io::Error),
}

impl Writer {
    pub fn open(options: &TraceOptions, header: Vec<u8>) -> Result<Writer, TraceError> {
        let path = options.path.clone();
        let refused = |error| TraceError::File(path.clone(), error);
        let (path, (file, direct)) = match fs::metadata(&path) {
            Ok(metadata) if metadata.is_dir() => {
                return Err(TraceError::Directory(path));
            }
            Ok(metadata) if !metadata.is_file() => {
                (path.clone(), (File::options().write(true).open(&path).map_err(refused)?, None))
            }
            found => {
                let former = if found.is_ok() { File::open(&path) } else { create_private(&path) };
                let former = former.map_err(refused)?;
                if flock(&former, FlockOperation::NonBlockingLockExclusive).is_err() {
                    return Err(TraceError::InUse(path));
                }
                // A rotation must rename the file, and not a symbolic link to it.
                let target = fs::canonicalize(&path).map_err(refused)?;
                if former.metadata().map_err(refused)?.len() > 0 {
                    fs::rename(&target, former_path(&target)).map_err(refused)?;
                }
                // An empty file stays in place, and `begin` locks it again.
                flock(&former, FlockOperation::Unlock).map_err(|error| refused(error.into()))?;
                let files = begin(&target).map_err(refused)?;
                (target, files)
            }
        };
        Ok(Writer { path, file, direct, length: 0, last_block: 0, length_max: options.bytes_max / 2, header })
    }

    /// Starts the thread, which ends when the blocks are closed and written.
    pub fn start(self) -> Result<Blocks, TraceError> {
        // A file holds at least a few blocks.
        let room = (self.length_max / 4).clamp(TRACE_BLOCK_MIN, TRACE_BLOCK);
        // Unused blocks take no memory. While the disk keeps up, one or two are in use.
        let empty: Vec<_> = (0..TRACE_MEMORY / room).map(|_| TraceBlock::new(room)).collect();
        let (full, blocks) = sync_channel(empty.len());
        let (done, written) = sync_channel(empty.len());
        let thread = spawn_thread("trace", move || self.run(blocks, &done));
        thread.map_err(TraceError::Thread)?;
        Ok(Blocks { empty, writing: 0, full: Some(full), written, over: false })
    }

    fn run(mut self, blocks: Receiver<(TraceBlock, bool)>, done: &SyncSender<TraceBlock>) {
        crate::system::process::yield_to_others();
        let mut result = self.write_header();
        while result.is_ok()
            && let Ok((mut block, behind)) = blocks.recv()
        {
            result = self.write(&mut block, behind);
            if result.is_ok() {
                let _ = done.send(block); // the process may have ended
            }
        }
        if let Err(error) = result {
            if self.direct.is_some() && self.length > 0 {
                // On a full disk the note takes the place of the last block.
                let _ = self.note_failure(self.length).or_else(|_| self.note_failure(self.last_block));
            }
            log::warn!(
                target: "paxos",
                "{}: {error}; tracing has stopped, and the process continues",
                self.path.display()
            );
        }
        // Closing the file would leave the lock with a child that another thread has just forked.
        let _ = flock(&self.file, FlockOperation::Unlock);
    }

    /// Cuts the file behind a whole block, and tells its readers that later packets are missing.
    fn note_failure(&mut self, length: usize) -> io::Result<()> {
        let mut note = Vec::new();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        wire::pcapng::statistics(&mut note, now.as_nanos() as u64, 0, 0, wire::pcapng::WRITE_FAILED);
        self.file.set_len(length as u64)?;
        self.file.write_all_at(&note, length as u64)
    }

    /// `behind`: the disk is falling behind, so the block goes through the cache.
    fn write(&mut self, block: &mut TraceBlock, behind: bool) -> io::Result<()> {
        let direct = self.direct.is_some() && !behind && block.len() >= DIRECT_MIN;
        let before = if direct { gap(self.length) } else { 0 };
        if direct {
            let length = block.len();
            complete_sector(block.records(), length);
        }
        let is_long = self.length + before + block.len() > self.length_max;
        if self.direct.is_some() && is_long && self.length > self.header.len() {
            fs::rename(&self.path, former_path(&self.path))?;
            (self.file, self.direct) = begin(&self.path)?;
            self.length = 0;
            self.write_header()?;
        }
        let begin = self.length;
        if !direct {
            return self.append(block.bytes()).map(|()| self.last_block = begin);
        }
        let mut filler = Vec::new();
        complete_sector(&mut filler, self.length);
        self.append(&filler)?;
        if let Some(file) = &mut self.direct {
            file.write_all_at(block.bytes(), self.length as u64)?;
        }
        (self.last_block, self.length) = (begin, self.length + block.len());
        Ok(())
    }

    fn write_header(&mut self) -> io::Result<()> {
        let header = std::mem::take(&mut self.header);
        let result = self.append(&header);
        (self.header, self.last_block) = (header, self.length);
        result
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self.direct {
            Some(_) => self.file.write_all_at(bytes, self.length as u64)?,
            None => self.file.write_all(bytes)?,
        }
        self.length += bytes.len();
        Ok(())
    }
}

/// Creates a file and locks it while it is being written.
fn begin(path: &Path) -> io::Result<(File, Option<DirectFile>)> {
    let file = create_private(path)?;
    flock(&file, FlockOperation::NonBlockingLockExclusive)?;
    let direct = DirectFile::new(File::options().write(true).open(path)?);
    Ok((file, Some(direct)))
}

/// `FILE.1`
fn former_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(".1");
    name.into()
}
