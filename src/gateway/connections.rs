//! The connections of all gateways in this process, which share its descriptors.

use crate::limits::CONNECTIONS;
use crate::{Problem, lock};
use rustix::process::{Resource, getrlimit};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::{mem, process};
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinSet};

/// The table, and the process that it belongs to. The child of a fork lacks the threads of its parent.
static TABLE: Mutex<Option<(u32, SharedTable)>> = Mutex::new(None);

type SharedTable = Arc<Mutex<ConnectionTable>>;

/// The connections of one gateway.
pub struct Connections {
    table: SharedTable,
    tasks: JoinSet<()>,
}

/// Every request has this extension. A connection that raises it is never replaced by a newer one.
#[derive(Clone)]
pub struct ReaderFlag {
    table: SharedTable,
    is_raised: Arc<AtomicBool>,
}

/// Keeps a [`ReaderFlag`] raised until it is dropped.
pub struct ReaderClaim(ReaderFlag);

#[derive(Default)]
struct ConnectionTable {
    /// The oldest comes first. Those that have ended stay until the table is full.
    open: VecDeque<OpenConnection>,
    readers: usize,
    gateways: usize,
    /// The limit of the process when the newest gateway started.
    descriptors: usize,
}

struct OpenConnection {
    task: AbortHandle,
    is_reader: Arc<AtomicBool>,
    /// The task holds the sender.
    end: oneshot::Receiver<()>,
}

impl Connections {
    pub fn of_new_gateway() -> Connections {
        let limit = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
        let mut shared = lock(&TABLE);
        // Dropping a parent's tasks here could wait for a lock that one of its threads has held.
        mem::forget(shared.take_if(|(owner, _)| *owner != process::id()));
        let (_, table) = shared.get_or_insert_with(|| (process::id(), Arc::default()));
        Connections::join(Arc::clone(table), limit.unwrap_or(usize::MAX))
    }

    /// How many connections the process may have.
    pub fn most(&self) -> usize {
        lock(&self.table).most()
    }

    /// If the process has no room for another connection, closes its oldest one that is no reader.
    pub async fn make_room(&self) {
        let oldest = lock(&self.table).take_surplus();
        if let Some(OpenConnection { task, end, .. }) = oldest {
            task.abort();
            let _ = end.await; // Its descriptor is closed before the next one opens.
        }
    }

    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&mut self, serve: impl FnOnce(ReaderFlag) -> F) {
        while self.tasks.try_join_next().is_some() {} // A panic was reported when it happened.
        let (is_reader, (running, end)) = (Arc::default(), oneshot::channel());
        let connection =
            serve(ReaderFlag { table: Arc::clone(&self.table), is_raised: Arc::clone(&is_reader) });
        let task = self.tasks.spawn(async move {
            let _running = running;
            connection.await;
        });
        lock(&self.table).open.push_back(OpenConnection { task, is_reader, end });
    }

    /// Waits until the connections of this gateway have ended.
    pub async fn drain(mut self) {
        while self.tasks.join_next().await.is_some() {}
    }

    fn join(table: SharedTable, descriptors: usize) -> Connections {
        {
            let mut table = lock(&table);
            (table.gateways, table.descriptors) = (table.gateways + 1, descriptors);
        }
        Connections { table, tasks: JoinSet::new() }
    }
}

/// The handle of a task would keep the descriptors of its runtime open.
impl Drop for Connections {
    fn drop(&mut self) {
        let mut table = lock(&self.table);
        table.gateways -= 1;
        table.forget_ended();
    }
}

impl ReaderFlag {
    /// Fails if readers have three quarters of the connections already.
    pub fn raise(self) -> Result<ReaderClaim, Problem> {
        {
            let mut table = lock(&self.table);
            let most = table.most() / 4 * 3;
            if table.readers >= most {
                return Err(Problem::overloaded(format!("this process serves {most} readers already")));
            }
            table.readers += 1;
        }
        self.is_raised.store(true, Relaxed);
        Ok(ReaderClaim(self))
    }
}

impl Drop for ReaderClaim {
    fn drop(&mut self) {
        self.0.is_raised.store(false, Relaxed);
        lock(&self.0.table).readers -= 1;
    }
}

impl ConnectionTable {
    /// A node in the same process needs descriptors too.
    fn most(&self) -> usize {
        (self.gateways * CONNECTIONS).min(self.descriptors / 4 * 3)
    }

    fn take_surplus(&mut self) -> Option<OpenConnection> {
        if self.open.len() >= self.most() {
            self.forget_ended();
        }
        if self.open.len() < self.most() {
            return None;
        }
        let oldest = self.open.iter().position(|connection| !connection.is_reader.load(Relaxed));
        self.open.remove(oldest.unwrap_or(0))
    }

    fn forget_ended(&mut self) {
        self.open.retain(|connection| !connection.task.is_finished());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;

    /// Returns the flag of a new connection, and a count that falls to 1 when that connection is closed.
    async fn connect(gateway: &mut Connections) -> (ReaderFlag, Arc<()>) {
        let (mut raised, socket) = (None, Arc::new(()));
        gateway.make_room().await;
        gateway.spawn(|flag| {
            let socket = Arc::clone(&socket);
            raised = Some(flag);
            async move {
                let _socket = socket;
                pending().await
            }
        });
        (raised.unwrap(), socket)
    }

    #[test]
    fn two_gateways_share_the_descriptors_and_the_places_of_readers() {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
            let table = SharedTable::default();
            let [mut first, mut second] = [(); 2].map(|()| Connections::join(Arc::clone(&table), 16));
            let (mut sockets, mut claims) = (Vec::new(), Vec::new());
            for number in 0..14 {
                let (flag, socket) = connect(if number < 10 { &mut first } else { &mut second }).await;
                sockets.push(socket);
                claims.extend(flag.raise().ok());
            }
            assert_eq!(claims.len(), 9);
            let closed = Vec::from_iter((0..14).filter(|at| Arc::strong_count(&sockets[*at]) == 1));
            assert_eq!(closed, [9, 10], "the oldest that are no readers make room");
            claims.pop();
            assert!(connect(&mut second).await.0.raise().is_ok());
        });
    }
}
