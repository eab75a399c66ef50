//! The replies to commands with a request id, so that a retry takes no effect [Ongaro14 §6.3].
//!
//! The table keeps the newest replies. [`AppliedIds`] tells which other requests were applied.
//!
//! The stored commands of level 2 replay by another rule. There the oldest reply gives way to a mark: its
//! client's sequence numbers up to this one are too old. Beyond [`CLIENTS`] marks, the smallest client id
//! and all below it are too old.
//!
//! Each service has its own ids: see [`Scope`].
//!
//! The limits decide what is applied, so they belong to the protocol level.

use super::applied_ids::{AppliedIds, WINDOW};
use super::chunked_map::ChunkedMap;
use super::envelope::{put_bytes, put_numbers, take_bytes, take_number};
use crate::protocol::Nanos;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;
use twox_hash::XxHash3_64;
use wire::ServiceName;

/// The most bytes of all replies. Each counts for its length and [`ENTRY_BYTES`].
const BYTES: usize = 32 << 20;
const ENTRY_BYTES: usize = 128;
const CLIENTS: usize = 1 << 16;
/// Further services share their ids.
const SCOPES: usize = 64;

/// Identifies a command, so that it takes effect once however often it is submitted.
///
/// As text it is `CLIENT-SEQUENCE`, both in decimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId {
    /// Unique to one run of the caller, such as a random number.
    pub client: u64,
    /// Grows with each new command of that run. Commands may be in flight together.
    pub sequence: u64,
}

impl RequestId {
    /// The id for a key of any bytes, such as a UUID or an `Idempotency-Key` header. It is the first half of
    /// the key's SHA-256, in every language and release.
    pub fn from_key(key: &[u8]) -> RequestId {
        let hash = wire::key_hash(key);
        RequestId { client: (hash >> 64) as u64, sequence: hash as u64 }
    }
}

/// The service whose replica has submitted a request.
///
/// An id may name different commands in different scopes. But the same id with the same command is
/// a retry in every scope, because a try may be older than level 5 or than the service's name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope(pub(super) u64);

impl Scope {
    /// The scope of all requests that were stored below level 5. Its ids count in every service.
    pub const SHARED: Scope = Scope(0);

    pub fn of(service: ServiceName) -> Scope {
        Scope(XxHash3_64::oneshot(&service.to_be_bytes()) | 1)
    }

    /// The id under which the table files a request. Consecutive ids stay consecutive.
    fn file(self, id: RequestId) -> RequestId {
        RequestId { client: id.client ^ self.0, ..id }
    }
}

/// A text is no [`RequestId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParseRequestIdError;

/// What the table knows of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookup<'a> {
    New,
    Replied(&'a [u8]),
    /// The id came with another command.
    Reused,
    TooOld,
    /// It is new, and there is no room to remember it.
    Full,
}

#[derive(Clone, Default)]
pub(super) struct Replies {
    /// By their numbers, which ascend.
    queue: ChunkedMap<u64, Reply>,
    /// The number of each.
    index: ChunkedMap<RequestId, u64>,
    bytes: usize,
    /// For each client, the highest sequence number whose reply was dropped.
    marks: BTreeMap<u64, u64>,
    /// Clients with smaller ids are forgotten.
    first_client: u64,
    /// `Some` at level 3, in place of the marks.
    ids: Option<AppliedIds>,
    /// The time of the first stamp at level 3. `first_client` holds for one more window.
    switched_at: Option<Nanos>,
    /// Those that have had a request, without the shared one.
    scopes: Vec<Scope>,
}

#[derive(Clone)]
struct Reply {
    id: RequestId,
    command_hash: u64,
    bytes: Arc<[u8]>,
}

impl Replies {
    /// Takes note of a request's scope, and returns the one in which the request counts.
    pub(crate) fn admit(&mut self, scope: Scope) -> Scope {
        if scope != Scope::SHARED && !self.scopes.contains(&scope) {
            if self.scopes.len() == SCOPES {
                return Scope::SHARED;
            }
            self.scopes.push(scope);
        }
        scope
    }

    pub(crate) fn scopes(&self) -> &[Scope] {
        &self.scopes
    }

    /// The scope must be admitted. `is_own` tells whether a reply shows that this service has
    /// applied its command, in whichever scope that came.
    pub(crate) fn look_up(
        &self,
        (scope, id): (Scope, RequestId),
        command: &[u8],
        now: Nanos,
        is_own: impl Fn(&[u8]) -> bool,
    ) -> Lookup<'_> {
        let mut refusal = None;
        for other in [Scope::SHARED].iter().chain(&self.scopes) {
            let counts = *other == scope || [*other, scope].contains(&Scope::SHARED);
            let filed = other.file(id);
            match self.index.get(filed).and_then(|number| self.queue.get(*number)) {
                Some(reply) if reply.command_hash == XxHash3_64::oneshot(command) => {
                    return Lookup::Replied(&reply.bytes);
                }
                Some(reply) if counts || is_own(&reply.bytes) => refusal = Some(Lookup::Reused),
                None if counts && self.ids.as_ref().is_some_and(|ids| ids.contains(filed)) => {
                    refusal = refusal.or(Some(Lookup::TooOld));
                }
                _ => {}
            }
        }
        let is_marked = id.client < self.first_client || self.marks.get(&id.client) >= Some(&id.sequence);
        refusal.unwrap_or(match &self.ids {
            _ if is_marked => Lookup::TooOld,
            Some(ids) if !ids.has_room(now) => Lookup::Full,
            _ => Lookup::New,
        })
    }

    /// Keeps the reply to a new request. The newest one stays, however long it is.
    pub(crate) fn insert(&mut self, (scope, id): (Scope, RequestId), command: &[u8], reply: &[u8]) {
        self.add(Reply {
            id: scope.file(id),
            command_hash: XxHash3_64::oneshot(command),
            bytes: reply.into(),
        });
    }

    /// Switches to the rules of level 3. What was too old before stays so for a window at least.
    pub(crate) fn keep_ids(&mut self) {
        let ids = self.ids.insert(AppliedIds::default());
        for (client, mark) in &self.marks {
            ids.insert(RequestId { client: *client, sequence: 0 }, *mark);
        }
        let marks = core::mem::take(&mut self.marks);
        for (id, _) in self.index.iter().filter(|(id, _)| marks.get(&id.client) < Some(&id.sequence)) {
            ids.insert(*id, id.sequence);
        }
    }

    /// A stamp has confirmed that cluster time is `now`.
    pub(crate) fn date(&mut self, now: Nanos) {
        let Some(ids) = &mut self.ids else { return };
        ids.date(now);
        if now.saturating_sub(*self.switched_at.get_or_insert(now)) >= WINDOW {
            self.first_client = 0;
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(crate) fn write(&self, to: &mut Vec<u8>) {
        put_numbers(to, [self.first_client, self.marks.len() as u64]);
        put_numbers(to, self.marks.iter().flat_map(|(client, sequence)| [*client, *sequence]));
        put_numbers(to, [self.queue.len() as u64]);
        self.queue.iter().for_each(|(_, reply)| reply.write(to));
        if let Some(ids) = &self.ids {
            put_numbers(to, [self.switched_at.unwrap_or(Nanos::MAX)]);
            ids.write(to);
        }
    }

    /// Reads the part of level 2.
    pub(crate) fn read(from: &mut &[u8]) -> Option<Replies> {
        let mut replies = Replies { first_client: take_number(from)?, ..Replies::default() };
        for _ in 0..take_number(from)? {
            replies.marks.insert(take_number(from)?, take_number(from)?);
        }
        for _ in 0..take_number(from)? {
            replies.push(Reply::read(from)?);
        }
        Some(replies)
    }

    /// Reads the part of level 3, which follows.
    pub(crate) fn read_ids(&mut self, from: &mut &[u8]) -> Option<()> {
        self.switched_at = Some(take_number(from)?).filter(|at| *at != Nanos::MAX);
        self.ids = Some(AppliedIds::read(from)?);
        Some(())
    }

    /// Writes the part of level 5, which ends the bookkeeping. It is empty without a scope.
    pub(crate) fn write_scopes(&self, to: &mut Vec<u8>) {
        put_numbers(to, self.scopes.iter().map(|scope| scope.0));
    }

    pub(crate) fn read_scopes(&mut self, from: &mut &[u8]) {
        self.scopes = core::iter::from_fn(|| take_number(from).map(Scope)).take(SCOPES).collect();
    }

    /// Writes what the last [`Replies::insert`] got.
    pub(crate) fn write_newest(&self, to: &mut Vec<u8>) {
        self.queue.last().expect("the newest one stays").1.write(to);
    }

    /// Repeats that insertion.
    pub(crate) fn read_newest(&mut self, from: &mut &[u8]) -> Option<()> {
        Reply::read(from).map(|reply| self.add(reply))
    }

    fn add(&mut self, reply: Reply) {
        while !self.queue.is_empty() && self.bytes + ENTRY_BYTES + reply.bytes.len() > BYTES {
            self.drop_oldest();
        }
        if let Some(ids) = &mut self.ids {
            ids.insert(reply.id, reply.id.sequence);
        }
        self.push(reply);
    }

    fn push(&mut self, reply: Reply) {
        let number = self.queue.last().map_or(0, |(newest, _)| newest + 1);
        self.index.insert(reply.id, number);
        self.bytes += ENTRY_BYTES + reply.bytes.len();
        self.queue.insert(number, reply);
    }

    fn drop_oldest(&mut self) {
        let Some((_, Reply { id, bytes, .. })) = self.queue.pop_first() else { return };
        self.index.remove(id);
        self.bytes -= ENTRY_BYTES + bytes.len();
        if self.ids.is_none() && id.client >= self.first_client {
            let mark = self.marks.entry(id.client).or_default();
            *mark = id.sequence.max(*mark);
        }
        if self.marks.len() > CLIENTS
            && let Some((smallest, _)) = self.marks.pop_first()
        {
            self.first_client = smallest + 1;
        }
    }
}

impl Reply {
    fn write(&self, to: &mut Vec<u8>) {
        put_numbers(to, [self.id.client, self.id.sequence, self.command_hash]);
        put_bytes(to, &self.bytes);
    }

    fn read(from: &mut &[u8]) -> Option<Reply> {
        let id = RequestId { client: take_number(from)?, sequence: take_number(from)? };
        Some(Reply { id, command_hash: take_number(from)?, bytes: take_bytes(from)?.into() })
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.client, self.sequence)
    }
}

impl FromStr for RequestId {
    type Err = ParseRequestIdError;

    fn from_str(text: &str) -> Result<RequestId, ParseRequestIdError> {
        let (client, sequence) = text.split_once('-').ok_or(ParseRequestIdError)?;
        let number = |text: &str| text.parse().map_err(|_| ParseRequestIdError);
        Ok(RequestId { client: number(client)?, sequence: number(sequence)? })
    }
}

impl fmt::Display for ParseRequestIdError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a request id is two numbers, CLIENT-SEQUENCE, such as 1798000000-17")
    }
}

impl core::error::Error for ParseRequestIdError {}

paxos_core::serde_as_text!(RequestId);

#[cfg(test)]
mod tests {
    use super::*;

    fn id(client: u64, sequence: u64) -> RequestId {
        RequestId { client, sequence }
    }

    impl Replies {
        fn find(&self, id: RequestId, command: &[u8], now: Nanos) -> Lookup<'_> {
            self.look_up((Scope::SHARED, id), command, now, |_| false)
        }
    }

    fn copy(replies: &Replies) -> Replies {
        let mut bytes = Vec::new();
        replies.write(&mut bytes);
        Replies::read(&mut &bytes[..]).unwrap()
    }

    #[test]
    fn a_dropped_reply_makes_only_its_own_client_too_old() {
        let (mut replies, long) = (Replies::default(), vec![7; BYTES / 3]);
        for sequence in [5, 3, 6, 7] {
            replies.insert((Scope::SHARED, id(9, sequence)), b"incr", &long);
        }
        for replies in [&replies, &copy(&replies)] {
            assert!(replies.find(id(9, 6), b"incr", 0) == Lookup::Replied(&long));
            assert_eq!(replies.find(id(9, 6), b"decr", 0), Lookup::Reused);
            let found = [id(9, 3), id(9, 5), id(9, 8), id(1, 0)].map(|id| replies.find(id, b"incr", 0));
            assert_eq!(found, [Lookup::TooOld, Lookup::TooOld, Lookup::New, Lookup::New]);
        }
    }

    #[test]
    fn the_table_is_bounded_and_never_takes_an_applied_request_for_new() {
        // Every third client has a clock that is far ahead.
        let ids = (1..150_000).map(|at| id(if at % 3 == 0 { at + 1_000_000 } else { at }, at % 5));
        let mut replies = Replies::default();
        for id in ids.clone() {
            assert_eq!(replies.find(id, b"", 0), Lookup::New);
            replies.insert((Scope::SHARED, id), b"", &[0; 384]);
        }
        assert_eq!((replies.bytes, replies.index.len(), replies.marks.len()), (BYTES, 1 << 16, CLIENTS));
        let restored = copy(&replies);
        assert!(ids.into_iter().all(|id| restored.find(id, b"", 0) != Lookup::New));
    }

    #[test]
    fn level_3_inherits_what_was_applied_and_then_refuses_no_first_try() {
        let (mut replies, long) = (Replies { first_client: 5, ..Replies::default() }, vec![7; BYTES / 3]);
        [3, 6, 7]
            .into_iter()
            .for_each(|sequence| replies.insert((Scope::SHARED, id(9, sequence)), b"", &long));
        replies.keep_ids();
        replies.date(1);
        [8, 9, 10]
            .into_iter()
            .for_each(|sequence| replies.insert((Scope::SHARED, id(9, sequence)), b"", &long));
        let is_new = |replies: &Replies, id| replies.find(id, b"", 0) == Lookup::New;
        let new: Vec<u64> = (0..12).filter(|sequence| is_new(&replies, id(9, *sequence))).collect();
        assert_eq!(new, [4, 5, 11]);
        assert!(!is_new(&replies, id(4, 1)), "it may have been applied within the window");
        replies.date(1 + WINDOW);
        assert!(is_new(&replies, id(4, 1)));
    }

    #[test]
    fn an_id_belongs_to_its_scope_but_a_retry_is_found_in_any() {
        let (mut replies, shared) = (Replies::default(), Scope::SHARED);
        replies.keep_ids();
        let [shop, bank] = ["shop", "bank"].map(|name| replies.admit(Scope::of(name.parse().unwrap())));
        let (old, new) = (id(9, 1), id(9, 2));
        replies.insert((shared, old), b"buy", b"1");
        replies.insert((shop, new), b"buy", b"2");
        let check = |replies: &Replies, cases: &[(Scope, RequestId, &str, Lookup<'_>)]| {
            for (at, (scope, id, command, expected)) in cases.iter().enumerate() {
                let found = replies.look_up((*scope, *id), command.as_bytes(), 0, |_| false);
                assert_eq!(found, *expected, "case {at}");
            }
        };
        check(
            &replies,
            &[
                (bank, new, "pay", Lookup::New),
                (shop, new, "pay", Lookup::Reused),
                (shop, old, "buy", Lookup::Replied(b"1")),
                (shop, old, "pay", Lookup::Reused),
                (shared, new, "buy", Lookup::Replied(b"2")),
                (bank, new, "buy", Lookup::Replied(b"2")),
            ],
        );
        assert_eq!(replies.look_up((bank, new), b"pay", 0, |reply| reply == b"2"), Lookup::Reused);

        replies.insert((shop, id(9, 3)), b"", &vec![7; BYTES]);
        check(
            &replies,
            &[
                (bank, new, "pay", Lookup::New),
                (shop, new, "buy", Lookup::TooOld),
                (shop, old, "buy", Lookup::TooOld),
                (shared, new, "buy", Lookup::TooOld),
            ],
        );
    }

    #[test]
    fn the_id_of_a_key_never_changes() {
        assert_eq!(RequestId::from_key(b"abc"), id(0xba78_16bf_8f01_cfea, 0x4141_40de_5dae_2223));
    }

    #[test]
    fn an_id_comes_back_from_its_text() {
        assert_eq!(id(u64::MAX, 0).to_string().parse(), Ok(id(u64::MAX, 0)));
        assert!(["", "7", "7-", "7-8-9", "a-1"].iter().all(|text| text.parse::<RequestId>().is_err()));
    }
}
