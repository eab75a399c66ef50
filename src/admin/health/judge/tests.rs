mod deaf;
mod nodes;

use super::*;
use crate::health::scene::{ID, S, Scene};
use wire::status::{NEVER, state};
use wire::{Ballot, ProcessId, ProcessStatus};
use zerocopy::FromZeros;

fn contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text:?}");
    }
}

#[test]
fn nothing_is_wrong_with_a_healthy_cluster() {
    let mut scene = Scene::healthy();
    assert_eq!(scene.findings(), []);
    scene.pass(60 * S);
    assert_eq!(scene.findings(), []);
    assert_eq!(scene.cluster.compared(), Some((1000, 4)), "learners and proposers");
}

#[test]
fn nobody_is_heard() {
    let scene = Scene::empty();
    assert_eq!(scene.problems(), ["nobody"]);
    contains(&scene.told("nobody").1, &["interface", "paxos.conf"]);
}

#[test]
fn processes_that_do_not_say_how_they_are_are_told_from_none() {
    let mut scene = Scene::empty();
    let mut bytes = [0; 1472];
    let sender = ProcessId { role: Role::Proposer, id: 1, incarnation: 5 };
    let layout = wire::Layout { packet: 1472, cluster: ID, trailer: 0 };
    let body = wire::Heartbeat { ballot: Ballot::ZERO.into(), decided_until: 0.into() };
    let length = wire::encode(&mut bytes, layout, sender, wire::Stamp::default(), &body, &[]);
    scene.bytes(&bytes[..length]);
    assert_eq!(scene.problems(), ["no-status"]);
}

#[test]
fn without_a_proposer_there_is_no_leader() {
    let mut scene = Scene::healthy();
    for id in [1, 2] {
        let key = scene.key(Role::Proposer, id);
        scene.silence(key);
    }
    scene.pass(5 * S);
    assert_eq!(scene.problems(), ["no-leader", "silent", "silent"]);
    contains(&scene.told("no-leader").1, &["paxos proposer 1 paxos.conf"]);
    contains(&scene.told("silent").0, &["proposer 1 at 10.0.0.1:4000 has been silent for 5 s"]);
}

#[test]
fn a_proposer_that_does_not_get_to_lead_says_whom_it_hears() {
    let mut scene = Scene::healthy();
    let key = scene.key(Role::Proposer, 1);
    scene.change(key, |status| {
        status.state = state::PREPARING.into();
        status.heard = 0b101.into();
    });
    scene.pass(S);
    assert_eq!(scene.problems(), ["no-leader"]);
    contains(
        &scene.told("no-leader").0,
        &["P1 is campaigning with ballot 1.P1", "hears acceptors 1 and 3", "P2 follows"],
    );
}

#[test]
fn a_missing_node_is_restarted_as_a_node() {
    let mut scene = Scene::empty();
    for id in [1, 2] {
        let mut tag = crate::protocol::kinship::NodeTag::new(id.into());
        scene.join((Role::Acceptor, id, tag.stamp(0)), |status| status.state = state::MEMBER.into());
        scene.join((Role::Proposer, id, tag.stamp(0)), |_| {});
    }
    scene.pass(5 * S);
    contains(
        &scene.told("acceptor-missing").1,
        &["`paxos node 3 paxos.conf`", "`paxos member replace paxos.conf 3 HOST`"],
    );
}

#[test]
fn no_advice_changes_the_members_with_the_file_from_before_a_move() {
    let mut scene = Scene::empty();
    for id in [1, 2] {
        let mut tag = crate::protocol::kinship::NodeTag::new(id.into());
        scene.join((Role::Acceptor, id, tag.stamp(0)), |status| status.state = state::MEMBER.into());
        scene.join((Role::Proposer, id, tag.stamp(0)), |_| {});
    }
    scene.pass(5 * S);
    scene.cluster.has_followed = true;
    contains(&scene.told("acceptor-missing").1, &["`paxos node 3 NEW`", "`paxos member replace NEW 3 HOST`"]);
    contains(&scene.told("moved").1, &["replace paxos.conf with", "NEW"]);

    scene.cluster.has_followed = false;
    scene.change(scene.key(Role::Proposer, 1), |status| status.state = state::MOVED.into());
    scene.silence(scene.key(Role::Proposer, 2));
    scene.pass(5 * S);
    contains(&scene.told("acceptor-missing").1, &["the order has left this cluster"]);
    let findings = scene.findings();
    assert!(findings.iter().all(|finding| !finding.advice.contains("paxos member")), "{findings:?}");
}

#[test]
fn a_lone_node_is_told_how_to_get_a_standby() {
    let mut scene = Scene::nodes(1);
    scene.cluster.conf.path = "my conf".into();
    contains(&scene.told("no-standby").1, &["`paxos member add 'my conf' HOST`"]);
}

#[test]
fn without_a_majority_the_missing_acceptors_are_named_once() {
    let mut scene = Scene::healthy();
    for id in [2, 3] {
        let key = scene.key(Role::Acceptor, id);
        scene.silence(key);
    }
    scene.pass(5 * S);
    assert_eq!(scene.problems(), ["no-majority"]);
    let (what, todo) = scene.told("no-majority");
    contains(
        &what,
        &[
            "1 of 3 acceptors can vote, but a majority needs 2",
            "acceptor 2 at 10.0.0.1:4000 has been silent for 5 s",
        ],
    );
    contains(&todo, &["`paxos acceptor 2 paxos.conf` and `paxos acceptor 3 paxos.conf`"]);
}

#[test]
fn only_multicast_on_loopback_gets_the_advice_to_set_an_interface() {
    for (mut scene, is_loopback) in [(Scene::on_loopback(), true), (Scene::healthy(), false)] {
        for (id, finding) in [(3, "acceptor-missing"), (2, "no-majority")] {
            let key = scene.key(Role::Acceptor, id);
            scene.silence(key);
            scene.pass(5 * S);
            assert_eq!(scene.told(finding).1.contains("set `interface` in paxos.conf"), is_loopback);
        }
    }
}

#[test]
fn an_acceptor_that_is_missing_is_named_while_the_others_go_on() {
    let mut scene = Scene::healthy();
    let key = scene.key(Role::Acceptor, 3);
    scene.silence(key);
    scene.pass(5 * S);
    assert_eq!(scene.problems(), ["acceptor-missing"]);
    let (what, todo) = scene.told("acceptor-missing");
    contains(
        &what,
        &["acceptor 3 at 10.0.0.1:4000 has been silent for 5 s", "no other acceptor may fail now"],
    );
    contains(&todo, &["`paxos acceptor 3 paxos.conf`", "on another host with an empty directory"]);
}

#[test]
fn an_acceptor_without_memory_does_not_count() {
    let mut scene = Scene::healthy();
    let key = scene.key(Role::Acceptor, 3);
    scene.change(key, |status| status.state = 0.into());
    scene.pass(S);
    assert_eq!(scene.problems(), ["acceptor-missing"]);
    contains(&scene.told("acceptor-missing").0, &["acceptor 3", "has no log"]);
    scene.change(key, |status| status.state = (state::MEMBER | state::BLIND | state::FULL).into());
    scene.pass(S);
    assert_eq!((scene.problems(), scene.warnings()), (vec!["disk-full"], vec!["acceptor-blind"]));
}

#[test]
fn two_that_lead_are_a_problem_when_it_lasts() {
    let mut scene = Scene::healthy();
    let key = scene.key(Role::Proposer, 2);
    scene.change(key, |status| {
        status.state = (state::LEADING | state::READY).into();
        status.ballot = Ballot::new(2, 2, 12).into();
    });
    scene.pass(S);
    assert_eq!(scene.problems(), [""; 0], "the first does not know yet");
    scene.pass(S);
    assert_eq!(scene.problems(), ["two-leaders"]);
    contains(&scene.told("two-leaders").0, &["P1 at", "in ballot 1.P1", "P2 at", "in ballot 2.P2"]);
}

#[test]
fn learners_that_differ_are_told_with_the_instance_and_stay_told() {
    let mut scene = Scene::healthy();
    let key = scene.key(Role::Learner, 2);
    scene.say(key, |status| status.digest = 0xBAD.into());
    assert_eq!(scene.problems(), ["learners-differ"]);
    contains(&scene.told("learners-differ").0, &["below instance 1000", "L2 has 0000000000000bad"]);
    scene.say(key, |status| {
        (status.decided_until, status.known_until) = (1001.into(), 1001.into());
    });
    scene.pass(60 * S);
    assert!(scene.problems().contains(&"learners-differ"), "it does not get right again");
}

#[test]
fn a_learner_that_lags_is_told_with_how_far_and_until_when() {
    let mut scene = Scene::healthy();
    let key = scene.key(Role::Learner, 1);
    let mut at = 0;
    for _ in 0..3 {
        at += 1000;
        scene.say(key, |status| (status.decided_until, status.known_until) = (at.into(), 101_000.into()));
    }
    assert_eq!(scene.problems(), ["learner-lags"]);
    contains(
        &scene.told("learner-lags").0,
        &["learner 1 at 10.0.0.1:4000 is 98,000 instances behind", "gains 1,000/s", "catch up in 1 min"],
    );
    scene.say(key, |_| {});
    assert_eq!(scene.problems(), ["learner-stuck"]);
    contains(&scene.told("learner-stuck").0, &["stuck at instance 3,000", "98,000 instances behind"]);
}

#[test]
fn a_process_that_stops_is_silent_and_a_client_that_ends_is_not_missed() {
    let mut scene = Scene::healthy();
    for key in [scene.key(Role::Learner, 1), scene.key(Role::Client, 1)] {
        scene.silence(key);
    }
    scene.pass(3 * S);
    assert_eq!(scene.problems(), [""; 0]);
    scene.pass(9 * S);
    assert_eq!(scene.problems(), ["silent"]);
    contains(&scene.told("silent").0, &["learner 1 at 10.0.0.1:4000 has been silent for 12 s"]);
    scene.pass(600 * S);
    assert_eq!(scene.problems(), [""; 0], "it is forgotten");
}

#[test]
fn a_learner_that_has_drawn_its_id_is_not_missed() {
    let mut scene = Scene::healthy();
    let key = (Role::Learner, crate::limits::AUTO_IDS.start, 1);
    scene.join(key, |_| {});
    scene.silence(key);
    scene.pass(12 * S);
    assert_eq!(scene.problems(), [""; 0]);
    assert!(scene.cluster.processes().all(|process| process.key() != key));
}

#[test]
fn an_acceptor_that_was_stopped_is_missed_at_once_and_a_learner_never() {
    let mut scene = Scene::healthy();
    for key in [scene.key(Role::Learner, 1), scene.key(Role::Acceptor, 3)] {
        scene.say(key, |status| status.mark(state::ENDING, true));
        scene.silence(key);
    }
    assert_eq!(scene.problems(), ["acceptor-missing"]);
    contains(&scene.told("acceptor-missing").0, &["was stopped"]);
    scene.pass(70 * S);
    assert_eq!(scene.problems(), ["acceptor-missing"], "of learners there may be any number");
}

#[test]
fn an_acceptor_that_keeps_restarting_is_a_problem_until_a_run_lasts() {
    let mut scene = Scene::healthy();
    for restart in 1..=3 {
        let (role, id, incarnation) = scene.key(Role::Acceptor, 3);
        scene.silence((role, id, incarnation));
        scene.pass(S);
        scene.join((role, id, incarnation + 1), |status| status.state = state::MEMBER.into());
        scene.pass(4 * S);
        assert_eq!(scene.problems().is_empty(), restart < 3);
    }
    contains(&scene.told("acceptor-missing").0, &["acceptor 3", "keeps restarting"]);
    scene.pass(7 * S);
    assert_eq!(scene.findings(), []);
}

#[test]
fn drops_are_one_problem_of_all_who_had_some_within_the_last_minute() {
    let mut scene = Scene::healthy();
    let keys = [scene.key(Role::Learner, 1), scene.key(Role::Acceptor, 2), scene.key(Role::Acceptor, 3)];
    for (key, ago) in keys.into_iter().zip([3, 4, 61]) {
        scene.change(key, |status| (status.drops, status.dropped_s) = (17.into(), ago.into()));
    }
    scene.pass(S);
    assert_eq!(scene.problems(), ["drops"]);
    let (what, todo) = scene.told("drops");
    contains(
        &what,
        &[
            "A2 at",
            "and L1 at 10.0.0.1:4000 dropped 17 packets from a full buffer of 212992 bytes, the last 3 s ago",
        ],
    );
    contains(&todo, &["sysctl -w net.core.rmem_max"]);
    assert!(!what.contains("A3"), "that is over: {what}");
    keys.into_iter().for_each(|key| scene.change(key, |status| status.dropped_s = 61.into()));
    scene.pass(S);
    assert_eq!((scene.problems(), scene.warnings()), (vec![], vec!["drops-past"]));
}

#[test]
fn other_times_and_another_cluster_and_another_version_are_told_apart() {
    let mut scene = Scene::healthy();
    let key = scene.key(Role::Acceptor, 2);
    scene.change(key, |status| status.heartbeat_us = 50_000.into());
    scene.pass(S);
    assert_eq!(scene.problems(), ["settings-differ"]);
    contains(
        &scene.told("settings-differ").0,
        &["heartbeat 50ms, suspect 5s in A2;", "heartbeat 2s, suspect 5s in", "paxos.conf"],
    );

    let mut scene = Scene::healthy();
    let mut status = ProcessStatus::new_zeroed();
    status.period_ms = 1000.into();
    scene.packet(ProcessId { role: Role::Learner, id: 9, incarnation: 1 }, 0xBEEF, 0, &status);
    assert_eq!(scene.problems(), ["other-configuration"]);
    contains(&scene.told("other-configuration").0, &["L9 at 10.0.0.1:4000", "cluster 0000beef", "mtu"]);

    let mut scene = Scene::healthy();
    let mut bytes = [0; 64];
    bytes[..3].copy_from_slice(b"PX\x63");
    scene.bytes(&bytes);
    assert_eq!(scene.problems(), ["other-version"]);
    contains(&scene.told("other-version").0, &["version 99 of the packet format", "1 packet"]);
    scene.pass(120 * S);
    assert_eq!(scene.findings(), [], "it is over");
}

#[test]
fn two_of_one_id_are_told_and_a_restart_is_not() {
    let mut scene = Scene::healthy();
    let (role, id, first) = scene.key(Role::Learner, 2);
    scene.join((role, id, first + 1), |_| {});
    scene.silence((role, id, first));
    scene.pass(5 * S);
    assert_eq!(scene.problems(), [""; 0], "a restart");
    scene.join((role, id, first + 2), |_| {});
    scene.pass(3 * S);
    assert_eq!(scene.problems(), ["same-id"]);
    contains(&scene.told("same-id").0, &["two processes are L2"]);
}

#[test]
fn processes_of_two_logs_are_told_apart() {
    let mut scene = Scene::healthy();
    let mut status = ProcessStatus::new_zeroed();
    status.period_ms = 1000.into();
    (status.heartbeat_us, status.suspect_us) = (2_000_000.into(), 5_000_000.into());
    status.version_minor = 1.into();
    status.dropped_s = NEVER.into();
    scene.packet(ProcessId { role: Role::Learner, id: 9, incarnation: 1 }, ID, 0x77, &status);
    assert_eq!(scene.problems(), ["logs-differ"]);
    contains(&scene.told("logs-differ").0, &["L9 in log 00000077"]);
}

#[test]
fn what_may_be_intended_is_a_warning() {
    let mut scene = Scene::healthy();
    let standby = scene.key(Role::Proposer, 2);
    let acceptor = scene.key(Role::Acceptor, 1);
    let client = scene.key(Role::Client, 1);
    scene.silence(standby);
    scene.change(acceptor, |status| {
        status.sync_p50_us = 900.into();
        (status.sync_p99_us, status.sync_max_us) = (250_000.into(), 800_000.into());
        status.version_patch = 1.into();
    });
    scene.change(client, |status| status.known_until = 1005.into());
    scene.pass(5 * S);
    assert_eq!(scene.problems(), ["silent", "client-waits"]);
    contains(&scene.told("client-waits").0, &["C1 waits: none of its values"]);
    assert_eq!(scene.warnings(), ["versions-differ", "disk-slow", "no-standby"]);
    contains(&scene.told("disk-slow").0, &["A1 at", "250.0 ms", "800.0 ms"]);
    contains(&scene.told("versions-differ").0, &["0.1.0 in", "0.1.1 in A1"]);
}

#[test]
fn a_disk_that_is_much_slower_than_those_of_a_majority_is_told() {
    let mut scene = Scene::healthy();
    let disks = |scene: &mut Scene, times: [u32; 3]| {
        for (id, us) in (1..).zip(times) {
            let key = scene.key(Role::Acceptor, id);
            scene.change(key, |status| (status.sync_p50_us, status.sync_p99_us) = (us.into(), us.into()));
        }
        scene.pass(S);
    };
    disks(&mut scene, [90, 7_000, 8_000]);
    assert_eq!(scene.findings(), [], "one is faster than need be");
    disks(&mut scene, [900, 1_000, 20_000]);
    assert_eq!((scene.problems(), scene.warnings()), (vec![], vec!["disk-slow"]));
    contains(&scene.told("disk-slow").0, &["disk of A3", "half of the writes took 20.0 ms"]);
}

#[test]
fn an_acceptor_whose_log_will_not_fit_is_told_long_before() {
    const MB: u64 = 1_000_000;
    let mut scene = Scene::healthy();
    let key = scene.key(Role::Acceptor, 2);
    let mut keeps = |kept: u64, keep: u64, free: u64| {
        scene.change(key, |status| {
            (status.kept_bytes, status.keep, status.free) =
                ((kept * MB).into(), keep.into(), (free * MB).into());
        });
        scene.pass(S);
        scene.warnings()
    };
    assert_eq!(keeps(100, u64::MAX, 9_000), ["filling"]);
    assert_eq!(keeps(101, u64::MAX, 900_000), [""; 0], "there is time");
    assert_eq!(keeps(102, 1000 * MB, 900), [""; 0], "it will forget");
    assert_eq!(keeps(103, 1000 * MB, 800), ["filling"]);
    assert_eq!(keeps(1_003, 1000 * MB, 2_900), [""; 0], "it keeps a quarter of its disk");
    assert_eq!(keeps(1_004, 1000 * MB, 800), ["filling"], "a learner lags");
    assert_eq!(keeps(1_004, 1000 * MB, 800), [""; 0], "it does not grow");
    assert_eq!(keeps(1_005, u64::MAX, 9_000), ["filling"]);
    contains(&scene.told("filling").0, &["A2 at", "keeps 958.4 MiB", "8.4 GiB more", "full in 2 h 30 min"]);
}

#[test]
fn an_acceptor_that_is_far_behind_is_told() {
    let mut scene = Scene::healthy();
    for role in [Role::Proposer, Role::Acceptor, Role::Learner] {
        for id in [1, 2] {
            let key = scene.key(role, id);
            let at = || 9000.into();
            scene.change(key, |status| (status.decided_until, status.known_until) = (at(), at()));
        }
    }
    let key = scene.key(Role::Acceptor, 3);
    scene.change(key, |status| status.known_until = 9000.into());
    scene.pass(3 * S);
    assert_eq!(scene.problems(), ["acceptor-lags"]);
    contains(&scene.told("acceptor-lags").0, &["acceptor 3 at 10.0.0.1:4000 is 8,000 instances behind"]);
    contains(&scene.told("acceptor-lags").1, &["check its firewall"]);
}

#[test]
fn a_leader_that_has_died_is_no_rival_of_the_next_one() {
    let mut scene = Scene::healthy();
    let (dead, next) = (scene.key(Role::Proposer, 1), scene.key(Role::Proposer, 2));
    scene.silence(dead);
    scene.change(next, |status| {
        status.state = (state::LEADING | state::READY).into();
        status.ballot = Ballot::new(2, 2, 12).into();
    });
    for _ in 0..5 {
        scene.pass(S);
        assert!(!scene.problems().contains(&"two-leaders"));
    }
}

#[test]
fn a_client_that_reaches_the_leader_only_by_the_group_is_a_warning() {
    let mut scene = Scene::healthy();
    let client = scene.key(Role::Client, 1);
    scene.change(client, |status| status.state = state::DETOUR.into());
    scene.pass(S);
    assert_eq!((scene.problems(), scene.warnings()), (vec![], vec!["direct-path"]));
    contains(&scene.told("direct-path").0, &["C1 at 10.0.0.1:4000"]);
}

#[test]
fn who_is_left_in_a_cluster_that_has_moved_is_a_warning() {
    let mut scene = Scene::healthy();
    let leader = scene.key(Role::Proposer, 1);
    scene.change(leader, |status| status.state = (status.state.get() | state::MOVED).into());
    scene.pass(S);
    assert_eq!(scene.problems(), ["successor-unhealthy"], "nobody has looked there");
    scene.cluster.successor_problems = Some(0);
    assert_eq!((scene.problems(), scene.warnings()), (vec![], vec!["moved"]));
    contains(&scene.told("moved").1, &["1 client and 2 learners are still here"]);
}

#[test]
fn processes_that_seal_with_different_keys_are_a_warning() {
    let mut scene = Scene::healthy();
    scene.keys.insert(Role::Learner, 2);
    scene.keys.insert(Role::Acceptor, 1);
    scene.pass(S);
    assert_eq!((scene.problems(), scene.warnings()), (vec![], vec!["keys-differ"]));
    contains(&scene.told("keys-differ").0, &["A1, A2 and A3 with key 1; L1 and L2 with key 2"]);
}

#[test]
fn an_acceptor_that_the_leader_does_not_hear_is_told() {
    let mut scene = Scene::healthy();
    scene.pass(10 * S);
    let leader = scene.key(Role::Proposer, 1);
    scene.change(leader, |status| status.heard = 0b011.into());
    scene.pass(S);
    assert_eq!(scene.problems(), [""; 0]);
    scene.pass(S);
    assert_eq!(scene.problems(), ["acceptor-unheard"]);
    contains(&scene.told("acceptor-unheard").0, &["the leader, P1 at", "does not hear acceptor 3"]);
}

#[test]
fn what_a_proposer_catches_up_on_is_not_the_rate_of_the_cluster() {
    let mut scene = Scene::healthy();
    for (role, id) in [(Role::Learner, 1), (Role::Proposer, 1)] {
        let key = scene.key(role, id);
        scene.change(key, |status| status.decided_until = 10.into());
        scene.say(key, |_| {});
        scene.say(key, |status| status.decided_until = status.known_until);
    }
    assert_eq!(scene.cluster.rate(scene.now), 0.0);
}
