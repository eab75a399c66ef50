//! When a process asks for a gap, and for how much of it.

use super::super::CatchUpTimer;
use super::*;
use crate::limits::CATCH_UP_MAX;
use crate::protocol::outbox::GuestState;
use wire::{Layout, ProcessId, Role};

pub(crate) fn outbox() -> Outbox {
    let me = ProcessId { role: Role::Learner, id: 1, incarnation: 9 };
    Outbox::new(Layout { packet: 1472, cluster: 5, trailer: 0 }, me)
}

/// Takes a step that must ask for nothing. Returns when the next one is due.
fn waits(catch_up: &mut CatchUpTimer, now: Nanos, frontier: u64, known: u64, out: &mut Outbox) -> Nanos {
    assert_eq!(catch_up.single_request(now, 0, frontier, known, out), None);
    deadline(catch_up)
}

fn deadline(catch_up: &CatchUpTimer) -> Nanos {
    catch_up.single.waiting.as_ref().expect("it waits").until
}

#[test]
fn a_gap_that_closes_by_itself_is_never_asked_about() {
    let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
    let until = waits(&mut catch_up, 0, 5, 6, &mut out);
    assert!((500 * US..2 * MS).contains(&until));
    assert_eq!(catch_up.single_request(until - 1, 0, 6, 6, &mut out), None);
    assert_eq!(catch_up.single_request(until + 1, 0, 6, 6, &mut out), None);
}

#[test]
fn a_gap_that_stays_is_asked_about_ever_more_slowly() {
    let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
    let mut now = waits(&mut catch_up, 0, 5, 9, &mut out);
    let mut last = 0;
    for _ in 0..5 {
        assert_eq!(catch_up.single_request(now, 0, 5, 9, &mut out), Some(9));
        let next = waits(&mut catch_up, now, 5, 9, &mut out);
        assert!(next - now > last, "each wait is longer");
        (last, now) = (next - now, next);
    }
}

#[test]
fn after_an_answer_with_a_hole_the_wait_doubles_later_unless_the_link_is_narrow() {
    for (is_narrow, prompt_requests) in [(false, LOSSY_SILENCES as usize + 1), (true, 1)] {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        catch_up.single.request_size.narrow_until = if is_narrow { Nanos::MAX } else { 0 };
        let first = waits(&mut catch_up, 0, 5, 9, &mut out);
        assert_eq!(catch_up.single_request(first, 0, 5, 9, &mut out), Some(9));
        (catch_up.single.flows, catch_up.single.highest) = (true, 7);
        waits(&mut catch_up, first + MS, 5, 9, &mut out);
        let pauses = (0..20).map(|_| {
            let now = deadline(&catch_up);
            assert!(catch_up.single_request(now, 0, 5, 9, &mut out).is_some());
            deadline(&catch_up) - now
        });
        assert_eq!(pauses.take_while(|pause| *pause <= ANSWER.end).count(), prompt_requests);
    }
}

#[test]
fn only_a_learner_that_shares_a_link_with_a_crowd_gets_more_time() {
    for (is_crowded, is_loopback) in [(true, false), (true, true), (false, false)] {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        out.publish_guest(GuestState { is_crowded: Some(is_crowded), ..out.guest() });
        out.host_mut().is_loopback = is_loopback;
        waits(&mut catch_up, 0, 0, 1000, &mut out);
        for _ in 0..2 {
            assert!(catch_up.single_request(deadline(&catch_up), 0, 0, 1000, &mut out).is_some());
        }
        assert_eq!(catch_up.grace() > 0, is_crowded && !is_loopback);
        catch_up.single_request(deadline(&catch_up), 0, 1000, 1000, &mut out);
        assert_eq!(catch_up.grace(), 0, "the gap is closed");
    }
}

#[test]
fn an_answer_is_followed_by_the_next_request_at_once() {
    let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
    let now = waits(&mut catch_up, 0, 0, 1000, &mut out);
    assert_eq!(catch_up.single_request(now, 0, 0, 1000, &mut out), Some(16));
    assert_eq!(catch_up.single_request(now + 1, 0, 16, 1000, &mut out), Some(32));
}

#[test]
fn an_answer_that_fills_a_small_window_is_complete() {
    let (mut catch_up, mut out) = (CatchUpTimer { reach: 8, ..CatchUpTimer::new(1) }, outbox());
    let now = waits(&mut catch_up, 0, 0, 1000, &mut out);
    assert_eq!(catch_up.single_request(now, 0, 0, 1000, &mut out), Some(8));
    assert_eq!(catch_up.single_request(now + 1, 0, 8, 1000, &mut out), Some(16));
}

#[test]
fn nothing_is_asked_again_while_repairs_come_and_soon_when_they_end_short() {
    let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
    let mut now = waits(&mut catch_up, 0, 0, 1000, &mut out);
    assert_eq!(catch_up.single_request(now, 0, 0, 1000, &mut out), Some(16));
    for frontier in [1, 2, 2, 2, 3, 3, 3, 3, 3, 3] {
        now += 4 * MS - 1; // a slow turn, and what it reads may be a copy
        catch_up.repaired(frontier - 1);
        waits(&mut catch_up, now, frontier, 1000, &mut out);
    }
    let until = waits(&mut catch_up, now, 3, 1000, &mut out);
    assert!(until - now < 6 * MS);
    assert_eq!(catch_up.single_request(until, 0, 3, 1000, &mut out), Some(19));
    let before = deadline(&catch_up);
    catch_up.repaired(19);
    catch_up.single_request(until + 1, 0, 3, 1000, &mut out);
    assert_eq!(deadline(&catch_up), before, "that was for somebody else");
    let (ask, mut asks) = (until, 0);
    for millisecond in 0..1010 {
        catch_up.repaired(2);
        let step = catch_up.single_request(ask + millisecond * MS, 0, 3, 1000, &mut out);
        asks += u64::from(step.is_some());
    }
    assert_eq!(asks, 1, "copies alone do not keep it quiet for ever");
}

#[test]
fn no_more_is_asked_for_at_once_than_a_receive_buffer_holds() {
    for (space, limit) in [(0, 1), (8 << 10, 1), (32 << 10, 4), (212_992, 28), (64 << 20, CATCH_UP_MAX)] {
        let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
        catch_up.space(space, 1472);
        let now = waits(&mut catch_up, 0, 0, 10_000, &mut out);
        assert_eq!(catch_up.single_request(now, 0, 0, 10_000, &mut out), Some(limit), "{space} bytes");
    }
}

#[test]
fn requests_shrink_to_what_a_slow_link_carries_and_grow_again_on_a_quick_one() {
    let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
    catch_up.space(64 << 20, 1472);
    let mut now = waits(&mut catch_up, 0, 0, 100_000, &mut out);
    let (mut frontier, mut until) = (0, catch_up.single_request(now, 0, 0, 100_000, &mut out).unwrap());
    let sizes = [500, 500, 1, 1, 1, 1].map(|microseconds| {
        while frontier < until {
            catch_up.repaired(frontier);
            (now, frontier) = (now + microseconds * US, frontier + 1);
            if let Some(next) = catch_up.single_request(now, 0, frontier, 100_000, &mut out) {
                until = next;
                break;
            }
        }
        until - frontier
    });
    assert_eq!(sizes, [40, 42, 84, 168, 336, CATCH_UP_MAX]);
}

#[test]
fn over_a_long_path_the_answer_gets_its_time_and_a_timeout_only_probes() {
    let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
    out = out.with_host(|host| host.round_trips.farthest = 30 * MS);
    let now = waits(&mut catch_up, 0, 0, 1000, &mut out);
    assert_eq!(catch_up.single_request(now, 0, 0, 1000, &mut out), Some(16));
    let now = waits(&mut catch_up, now + 60 * MS, 0, 1000, &mut out);
    assert_eq!(catch_up.single_request(now, 0, 0, 1000, &mut out), Some(4));
    catch_up.repaired(3);
    let now = waits(&mut catch_up, now + 30 * MS, 4, 1000, &mut out);
    assert_eq!(catch_up.single_request(now, 0, 4, 1000, &mut out), Some(20), "the first request was lost");
    catch_up.repaired(7);
    let now = waits(&mut catch_up, now + 30 * MS, 8, 1000, &mut out);
    assert_eq!(catch_up.single_request(now, 0, 8, 1000, &mut out), Some(12), "the sender may only pause");
    catch_up.repaired(19);
    let now = waits(&mut catch_up, now + 30 * MS, 15, 1000, &mut out);
    assert_eq!(catch_up.single_request(now, 0, 15, 1000, &mut out), Some(31), "a hole");
}

#[test]
fn answers_that_queue_at_a_busy_link_are_soon_awaited_and_not_asked_for_again() {
    const END: u64 = 3000;
    let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
    catch_up.space(1 << 20, 1472);
    let (mut link, mut frontier, mut sent) = (std::collections::VecDeque::new(), 0, 0);
    for now in (0..20_000).map(|tick| tick * 500 * US) {
        // Other traffic delays each answer, and the link carries one packet in each tick.
        if let Some(&(_, instance)) = link.front().filter(|(at, _)| *at <= now) {
            link.pop_front();
            catch_up.repaired(instance);
            frontier += u64::from(instance == frontier);
        }
        if let Some(until) = catch_up.single_request(now, 0, frontier, END, &mut out) {
            link.extend((frontier..until).map(|instance| (now + 30 * MS, instance)));
            sent += until - frontier;
        }
    }
    assert!(frontier == END && sent < END * 5 / 4, "{sent} packets have brought {frontier} instances");
    assert_eq!(
        catch_up.single.extra_wait.update(20_000 * MS, END),
        0,
        "a quiet link is asked promptly again"
    );
}

#[test]
fn anothers_request_is_waited_out() {
    let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
    let before = waits(&mut catch_up, 0, 5, 9, &mut out);
    catch_up.overheard(before - 1, 5, 9);
    assert!(waits(&mut catch_up, before, 5, 9, &mut out) > before);
}
