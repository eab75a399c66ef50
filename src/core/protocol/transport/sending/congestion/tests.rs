//! The controller alone at one link, where a second flow is easy to add. The scenarios have whole clusters.

use super::*;
use crate::limits::{FIRST_WINDOW, US};
use crate::protocol::random::Random;
use crate::protocol::tests::{LAYOUT, setup};

const PACKET: usize = 1_500;

#[derive(Clone, Copy, Debug)]
struct Link {
    mbit_per_s: u64,
    queue_packets: u64,
    round_trip: Nanos,
    loss_percent: u64,
}

/// Shares of the link's capacity in percent, after the first two seconds.
#[derive(Debug, Default)]
struct Outcome {
    offered: u64,
    carried: [u64; 2],
    longest_wait: Nanos,
}

/// Sends as fast as the controller allows, perhaps beside a flow that behaves like TCP Reno.
fn run(link: Link, has_rival: bool) -> Outcome {
    const END: Nanos = 22 * SECOND;
    let mut out = Outbox::new(LAYOUT, setup(wire::Role::Client, 1, 9).me);
    let slot = PACKET as u64 * 8_000 / link.mbit_per_s;
    let (mut controller, mut random) = (Controller::new(PACKET, FIRST_WINDOW, 2_048), Random::new(1));
    let mut answers = VecDeque::<(Nanos, bool, u64, Nanos, bool)>::new();
    let (mut outcome, mut free_at) = (Outcome::default(), 0);
    let (mut sequence, mut rival_flight, mut rival_window, mut halved_at) = (0, 0.0, 10.0_f64, 0);
    for now in (1..END / (50 * US)).map(|tick| tick * 50 * US) {
        while let Some(&(_, is_rival, number, sent_at, is_lost)) =
            answers.front().filter(|(at, ..)| *at <= now)
        {
            answers.pop_front();
            rival_flight -= f64::from(u8::from(is_rival));
            match (is_rival, is_lost) {
                (true, true) if sent_at > halved_at => {
                    (rival_window, halved_at) = (rival_window.max(4.0) / 2.0, now)
                }
                (true, true) => {}
                (true, false) => rival_window += if halved_at == 0 { 1.0 } else { 1.0 / rival_window },
                (false, _) => {
                    controller.confirm(now, number + 1, false);
                    controller.count_arrivals(now, sent_at, u64::from(!is_lost), u64::from(is_lost));
                }
            }
        }
        let is_rival = has_rival && random.between(0, 2) == 0;
        if is_rival && rival_flight < rival_window {
            rival_flight += 1.0;
        } else if !is_rival && controller.is_clear(now, 0, &mut out) {
            sequence += 1;
            controller.sent(now, sequence, PACKET, false);
        } else {
            continue;
        }
        free_at = now.max(free_at);
        let fits = free_at - now < link.queue_packets * slot;
        free_at += u64::from(fits) * slot;
        let is_lost = !fits || random.between(0, 100) < link.loss_percent;
        answers.push_back((free_at + link.round_trip, is_rival, sequence, now, is_lost));
        if now >= 2 * SECOND {
            outcome.offered += 1;
            outcome.carried[usize::from(is_rival)] += u64::from(fits);
            outcome.longest_wait = outcome.longest_wait.max(free_at - now);
        }
    }
    let percent = |packets| packets * slot * 100 / (END - 2 * SECOND);
    Outcome { offered: percent(outcome.offered), carried: outcome.carried.map(percent), ..outcome }
}

fn links() -> impl Iterator<Item = Link> {
    (0..8).map(|case| Link {
        mbit_per_s: [20, 100][case % 2],
        queue_packets: [43, 1_000][case / 2 % 2],
        round_trip: [MS / 2, 30 * MS][case / 4],
        loss_percent: 0,
    })
}

#[test]
fn a_link_is_filled_but_neither_flooded_nor_delayed() {
    for link in links() {
        let outcome = run(link, false);
        assert!(outcome.offered <= 103 && outcome.carried[0] >= 90, "{link:?}: {outcome:?}");
        assert!(outcome.longest_wait < 80 * MS, "{link:?}: {outcome:?}");
    }
}

#[test]
fn a_link_is_shared_with_a_flow_that_only_heeds_losses() {
    for link in links() {
        let outcome = run(link, true);
        assert!(outcome.carried.iter().all(|share| *share >= 20), "{link:?}: {outcome:?}");
    }
}

#[test]
fn random_loss_does_not_empty_the_link() {
    for link in links().map(|link| Link { loss_percent: 50, ..link }) {
        let outcome = run(link, false);
        assert!(outcome.offered <= 103 && outcome.carried[0] >= 80, "{link:?}: {outcome:?}");
    }
}

#[test]
fn light_loss_that_recurs_is_random_and_rare_or_heavy_loss_is_not() {
    let judge = |apart: Nanos, lost: u64| {
        let mut losses = Losses::default();
        losses.is_random(SECOND, SECOND - 50 * MS, 50 * MS);
        losses.count(200 - lost, lost);
        losses.is_random(SECOND + apart + 50 * MS, SECOND + apart, 50 * MS)
    };
    assert_eq!([judge(60 * MS, 4), judge(SECOND, 4), judge(60 * MS, 40)], [true, false, false]);
}

#[test]
fn a_longer_route_is_believed_after_ten_seconds_or_when_the_receivers_change() {
    for (is_doubted, believed_at) in [(false, 10 * SECOND + MS), (true, 100 * MS)] {
        let mut controller = Controller::new(PACKET, FIRST_WINDOW, 0);
        controller.measure(MS, 0, 1_000, 1_000);
        controller.measure(50 * MS, 10 * MS, 1_000, 1_000);
        assert_eq!(controller.distance(), MS);
        if is_doubted {
            controller.doubt_distance();
        }
        controller.measure(believed_at, believed_at - 40 * MS, 1_000, 1_000);
        assert_eq!(controller.distance(), 40 * MS);
    }
}

/// Offers a packet every 100 µs for ten seconds, as far as the pace allows, and repeats each that does not
/// arrive. Returns how many have left and how many have arrived after the first two seconds.
fn offer(mut arrives: impl FnMut(Nanos) -> bool) -> (u64, u64) {
    let (mut policer, mut now, mut is_lost) = (Policer::new(PACKET as u64), 0, false);
    let (mut sent, mut arrived) = (0, 0);
    while now < 10 * SECOND {
        if policer.is_period_over(now, MS) {
            policer.end_period(now, u64::from(is_lost) * PACKET as u64);
        }
        policer.count_sent(PACKET as u64, is_lost);
        is_lost = !arrives(now);
        if now >= 2 * SECOND {
            (sent, arrived) = (sent + 1, arrived + u64::from(!is_lost));
        }
        now += policer.time_for(PACKET as u64).max(100 * US);
    }
    (sent, arrived)
}

/// Lets one packet pass in each `slot`, and bursts of 40, until it `ends`.
fn policer(slot: Nanos, ends: Nanos) -> impl FnMut(Nanos) -> bool {
    let mut bucket = TokenBucket::default();
    move |now| now >= ends || bucket.try_spend(now, slot, 40 * slot)
}

#[test]
fn a_policer_is_filled_and_not_flooded_however_much_it_drops_at_first() {
    for slot in [150 * US, 300 * US, MS, 5 * MS] {
        let (sent, arrived) = offer(policer(slot, Nanos::MAX));
        assert!(100 * sent <= 115 * arrived && arrived * slot >= 7 * SECOND, "{slot}: {arrived} of {sent}");
    }
}

#[test]
fn light_random_loss_behind_a_policer_does_not_wear_the_pace_down() {
    let (mut passes, mut random) = (policer(MS, Nanos::MAX), Random::new(1));
    let (_, arrived) = offer(|now| passes(now) && random.between(0, 100) >= 10);
    assert!(arrived >= 4_000, "{arrived} of 7,200");
}

#[test]
fn the_pace_soon_leaves_a_policer_behind_that_has_gone() {
    let (_, arrived) = offer(policer(2 * MS, 2 * SECOND));
    assert!(arrived >= 55_000, "{arrived} of 80,000");
}

#[test]
fn random_loss_costs_little_more_than_one_period_at_a_lower_pace() {
    for percent in [10, 30, 50] {
        let mut random = Random::new(percent);
        let (sent, _) = offer(|_| random.between(0, 100) >= percent);
        assert!(sent >= 79_000, "{percent} %: {sent} of 80,000");
    }
}

#[test]
fn neither_slow_lone_calls_nor_one_pause_lower_the_limit() {
    let mut controller = Controller::new(PACKET, FIRST_WINDOW, 0);
    controller.measure(MS, 0, 100_000, 100_000);
    let before = (controller.limit(), controller.rate());
    for call in 1..100 {
        controller.measure((call + 1) * SECOND, call * SECOND, 200, 200);
    }
    controller.lost(100 * SECOND, 99 * SECOND);
    controller.measure(100 * SECOND + MS, 100 * SECOND, 100_000, 100_000);
    assert!(controller.rate() >= before.1);
    for answer in 0..20 {
        controller.measure(101 * SECOND + answer, 100 * SECOND, 100_000, 5_000);
    }
    assert_eq!(controller.limit(), before.0);
}

#[test]
fn a_full_window_opens_for_a_run_of_packets_and_not_for_each() {
    let mut out = Outbox::new(LAYOUT, setup(wire::Role::Client, 1, 9).me);
    let mut controller = Controller::new(PACKET, 40 * PACKET, 64);
    (0..40).for_each(|sequence| controller.sent(0, sequence, PACKET, false));
    let opens_at = (1..40).find(|until| {
        controller.confirm(10 * MS, *until, false);
        controller.is_clear(10 * MS, 0, &mut out)
    });
    assert_eq!(opens_at, Some(11));
}
