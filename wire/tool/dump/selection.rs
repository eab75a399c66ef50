//! Applies a filter to one packet after another, and counts those that it cannot judge.

use super::Host;
use super::filter::{Filter, FilterMatch};
use crate::outline::Part;
use std::collections::BTreeSet;
use wire::{Ballot, Body, Packet};

/// How many long entries are remembered. The fragments of one follow each other closely.
const LONG_ENTRIES_MAX: usize = 4096;
/// The remedy for packets that a capture has cut.
const RECORD_WHOLE: &str = "record them whole (tcpdump -s 0, --trace-snap 0)";

/// A filter, and what it has seen so far.
pub struct Selection<'a> {
    pub filter: &'a Filter,
    /// The instances and ballots in which the filter's clients have long entries. Only the first
    /// fragment of such a proposal names its client.
    long_entries: BTreeSet<(u64, Ballot)>,
    /// Packets that were left out although they may match, by the reason why they cannot be read.
    sealed: u64,
    cut: u64,
}

impl<'a> Selection<'a> {
    pub fn new(filter: &'a Filter) -> Selection<'a> {
        Selection { filter, long_entries: BTreeSet::new(), sealed: 0, cut: 0 }
    }

    /// Whether the packet is known to pass the filter, apart from its time.
    pub fn select(&mut self, part: &Part) -> bool {
        let continues_match = matches!(part, Part::Packet(packet) if self.follow_long_entry(packet));
        let result = self.filter.judge(part, continues_match);
        match result {
            FilterMatch::Unknown if part.lacks_key() => self.sealed += 1,
            FilterMatch::Unknown => self.cut += 1,
            _ => {}
        }
        result == FilterMatch::Yes
    }

    pub fn has_doubts(&self) -> bool {
        self.sealed + self.cut > 0
    }

    /// Warns of the packets that were left out although they may match.
    pub fn report(&self, host: &mut dyn Host) {
        for (count, state, remedy) in
            [(self.sealed, "sealed", "open them with --key FILE"), (self.cut, "truncated", RECORD_WHOLE)]
        {
            if count > 0 {
                host.warn(&format!(
                    "the filters left out {count} of the {state} packets, which may match; {remedy}"
                ));
            }
        }
    }

    /// Returns whether this is a fragment of an entry of one of the filter's clients.
    fn follow_long_entry(&mut self, packet: &Packet) -> bool {
        let proposal = match packet.body {
            Body::Phase2aFragment(body, _) => (body.whole.instance.get(), body.whole.ballot(packet.sender)),
            Body::RepairFragment(body, _) => (body.whole.instance.get(), body.whole.ballot.get()),
            _ => return false,
        };
        if self.filter.names_client_of(packet) {
            if self.long_entries.len() == LONG_ENTRIES_MAX {
                self.long_entries.pop_first();
            }
            self.long_entries.insert(proposal);
        }
        self.long_entries.contains(&proposal)
    }
}
