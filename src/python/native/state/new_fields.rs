//! The whole digest, by which replicas of one release compare its new fields before the upgrade.
//!
//! The usual digest of a Python service already covers a new field, unless the field has its default or
//! `on_upgrade` overwrites it. So the whole digest only has to tell which new fields have changed.

use super::graph::{Cell, Graph, ROOT};
use super::hashes::{Hashes, Precision};
use paxos::internal::whole_digest;
use std::collections::BTreeSet;

/// A `paxos._typed.state._state.NewField`.
pub struct NewField {
    pub path: String,
    name: String,
    opening: Option<String>,
}

/// Returns the whole digest of a graph whose usual digest is `common`. It is 0 until a new field changes, because
/// a difference in other fields may be as old as the program, and must not hold the upgrade back.
pub fn digest(graph: &Graph, common: u64, fields: &[NewField]) -> u64 {
    if fields.iter().all(|field| field.changed_values(graph).next().is_none()) {
        return 0;
    }
    let hashes = Hashes::new(graph, Precision::Digest);
    let hash = |field: &NewField| {
        // Equal values count once, because a restore may turn one tuple into several.
        let values = field.changed_values(graph).map(|cell| hashes.of(graph, cell));
        BTreeSet::from_iter(values).into_iter().fold(0, u64::wrapping_add)
    };
    whole_digest(common, &Vec::from_iter(fields.iter().map(hash)))
}

impl NewField {
    pub fn new((path, name, opening): (String, String, Option<String>)) -> NewField {
        NewField { path, name, opening }
    }

    /// Yields the field's value in each object that has it. The copy omits a new field that has its default.
    fn changed_values(&self, graph: &Graph) -> impl Iterator<Item = Cell> {
        let is_owner =
            move |node: &u32| self.opening.as_ref().is_none_or(|own| *own == graph.form(*node).opening);
        let end = if self.opening.is_some() { graph.nodes.len() } else { 1 };
        let cells = (ROOT..).take(end).filter(is_owner).flat_map(|node| graph.fields(node));
        cells
            .filter(|(name, cell)| *name == self.name && !matches!(cell, Cell::Omitted))
            .map(|(_, cell)| cell)
    }
}
