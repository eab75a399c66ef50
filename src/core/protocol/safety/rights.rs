//! What an acceptor may do while something holds it back (invariants 24, 30 and 34).
//!
//! Several [`Hold`]s may apply at once. The acceptor has a [`Right`] if all of them leave it that
//! right. A right only permits: an acceptor that is no member still does not vote.
//!
//! | right | Settling | Restored | Superseded | Moved | Unmatched | Outsider | Unlisted |
//! |---|---|---|---|---|---|---|---|
//! | `Answer`       | yes | no  | yes | yes | yes | yes | yes |
//! | `Act`          | no  | no  | yes | yes | yes | yes | yes |
//! | `TakeLists`    | no  | no  | no  | yes | yes | yes | yes |
//! | `MeetPeers`    | no  | no  | no  | no  | yes | yes | yes |
//! | `TakeRequests` | no  | no  | no  | no  | no  | yes | yes |
//! | `SendLog`      | no  | no  | yes | no  | no  | yes | yes |
//! | `ConfirmLog`   | no  | no  | yes | yes | no  | yes | yes |
//! | `UseSeat`      | yes | yes | yes | no  | yes | no  | yes |
//! | `RunSiblings`  | yes | no  | yes | no  | yes | no  | no  |
//! | `Deliver`      | yes | yes | yes | yes | no  | yes | yes |
//!
//! A superseded acceptor takes no proposal, so it only repeats its earlier votes. An outsider takes
//! requests because a replaced voter still serves its last epoch. Any other outsider only copies
//! the log.

/// A reason why an acceptor holds back. The named file of `acceptor/eligibility/` imposes and lifts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// It has just started, and an earlier start with its id may still answer.
    Settling,
    /// Its log was restored, and it listens for a cluster that still runs (`restored.rs`).
    Restored,
    /// Another node claims that a recovery has replaced its log (`supersession.rs`).
    Superseded,
    /// It runs at another address than the member list has, so its disk may be a copy (`moving.rs`).
    Moved,
    /// Its peers have not confirmed its log yet, or dispute it (`matching.rs`).
    Unmatched,
    /// The member list gives its id to another host (`tenancy.rs`).
    Outsider,
    /// It waits for a member list, which may give its id to another host (`tenancy.rs`).
    Unlisted,
}

/// Something that a hold may forbid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// To answer other packets than the question whether it runs.
    Answer,
    /// To take turns, and to look at the packets that the identity check admits.
    Act,
    /// To take member lists from others.
    TakeLists,
    /// To take the packets with which acceptors join a log, and compare their logs.
    MeetPeers,
    /// To promise, to accept, to store decided batches, and to answer reads.
    TakeRequests,
    /// To send votes and batches, and to ask for the batches that it lacks.
    SendLog,
    /// To let its host record that the data directory is the right one.
    ConfirmLog,
    /// To report to others as the holder of its seat, and to ask them to make it a member.
    UseSeat,
    /// To let the other roles of its node use their id.
    RunSiblings,
    /// To let the learner of its node deliver values.
    Deliver,
}

/// The holds that apply to an acceptor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Holds(u8);

impl Hold {
    const ALL: [Hold; 7] = {
        use Hold::*;
        [Settling, Restored, Superseded, Moved, Unmatched, Outsider, Unlisted]
    };
}

impl Right {
    /// The table. It is constant, so that a question costs one test of a byte.
    #[inline(always)]
    const fn obstacles(self) -> Holds {
        use Hold::*;
        match self {
            Right::Answer => const { Holds::of(&[Restored]) },
            Right::Act => const { Holds::of(&[Settling, Restored]) },
            Right::TakeLists => const { Holds::of(&[Settling, Restored, Superseded]) },
            Right::MeetPeers => const { Holds::of(&[Settling, Restored, Superseded, Moved]) },
            Right::TakeRequests => const { Holds::of(&[Settling, Restored, Superseded, Moved, Unmatched]) },
            Right::SendLog => const { Holds::of(&[Settling, Restored, Moved, Unmatched]) },
            Right::ConfirmLog => const { Holds::of(&[Settling, Restored, Unmatched]) },
            Right::UseSeat => const { Holds::of(&[Moved, Outsider]) },
            Right::RunSiblings => const { Holds::of(&[Restored, Moved, Outsider, Unlisted]) },
            Right::Deliver => const { Holds::of(&[Unmatched]) },
        }
    }
}

impl Holds {
    pub const fn of(holds: &[Hold]) -> Holds {
        match holds {
            [] => Holds(0),
            [first, rest @ ..] => Holds(1 << *first as u8 | Holds::of(rest).0),
        }
    }

    #[inline(always)]
    pub fn allow(self, right: Right) -> bool {
        self.0 & right.obstacles().0 == 0
    }

    /// The first of these holds that forbids this right.
    #[inline(always)]
    pub fn obstacle(self, right: Right) -> Option<Hold> {
        let obstacles = self.0 & right.obstacles().0;
        (obstacles != 0).then(|| Hold::ALL[obstacles.trailing_zeros() as usize])
    }

    #[inline(always)]
    pub fn has(self, hold: Hold) -> bool {
        self.0 & 1 << hold as u8 != 0
    }

    /// Imposes or lifts a hold.
    #[inline]
    pub fn set(&mut self, hold: Hold, applies: bool) {
        self.0 = self.0 & !(1 << hold as u8) | u8::from(applies) << hold as u8;
    }
}

#[cfg(test)]
mod tests {
    use super::Right::*;
    use super::*;

    const HOLDS: [Hold; 7] = Hold::ALL;
    const RIGHTS: [Right; 10] =
        [Answer, Act, TakeLists, MeetPeers, TakeRequests, SendLog, ConfirmLog, UseSeat, RunSiblings, Deliver];

    /// Each set is reached by lifting holds from the full one.
    fn all_sets() -> impl Iterator<Item = (Holds, [bool; 7])> {
        (0..1 << HOLDS.len()).map(|bits| {
            let (mut holds, applies) = (Holds::of(&HOLDS), core::array::from_fn(|at| bits >> at & 1 == 1));
            HOLDS.into_iter().zip(applies).for_each(|(hold, applies)| holds.set(hold, applies));
            (holds, applies)
        })
    }

    #[test]
    fn every_set_of_holds_leaves_the_rights_of_the_documented_table() {
        let lines = include_str!("rights.rs").lines().filter_map(|line| line.strip_prefix("//! | "));
        let table = Vec::from_iter(
            lines.map(|line| Vec::from_iter(line.split(['|', ' ', '`']).filter(|cell| !cell.is_empty()))),
        );
        assert_eq!(table[0][1..], HOLDS.map(|hold| format!("{hold:?}")));
        assert_eq!(Vec::from_iter(table[1..].iter().map(|row| row[0])), RIGHTS.map(|it| format!("{it:?}")));
        for (holds, applies) in all_sets() {
            assert_eq!(HOLDS.map(|hold| holds.has(hold)), applies);
            for (right, row) in RIGHTS.into_iter().zip(&table[1..]) {
                let is_left = (0..HOLDS.len()).all(|at| !applies[at] || row[at + 1] == "yes");
                assert_eq!(holds.allow(right), is_left, "{right:?} with {applies:?}");
                let first = (0..HOLDS.len()).find(|at| applies[*at] && row[at + 1] == "no");
                assert_eq!(holds.obstacle(right), first.map(|at| HOLDS[at]));
            }
        }
    }

    /// A packet passes its checks in this order, and a later one relies on the earlier ones.
    #[test]
    fn an_acceptor_that_takes_requests_has_passed_every_earlier_check_and_may_vote() {
        for (holds, _) in all_sets() {
            let checks = [TakeRequests, MeetPeers, TakeLists, Act, Answer].map(|right| holds.allow(right));
            assert!(checks.is_sorted(), "{holds:?}");
            assert!(!holds.allow(TakeRequests) || holds.allow(SendLog), "{holds:?}");
        }
    }
}
