use super::*;
use crate::health::readiness::{Demand, readiness};
use wire::{MemberList, Refusal, Retention, Seat, SeatReport};

/// The first line of the status, and the kinds of all findings.
fn verdict(scene: &Scene) -> String {
    let kinds = [scene.problems(), scene.warnings()].concat();
    format!("{} {kinds:?}", scene.cluster.summary(scene.now)).replace('"', "")
}

fn record_replicas(scene: &mut Scene, count: u16) {
    let (role, id, incarnation) = scene.key(Role::Proposer, 1);
    let retention = Retention { replicas: count.into(), level: 2, ..Retention::new_zeroed() };
    scene.packet(ProcessId { role, id, incarnation }, ID, crate::health::scene::LOG, &retention);
    for key in scene.cluster.processes().map(ObservedProcess::key).collect::<Vec<_>>() {
        scene.say(key, |status| status.version_minor = 3.into());
    }
}

fn list_members(scene: &mut Scene) -> &mut MemberList {
    let nodes = scene.cluster.local.nodes.clone();
    scene.cluster.members.insert(MemberList { nodes, ..MemberList::default() })
}

#[test]
fn a_dead_node_is_one_finding_and_so_is_an_outage() {
    let mut scene = Scene::nodes(3);
    record_replicas(&mut scene, 3);
    assert_eq!(verdict(&scene), "working, 1 more node may fail []");
    scene.kill(3);
    assert_eq!(verdict(&scene), "working, no spare [acceptor-missing]");
    contains(&scene.told("acceptor-missing").0, &["node 3 at 10.0.0.3:4000 has been silent"]);
    scene.kill(2);
    assert_eq!(verdict(&scene), "down [no-majority]");
    let advice = scene.told("no-majority").1;
    contains(&advice, &["your program", "`paxos node 2 paxos.conf`", "`paxos recover 1 paxos.conf --alone`"]);
    assert!(!advice.contains("paxos member"), "{advice}");
    scene.kill(1);
    assert_eq!(verdict(&scene), "down [no-majority]");
}

#[test]
fn advice_never_starts_a_node_with_the_directory_of_another() {
    let mut scene = Scene::nodes(3);
    scene.kill(3);
    for (own, command) in [(3, "`paxos node 'my data'`"), (1, "`paxos node DIR`")] {
        scene.cluster.local.home = Some((own, "my data".into()));
        contains(&scene.told("acceptor-missing").1, &[command]);
    }
}

#[test]
fn a_closed_port_is_told_from_a_dead_node() {
    let mut scene = Scene::nodes(3);
    scene.silence(scene.key(Role::Acceptor, 3));
    scene.pass(5 * S);
    assert_eq!(verdict(&scene), "working, no spare [acceptor-missing]");
    contains(&scene.told("acceptor-missing").1, &["open both UDP ports"]);
}

#[test]
fn followers_that_hear_only_the_leader_are_no_spare() {
    let mut scene = Scene::nodes(3);
    for (id, heard) in [(2, 0b011), (3, 0b101)] {
        scene.change(scene.key(Role::Proposer, id), |status| status.heard = heard.into());
    }
    scene.pass(2 * S);
    assert_eq!(verdict(&scene), "working, no spare [low-tolerance]");
    contains(&scene.told("low-tolerance").0, &["node 2 does not hear node 3"]);
    assert!(readiness(&scene.cluster, 2, Demand::Spare, scene.now).is_err());
}

#[test]
fn a_newcomer_that_never_starts_is_a_problem_if_its_vote_is_needed() {
    assert_eq!(verdict(&Scene::nodes(2)), "working, no spare [no-spare]");
    for (voters, expected) in
        [(2, "working, no spare [low-tolerance, joining]"), (3, "working, 1 more node may fail [joining]")]
    {
        let mut scene = Scene::nodes(voters);
        let node = crate::protocol::members::founder(9, "typo".into(), [4000, 4001]);
        list_members(&mut scene).nodes.push(wire::ListedNode { seat: Seat::Joining, ..node });
        assert_eq!(verdict(&scene), expected);
        contains(&scene.told("joining").1, &["`paxos node 9 --join 10.0.0.1:4000`"]);
    }
}

#[test]
fn a_node_that_is_being_replaced_serves_but_is_not_ready() {
    let mut scene = Scene::nodes(3);
    let next = wire::NextHost { host: "db4".into(), ports: [4000, 4001], since: 2 };
    list_members(&mut scene).nodes[1].successor = Some(next);
    assert_eq!(verdict(&scene), "working, 1 more node may fail [joining]");
    let is_ready = |demand| readiness(&scene.cluster, 2, demand, scene.now).is_ok();
    assert_eq!([Demand::Service, Demand::Quorum].map(is_ready), [true, false]);
}

#[test]
fn an_outdated_configuration_is_named_until_it_is_corrected() {
    let mut scene = Scene::nodes(3);
    list_members(&mut scene);
    scene.cluster.local.founders = vec![1];
    let key = scene.key(Role::Acceptor, 1);
    scene.detail(key, &SeatReport { could_found: 1, ..SeatReport::new_zeroed() }, b"db9");
    contains(&scene.told("could-found").1, &["`founders 1`"]);
    contains(&scene.told("address-differs").0, &["at db9", "has 10.0.0.1:4000"]);
    scene.detail(key, &SeatReport::new_zeroed(), b"");
    assert_eq!(scene.findings(), []);
}

#[test]
fn a_dead_node_hides_no_other_missing_replica() {
    let mut scene = Scene::nodes(3);
    record_replicas(&mut scene, 4);
    scene.kill(3);
    assert_eq!(scene.warnings(), ["replica-missing"]);
}

#[test]
fn a_late_answer_is_no_replay() {
    let mut scene = Scene::nodes(3);
    scene.refuse(2, Refusal::Unanswered { questions: 9 });
    assert_eq!(scene.findings(), []);
    scene.refuse(7, Refusal::Unanswered { questions: 9 });
    assert_eq!(scene.warnings(), ["unanswered"]);
    scene.pass(4 * S);
    assert_eq!(scene.findings(), []);
}

#[test]
fn a_cluster_that_needs_a_lagging_voter_is_not_down() {
    let mut scene = Scene::nodes(3);
    scene.change(scene.key(Role::Acceptor, 2), |status| status.decided_until = 900.into());
    scene.kill(3);
    assert_eq!(verdict(&scene), "working, no spare [acceptor-missing]");
}

#[test]
fn a_disk_without_free_space_is_named_before_it_stops_votes_and_the_network_is_not_blamed() {
    use wire::status::state::{FULL, READY};
    let mut scene = Scene::nodes(3);
    scene.change(scene.key(Role::Acceptor, 3), |status| status.free = 0.into());
    scene.pass(S);
    assert_eq!(verdict(&scene), "working, 1 more node may fail [filling]");
    scene.change(scene.key(Role::Proposer, 1), |status| status.state = READY.into());
    scene.pass(S);
    assert_eq!(verdict(&scene), "down until a leader is elected [no-leader, filling]");
    for id in [2, 3] {
        scene.change(scene.key(Role::Acceptor, id), |status| status.mark(FULL, true));
    }
    scene.pass(S);
    assert_eq!(verdict(&scene), "down [disk-full, disk-full]");
}

/// A new listener hears all but this role of node 3.
fn listen_without(role: Role) -> Scene {
    let mut scene = Scene::nodes(3);
    scene.silence(scene.key(role, 3));
    let local = scene.cluster.local.clone();
    scene.cluster = ClusterView::new(scene.cluster.conf.clone(), scene.now);
    scene.cluster.local = local;
    scene
}

#[test]
fn the_closed_port_of_a_proposer_is_named_unless_the_node_is_starting() {
    let mut scene = listen_without(Role::Proposer);
    scene.change(scene.key(Role::Acceptor, 3), |status| status.up_ms = 0.into());
    scene.pass(3 * S);
    assert_eq!(scene.findings(), []);
    scene.pass(3 * S);
    assert_eq!(scene.problems(), ["partly-heard"]);
    contains(&scene.told("partly-heard").1, &["UDP port 4001"]);
}

#[test]
fn the_closed_port_of_a_replica_is_named_unless_the_replica_is_absent_new_or_busy() {
    let mut scene = listen_without(Role::Learner);
    scene.pass(3 * S);
    assert_eq!(scene.findings(), []);
    for (age_ms, problems) in [(50, &[][..]), (3_000, &[]), (50, &["partly-heard"])] {
        scene.pass(S);
        let condition = wire::ReplicaCondition::Running as u8;
        let health = wire::ReplicaHealth { age_ms: age_ms.into(), condition, refuses_transfers: 0 };
        scene.detail(scene.key(Role::Proposer, 3), &health, b"");
        assert_eq!(scene.problems(), problems);
    }
    contains(&scene.told("partly-heard").1, &["UDP port 4000"]);
}

#[test]
fn a_survivor_that_has_decided_nothing_is_offered_a_recovery_as_the_last_resort() {
    let mut scene = Scene::nodes(3);
    for id in 1..=3 {
        scene.change(scene.key(Role::Acceptor, id), |status| {
            status.decided_until = 0.into();
            if id != 3 {
                status.state.zero();
                status.ballot.zero();
            }
        });
    }
    scene.pass(2 * S);
    assert!(!scene.problems().contains(&"needs-recovery"));
    contains(&scene.told("no-majority").1, &["they rejoin", "Only if", "`paxos recover 3 paxos.conf`"]);
}

#[test]
fn an_intact_majority_has_the_same_log_and_all_its_data() {
    let (mut scene, log) = (Scene::nodes(3), crate::health::scene::LOG);
    scene.kill(3);
    assert_eq!(scene.cluster.intact_majority(log, scene.now), Some(vec![1, 2]));
    assert_eq!(scene.cluster.intact_majority(log + 1, scene.now), None);
    scene.say(scene.key(Role::Acceptor, 2), |status| status.mark(wire::status::state::BLIND, true));
    assert_eq!(scene.cluster.intact_majority(log, scene.now), None);
}

#[test]
fn a_node_counts_only_once_it_has_shown_that_it_keeps_up() {
    let mut scene = listen_without(Role::Learner);
    scene.pass(S);
    assert_eq!(scene.cluster.tolerance(scene.now).voters, Some(0), "one report shows nothing");
    scene.pass(S);
    assert_eq!(verdict(&scene), "working, 1 more node may fail []");
    scene.say(scene.key(Role::Acceptor, 3), |status| status.known_until = 250_000.into());
    assert_eq!(verdict(&scene), "working, no spare [low-tolerance]");
    contains(&scene.told("low-tolerance").0, &["node 3 has not shown"]);
}

#[test]
fn two_logs_with_leaders_are_a_split() {
    let mut scene = Scene::nodes(3);
    scene.logs.insert(3, 0x77);
    scene.change(scene.key(Role::Proposer, 3), |status| status.mark(state::LEADING, true));
    scene.pass(3 * S);
    assert_eq!(scene.cluster.summary(scene.now), "split: more than one log takes writes");
    assert!(!scene.problems().contains(&"two-leaders"));
    contains(&scene.told("logs-differ").0, &["takes writes", "node 3 and replica 3 in log 00000077"]);
    assert!(readiness(&scene.cluster, 1, Demand::Spare, scene.now).is_err());
}

#[test]
fn nodes_without_a_reader_get_no_warning() {
    let mut scene = Scene::nodes(3);
    for id in 1..=3 {
        scene.silence(scene.key(Role::Learner, id));
    }
    scene.cluster = ClusterView::new(scene.cluster.conf.clone(), scene.now);
    scene.pass(3 * S);
    assert_eq!(scene.findings(), []);
}

#[test]
fn findings_about_nodes_name_no_role_and_no_ballot() {
    type Trouble = fn(&mut ProcessStatus);
    let troubles: [(Role, u16, Trouble); 7] = [
        (Role::Proposer, 1, |status| status.state = state::PREPARING.into()),
        (Role::Proposer, 2, |status| status.mark(state::LEADING, true)),
        (Role::Proposer, 2, |status| status.known_until = 90_000.into()),
        (Role::Acceptor, 2, |status| status.known_until = 90_000.into()),
        (Role::Acceptor, 2, |status| status.state.zero()),
        (Role::Acceptor, 2, |status| status.mark(state::BLIND, true)),
        (Role::Acceptor, 2, |status| (status.version_patch, status.suspect_us) = (9.into(), 9.into())),
    ];
    for (role, id, trouble) in troubles {
        let mut scene = Scene::nodes(3);
        scene.change(scene.key(role, id), trouble);
        scene.pass(3 * S);
        let findings = scene.findings();
        assert!(!findings.is_empty());
        for text in findings.iter().flat_map(|finding| [&finding.message, &finding.advice]) {
            let jargon = ["acceptor", "proposer", "ballot", "A2", "P1", "P2"];
            assert!(jargon.iter().all(|word| !text.contains(word)), "{text}");
        }
    }
}

#[test]
fn a_packaged_node_is_restarted_by_its_unit() {
    let mut scene = Scene::nodes(3);
    scene.cluster.conf.path = "/etc/paxos/paxos.conf".into();
    scene.kill(3);
    contains(&scene.told("acceptor-missing").1, &["`systemctl restart paxos-node@3`, or without systemd"]);
}
