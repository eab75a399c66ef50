//! No process believes more than is true: of what is decided (invariant 5), and of what a client was told
//! (invariant 7). What processes say is the judge's matter.

use super::Checked;
use crate::failure::hold;
use wire::ProcessId;

/// A process takes all instances below `until` for decided. `frontier`: those below it are chosen.
///
/// # Errors
/// When they are not chosen.
pub fn decided(who: ProcessId, until: u64, frontier: u64) -> Checked {
    hold!(until <= frontier, Quorums, "{who} takes {until} instances for decided, and {frontier} are chosen");
    Ok(())
}

/// A client takes so many of its values for decided.
///
/// # Errors
/// When they are not.
pub fn acknowledged(who: ProcessId, values: u64, delivered: u64) -> Checked {
    hold!(
        values <= delivered,
        Acknowledged,
        "{who} takes {values} values for decided, and {delivered} came out of the log"
    );
    Ok(())
}

/// A client was told how many values of its earlier starts came out of the log.
///
/// # Errors
/// When there were more or fewer.
pub fn former(who: ProcessId, told: Option<u64>, true_one: Option<u64>) -> Checked {
    hold!(
        told.is_none() || true_one.is_none() || told == true_one,
        Acknowledged,
        "{who} takes {told:?} values of earlier starts for decided, and {true_one:?} came out of the log"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::Checker;
    use super::super::forge::{
        acceptor, ballot, batch, broken, packet, packet_of, process, proposal, proposer, told, vote,
    };
    use super::*;
    use crate::failure::Rule;
    use crate::stream::{Shape, Stream};
    use wire::{Ack, AckRecord, Range, Repair, Role, Watermark, flags};
    use zerocopy::{FromZeros, IntoBytes};

    /// One value, `c1.0#0`, is chosen for instance 0, in ballot 1.P1.
    fn one_chosen() -> (Checker, Vec<Stream>) {
        let mut checker = Checker::new(&[1, 2, 3]);
        let shape = Shape::Named { bytes: 0 };
        let streams = vec![Stream {
            client: 1,
            incarnation: 1,
            session: 1,
            beside: false,
            start: 0,
            values: 9,
            shape,
            offered: 9,
        }];
        told(&mut checker, &streams, &proposal(proposer(1), 1, 0, 0, "c1.0#0\n")).unwrap();
        for id in [1, 3] {
            let bytes = vote(acceptor(id), ballot(1, 1), 0, &[Range::new(0, 1)]);
            told(&mut checker, &streams, &bytes).unwrap();
        }
        let log = checker.current();
        assert_eq!((checker.frontier(), log.delivery.delivered(0)), (1, 1));
        (checker, streams)
    }

    /// Makes a packet after all others, and shows it to the checker.
    fn says(packet: impl FnOnce() -> Vec<u8>) -> Checked {
        let (mut checker, streams) = one_chosen();
        told(&mut checker, &streams, &packet())
    }

    #[test]
    fn a_watermark_beyond_what_is_chosen_is_a_violation_in_whatever_packet() {
        let mark = |until: u64| {
            let body = Watermark {
                ballot: ballot(1, 1).into(),
                decided_until: until.into(),
                proposed_until: 0.into(),
            };
            packet(proposer(1), 0, &body, &[])
        };
        says(|| mark(1)).unwrap();
        assert_eq!(broken(says(|| mark(2))), Rule::Quorums);
        assert_eq!(broken(says(|| proposal(proposer(1), 1, 2, 2, "x\n"))), Rule::Quorums);
        assert_eq!(broken(says(|| vote(acceptor(1), ballot(1, 1), 2, &[]))), Rule::Quorums);
    }

    #[test]
    fn a_repair_with_another_value_is_a_violation() {
        let repair_of = |round, flags, instance: u64, text| {
            let body = Repair { instance: instance.into(), ballot: ballot(round, 1).into() };
            packet(proposer(2), flags, &body, &[&batch(0, text)])
        };
        let repair = |flags, instance, text| repair_of(1, flags, instance, text);
        says(|| repair(flags::DECIDED, 0, "c1.0#0\n")).unwrap();
        assert_eq!(broken(says(|| repair(flags::DECIDED, 0, "c1.0#1\n"))), Rule::OneValuePerBallot);
        assert_eq!(broken(says(|| repair_of(2, flags::DECIDED, 0, "c1.0#1\n"))), Rule::TotalOrder);
        assert_eq!(broken(says(|| repair(flags::DECIDED, 1, "c1.0#0\n"))), Rule::Quorums);
        assert_eq!(broken(says(|| repair(0, 0, "c1.0#1\n"))), Rule::OneValuePerBallot);
        assert_eq!(broken(says(|| repair(0, 1, "c1.0#1\n"))), Rule::TotalOrder);
    }

    #[test]
    fn an_ack_of_what_is_not_decided_is_a_violation() {
        let ack = |until: u64, incarnation: u64| {
            let record = AckRecord {
                client: 1.into(),
                incarnation: incarnation.into(),
                decided_until: until.into(),
                received_until: until.into(),
                ..AckRecord::new_zeroed()
            };
            packet(proposer(1), 0, &Ack::new_zeroed(), &[record.as_bytes()])
        };
        says(|| ack(1, 1)).unwrap();
        assert_eq!(broken(says(|| ack(2, 1))), Rule::Acknowledged);
        assert_eq!(broken(says(|| ack(1, 2))), Rule::Acknowledged);
    }

    #[test]
    fn a_process_that_believes_too_much_is_a_violation() {
        let learner = process(Role::Learner, 1);
        decided(learner, 1, 1).unwrap();
        assert_eq!(broken(decided(learner, 2, 1)), Rule::Quorums);
        acknowledged(process(Role::Client, 1), 1, 1).unwrap();
        assert_eq!(broken(acknowledged(process(Role::Client, 1), 2, 1)), Rule::Acknowledged);
        former(process(Role::Client, 1), Some(1), Some(1)).unwrap();
        assert_eq!(broken(former(process(Role::Client, 1), Some(1), Some(2))), Rule::Acknowledged);
    }

    #[test]
    fn what_is_chosen_in_one_log_is_not_chosen_in_another() {
        let (mut checker, streams) = one_chosen();
        let body =
            Watermark { ballot: ballot(1, 1).into(), decided_until: 1.into(), proposed_until: 1.into() };
        let other = packet_of(8, proposer(1), 0, &body, &[]);
        assert_eq!(broken(told(&mut checker, &streams, &other)), Rule::Quorums);
    }
}
