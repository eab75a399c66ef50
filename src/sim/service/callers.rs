//! The callers of a replica: what they ask, and whether what they hear is true.

use crate::Chance;
use crate::service::model::{Model, State};
use paxos_core::protocol::Nanos;
use paxos_core::replica::RequestId;
use paxos_core::replica::calls::{NoReply, Refusal};

/// What one caller hears.
pub type Answer = Result<Vec<u8>, NoReply>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ask {
    Read,
    Call,
    /// A call with a request id, or another try of an earlier one.
    Request,
}

pub struct Caller {
    ask: Ask,
    pub id: u64,
    pub began: Nanos,
    /// [`Model::visible`] at that time; 0 for a retry, whose command may be older.
    visible: usize,
}

/// A command, and its request id if it has one.
pub type Submission = (Option<RequestId>, Vec<u8>);

impl Caller {
    /// `time` is the true time of day at `now`. A call comes with its request id and its command.
    pub fn new(
        ask: Ask,
        (now, time): (Nanos, Nanos),
        chance: &mut Chance,
        model: &mut Model,
    ) -> (Caller, Option<Submission>) {
        let mut caller = Caller { ask, id: 0, began: now, visible: model.visible };
        match ask {
            Ask::Read => return (caller, None),
            Ask::Request if !model.requests.is_empty() && chance.once_in(2) => {
                (caller.id, caller.visible) = (chance.pick(&model.requests), 0);
            }
            Ask::Call | Ask::Request => {
                caller.id = model.command(chance, time);
                model.requests.extend((ask == Ask::Request).then_some(caller.id));
            }
        }
        let id = (ask == Ask::Request).then(|| match caller.id % 4 {
            0 => RequestId::from_key(&caller.id.to_be_bytes()),
            client => RequestId { client, sequence: caller.id / 4 },
        });
        let bytes = model.bytes(caller.id);
        (caller, Some((id, bytes)))
    }

    pub fn is_read(&self) -> bool {
        self.ask == Ask::Read
    }

    /// Checks that an answer is true, linearizable, and meant for this caller. The service and `state` are its replica's.
    /// Returns the kind of the answer.
    pub fn judge(
        &self,
        answer: Answer,
        (service, state): (usize, &State),
        model: &mut Model,
        had_level_1: bool,
    ) -> &'static str {
        let Caller { ask, id, visible, .. } = *self;
        match (ask, answer) {
            (Ask::Read, Ok(_)) => {
                model.check(state);
                assert!(state.count >= visible, "a read sees {state:?} after {visible} commands");
                model.visible = model.visible.max(state.count);
                "read"
            }
            (Ask::Read, Err(_)) | (_, Err(NoReply::OutcomeUnknown(_))) => "timed out",
            (_, Ok(reply)) => {
                let count = model.count_with(id).filter(|count| model.reply(*count, service) == Some(&reply));
                let count =
                    count.unwrap_or_else(|| panic!("the caller of command {id} gets another one's reply"));
                assert!(count > visible, "command {id} comes before one that was seen earlier");
                model.visible = model.visible.max(count);
                if ask == Ask::Request && visible == 0 { "retried" } else { "replied" }
            }
            (_, Err(NoReply::Applied)) => {
                assert!(model.count_with(id).is_some(), "command {id} is said to be applied");
                "applied without a reply"
            }
            (_, Err(outcome @ (NoReply::NotSubmitted | NoReply::Refused(Refusal::Level)))) => {
                if ask == Ask::Call {
                    model.withdraw(id);
                }
                let is_refused = outcome != NoReply::NotSubmitted;
                assert!(!is_refused || had_level_1, "command {id} is refused in a log that needs no upgrade");
                if is_refused { "needs an upgrade" } else { "not submitted" }
            }
            (_, Err(NoReply::Refused(refusal))) => panic!("command {id} is refused: {refusal:?}"),
        }
    }
}
