//! The state machine of all systems. It is cheap, so that replication is what gets measured.

use serde::{Deserialize, Serialize};

/// The first eight bytes of the command, which number it, and the count of all commands.
pub type Reply = [u64; 2];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    pub count: u64,
    /// Depends on the number and the length of each command, and on their order.
    pub digest: u64,
}

impl Machine {
    #[inline]
    pub fn apply(&mut self, command: &[u8]) -> Reply {
        let number = u64::from_le_bytes(*command.first_chunk().expect("the load numbers each command"));
        self.count += 1;
        self.digest = (self.digest ^ number).wrapping_mul(0x100_0000_01b3).wrapping_add(command.len() as u64);
        [number, self.count]
    }
}
