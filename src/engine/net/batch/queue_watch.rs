//! Makes Linux report the packets that the queue of the host's own interface drops.
//!
//! Without `IP_RECVERR` such a packet counts as sent (send(2)). With it, every ICMP error from a dead
//! peer fails a later send and wakes the reactor. So the option is on only during some sends: during
//! samples while the socket is busy, and during all sends after a drop.

use crate::system::udp::report_errors;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

/// A sample needs so many bytes and this time since the last one.
const SAMPLE_BYTES: u64 = 16 << 10;
const SAMPLE_TIME: Duration = Duration::from_millis(5);
/// How long all sends are watched after a drop.
const ALERT_TIME: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct QueueWatch {
    unwatched_bytes: u64,
    watched_at: Option<Instant>,
    dropped_at: Option<Instant>,
    /// The option is on for IPv6, or else for IPv4.
    is_on_for_v6: Option<bool>,
    /// An ICMP error that came during the last watch may still fail a send.
    may_have_error: bool,
}

impl QueueWatch {
    /// Watches the sends from now on, if that is due.
    #[inline]
    pub fn begin(&mut self, socket: &UdpSocket, is_v6: bool) {
        if self.is_on_for_v6.is_some() || self.unwatched_bytes < SAMPLE_BYTES && self.dropped_at.is_none() {
            return;
        }
        let now = Instant::now();
        self.dropped_at.take_if(|at| now >= *at + ALERT_TIME);
        if self.dropped_at.is_some() || self.watched_at.is_none_or(|at| now >= at + SAMPLE_TIME) {
            self.watched_at = Some(now);
            self.is_on_for_v6 = report_errors(socket, is_v6, true).is_ok().then_some(is_v6);
            self.may_have_error = self.is_on_for_v6.is_some();
        }
        self.unwatched_bytes = 0;
    }

    /// The sends have ended, after so many bytes.
    #[inline]
    pub fn end(&mut self, socket: &UdpSocket, bytes: u64) {
        self.unwatched_bytes += bytes;
        if let Some(is_v6) = self.is_on_for_v6.take() {
            forget_errors(socket, is_v6);
        }
    }

    pub fn note_drop(&mut self) {
        self.dropped_at = Some(Instant::now());
    }

    /// A send has failed otherwise. Returns whether the watch may be the cause, and ends it if so.
    pub fn takes_blame(&mut self, socket: &UdpSocket, is_v6: bool) -> bool {
        if self.may_have_error {
            forget_errors(socket, self.is_on_for_v6.take().unwrap_or(is_v6));
        }
        std::mem::take(&mut self.may_have_error)
    }
}

/// Turns the option off, which also empties the socket's queue of errors.
pub(super) fn forget_errors(socket: &UdpSocket, is_v6: bool) {
    // Both calls can fail only on a socket that is unusable anyway.
    let _ = report_errors(socket, is_v6, false);
    let _ = socket.take_error();
}
