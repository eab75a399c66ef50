//! The copy of a state: flat tables, in which a shared object is one node.

use super::tokens;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::{iter, mem};

/// The node whose fields are the service's attributes.
pub const ROOT: u32 = 0;

#[derive(Default)]
pub struct Graph {
    pub nodes: Vec<Node>,
    pub cells: Vec<Cell>,
    /// All strings, as UTF-8 that may hold surrogates.
    pub text: Vec<u8>,
    pub forms: Vec<Form>,
}

#[derive(Clone, Copy)]
pub enum Cell {
    /// A field that is left out.
    Omitted,
    None,
    Bool(bool),
    Integer(i64),
    /// It is finite.
    Float(f64),
    Text {
        start: usize,
        length: u32,
    },
    Node(u32),
}

/// A value with parts. These are the cells from `start` to `end`.
#[derive(Clone, Copy, Default)]
pub struct Node {
    pub form: u32,
    pub start: u32,
    pub end: u32,
    pub is_truthy: bool,
    /// More than one cell refers to it, or it is a part of such a node that is immutable.
    pub is_shared: bool,
}

/// How a node is written.
pub struct Form {
    pub opening: String,
    pub closing: String,
    pub body: Body,
    /// A snapshot preserves the identity of such a node.
    pub is_mutable: bool,
    /// One for each cell, if the body has fields.
    pub names: Vec<String>,
}

/// What the cells of a node mean. `paxos._typed.state._kinds.Body` numbers them alike.
#[derive(Clone, Copy, PartialEq)]
pub enum Body {
    /// `a`
    Single,
    /// `a,b`
    Items,
    /// `a,b`, in no order.
    Members,
    /// `[key,a],[key,b]`
    Pairs,
    /// `"name":a,"name":b`, with the names of the form.
    Fields,
    /// `"key":a,"key":b`
    Entries,
    /// One text without its quotes.
    Digits,
}

impl Body {
    pub fn from_number(number: usize) -> PyResult<Body> {
        use Body::*;
        let all = [Single, Items, Members, Pairs, Fields, Entries, Digits];
        all.get(number).copied().ok_or_else(|| PyValueError::new_err("no such body"))
    }

    /// The punctuation before the cell with this index.
    pub fn separator(self, index: usize) -> &'static [u8] {
        match (self, index, index % 2) {
            (Body::Pairs, 0, _) => b"[",
            (_, 0, _) => b"",
            (Body::Pairs, _, 0) => b"],[",
            (Body::Entries, _, 1) => b":",
            _ => b",",
        }
    }
}

impl Graph {
    pub fn node(&self, node: u32) -> Node {
        self.nodes[node as usize]
    }

    pub fn form(&self, node: u32) -> &Form {
        &self.forms[self.node(node).form as usize]
    }

    pub fn parts(&self, node: u32) -> &[Cell] {
        let Node { start, end, .. } = self.node(node);
        &self.cells[start as usize..end as usize]
    }

    pub fn children(&self, node: u32) -> impl Iterator<Item = u32> {
        self.parts(node).iter().filter_map(Cell::node)
    }

    pub fn fields(&self, node: u32) -> impl Iterator<Item = (&str, Cell)> {
        iter::zip(self.form(node).names.iter().map(String::as_str), self.parts(node).iter().copied())
    }

    /// Marks the node as shared, and returns whether that is new.
    pub fn share(&mut self, node: u32) -> bool {
        !mem::replace(&mut self.nodes[node as usize].is_shared, true)
    }

    /// Marks the parts of these shared nodes too, if they are immutable. A snapshot repeats a tuple wherever it
    /// occurs, but each list or record in it must stay one object.
    pub fn share_parts_of_immutable(&mut self, mut shared: Vec<u32>) {
        while let Some(node) = shared.pop() {
            let Node { start, end, .. } = self.node(node);
            for at in if self.form(node).is_mutable { 0..0 } else { start..end } {
                shared.extend(self.cells[at as usize].node().filter(|part| self.share(*part)));
            }
        }
    }

    /// Returns no bytes unless the cell is a text.
    pub fn text(&self, cell: Cell) -> &[u8] {
        match cell {
            Cell::Text { start, length } => &self.text[start..][..length as usize],
            _ => &[],
        }
    }

    pub fn is_truthy(&self, cell: Cell) -> bool {
        match cell {
            Cell::Omitted | Cell::None => false,
            Cell::Bool(value) => value,
            Cell::Integer(value) => value != 0,
            Cell::Float(value) => value != 0.0,
            Cell::Text { length, .. } => length > 0,
            Cell::Node(node) => self.node(node).is_truthy,
        }
    }

    /// Writes a value that has no parts. Otherwise it returns the node.
    pub fn write_scalar(&self, cell: Cell, to: &mut Vec<u8>) -> Option<u32> {
        match cell {
            Cell::Omitted | Cell::None => to.extend_from_slice(b"null"),
            Cell::Bool(value) => to.extend_from_slice(if value { b"true" } else { b"false" }),
            Cell::Integer(value) => tokens::write_integer(value, to),
            Cell::Float(value) => tokens::write_float(value, to),
            Cell::Text { .. } => tokens::write_text(self.text(cell), to),
            Cell::Node(node) if self.form(node).body == Body::Digits => {
                to.extend_from_slice(self.text(self.parts(node)[0]));
            }
            Cell::Node(node) => return Some(node),
        }
        None
    }

    /// Yields each node below `top` once. It follows its children, except those that close a cycle.
    pub fn postorder(&self, top: Cell) -> impl Iterator<Item = u32> {
        let mut is_seen = vec![false; self.nodes.len()];
        let mut enter = move |node: u32| {
            (!mem::replace(&mut is_seen[node as usize], true)).then(|| (node, self.children(node)))
        };
        let mut path = Vec::from_iter(top.node().and_then(&mut enter));
        iter::from_fn(move || {
            while let Some(child) = path.last_mut()?.1.find_map(&mut enter) {
                path.push(child);
            }
            path.pop().map(|(node, _)| node)
        })
    }
}

impl Cell {
    pub fn node(&self) -> Option<u32> {
        if let Cell::Node(node) = *self { Some(node) } else { None }
    }
}
