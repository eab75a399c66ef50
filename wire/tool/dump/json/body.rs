//! Prints the fields of each kind under the names that the structs have, and tails as arrays.

use super::object::{self, Object};
use crate::dump::walk::{number, value};
use wire::layout::{Declared, Form, Parts, Struct, Tail, TailContent};
use wire::status::state;
use wire::{
    AckRecord, BEYOND_BITS, Ballot, BallotField, Batch, Body, Heard, Listener, Packet, Phase2a, Piece,
    ProcessStatus, Purpose, Repair, Role, StateDigest, Submit,
};
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromBytes, IntoBytes};

/// Fields of probes and tallies that have another name in JSON: one with a unit, or the name of a
/// role.
const RENAMED: [(&str, &str); 10] = [
    ("sent_at", "sent_at_ns"),
    ("clock", "clock_ns"),
    ("heartbeat", "heartbeat_us"),
    ("suspect", "suspect_us"),
    ("echo", "echo_ns"),
    ("after", "after_ns"),
    ("clients", "client"),
    ("proposers", "proposer"),
    ("acceptors", "acceptor"),
    ("learners", "learner"),
];

fn fragment(object: &mut Object, piece: &Piece, bytes: &[u8]) {
    fields(object, &Piece::LAYOUT, piece.as_bytes(), &[]);
    object.number("bytes", bytes.len() as u64);
}

/// Prints the body of a packet and its tail. Most fields come from the declaration of the kind.
pub fn tell(object: &mut Object, packet: &Packet) {
    let Parts { body: declared, tails } = packet.kind.parts();
    let bytes = packet.body.fixed_bytes();
    match packet.body {
        Body::Ack(_, acks) => {
            fields(object, declared, bytes, &[]);
            object.objects("acks", acks, ack);
        }
        Body::Phase2a(body, batch) => {
            object.ballot("ballot", body.ballot(packet.sender));
            fields(object, declared, bytes, &["round"]);
            entries(object, batch);
        }
        Body::Phase2aFragment(body, piece) => {
            object.ballot("ballot", body.whole.ballot(packet.sender));
            fields(object, &Phase2a::LAYOUT, body.whole.as_bytes(), &["round"]);
            fragment(object, &body.piece, piece);
        }
        Body::RepairFragment(body, piece) => {
            fields(object, &Repair::LAYOUT, body.whole.as_bytes(), &[]);
            fragment(object, &body.piece, piece);
        }
        Body::SubmitFragment(body, piece) => {
            fields(object, &Submit::LAYOUT, body.whole.as_bytes(), &["ends"]);
            fragment(object, &body.piece, piece);
        }
        Body::Submit(body, piece) => {
            fields(object, declared, bytes, &["ends"]);
            let entry = body.entry(packet.sender.id, piece);
            object.piece(entry.map_or(&[], |entry| entry.bytes()));
        }
        Body::Fetch(body, ranges) => {
            fields(object, declared, bytes, &["address", "port"]);
            object.quoted("to", body.to());
            tail(object, &tails[0], ranges.as_bytes());
        }
        Body::ProcessStatus(body, _) => status(object, body),
        Body::Probe(body, filling) => {
            if let Some(way) = body.way() {
                object.quoted("way", way);
            }
            object.text("purpose", body.purpose().map_or("", Purpose::name));
            object.number("index", body.index);
            object.number("round", body.round_number);
            object.number("bytes", filling.len() as u64);
        }
        Body::Roster(_, listeners) | Body::Relay(_, listeners) | Body::BlackHoles(_, listeners) => {
            fields(object, declared, bytes, &[]);
            object.objects("listeners", listeners, |object, one| {
                fields(object, &Listener::LAYOUT, one.as_bytes(), &["address", "port"]);
                object.quoted("at", one.at());
            });
        }
        Body::Successor(_, conf) | Body::Invite(_, conf) | Body::Settings(_, conf) => {
            fields(object, declared, bytes, &[]);
            object.text("conf", str::from_utf8(conf).unwrap_or_default());
        }
        Body::Bundle(_, tail) => {
            fields(object, declared, bytes, &[]);
            object.objects("packets", wire::Bundle::packets(tail), |object, one| {
                object.text("kind", one.kind_name())
            });
        }
        Body::Members(_, list) => {
            fields(object, declared, bytes, &[]);
            object.text(
                "list",
                &wire::MemberList::parse(list).map(|list| list.to_string()).unwrap_or_default(),
            );
        }
        Body::SeatReport(_, host) => {
            fields(object, declared, bytes, &[]);
            object.text("host", &String::from_utf8_lossy(host));
        }
        Body::ReplicaReport(body, problem) => {
            object.quoted("applied", body.applied);
            object.quoted("saved", body.saved);
            fields(object, declared, bytes, &["applied", "saved", "agreement", "newest", "second", "third"]);
            object.quoted("agreement", body.agreement());
            object.objects("digests", body.digests(), digest);
            object.text("problem", &String::from_utf8_lossy(problem));
        }
        Body::ServiceReport(body, _) => {
            object.text("service", &body.service.to_string());
            fields(object, declared, bytes, &["replica", "service"]);
            object.quoted("applied", body.replica.applied);
            object.objects("digests", body.replica.digests(), digest);
        }
        Body::ComparisonReport(body, _) => {
            object.text("service", &body.service.to_string());
            fields(object, declared, bytes, &["service", "states", "outcomes"]);
            for (name, recent) in [("digests", body.states), ("outcomes", body.outcomes)] {
                object.objects(name, recent.digests(), digest);
            }
        }
        Body::ReplicaHealth(body, reason) => {
            fields(object, declared, bytes, &["condition"]);
            object.quoted("condition", body.condition());
            object.text("reason", &String::from_utf8_lossy(reason));
        }
        Body::KeyList(body, accepted) => {
            object.objects("keys", [&body.sealing].into_iter().chain(accepted), |object, one| {
                object.number("id", one.id);
                object.quoted("fingerprint", format_args!("{:08x}", one.fingerprint.get()));
            });
        }
        Body::Admission(body, _) => {
            fields(object, declared, bytes, &["incarnation", "verdict", "address", "port"]);
            // The header has an `incarnation` too.
            object.quoted("guest", format_args!("{:016x}", body.incarnation.get()));
            object.quoted("verdict", body.verdict().map_or("", |verdict| verdict.name()));
            object.quoted("holder", body.holder());
        }
        Body::Reach(body, _) => {
            object.number("acceptors", body.acceptors);
            fields(object, declared, bytes, &["acceptors"]);
        }
        Body::Tally(body, others) => {
            object.text("host", body.host());
            fields(object, declared, bytes, &["host", "clients", "proposers", "acceptors", "learners"]);
            let groups = [body.clients, body.proposers, body.acceptors, body.learners];
            for (role, group) in Role::GROUPS.into_iter().zip(groups) {
                object.quoted(role.name(), group.get());
            }
            object.objects("heard", others, |object, one| {
                object.number("observer", one.id);
                fields(object, &Heard::LAYOUT, one.as_bytes(), &["id"]);
            });
        }
        _ => {
            fields(object, declared, bytes, &[]);
            packet.body.with_tails(|each| {
                tails.iter().zip(each).for_each(|(declared, bytes)| tail(object, declared, bytes));
            });
        }
    }
    if let [Tail { what: TailContent::Extensions(known), .. }] = tails {
        packet.body.with_tails(|each| extensions(object, known, each[0]));
    }
}

/// Prints each extension of a report with its tag, and with its fields if the tag is known.
fn extensions(object: &mut Object, known: &[(u8, &Struct)], mut bytes: &[u8]) {
    object.objects(
        "extensions",
        std::iter::from_fn(|| wire::split_extension(&mut bytes)),
        |object, (tag, body)| {
            object.number("tag", tag);
            if let Some((_, of)) = known.iter().find(|(known, _)| *known == tag) {
                fields(object, of, body, &[]);
            }
        },
    );
}

/// Prints the fields of a struct, except those named in `without`.
fn fields(object: &mut Object, of: &Struct, bytes: &[u8], without: &[&str]) {
    let mut before = 0;
    for field in of.fields.iter().filter(|field| !without.contains(&field.name)) {
        let bytes = &bytes[field.at..][..field.length];
        let renamed = RENAMED.iter().find(|(declared, _)| *declared == field.name);
        let name = renamed.map_or(field.name, |(_, name)| name);
        match field.form {
            Form::Number => {
                before = number(bytes);
                object.number(name, before);
            }
            Form::Count => object.number("until", before.saturating_add(number(bytes))),
            Form::Hex => object.id(name, number(bytes)),
            Form::Bits => {
                let places = (0..u64::BITS).filter(|bit| number(bytes) & 1 << bit != 0);
                object.array(name, places, |to, place| to.push_str(&place.to_string()));
            }
            Form::Ballot => {
                let ballot = BallotField::read_from_bytes(bytes).map_or(Ballot::ZERO, BallotField::get);
                object.ballot(name, ballot);
            }
            Form::Nested(inner) => fields(object, inner, bytes, &[]),
            Form::Zero | Form::TailCount => {}
            form => object.text(name, &value(form, bytes)),
        }
    }
}

/// Prints a tail: the bytes of a stream, the entries of a batch, or an array of records.
fn tail(object: &mut Object, tail: &Tail, bytes: &[u8]) {
    match tail.what {
        TailContent::Bytes { .. } => object.piece(bytes),
        TailContent::Padding => {}       // the length of the packet tells it
        TailContent::Extensions(_) => {} // `tell` prints them for every kind.
        TailContent::Records { then_bytes: Some(_), .. } => {
            if let Some(batch) = Batch::parse(bytes) {
                entries(object, batch);
            }
        }
        TailContent::Records { of, .. } => {
            object.array(tail.all, bytes.chunks_exact(of.size), |to, record| {
                // Only the record of a life is a single u64.
                if let Ok(life) = U64::read_from_bytes(record) {
                    return object::push_id(to, life.get());
                }
                let mut object = Object::begin(to);
                fields(&mut object, of, record, &[]);
                object.end();
            })
        }
    }
}

fn status(object: &mut Object, status: &ProcessStatus) {
    let told_below = [
        "version_major",
        "version_minor",
        "version_patch",
        "state",
        "digest",
        "digest_8",
        "digest_14",
        "digest_20",
    ];
    fields(object, &ProcessStatus::LAYOUT, status.as_bytes(), &told_below);
    let (major, minor, patch) = (status.version_major, status.version_minor, status.version_patch);
    object.quoted("version", format_args!("{major}.{minor}.{patch}"));
    let states = state::ALL.into_iter().filter(|(bit, _)| status.is(*bit));
    object.array("state", states, |to, (_, word)| object::push_text(to, word));
    object.objects("digests", status.digests(), |object, (until, digest)| {
        object.number("until", until);
        object.id("digest", digest);
    });
}

fn digest(object: &mut Object, state: StateDigest) {
    object.quoted("after", state.after);
    object.id("digest", state.digest.get());
}

fn ack(object: &mut Object, ack: &AckRecord) {
    fields(object, &AckRecord::LAYOUT, ack.as_bytes(), &["received_until", "heard_until", "beyond"]);
    object.number("heard_until", ack.heard_until());
    let received = ack.received_until.get();
    object.number("received_until", received);
    let beyond = (received + 1..).take(BEYOND_BITS).filter(|number| ack.has(*number));
    object.array("beyond", beyond, |to, number| to.push_str(&number.to_string()));
}

fn entries(object: &mut Object, batch: Batch) {
    object.objects("entries", batch.entries(), |object, entry| {
        object.number("client", entry.client);
        object.id("incarnation", entry.incarnation);
        object.number("number", entry.number);
        if let Some(control) = wire::Control::of(&entry) {
            object.quoted("control", control);
        }
        object.piece(entry.bytes());
    });
}
