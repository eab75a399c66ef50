//! Every bound of the gateway. `docs/operate/gateways.md` states them for users.
//!
//! If all of them are reached at once, they add up to these MiB at the default MTU:
//!
//! | part | for values | for a service |
//! |---|--:|--:|
//! | 4,096 connections, each with a [`BUFFER`] for its head, its body and its response | 192 | 192 |
//! | [`BODIES`] | 64 | 64 |
//! | [`REPORTS`] | 8 | 8 |
//! | [`RECENT`] | 32 | |
//! | 112 clients for producers, tickets and fences, of under 1 MiB each, and the shared one | 104 | |
//! | 10 learners: the feed, the backfill and [`HISTORY_LEARNERS`] | 120 | |
//! | [`LONG_PIECES`] | 8 | |
//! | [`ANSWERS`] | | 128 |
//! | [`REPLIES`], of which the replica makes two copies | | 64 |
//! | [`LONG_EVENTS`] | | 64 |
//! | sum | 528 | 520 |

use std::time::Duration;

/// Open connections for each gateway of a process. All of them together get at most three quarters of its
/// descriptors. One more replaces the oldest that is no reader. Readers may take three quarters of the connections.
pub const CONNECTIONS: usize = 4096;
/// Bytes of a request's head, and of the responses that a connection buffers.
pub const BUFFER: usize = 16 << 10;
/// Bytes that a reader takes from the order at once. With [`BUFFER`] this is all that a stalled one holds,
/// apart from its share of [`LONG_PIECES`].
pub const CHUNK: usize = 8 << 10;
/// Readers that get a chunk before the other requests have their next turn.
pub const READER_TURNS: usize = 16;
/// Tasks that run in one turn of the runtime at most. The posts that it reads in a turn are sent together.
pub const TURN_TASKS: u32 = 256;
/// Bytes that the kernel buffers for a connection.
pub const SOCKET_BUFFER: u32 = 128 << 10;
/// A connection ends after this long without a whole head. A load balancer must close it first, or
/// a request may meet the close and fail. Google Cloud's waits for 600 s, and most others for less.
pub const IDLE: Duration = Duration::from_secs(620);
/// A connection ends after this long without taking a byte of a response.
pub const STALL: Duration = Duration::from_secs(30);
/// A quiet reader gets a comment or an empty line this often, so that proxies keep its connection.
pub const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// How often a subscriber that gets no events hears of a newer id at which to resume.
pub const BOOKMARK: Duration = Duration::from_secs(1);

/// Bytes of a value or a command.
pub const VALUE: usize = 1 << 20;
/// Bytes of a body with many values. The longest value fits in hexadecimal.
pub const BODY: usize = 4 << 20;
/// Values or commands in one request.
pub const BATCH: usize = 10_000;
/// Bytes that a value of a batch takes beside its own, from its bookkeeping to its place in the answer.
pub const VALUE_OVERHEAD: usize = 256;
/// Bytes of all bodies together. The first [`BUFFER`] bytes of each are free, so that large uploads
/// never keep small ones out: at most 64 MiB + 4,096 × 16 KiB = 128 MiB.
pub const BODIES: usize = 64 << 20;
/// Bytes of the replies and results that clients have not read yet, beyond the first [`BUFFER`] bytes of each.
/// A slow client holds them for minutes, so they are no part of [`BODIES`].
pub const ANSWERS: usize = 128 << 20;
/// The same for the status, the members and the metrics.
pub const REPORTS: usize = 8 << 20;
/// Bytes of the replies that the calls in flight are expected to get.
pub const REPLIES: usize = 32 << 20;
/// Bytes of the long events that subscribers have received in part.
pub const LONG_EVENTS: usize = 64 << 20;
/// Characters that explain why a request is malformed. With JSON's escapes they fit a [`BUFFER`].
pub const DETAIL: usize = 2000;
/// How long a body may take to arrive, and then the cluster to answer. That covers a default failover.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Bytes of the newest values, from which all live readers are served.
pub const RECENT: usize = 32 << 20;
/// Learners that read older values.
pub const HISTORY_LEARNERS: usize = 8;
/// Bytes of old values that a reader takes at once, while it keeps up.
pub const PIECE: usize = 256 << 10;
/// Bytes of all unsent pieces that are longer than a [`CHUNK`]. A learner and its reader hold up to four.
pub const LONG_PIECES: usize = 4 * HISTORY_LEARNERS * PIECE;
/// A reader gives its learner back after this long, or as soon as it stalls for a tenth of it.
pub const HISTORY_TURN: Duration = Duration::from_secs(3);

/// The gateway's learner skips to the end of the log if it is behind by more than both of these.
pub const BACKLOG_VALUES: u64 = 1 << 20;
pub const BACKLOG_TIME: Duration = Duration::from_secs(2);
/// How long a starting gateway tries to fill its recent values.
pub const BACKFILL: Duration = Duration::from_secs(30);

/// How long a request waits for the voters to tell the end of the log, before a learner looks for it too.
pub const END_ROUND: Duration = Duration::from_secs(1);

/// How long requests wait for a gateway that has not found the cluster yet.
pub const START: Duration = Duration::from_secs(5);
/// How often the gateway checks that it has a leader.
pub const PROBE_PERIOD: Duration = Duration::from_millis(500);
/// The time for an election. A gateway that has no leader this long after `suspect` is cut off.
pub const FAILOVER: Duration = Duration::from_secs(2);
/// A draining gateway keeps idle connections for this long, because a request may be in flight to it.
pub const DRAIN_GRACE: Duration = Duration::from_millis(250);
/// Bytes of a refused body that are discarded at most, so that its sender gets to read the refusal.
pub const DISCARD: usize = 64 << 20;
/// How often the gateway looks for changed tokens and certificates.
pub const FILE_CHECK: Duration = Duration::from_secs(1);
/// How often it repeats the warning about a broken file.
pub const FILE_WARNING: Duration = Duration::from_secs(600);
/// Failed requests that are logged in a second.
pub const LOG_LINES: u32 = 10;

/// Tickets that are issued and not answered yet. Each has a client with a thread.
pub const TICKETS: usize = 32;
/// How long a ticket waits for its post.
pub const TICKET_LIFETIME: Duration = Duration::from_secs(2);
/// How long an idle client waits for the next ticket.
pub const TICKET_CLIENT_LINGER: Duration = Duration::from_secs(60);
/// Clients that end the sessions of other gateways' tickets.
pub const FENCES: usize = 16;
/// Clients that join the cluster at once. Each repeats its greetings until the leader answers, so a crowd
/// of them on a busy host would starve each other.
pub const JOINS: usize = 4;
/// A client that takes longer probably waits for the holder of its id, and lets the next one begin.
pub const JOIN_TURN: Duration = Duration::from_millis(250);
/// How long a request waits for a free client. An unused ticket frees one sooner.
pub const CLIENT_WAIT: Duration = Duration::from_secs(3);
/// Producers that have a client with a thread. Further ones take turns with them.
pub const PRODUCERS: usize = 64;
/// An idle producer's id is released after this long, so that another gateway can take it.
pub const PRODUCER_LINGER: Duration = Duration::from_millis(250);
