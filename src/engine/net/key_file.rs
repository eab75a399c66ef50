//! The file with the keys of a cluster. SIGHUP makes a process read it again.

use crate::logging as log;
use paxos_core::protocol::{Outbox, To};
use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use wire::{HeldKey, KeyList, Keys, Role};
use zerocopy::IntoBytes;

/// Where the keys come from.
pub struct KeyFile {
    path: PathBuf,
    encrypts: bool,
    /// The keys that are in use.
    held: Vec<HeldKey>,
    /// Becomes readable after SIGHUP, if that is caught.
    pub hangups: Option<UnixStream>,
}

/// What is wrong with a key file, and what to do. It never contains a key.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct KeyFileError(String);

impl KeyFile {
    /// Reads the keys.
    pub fn open(path: PathBuf, encrypts: bool) -> Result<(KeyFile, Keys), KeyFileError> {
        let keys = Keys::load(&path).map_err(KeyFileError)?;
        // The program may change its working directory before it reloads the keys.
        let path = std::path::absolute(&path).unwrap_or(path);
        Ok((KeyFile { path, encrypts, held: keys.held().to_vec(), hangups: None }, keys))
    }

    /// Catches SIGHUP from now on.
    pub fn catch_hangups(&mut self) -> io::Result<()> {
        let (read, write) = UnixStream::pair()?;
        read.set_nonblocking(true)?;
        signal_hook::low_level::pipe::register(signal_hook::consts::SIGHUP, write)?;
        self.hangups = Some(read);
        Ok(())
    }

    /// Reads the keys again after SIGHUP. It also logs a failure.
    pub fn reload(&mut self) -> Result<Keys, KeyFileError> {
        // Several signals need only one reading.
        let mut told = [0; 64];
        if let Some(hangups) = &mut self.hangups {
            while matches!(hangups.read(&mut told), Ok(read) if read == told.len()) {}
        }
        match Keys::load(&self.path) {
            Ok(keys) => {
                self.held = keys.held().to_vec();
                log::info!(target: "paxos", "{}", self.text(&keys));
                Ok(keys)
            }
            Err(error) => {
                log::error!(target: "paxos", "{error}; the previous keys stay in use");
                Err(KeyFileError(error))
            }
        }
    }

    /// Lists the keys for watchers while there are several. The seal tells them about a single one.
    pub fn tell_watchers(&self, out: &mut Outbox) {
        if let [sealing, accepted @ ..] = &self.held[..]
            && !accepted.is_empty()
        {
            out.send(To::Group(Role::Proposer), &KeyList { sealing: *sealing }, &[accepted.as_bytes()]);
        }
    }

    /// `sealing with key 2, and accepting key 1; encrypting`
    pub fn text(&self, keys: &Keys) -> String {
        let others = keys.ids();
        let others = others.split_once(", ").map_or(String::new(), |(_, others)| {
            let s = if others.contains(',') { "s" } else { "" };
            format!(", and accepting key{s} {others}")
        });
        let encrypting = if self.encrypts { "; encrypting" } else { "" };
        format!("authenticating packets with key {}{others}{encrypting}", keys.first().id())
    }
}
