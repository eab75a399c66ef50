//! The file with the keys of a cluster. SIGHUP makes a process read it again.

use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use wire::Keys;

/// Where the keys come from.
pub struct KeyFile {
    path: PathBuf,
    encrypts: bool,
    /// Becomes readable after SIGHUP, if that is caught.
    pub hangups: Option<UnixStream>,
}

impl KeyFile {
    /// Reads the keys. `reloads`: catches SIGHUP from now on.
    ///
    /// # Errors
    /// A sentence about the file, or about what the system did not grant.
    pub fn open(path: PathBuf, encrypts: bool, reloads: bool) -> Result<(KeyFile, Keys), String> {
        let keys = Keys::load(&path).map_err(|error| error.to_string())?;
        let hangups = reloads.then(hangups).transpose();
        let hangups = hangups.map_err(|error| format!("cannot catch SIGHUP: {error}"))?;
        Ok((KeyFile { path, encrypts, hangups }, keys))
    }

    /// Reads the keys again after SIGHUP.
    ///
    /// # Errors
    /// A sentence about the file, which is also logged.
    pub fn reload(&mut self) -> Result<Keys, String> {
        // Several signals need only one reading.
        let mut told = [0; 64];
        if let Some(hangups) = &mut self.hangups {
            while matches!(hangups.read(&mut told), Ok(read) if read == told.len()) {}
        }
        match Keys::load(&self.path) {
            Ok(keys) => {
                log::info!(target: "paxos", "{}", self.text(&keys));
                Ok(keys)
            }
            Err(error) => {
                log::error!(target: "paxos", "{error}; the keys from before stay in use");
                Err(error.to_string())
            }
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
