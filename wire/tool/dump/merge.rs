//! Merges several captures by time. Of each input it holds only the next datagram.

use super::Host;
use crate::capture::{Capture, CaptureError, CaptureGaps, CapturedDatagram, SkippedFrames};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::Read;

/// How many datagrams come from other inputs before an input without data is asked again.
const PATIENCE: u32 = 256;

/// Datagrams in the order in which they are to be printed.
pub trait DatagramStream {
    /// The next step. The datagram takes over the allocation of `spare`.
    fn next(&mut self, spare: &mut Vec<u8>) -> StreamItem;

    /// The frames skipped so far.
    fn skipped(&self) -> SkippedFrames;

    /// The gaps found so far.
    fn gaps(&self) -> CaptureGaps {
        CaptureGaps::default()
    }
}

/// What a stream returns.
#[derive(Debug)]
pub enum StreamItem {
    /// The next one in the order of the input.
    Datagram(CapturedDatagram),
    /// There is no data yet.
    Pending,
    /// Something could not be read. More may follow.
    Failed(CaptureError),
    /// Nothing more will come.
    End,
}

impl<R: Read> DatagramStream for Capture<R> {
    fn next(&mut self, spare: &mut Vec<u8>) -> StreamItem {
        match self.next_with(spare) {
            Some(Ok(datagram)) => StreamItem::Datagram(datagram),
            Some(Err(error)) if error.is_pending() => StreamItem::Pending,
            Some(Err(error)) => StreamItem::Failed(error),
            None => StreamItem::End,
        }
    }

    fn skipped(&self) -> SkippedFrames {
        Capture::skipped(self)
    }

    fn gaps(&self) -> CaptureGaps {
        Capture::gaps(self)
    }
}

/// A stream with the name that messages use.
pub struct CaptureInput<'a> {
    /// Usually the path of the capture, as the user wrote it.
    pub name: String,
    /// Usually a [`Capture`].
    pub stream: Box<dyn DatagramStream + 'a>,
}

/// The datagrams of all inputs. Each time the earliest of the next datagrams comes out, so the
/// datagrams of one input keep their order even if its clock was set back.
pub struct Merge<'a> {
    heads: Vec<Head<'a>>,
    /// The time and index of each input that has a datagram. Of equal times, the input that was named
    /// first comes first.
    ready: BinaryHeap<Reverse<(i64, usize)>>,
    /// The inputs to ask before the next datagram is chosen.
    due: Vec<usize>,
    /// The inputs that had no data when they were last asked.
    pending: Vec<usize>,
    /// The inputs that have ended, in that order.
    pub ended: Vec<usize>,
    /// Datagrams returned since inputs without data were last asked.
    taken: u32,
    spare: Vec<u8>,
}

/// An input and its next datagram.
struct Head<'a> {
    name: String,
    /// `None` after its end, so that many files in a row do not all keep their buffers.
    stream: Option<Box<dyn DatagramStream + 'a>>,
    next: Option<CapturedDatagram>,
    skipped: SkippedFrames,
    gaps: CaptureGaps,
}

impl<'a> Merge<'a> {
    pub fn new(inputs: Vec<CaptureInput<'a>>) -> Merge<'a> {
        let (skipped, gaps) = Default::default();
        let head =
            |CaptureInput { name, stream }| Head { name, stream: Some(stream), next: None, skipped, gaps };
        Merge {
            due: (0..inputs.len()).collect(),
            heads: inputs.into_iter().map(head).collect(),
            ready: BinaryHeap::new(),
            pending: Vec::new(),
            ended: Vec::new(),
            taken: 0,
            spare: Vec::new(),
        }
    }

    pub fn name(&self, at: usize) -> &str {
        &self.heads[at].name
    }

    /// Takes back a datagram, so that the next one can use its allocation.
    pub fn reuse(&mut self, datagram: CapturedDatagram) {
        self.spare = datagram.bytes;
    }

    /// Lets the host wait for more data. Returns false if no more will be read.
    pub fn wait(&self, host: &mut dyn Host) -> bool {
        !self.pending.is_empty() && host.wait()
    }

    /// The next datagram with the index of its input, unless no input has one now.
    pub fn poll(&mut self, host: &mut dyn Host) -> Option<(usize, CapturedDatagram)> {
        if self.taken >= PATIENCE || self.ready.is_empty() {
            self.taken = 0;
            self.due.append(&mut self.pending);
        }
        for at in self.due.drain(..) {
            let head = &mut self.heads[at];
            head.ask(&mut self.spare, host);
            match &head.next {
                Some(datagram) => self.ready.push(Reverse((datagram.time_ns, at))),
                None if head.stream.is_some() => self.pending.push(at),
                None => self.ended.push(at),
            }
        }
        let Reverse((_, at)) = self.ready.pop()?;
        self.taken += 1;
        self.due.push(at);
        self.heads[at].next.take().map(|datagram| (at, datagram))
    }

    /// The frames that all inputs skipped so far.
    pub fn skipped(&self) -> SkippedFrames {
        let all = self.heads.iter().map(|head| head.skipped);
        all.fold(SkippedFrames::default(), |sum, skipped| sum + skipped)
    }
}

impl Head<'_> {
    fn ask(&mut self, spare: &mut Vec<u8>, host: &mut dyn Host) {
        while let Some(stream) = &mut self.stream {
            let item = stream.next(spare);
            self.skipped = stream.skipped();
            if std::mem::replace(&mut self.gaps, stream.gaps()) != self.gaps {
                host.note_gaps(&self.name, self.gaps);
            }
            match item {
                StreamItem::Datagram(datagram) => self.next = Some(datagram),
                StreamItem::Pending => {}
                StreamItem::Failed(error) => {
                    host.failed(&self.name, error);
                    continue;
                }
                StreamItem::End => self.stream = None,
            }
            return;
        }
    }
}
