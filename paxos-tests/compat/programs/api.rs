//! Uses all of the Rust library of version 0.2.0: `api paxos.conf`. The cluster must not have trimmed its log,
//! and nobody else may submit meanwhile. Takes the ids 100 to 109.
use paxos::{
    Client, Config, Error, Learner, NoPosition, Position, Replica, Snapshot, StateMachine, Ticket, Value,
};
use std::fmt::Debug;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

const LONG: Duration = Duration::from_secs(20);
const MIB: usize = 1 << 20;

/// Only the required method.
struct Echo;
impl paxos::embed::StateMachine for Echo {
    fn apply(&mut self, command: &paxos::embed::Value<'_>, reply: &mut Vec<u8>) {
        assert!(reply.is_empty());
        reply.extend_from_slice(command.bytes);
    }
}

/// All methods.
#[derive(Default)]
struct Count {
    count: u64,
    after: Option<Position>,
    restored: bool,
    nonblocking: bool,
    fragile: bool,
}
impl StateMachine for Count {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        assert!(!(self.fragile && command.bytes == b"break"), "this panic is expected");
        self.count += 1;
        self.after = self.after.and(Some(command.position));
        reply.extend(self.count.to_le_bytes());
    }
    fn snapshot(&self) -> Option<Snapshot> {
        let count = self.count;
        Some(Box::new(move |to: &mut dyn Write| to.write_all(&count.to_le_bytes())))
    }
    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let mut bytes = [0; 8];
        from.read_exact(&mut bytes)?;
        (self.count, self.restored) = (u64::from_le_bytes(bytes), true);
        Ok(())
    }
    fn position(&self) -> Option<Position> {
        self.after
    }
    fn is_nonblocking(&self) -> bool {
        self.nonblocking
    }
}

fn block_on<T>(future: impl Future<Output = T> + Send + 'static) -> T {
    let (mut future, begin) = (Box::pin(future), Instant::now());
    loop {
        if let Poll::Ready(result) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return result;
        }
        assert!(begin.elapsed() < LONG);
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn traits() {
    use paxos::embed as e;
    fn shared<T: Send + Sync + Debug>() {}
    fn sent<T: Send + Debug>() {}
    fn plain<T: Copy + Eq + Debug>() {}
    fn ordered<T: Copy + Ord + Debug>() {}
    fn key<T: std::hash::Hash + Default>() {}
    fn error<T: std::error::Error + Clone + Eq + Send + Sync + 'static>() {}
    shared::<(e::Config, e::Client, e::Replica<Count>)>();
    sent::<e::Learner>();
    plain::<(Value<'_>, NoPosition)>();
    ordered::<(e::Ticket, e::Position)>();
    key::<Position>();
    error::<e::Error>();
    error::<e::NoPosition>();
    let none: Option<e::Snapshot> = Echo.snapshot();
    assert!(none.is_none() && Echo.position().is_none() && !Echo.is_nonblocking());
    assert!(Echo.restore(&mut io::empty()).is_err());
}

fn main() -> Result<(), Error> {
    traits();
    let config = Config::load(std::env::args().nth(1).expect("usage: api paxos.conf"))?.clone();
    let tag = format!("api-rs-{}", std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos());
    let directory = std::env::temp_dir().join(&tag);
    std::fs::create_dir(&directory).unwrap();
    assert!(
        matches!(Config::load(directory.join("none")), Err(Error::Configuration(text)) if !text.is_empty())
    );
    for error in
        [Error::TooLong, Error::TimedOut, Error::Trimmed { kept_from: 7u64 }, Error::Ended("x".to_string())]
    {
        assert!(!error.to_string().is_empty());
    }
    let at = Position { log_id: 0xabu32, instance: 17u64, index: 3u32 };
    assert_eq!((at.to_string().as_str(), "000000ab.17.3".parse()), ("000000ab.17.3", Ok(at)));
    assert_eq!("x".parse::<Position>(), Err(NoPosition));
    assert!(at.next() > at && Position::START == Position::default());
    // This is how a unit test of a state machine makes a command.
    let mut reply = Vec::new();
    Echo.apply(
        &Value { position: at, client: 1u16, session: 1u64, sequence: 0u64, bytes: b"unit" },
        &mut reply,
    );
    assert_eq!(reply, b"unit");

    let client = Client::open(&config, 100u16)?;
    let before: u64 = client.resume_after(LONG)?;
    let first = client.submit(tag.as_bytes())?;
    assert_eq!((first.number(), first), (1, Ticket::from(1u64)));
    client.wait(first, LONG)?;
    let second = client.try_submit(b"\0\n\xff")?;
    assert!(second > first);
    block_on(client.decided(second))?;
    assert_eq!(client.submit(&vec![0; MIB + 1]), Err(Error::TooLong));
    _ = client.submit(b"")?;
    client.finish()?;
    assert_eq!(Client::open(&config, 100)?.resume_after(LONG)?, before + 3);

    let mut learner = Learner::open(&config, 100, Position::START)?;
    assert!(learner.as_fd().as_raw_fd() >= 0);
    let mut all = Vec::new();
    let (tagged, session) = loop {
        let value = learner.receive(LONG)?;
        all.push(value.position);
        if value.bytes == tag.as_bytes() {
            assert_eq!((value.client, value.sequence), (100, before));
            break (value.position, value.session);
        }
    };
    drop(learner);
    assert_eq!(Learner::open_oldest(&config, 101)?.receive(LONG)?.position, all[0]);
    let mut learner = Learner::open(&config, 102, tagged.next())?;
    let value = learner.receive(LONG)?;
    assert_eq!((value.bytes, value.session, value.sequence), (&b"\0\n\xff"[..], session, before + 1));
    assert_eq!(learner.receive(LONG)?.bytes, b"");
    assert_eq!(learner.receive(Duration::ZERO), Err(Error::TimedOut));
    drop(learner);

    let machine = Count { after: Some(tagged), nonblocking: true, ..Count::default() };
    assert_eq!(
        Replica::open(&config, 103, directory.join("a"), machine)?.call(b"x", Duration::MAX)?,
        3u64.to_le_bytes()
    );
    assert_eq!(
        Replica::open(&config, 104, directory.join("b").to_str().unwrap(), Echo)?.call(b"echo", LONG)?,
        b"echo"
    );
    let replica = Replica::open(&config, 105, directory.join("c"), Count::default())?;
    assert_eq!(replica.call(&vec![0; MIB + 1], LONG), Err(Error::TooLong));
    std::thread::scope(|scope| {
        (0..20).for_each(|_| drop(scope.spawn(|| replica.call(&vec![0; MIB], LONG).unwrap())))
    });
    let inner: &Client = replica.client();
    inner.wait(inner.submit(b"no reply")?, LONG)?;
    let count = all.len() as u64 + 25;
    assert_eq!(replica.read(LONG, |state| state.count)?, count);
    assert_eq!(replica.read_local(|state| state.count)?, count);
    std::thread::sleep(Duration::from_secs(1)); // a snapshot is written
    drop(replica);
    let replica = Replica::open(&config, 105, directory.join("c"), Count::default())?;
    assert_eq!(replica.read(LONG, |state| (state.count, state.restored))?, (count, true));
    drop(replica);
    let replica = Replica::open(
        &config,
        106,
        directory.join("d"),
        Count { after: Some(tagged), fragile: true, ..Count::default() },
    )?;
    assert!(matches!(replica.call(b"break", LONG), Err(Error::Ended(_))));
    assert!(matches!(replica.read_local(|_| ()), Err(Error::Ended(_))));
    drop(replica);
    std::fs::remove_dir_all(directory).unwrap();
    println!("ok: Rust");
    Ok(())
}
