//! Every bound of the gateway. `docs/program/gateway.md` states them for users.

use std::time::Duration;

/// Open connections, or three quarters of the process's descriptors if that is less. One more replaces
/// the oldest that is no reader. Readers may take three quarters of the connections.
pub const CONNECTIONS: usize = 4096;
/// Bytes of a request's head, and of the responses that a connection buffers.
pub const BUFFER: usize = 16 << 10;
/// Bytes that a reader takes from the order at once. With [`BUFFER`] this is all that a stalled one holds.
pub const CHUNK: usize = 8 << 10;
/// Bytes that the kernel buffers for a connection.
pub const SOCKET_BUFFER: u32 = 128 << 10;
/// A connection ends after this long without a whole head, or without taking a byte of a response.
pub const IDLE: Duration = Duration::from_secs(30);
/// A quiet reader gets a comment or an empty line this often, so that proxies keep its connection.
pub const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Bytes of a value or a command.
pub const VALUE: usize = 1 << 20;
/// Bytes of a body with many values. The longest value fits in hexadecimal.
pub const BODY: usize = 4 << 20;
/// Values in one request.
pub const BATCH: usize = 10_000;
/// Bytes of all bodies together. The first [`BUFFER`] bytes of each are free, so that large uploads
/// never keep small ones out: at most 64 MiB + 4,096 × 16 KiB = 128 MiB.
pub const BODIES: usize = 64 << 20;
/// How long a body may take to arrive, and then the cluster to answer. That covers a default failover.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Bytes of the newest values, from which all live readers are served.
pub const RECENT: usize = 32 << 20;
/// Learners that read older values.
pub const HISTORY_LEARNERS: usize = 8;
/// A reader gives its learner back after this long, or as soon as it stalls for a tenth of it.
pub const HISTORY_TURN: Duration = Duration::from_secs(3);

/// Producers that are open at once. Each is a client with a thread.
pub const PRODUCERS: usize = 64;
/// An idle producer's id is released after this long, so that another gateway can take it.
pub const PRODUCER_LINGER: Duration = Duration::from_millis(250);
