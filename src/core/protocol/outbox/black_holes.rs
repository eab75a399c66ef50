//! The paths on which a role's driver has found that long packets vanish.

use super::{Outbox, To};
use crate::limits::ACCEPTORS_MAX;
use crate::protocol::Nanos;
use wire::{BlackHoles, LISTENERS_MAX, Listener, Role};
use zerocopy::IntoBytes;

const _: () = assert!(ACCEPTORS_MAX <= LISTENERS_MAX);

/// The servers behind black holes, and until when each is reported.
#[derive(Clone, Default)]
pub struct BlackHoleList(pub(crate) heapless::Vec<(Listener, Nanos), ACCEPTORS_MAX>);

impl BlackHoleList {
    /// Sends the list to the watchers, unless it is empty.
    pub fn tell_watchers(self, now: Nanos, out: &mut Outbox) {
        let recent = self.0.iter().filter(|(_, until)| now < *until);
        let servers: heapless::Vec<Listener, ACCEPTORS_MAX> = recent.map(|(server, _)| *server).collect();
        if !servers.is_empty() {
            let probe_bytes = ((out.layout().packet - out.host().headroom) as u16).into();
            out.send(To::Group(Role::Proposer), &BlackHoles { probe_bytes }, &[servers.as_bytes()]);
        }
    }
}
