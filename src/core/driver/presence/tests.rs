//! Whom a process asks, when, and along which path.

use super::*;
use crate::protocol::outbox::GuestState;
use crate::protocol::tests::{TestPacket, address, setup};
use wire::Stamp;

#[test]
fn one_lost_question_to_a_guest_causes_no_detour_however_long_ago_it_was() {
    let mut presence = Presence::new(setup(Role::Proposer, 1, 9).me, 5_000 * MS, 7);
    for now in [MS, GUEST_PERIOD] {
        for id in 0..2 * WAITING as u16 {
            let sender = ProcessId { role: Role::Learner, id, incarnation: 5 };
            let hello = TestPacket::new(sender, Stamp::default(), &Hello { answered: 0.into() }, &[]);
            assert!(presence.hear(now, address(Role::Learner, id), &hello.parse()).is_err());
            assert_eq!(presence.question(now).unwrap().0, To::Peer(address(Role::Learner, id)));
        }
        presence.waiting.clear(); // as a larger crowd would
    }
}

#[test]
fn a_guest_takes_a_detour_at_once_only_after_the_server_has() {
    let (me, server) = (setup(Role::Client, 1, 9).me, setup(Role::Proposer, 2, 5).me);
    for (through_group, detours) in [(false, 0), (true, 2)] {
        let mut presence = Presence::new(me, 5_000 * MS, 7);
        let question = Hello::question(me.role, me.id, 3, through_group);
        let stamp = Stamp { flags: flags::ASK, ..Stamp::default() };
        let packet = TestPacket::new(server, stamp, &question, &[]);
        presence.hear(MS, address(server.role, 2), &packet.parse()).unwrap();
        let asked = (1..1_000).filter_map(|ms| presence.question(ms * MS));
        assert_eq!(asked.filter(|(to, _)| matches!(to, To::Group(_))).count(), detours);
    }
}

#[test]
fn whoever_does_not_answer_is_asked_where_packets_can_go() {
    for role in Role::ALL {
        let mut presence = Presence::new(setup(Role::Acceptor, 1, 9).me, 1_000, 7);
        presence.is_unicast = role == Role::Observer;
        let sender = ProcessId { role, id: 2, incarnation: 5 };
        let hello = TestPacket::new(sender, Stamp::default(), &Hello { answered: 0.into() }, &[]);
        let refused = presence.hear(0, address(role, 2), &hello.parse());
        assert!(refused.is_err());
        let asked: Vec<To> =
            (0..1_000).filter_map(|ms| presence.question(ms * 1_000_000)).map(|(to, _)| to).collect();
        let directly = asked.iter().filter(|to| **to == To::Peer(address(role, 2))).count();
        assert_eq!((directly, asked.len()), (2, 4), "{role}");
        let groups = Role::GROUPS.map(To::Group);
        assert!(asked.iter().all(|to| matches!(to, To::Peer(_)) || groups.contains(to)), "{asked:?}");
    }
}

/// The questions that a learner sends to an acceptor that does not answer, by millisecond.
fn questions_of_learner(is_crowded: Option<bool>, awaits_log_end: bool, secret: u64) -> Vec<(u64, To)> {
    let (setup, acceptor) = (setup(Role::Learner, 1, 9), setup(Role::Acceptor, 2, 5).me);
    let mut presence = Presence::new(setup.me, 5_000 * MS, secret);
    let traits = wire::traits::PLAIN | wire::traits::QUIET;
    presence.set_guest_state(GuestState { traits, is_settled: false, is_crowded, awaits_log_end });
    let beat = TestPacket::new(acceptor, Stamp::default(), &Hello { answered: 0.into() }, &[]);
    let step = |ms: u64| {
        if ms % 100 == 1 {
            assert!(presence.hear(ms * MS, address(Role::Acceptor, 2), &beat.parse()).is_err());
        }
        presence.question(ms * MS).map(|(to, _)| (ms, to))
    };
    (1..10_000).filter_map(step).collect()
}

#[test]
fn the_guests_of_a_crowd_ask_a_busy_server_at_different_times_slowly_and_never_through_a_group() {
    let has_detour = |questions: &[(u64, To)]| questions.iter().any(|(_, to)| matches!(to, To::Group(_)));
    let few = questions_of_learner(Some(false), false, 700 * MS);
    assert!(few[0].0 == 1 && has_detour(&few), "{few:?}");
    assert!(!has_detour(&questions_of_learner(None, false, 700 * MS)));
    let [one, other] = [700, 1_900].map(|ms| questions_of_learner(Some(true), false, ms * MS));
    assert!(one[0].0 + 1_000 < other[0].0 && 4 * one.len() < few.len(), "{one:?} {other:?}");
    assert!(!has_detour(&one) && !has_detour(&other));
}

#[test]
fn a_learner_that_follows_no_log_yet_asks_the_acceptors_at_once() {
    for is_crowded in [None, Some(false), Some(true)] {
        assert_eq!(questions_of_learner(is_crowded, true, 700 * MS)[0].0, 1, "{is_crowded:?}");
    }
}

/// The times at which an acceptor asks a proposer that it hears every 10 ms, in milliseconds. `round_trip`
/// tells how long the answer to a question takes, if it comes. Also returns when the proposer is believed.
fn questions_until_belief(round_trip: impl Fn(u64) -> Option<u64>) -> (Vec<u64>, Option<u64>) {
    let (me, peer) = (setup(Role::Acceptor, 1, 9).me, setup(Role::Proposer, 2, 5).me);
    let mut presence = Presence::new(me, 500 * MS, 7);
    let (mut questions, mut answers) = (Vec::new(), Vec::new());
    let belief = (1..2_000).map(|tick| 10 * tick).find(|&ms| {
        let due = answers.iter().position(|(at, _)| *at <= ms).map(|at| answers.remove(at));
        let hello = due.map_or(Hello { answered: 0.into() }, |(_, answer)| answer);
        let packet = TestPacket::new(peer, Stamp::default(), &hello, &[]);
        let is_believed = presence.hear(ms * MS, address(peer.role, 2), &packet.parse()).is_ok();
        if let Some((_, question)) = presence.question(ms * MS) {
            questions.push(ms);
            answers.extend(round_trip(ms).map(|time| (ms + time, question)));
        }
        is_believed
    });
    (questions, belief)
}

#[test]
fn questions_back_off_while_their_answers_come_late_but_not_while_they_are_lost() {
    for (round_trip, pause) in [(Some(1_400), 1_280), (Some(5_000), 1_280), (None, 160)] {
        let (questions, belief) = questions_until_belief(|_| round_trip);
        let [.., before, last] = questions[..] else { panic!("{questions:?}") };
        assert_eq!((last - before, belief), (pause, None), "{round_trip:?}");
    }
}

#[test]
fn a_peer_that_has_answered_late_is_believed_soon_after_the_queue_is_gone() {
    let (_, belief) = questions_until_belief(|ms| Some(if ms < 10_000 { 1_400 } else { 10 }));
    assert!(belief.is_some_and(|ms| (10_000..11_300).contains(&ms)), "{belief:?}");
}
