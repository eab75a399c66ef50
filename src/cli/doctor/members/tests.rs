//! Examinations in simulated time: one doctor, the listed processes, and the network between them.

use super::*;
use crate::doctor::facts::{Buffer, Facts, HostLink, Querier};
use crate::doctor::kinds::KINDS;
use crate::finding::{Finding, Severity};
use paxos_engine::conf::Conf;
use paxos_engine::net::batch::SendMode;
use std::net::{IpAddr, Ipv4Addr};
use wire::{Layout, ProcessId, Stamp};

const CONF: &str = "clients unicast 5000\nproposers unicast 1=10.0.0.1:6000 2=10.0.0.2:6000\n\
                    acceptors unicast 1=10.0.0.1:7000 2=10.0.0.2:7000 3=10.0.0.3:7000\nlearners unicast 8000\n";
/// IP and UDP headers.
const HEADERS: usize = 28;

fn conf() -> Conf {
    Conf::parse(CONF, "paxos.conf").expect("it is right")
}

fn facts() -> Facts {
    let buffer = Buffer { asked: 1, got: 1, sysctl: "net.core.rmem_max", most: None };
    let own = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
    Facts {
        conf: conf(),
        host: "h1".into(),
        link: HostLink {
            name: "eth0".into(),
            index: 2,
            address: own,
            mask: None,
            loopback: false,
            mtu: Some(1500),
            more: vec![],
            choices: vec![],
        },
        receive: buffer,
        send: buffer,
        sending: SendMode::Gso,
        gro: true,
        has_fast_cipher: true,
        coalesced: 0,
        reverse_path: None,
        reverse_path_drops: None,
        drops: 0,
        unsent: vec![],
        bridge: None,
        querier: Querier::NotNeeded,
        steps: vec![],
        seconds: 5.0,
        expected: None,
    }
}

/// What becomes of a question.
#[derive(Clone, Copy, PartialEq)]
enum Fate {
    Answered(Role),
    Lost,
    Refused,
}

/// A survey of 5 s by the doctor on the first host. `fate` is told the time, the host's last number, the port and
/// the length of each packet.
fn survey(mut fate: impl FnMut(Nanos, u8, u16, usize) -> Fate) -> MemberSurvey {
    let conf = conf();
    let listed = [Role::Acceptor, Role::Proposer].into_iter();
    let members = listed.flat_map(|role| conf.group(role).members().iter().map(move |member| (role, member)));
    let records = members.map(|(role, member)| {
        let address = SocketAddr::new(member.ip().expect("an address"), member.port);
        let is_here = address.ip() == facts().link.address;
        let address = Some(address);
        MemberRecord {
            address,
            is_here,
            ..MemberRecord::new(role, member.id, format!("{}:{}", member.host, member.port))
        }
    });
    let mut survey = MemberSurvey::new(records.collect(), conf.mtu, HEADERS, 7);
    let me = ProcessId { role: Role::Observer, id: 9, incarnation: 5 };
    let (layout, mut out) = (conf.layout(), Outbox::new(conf.layout(), me));
    let mut now = 0;
    while now < 5_000 * MS {
        let next = survey.turn(now, &mut out);
        let asked: Vec<(To, Vec<u8>)> = out.queued(&[]).map(|(to, bytes)| (to, bytes.to_vec())).collect();
        out.sent();
        for (to, bytes) in asked {
            let To::Peer(at @ SocketAddr::V4(v4)) = to else { panic!("{to:?}") };
            let host = v4.ip().octets()[3];
            match fate(now, host, at.port(), bytes.len() + HEADERS) {
                Fate::Answered(role) => {
                    survey.packet(now + MS, at, &answer(role, layout, &bytes).parse(), &mut out)
                }
                Fate::Refused => {
                    let member = survey.members.iter().position(|member| member.address == Some(at));
                    survey.unreached(member.expect("it was asked"), Unreached::Refused);
                }
                Fate::Lost => {}
            }
        }
        now = next;
    }
    survey
}

struct Answer(Vec<u8>);

impl Answer {
    fn parse(&self) -> Packet<'_> {
        Packet::parse(&self.0).expect("it was just made")
    }
}

fn answer(role: Role, layout: Layout, question: &[u8]) -> Answer {
    let Body::Hello(hello, _) = Packet::parse(question).expect("a good one").body else {
        panic!("no question")
    };
    let mut bytes = vec![0; 1_500];
    let sender = ProcessId { role, id: 1, incarnation: 8 };
    let length =
        wire::encode(&mut bytes, layout, sender, Stamp::default(), &Hello { answered: hello.answered }, &[]);
    bytes.truncate(length);
    Answer(bytes)
}

/// Severity, kind and message of each finding, which the documentation must name.
fn found(facts: &Facts, survey: &MemberSurvey) -> Vec<(Severity, &'static str, String)> {
    let findings: Vec<Finding> = judge::findings(facts, survey);
    for finding in &findings {
        assert!(KINDS.iter().any(|(name, _)| *name == finding.kind), "{} is not documented", finding.kind);
    }
    findings.into_iter().map(|finding| (finding.severity, finding.kind, finding.message)).collect()
}

const RUNS: Fate = Fate::Answered(Role::Acceptor);

#[test]
fn nothing_is_found_where_everybody_answers() {
    let survey = survey(|_, _, _, _| RUNS);
    assert_eq!(found(&facts(), &survey), []);
    let first = &survey.members[0];
    assert_eq!((first.longest(), first.round_trip()), (Some(1_500), Some(MS)));
    assert_eq!(first.returned(None), Returned { asked: 100, answered: 100 });
    assert_eq!(survey.hosts(), 3);
    let mut text = String::new();
    report::write(&mut text, &facts(), &survey, &[], None).expect("writing to a String cannot fail");
    assert!(text.contains("acceptor 3  10.0.0.3:7000  it runs"), "{text}");
}

#[test]
fn a_firewall_and_a_process_that_does_not_run_look_different() {
    let survey = survey(|_, host, port, _| match (host, port) {
        (3, _) => Fate::Refused,
        (2, 6000) => Fate::Lost,
        _ => RUNS,
    });
    let found = found(&facts(), &survey);
    assert_eq!(
        found,
        [
            (Severity::Problem, "unheard", "no answer from proposer 2 (10.0.0.2:6000)".into()),
            (
                Severity::Warning,
                "not-running",
                "host 10.0.0.3 is up, but nothing listens on the port of acceptor 3 (10.0.0.3:7000)".into()
            ),
        ]
    );
}

#[test]
fn a_host_that_hears_nobody_looks_at_itself_first() {
    let survey = survey(|_, host, _, _| if host == 1 { RUNS } else { Fate::Lost });
    let found = found(&facts(), &survey);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].1, "deaf");
}

#[test]
fn what_was_asked_before_others_came_or_after_they_left_is_not_lost() {
    let here = |now| (1_000 * MS..3_000 * MS).contains(&now);
    let survey =
        survey(|now, _, _, _| if here(now) { Fate::Answered(Role::Observer) } else { Fate::Refused });
    assert_eq!(found(&facts(), &survey), []);
    assert_eq!(survey.members[0].answers, Some(Answerer::Doctor));
}

#[test]
fn lost_packets_and_short_ways_are_named() {
    let mut packets = 0;
    let lossy = survey(|_, host, port, _| {
        let is_theirs = (host, port) == (2, 7000);
        packets += u32::from(is_theirs);
        if is_theirs && packets % 10 < 3 { Fate::Lost } else { RUNS }
    });
    let lost = found(&facts(), &lossy);
    assert!(
        matches!(&lost[..], [(Severity::Problem, "loss", text)] if text.contains("acceptor 2")),
        "{lost:?}"
    );
    let tunnel = survey(|_, host, _, length| if host == 3 && length > 1_420 { Fate::Lost } else { RUNS });
    let expected = "packets of 1450 bytes do not arrive at acceptor 3 (10.0.0.3:7000), while those of 1420 bytes do; `mtu` is 1500";
    assert_eq!(found(&facts(), &tunnel), [(Severity::Problem, "path-mtu", expected.into())]);
}

#[test]
fn names_without_an_address_missing_hosts_and_other_configurations_are_named() {
    let mut survey = survey(|_, _, _, _| RUNS);
    survey.members[1].cluster = Some(7);
    survey.members[2].address = None;
    let facts = Facts { expected: Some(4), ..facts() };
    let kinds: Vec<&str> = found(&facts, &survey).into_iter().map(|(_, kind, _)| kind).collect();
    assert_eq!(kinds, ["unknown-host", "hosts-missing", "other-configuration"]);
    survey.members[2].address = Some(SocketAddr::from(([10, 0, 0, 3], 7000)));
    assert_eq!(found(&facts, &survey).len(), 1, "more hosts have no listed process, and cannot answer");
}

#[test]
fn a_doctor_answers_for_processes_that_do_not_run_here() {
    let conf = conf();
    let mut survey = MemberSurvey::new(vec![], conf.mtu, HEADERS, 7);
    survey.stands_in_for.push((Role::Acceptor, 1));
    let other = ProcessId { role: Role::Observer, id: 9, incarnation: 5 };
    let from = SocketAddr::from(([10, 0, 0, 2], 7000));
    let mut out = Outbox::new(conf.layout(), ProcessId { id: 1, ..other });
    for (id, answers) in [(1, 1), (2, 0)] {
        let mut question = vec![0; 100];
        let asked = Hello::question(Role::Acceptor, id, 3, false);
        let stamp = Stamp { flags: flags::ASK, ..Stamp::default() };
        let length = wire::encode(&mut question, conf.layout(), other, stamp, &asked, &[]);
        survey.packet(0, from, &Packet::parse(&question[..length]).expect("a good one"), &mut out);
        assert_eq!(out.queued(&[]).filter(|(to, _)| *to == To::Peer(from)).count(), answers);
        out.sent();
    }
}
