//! A listener that runs for long. It takes new keys, and follows the order to another cluster.

use super::listen::StatusListener;
use super::services::ServiceReader;
use super::successor;
use paxos_admin::health::cluster::ClusterView;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use paxos_engine::conf::Conf;
use paxos_engine::logging as log;
use paxos_engine::signals::spawn_thread;
use std::os::fd::BorrowedFd;
use std::thread::JoinHandle;
use std::time::Duration;
use wire::Keys;

/// How often it reads its files again.
const REVIEW: Nanos = 500 * MS;

pub struct Watcher {
    pub listener: StatusListener,
    /// That of the cluster that it listens to.
    conf: Conf,
    reviewed: Nanos,
    /// Looks for the next cluster. That can take seconds, in which scrapers must get their answers.
    search: Option<JoinHandle<Result<Conf, String>>>,
    services: ServiceReader,
    /// What went wrong in the last review, so that it is told only once.
    error: Option<String>,
    /// `top` shows messages as events, because it owns the terminal.
    pub logs: bool,
}

impl Watcher {
    pub fn open(conf: Conf) -> Result<Watcher, String> {
        let listener = StatusListener::open(&conf)?;
        let services = ServiceReader::default();
        Ok(Watcher { listener, conf, reviewed: 0, search: None, services, error: None, logs: true })
    }

    pub fn cluster(&self) -> &ClusterView {
        &self.listener.cluster
    }

    /// See [`StatusListener::listen`].
    pub fn listen(&mut self, wait: Duration, also: Option<BorrowedFd<'_>>) -> Result<(), String> {
        self.listener.listen(wait, also)?;
        let now = self.listener.now();
        self.listener.cluster.update_totals(now);
        if now >= self.reviewed + REVIEW {
            if let Err(error) = self.services.update(&self.conf, &mut self.listener.cluster, now) {
                self.tell(log::Level::Warn, error);
            }
            let error = self.reload_keys().and(self.follow()).err();
            if let Some(error) = error.clone().filter(|_| error != self.error) {
                self.tell(log::Level::Warn, error);
            }
            (self.error, self.reviewed) = (error, self.listener.now());
        }
        Ok(())
    }

    fn reload_keys(&mut self) -> Result<(), String> {
        let Some(path) = self.conf.key_file() else { return Ok(()) };
        let keys = Keys::load(&path).map_err(|error| format!("{error}; the previous keys stay in use"))?;
        if keys.held()[..] != self.cluster().conf.keys[..] {
            self.tell(log::Level::Info, format!("read the keys {} from {}", keys.ids(), path.display()));
            self.listener.set_keys(keys, self.conf.encrypt);
        }
        Ok(())
    }

    fn follow(&mut self) -> Result<(), String> {
        let (cluster, now) = (&mut self.listener.cluster, self.listener.receiver.now());
        let has_moved = cluster.has_moved(now);
        let is_deserted = cluster.is_warm(now) && cluster.processes().all(|process| process.is_silent(now));
        // The operator replaces the file after a move. The old cluster may have stopped by then.
        if (cluster.has_followed || is_deserted)
            && let Ok(file) = Conf::load(&self.conf.path)
        {
            if file.layout().cluster == cluster.conf.id {
                cluster.has_followed = false;
            } else if !cluster.has_followed {
                return self.switch(file, false);
            }
        }
        if let Some(search) = self.search.take_if(|search| search.is_finished()) {
            let found = search.join().map_err(|_| "the search for the next cluster has panicked")?;
            return self.switch(found?, true);
        }
        if has_moved && self.search.is_none() {
            let conf = self.conf.clone();
            let search = spawn_thread("paxos search", move || successor::find(&conf));
            self.search = Some(search.map_err(|error| format!("cannot start a thread: {error}"))?);
        }
        Ok(())
    }

    fn switch(&mut self, conf: Conf, has_followed: bool) -> Result<(), String> {
        self.listener.reopen(&conf)?;
        self.listener.cluster.has_followed = has_followed;
        self.tell(
            log::Level::Info,
            format!("the order has moved; watching cluster {:08x} now", conf.layout().cluster),
        );
        (self.conf, self.search) = (conf, None);
        self.services = ServiceReader::default();
        Ok(())
    }

    fn tell(&mut self, level: log::Level, text: String) {
        if self.logs {
            log::log!(target: "paxos", level, "{text}");
        }
        self.listener.cluster.event(self.listener.receiver.now(), text);
    }
}
