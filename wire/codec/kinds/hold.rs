//! Why a replica holds back. The crate `paxos-replica` has the table of what each hold forbids.

use core::fmt;

/// Declares each hold once, with its number and its reason.
macro_rules! holds {
    ($($name:ident = $number:literal: $reason:literal,)+) => {
        /// A reason why a replica holds back. As text it is a clause, such as "it is catching up".
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Hold {
            $(#[doc = concat!("It waits because ", $reason, ".")] $name = $number,)+
        }

        impl Hold {
            /// Returns `None` for the number of a later release.
            pub fn from_number(number: u8) -> Option<Hold> {
                match number {
                    $($number => Some(Hold::$name),)+
                    _ => None,
                }
            }
        }

        impl fmt::Display for Hold {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    $(Hold::$name => $reason,)+
                })
            }
        }
    };
}

holds! {
    CutOff = 1: "it does not hear the leader and a majority of the voters",
    Restoring = 2: "it needs the state of another replica",
    Yielding = 3: "an older replica has another state, and answers in its place",
    Disputed = 4: "its state differs from that of a peer",
    Listening = 5: "it was cut off in a dispute, and listens for an older replica",
    Damaged = 6: "it is undoing a command that has failed",
    AwaitingVerdict = 7: "it awaits the votes of its peers on a command that has failed",
    Behind = 8: "it has yet to apply commands that it has read",
    CatchingUp = 9: "it is catching up with the log",
    Replaying = 10: "it replays commands that may turn out to be void",
    OldLevel = 11: "the log has yet to be raised to a current protocol level",
    Unconfirmed = 12: "the log has not confirmed its state",
    UnconfirmedChanges = 13: "the log has not confirmed its latest commands",
    Unnamed = 14: "the log has not confirmed the name of its service",
    Unregistered = 15: "the log has not recorded a saved state of it, which needs room on its disk and on those of the voters",
    Unbegun = 16: "its service is about to begin",
    Uncompared = 17: "its peers have not compared its state with theirs",
    Comparing = 18: "it compares its latest commands with those of its peers",
}
