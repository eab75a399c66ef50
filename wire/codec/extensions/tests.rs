use super::*;
use crate::layout::TailContent;
use crate::packet::tests::examples;
use crate::{ComparisonReport, Layout, ProcessId, ProcessStatus, Role, ServiceReport, Stamp, put_tag};
use zerocopy::FromZeros;

/// The same packet with further bytes at its end.
fn lengthen(packet: &[u8], tail: &[u8]) -> Vec<u8> {
    let mut longer = [packet, tail].concat();
    let length = longer.len() as u16;
    crate::Header::mut_from_prefix(&mut longer).unwrap().0.length = length.into();
    put_tag(&mut longer);
    longer
}

#[test]
fn each_report_skips_an_unknown_tag_and_refuses_a_cut_extension() {
    let mut kinds = std::collections::BTreeSet::new();
    for bytes in examples() {
        let kind = Packet::parse(&bytes).unwrap().kind;
        if !kind.parts().tails.iter().any(|tail| matches!(tail.what, TailContent::Extensions(_))) {
            continue;
        }
        kinds.insert(kind.name());
        let longer = lengthen(&bytes, &[200, 3, 1, 2, 3, 201, 0, 5, 1, 9]);
        let packet = Packet::parse(&longer).unwrap();
        assert_eq!(packet.extensions().log_level.map(|known| known.level), Some(9), "{packet}");
        for malformed in [&[200][..], &[200, 3, 1, 2], &[5, 2, 7, 7]] {
            assert_eq!(Packet::parse(&lengthen(&bytes, malformed)).err(), Some(MALFORMED), "{packet}");
        }
    }
    let reports = ["admission", "comparison", "pressure", "reach", "retention", "service", "status"];
    assert_eq!(Vec::from_iter(kinds), reports);
}

/// Sends a report at this level. Returns the bytes of its extensions as they are read, and whether it has grown.
fn round_trip<B: Extensible>(role: Role, body: B, extensions: &Extensions, level: u8) -> (Vec<u8>, bool) {
    let ((body, tail), mut bytes) = (extensions.attach(body, level), [0; 1400]);
    let (layout, sender) =
        (Layout { packet: 1400, cluster: 1, trailer: 0 }, ProcessId { role, id: 1, incarnation: 1 });
    let length = crate::encode(&mut bytes, layout, sender, Stamp::default(), &body, &[&tail]);
    (Packet::parse(&bytes[..length]).unwrap().extensions().to_bytes().to_vec(), !tail.is_empty())
}

#[test]
fn each_fact_arrives_at_both_levels_and_only_level_7_lengthens_a_report() {
    let status = ProcessStatus { period_ms: 1.into(), ..ProcessStatus::new_zeroed() };
    let none = Extensions::default();
    let rate = Extensions { path_rate: Some(PathRate { bytes_per_second: 125_000.into() }), ..none };
    let task = Extensions { failed_task: Some(FailedTask { task: 2 }), ..none };
    let failures = FailureReport {
        commands: 3.into(),
        timers: 4.into(),
        is_recent: 0,
        is_waiting: 1,
        awaited: 9.into(),
    };
    let failures = Extensions { failures: Some(failures), ..none };
    let after = PositionField { log: 7.into(), instance: 8.into(), index: 9.into() };
    let whole = WholeDigest { after, digest: 5.into(), is_trial: 1, wants_trial: 0, differs: 1 };
    let whole = Extensions { whole_digest: Some(whole), ..none };
    for level in [level::RULES, level::HISTORY] {
        let sent = |extensions: &Extensions| (extensions.to_bytes().to_vec(), level == level::HISTORY);
        assert_eq!(round_trip(Role::Client, status, &rate, level), sent(&rate));
        assert_eq!(round_trip(Role::Learner, status, &task, level), sent(&task));
        assert_eq!(round_trip(Role::Learner, ServiceReport::new_zeroed(), &failures, level), sent(&failures));
        assert_eq!(round_trip(Role::Learner, ComparisonReport::new_zeroed(), &whole, level), sent(&whole));
    }
}
