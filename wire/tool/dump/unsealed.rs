//! Opens the sealed packets of a stream.

use super::{DatagramStream, StreamItem};
use crate::capture::{CaptureGaps, CapturedDatagram, SkippedFrames};
use crate::version5;
use wire::Keys;
use wire::sealing::Opener;

/// A stream whose sealed packets are replaced by what they would be without a key. Those that
/// cannot be opened stay sealed.
pub struct Unsealed<S> {
    stream: S,
    opener: Opener,
    keys: Keys,
}

impl<S> Unsealed<S> {
    pub fn new(stream: S, keys: Keys) -> Unsealed<S> {
        Unsealed { stream, opener: Opener::new(keys.clone()), keys }
    }
}

impl<S: DatagramStream> DatagramStream for Unsealed<S> {
    fn next(&mut self, spare: &mut Vec<u8>) -> StreamItem {
        match self.stream.next(spare) {
            StreamItem::Datagram(datagram) => {
                StreamItem::Datagram(unsealed(&mut self.opener, &self.keys, datagram))
            }
            other => other,
        }
    }

    fn skipped(&self) -> SkippedFrames {
        self.stream.skipped()
    }

    fn gaps(&self) -> CaptureGaps {
        self.stream.gaps()
    }
}

impl DatagramStream for Box<dyn DatagramStream + '_> {
    fn next(&mut self, spare: &mut Vec<u8>) -> StreamItem {
        (**self).next(spare)
    }

    fn skipped(&self) -> SkippedFrames {
        (**self).skipped()
    }

    fn gaps(&self) -> CaptureGaps {
        (**self).gaps()
    }
}

/// Opens the packets of a datagram. If the datagram was cut, its last packet stays sealed, because
/// its proof is missing.
fn unsealed(opener: &mut Opener, keys: &Keys, datagram: CapturedDatagram) -> CapturedDatagram {
    let mut bytes = Vec::with_capacity(datagram.bytes.len());
    for packet in wire::split(&datagram.bytes) {
        match version5::unseal(packet, keys) {
            Some(opened) => bytes.extend(opened),
            None => opener.unseal(packet, &mut bytes),
        }
    }
    CapturedDatagram { bytes, ..datagram }
}
