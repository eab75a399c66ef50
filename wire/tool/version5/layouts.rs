//! The layouts of version 5, as differences from today's.

use std::sync::LazyLock;
use wire::Kind;
use wire::layout::{Field, Form, Parts, Struct, Tail, TailContent};

/// Fields that had another length, in bytes; 0 if they did not exist. Besides, all addresses had 4.
fn former_lengths(kind: Kind) -> &'static [(&'static str, usize)] {
    match kind {
        Kind::Submit => &[("session", 0), ("number", 8), ("ends", 0)],
        Kind::Ack => &[("former_values", 0)],
        Kind::Phase2a | Kind::Repair => &[("ends", 0)],
        Kind::Join => &[("remembers", 0), ("holds", 0), ("has_lost", 0), ("reserved", 0)],
        Kind::NewLog => &[("recovered_until", 0)],
        Kind::ProcessStatus => &[
            ("unheard_ms", 0),
            ("unheard_hosts_ms", 0),
            ("kept_from", 0),
            ("kept_ms", 0),
            ("kept_bytes", 0),
            ("keep", 0),
            ("free", 0),
        ],
        Kind::Tally => &[("again", 4), ("looked", 0), ("ports", 0)],
        _ => &[],
    }
}

/// How many observers a tally could tell of.
const HEARD_MAX: usize = 14;

/// The layout of a kind. `None`: it came later.
pub fn parts(kind: Kind) -> Option<Parts> {
    // Made once, so nothing leaks twice.
    static ALL: LazyLock<Vec<Parts>> = LazyLock::new(|| {
        Kind::ALL.into_iter().take_while(|kind| *kind <= Kind::Tally).map(former_parts).collect()
    });
    ALL.get(kind as usize - 1).copied()
}

fn former_parts(kind: Kind) -> Parts {
    let Parts { body, tails } = kind.parts();
    let tails: &mut [Tail] = tails.to_vec().leak();
    for tail in tails.iter_mut() {
        if let TailContent::Records { of, max, .. } = &mut tail.what {
            *of = former_struct(kind, of);
            if kind == Kind::Tally {
                *max = HEARD_MAX;
            }
        }
    }
    Parts { body: former_struct(kind, body), tails }
}

fn former_struct(kind: Kind, today: &Struct) -> &'static Struct {
    let (mut fields, mut size) = (Vec::new(), 0);
    for field in today.fields {
        let changed = former_lengths(kind).iter().find(|(name, _)| *name == field.name);
        let (form, length) = match field.form {
            Form::Nested(inner) => {
                let inner = former_struct(kind, inner);
                (Form::Nested(inner), inner.size)
            }
            Form::Address => (Form::Address, 4),
            form => (form, changed.map_or(field.length, |(_, length)| *length)),
        };
        if length > 0 {
            fields.push(Field { at: size, length, form, ..*field });
            size += length;
        }
    }
    Box::leak(Box::new(Struct { size, fields: fields.leak(), ..*today }))
}
