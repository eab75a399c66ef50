//! Writes a snapshot piece by piece, without recursion.

use super::graph::{Body, Cell, Graph, ROOT};
use super::hashes::{self, Hashes, Precision};
use super::tokens;
use std::collections::HashMap;
use std::sync::Arc;

/// Reading a piece back holds the GIL for a few milliseconds.
const PIECE: usize = 64 << 10;
/// A snapshot writes a shared tuple as copies, up to this many cells. The log records hashes of such texts
/// (`describe_start` in `_state_shape.py`), so they must not depend on whether equal tuples are one object.
const REPEATS_MAX: u64 = 1 << 25;

pub struct Encoder {
    graph: Arc<Graph>,
    omitted: Vec<String>,
    text: Vec<u8>,
    path: Vec<Frame>,
    /// How many objects the reader will have numbered, and the numbers of those that come again.
    count: i64,
    numbers: HashMap<u32, i64>,
    shares_tuples: bool,
    /// Only a set of tuples or records needs them.
    hashes: Option<Hashes>,
}

/// A node that is being written.
struct Frame {
    node: u32,
    next: usize,
    written: usize,
    /// The members of a set, in an order that is the same in every process.
    members: Option<Vec<Cell>>,
    is_labelled: bool,
}

impl Encoder {
    pub fn new(graph: Arc<Graph>, omitted: Vec<String>) -> Encoder {
        let mut encoder = Encoder {
            shares_tuples: count_with_repeats(&graph) > graph.cells.len() as u64 + REPEATS_MAX,
            graph: graph.clone(),
            omitted,
            text: Vec::new(),
            path: Vec::new(),
            count: 0,
            numbers: HashMap::new(),
            hashes: None,
        };
        encoder.open(&graph, ROOT);
        encoder
    }

    pub fn next_piece(&mut self) -> Vec<u8> {
        let graph = self.graph.clone();
        while self.text.len() < PIECE
            && let Some(frame) = self.path.last_mut()
        {
            let form = graph.form(frame.node);
            let Some(&cell) = frame.members.as_deref().unwrap_or(graph.parts(frame.node)).get(frame.next)
            else {
                self.close(&graph);
                continue;
            };
            let name = form.names.get(frame.next);
            frame.next += 1;
            let is_unwanted = frame.node == ROOT && name.is_some_and(|name| self.omitted.contains(name));
            if is_unwanted || matches!(cell, Cell::Omitted) {
                continue;
            }
            self.text.extend_from_slice(form.body.separator(frame.written));
            frame.written += 1;
            if let Some(name) = name {
                tokens::write_text(name.as_bytes(), &mut self.text);
                self.text.push(b':');
            }
            if let Some(node) = graph.write_scalar(cell, &mut self.text) {
                self.open(&graph, node);
            }
        }
        std::mem::take(&mut self.text)
    }

    fn open(&mut self, graph: &Graph, node: u32) {
        let (form, parts, is_shared) = (graph.form(node), graph.parts(node), graph.node(node).is_shared);
        if is_shared && let Some(number) = self.numbers.get(&node) {
            self.text.extend_from_slice(br#"{"$same":"#);
            tokens::write_integer(*number, &mut self.text);
            return self.text.push(b'}');
        }
        let is_labelled = is_shared && !form.is_mutable && self.shares_tuples;
        if is_labelled {
            self.text.extend_from_slice(br#"{"$shared":"#);
        } else if form.is_mutable {
            self.number(graph, node);
        }
        self.text.extend_from_slice(form.opening.as_bytes());
        let members = (form.body == Body::Members && parts.len() > 1).then(|| self.sorted(graph, parts));
        self.path.push(Frame { node, next: 0, written: 0, members, is_labelled });
    }

    fn close(&mut self, graph: &Graph) {
        let Some(Frame { node, written, is_labelled, .. }) = self.path.pop() else { return };
        if graph.form(node).body == Body::Pairs && written > 0 {
            self.text.push(b']');
        }
        self.text.extend_from_slice(graph.form(node).closing.as_bytes());
        if is_labelled {
            self.text.push(b'}');
            self.number(graph, node); // A tuple exists only once its parts do.
        }
    }

    fn number(&mut self, graph: &Graph, node: u32) {
        if graph.node(node).is_shared {
            self.numbers.insert(node, self.count);
        }
        self.count += 1;
    }

    fn sorted(&mut self, graph: &Graph, members: &[Cell]) -> Vec<Cell> {
        let mut members = members.to_vec();
        members.sort_by_cached_key(|cell| match *cell {
            Cell::Integer(value) => value.cast_unsigned(),
            Cell::Node(_) => {
                self.hashes.get_or_insert_with(|| Hashes::new(graph, Precision::Exact)).of(graph, *cell)
            }
            _ => hashes::of_scalar(graph, *cell),
        });
        members
    }
}

/// Counts the cells of a snapshot that writes an immutable node each time that it occurs.
fn count_with_repeats(graph: &Graph) -> u64 {
    let is_immutable = |node: &u32| !graph.form(*node).is_mutable;
    let (mut sizes, mut total) = (vec![0; graph.nodes.len()], 0_u64);
    for node in graph.postorder(Cell::Node(ROOT)) {
        let repeated = graph.children(node).filter(is_immutable).map(|child| sizes[child as usize]);
        sizes[node as usize] = repeated.fold(graph.parts(node).len() as u64, u64::saturating_add);
        if node == ROOT || !is_immutable(&node) {
            total = total.saturating_add(sizes[node as usize]);
        }
    }
    total
}
