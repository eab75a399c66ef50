//! Each voter remembers how far the others have come (invariants 3, 6 and 30).
//!
//! What a voter announces is durable, so neither its promise nor its top falls within a life. A later start
//! that announces less has a disk that went back to a snapshot, or a copy of that disk. It has forgotten
//! votes, and nothing on its own disk shows that. So its peers keep a *mark* of the most that it has
//! announced, and from level 7 on they store the marks in their journals.
//!
//! A voter that learns of its loss stores a mark of itself, so that no later start trusts that life.
//!
//! A start passes unnoticed if every peer that has heard more than its snapshot holds is away.

use crate::journal::{Frame, PeerMark};
use crate::limits::ACCEPTORS_MAX;
use wire::ProcessId;

/// What an announcement shows about its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkVerdict {
    /// Nothing speaks against it.
    Sound,
    /// Another start has announced more at another site, so this one runs on an old copy of the disk.
    Copy(PeerMark),
    /// Another start of the same life has announced more at the same site.
    WentBack(PeerMark),
}

pub struct Marks(heapless::Vec<Peer, ACCEPTORS_MAX>);

struct Peer {
    mark: PeerMark,
    /// The latest start that has announced itself without having forgotten anything.
    cleared: u64,
    is_stored: bool,
}

impl Marks {
    pub fn new(stored: &[PeerMark]) -> Marks {
        Marks(stored.iter().map(|mark| Peer { mark: *mark, cleared: mark.start, is_stored: true }).collect())
    }

    /// Takes the announcement of one of these voters.
    pub fn note(&mut self, new: PeerMark, voters: &[u16]) -> MarkVerdict {
        self.0.retain(|peer| peer.mark.log == new.log && voters.contains(&peer.mark.id));
        let Some(peer) = self.0.iter_mut().find(|peer| peer.mark.id == new.id) else {
            let _ = self.0.push(Peer { mark: new, cleared: new.start, is_stored: false }); // All voters fit.
            return MarkVerdict::Sound;
        };
        // A new disk has a later epoch or life. An earlier packet of the same start proves nothing.
        let progress = |mark: &PeerMark| (mark.promised.epoch(), mark.life, mark.promised, mark.top);
        let (known, is_older) = (peer.mark, progress(&new) < progress(&peer.mark));
        let is_restart = new.start != known.start;
        let has_forgotten =
            is_restart && new.life == known.life && (new.promised < known.promised || new.top < known.top);
        if !has_forgotten {
            peer.cleared = new.start;
        }
        if is_older && is_restart && new.site != known.site {
            return MarkVerdict::Copy(known);
        } else if has_forgotten {
            return MarkVerdict::WentBack(known);
        } else if !is_older {
            peer.is_stored &= known == PeerMark { start: known.start, ..new };
            peer.mark = new;
        }
        MarkVerdict::Sound
    }

    /// Whether this start has shown that it holds all that its seat has announced.
    pub fn is_cleared(&self, sender: ProcessId) -> bool {
        self.0.iter().all(|peer| peer.mark.id != sender.id || peer.cleared == sender.incarnation)
    }

    /// Adds the marks that the journal lacks to this frame, as far as they leave `spare` of its `room` bytes free.
    #[inline]
    pub fn store(&mut self, frame: &mut Frame, spare: usize, room: u64) {
        for peer in &mut self.0 {
            if !peer.is_stored && frame.fits(PeerMark::BODY_LEN + spare, room) {
                frame.peer(&peer.mark);
                peer.is_stored = true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::MarkVerdict::{Copy, Sound, WentBack};
    use super::*;
    use wire::{Ballot, Role};

    fn mark(start: u64, life: u64, round: u64, top: u64) -> PeerMark {
        let (site, promised) = (([10, 0, 0, 2], 7000).into(), Ballot::new(round, 1, 1));
        PeerMark { id: 2, log: 7, start, site, life, promised, top }
    }

    #[test]
    fn only_a_later_start_of_the_same_life_that_has_less_went_back() {
        let known = mark(1, 50, 3, 100);
        let elsewhere = ([10, 0, 0, 9], 7000).into();
        for (new, verdict) in [
            (mark(1, 50, 2, 90), Sound),
            (mark(2, 50, 3, 100), Sound),
            (mark(2, 51, 1, 0), Sound),
            (mark(2, 49, 1, 0), Sound),
            (PeerMark { log: 9, ..mark(2, 50, 1, 0) }, Sound),
            (mark(2, 50, 3, 99), WentBack(known)),
            (mark(2, 50, 2, 100), WentBack(known)),
            (mark(2, 50, 4, 99), WentBack(known)),
            (PeerMark { site: elsewhere, ..mark(2, 50, 3, 99) }, Copy(known)),
        ] {
            let mut marks = Marks::new(&[known]);
            assert_eq!(marks.note(new, &[1, 2, 3]), verdict, "{new:?}");
            let sender = ProcessId { role: Role::Acceptor, id: 2, incarnation: new.start };
            assert_eq!(marks.is_cleared(sender), verdict == Sound, "{new:?}");
        }
    }

    #[test]
    fn a_mark_is_written_once_and_a_restart_alone_writes_none() {
        let mut marks = Marks::new(&[mark(1, 50, 3, 100)]);
        let written = [mark(2, 50, 3, 100), mark(2, 50, 3, 101), mark(2, 50, 3, 101)].map(|new| {
            let mut frame = Frame::with_capacity(0);
            marks.note(new, &[1, 2, 3]);
            marks.store(&mut frame, 0, u64::MAX);
            frame.records()
        });
        assert_eq!(written, [0, 1, 0]);
    }
}
