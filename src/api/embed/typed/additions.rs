//! Finds the parts of a command or a state that one [outline](super::outline) has and another one lacks.
//!
//! JSON does not name an untagged variant. So each value is compared with all the forms that fit it best,
//! and nothing counts as new while one of those is opaque.

use super::defaults::span;
use super::json::{self, Reader};
use super::outline::sort_of;
use super::samples::STRANGER;
use super::schema::{Field, Schema, Type};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ptr;

/// This many levels of a value choose among the forms. More could take exponential time in a recursive type.
const LOOKAHEAD: usize = 3;
/// Deeper parts of a value count as known.
const DEPTH_MAX: usize = 128;

pub struct Addition<'a> {
    /// It is empty for a variant.
    pub key: &'a [u8],
    pub text: &'a [u8],
    pub kind: AdditionKind,
    /// How the outline that has this member describes it.
    pub field: Option<&'a Field>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum AdditionKind {
    /// The base would drop this member.
    Field,
    /// The base would keep this member in a map.
    Entry,
    /// The base cannot decode this value.
    Variant,
}

/// How much of a value agrees with a form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// A required field is missing, but it may have come under an alias.
    Tags,
    Names,
    Values,
}

/// Finds what the `base` lacks, in the order of the text. Here and below, the base comes first.
pub fn find<'a>(text: &'a [u8], [base, wider]: [&'a Schema; 2]) -> Vec<Addition<'a>> {
    let beyond = |base: &'a Schema| {
        let mut finder = Finder { outlines: [base, wider], found: Vec::new(), depth: 0 };
        finder.compare(&Node::parse(text), [vec![&base.commands], vec![&wider.commands]]);
        finder.found
    };
    let mut found = beyond(base);
    if !found.is_empty() {
        // A part that even the wider outline cannot place says nothing about the releases.
        let unplaced = BTreeSet::from_iter(beyond(wider).iter().map(|addition| addition.text.as_ptr()));
        found.retain(|addition| !unplaced.contains(&addition.text.as_ptr()));
    }
    found
}

/// The names that the wider outline gives to more optional fields than the base does.
pub fn names(outlines: [&Schema; 2]) -> impl Iterator<Item = &str> {
    let mut gains = BTreeMap::<&str, isize>::new();
    for (outline, step) in outlines.into_iter().zip([-1, 1]) {
        for (name, _) in all_fields(outline).filter(|(_, field)| field.optional) {
            *gains.entry(name).or_default() += step;
        }
    }
    gains.into_iter().filter(|(_, gain)| *gain > 0).map(|(name, _)| name)
}

pub fn all_fields(outline: &Schema) -> impl Iterator<Item = (&str, &Field)> {
    let all = forms(outline, &Vec::from_iter(&outline.types));
    all.into_iter().filter_map(Type::fields).flatten().map(|(name, field)| (name.as_str(), field))
}

/// Copies a text without these members, and without one comma for each.
pub fn without(text: &[u8], members: &[Addition<'_>]) -> Vec<u8> {
    let (mut kept, mut copied) = (Vec::with_capacity(text.len()), 0);
    for member in members {
        kept.extend_from_slice(text[copied..span(text, member.key).start].trim_ascii_end());
        let rest = text[span(text, member.text).end..].trim_ascii_start();
        let is_first = kept.pop_if(|last| *last == b',').is_none();
        copied = text.len() - rest.len() + usize::from(is_first && rest.starts_with(b","));
    }
    kept.extend_from_slice(&text[copied..]);
    kept
}

impl Addition<'_> {
    pub fn is_default(&self) -> bool {
        self.field.is_some_and(|field| field.is_default(self.text))
    }
}

/// One level of a JSON value. A tree of all levels would take far more memory than a large state does.
struct Node<'a> {
    text: &'a [u8],
    children: Vec<Child<'a>>,
}

struct Child<'a> {
    /// It is empty for an element of an array.
    key: &'a [u8],
    name: Cow<'a, str>,
    text: &'a [u8],
}

impl<'a> Node<'a> {
    fn parse(text: &'a [u8]) -> Node<'a> {
        let member = |(key, text)| Child { key, name: json::name(key), text };
        let element = |text| Child { key: &[], name: "".into(), text };
        let children = match text.first() {
            Some(b'{') => Reader::new(text).members().into_iter().flatten().map(member).collect(),
            Some(b'[') => Reader::new(text).elements().into_iter().flatten().map(element).collect(),
            _ => Vec::new(),
        };
        Node { text, children }
    }

    fn member(&self, name: &str) -> Option<&Child<'a>> {
        self.children.iter().find(|child| child.name == name)
    }
}

struct Finder<'s> {
    outlines: [&'s Schema; 2],
    found: Vec<Addition<'s>>,
    depth: usize,
}

impl<'s> Finder<'s> {
    fn compare(&mut self, node: &Node<'s>, types: [Vec<&'s Type>; 2]) {
        let all = [0, 1].map(|side| forms(self.outlines[side], &types[side]));
        let fits = [0, 1].map(|side| {
            let fit = |form: &&'s Type| Some((fit(self.outlines[side], form, node, LOOKAHEAD)?, *form));
            Vec::from_iter(all[side].iter().filter_map(fit))
        });
        let best = fits.each_ref().map(|fits| fits.iter().map(|(fit, _)| *fit).max());
        let [before, now] = [(0, best[0].min(best[1])), (1, best[1])].map(|(side, least)| {
            Vec::from_iter(fits[side].iter().filter(|(fit, _)| Some(*fit) >= least).map(|(_, form)| *form))
        });
        // The search may have missed a scalar with a format of its own, so a sort alone refuses nothing.
        let is_described = now.iter().any(|form| !matches!(form, Type::Any | Type::Scalar(_)));
        if !is_described || all[0].is_empty() || before.iter().any(|form| form.is_opaque()) {
            return;
        }
        let is_undecodable = best[0] < best[1].min(Some(Fit::Names));
        if (!is_undecodable || before.len() == 1) && self.depth < DEPTH_MAX {
            self.depth += 1;
            self.compare_children(node, &before, &now);
            self.depth -= 1;
        }
        if is_undecodable {
            self.found.push(Addition { key: &[], text: node.text, kind: AdditionKind::Variant, field: None });
        }
    }

    fn compare_children(&mut self, node: &Node<'s>, before: &[&'s Type], now: &[&'s Type]) {
        let count_known =
            |form: &Type| node.children.iter().filter(|child| field(form, child).is_some()).count();
        let Some(own) = now.iter().min_by_key(|form| Reverse(count_known(form))) else { return };
        // Variants exclude each other, whereas flattened options extend the same struct and may come together.
        let groups = before.iter().map(|base| {
            let group = Vec::from_iter(before.iter().copied().filter(|form| extends(form, base)));
            let is_new = |at: &usize| !knows(&group, &node.children[*at]) && knows(now, &node.children[*at]);
            let new = Vec::from_iter((0..node.children.len()).filter(is_new));
            let is_required =
                |at: &&usize| field(own, &node.children[**at]).is_some_and(|field| !field.optional);
            ((new.iter().filter(is_required).count(), new.len(), new), group)
        });
        let groups = Vec::from_iter(groups);
        let Some(mildest @ (.., new)) = groups.iter().map(|(rank, _)| rank).min() else { return };
        let takers = Vec::from_iter(
            groups.iter().filter(|(rank, _)| rank == mildest).flat_map(|(_, group)| group).copied(),
        );
        for (at, child) in node.children.iter().enumerate() {
            let contents =
                |forms: &[&'s Type]| Vec::from_iter(forms.iter().filter_map(|form| content(form, at, child)));
            if new.binary_search(&at).is_ok() {
                let is_kept = takes(self.outlines[0], &contents(&takers), child, LOOKAHEAD);
                let kind = if is_kept { AdditionKind::Entry } else { AdditionKind::Field };
                let field = [own].into_iter().chain(now).find_map(|form| field(form, child));
                self.found.push(Addition { key: child.key, text: child.text, kind, field });
            } else {
                self.compare(&Node::parse(child.text), [contents(&takers), contents(now)]);
            }
        }
    }
}

/// Lists each form of these types once.
fn forms<'s>(outline: &'s Schema, types: &[&'s Type]) -> Vec<&'s Type> {
    let (mut open, mut seen, mut forms) = (types.to_vec(), BTreeSet::new(), Vec::new());
    while let Some(part) = open.pop() {
        match outline.resolve(part) {
            part if !seen.insert(ptr::from_ref(part)) => {}
            Type::Untagged(inner) => open.extend(inner.iter().rev()),
            form => forms.push(form),
        }
    }
    forms
}

fn takes(outline: &Schema, types: &[&Type], child: &Child<'_>, depth: usize) -> bool {
    let node = &Node::parse(child.text);
    forms(outline, types).iter().any(|form| fit(outline, form, node, depth) == Some(Fit::Values))
}

fn fit(outline: &Schema, form: &Type, node: &Node<'_>, depth: usize) -> Option<Fit> {
    let is_possible = match (form, sort_of(node.text)) {
        (Type::Any, _) | (Type::List(_), "array") => true,
        (Type::Scalar(wanted), sort) => wanted == sort,
        (Type::Tuple(parts), "array") => parts.len() == node.children.len(),
        (Type::Choice(variants), "string") => variants.contains_key(&*json::name(node.text)),
        (Type::Choice(_), "object") => matches!(&node.children[..], [only] if field(form, only).is_some()),
        // Serde also takes a struct from an array.
        (Type::Record(record), "array") => {
            return (form.is_opaque() || node.children.len() <= record.fields.len()).then_some(Fit::Tags);
        }
        (Type::Record(record), "object") => {
            for (name, tag) in
                record.fields.iter().filter(|(_, field)| matches!(field.content, Type::Choice(_)))
            {
                fit(outline, &tag.content, &Node::parse(node.member(name)?.text), 0)?;
            }
            if record.fields.iter().any(|(name, field)| !field.optional && node.member(name).is_none()) {
                return Some(Fit::Tags);
            }
            true
        }
        _ => false,
    };
    let is_taken =
        |(at, child)| content(form, at, child).is_none_or(|part| takes(outline, &[part], child, depth - 1));
    is_possible.then(|| {
        if depth == 0 || node.children.iter().enumerate().all(is_taken) { Fit::Values } else { Fit::Names }
    })
}

fn content<'s>(form: &'s Type, at: usize, child: &Child<'_>) -> Option<&'s Type> {
    match form.fields() {
        Some(fields) => field(form, child).or(fields.get(STRANGER)).map(|field| &field.content),
        None => Some(form.element(at)),
    }
}

fn field<'s>(form: &'s Type, child: &Child<'_>) -> Option<&'s Field> {
    form.fields()?.get(&*child.name)
}

fn knows(forms: &[&Type], child: &Child<'_>) -> bool {
    forms.iter().any(|form| field(form, child).is_some())
}

fn extends(form: &Type, base: &Type) -> bool {
    form.fields()
        .zip(base.fields())
        .is_none_or(|(fields, base)| base.keys().all(|name| fields.contains_key(name)))
}
