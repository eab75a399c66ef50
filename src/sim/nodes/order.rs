//! What clients were told, and what learners have delivered.

use std::collections::BTreeMap;
use wire::ProcessId;

#[derive(Default)]
pub struct Order {
    values: Vec<Vec<u8>>,
    /// By the incarnation of a client: how many of its values are in the order, and were acknowledged.
    clients: BTreeMap<u64, (u64, u64)>,
}

/// The value with this number of a client.
pub fn value(client: ProcessId, number: u64, length: usize) -> Vec<u8> {
    let mut bytes = [client.incarnation.to_be_bytes(), number.to_be_bytes()].concat();
    bytes.resize(bytes.len() + length, number as u8);
    bytes
}

impl Order {
    pub fn len(&self) -> usize {
        self.values.len()
    }

    pub fn acknowledge(&mut self, client: ProcessId, count: u64) {
        self.clients.entry(client.incarnation).or_default().1 = count;
    }

    /// A learner has delivered this value at this index.
    pub fn deliver(&mut self, index: usize, value: &[u8]) {
        if let Some(known) = self.values.get(index) {
            return assert!(known == value, "two learners differ at value {index}");
        }
        let field = |at: usize| u64::from_be_bytes(value[at..at + 8].try_into().expect("it has 8 bytes"));
        let (next, _) = self.clients.entry(field(0)).or_default();
        assert_eq!(field(8), *next, "value {index} is not the next one of its client");
        *next += 1;
        self.values.push(value.into());
    }

    pub fn has_acknowledged(&self) -> bool {
        self.clients.values().all(|(ordered, acknowledged)| ordered >= acknowledged)
    }
}
