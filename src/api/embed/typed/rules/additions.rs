//! Finds the parts of a command that the own [outline](crate::embed::typed::outline) has and the recorded
//! one lacks.
//!
//! JSON does not name an untagged variant. So each value is compared with all the forms that fit it best,
//! and nothing counts as new while one of those is opaque.

use crate::embed::typed::json::{self, Reader};
use crate::embed::typed::outline::sort_of;
use crate::embed::typed::samples::STRANGER;
use crate::embed::typed::schema::{Field, Schema, Type};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ptr;

/// This many levels of a value choose among the forms. More could take exponential time in a recursive type.
const LOOKAHEAD: usize = 3;

/// A JSON value, taken apart.
pub struct Node<'a> {
    /// It is empty unless the value is a member of an object.
    pub key: &'a [u8],
    name: Cow<'a, str>,
    pub text: &'a [u8],
    children: Vec<Node<'a>>,
}

pub struct Addition<'a> {
    pub node: &'a Node<'a>,
    pub kind: AdditionKind,
}

#[derive(Clone, Copy, PartialEq)]
pub enum AdditionKind {
    /// The active version would drop this member.
    Field,
    /// The active version would keep this member in a map.
    Entry,
    /// The active version cannot decode this value.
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

/// Here and below, the recorded outline comes before the own one.
pub fn find<'a>(command: &'a Node<'a>, [recorded, own]: [&Schema; 2]) -> Vec<Addition<'a>> {
    let beyond = |base: &Schema| {
        let mut finder = Finder { outlines: [base, own], found: Vec::new() };
        finder.compare(command, [vec![&base.commands], vec![&own.commands]]);
        finder.found
    };
    let mut found = beyond(recorded);
    if !found.is_empty() {
        // A part that even the own outline cannot place says nothing about the releases.
        let unplaced = addresses(&beyond(own));
        found.retain(|addition| !unplaced.contains(&addition.node.text.as_ptr()));
    }
    found
}

impl<'a> Node<'a> {
    /// Parts below `depth` stay whole.
    pub fn parse(key: &'a [u8], text: &'a [u8], depth: usize) -> Node<'a> {
        let children = match text.first().filter(|_| depth > 0) {
            Some(b'{') => Reader::new(text).members(),
            Some(b'[') => {
                Reader::new(text).elements().map(|all| all.into_iter().map(|one| (&key[..0], one)).collect())
            }
            _ => Ok(Vec::new()),
        };
        let children = children.into_iter().flatten().map(|(key, text)| Node::parse(key, text, depth - 1));
        let name = if key.is_empty() { "".into() } else { json::name(key) };
        Node { key, name, text, children: children.collect() }
    }

    pub fn without(&self, members: &[Addition<'_>]) -> Vec<u8> {
        self.write(&addresses(members))
    }

    fn write(&self, omitted: &BTreeSet<*const u8>) -> Vec<u8> {
        if omitted.range(self.text.as_ptr_range()).next().is_none() {
            return self.text.into();
        }
        let item = |child: &Node<'_>| match child.key {
            [] => child.write(omitted),
            key => [key, b":", &child.write(omitted)].concat(),
        };
        let items = Vec::from_iter(
            self.children.iter().filter(|child| !omitted.contains(&child.text.as_ptr())).map(item),
        );
        [&self.text[..1], &items.join(&b','), &self.text[self.text.len() - 1..]].concat()
    }

    fn member(&self, name: &str) -> Option<&Node<'a>> {
        self.children.iter().find(|child| child.name == name)
    }
}

struct Finder<'a, 's> {
    outlines: [&'s Schema; 2],
    found: Vec<Addition<'a>>,
}

impl<'a, 's> Finder<'a, 's> {
    fn compare(&mut self, node: &'a Node<'a>, types: [Vec<&'s Type>; 2]) {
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
        if !is_undecodable || before.len() == 1 {
            self.compare_children(node, &before, &now);
        }
        if is_undecodable {
            self.found.push(Addition { node, kind: AdditionKind::Variant });
        }
    }

    fn compare_children(&mut self, node: &'a Node<'a>, before: &[&'s Type], now: &[&'s Type]) {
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
                self.found.push(Addition { node: child, kind });
            } else {
                self.compare(child, [contents(&takers), contents(now)]);
            }
        }
    }
}

fn addresses(additions: &[Addition<'_>]) -> BTreeSet<*const u8> {
    additions.iter().map(|addition| addition.node.text.as_ptr()).collect()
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

fn takes(outline: &Schema, types: &[&Type], node: &Node<'_>, depth: usize) -> bool {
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
                fit(outline, &tag.content, node.member(name)?, 0)?;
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

fn content<'s>(form: &'s Type, at: usize, child: &Node<'_>) -> Option<&'s Type> {
    match form.fields() {
        Some(fields) => field(form, child).or(fields.get(STRANGER)).map(|field| &field.content),
        None => Some(form.element(at)),
    }
}

fn field<'s>(form: &'s Type, child: &Node<'_>) -> Option<&'s Field> {
    form.fields()?.get(&*child.name)
}

fn knows(forms: &[&Type], child: &Node<'_>) -> bool {
    forms.iter().any(|form| field(form, child).is_some())
}

fn extends(form: &Type, base: &Type) -> bool {
    form.fields()
        .zip(base.fields())
        .is_none_or(|(fields, base)| base.keys().all(|name| fields.contains_key(name)))
}
