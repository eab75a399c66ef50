//! The plain model: one list of values, of which every state is a prefix.

use super::failing::{Conduct, Flaw, Ledger, Omissions, REFUSED};
use super::subject::{Effect, Image, Input, Live, Release, Workload, hash};
use super::typed::{ADDRESSED, Decoders};
use crate::chance::{Chance, mix};
use paxos_core::protocol::Nanos;
use paxos_core::protocol::safety::value_list::{Position, ValueOrigin};
use paxos_replica::envelope::Envelope;
use paxos_replica::service::{Stamp, Step, Unsupported, ValueId};
use paxos_replica::{Note, RequestId};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// How the panic begins that reports different effects of one command.
pub const DIFFERENCE: &str = "after command";

pub struct Model {
    pub workload: Rc<dyn Workload>,
    /// Clients with ids up to this one submit calls. The values of all others are plain.
    replicas: u16,
    order: Vec<Ordered>,
    /// By the id of a call: its length in the log, and what the state machine gets for it.
    commands: Vec<(usize, Rc<[u8]>)>,
    /// The calls that not every typed release can decode.
    pub novelties: BTreeMap<u64, Decoders>,
    /// Commands that may still enter the order.
    pending: BTreeSet<u64>,
    /// Sessions of plain clients, and how many of their values were acknowledged.
    pub promised: Vec<(u64, u64)>,
    /// Commands with a request id. Callers submit them again at any time.
    pub requests: Vec<Request>,
    /// The replies to the requests before this one are forgotten, so nobody retries them.
    pub retries_from: usize,
    /// A caller has seen this many commands. Whoever asks later must see them, too.
    pub visible: usize,
    /// How many commands each recovery or restore has kept for certain.
    forks: Vec<usize>,
    /// When each plain value was applied first, by its client, session and sequence. One that comes back
    /// after a fork keeps that date, because the stamps that follow it keep theirs.
    dates: BTreeMap<(u16, u64, u64), Nanos>,
    /// The release that fixes failing commands. `None`: none fails.
    pub fix: Option<Conduct>,
    /// The flaw of the next call, and those of the earlier ones by their ids.
    pub next_flaw: Flaw,
    flaws: BTreeMap<u64, Flaw>,
    /// So many of the next values that are no calls have a flaw.
    pub flawed_values: u64,
    pub ledger: Ledger,
}

#[derive(Clone, Copy)]
pub struct Request {
    pub command: u64,
    pub id: RequestId,
    /// `Some`: all tries go to this service, and the other one may use the same id.
    pub service: Option<usize>,
}

struct Ordered {
    /// `None`: a tick, or a plain value.
    id: Option<u64>,
    /// What the state machine gets. `None`: a tick.
    input: Option<Rc<[u8]>>,
    decoders: Decoders,
    flaw: Flaw,
    /// The cluster and the instance.
    place: (u32, u64),
    after: State,
    origin: ValueOrigin,
    value: Vec<u8>,
    /// By service, its effect on the first state with each set of omissions.
    effects: [Vec<(Omissions, Effect)>; 2],
    /// What the first replica to apply it knew of the level.
    tags_keys_from: Option<u64>,
    /// The later stamp with which a replica has applied it.
    stamp: Option<Stamp>,
}

/// What the model knows of a replica's or a consumer's state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub count: usize,
    digest: u64,
    /// How many forks came before its last command.
    era: usize,
    pub last: Option<Position>,
}

impl State {
    /// What a failed restore leaves behind.
    pub const GARBAGE: State = State { count: 0, digest: 1, era: 0, last: None };

    pub fn to_text(self) -> String {
        format!("{} {} {} {}", self.count, self.digest, self.era, self.last.unwrap_or_default())
    }

    pub fn from_text(text: &str) -> State {
        let words: Vec<&str> = text.split(' ').collect();
        let number = |at: usize| words[at].parse::<u64>().expect("the store passes on no damage");
        State {
            count: number(0) as usize,
            digest: number(1),
            era: number(2) as usize,
            last: words[3].parse().ok(),
        }
    }
}

impl Ordered {
    fn input(&self) -> Input {
        Input { command: self.input.clone(), decoders: self.decoders, flaw: self.flaw }
    }

    /// Its effect on the first state of this service that has omitted the same steps.
    fn effect_on(&self, live: &Live) -> Option<&Effect> {
        let mut effects = self.effects[live.0.machine.service].iter();
        effects.find(|(omissions, _)| *omissions == live.0.machine.omissions).map(|(_, effect)| effect)
    }

    /// Keeps the effect, if this is the first state with these omissions.
    fn note_effect(&mut self, live: &Live, effect: &Effect) {
        if live.has_begun() && self.effect_on(live).is_none() {
            self.effects[live.0.machine.service].push((live.0.machine.omissions.clone(), effect.clone()));
        }
    }
}

fn command_id(command: &[u8]) -> u64 {
    u64::from_be_bytes(*command.first_chunk().expect("a command begins with its id"))
}

impl Model {
    pub fn new(workload: Rc<dyn Workload>, replicas: u16) -> Model {
        Model {
            workload,
            replicas,
            order: Vec::new(),
            commands: Vec::new(),
            novelties: BTreeMap::new(),
            pending: BTreeSet::new(),
            promised: Vec::new(),
            requests: Vec::new(),
            retries_from: 0,
            visible: 0,
            forks: Vec::new(),
            dates: BTreeMap::new(),
            fix: None,
            next_flaw: Flaw::None,
            flaws: BTreeMap::new(),
            flawed_values: 0,
            ledger: Ledger::default(),
        }
    }

    /// Makes the command of a call at this time of day, and returns its id. Some span several packets.
    pub fn command(&mut self, chance: &mut Chance, time: Nanos) -> u64 {
        self.command_of_length(chance.pick(&[8, 64, 1200, 1200, 3200]), chance, time)
    }

    /// Like [`Model::command`], with this length in the log.
    pub fn command_of_length(&mut self, length: usize, chance: &mut Chance, time: Nanos) -> u64 {
        let id = self.commands.len() as u64;
        self.commands.push((length, self.workload.command(chance, time).into()));
        self.pending.insert(id);
        self.flaws
            .extend(Some((id, std::mem::take(&mut self.next_flaw))).filter(|(_, flaw)| *flaw != Flaw::None));
        id
    }

    /// Lets the other service skip a new command, if both are typed.
    pub fn address(&mut self, id: u64, service: usize) {
        self.commands[id as usize].0 = ADDRESSED[service];
        self.novelties.insert(id, Decoders::Since { service, version: 1 });
    }

    /// Whether a replica of this service has had a shape within this many values.
    pub fn has_begun(&self, service: usize, count: usize) -> bool {
        self.order[..count].iter().any(|ordered| !ordered.effects[service].is_empty())
    }

    pub fn bytes(&self, id: u64) -> Vec<u8> {
        id.to_be_bytes().repeat(self.commands[id as usize].0 / 8)
    }

    /// What a door makes of some calls for level 6, or no bytes. Each try draws another end. The other
    /// service may lack a shape, and so could not recognize the retry of a request that both take.
    pub fn exact_form(&self, id: u64, has_request: bool, now: Nanos) -> Vec<u8> {
        let bytes = self.bytes(id);
        let has_form = ADDRESSED.contains(&bytes.len()) || !has_request && id.is_multiple_of(3);
        match bytes.split_last_chunk::<8>() {
            Some((start @ [_, ..], _)) if has_form => [start, &(!now).to_be_bytes()[..]].concat(),
            _ => Vec::new(),
        }
    }

    /// Whether the log has taken the exact form of a call.
    pub fn is_exact(&self, envelope: &Envelope<'_>) -> bool {
        let Some((_, end)) = envelope.door_mark().and(envelope.command.split_last_chunk()) else {
            return false;
        };
        let now = !Nanos::from_be_bytes(*end);
        let id = command_id(envelope.command);
        envelope.command != self.bytes(id)
            && envelope.command == self.exact_form(id, envelope.id.is_some(), now)
    }

    /// Applies a value of this cluster. The first state to get that far extends the order. A plain
    /// value then gets a command of the workload, made with this chance at this time of day.
    pub fn apply(
        &mut self,
        state: &mut State,
        (cluster, origin): (u32, &ValueOrigin),
        value: &[u8],
        (chance, time): (&mut Chance, Nanos),
    ) {
        self.check(state);
        let envelope = Envelope::open(origin.session, origin.sequence, value);
        let Envelope { command, tick, id: request, .. } =
            envelope.unwrap_or(Envelope { command: value, ..Envelope::default() });
        let id = (tick.is_none() && origin.client <= self.replicas).then(|| command_id(command));
        let is_exact = || envelope.is_some_and(|envelope| self.is_exact(&envelope));
        assert!(id.is_none_or(|id| command == self.bytes(id) || is_exact()), "command {id:?} has changed");
        let position = origin.position;
        let after = State {
            count: state.count + 1,
            digest: mix(state.digest, hash(&value[..value.len().min(64)])),
            era: self.forks.len(),
            last: Some(position),
        };
        if let Some(next) = self.order.get(state.count) {
            assert!(
                next.value == value,
                "{state:?} gets command {id:?} at {position} instead of {:?}",
                next.id
            );
        } else {
            if let (Some(id), None) = (id, request) {
                assert!(self.pending.remove(&id), "command {id} was applied before, or withdrawn");
            }
            let input = tick.is_none().then(|| match id {
                Some(id) => self.commands[id as usize].1.clone(),
                None => {
                    let date =
                        self.dates.entry((origin.client, origin.session, origin.sequence)).or_insert(time);
                    self.workload.command(chance, time.min(*date)).into()
                }
            });
            let (place, value) = ((cluster, position.instance), value.into());
            let decoders = match id {
                None if origin.sequence % 8 == 7 => Decoders::None,
                _ => id.and_then(|id| self.novelties.get(&id).copied()).unwrap_or_default(),
            };
            let flaw = match id {
                Some(id) => self.flaws.get(&id).copied().unwrap_or_default(),
                None if self.flawed_values == 0 || tick.is_some() && !command.is_empty() => Flaw::None,
                None => {
                    self.flawed_values -= 1;
                    if tick.is_some() { Flaw::BadTimers } else { Flaw::Bad }
                }
            };
            self.order.push(Ordered {
                flaw,
                id,
                input,
                decoders,
                place,
                after,
                origin: *origin,
                value,
                effects: Default::default(),
                tags_keys_from: None,
                stamp: None,
            });
        }
        *state = after;
    }

    /// Has a replica's state machine apply the last value of this state, and compares the effect.
    /// `None`: a step has failed.
    ///
    /// # Errors
    /// As [`Live::apply`].
    pub fn execute(
        &mut self,
        live: &mut Live,
        state: &State,
        origin: &ValueOrigin,
        who: &str,
    ) -> Result<Option<Effect>, Unsupported> {
        let ordered = &mut self.order[state.count - 1];
        ordered.tags_keys_from.get_or_insert(live.0.tags_keys_from);
        ordered.stamp = ordered.stamp.or(live.0.steps.stamp);
        let Some(effect) = live.apply(origin, &ordered.value, ordered.input())? else { return Ok(None) };
        ordered.note_effect(live, &effect);
        self.compare(state.count - 1, live, &effect, who);
        Ok(Some(effect))
    }

    /// Takes the note of this service that ends this many values.
    pub fn read_note(&mut self, service: usize, count: usize, note: Note<'_>) {
        let find = |id| self.order.iter().rposition(|ordered| ValueId::from(&ordered.origin) == id);
        self.ledger.read(service, count, note, |id| 1 + find(id).expect("a note follows its value"));
    }

    /// Invariant 41 for a state of `count` values, which may rely on the verdicts among the first `known`.
    pub fn check_omissions(&self, live: &Live, count: usize, known: usize) {
        let (service, omissions) = (live.0.machine.service, &live.0.machine.omissions);
        let rejects =
            |flaw: Flaw| flaw == Flaw::Late || flaw.is_bad() && self.fix == Some(Conduct::Rejecting);
        let is_rejected = |step: Step| {
            self.order.iter().any(|one| rejects(one.flaw) && ValueId::from(&one.origin) == step.value)
        };
        self.ledger.check_effects(service, count, omissions);
        self.ledger.check_omissions(service, known, omissions, is_rejected);
    }

    /// Applies the value at this index of the order once more.
    pub fn reapply(&self, live: &mut Live, at: usize, who: &str) {
        let effect = self.apply_with_fix(live, at);
        self.compare(at, live, &effect, who);
    }

    /// Applies the whole order to an empty state, from which a replica will answer. No replica may have applied
    /// the last values, so this notes their effects.
    pub fn replay_all(&mut self, live: &mut Live) {
        for at in 0..self.order.len() {
            let effect = self.apply_with_fix(live, at);
            self.order[at].note_effect(live, &effect);
            self.compare(at, live, &effect, "a replay");
        }
    }

    fn apply_with_fix(&self, live: &mut Live, at: usize) -> Effect {
        let ordered @ Ordered { origin, value, tags_keys_from, .. } = &self.order[at];
        live.0.tags_keys_from = tags_keys_from.unwrap_or(live.0.tags_keys_from);
        live.0.machine.release.conduct = self.fix.unwrap_or_default();
        let void = self.ledger.void_steps(live.0.machine.service, origin.into());
        live.0.steps.void = void.map(|step| (step, REFUSED.into())).collect();
        let number = live.0.undated_number(origin, value);
        live.0.steps.stamp =
            number.and_then(|number| self.stamps_after(at).find(|stamp| stamp.dates(number)));
        live.0.machine.rejects_early = true;
        let effect = live.apply(origin, value, ordered.input()).unwrap_or_else(|error| panic!("{error}"));
        live.0.machine.rejects_early = false;
        effect.expect("nothing fails in the fixed release")
    }

    fn stamps_after(&self, at: usize) -> impl Iterator<Item = Stamp> {
        let cluster = self.order[at].place.0;
        self.order[at + 1..]
            .iter()
            .take_while(move |later| later.place.0 == cluster)
            .filter_map(|later| Stamp::read(&later.origin, &later.value))
    }

    /// The value at this index of the order, with the command that the state machine gets for it.
    pub fn translated(&self, at: usize) -> (ValueOrigin, Vec<u8>) {
        let Ordered { origin, value, input, .. } = &self.order[at];
        let ValueOrigin { session, sequence, .. } = *origin;
        let value = match (input, Envelope::open(session, sequence, value)) {
            (None, _) => value.clone(),
            (Some(command), Some(envelope)) => Envelope { command, ..envelope }.seal(session, sequence),
            (Some(command), None) => command.to_vec(),
        };
        (*origin, value)
    }

    /// Restores a snapshot, which must bring back the state from which it was taken.
    pub fn restore(&self, live: &mut Live, image: &Image, who: &str) {
        live.restore(image);
        self.check_live(live, image.state, who);
    }

    /// The same for a state machine that starts, perhaps with an empty state or from a database.
    ///
    /// # Errors
    /// As [`Live::start`].
    pub fn start(
        &self,
        release: Release,
        image: &Image,
        has_records: bool,
        who: &str,
    ) -> Result<Live, String> {
        let mut live = Live::start(self, release, image, has_records)?;
        if image.state.count > 0 {
            self.check_live(&mut live, image.state, who);
        }
        Ok(live)
    }

    /// Reads may see the state machine after an undo. Its bookkeeping is compared once it has the value again.
    pub fn check_undone(&self, live: &mut Live, state: State) {
        let first = self.order[state.count - 1].effect_on(live).map(|first| first.fingerprint.state);
        assert!(first.is_none_or(|first| first == live.fingerprint().state), "an undo leaves another state");
    }

    /// A state machine that has got to this state in another way must equal those that have applied its values.
    fn check_live(&self, live: &mut Live, state: State, who: &str) {
        let at = state.count - 1;
        let first = self.order.get(at).filter(|_| !self.is_lost(&state));
        if let Some(first) = first.and_then(|first| first.effect_on(live).cloned()) {
            let effect = Effect { fingerprint: live.fingerprint(), ..first };
            self.compare(at, live, &effect, who);
        }
    }

    /// A caller gets this reply. Returns whether it is that of the service to the last of this many values.
    pub fn takes_reply(&mut self, count: usize, service: usize, reply: &[u8]) -> bool {
        let effects =
            self.order[count - 1].effects[service].iter().filter(|(_, effect)| effect.reply == reply);
        let sources: Vec<_> = effects.map(|(omissions, _)| omissions.clone()).collect();
        let is_known = !sources.is_empty();
        if is_known && self.fix.is_some() {
            self.ledger.replied(service, count, sources);
        }
        is_known
    }

    fn compare(&self, at: usize, live: &Live, effect: &Effect, who: &str) {
        let ordered @ Ordered { input, .. } = &self.order[at];
        let Some(first) = ordered.effect_on(live) else { return };
        let difference = if (effect.verdict, &effect.reply) != (first.verdict, &first.reply) {
            format!(
                "replies \"{}\" instead of \"{}\"",
                effect.reply.escape_ascii(),
                first.reply.escape_ascii()
            )
        } else if effect.events != first.events {
            format!("emits {:?} instead of {:?}", effect.events, first.events)
        } else if effect.fingerprint.bookkeeping != first.fingerprint.bookkeeping {
            "has other timers or remembered replies, or keeps other events".into()
        } else if effect.fingerprint == first.fingerprint {
            return;
        } else if first.fingerprint.is_digest {
            "has another digest".into()
        } else {
            "has another state, judging by its snapshot (if equal states may differ in that, implement `digest`)".into()
        };
        let what = input
            .as_ref()
            .map_or("a tick for its timers".into(), |input| format!("\"{}\"", input.escape_ascii()));
        panic!("{DIFFERENCE} {} of the order, {what}, {who} {difference}", at + 1);
    }

    /// Invariant 11: a state is the result of a prefix of the order.
    #[track_caller]
    pub fn check(&self, state: &State) {
        let is_prefix =
            state.count <= self.order.len() && self.state_after(state.count).digest == state.digest;
        assert!(is_prefix, "{state:?} is no prefix of the order");
    }

    pub fn state_after(&self, count: usize) -> State {
        self.order[..count].last().map(|last| last.after).unwrap_or_default()
    }

    pub fn len(&self) -> usize {
        self.order.len()
    }

    /// How many commands a state has right after the first try of this one.
    pub fn count_with(&self, id: u64) -> Option<usize> {
        self.order.iter().position(|ordered| ordered.id == Some(id)).map(|at| at + 1)
    }

    /// How many commands come before an instance of a cluster.
    pub fn count_before(&self, cluster: u32, instance: u64) -> usize {
        self.order.partition_point(|ordered| ordered.place < (cluster, instance))
    }

    pub fn withdraw(&mut self, id: u64) {
        assert!(
            self.pending.remove(&id),
            "command {id} is applied, but its caller hears that it was not submitted"
        );
    }

    /// How many values of this session are in the order.
    pub fn count_of(&self, session: u64) -> u64 {
        self.order.iter().filter(|ordered| ordered.origin.session == session).count() as u64
    }

    /// A service has taken a name, which changes the bookkeeping of each of its states.
    pub fn forget_effects(&mut self, service: usize) {
        self.order.iter_mut().for_each(|ordered| ordered.effects[service].clear());
        self.retries_from = self.requests.len();
    }

    /// A recovery or a restore keeps this many commands. The others may or may not come back.
    pub fn fork(&mut self, kept: usize) {
        self.pending.extend(self.order.drain(kept..).filter_map(|ordered| ordered.id));
        // A plain command whose stamp is cut off gets another time. No state that is kept may hold it.
        let lacks_stamp = |at: &usize| {
            self.order[*at].stamp.is_some_and(|own| !self.stamps_after(*at).any(|one| one == own))
        };
        let undated = (0..kept).find(lacks_stamp).unwrap_or(kept);
        self.order[undated..]
            .iter_mut()
            .for_each(|ordered| (ordered.effects, ordered.stamp) = Default::default());
        self.promised.clear();
        self.visible = kept;
        self.forks.push(kept);
        self.ledger.fork(kept);
    }

    /// Whether a fork has cut off commands of this state.
    pub fn is_lost(&self, state: &State) -> bool {
        self.forks[state.era..].iter().any(|kept| *kept < state.count)
    }
}
