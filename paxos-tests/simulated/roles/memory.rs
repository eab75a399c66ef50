//! Acceptors without memory, and clocks that were set back.

use crate::{run, run_seed, sweep};
use wire::Kind;

#[test]
fn an_acceptor_that_lost_its_memory_comes_back_and_the_others_may_go() {
    sweep(20, |seed| {
        format!(
            "3 acceptors; 2 proposers; 2 learners; client 1 submits 3000 values of 100 bytes at 3000/s; after {}ms restart acceptor 2; \
             expect all delivered within 5s; wait 5s; crash acceptor 1; client 2 submits 100 values; \
             expect all delivered within 20s; start learner 3; expect all delivered within 5s",
            100 + seed * 7
        )
    });
}

#[test]
fn the_ballot_that_a_rejoining_acceptor_causes_delays_no_burst() {
    sweep(12, |seed| {
        format!(
            "suspicion after 1s; 3 acceptors; 2 proposers; 2 learners; client 1 submits 10 values; pass 1500ms; \
             crash acceptor 2; pass 400ms; client 2 submits 2000 values; pass {}us; restart acceptor 2; \
             expect all delivered within 150ms; expect acceptors whole within 1s",
            seed % 12 * 1000
        )
    });
}

/// The leader's next 1a overtakes the request for a fence on its way to acceptor 2.
#[test]
fn an_acceptor_rejoins_over_a_slow_link_to_a_helper() {
    let losses = [
        ("3 acceptors", "restart acceptor 3"),
        ("nodes 1 2 3; 3 durable acceptors", "restart acceptor 3 with an empty disk"),
        ("there is no multicast; nodes 1 2 3; 3 durable acceptors", "restart acceptor 3 with an empty disk"),
        ("5 acceptors", "crash acceptor 5; restart acceptor 3"),
    ];
    for (cluster, loss) in losses {
        for delay in [3, 20, 150] {
            let slow_link = format!("release; hold join from acceptor 3 to acceptor 2; pass {delay}ms; ");
            run(&format!(
                "{cluster}; 3 proposers; 1 learner; client 8 submits 5 values; expect all delivered within 5s; \
                 pass 10s; begin counting; client 9 submits 200 values at 100/s; {loss}; {} \
                 expect acceptors whole within 1ms; expect all delivered within 1ms; expect at most 10 campaigns",
                slow_link.repeat(4000 / delay)
            ));
        }
    }
}

#[test]
fn acceptors_that_lose_their_memory_one_after_the_other_under_load_lose_no_value() {
    sweep(4, |seed| {
        let (pause, whole) = (1000 + seed * 13, "expect acceptors whole within 20s");
        format!(
            "3 acceptors; 2 proposers; 2 learners; lose {}%; client 1 submits 8000 values of 100 bytes at 1000/s; wait {pause}ms; \
             {whole}; restart acceptor 1; {whole}; restart acceptor 2; wait {pause}ms; restart proposer 1; \
             {whole}; restart acceptor 3; {whole}; restart acceptor 1; expect all delivered within 20s; \
             start learner 3; expect all delivered within 5s",
            seed % 4 * 5
        )
    });
}

#[test]
fn an_acceptor_that_loses_its_memory_while_nobody_leads_comes_back() {
    run(
        "3 acceptors; 1 learner; wait 1s; restart acceptor 2; wait 2s; 1 proposers; client 1 submits 10 values; \
         expect all delivered within 2s",
    );
}

#[test]
fn of_five_acceptors_two_lose_their_memory_at_once() {
    sweep(5, |seed| {
        format!(
            "5 acceptors; 2 proposers; 2 learners; client 1 submits 3000 values of 100 bytes at 1500/s; wait {}ms; restart acceptor 2; \
             restart acceptor 4; expect all delivered within 5s; wait 5s; crash acceptor 1; crash acceptor 3; \
             client 2 submits 100 values; expect all delivered within 20s",
            500 + seed * 31
        )
    });
}

/// Two of three found a log that the third does not hear of; it founds one of its own. A member of the first
/// that has accepted nothing yet must not take the third for a reason to begin anew: its log may live.
#[test]
fn a_log_that_a_majority_founded_outlives_one_that_a_single_acceptor_founded() {
    sweep(10, |_| {
        "acceptor 2 hears no acceptor 1; acceptor 3 hears no acceptor 1; 3 acceptors; wait 1s; heal; acceptor 1 hears no acceptors; \
         acceptor 2 hears no 2a; 1 proposer; 1 learner; client 1 submits 10 values; wait 5s; heal; expect all delivered within 30s; \
         expect acceptors whole within 30s"
            .into()
    });
}

/// A second process of its id, and one that lost its memory and hears no help, found a log together: who followed
/// the former one ends, and the majority that remembers it serves whoever comes.
#[test]
fn an_acceptor_that_remembers_is_not_talked_out_of_it_by_the_members_of_another_log() {
    sweep(5, |_| {
        "3 acceptors; 1 proposer; 1 learner; client 1 submits 10 values; expect all delivered within 2s; expect acceptors whole within 5s; \
         acceptor 1 hears no helped; acceptor 2 hears no acceptor 2; acceptor 3 hears no acceptor 2; restart acceptor 1; \
         start another acceptor 2; wait 200ms; acceptor 2 hears again; wait 5s; expect acceptor 2 ended; heal; start proposer 2; start learner 2; \
         client 2 submits 10 values; expect all delivered within 20s"
            .into()
    });
}

#[test]
fn a_cluster_that_starts_while_most_packets_are_lost_comes_to_one_log() {
    sweep(80, |seed| {
        format!(
            "lose {}%; {} acceptors; 2 proposers; 1 learner; client 1 submits 10 values; wait 10s; lose 10%; \
             expect all delivered within 60s; expect acceptors whole within 60s",
            [50, 70][seed as usize % 2],
            [3, 5, 5, 5][seed as usize % 4],
        )
    });
}

#[test]
fn an_acceptor_whose_clock_was_set_back_comes_back() {
    sweep(5, |_| {
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 100 values; expect all delivered within 2s; clocks are set back; \
         restart acceptor 2; expect acceptors whole within 5s; restart acceptor 3; expect acceptors whole within 5s; \
         restart acceptor 2; expect acceptors whole within 5s; crash acceptor 1; client 2 submits 100 values; \
         expect all delivered within 20s"
            .into()
    });
}

/// The former starts of all that are asked whom to follow were ahead, by their clocks.
#[test]
fn a_new_log_is_followed_though_the_acceptors_clocks_were_set_back() {
    sweep(5, |seed| {
        format!(
            "{0} acceptors; 2 proposers; 1 learner; client 1 submits 10 values; expect all delivered within 5s; clocks are \
             set back; {1}; wait 20s; start learner 2; client 2 submits 10 values; expect all \
             delivered within 20s",
            [1, 3][seed as usize % 2],
            [
                "restart acceptor 1",
                "crash acceptor 1; crash acceptor 2; restart acceptor 3; start acceptor 1; start acceptor 2"
            ][seed as usize % 2],
        )
    });
}

#[test]
fn a_proposer_whose_clock_was_set_back_leads_again() {
    sweep(5, |_| {
        "3 acceptors; 1 proposer; 2 learners; client 1 submits 100 values; expect all delivered within 2s; clocks are set \
         back; restart proposer 1; restart learner 2; client 2 submits 100 values; expect all delivered within 20s"
            .into()
    });
}

/// Its first start, years ahead, is the latest by its clock. Old packets of all starts come late.
#[test]
fn a_client_whose_clock_was_set_back_goes_on_and_every_value_comes_out_once() {
    sweep(20, |seed| {
        let trouble = ["calm", "lose 30%; duplicate 20%; reorder 20%", "replay 5%", "delay 3ms; lose 10%"];
        format!(
            "3 acceptors; 2 proposers; 2 learners; {}; client 1 submits 30 values; expect all delivered within 60s; \
             clocks are set back; client 1 submits 30 values; expect all delivered within 60s; client 1 submits \
             3000 values; wait {}us; crash client 1; client 1 submits 30 values; wait 300us; crash client 1; \
             client 1 submits 30 values; expect all delivered within 60s",
            trouble[seed as usize % 4],
            seed * 700,
        )
    });
}

/// The second one is the earlier one by its clock. One of them ends, and no value comes out twice.
#[test]
fn of_two_clients_with_one_id_and_clocks_that_differ_one_goes_on() {
    sweep(20, |seed| {
        let trouble = ["calm", "lose 20%; duplicate 20%; reorder 20%; replay 2%"][seed as usize % 2];
        format!(
            "3 acceptors; 2 proposers; 2 learners; {trouble}; client 1 submits 100 values at 500/s; after {}ms \
             clocks are set back; start another client 1; wait 2s; crash client 1; client 1 submits 30 values; heal; \
             client 2 submits 10 values; expect all delivered within 60s",
            seed * 9,
        )
    });
}

/// It accepted its first value in the turn in which it died, and somebody heard so.
#[test]
fn a_lost_disk_is_beyond_what_is_claimed_though_the_acceptor_died_in_the_turn_of_its_first_vote() {
    let world = run_seed(
        1_037_185,
        "1 durable acceptor; expect acceptors whole within 5s; delay 40000us; 1 proposer; client 1 submits 25 odd values at 250/s; wait 200ms; \
         crash acceptor 1 while sending; wait 66945us; restart acceptor 1 with an empty disk; wait 1s",
    );
    assert!(world.is_beyond_claims());
}

/// Its earlier start was heard, but joined nothing.
#[test]
fn acceptors_found_a_log_with_one_whose_clock_was_set_back() {
    run("3 acceptors without 1; wait 200ms; crash acceptor 3; \
         clocks are set back; start acceptor 3; expect acceptors whole within 5s; \
         1 proposer; 1 learner; client 1 submits 10 values; expect all delivered within 5s");
}

/// Acceptor 5 begins a life that only acceptor 1 notes down; the proposer hears of it, and acceptor 1 forgets.
/// Then acceptor 5 begins an earlier one, by a clock that was set back.
#[test]
fn an_acceptor_hears_from_a_proposer_that_its_life_is_over_when_nobody_else_knows() {
    run("5 acceptors; 1 proposer; 1 learner; client 1 submits 10 values; expect all delivered within 2s; \
         expect acceptors whole within 5s; wait 1s; within what is claimed; crash acceptor 5; acceptor 2 \
         hears no acceptor 5; acceptor 3 hears no acceptor 5; acceptor 4 hears no acceptor 5; acceptor 2 \
         hears no acceptor 1; acceptor 3 hears no acceptor 1; acceptor 4 hears no acceptor 1; start \
         acceptor 5; wait 200ms; client 3 submits 1 values; wait 1s; crash acceptor 5; restart acceptor \
         1; heal; expect all delivered within 20s; wait 5s; clocks are set back; start acceptor 5; \
         expect acceptors whole within 20s; wait 3s; crash acceptor 2; crash acceptor 3; client 2 \
         submits 10 values; expect all delivered within 60s");
}

/// One packet a datagram and a disk that takes its time: an answer lies in the receive buffer for many turns. Asked
/// for again in the meantime, it would come again and again, until the buffer holds nothing but copies.
#[test]
fn an_acceptor_that_reads_slowly_is_sent_what_it_missed_once() {
    let world =
        run("3 durable acceptors; packets come alone; 1 proposer; 1 learner; acceptors have 8192 KiB; \
         expect acceptors whole within 5s; crash acceptor 3; client 1 submits 12000 values of 1300 bytes; \
         expect all delivered within 60s; restart acceptor 3; disk of acceptor 3 takes 1ms; wait 5s");
    let (missed, sent) = (world.frontier(), world.sent(Kind::Repair));
    assert!(missed > 11_000 && sent < missed + 100, "{sent} repairs of {missed} instances");
}

/// All that a blind acceptor may have forgotten is decided, and the one acceptor that sees holds it.
#[test]
fn a_new_leader_learns_from_the_one_acceptor_that_sees_what_the_blind_one_must_know() {
    run(
        "3 acceptors; 1 proposer; 1 learner; client 1 submits 100 values; expect all delivered within 2s; wait 5s; \
         acceptor 3 hears no value; restart acceptor 3; wait 2s; crash proposer 1; crash acceptor 1; wait 1s; heal; \
         start proposer 1; client 2 submits 10 values; expect all delivered within 30s",
    );
}

/// Only acceptor 2 accepted the last instance, and the leader has never heard of it. Nobody submits
/// anything, so the leader must have no-ops decided there before acceptor 3 counts in phase 1 again.
#[test]
fn a_blind_acceptor_sees_again_though_no_client_submits() {
    run(
        "5 durable acceptors; 2 proposers; 1 learner; client 1 submits 10 values; expect all delivered within 5s; \
         acceptor 1 hears no 2a; acceptor 3 hears no 2a; acceptor 4 hears no 2a; acceptor 5 hears no 2a; \
         acceptors hear no value; client 2 submits 3 values; wait 100ms; crash client 2; acceptor 2 is cut off; \
         crash proposer 1; wait 8s; heal; acceptor 2 hears no 1a; acceptor 3 hears no acceptor 5; \
         restart acceptor 3 with an empty disk; expect acceptors whole within 10s",
    );
}

/// Nothing can bring back what they forgot, and the one that remembers is no majority.
#[test]
fn a_majority_without_disks_that_restarts_at_once_begins_a_new_log() {
    let world = run(
        "3 acceptors; 1 proposer; 1 learner; client 1 submits 100 values; expect all delivered within 2s; \
         restart acceptor 1; restart acceptor 2; start learner 2; client 2 submits 10 values; \
         expect 110 delivered within 20s; expect learner 1 ended; expect acceptors whole within 5s",
    );
    assert!(world.is_beyond_claims());
}

/// The disks of all of them, of most, or of one, are not mounted for a while.
#[test]
fn acceptors_with_disks_found_a_log_only_when_all_are_heard_and_then_one_may_go() {
    run(
        "3 durable acceptors; nobody hears acceptor 2; 2 proposers; 2 learners; client 1 submits 100 values; \
         wait 20s; expect nothing delivered; heal; expect all delivered within 20s; \
         nobody hears acceptor 2; client 2 submits 100 values; expect 200 delivered within 1s",
    );
}

#[test]
fn acceptors_that_ran_without_their_disks_go_on_with_them() {
    for away in [&[1, 2, 3][..], &[2, 3], &[2]] {
        let each = |what: &str, how: &str| -> String {
            away.iter().map(|id| format!("{what} acceptor {id}{how}; ")).collect()
        };
        run(&format!(
            "within what is claimed; 3 durable acceptors; 2 proposers; 1 learner; client 1 submits 100 values; \
             expect all delivered within 5s; {}{}wait 3s; {}client 1 submits 100 values; expect all delivered within 20s; \
             expect acceptors whole within 5s",
            each("crash", ""),
            each("revive", " without its disk"),
            each("restart", " with its former disk"),
        ));
    }
}

/// Acceptor 2 started without its disk for a moment, and only acceptor 1 has noted that down when it dies. Acceptor 3
/// never helped, which proves that nothing was decided without the disk.
#[test]
fn one_that_never_helped_a_start_without_the_disk_is_witness_enough() {
    run(
        "3 durable acceptors; 2 proposers; 1 learner; client 1 submits 100 values; expect all delivered within 5s; \
         crash acceptor 2; hold helped from acceptor 3 to acceptor 2; revive acceptor 2 without its disk; wait 300ms; \
         crash acceptor 2; crash acceptor 1; release; restart acceptor 2 with its former disk; \
         client 1 submits 100 values; expect all delivered within 20s",
    );
}

/// Two acceptors start once without their disks, one after the other. One of the others notes each of these starts
/// down. So when the disks are back, each of the two needs the word of the other.
#[test]
fn acceptors_in_doubt_vouch_for_each_other() {
    let starts_once_without = |id: u16, deaf: u16| {
        format!(
            "restart acceptor {id} without its disk; wait for helped at most 1s; acceptor {deaf} hears no join; \
             wait 100ms; restart acceptor {id} with its former disk; heal; "
        )
    };
    run(&format!(
        "within what is claimed; 3 durable acceptors; 2 proposers; 1 learner; client 1 submits 100 values; \
         expect all delivered within 5s; {}{}client 1 submits 100 values; expect all delivered within 20s; \
         expect acceptors whole within 5s",
        starts_once_without(2, 3),
        starts_once_without(3, 2),
    ));
}

#[test]
fn an_acceptor_whose_life_is_over_is_not_whole_before_it_hears_that() {
    // Without a key the others ignore its new address for the suspicion time, so they tell it late.
    run("within what is claimed; 3 durable acceptors; 1 proposer; 1 learner; client 1 submits 9 values; \
         expect all delivered within 5s; restart acceptor 2 without its disk; wait 1s; \
         expect acceptors whole within 5s; acceptor 2 hears no acceptors; restart acceptor 2 with its former disk; \
         acceptor 2 hears no over; pass 1s; after 1s acceptor 2 hears again; expect acceptors whole within 60s; \
         acceptor 1 is cut off; client 2 submits 9 values; expect all delivered within 20s");
}

/// Acceptor 3 writes without a pause for all of its second life, which still ends the first.
#[test]
fn a_former_disk_returns_after_a_life_that_was_always_writing() {
    run("within what is claimed; 3 durable acceptors; 1 proposer; 1 learner; client 1 submits 9 values; \
         expect all delivered within 5s; disk of acceptor 3 takes 20ms; client 2 submits 900 values at 1000/s; \
         restart acceptor 3 without its disk; pass 500ms; acceptor 3 hears nothing; \
         restart acceptor 3 with its former disk; pass 1s; heal; expect all delivered within 20s; \
         expect acceptors whole within 20s");
}

/// Acceptor 2 hears of the new log late, and writes without a pause until acceptor 1 has voted.
#[test]
fn a_founder_that_is_busy_writing_does_not_count_as_lost() {
    run_seed(
        179_875_582_300_949,
        "waits end after 1500 events; within what is claimed; there is no multicast; nodes 1 2 3; suspicion after \
         400ms; packets are sealed; clocks drift 5%; 3 durable acceptors; 3 replicas; wait for found at most 1s; \
         acceptor 1 is cut off; wait 6s; restart acceptor 3; wait 700ms; heal; expect acceptors whole within 60s",
    );
}
