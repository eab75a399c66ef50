//! Resolves host names in the background.
//!
//! The system's resolver may block for many seconds, so each name has a thread of its own. A name
//! may get other addresses at any time, for example when Kubernetes moves a pod.

use super::NetError;
use crate::clock::nanos;
use crate::conf::{Conf, Member};
use crate::logging as log;
use crate::signals;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

/// The first pause between two lookups of a name. It doubles up to a heartbeat.
const SOON: Nanos = 50 * MS;
/// A host that stays silent is looked up after this share of its silence, within a heartbeat and
/// [`PAUSE_MAX`]. A host that returns announces itself anyway.
const SILENCE_SHARE: Nanos = 8;
const PAUSE_MAX: Nanos = 10_000 * MS;
/// The name of a host that is heard is looked up this often. The system's resolver does not tell the TTL.
const REFRESH: Nanos = 120_000 * MS;
/// A name without an answer is logged after this time. In containers, names often come a little late.
const COMPLAIN: Nanos = 1_000 * MS;

type Answer = io::Result<Vec<IpAddr>>;

/// The addresses of the hosts that a configuration names. Its threads end when it is dropped.
pub struct Lookup {
    hosts: Vec<Host>,
    heartbeat: Nanos,
    /// A name without an address is not worth a warning.
    is_quiet: bool,
    /// When [`Lookup::turn`] is due. `None`: there are no names.
    pub next: Option<Nanos>,
}

struct Host {
    name: String,
    questions: SyncSender<()>,
    answers: Receiver<Answer>,
    /// Sorted. A failed lookup leaves them as they are, so an outage of the resolver does no harm.
    addresses: Vec<IpAddr>,
    /// Why the last lookup failed.
    error: Option<io::Error>,
    is_pending: bool,
    /// When the last lookup began, and when the host was last checked for silence.
    asked: Nanos,
    checked: Nanos,
    pause: Nanos,
    /// When it last had an address and was heard.
    heard: Nanos,
    /// Since when it has waited for a good answer.
    waiting: Option<Nanos>,
    has_complained: bool,
}

impl Lookup {
    /// Begins to resolve all names, and waits for their answers for `grace` at most.
    pub fn start(conf: &Conf, grace: Duration) -> Result<Lookup, NetError> {
        Lookup::with_resolver(conf, grace, resolve).map_err(|error| NetError::System("start a thread", error))
    }

    /// Has no names yet, and logs no failures.
    pub fn quiet(conf: &Conf) -> Lookup {
        Lookup { hosts: Vec::new(), heartbeat: nanos(conf.heartbeat), is_quiet: true, next: None }
    }

    /// Resolves these names from now on. It keeps the answers that it has.
    pub fn follow<'a>(&mut self, names: impl Iterator<Item = &'a str>) {
        let names: Vec<&str> = names.filter(|name| name.parse::<IpAddr>().is_err()).collect();
        self.hosts.retain(|host| names.contains(&&*host.name));
        for name in names {
            if self.hosts.iter().all(|host| host.name != name) {
                let failed = |error| log::error!(target: "paxos", "cannot look up {name}: {error}");
                self.hosts.extend(Host::start(name, resolve).map_err(failed));
            }
        }
        self.next = (!self.hosts.is_empty()).then_some(0);
    }

    fn with_resolver(conf: &Conf, grace: Duration, resolve: fn(&str) -> Answer) -> io::Result<Lookup> {
        let mut hosts: Vec<Host> = Vec::new();
        for (_, member) in conf.members() {
            if member.ip().is_none() && hosts.iter().all(|host| host.name != member.host) {
                hosts.push(Host::start(&member.host, resolve)?);
            }
        }
        let end = Instant::now() + grace;
        for host in &mut hosts {
            if let Ok(answer) = host.answers.recv_timeout(end.saturating_duration_since(Instant::now())) {
                host.take(answer);
            }
        }
        Ok(Lookup { next: (!hosts.is_empty()).then_some(0), hosts, is_quiet: false, ..Lookup::quiet(conf) })
    }

    /// What is known of a member's addresses.
    pub fn addresses(&self, member: &Member) -> Vec<IpAddr> {
        let host = self.hosts.iter().find(|host| host.name == member.host);
        host.map_or_else(|| member.ip().into_iter().collect(), |host| host.addresses.clone())
    }

    /// The addresses of a name. `None` until the resolver has answered or failed once.
    pub fn answer(&self, name: &str) -> Option<&[IpAddr]> {
        let host = self.hosts.iter().find(|host| host.name == name)?;
        (!host.addresses.is_empty() || host.error.is_some()).then_some(&host.addresses)
    }

    /// Whether half of the names or more still wait for their first answer.
    pub fn is_starting(&self) -> bool {
        let waiting =
            self.hosts.iter().filter(|host| host.addresses.is_empty() && host.error.is_none()).count();
        waiting > 0 && 2 * waiting >= self.hosts.len()
    }

    /// A sentence about each name that has no address.
    pub fn failures(&self) -> impl Iterator<Item = String> {
        self.hosts.iter().filter(|host| host.addresses.is_empty()).map(Host::failure)
    }

    /// Takes the answers, and resolves the names of silent hosts again. Never blocks. Returns whether
    /// an answer has changed.
    pub fn turn(&mut self, now: Nanos, is_silent: impl Fn(&str) -> bool) -> bool {
        if self.next.is_none_or(|next| now < next) {
            return false;
        }
        let mut changed = false;
        for host in &mut self.hosts {
            if let Ok(answer) = host.answers.try_recv() {
                changed |= host.take(answer);
            }
            if !host.is_pending && now >= host.checked + host.pause {
                let is_lost = host.addresses.is_empty() || is_silent(&host.name);
                if !is_lost {
                    host.heard = now;
                }
                let longest =
                    ((now - host.heard) / SILENCE_SHARE).min(PAUSE_MAX).max(self.heartbeat).max(SOON);
                (host.checked, host.pause) = (now, (2 * host.pause).min(longest));
                if is_lost || now >= host.asked + REFRESH {
                    (host.asked, host.is_pending) = (now, host.questions.try_send(()).is_ok());
                }
            }
            let waits = !self.is_quiet && (host.is_pending || host.error.is_some());
            if waits && now >= *host.waiting.get_or_insert(now) + COMPLAIN && !host.has_complained {
                host.has_complained = true;
                log::warn!(target: "paxos", "{}; trying again", host.failure());
            }
        }
        let due = |host: &Host| match host.is_pending {
            true => now + (now - host.asked).clamp(5 * MS, SOON),
            false => host.checked + host.pause,
        };
        self.next = self.hosts.iter().map(due).min();
        changed
    }
}

fn resolve(name: &str) -> Answer {
    Ok((name, 0).to_socket_addrs()?.map(|found| found.ip()).collect())
}

impl Host {
    fn start(name: &str, resolve: fn(&str) -> Answer) -> io::Result<Host> {
        let (questions, asked) = sync_channel(1);
        let (answer, answers) = sync_channel(1);
        let own = name.to_owned();
        let serve = move || while answer.send(resolve(&own)).is_ok() && asked.recv().is_ok() {};
        // This thread may still run when a later reactor installs its signal handlers.
        signals::spawn_thread("lookup", serve)?;
        Ok(Host {
            name: name.into(),
            questions,
            answers,
            addresses: Vec::new(),
            error: None,
            is_pending: true,
            asked: 0,
            checked: 0,
            heard: 0,
            pause: SOON,
            waiting: None,
            has_complained: false,
        })
    }

    /// Returns whether the addresses have changed, or lookups have begun to fail.
    fn take(&mut self, answer: Answer) -> bool {
        self.is_pending = false;
        let mut addresses = match answer {
            Ok(addresses) => addresses,
            Err(error) => return self.error.replace(error).is_none(),
        };
        // Name servers rotate their answers.
        addresses.sort_unstable();
        addresses.dedup();
        let changed = addresses != self.addresses;
        // A resolver that is always slow is logged once.
        if (self.error.take().is_some() || changed) && std::mem::take(&mut self.has_complained) {
            log::info!(target: "paxos", "resolved {} to {addresses:?}", self.name);
        }
        (self.addresses, self.waiting) = (addresses, None);
        changed
    }

    fn failure(&self) -> String {
        match &self.error {
            Some(error) => format!(
                "the resolver has no address for {} ({error}): check the name, /etc/hosts and DNS",
                self.name
            ),
            None => format!(
                "the resolver does not answer for {}: check the name servers in /etc/resolv.conf",
                self.name
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;

    fn conf(hosts: [&str; 2]) -> Conf {
        let [proposer, acceptor] = hosts;
        let text = format!(
            "clients unicast\nlearners unicast\nproposers unicast 1={proposer}:1\nacceptors unicast 1={acceptor}:2"
        );
        Conf::parse(&text, "").unwrap()
    }

    #[test]
    fn a_name_without_an_answer_holds_up_no_other() {
        static STUCK: Mutex<()> = Mutex::new(());
        let _held = STUCK.lock();
        let resolve = |name: &str| {
            let _waited = (name == "stuck").then(|| STUCK.lock());
            Ok(vec![[10, 0, 0, 1].into()])
        };
        let mut lookup = Lookup::with_resolver(&conf(["stuck", "fine"]), Duration::ZERO, resolve).unwrap();
        let begun = Instant::now();
        while lookup.failures().count() > 1 {
            assert!(begun.elapsed() < Duration::from_secs(60));
            lookup.turn(lookup.next.unwrap(), |_| true);
        }
        assert!(lookup.failures().next().unwrap().contains("does not answer for stuck"));
    }

    /// When the only name is looked up within this many seconds, in ms.
    fn lookups(resolve: fn(&str) -> Answer, is_silent: impl Fn(Nanos) -> bool, seconds: u64) -> Vec<Nanos> {
        let mut lookup = Lookup::with_resolver(&conf(["db1"; 2]), Duration::from_secs(60), resolve).unwrap();
        let mut times = Vec::new();
        for now in (0..seconds * 100).map(|step| step * 10 * MS) {
            lookup.turn(now, |_| is_silent(now / MS));
            let host = &mut lookup.hosts[0];
            if host.is_pending {
                host.take(host.answers.recv().unwrap());
                times.push(now / MS);
            }
        }
        times
    }

    #[test]
    fn a_name_without_an_address_is_looked_up_less_and_less_often() {
        let times = lookups(|_| Err(io::ErrorKind::NotFound.into()), |_| false, 200);
        assert_eq!(times[..8], [50, 150, 350, 750, 1550, 3150, 5150, 7150]);
        assert_eq!(times[times.len() - 1] - times[times.len() - 2], PAUSE_MAX / MS);
    }

    #[test]
    fn a_host_that_is_heard_is_rarely_looked_up_and_at_once_when_it_falls_silent() {
        let times = lookups(|_| Ok(vec![[10, 0, 0, 1].into()]), |ms| ms > 200_000, 204);
        assert_eq!(times, [121_150, 201_150, 203_150]);
    }
}
