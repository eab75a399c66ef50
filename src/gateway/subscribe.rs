//! `GET /v1/events`: follows the events of the service in this process.

use crate::Problem;
use crate::access::ReadPermit;
use crate::event::{Format, escape_line_breaks};
use crate::follow::{Opening, RETRY, ReaderPlace, ReaderPlaces, Source, respond};
use crate::follow_request::{FollowRequest, ReaderStart, negotiate_format};
use crate::limits::{BOOKMARK, CHUNK, KEEP_ALIVE};
use crate::routes::Parts;
use crate::server::ReaderFlag;
use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use paxos_broadcast::{Event, EventId, EventStart, Events};
use serde_json::Value;
use std::sync::Arc;
use tokio::time::{Instant, timeout};

struct Subscriber {
    events: Events,
    format: Format,
    left: u64,
    /// The last id that the client was sent.
    sent: EventId,
    places: ReaderPlaces,
    _place: ReaderPlace,
}

pub async fn subscribe(
    State(parts): State<Arc<Parts>>,
    Extension(flag): Extension<ReaderFlag>,
    Extension(permit): Extension<ReadPermit>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    // The first event of all soon leaves the tail, so a default of `from=start` would work only at first.
    let request = FollowRequest::parse(&uri, &headers, ReaderStart::Last(0), |id| {
        id.parse().map_err(|error| Problem::malformed(format!("{id:?} is not valid: {error}")))
    })?;
    let open = Box::pin(Subscriber::open(&parts, flag, negotiate_format(&headers), request));
    respond(parts.life.clone(), permit, &headers, open).await
}

impl Subscriber {
    async fn open(
        parts: &Parts,
        flag: ReaderFlag,
        format: Format,
        request: FollowRequest<EventId>,
    ) -> Result<Opening<Subscriber>, Problem> {
        let service = parts.service.as_ref().expect("only a gateway with a service has this route");
        let place = parts.places.take(flag)?;
        parts.life.admit().await?;
        let start = match request.start {
            ReaderStart::At(id) => EventStart::After(id),
            ReaderStart::Oldest => EventStart::Oldest,
            ReaderStart::Last(count) => EventStart::Last(count),
        };
        let events = service.events(&request.prefix.unwrap_or_default(), start).await?;
        let present = if request.ends_at_present { events.backlog()? as u64 } else { u64::MAX };
        let (sent, left) = (events.bookmark()?, request.limit.min(present));
        Ok(Opening {
            source: Subscriber { events, format, left, sent, places: parts.places.clone(), _place: place },
            first: if format == Format::Events {
                format!("{RETRY}id: {sent}\n\n").into()
            } else {
                Vec::new()
            },
            after: Some(sent.to_string()),
        })
    }

    /// Formats this event, and those that wait behind it.
    fn gather(&mut self, first: Event) -> Vec<u8> {
        let (mut chunk, mut next) = (String::new(), Some(first));
        while let Some(event) = next.take() {
            let (id, key) = (event.id(), Value::from(event.key()));
            // Raw JSON may have line breaks between its tokens.
            let line =
                format!(r#"{{"id":"{id}","key":{key},"value":{}}}"#, event.json().replace(['\n', '\r'], " "));
            chunk += &match self.format {
                Format::Events => format!("id: {id}\ndata: {line}\n\n"),
                Format::Lines => line + "\n",
            };
            (self.sent, self.left) = (id, self.left - 1);
            if self.left > 0 && chunk.len() < CHUNK {
                next = self.events.try_receive().unwrap_or(None); // The next chunk meets the error again.
            }
        }
        escape_line_breaks(chunk.into())
    }
}

impl Source for Subscriber {
    async fn next_chunk(&mut self) -> Result<Vec<u8>, Problem> {
        let quiet_until = Instant::now() + KEEP_ALIVE;
        while Instant::now() < quiet_until {
            if let Ok(event) = timeout(BOOKMARK, self.events.receive_async()).await {
                self.places.wait_for_turn().await;
                return Ok(self.gather(event?));
            }
            // Events with other prefixes would push the client's last id out of the tail.
            let id = self.events.bookmark()?;
            if std::mem::replace(&mut self.sent, id) != id {
                return Ok(match self.format {
                    Format::Events => format!("id: {id}\n\n").into(),
                    Format::Lines => format!("{{\"id\":\"{id}\"}}\n").into(),
                });
            }
        }
        Ok(self.format.keep_alive())
    }

    fn is_done(&self) -> bool {
        self.left == 0
    }

    fn is_between_values(&self) -> bool {
        true
    }
}
