//! A replica's state, for `paxos backup` and `paxos restore`.

pub use super::directory::SnapshotDirectory;
pub use super::replay::files::ArchiveFiles;

use super::transfer::{self, Secrets};
use paxos_engine::conf::Conf;
use paxos_replica::SILENCE_MAX;
use paxos_replica::snapshot::SnapshotReader;
use std::io::{self, ErrorKind, Read};
use std::net::SocketAddr;
use std::time::Duration;

/// Asks the learner at `peer` for its replica's state. `None`: it has no replica, or that offers no snapshot.
pub fn fetch_state(conf: &Conf, peer: SocketAddr) -> io::Result<Option<SnapshotReader<impl Read + use<>>>> {
    let secrets = Secrets::of(conf).map_err(io::Error::other)?;
    let fetch = |stream| transfer::fetch(stream, &secrets, Duration::from_nanos(SILENCE_MAX));
    match transfer::connect(peer).and_then(fetch) {
        Err(error) if matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::NotFound) => Ok(None),
        download => download.map(Some),
    }
}
