//! The decision only compares identities and numbers, so a few of each cover all inputs.

use super::Clearance::{Confirm, Rejoin, Start, Wait};
use super::VolumeState::{Absent, Replaced, Same};
use super::*;

const MARKED: Generation = Generation { identity: 1, number: 2 };
const FRESH: u64 = 9;
const VOLUMES: [VolumeState; 3] = [Same, Replaced, Absent];

fn all_stamps() -> Vec<Option<DirectoryStamp>> {
    let generations =
        [1, 2].map(|identity| [0, 1, 2, 3].map(|number| Generation { identity, number })).concat();
    let mut stamps = vec![None];
    for replaces in
        generations.iter().copied().map(Predecessor::Only).chain([Predecessor::None, Predecessor::Any])
    {
        stamps.extend(generations.iter().map(|&generation| Some(DirectoryStamp { generation, replaces })));
    }
    stamps
}

fn all_facts() -> Vec<StartFacts> {
    let markers =
        [None, Some(MARKED)].map(|generation| VOLUMES.map(|volume| Some(LastStart { generation, volume })));
    let mut all = Vec::new();
    for marker in markers.into_iter().flatten().chain([None]) {
        for stamp in all_stamps() {
            all.extend([false, true].map(|has_log| StartFacts { marker, stamp, has_log }));
        }
    }
    all
}

#[test]
fn every_input_has_the_clearance_of_its_row() {
    for facts in all_facts() {
        let Some(marker) = facts.marker else {
            assert_eq!(facts.decide(), Start);
            continue;
        };
        let stamp =
            facts.stamp.map(|stamp| (stamp.generation.identity, stamp.generation.number, stamp.replaces));
        // The columns are those of `VOLUMES`.
        let (empty, with_log) = match stamp {
            _ if marker.generation.is_none() => ([Start, Rejoin, Wait], [Start; 3]),
            None => ([Start, Rejoin, Wait], [Confirm, Confirm, Wait]),
            Some((1, 2.., _)) => ([Start; 3], [Start; 3]),
            Some((2, _, Predecessor::Only(MARKED)) | (2, 0, Predecessor::Any)) => {
                ([Start, Rejoin, Wait], [Start; 3])
            }
            Some((2, _, Predecessor::Any)) => ([Start, Rejoin, Wait], [Start, Start, Wait]),
            Some(_) => ([Confirm, Confirm, Wait], [Confirm, Confirm, Wait]),
        };
        let row = if facts.has_log { with_log } else { empty };
        assert_eq!(facts.decide(), row[marker.volume as usize], "{facts:?}");
    }
}

#[test]
fn a_marker_that_is_not_written_never_turns_against_the_directory() {
    for mut facts in all_facts().into_iter().filter(|facts| facts.decide() != Wait) {
        // A confirmed acceptor has a log by the time it writes its stamp.
        facts.has_log |= facts.decide() == Confirm;
        let expected = if facts.decide() == Rejoin { Rejoin } else { Start };
        for identity in FRESH..FRESH + 3 {
            facts.stamp = Some(facts.next_stamp(identity));
            assert_eq!(facts.decide(), expected, "{facts:?}");
            assert_eq!(StartFacts { has_log: true, ..facts }.decide(), Start, "{facts:?}");
        }
    }
}

#[test]
fn after_a_start_the_directory_may_move_and_an_earlier_copy_is_not_trusted() {
    for facts in all_facts().into_iter().filter(|facts| facts.decide() == Start) {
        let stamp = facts.next_stamp(FRESH);
        for volume in VOLUMES {
            let marker = Some(LastStart { generation: Some(stamp.generation), volume });
            let decide = |stamp| StartFacts { marker, stamp, has_log: true }.decide();
            assert_eq!(decide(Some(stamp)), Start, "{facts:?}");
            assert_eq!(decide(facts.stamp), if volume == Absent { Wait } else { Confirm }, "{facts:?}");
            assert_eq!(decide(Some(DirectoryStamp::chosen(FRESH + 1))), Start, "{facts:?}");
        }
    }
}
