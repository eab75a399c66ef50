//! Proves, decrypts and seals packets in a cluster with a key. SIGHUP makes it read the keys again.

use super::guard::Guard;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::presence::Presence;
use std::io::{self, Read};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use wire::sealing::{Destination, Sealer};
use wire::{Keys, PACKET_MAX, Packet, ProcessId, Refusal};

/// The keys of a process and what it knows of other senders.
pub struct Authenticator {
    guard: Guard,
    /// The file of the keys.
    path: PathBuf,
    encrypts: bool,
    /// Becomes readable after SIGHUP, if that is caught.
    pub hangups: Option<UnixStream>,
    /// Holds the original of a packet that is decrypted in place, for the trace.
    copy: Box<[u8; PACKET_MAX]>,
}

impl Authenticator {
    /// Reads the keys. `reloads`: catches SIGHUP from now on. `suspect`: how long other processes are
    /// believed to run after they have said so.
    ///
    /// # Errors
    /// A sentence about the file, or about what the system did not grant.
    pub fn open(
        path: PathBuf,
        (encrypts, reloads): (bool, bool),
        me: ProcessId,
        suspect: Nanos,
    ) -> Result<(Authenticator, Keys), String> {
        let keys = Keys::load(&path).map_err(|error| error.to_string())?;
        let hangups = reloads.then(hangups).transpose();
        let hangups = hangups.map_err(|error| format!("cannot catch SIGHUP: {error}"))?;
        let guard = Guard::new(keys.clone(), me, suspect);
        Ok((Authenticator { guard, path, encrypts, hangups, copy: Box::new([0; PACKET_MAX]) }, keys))
    }

    /// Seals this process's packets with the first of these keys.
    pub fn sealer(&self, keys: &Keys, cluster: u32, me: ProcessId) -> Sealer {
        Sealer::new(keys.first(), cluster, me, self.encrypts)
    }

    /// Reads the keys again after SIGHUP. Returns the new sealer, or `None` if the file is wrong.
    /// Then the old keys stay in use.
    pub fn reload(&mut self, cluster: u32, me: ProcessId) -> Option<Sealer> {
        // Several signals need only one reading.
        let mut told = [0; 64];
        if let Some(hangups) = &mut self.hangups {
            while matches!(hangups.read(&mut told), Ok(read) if read == told.len()) {}
        }
        match Keys::load(&self.path) {
            Ok(keys) => {
                let sealer = self.sealer(&keys, cluster, me);
                log::info!(target: "paxos", "{}", self.text(&keys));
                self.guard.replace(keys);
                Some(sealer)
            }
            Err(error) => {
                log::error!(target: "paxos", "{error}; the keys from before stay in use");
                None
            }
        }
    }

    /// Opens a packet in place. It came from this address to the socket with this index, which gets
    /// packets for these destinations.
    /// With `keep`, this also returns the packet as it came.
    pub fn receive<'a, 'b>(
        &'a mut self,
        now: Nanos,
        from: SocketAddr,
        socket: (usize, &[Destination]),
        bytes: &'b mut [u8],
        keep: bool,
    ) -> (&'a [u8], Result<Packet<'b>, Refusal>) {
        let copy = &mut self.copy[..bytes.len()];
        if keep {
            copy.copy_from_slice(bytes);
        }
        (copy, self.guard.open(now, from, socket, bytes))
    }

    /// Who has answered this process.
    pub fn presence(&mut self) -> &mut Presence {
        self.guard.presence()
    }

    /// Reads a packet that this process has sealed itself.
    pub fn read_own(&mut self, sealer: &Sealer, bytes: &[u8]) -> Result<Packet<'_>, Refusal> {
        let copy = &mut self.copy[..bytes.len()];
        copy.copy_from_slice(bytes);
        sealer.read(copy)
    }

    /// `sealing with key 2, and accepting key 1; encrypting`
    pub fn text(&self, keys: &Keys) -> String {
        let others = keys.ids();
        let others = others.split_once(", ").map_or(String::new(), |(_, others)| {
            let s = if others.contains(',') { "s" } else { "" };
            format!(", and accepting key{s} {others}")
        });
        let encrypting = if self.encrypts { "; encrypting" } else { "" };
        format!("sealing with key {}{others}{encrypting}", keys.first().id())
    }
}

/// A stream that becomes readable after every SIGHUP.
fn hangups() -> io::Result<UnixStream> {
    let (read, write) = UnixStream::pair()?;
    read.set_nonblocking(true)?;
    signal_hook::low_level::pipe::register(signal_hook::consts::SIGHUP, write)?;
    Ok(read)
}
