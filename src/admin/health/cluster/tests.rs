use super::*;
use crate::health::scene::{ID, LOG, S, Scene};

#[test]
fn rates_are_of_the_senders_clock_and_a_packet_that_comes_twice_or_late_is_none() {
    let mut scene = Scene::healthy();
    let learner = scene.key(Role::Learner, 1);
    scene.say(learner, |status| status.up_ms = 5_000.into());
    scene.say(learner, |status| {
        status.up_ms = 7_000.into();
        status.decided_until = (status.decided_until.get() + 500).into();
        status.known_until = status.decided_until;
    });
    scene.say(learner, |status| status.up_ms = 6_000.into());
    let seen = scene.cluster.live(Role::Learner, scene.now).next().expect("it was heard");
    assert_eq!(seen.rates().expect("two were heard").decided, 250.0);
    assert_eq!(seen.last.status.up_ms.get(), 7_000);
}

#[test]
fn a_process_lags_behind_what_another_had_before_it_spoke_not_after() {
    let mut scene = Scene::healthy();
    let (leader, learner) = (scene.key(Role::Proposer, 1), scene.key(Role::Learner, 1));
    scene.say(learner, |_| {});
    scene.say(leader, |status| {
        (status.decided_until, status.known_until) = (9_000.into(), 9_000.into());
    });
    let lag = |scene: &Scene| {
        let seen = scene.cluster.live(Role::Learner, scene.now).next().expect("it was heard");
        (seen.last.lag, seen.lag())
    };
    assert_eq!(lag(&scene), (0, 0));
    scene.say(learner, |_| {});
    assert_eq!(lag(&scene).1, 0, "once is a moment");
    scene.say(learner, |_| {});
    assert_eq!(lag(&scene).0, lag(&scene).1);
    assert!(lag(&scene).0 > 7_000);
}

#[test]
fn what_happens_is_told_in_order() {
    let mut scene = Scene::healthy();
    let (leader, client) = (scene.key(Role::Proposer, 1), scene.key(Role::Client, 1));
    scene.silence(client);
    scene.silence(leader);
    scene.pass(5 * S);
    let events: Vec<&str> = scene.cluster.events().map(|event| event.text.as_str()).collect();
    let at = |what: &str| events.iter().position(|event| event.contains(what)).expect(what);
    assert!(at("P1 started") < at("P1 leads in ballot 1.P1"));
    assert!(at("P1 leads") < at("C1 has ended"));
    assert!(at("P1 leads") < at("has no leader any more"));
}

#[test]
fn another_start_takes_the_place_of_one_that_has_ended() {
    let mut scene = Scene::healthy();
    let learner = scene.key(Role::Learner, 2);
    scene.silence(learner);
    scene.pass(S);
    let again = (learner.0, learner.1, learner.2 + 1);
    scene.join(again, |_| {});
    scene.pass(5 * S);
    let starts: Vec<u64> = scene
        .cluster
        .processes()
        .filter(|seen| (seen.sender.role, seen.sender.id) == (Role::Learner, 2))
        .map(|seen| seen.sender.incarnation)
        .collect();
    assert_eq!(starts, [again.2]);
}

#[test]
fn nothing_grows_without_bound_whoever_sends_what() {
    let mut scene = Scene::healthy();
    for id in 0..WATCH_PROCESSES as u16 + 1000 {
        scene.join((Role::Learner, id, 77), |status| {
            (status.decided_until, status.known_until) = (u64::from(id + 1).into(), u64::from(id + 1).into());
            status.digest = u64::from(id).into();
        });
    }
    assert_eq!(scene.cluster.processes().count(), WATCH_PROCESSES);
    assert!(scene.warnings().contains(&"unwatched"));
    scene.join((Role::Proposer, 9, 77), |_| {});
    assert!(scene.cluster.running(Role::Proposer, 9, scene.now).is_some(), "servers always find room");
    assert!(scene.cluster.digests.len() <= WATCH_DIGESTS && scene.cluster.events.len() <= WATCH_EVENTS);
}

#[test]
fn a_follower_that_hears_no_acceptor_does_not_hide_that_clients_wait() {
    let mut scene = Scene::healthy();
    for (id, holds_clients) in [(1, 1), (2, 0)] {
        let (role, id, incarnation) = scene.key(Role::Proposer, id);
        let (as_of, newest, second) = (9.into(), 5.into(), 5.into());
        let retention =
            wire::Retention { as_of, newest, second, replicas: 1.into(), level: 3, holds_clients };
        scene.packet(ProcessId { role, id, incarnation }, ID, LOG, &retention);
    }
    assert!(scene.problems().contains(&"replicas-unsaved"));
}
