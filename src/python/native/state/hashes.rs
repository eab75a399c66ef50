//! A hash for each node of a graph, in linear time whatever its depth, sharing and cycles.
//!
//! A node that reaches no cycle gets a Merkle hash. The others get a few rounds of colour refinement,
//! so their hashes cover only their surroundings, and [`Hashes::of_all`] adds them all up. No hash
//! depends on the order of a set, or on whether equal tuples are one object.

use super::graph::{Body, Cell, Graph, ROOT};
use twox_hash::XxHash3_64;

const ROUNDS: usize = 6;

#[derive(Clone, Copy, PartialEq)]
pub enum Precision {
    Exact,
    /// Ignores empty fields and the order of dictionaries, as every digest does.
    Digest,
}

pub struct Hashes {
    precision: Precision,
    hashes: Vec<u64>,
    reaches_cycle: Vec<bool>,
}

impl Hashes {
    pub fn new(graph: &Graph, precision: Precision) -> Hashes {
        let count = graph.nodes.len();
        let mut all = Hashes { precision, hashes: vec![0; count], reaches_cycle: vec![true; count] };
        let mut cyclic = Vec::new();
        for node in graph.postorder(Cell::Node(ROOT)) {
            if graph.children(node).any(|child| all.reaches_cycle[child as usize]) {
                cyclic.push(node);
            } else {
                all.hashes[node as usize] = all.combine(graph, node);
                all.reaches_cycle[node as usize] = false;
            }
        }
        for _ in 0..ROUNDS {
            let next: Vec<u64> = cyclic.iter().map(|node| all.combine(graph, *node)).collect();
            cyclic.iter().zip(next).for_each(|(node, hash)| all.hashes[*node as usize] = hash);
        }
        all
    }

    pub fn of(&self, graph: &Graph, cell: Cell) -> u64 {
        match cell {
            Cell::Node(node) => self.hashes[node as usize],
            _ => of_scalar(graph, cell),
        }
    }

    /// Covers everything below the cell.
    pub fn of_all(&self, graph: &Graph, cell: Cell) -> u64 {
        let cyclic = graph.postorder(cell).filter(|node| self.reaches_cycle[*node as usize]);
        let (mutable, mut immutable): (Vec<_>, Vec<_>) =
            cyclic.partition(|node| graph.form(*node).is_mutable);
        let hash = |node: &u32| self.hashes[*node as usize];
        // A restore may turn one tuple into several equal ones.
        immutable.sort_unstable_by_key(hash);
        immutable.dedup_by_key(|node| hash(node));
        mix(self.of(graph, cell), sum(mutable.iter().chain(&immutable).map(hash)))
    }

    fn combine(&self, graph: &Graph, node: u32) -> u64 {
        let (form, parts, is_exact) =
            (graph.form(node), graph.parts(node), self.precision == Precision::Exact);
        let hash = |cell: &Cell| self.of(graph, *cell);
        let content = match form.body {
            Body::Members => sum(parts.iter().map(hash)),
            Body::Fields => {
                let fields = graph.fields(node).filter(|(_, cell)| is_exact || graph.is_truthy(*cell));
                sum(fields.map(|(name, cell)| mix(XxHash3_64::oneshot(name.as_bytes()), hash(&cell))))
            }
            Body::Pairs | Body::Entries if !is_exact => {
                sum(parts.chunks(2).map(|pair| mix(hash(&pair[0]), hash(&pair[1]))))
            }
            _ => parts.iter().map(hash).fold(0, mix),
        };
        mix(XxHash3_64::oneshot(form.opening.as_bytes()), content)
    }
}

/// Returns 0 for a node.
pub fn of_scalar(graph: &Graph, cell: Cell) -> u64 {
    match cell {
        Cell::Node(_) | Cell::Omitted => 0,
        Cell::None => mix(1, 0),
        Cell::Bool(value) => mix(2, value.into()),
        Cell::Integer(value) => mix(3, value.cast_unsigned()),
        Cell::Float(value) => mix(4, value.to_bits()),
        Cell::Text { .. } => mix(5, XxHash3_64::oneshot(graph.text(cell))),
    }
}

fn mix(first: u64, second: u64) -> u64 {
    XxHash3_64::oneshot(&(u128::from(first) << 64 | u128::from(second)).to_le_bytes())
}

fn sum(hashes: impl Iterator<Item = u64>) -> u64 {
    hashes.fold(0, u64::wrapping_add)
}
