//! Rehearses a rolling deploy, its rollback and the upgrade on the order of a finished run.

use super::audit::{
    Factory, Order, STRIDE, Specimen, command, compare_replies, report, restore, with_upgrade,
};
use paxos_core::protocol::safety::value_list::ValueOrigin;
use paxos_replica::envelope::{Declaration, Envelope, ShapeNote};
use paxos_replica::events::Emission;
use serde_json::Value;

const PREVIOUS: &str = "the previous version";
const NEW: &str = "the new version";

type Values = Vec<(ValueOrigin, Vec<u8>)>;

/// Panics with the first finding. The order must not upgrade the service past the previous release.
pub fn rehearse(order: &Order, previous: &Factory, current: &Factory) {
    let Some(&(last, _)) = order.last() else { return };
    let (mut old, mut new) = (previous(), current());
    let (name, highest) = new.identity();
    if old.contract().is_some() && old.identity().0 != name {
        report(order, 0, " the new version has another name, which a rolling deploy cannot change");
    }
    let mut deploy = Values::new();
    for (origin, value) in order {
        // The previous release has recorded the shape, and the callers use the new one.
        let mut decide = |value: Option<Vec<u8>>, old: &mut Specimen, new: &mut Specimen| {
            let Some(value) = value else { return };
            old.apply(origin, &value);
            new.apply(origin, &value);
            deploy.push((*origin, value));
        };
        if command(origin, value).is_some() {
            decide(declaration(origin, &old), &mut old, &mut new);
        }
        let value = admitted(origin, value, &new);
        let loss = value.as_ref().and_then(|value| find_loss(command(origin, value)?, &old, &new));
        decide(value, &mut old, &mut new);
        if let Some(loss) = loss {
            let finding =
                format!(" {PREVIOUS} would stop: {loss}. Callers must not use that before the upgrade");
            report(&deploy, deploy.len() - 1, &finding);
        }
    }
    compare(&deploy, (PREVIOUS, previous), (NEW, current));
    compare(&deploy, (NEW, current), (PREVIOUS, previous));
    if highest == old.identity().1 {
        return;
    }

    // One replica has run the new release all along. The other gets it just before the upgrade.
    let mut late = restore(&deploy, deploy.len() - 1, (NEW, current), &old.image());
    let commands = order.iter().filter_map(|(origin, value)| Some((last, command(origin, value)?.to_vec())));
    let upgraded = with_upgrade(&commands.take(4 * STRIDE).collect::<Values>(), 0, name, highest);
    let who = "after the upgrade, the replica that was deployed last";
    for (origin, value) in upgraded {
        for value in declaration(&origin, &new).into_iter().chain([value]) {
            let (expected, reply) = (new.apply(&origin, &value), late.apply(&origin, &value));
            deploy.push((origin, value));
            compare_replies(&deploy, deploy.len() - 1, who, &reply, &expected);
            if differ(&new, &late) {
                let finding =
                    format!(" {who} has another digest. A new field must keep its default until the upgrade");
                report(&deploy, deploy.len() - 1, &finding);
            }
        }
    }
}

/// In a rolling deploy and in a rollback, either version replays the other's order and loads its state.
fn compare(order: &Order, (giver, first): (&str, &Factory), (taker, second): (&str, &Factory)) {
    let (mut original, mut replayed, mut restored) = (first(), second(), None::<Specimen>);
    let is_typed = original.contract().is_some();
    // Whether these are the same, except for fields that only the new release has.
    let is_alike = |given: &[u8], taken: &[u8]| {
        let [old, new] = if giver == PREVIOUS { [given, taken] } else { [taken, given] };
        let parse = |json| serde_json::from_slice(json).ok().filter(|_| is_typed);
        old == new || parse(old).zip(parse(new)).is_some_and(|(old, new)| has_only_gained_fields(&old, &new))
    };
    let heir = format!("{taker}, with a snapshot of {giver},");
    for (at, (origin, value)) in order.iter().enumerate() {
        let (reply, expected) = apply(&mut original, origin, value);
        for (who, other) in [(taker, Some(&mut replayed)), (heir.as_str(), restored.as_mut())] {
            let Some(other) = other else { continue };
            let (other_reply, events) = apply(other, origin, value);
            if !is_alike(&reply, &other_reply) {
                compare_replies(order, at, who, &other_reply, &reply);
            }
            let is_same = |(given, taken): (&Emission, &Emission)| {
                given.key == taken.key && is_alike(given.json.as_bytes(), taken.json.as_bytes())
            };
            if events.len() != expected.len() || !expected.iter().zip(&events).all(is_same) {
                report(order, at, &format!(" {who} emits {events:?} instead of {expected:?}"));
            }
            if differ(&original, other) {
                report(order, at, &format!(" {who} has another digest than {giver}"));
            }
        }
        let has_shape = original.contract().is_none_or(|contract| contract.active.is_some());
        if has_shape && at % STRIDE == 0 {
            restored = Some(restore(order, at, (taker, second), &original.image()));
        }
    }
}

fn has_only_gained_fields(old: &Value, new: &Value) -> bool {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            old.iter().all(|(name, old)| new.get(name).is_some_and(|new| has_only_gained_fields(old, new)))
        }
        (Value::Array(old), Value::Array(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| has_only_gained_fields(old, new))
        }
        _ => old == new,
    }
}

/// Returns the reply to a value, and its events.
fn apply(replica: &mut Specimen, origin: &ValueOrigin, value: &[u8]) -> (Vec<u8>, Vec<Emission>) {
    let (last, reply) = (replica.events().last(), replica.apply(origin, value));
    (reply, replica.events().after(last).into_iter().flatten().map(|event| event.content.clone()).collect())
}

/// Whether two replicas would find that their digests differ.
fn differ(first: &Specimen, second: &Specimen) -> bool {
    let scheme = |replica: &Specimen| match replica.contract() {
        Some(contract) => contract.active.as_ref().map(|active| active.rules.digest_scheme()),
        None => Some(0),
    };
    scheme(first).is_some()
        && scheme(first) == scheme(second)
        && first.digest().zip(second.digest()).is_some_and(|(first, second)| first != second)
}

/// The tick with which a typed replica records its shape, if the active version has none.
fn declaration(origin: &ValueOrigin, replica: &Specimen) -> Option<Vec<u8>> {
    let contract = replica
        .contract()
        .filter(|contract| contract.active.as_ref().is_none_or(|active| active.shape.is_empty()))?;
    let declaration = Declaration {
        service: replica.identity().0,
        version: replica.version(),
        replaces: contract.recorded_hash(),
    };
    let note = Some(ShapeNote::Declares(declaration));
    let tick = Envelope { tick: Some(0), note, command: &contract.own, ..Envelope::default() };
    Some(tick.seal(origin.session, origin.sequence))
}

/// Finds data that only the new release takes, where no shape has told its door that this is new.
fn find_loss(command: &[u8], old: &Specimen, new: &Specimen) -> Option<String> {
    let [old, new] = [old, new].map(|replica| {
        let rules = &replica.contract()?.active.as_ref()?.rules;
        rules.find_loss(&rules.conform(command).ok()?)
    });
    old.filter(|_| new.is_none())
}

/// A value as this replica would submit it. `None`: its caller is refused until the upgrade.
fn admitted(origin: &ValueOrigin, value: &[u8], replica: &Specimen) -> Option<Vec<u8>> {
    let active = replica.contract().and_then(|contract| contract.active.as_ref());
    let Some((active, command)) = active.zip(command(origin, value)) else { return Some(value.into()) };
    let command = &active.rules.admit(command).ok()?;
    Some(match Envelope::open(origin.session, origin.sequence, value) {
        Some(envelope) => Envelope { command, ..envelope }.seal(origin.session, origin.sequence),
        None => command.to_vec(),
    })
}
