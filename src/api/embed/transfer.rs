//! Snapshots from one replica to another, over TCP.
//!
//! A replica that starts too late for the log asks another one, at the address from which that sends its
//! packets:
//!
//! ```text
//! asker   → "paxos snapshot 1", cluster id, key id, 16 random bytes
//! replica → 16 random bytes
//! asker   → an empty record
//! replica → the frames of a snapshot, a record each; or four bytes 0xff if it is busy
//! ```
//!
//! A record is its length and its bytes. In a cluster with a key the bytes are encrypted, and the random
//! ones make each connection's keys unique. So whoever has no key can neither read a snapshot nor send
//! one.
//!
//! A late replica asks each learner that it hears, and gives up after 20 s of pauses between its rounds. A
//! peer may be silent for a minute while it takes its snapshot. Each timeout doubles that, up to 16
//! minutes. A peer sends its early snapshot instead of a new one if that file is current and took long to
//! capture. It does so only once, in case the file is damaged.

use super::{Snapshot, lock, spawn};
use paxos_engine::clock;
use paxos_engine::conf::Conf;
use paxos_engine::logging as log;
use paxos_engine::signals::{ProgramStream, spawn_thread};
use paxos_engine::system::tcp;
use paxos_replica::SILENCE_MAX;
use paxos_replica::snapshot::{SnapshotHead, SnapshotReader, SnapshotWriter};
use rustix::net::sockopt;
use rustix::net::{Shutdown, shutdown};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use wire::sealing::StreamCipher;
use wire::{Keys, TRAILER_LEN};

const MAGIC: &[u8; 16] = b"paxos snapshot 1";
/// How long a connection may take to open. A firewall in front of a plain learner never answers.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(3500);
/// How long a peer may be silent during the handshake.
const PATIENCE: Duration = Duration::from_secs(10);
/// How many replicas one serves at the same time.
const PEERS: usize = 4;
/// How many connections may be open whose askers have not proved yet that they know the secrets.
const ASKERS: usize = 32;
/// In place of a record's length: the replica serves enough others.
const BUSY: u32 = u32::MAX;
/// How often an upload that cannot write checks whether its asker is still there.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// No record is longer: a frame of a snapshot and what it begins with.
const RECORD: usize = (1 << 20) + 64;

/// What both ends of a connection must have in common.
#[derive(Clone, Debug)]
pub struct Secrets {
    pub cluster: u32,
    /// `None`: nothing is encrypted.
    pub keys: Option<Keys>,
    key_file: Option<PathBuf>,
}

/// Each connection takes the secrets as they are when it opens, so new keys need no new listener.
pub type SharedSecrets = Arc<Mutex<Secrets>>;

impl Secrets {
    pub fn of(conf: &Conf) -> Result<Secrets, String> {
        // The program may change its working directory before it reloads the keys.
        let key_file = conf.key_file().map(|path| std::path::absolute(&path).unwrap_or(path));
        let mut secrets = Secrets { cluster: conf.layout().cluster, keys: None, key_file };
        secrets.reload().map(|()| secrets)
    }

    /// Reads the key file. Nothing changes if that fails.
    pub fn reload(&mut self) -> Result<(), String> {
        self.keys = self.key_file.as_deref().map(Keys::load).transpose()?;
        Ok(())
    }

    /// The ciphers of what an asker and of what a replica sends.
    fn ciphers(&self, key: u8, random: [[u8; 16]; 2]) -> io::Result<[Option<StreamCipher>; 2]> {
        let Some(keys) = &self.keys else { return Ok([None, None]) };
        let key = keys.get(key).ok_or_else(|| refused("it has another key"))?;
        Ok([0, 1].map(|direction| Some(StreamCipher::new(key, self.cluster, random, direction))))
    }
}

/// Answers other replicas, until it is dropped.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
    is_closed: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// `snapshot` returns the present state.
    pub fn start(
        listener: TcpListener,
        secrets: SharedSecrets,
        uploads: &Uploads,
        snapshot: impl Fn() -> Option<(SnapshotHead, Snapshot)> + Send + Sync + 'static,
    ) -> io::Result<Server> {
        let (own, threads) = (listener.try_clone()?, Arc::clone(&uploads.0));
        let is_closed = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&is_closed);
        let thread = spawn_thread("paxos listener", move || serve(own, &seen, secrets, &threads, snapshot))?;
        Ok(Server { listener, is_closed, thread: Some(thread) })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::Release);
        tcp::interrupt_accept(&self.listener);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The threads that answer askers. They outlive a [`Server`], so that a transfer survives a change of
/// address. Dropping this ends them and waits, because they run the program's code. Drop the server first.
#[derive(Default)]
pub struct Uploads(Arc<UploadThreads>);

type UploadThreads = Mutex<Vec<(Weak<TcpStream>, JoinHandle<()>)>>;

impl Drop for Uploads {
    fn drop(&mut self) {
        let threads = std::mem::take(&mut *lock(&self.0));
        for stream in threads.iter().filter_map(|(stream, _)| stream.upgrade()) {
            let _ = shutdown(stream, Shutdown::Both); // so the snapshot's next write fails
        }
        for (_, thread) in threads {
            let _ = thread.join(); // a panic has only ended that transfer
        }
    }
}

/// The connections of a server.
#[derive(Default)]
struct Connections {
    /// Those whose askers have proved nothing, the oldest first. It makes room for the next one, so nobody
    /// can keep replicas out with connections that say nothing.
    unproven: Vec<Arc<TcpStream>>,
    /// Each replica that gets a snapshot holds a copy.
    served: Arc<()>,
}

fn serve(
    listener: TcpListener,
    is_closed: &AtomicBool,
    secrets: SharedSecrets,
    threads: &UploadThreads,
    snapshot: impl Fn() -> Option<(SnapshotHead, Snapshot)> + Send + Sync + 'static,
) {
    let connections = Arc::new(Mutex::new(Connections::default()));
    let shared = Arc::new((secrets, snapshot));
    while !is_closed.load(Ordering::Acquire) {
        let stream = match tcp::accept(&listener) {
            Ok(Some(stream)) => Arc::new(stream),
            Ok(None) => continue,
            // The process may have run out of descriptors for a while.
            Err(_) => {
                thread::sleep(Duration::from_millis(100));
                continue;
            }
        };
        let mut open = lock(&connections);
        if open.unproven.len() == ASKERS {
            let _ = shutdown(open.unproven.remove(0), Shutdown::Both); // which ends its thread
        }
        open.unproven.push(Arc::clone(&stream));
        drop(open);
        let (shared, connections) = (Arc::clone(&shared), Arc::clone(&connections));
        let connection = Arc::downgrade(&stream);
        let answer = move || {
            let secrets = lock(&shared.0).clone();
            if let Err(error) = answer(&stream, &connections, &secrets, &shared.1) {
                let peer = stream.peer_addr().map_or("a peer that has left".into(), |peer| peer.to_string());
                log::info!(target: "paxos", "sent no snapshot to {peer}: {error}");
            }
        };
        let mut threads = lock(threads);
        threads.retain(|(_, thread)| !thread.is_finished());
        threads.extend(spawn("transfer", answer).ok().map(|thread| (connection, thread))); // or it asks again
    }
}

fn answer(
    stream: &Arc<TcpStream>,
    connections: &Mutex<Connections>,
    secrets: &Secrets,
    snapshot: &impl Fn() -> Option<(SnapshotHead, Snapshot)>,
) -> io::Result<()> {
    let cipher = prove(stream, secrets);
    let mut open = lock(connections);
    open.unproven.retain(|unproven| !Arc::ptr_eq(unproven, stream));
    let cipher = cipher?;
    if Arc::strong_count(&open.served) > PEERS {
        drop(open);
        (&**stream).write_all(&BUSY.to_be_bytes())?;
        return Err(refused("this replica is busy with other transfers")); // it asks again
    }
    let _served = Arc::clone(&open.served);
    drop(open);
    allow_silence(stream, CHECK_EVERY)?;
    let (head, state) = snapshot().ok_or_else(|| refused("this replica has no state that it may offer"))?;
    let mut writer = SnapshotWriter::new(Records::new(Upload(stream), cipher), head)?;
    state(&mut ProgramStream::enter(&mut writer))?;
    writer.finish().map(|_| ())
}

/// The connection to an asker. It waits long for one whose `restore` is slow, but not for a host that has
/// vanished. Keepalive does not probe while data waits, and `TCP_USER_TIMEOUT` would end both.
struct Upload<'a>(&'a TcpStream);

impl Write for Upload<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let end = Instant::now() + Duration::from_nanos(SILENCE_MAX);
        loop {
            match self.0.write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock && Instant::now() < end => {}
                result => return result,
            }
            if tcp::is_unanswered(self.0, PATIENCE) {
                return Err(io::Error::new(ErrorKind::TimedOut, "its host has stopped answering"));
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Lets an asker prove that it knows the secrets. Returns the cipher for what it gets.
fn prove(mut stream: &TcpStream, secrets: &Secrets) -> io::Result<Option<StreamCipher>> {
    limit(stream, PATIENCE)?;
    let mut hello = [0; 37];
    stream.read_exact(&mut hello)?;
    let (magic, rest) = hello.split_at(16);
    if magic != MAGIC || rest[..4] != secrets.cluster.to_be_bytes() {
        return Err(refused("it belongs to another cluster"));
    }
    let own = random()?;
    stream.write_all(&own)?;
    let asked = rest[5..].try_into().expect("16 bytes are left");
    let [from, to] = secrets.ciphers(rest[4], [asked, own])?;
    Records::new(stream, from).next_record()?;
    Ok(to)
}

/// A peer's state as it arrives.
pub type Download = SnapshotReader<Records<TcpStream>>;

/// Fails with [`ErrorKind::ConnectionRefused`] if no replica is at this address.
pub fn connect(peer: SocketAddr) -> io::Result<TcpStream> {
    TcpStream::connect_timeout(&peer, CONNECT_TIMEOUT).map_err(|error| match error.kind() {
        ErrorKind::TimedOut => {
            let sentence = format!("no answer; the firewall there must let in TCP port {}", peer.port());
            io::Error::new(ErrorKind::HostUnreachable, sentence)
        }
        _ => error,
    })
}

/// Asks a replica for its state. It may be silent for `timeout` while it takes the snapshot.
///
/// # Errors
/// [`ErrorKind::NotFound`] when it offers none, [`ErrorKind::ResourceBusy`] when it serves enough others, and
/// [`ErrorKind::TimedOut`] when it is too slow.
pub fn fetch(stream: TcpStream, secrets: &Secrets, timeout: Duration) -> io::Result<Download> {
    let cipher = greet(&stream, secrets).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => refused("it does not answer"),
        ErrorKind::UnexpectedEof => refused("it belongs to another cluster"),
        _ => error,
    })?;
    allow_silence(&stream, timeout)?;
    SnapshotReader::new(Records::new(stream, cipher)).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => io::Error::new(ErrorKind::NotFound, "it offers no snapshot"),
        _ => error,
    })
}

/// The asker's side of [`prove`].
fn greet(mut stream: &TcpStream, secrets: &Secrets) -> io::Result<Option<StreamCipher>> {
    limit(stream, PATIENCE)?;
    let own = random()?;
    let key = secrets.keys.as_ref().map_or(0, |keys| keys.first().id());
    stream.write_all(&[&MAGIC[..], &secrets.cluster.to_be_bytes(), &[key], &own].concat())?;
    let mut told = [0; 16];
    stream.read_exact(&mut told)?;
    let [to, from] = secrets.ciphers(key, [own, told])?;
    Records::new(stream, to).send(&[])?;
    Ok(from)
}

fn limit(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))
}

/// Waits long for a slow peer. TCP keepalive still notices a dead host within seconds.
fn allow_silence(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, PATIENCE / 2)?;
    sockopt::set_tcp_keepintvl(stream, Duration::from_secs(1))?;
    limit(stream, timeout)
}

fn refused(why: &str) -> io::Error {
    io::Error::new(ErrorKind::ConnectionAborted, why)
}

fn random() -> io::Result<[u8; 16]> {
    let mut bytes = [0; 16];
    clock::fill_random(&mut bytes).map(|()| bytes)
}

/// A connection on which records go in one direction.
pub struct Records<S> {
    stream: S,
    cipher: Option<StreamCipher>,
    record: Vec<u8>,
    /// How much of the last record was read.
    taken: usize,
}

impl<S> Records<S> {
    fn new(stream: S, cipher: Option<StreamCipher>) -> Records<S> {
        Records { stream, cipher, record: Vec::new(), taken: 0 }
    }
}

impl<S: Write> Records<S> {
    fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        assert!(bytes.len() <= RECORD);
        self.record.clear();
        self.record.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
        self.record.extend_from_slice(bytes);
        if let Some(cipher) = &mut self.cipher {
            let trailer = cipher.seal(&mut self.record[4..]);
            self.record.extend_from_slice(&trailer);
        }
        self.stream.write_all(&self.record)
    }
}

impl<S: Read> Records<S> {
    fn next_record(&mut self) -> io::Result<()> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length) as usize;
        if length == BUSY as usize {
            return Err(io::Error::new(ErrorKind::ResourceBusy, "it is busy with other transfers"));
        } else if length > RECORD {
            return Err(refused("its answer is not a snapshot"));
        }
        self.record.resize(length, 0);
        self.taken = 0;
        self.stream.read_exact(&mut self.record)?;
        if let Some(cipher) = &mut self.cipher {
            let mut trailer = [0; TRAILER_LEN];
            self.stream.read_exact(&mut trailer)?;
            if !cipher.open(&mut self.record, &trailer) {
                return Err(refused("it has another key"));
            }
        }
        Ok(())
    }
}

/// Each write is a record.
impl<S: Write> Write for Records<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.send(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

impl<S: Read> Read for Records<S> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.taken == self.record.len() {
            self.next_record().map_err(|error| match error.kind() {
                ErrorKind::WouldBlock => io::Error::new(ErrorKind::TimedOut, "it was silent for too long"),
                _ => error,
            })?;
        }
        let taken = (&self.record[self.taken..]).read(to)?;
        self.taken += taken;
        Ok(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Position;
    use std::net::Ipv4Addr;
    use wire::Key;

    const POSITION: Position = Position::new(7, 8, 9);

    fn secrets(cluster: u32, key: Option<(u8, u8)>) -> Secrets {
        let secret = |first| core::array::from_fn(|at| (at as u8).wrapping_mul(37).wrapping_add(first));
        let line = |(id, first)| Key::new(id, secret(first)).line().to_string();
        Secrets { cluster, keys: key.map(|key| Keys::parse(&line(key)).unwrap()), key_file: None }
    }

    /// What somebody with these secrets gets from a replica with those.
    fn fetched(theirs: Secrets, ours: &Secrets) -> io::Result<(Position, Vec<u8>)> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let uploads = Uploads::default();
        let _server = Server::start(listener, Arc::new(Mutex::new(theirs)), &uploads, || {
            let state: Snapshot = Box::new(|to: &mut dyn Write| to.write_all(&vec![b's'; 3 << 20]));
            Some((POSITION.into(), state))
        })?;
        let mut snapshot = fetch(connect(address)?, ours, PATIENCE)?;
        let mut state = Vec::new();
        snapshot.read_to_end(&mut state)?;
        Ok((snapshot.position, state))
    }

    #[test]
    fn a_state_comes_whole_with_a_key_and_without() {
        for key in [None, Some((3, 7))] {
            let secrets = secrets(5, key);
            assert!(fetched(secrets.clone(), &secrets).unwrap() == (POSITION, vec![b's'; 3 << 20]));
        }
    }

    #[test]
    fn connections_that_say_nothing_keep_nobody_out() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = listener.local_addr().unwrap();
        let secrets = secrets(5, Some((3, 7)));
        let state =
            || Some((POSITION.into(), Box::new(|to: &mut dyn Write| to.write_all(b"state")) as Snapshot));
        let uploads = Uploads::default();
        let _server =
            Server::start(listener, Arc::new(Mutex::new(secrets.clone())), &uploads, state).unwrap();
        let idle: Vec<TcpStream> = (0..3 * ASKERS).map(|_| TcpStream::connect(address).unwrap()).collect();
        let begun = std::time::Instant::now();
        assert!(fetch(connect(address).unwrap(), &secrets, PATIENCE).is_ok());
        assert!(begun.elapsed() < PATIENCE / 2);
        drop(idle);
    }

    #[test]
    fn a_busy_replica_says_so_and_serves_the_asker_later() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let (address, secrets, uploads) =
            (listener.local_addr().unwrap(), secrets(5, None), Uploads::default());
        let endless = || {
            let state: Snapshot = Box::new(|to| (0..1 << 20).try_for_each(|_| to.write_all(&[0; 1 << 16])));
            Some((POSITION.into(), state))
        };
        let _server = Server::start(listener, Arc::new(Mutex::new(secrets.clone())), &uploads, endless);
        let ask = || fetch(connect(address).unwrap(), &secrets, PATIENCE);
        let mut stalled: Vec<Download> = (0..PEERS).map(|_| ask().unwrap()).collect();
        assert_eq!(ask().err().map(|error| error.kind()), Some(ErrorKind::ResourceBusy));
        stalled.pop();
        let end = Instant::now() + 6 * PATIENCE;
        while ask().is_err() {
            assert!(Instant::now() < end, "the slot stays taken");
        }
    }

    #[test]
    fn no_snapshot_is_written_after_the_uploads_have_ended() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let (address, secrets) = (listener.local_addr().unwrap(), secrets(5, None));
        let (uploads, view) = (Uploads::default(), Arc::new(vec![b's'; 1 << 20]));
        let shared = Arc::clone(&view);
        let endless = move || {
            let view = Arc::clone(&shared);
            let state: Snapshot = Box::new(move |to| (0..1 << 20).try_for_each(|_| to.write_all(&view)));
            Some((POSITION.into(), state))
        };
        let server = Server::start(listener, Arc::new(Mutex::new(secrets.clone())), &uploads, endless);
        let _stalled = fetch(connect(address).unwrap(), &secrets, PATIENCE).unwrap();
        drop((server, uploads));
        assert_eq!(Arc::strong_count(&view), 1);
    }

    #[test]
    fn who_has_other_secrets_gets_nothing() {
        let ours = secrets(5, Some((3, 7)));
        for theirs in
            [secrets(6, Some((3, 7))), secrets(5, Some((3, 8))), secrets(5, Some((4, 7))), secrets(5, None)]
        {
            assert!(fetched(theirs.clone(), &ours).is_err(), "{theirs:?}");
            assert!(fetched(ours.clone(), &theirs).is_err(), "{theirs:?}");
        }
    }
}
