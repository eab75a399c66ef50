//! Gathers commands into batches. One batch is in flight at a time, so the commands keep their order.

use crate::Outcome;
use crate::gateways::{Failover, Gateways, Miss, Request};
use crate::problem::Problem;
use bytes::Bytes;
use paxos_broadcast::internal::encode_json;
use paxos_broadcast::{CallError, Error, RequestId};
use serde::Serialize;
use std::collections::VecDeque;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::Instant;

const COMMAND_MAX: usize = 1 << 20;
/// The most commands that a gateway takes at once.
const BATCH: usize = 10_000;
/// A batch has at most this many bytes, unless it is a single command. By default nginx takes 1 MiB.
const BATCH_BYTES: usize = 512 << 10;
/// How long the next batch waits for the callers of the last one.
const GATHER: Duration = Duration::from_millis(1);
/// Bytes of the waiting commands, and what each counts beside its own. A replica has the same limits.
const QUEUE_BYTES: usize = 128 << 20;
const CALL_BYTES: usize = 256;

/// The callers' end.
pub struct CommandQueue {
    calls: mpsc::UnboundedSender<Call>,
    room: Arc<Semaphore>,
    timeout: Duration,
}

struct Call {
    id: RequestId,
    json: Vec<u8>,
    deadline: Instant,
    /// An earlier try may have taken effect.
    is_in_doubt: bool,
    caller: oneshot::Sender<Outcome<Bytes>>,
    _room: OwnedSemaphorePermit,
}

impl CommandQueue {
    /// Also returns the task that sends the commands. It ends when the queue is dropped.
    pub fn new(gateways: Arc<Gateways>) -> (CommandQueue, impl Future<Output = ()> + Send) {
        let (calls, receiver) = mpsc::unbounded_channel();
        let queue =
            CommandQueue { calls, room: Semaphore::new(QUEUE_BYTES).into(), timeout: gateways.timeout };
        (queue, send_all(gateways, receiver))
    }

    /// Queues a command at once, and returns a future for the JSON of its reply.
    pub fn push<C: Serialize>(
        &self,
        id: RequestId,
        command: &C,
    ) -> impl Future<Output = Outcome<Bytes>> + use<C> {
        let answer = encode_json(command)
            .map_err(|error| Error::Malformed(format!("the command cannot be encoded: {error}")))
            .and_then(|json| self.push_json(id, json));
        async {
            answer.map_err(CallError::NotSubmitted)?.await.expect("the client's thread answers each call")
        }
    }

    fn push_json(&self, id: RequestId, json: Vec<u8>) -> Result<oneshot::Receiver<Outcome<Bytes>>, Error> {
        (json.len() <= COMMAND_MAX).ok_or(Error::TooLong)?;
        let room = Arc::clone(&self.room).try_acquire_many_owned((json.len() + CALL_BYTES) as u32);
        let ((caller, answer), deadline) = (oneshot::channel(), Instant::now() + self.timeout);
        let call = Call {
            id,
            json,
            deadline,
            is_in_doubt: false,
            caller,
            _room: room.map_err(|_| Error::Overloaded)?,
        };
        self.calls.send(call).ok().expect("the client's thread runs while the queue exists");
        Ok(answer)
    }
}

impl Call {
    fn answer(self, outcome: Outcome<Bytes>) {
        let _ = self.caller.send(outcome); // The caller may have left.
    }

    fn fail(self, cause: Error) {
        let error = match self.is_in_doubt {
            true => CallError::OutcomeUnknown { ticket: u64::MAX.into(), cause },
            false => CallError::NotSubmitted(cause),
        };
        self.answer(Err(error));
    }
}

async fn send_all(gateways: Arc<Gateways>, mut receiver: mpsc::UnboundedReceiver<Call>) {
    let (mut waiting, mut failover) = (VecDeque::new(), gateways.failover());
    loop {
        if waiting.is_empty() {
            let Some(call) = receiver.recv().await else { return };
            waiting.push_back(call);
            failover = gateways.failover();
        }
        waiting.extend(std::iter::from_fn(|| receiver.try_recv().ok()));
        let (mut batch, lines) = take_batch(&mut waiting, &failover.cause);
        let Some(deadline) = batch.first().map(|call| call.deadline) else { continue };
        let count = batch.len();
        match send(&failover, &mut batch, lines, deadline).await {
            Ok(()) => {
                gather(&mut receiver, &mut waiting, count).await;
                failover = gateways.failover();
            }
            Err(miss) => {
                if let Err(cause) = failover.move_on(miss, deadline).await {
                    batch.drain(..).for_each(|call| call.fail(cause.clone()));
                    failover = gateways.failover();
                }
                batch.into_iter().rev().for_each(|call| waiting.push_front(call));
            }
        }
    }
}

/// Waits a moment for the next calls of the callers that have just had their replies. Otherwise the first of them
/// would go alone, and all others would wait for its round trip.
async fn gather(receiver: &mut mpsc::UnboundedReceiver<Call>, waiting: &mut VecDeque<Call>, answered: usize) {
    let expected = BATCH.min(waiting.len() + answered);
    let collect = async {
        while waiting.len() < expected
            && let Some(call) = receiver.recv().await
        {
            waiting.push_back(call);
        }
    };
    let _ = tokio::time::timeout(GATHER, collect).await; // The others may not call again.
}

/// Takes the next calls that somebody still awaits, and returns them with their lines. Those that are overdue fail
/// with this cause.
fn take_batch(waiting: &mut VecDeque<Call>, cause: &Error) -> (Vec<Call>, Vec<u8>) {
    let (mut batch, mut lines, now) = (Vec::new(), Vec::new(), Instant::now());
    while let Some(call) = waiting.pop_front_if(|call| {
        batch.is_empty() || batch.len() < BATCH && lines.len() + call.json.len() <= BATCH_BYTES
    }) {
        if call.deadline <= now || call.caller.is_closed() {
            call.fail(cause.clone());
            continue;
        }
        write!(lines, r#"{{"id":"{}","command":"#, call.id).expect("a vector takes everything");
        // Raw JSON may have line breaks between its tokens.
        lines.extend(call.json.iter().map(|byte| if *byte == b'\n' { b' ' } else { *byte }));
        lines.extend_from_slice(b"}\n");
        batch.push(call);
    }
    (batch, lines)
}

/// Sends a batch once, and answers its calls. After a miss, `batch` has those that need another try.
async fn send(
    failover: &Failover<'_>,
    batch: &mut Vec<Call>,
    lines: Vec<u8>,
    deadline: Instant,
) -> Result<(), Miss> {
    let (_, body) =
        failover.exchange(&Request::Commands(lines.into()), deadline).await.map_err(|miss| match miss {
            Miss::Transient { is_in_doubt: true, .. } => {
                batch.iter_mut().for_each(|call| call.is_in_doubt = true);
                miss
            }
            Miss::Refused(Error::Malformed(why)) => Miss::Unfit(Error::Unsupported(format!(
                "the gateway refuses a batch of commands, which needs release 0.11 or later: {why}"
            ))),
            miss => miss,
        })?;
    let (mut lines, mut reason) = (body.split(|byte| *byte == b'\n'), None);
    for mut call in std::mem::take(batch) {
        let line = lines.next().unwrap_or_default();
        if let Some(reply) = line.strip_prefix(br#"{"reply":"#).and_then(|rest| rest.strip_suffix(b"}")) {
            call.answer(Ok(Ok(body.slice_ref(reply))));
            continue;
        }
        let unreadable = |_| Problem {
            status: 502,
            code: None,
            detail: "its answer is not that of a typed service; serve it with `Calls::json`".into(),
            rejection: None,
        };
        let problem: Problem = serde_json::from_slice(line).unwrap_or_else(unreadable);
        if problem.is_transient() {
            call.is_in_doubt |= problem.leaves_doubt();
            reason.get_or_insert(problem.detail);
            batch.push(call);
        } else {
            call.answer(problem.into_outcome());
        }
    }
    reason.map_or(Ok(()), |reason| Err(Miss::Transient { reason, is_in_doubt: false }))
}
