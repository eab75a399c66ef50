//! The digest of a state: SHA-256 of its JSON, sorted and without empty fields.
//!
//! The number must never change, because a recorded shape holds the digests of defaults and of enum members
//! (`describe_value` in `_state_shape.py`).
//!
//! The JSON repeats shared objects, so it has no end if the state has a cycle. Such a state gets the hash
//! of its graph instead. So does one that is too deep or too large as a tree.

use super::graph::{Body, Cell, Graph, ROOT};
use super::hashes::{Hashes, Precision};
use super::tokens;
use sha2::{Digest, Sha256};
use std::ops::Range;

const TREE_DEPTH_MAX: u32 = 500;
const TREE_CELLS_MAX: u32 = 1 << 26;
const BUFFER: usize = 64 << 10;

pub fn digest(graph: &Graph) -> u64 {
    if !fits_a_tree(graph) {
        return Hashes::new(graph, Precision::Digest).of_all(graph, Cell::Node(ROOT));
    }
    let mut writer = Writer { graph, text: Vec::new(), hasher: Some(Sha256::new()) };
    writer.value(Cell::Node(ROOT));
    writer.flush();
    let hash = writer.hasher.unwrap_or_default().finalize();
    u64::from_be_bytes(*hash.first_chunk().expect("SHA-256 has 32 bytes"))
}

fn fits_a_tree(graph: &Graph) -> bool {
    // A child that is not measured yet closes a cycle.
    let mut sizes = vec![(TREE_DEPTH_MAX, 0); graph.nodes.len()];
    graph.postorder(Cell::Node(ROOT)).all(|node| {
        let (mut depth, mut cells) = (1, graph.node(node).end - graph.node(node).start);
        for (below, more) in graph.children(node).map(|child| sizes[child as usize]) {
            (depth, cells) = (depth.max(below + 1), cells.saturating_add(more));
        }
        sizes[node as usize] = (depth, cells);
        depth <= TREE_DEPTH_MAX && cells <= TREE_CELLS_MAX
    })
}

struct Writer<'a> {
    graph: &'a Graph,
    text: Vec<u8>,
    /// `None`: the text is kept, for sorting.
    hasher: Option<Sha256>,
}

impl Writer<'_> {
    fn value(&mut self, cell: Cell) {
        if self.text.len() >= BUFFER {
            self.flush();
        }
        let graph = self.graph;
        let Some(node) = graph.write_scalar(cell, &mut self.text) else { return };
        let (form, parts) = (graph.form(node), graph.parts(node));
        self.put(form.opening.as_bytes());
        match form.body {
            Body::Fields => self.fields(node),
            Body::Pairs | Body::Entries => self.entries(form.body, parts),
            Body::Members if parts.len() > 1 => {
                let (text, members) = self.sorted(parts.iter().copied(), b"");
                for (index, (member, _)) in members.into_iter().enumerate() {
                    self.put(form.body.separator(index));
                    self.put(&text[member]);
                }
            }
            _ => {
                for (index, part) in parts.iter().enumerate() {
                    self.put(form.body.separator(index));
                    self.value(*part);
                }
            }
        }
        self.put(form.closing.as_bytes());
    }

    fn fields(&mut self, node: u32) {
        let graph = self.graph;
        let mut fields: Vec<_> = graph.fields(node).filter(|(_, cell)| graph.is_truthy(*cell)).collect();
        fields.sort_unstable_by_key(|(name, _)| *name);
        for (index, (name, cell)) in fields.into_iter().enumerate() {
            self.put(Body::Fields.separator(index));
            tokens::write_text(name.as_bytes(), &mut self.text);
            self.put(b":");
            self.value(cell);
        }
    }

    /// Sorts entries by their whole text. It needs a value's text only where keys look the same.
    fn entries(&mut self, body: Body, parts: &[Cell]) {
        let (text, keys) = self.sorted(parts.iter().step_by(2).copied(), body.separator(1));
        let (opening, closing): (&[u8], &[u8]) = if body == Body::Pairs { (b"[", b"]") } else { (b"", b"") };
        let mut comma: &[u8] = b"";
        for equals in keys.chunk_by(|one, other| text[one.0.clone()] == text[other.0.clone()]) {
            let mut begin = |writer: &mut Self| {
                writer.put(std::mem::replace(&mut comma, b","));
                writer.put(opening);
                writer.put(&text[equals[0].0.clone()]);
            };
            if let [(_, index)] = equals {
                begin(self);
                self.value(parts[2 * index + 1]);
                self.put(closing);
                continue;
            }
            let (text, values) = self.sorted(equals.iter().map(|(_, index)| parts[2 * index + 1]), closing);
            for (value, _) in values {
                begin(self);
                self.put(&text[value]);
            }
        }
    }

    /// Writes each cell with a suffix. Returns the text, and each cell's range and index, sorted by text.
    fn sorted(
        &self,
        cells: impl Iterator<Item = Cell>,
        suffix: &[u8],
    ) -> (Vec<u8>, Vec<(Range<usize>, usize)>) {
        let mut writer = Writer { graph: self.graph, text: Vec::new(), hasher: None };
        let mut ranges = Vec::with_capacity(cells.size_hint().0);
        for (index, cell) in cells.enumerate() {
            let start = writer.text.len();
            writer.value(cell);
            writer.put(suffix);
            ranges.push((start..writer.text.len(), index));
        }
        ranges.sort_unstable_by_key(|(range, _)| &writer.text[range.clone()]);
        (writer.text, ranges)
    }

    fn put(&mut self, bytes: &[u8]) {
        self.text.extend_from_slice(bytes);
    }

    /// Surrogates are sorted as characters, and hashed as escapes. Nothing else is invalid UTF-8.
    fn flush(&mut self) {
        let Some(hasher) = &mut self.hasher else { return };
        let mut rest = &self.text[..];
        while let Err(error) = str::from_utf8(rest) {
            let (valid, surrogate) = rest.split_at(error.valid_up_to());
            let code = 0xd000 | u32::from(surrogate[1] & 0x3f) << 6 | u32::from(surrogate[2] & 0x3f);
            hasher.update(valid);
            hasher.update(format!("\\u{code:04x}"));
            rest = &surrogate[3..];
        }
        hasher.update(rest);
        self.text.clear();
    }
}
