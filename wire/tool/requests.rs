//! Finds the catch-up request that has caused a packet.
//!
//! After an election a learner fetches its last batch again, to see that the new leader continues the same
//! log. The packets are those that repair a loss, and only the request shows the difference.

use crate::capture::CapturedDatagram;
use crate::outline::{Front, Outline};
use std::collections::VecDeque;
use std::net::SocketAddr;
use wire::{Body, Packet, Range, RangeRecord};

/// How many requests are kept. Each is answered within a round trip, or repeated.
const REQUESTS_MAX: usize = 1024;

#[derive(Clone, Copy)]
pub struct CatchUpRequest {
    pub from: SocketAddr,
    /// From its first instance to its last.
    span: Range,
    /// A learner asks only for what it has, so nothing was lost.
    pub is_comparison: bool,
}

/// The latest requests, the newest first.
#[derive(Default)]
pub struct Requests(VecDeque<CatchUpRequest>);

impl Requests {
    /// The request that a packet is, passes on or answers. It must see all requests. `packet` is `None` if the
    /// capture has cut it.
    pub fn cause(
        &mut self,
        datagram: &CapturedDatagram,
        outline: &Outline,
        packet: Option<&Packet>,
    ) -> Option<CatchUpRequest> {
        let (from, span, is_comparison) = match (packet.map(|packet| packet.body), outline.front) {
            (Some(Body::CatchUp(body, ranges)), _) => {
                (datagram.source, span(ranges), body.is_comparison(outline.sender.role, ranges))
            }
            (Some(Body::Fetch(body, ranges)), _) => match self.latest(body.to(), span(ranges).first) {
                // A proposer fetches for itself, or the capture lacks the request.
                None => (body.to(), span(ranges), false),
                request => return request,
            },
            (_, Front::Repair { instance, .. }) => return self.latest(datagram.destination, instance),
            _ => return None,
        };
        self.0.truncate(REQUESTS_MAX - 1);
        self.0.push_front(CatchUpRequest { from, span, is_comparison });
        self.0.front().copied()
    }

    /// The latest request for an instance from this address, or from anybody if it is that of a group.
    fn latest(&self, address: SocketAddr, instance: u64) -> Option<CatchUpRequest> {
        let is_receiver = |request: &CatchUpRequest| address.ip().is_multicast() || request.from == address;
        self.0.iter().copied().find(|request| request.span.contains(instance) && is_receiver(request))
    }
}

fn span(ranges: &[RangeRecord]) -> Range {
    let joined = RangeRecord::all(ranges).reduce(|first, last| Range::new(first.first, last.until));
    joined.unwrap_or_default()
}
