//! Follows events through one gateway after the other, with no gap and no repeat.

use crate::gateways::{Gateways, Request};
use crate::{Shared, Task};
use futures_core::Stream;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use paxos_broadcast::{Error, Event, EventId, EventStart};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use std::{fmt, vec};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

/// A gateway sends a quiet subscriber an empty line every 15 s.
const SILENCE: Duration = Duration::from_secs(35);
/// The pause before a subscriber reconnects.
const RESUME: Duration = Duration::from_millis(50);
/// How many pieces of the response may wait for the program. The gateway waits meanwhile.
const READ_AHEAD: usize = 4;

/// A subscription from [`Remote::events`](crate::Remote::events). It gets each event with its prefix once, in their
/// order, and resumes at another gateway when one fails.
///
/// As a [`Stream`] it ends after a final error.
pub struct RemoteEvents {
    pieces: mpsc::Receiver<Result<Vec<Item>, Error>>,
    items: vec::IntoIter<Item>,
    bookmark: EventId,
    /// The final error.
    end: Option<Error>,
    shared: Arc<Shared>,
    _task: Task<()>,
}

/// An id without an event stands for those with other prefixes.
type Item = (EventId, Option<Event>);

#[derive(Deserialize)]
struct Line<'a> {
    id: &'a str,
    key: Option<Cow<'a, str>>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
}

/// A response in progress.
struct Connection {
    gateway: usize,
    body: Incoming,
    /// The last id that was read.
    after: EventId,
}

impl RemoteEvents {
    pub(crate) fn open(
        shared: Arc<Shared>,
        prefix: String,
        start: EventStart,
    ) -> impl Future<Output = Result<RemoteEvents, Error>> + Send {
        let (gateways, own) = (Arc::clone(&shared.gateways), prefix.clone());
        let connection = shared.spawn(async move { connect(&gateways, &own, start).await }).join();
        async move {
            let (connection, (sender, pieces)) = (connection.await?, mpsc::channel(READ_AHEAD));
            let bookmark = connection.after;
            let _task = shared.spawn(follow(Arc::clone(&shared.gateways), prefix, connection, sender));
            Ok(RemoteEvents { pieces, items: vec::IntoIter::default(), bookmark, end: None, shared, _task })
        }
    }

    /// Waits for the next event.
    ///
    /// # Errors
    /// After [`Error::TimedOut`] you can wait again. The same holds for [`Error::Unavailable`], which comes whenever no
    /// gateway has answered within the client's timeout. [`Error::EventsLost`] says that no gateway has the next event,
    /// apart from those that have not answered within that timeout. It is final, as the other errors are.
    pub fn receive(&mut self, timeout: Duration) -> Result<Event, Error> {
        if let Some(event) = self.try_receive()? {
            return Ok(event);
        }
        let mut alarm = std::pin::pin!(self.shared.spawn(async move { sleep(timeout).await }).join());
        pollster::block_on(poll_fn(|context| match self.poll_receive(context) {
            Poll::Pending => alarm.as_mut().poll(context).map(|()| Err(Error::TimedOut)),
            ready => ready,
        }))
    }

    /// Like [`RemoteEvents::receive`], for any async runtime. Dropping the future loses no event.
    ///
    /// # Errors
    /// As [`RemoteEvents::receive`].
    pub async fn receive_async(&mut self) -> Result<Event, Error> {
        poll_fn(|context| self.poll_receive(context)).await
    }

    /// Takes the next event if it has arrived. That lets a read model store many events in one transaction.
    ///
    /// # Errors
    /// As [`RemoteEvents::receive`], except for the timeout.
    pub fn try_receive(&mut self) -> Result<Option<Event>, Error> {
        match self.poll_receive(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(event) => event.map(Some),
            Poll::Pending => Ok(None),
        }
    }

    /// The id after which to resume. It also advances over events with other prefixes.
    pub fn bookmark(&self) -> EventId {
        self.bookmark
    }

    fn poll_receive(&mut self, context: &mut Context<'_>) -> Poll<Result<Event, Error>> {
        loop {
            for (id, event) in self.items.by_ref() {
                self.bookmark = id;
                if let Some(event) = event {
                    return Poll::Ready(Ok(event));
                }
            }
            if let Some(error) = &self.end {
                return Poll::Ready(Err(error.clone()));
            }
            match ready!(self.pieces.poll_recv(context)).expect("the task ends with a final error") {
                Ok(items) => self.items = items.into_iter(),
                Err(error @ Error::Unavailable(_)) => return Poll::Ready(Err(error)),
                Err(error) => self.end = Some(error),
            }
        }
    }
}

async fn connect(gateways: &Gateways, prefix: &str, start: EventStart) -> Result<Connection, Error> {
    let start = match start {
        EventStart::After(id) => ("after", id.to_string()),
        EventStart::Oldest => ("from", "oldest".into()),
        EventStart::Last(count) => ("last", count.to_string()),
        _ => ("last", "0".into()),
    };
    let query = form_urlencoded::Serializer::new(String::new())
        .append_pair("prefix", prefix)
        .extend_pairs([start])
        .finish();
    let (gateway, after, body) = gateways.open(&Request::Events(query)).await?;
    let after =
        after.ok_or_else(|| Error::Configuration("a proxy has removed the header `Paxos-After`".into()))?;
    Ok(Connection { gateway, body, after })
}

async fn follow(
    gateways: Arc<Gateways>,
    prefix: String,
    mut connection: Connection,
    pieces: mpsc::Sender<Result<Vec<Item>, Error>>,
) {
    loop {
        connection.read(&pieces).await;
        gateways.leave(connection.gateway);
        sleep(RESUME).await;
        let start = EventStart::After(connection.after);
        connection = loop {
            match connect(&gateways, &prefix, start).await {
                Ok(connection) => break connection,
                // A program that is busy hears of an outage once at most, and the tries go on.
                Err(error @ Error::Unavailable(_)) if pieces.capacity() == READ_AHEAD => {
                    _ = pieces.try_send(Err(error))
                }
                Err(Error::Unavailable(_)) => {}
                Err(error) => return drop(pieces.send(Err(error)).await),
            }
        };
    }
}

impl Connection {
    /// Passes on whole lines until the response ends, breaks or falls silent.
    async fn read(&mut self, pieces: &mpsc::Sender<Result<Vec<Item>, Error>>) {
        let mut unread = Vec::new();
        while let Ok(Some(Ok(frame))) = timeout(SILENCE, self.body.frame()).await {
            let data = frame.into_data().unwrap_or_default();
            let whole = data.iter().rposition(|byte| *byte == b'\n').map(|end| unread.len() + end);
            unread.extend_from_slice(&data);
            let Some(end) = whole else { continue };
            let lines =
                unread[..end].split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
            let Some(items) = lines.map(parse).collect::<Option<Vec<_>>>() else { return };
            unread.drain(..=end);
            self.after = items.last().map_or(self.after, |(id, _)| *id);
            if !items.is_empty() {
                let _ = pieces.send(Ok(items)).await; // Dropping the subscription ends this task.
            }
        }
    }
}

fn parse(line: &[u8]) -> Option<Item> {
    let Line { id, key, value } = serde_json::from_slice(line).ok()?;
    let id = id.parse().ok()?;
    Some((id, key.map(|key| Event::new(id, &key, value.map_or("null", RawValue::get)))))
}

impl Stream for RemoteEvents {
    type Item = Result<Event, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.end.is_some() { Poll::Ready(None) } else { self.poll_receive(context).map(Some) }
    }
}

impl fmt::Debug for RemoteEvents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteEvents").field("bookmark", &self.bookmark).finish_non_exhaustive()
    }
}
