//! Hosts and processes that hear nobody.

use super::*;

/// A process says that it has heard nobody, or nobody of another host, for so long.
fn unheard(scene: &mut Scene, key: ProcessKey, anybody_ms: u32, hosts_ms: u32) {
    scene.change(key, |status| {
        (status.unheard_ms, status.unheard_hosts_ms) = (anybody_ms.into(), hosts_ms.into());
    });
}

#[test]
fn a_host_that_hears_nobody_is_one_problem_of_any_role() {
    let mut scene = Scene::healthy_hosts();
    let processes = [(Role::Proposer, 2), (Role::Acceptor, 2), (Role::Learner, 2)];
    for (role, id) in processes {
        let key = scene.key(role, id);
        unheard(&mut scene, key, 20_000, 20_000);
    }
    scene.pass(20 * S);
    assert_eq!(scene.problems(), ["deaf"]);
    contains(&scene.told("deaf").0, &["host 10.0.0.2 hears nobody: P2, A2 and L2"]);
    contains(&scene.told("deaf").1, &["firewall", "`paxos doctor paxos.conf`"]);

    // Its processes hear each other, through the kernel.
    for (role, id) in processes {
        let key = scene.key(role, id);
        unheard(&mut scene, key, 100, 20_000);
    }
    scene.pass(2 * S);
    contains(&scene.told("deaf").0, &["host 10.0.0.2 hears no other host: P2, A2 and L2"]);

    for (role, id) in [(Role::Proposer, 2), (Role::Learner, 2)] {
        let key = scene.key(role, id);
        unheard(&mut scene, key, 100, 100);
    }
    scene.pass(2 * S);
    contains(&scene.told("deaf").0, &["A2 on host 10.0.0.2 hears no other host, though others there do"]);
}

#[test]
fn a_deaf_leader_is_named_while_it_leads() {
    let mut scene = Scene::healthy_hosts();
    for role in Role::GROUPS {
        let key = scene.key(role, 1);
        unheard(&mut scene, key, 20_000, 20_000);
    }
    scene.pass(20 * S);
    assert_eq!(scene.problems(), ["deaf"]);
    contains(&scene.told("deaf").0, &["host 10.0.0.1 hears nobody: C1, P1, A1 and L1"]);
}

#[test]
fn silence_is_no_deafness_where_nobody_speaks() {
    let mut alone = Scene::empty();
    alone.join((Role::Proposer, 1, 11), |_| {});
    let key = alone.key(Role::Proposer, 1);
    unheard(&mut alone, key, 90_000, 90_000);
    alone.pass(20 * S);
    assert!(!alone.problems().contains(&"deaf"), "alone");

    let mut scene = Scene::healthy_hosts();
    let (leader, acceptor) = (scene.key(Role::Proposer, 1), scene.key(Role::Acceptor, 2));
    unheard(&mut scene, acceptor, 90_000, 90_000);
    scene.change(leader, |status| status.state = state::READY.into());
    scene.pass(20 * S);
    assert_eq!(scene.problems(), ["no-leader"], "only leaders speak to acceptors");

    let mut scene = Scene::healthy_hosts();
    let (leader, acceptor) = (scene.key(Role::Proposer, 1), scene.key(Role::Acceptor, 2));
    scene.change(leader, |status| status.heartbeat_us = 200_000.into());
    scene.pass(5 * S);
    scene.silence(leader);
    for s in 1..10 {
        unheard(&mut scene, acceptor, 1000 * s, 1000 * s);
        scene.pass(S);
        assert!(!scene.problems().contains(&"deaf"), "the leader has died, and nobody speaks any more");
    }

    let mut scene = Scene::healthy_hosts();
    let learner = scene.key(Role::Learner, 2);
    unheard(&mut scene, learner, 90_000, 90_000);
    scene.pass(S);
    unheard(&mut scene, learner, 0, 0);
    scene.pass(S);
    assert_eq!(scene.problems(), [""; 0], "it was stopped for a while, and reads now what has come");

    // Everything on one host: no other host is missed.
    let mut scene = Scene::healthy();
    for key in [scene.key(Role::Learner, 2), scene.key(Role::Proposer, 2)] {
        unheard(&mut scene, key, 100, 90_000);
    }
    scene.pass(20 * S);
    assert_eq!(scene.findings(), []);
}
