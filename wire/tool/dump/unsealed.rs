//! Opens the sealed packets of a stream.

use super::{DatagramStream, StreamItem};
use crate::capture::{CaptureGaps, CapturedDatagram, SkippedFrames};
use crate::outline::Outline;
use crate::version5;
use wire::sealing::Opener;
use wire::{Body, Bundle, Keys, Kind, Layout, Packet, Stamp};

/// A stream whose sealed packets are replaced by what they would be without a key. Those that
/// cannot be opened stay sealed.
pub struct Unsealed<'a> {
    stream: Box<dyn DatagramStream + 'a>,
    opener: Opener,
    keys: Keys,
}

impl<'a> Unsealed<'a> {
    pub fn new(stream: Box<dyn DatagramStream + 'a>, keys: Keys) -> Unsealed<'a> {
        Unsealed { stream, opener: Opener::new(keys.clone()), keys }
    }
}

impl DatagramStream for Unsealed<'_> {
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

/// Opens the packets of a datagram. If the datagram was cut, its last packet is only decrypted,
/// because its proof is missing.
fn unsealed(opener: &mut Opener, keys: &Keys, datagram: CapturedDatagram) -> CapturedDatagram {
    let mut bytes = Vec::with_capacity(datagram.bytes.len());
    for packet in wire::split(&datagram.bytes) {
        match version5::unseal(packet, keys) {
            Some(opened) => bytes.extend(opened),
            None => {
                let start = bytes.len();
                opener.unseal(packet, &mut bytes);
                if let Some(bundle) = with_opened_packets(opener, &bytes[start..]) {
                    bytes.splice(start.., bundle);
                } else if datagram.truncated.is_some() {
                    opener.decrypt_cut(&mut bytes[start..]);
                }
            }
        }
    }
    CapturedDatagram { bytes, ..datagram }
}

/// Opens the packets of a bundle, which have seals of their own. `None`: it is no bundle.
fn with_opened_packets(opener: &mut Opener, bytes: &[u8]) -> Option<Vec<u8>> {
    Outline::of(bytes).filter(|outline| outline.kind == Kind::Bundle)?;
    let Ok(Packet { header, sender, body: Body::Bundle(body, tail), .. }) = Packet::parse(bytes) else {
        return None;
    };
    let mut opened = Vec::with_capacity(tail.len());
    for packet in Bundle::packets(tail) {
        opened.push(packet.receivers);
        opener.unseal(packet.bytes, &mut opened);
    }
    let layout = Layout { packet: bytes.len(), cluster: header.cluster.get(), trailer: 0 };
    let stamp = Stamp { sequence: header.sequence(), log: header.log.get(), flags: header.flags };
    let mut bundle = vec![0; bytes.len()];
    let length = wire::encode(&mut bundle, layout, sender, stamp, body, &[&opened]);
    bundle.truncate(length);
    Some(bundle)
}
