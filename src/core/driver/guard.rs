//! Decides which sealed packets to accept: those from holders of a key that run now, each once.
//!
//! Before a key has proven a packet, only its header is read. The key for this proof is derived
//! from the configured key and the sender. It is kept with the windows of that sender in a table,
//! which only proven packets enter. So nobody without a key can fill the table. A forged packet of
//! an unknown sender costs the derivation and the proof, 0.2 µs, which is a fraction of what the
//! kernel needs to deliver it.
//!
//! A packet is accepted once. It is sealed for the address that it was sent to, so nobody can
//! replay it to another socket. Each socket has its own window for each sender, because a sender
//! numbers its packets over all destinations, and the sockets are read one after the other. With
//! one window, packets in one socket would look too old after another socket was read. Within a
//! socket the network may reorder 4,032 packets of a sender.
//!
//! A window knows only what has come. A process that has just started has heard nothing, so every
//! recording would look new to it. That is why a sender must also [answer](Presence) this process.

mod window;

use crate::driver::presence::Presence;
use crate::driver::senders::table_len;
use crate::protocol::Nanos;
use alloc::boxed::Box;
use core::net::SocketAddr;
use window::{ReplayWindow, Windows};
use wire::sealing::{Destination, Seal, Subkey, secret};
use wire::{Keys, Packet, ProcessId, Refusal};

/// A process has at most this many sockets: three groups and its own.
pub const SOCKETS: usize = 4;

/// Opens the packets that arrive.
pub struct Guard {
    keys: Keys,
    presence: Presence,
    /// For each place in `presence`, the key of that start and the id of the key that it comes from.
    subkeys: Box<[Option<(u8, Subkey)>]>,
    /// For each place, one window for each socket.
    windows: Windows<SOCKETS>,
}

impl Guard {
    /// Allocates everything it will ever use. `suspect`: how long an answer counts.
    pub fn new(keys: Keys, me: ProcessId, suspect: Nanos) -> Guard {
        Guard {
            presence: Presence::new(me, suspect, secret(keys.first(), me)),
            keys,
            subkeys: (0..table_len(me.role)).map(|_| None).collect(),
            windows: Windows::new(table_len(me.role)),
        }
    }

    /// Who has answered this process.
    #[inline]
    pub fn presence(&mut self) -> &mut Presence {
        &mut self.presence
    }

    /// Uses other keys from now on. The guard remembers whom it has heard.
    pub fn replace(&mut self, keys: Keys) {
        self.keys = keys;
        self.subkeys.fill(None);
    }

    /// Opens a packet in place. It came from this address to the socket with this index, which gets
    /// packets for these destinations.
    ///
    /// # Errors
    /// Why the packet is refused. Its bytes may be damaged then.
    pub fn open<'a>(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        (socket, destinations): (usize, &[Destination]),
        bytes: &'a mut [u8],
    ) -> Result<Packet<'a>, Refusal> {
        let packet = self.authenticate((socket, destinations), bytes)?;
        self.accept(now, from, socket, &packet).map(|()| packet)
    }

    /// The first half of [`Guard::open`]: proves that a holder of a key made the packet.
    ///
    /// # Errors
    /// As [`Guard::open`].
    #[inline]
    pub fn authenticate<'a>(
        &mut self,
        (socket, destinations): (usize, &[Destination]),
        bytes: &'a mut [u8],
    ) -> Result<Packet<'a>, Refusal> {
        let seal = Seal::of(bytes)?;
        if !destinations.contains(&seal.to) {
            return Err(Refusal::Misdirected { to: seal.to });
        }
        let Some(key) = self.keys.get(seal.key) else { return Err(Refusal::Sealed { key: seal.key }) };
        let known = self.unseen(socket, seal.sender, seal.cluster, seal.sequence)?;
        if let Some((made_of, subkey)) = known.and_then(|at| self.subkeys[at].as_ref())
            && *made_of == seal.key
        {
            return subkey.open(&seal, bytes);
        }
        let subkey = Subkey::new(key, seal.cluster, seal.sender);
        let packet = subkey.open(&seal, bytes)?;
        if let Some(at) = known {
            self.subkeys[at] = Some((seal.key, subkey));
        }
        Ok(packet)
    }

    /// The second half: checks that an authentic packet is new, and that its sender runs.
    ///
    /// # Errors
    /// As [`Guard::open`].
    #[inline]
    pub fn accept(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        socket: usize,
        packet: &Packet<'_>,
    ) -> Result<(), Refusal> {
        let (sender, cluster, sequence) =
            (packet.sender, packet.header.cluster.get(), packet.header.sequence());
        let known = self.unseen(socket, sender, cluster, sequence)?;
        if self.presence.is_exempt(packet) {
            return Ok(());
        }
        let at = known.unwrap_or_else(|| {
            let at = self.presence.enter(sender, cluster);
            self.subkeys[at] = None;
            self.windows.get_mut(at).iter_mut().for_each(ReplayWindow::clear);
            at
        });
        let checked = self.presence.check(now, at, from, packet);
        // What came too early to be believed may say so once.
        if matches!(checked, Ok(()) | Err(Refusal::Unanswered { questions: 0 })) {
            self.windows.get_mut(at)[socket].mark(sequence);
        }
        checked
    }

    /// Refuses a packet that this socket has seen. Otherwise returns its sender's place, if it has one.
    #[inline]
    fn unseen(
        &self,
        socket: usize,
        sender: ProcessId,
        cluster: u32,
        sequence: u64,
    ) -> Result<Option<usize>, Refusal> {
        match self.presence.find(sender, cluster) {
            Some(at) if self.windows.get(at).is_some_and(|windows| !windows[socket].is_new(sequence)) => {
                Err(Refusal::Replayed { sequence })
            }
            known => Ok(known),
        }
    }
}

#[cfg(test)]
mod tests;
