//! The promise that an acceptor holds never falls (invariant 3). The judge of packets knows only what the
//! acceptor says.

use super::Checked;
use crate::failure::hold;
use wire::{Ballot, ProcessId};

/// What an acceptor promised last, and the memory that it speaks from.
#[derive(Clone, Copy, Debug)]
struct Promise {
    life: u64,
    ballot: Ballot,
}

/// The latest promise of each acceptor.
pub struct Promises {
    acceptors: Vec<u16>,
    promises: Vec<Promise>,
}

impl Promises {
    pub fn new(acceptors: &[u16]) -> Promises {
        let nothing = Promise { life: 0, ballot: Ballot::ZERO };
        Promises { acceptors: acceptors.to_vec(), promises: vec![nothing; acceptors.len()] }
    }

    /// An acceptor has promised this.
    ///
    /// # Errors
    /// When it promised more before, in this life.
    pub fn promised(&mut self, who: ProcessId, life: u64, ballot: Ballot) -> Checked {
        let at = self.acceptors.iter().position(|known| *known == who.id).unwrap_or_else(|| {
            self.acceptors.push(who.id);
            self.promises.push(Promise { life, ballot });
            self.promises.len() - 1
        });
        let before = self.promises[at];
        hold!(
            before.life != life || ballot >= before.ballot,
            Promises,
            "{who} is at {ballot:?} and promised {:?} before",
            before.ballot
        );
        self.promises[at] = Promise { life, ballot };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::forge::{acceptor, ballot, broken};
    use super::*;
    use crate::failure::Rule;

    #[test]
    fn a_promise_that_falls_is_a_violation_until_a_new_life() {
        let mut promises = Promises::new(&[1, 2, 3]);
        promises.promised(acceptor(1), 7, ballot(4, 2)).unwrap();
        promises.promised(acceptor(2), 7, ballot(4, 1)).unwrap();
        assert_eq!(broken(promises.promised(acceptor(1), 7, ballot(4, 1))), Rule::Promises);
        promises.promised(acceptor(1), 8, ballot(4, 1)).unwrap();
    }
}
