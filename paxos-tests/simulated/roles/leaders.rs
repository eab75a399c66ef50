//! Leaders that crash, return and sleep, and proposers that stay sick.

use crate::{run, sweep};

#[test]
fn the_leader_crashes_at_any_moment() {
    sweep(60, |seed| {
        format!(
            "3 acceptors; 2 proposers; 2 learners; client 1 submits 500 values of 300 bytes; \
             after {}us crash proposer 1; expect all delivered within 8s",
            50_000 + seed * 97
        )
    });
}

#[test]
fn the_leader_crashes_and_returns_at_any_moment() {
    sweep(15, |seed| {
        format!(
            "3 acceptors; 2 proposers; 2 learners; client 1 submits 2000 values of 300 bytes at 2000/s; \
             after {}us crash proposer 1; after {}us start proposer 1; expect all delivered within 9s",
            50_000 + seed * 97,
            seed * seed * 1000,
        )
    });
}

#[test]
fn a_leader_that_returns_catches_up_first_and_then_leads_again() {
    run("3 acceptors; 2 proposers; 2 learners; client 1 submits 20000 values of 300 bytes at 2000/s; \
         expect proposer 1 leads within 1s; after 1s crash proposer 1; expect proposer 2 leads within 6s; after 1s start proposer 1; \
         wait 4s; expect proposer 2 leads within 1ms; expect proposer 1 leads within 10s; expect all delivered within 8s");
}

/// While this fault lasts, values are decided again within twice the suspicion time, and the lead does not go back
/// to the sick one every few seconds.
fn bears(fault: &str) {
    run(&format!(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 3000 values at 20/s; wait 1s; {fault}; \
         expect 100 more delivered within 10s; expect ballots still for 10s within 60s; \
         expect 100 more delivered within 10s"
    ));
}

#[test]
fn a_leader_that_hears_nobody_loses_the_lead() {
    bears("proposer 1 hears nothing");
}

#[test]
fn a_leader_that_is_deaf_to_clients_and_to_other_proposers_loses_the_lead() {
    bears("proposer 1 hears no clients; proposer 1 hears no proposers");
}

#[test]
fn a_leader_that_clients_or_learners_do_not_hear_loses_the_lead() {
    bears("clients hear no proposer 1");
    bears("learners hear no proposer 1");
}

#[test]
fn a_proposer_that_hears_no_others_does_not_depose_them_again_and_again() {
    bears("proposer 2 hears no proposers");
    bears("restart proposer 1; proposer 1 hears no proposers");
}

#[test]
fn a_proposer_that_restarts_again_and_again_holds_nobody_back() {
    for how in ["300ms after 55ms", "2s after 60ms", "4s after 3s", "10s after 9s"] {
        bears(&format!("proposer 1 restarts every {how}"));
    }
}

#[test]
fn a_leader_that_sleeps_again_and_again_loses_the_lead() {
    bears("proposer 1 sleeps 3s of every 4s");
    bears("proposer 1 sleeps 7s of every 10s");
}

#[test]
fn a_client_that_hears_nothing_does_not_cost_a_leader_the_lead_again_and_again() {
    bears("client 2 submits 9 values; client 2 hears nothing");
}

#[test]
fn a_leader_that_ends_hands_over_at_once() {
    run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 500 values at 100/s; wait 1s; end proposer 1; \
         expect proposer 2 leads within 5ms; wait 100ms; expect 100 delivered within 1ms",
    );
}

#[test]
fn both_proposers_start_anew_and_the_acceptors_know_the_log() {
    sweep(20, |seed| {
        format!(
            "3 acceptors; 2 proposers; 2 learners; client 1 submits 1000 values of 700 bytes at 5000/s; after {}ms crash proposers; \
             after 100ms start proposer 1; start proposer 2; expect all delivered within 9s",
            50 + seed * 7
        )
    });
}

#[test]
fn the_only_proposer_crashes_again_and_again() {
    sweep(5, |_| {
        format!(
            "3 acceptors; 1 proposer; 2 learners; client 1 submits 1000 values of 700 bytes at 1000/s; {} \
             expect all delivered within 9s",
            "after 80ms restart proposer 1; ".repeat(20)
        )
    });
}

#[test]
fn two_proposers_that_cannot_hear_each_other_harm_nobody_and_one_leads_when_they_can() {
    sweep(10, |_| {
        "3 acceptors; 2 proposers; 2 learners; proposer 1 hears no proposer 2; proposer 2 hears no proposer 1; \
         client 1 submits 500 values at 100/s; wait 3s; heal; expect all delivered within 9s"
            .into()
    });
}

#[test]
fn two_proposers_that_never_hear_each_other_decide_all_the_same() {
    sweep(5, |_| {
        "3 acceptors; 2 proposers; 2 learners; proposer 1 hears no proposer 2; proposer 2 hears no proposer 1; \
         client 1 submits 500 values at 100/s; expect all delivered within 60s"
            .into()
    });
}

#[test]
fn a_leader_that_is_not_heard_by_the_other_proposer_alone() {
    run(
        "3 acceptors; 2 proposers; 2 learners; proposer 2 hears no proposer 1; client 1 submits 500 values at 100/s; \
         expect all delivered within 60s",
    );
    run(
        "3 acceptors; 2 proposers; 2 learners; proposer 1 hears no proposer 2; client 1 submits 500 values at 100/s; \
         expect all delivered within 60s",
    );
}

#[test]
fn a_lowest_id_that_hears_no_votes_does_not_stall_the_group() {
    run("3 acceptors; 2 proposers; 2 learners; proposer 1 hears no 2b; client 1 submits 100 values; \
         expect all delivered within 20s");
    run("3 acceptors; 2 proposers; 2 learners; proposer 1 hears no acceptors; client 1 submits 100 values; \
         expect all delivered within 20s");
    run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 1000 values at 100/s; after 300ms proposer 1 hears no 2b; \
         expect all delivered within 40s",
    );
}

#[test]
fn a_learner_gets_from_the_leader_what_acceptors_that_do_not_hear_it_cannot_be_asked_for() {
    run(
        "3 acceptors; 1 proposer; 1 learner; client 1 submits 2000 values of 1000 bytes at 1000/s; wait 4s; \
         acceptors hear no proposer 1; restart learner 1; expect all delivered within 30s",
    );
}

#[test]
fn a_lowest_id_that_no_acceptor_hears_does_not_stall_the_group() {
    run("3 acceptors; 2 proposers; 2 learners; acceptors hear no proposer 1; client 1 submits 100 values; \
         expect all delivered within 20s");
    run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 1000 values at 100/s; after 300ms acceptors hear no proposer 1; \
         expect all delivered within 40s",
    );
}

#[test]
fn a_lowest_id_that_nobody_hears_does_not_stall_the_group() {
    run("3 acceptors; 2 proposers; 2 learners; nobody hears proposer 1; client 1 submits 100 values; \
         expect all delivered within 20s");
}

#[test]
fn a_lowest_id_that_hears_no_clients_does_not_stall_the_group() {
    run("3 acceptors; 2 proposers; 2 learners; proposer 1 hears no clients; client 1 submits 100 values; \
         expect all delivered within 20s");
}

/// While it follows it has no sign that it is deaf. If it took the lead back soon, clients would wait
/// again and again.
#[test]
fn a_leader_that_heard_no_clients_leaves_the_lead_to_others_for_long() {
    run(
        "suspicion after 400ms; 3 acceptors; 2 proposers; 1 learner; client 1 submits 1000 values at 50/s; wait 2s; \
         proposer 1 hears no clients; expect ballots still for 3s within 6s; expect all delivered within 30s",
    );
}

/// Each failure makes a proposer leave the lead to others for longer, but not to one that fails, too.
#[test]
fn a_proposer_that_has_failed_often_leads_when_the_other_one_fails() {
    run(
        "suspicion after 400ms; 3 acceptors; 2 proposers; 1 learner; acceptors hear no 1a; client 1 submits 1 value; \
         wait 60s; calm; wait 1s; proposer 1 hears no clients; client 2 submits 200 values at 20/s; \
         expect 20 more delivered within 6s",
    );
}

/// Neither proposer gets anything decided, so they must not take turns in haste: every promise takes space
/// on the full disks, too.
#[test]
fn acceptors_with_full_disks_outlive_several_changes_of_the_leader() {
    run("suspicion after 400ms; segments of 256 KiB; 3 durable acceptors; 2 proposers; 1 learner; wait 2s; \
         client 1 submits 1000 values of 1000 bytes at 1000/s; wait 400ms; disk of acceptors is full; wait 1s; \
         pause proposer 1 for 1s; wait 2s; pause proposer 2 for 1s; wait 2s; pause proposer 1 for 1s; wait 2s; \
         pause proposer 2 for 1s; wait 2s; disk of acceptors has space; expect all delivered within 20s");
}

/// Proposer 2 knows nothing, and the leader does not hear that it asks. It must learn the log from the
/// acceptors before the leader, which does not hear proposer 2 campaign either, takes the lead back.
#[test]
fn a_proposer_that_a_deaf_leader_taught_nothing_takes_the_lead() {
    sweep(30, |seed| {
        format!(
            "suspicion after 400ms; 3 acceptors; 2 proposers; 1 learner; client 1 submits 200 values of 1000 bytes; \
             expect all delivered within 5s; proposer 1 hears no clients; proposer 1 hears no proposers; \
             restart proposer 2; wait {}ms; client 2 submits 200 values at 20/s; expect 20 more delivered within 5s",
            seed * 100
        )
    });
}

/// What it submits again is decided, so the other proposer need not wait for that; but the client does.
#[test]
fn a_client_that_missed_its_ack_is_told_though_the_leader_hears_no_clients() {
    run("3 acceptors; 2 proposers; 1 learner; client 1 submits 1 value; client 1 hears nothing; wait 1s; \
         proposer 1 hears no clients; client 1 hears again; expect all delivered within 20s");
}

#[test]
fn processes_whose_addresses_change_go_on_where_they_were() {
    sweep(20, |seed| {
        format!(
            "packets are sealed; 3 acceptors; 2 proposers; 2 learners; client 1 submits 2000 values at 2000/s; after {seed}ms move acceptor 1; \
             after {}ms move proposer 1; after 300ms move learner 1; after 400ms move client 1; after 500ms move acceptors; \
             after 600ms crash acceptor 3; after 700ms move proposers; expect all delivered within 5s; \
             expect proposer 1 leads within 1s",
            100 + 3 * seed
        )
    });
}

#[test]
fn a_leader_that_sleeps_wakes_up_after_the_next_one_leads() {
    sweep(20, |seed| {
        format!(
            "3 acceptors; 2 proposers; 2 learners; client 1 submits 2000 values of 300 bytes at 500/s; \
             after {}ms pause proposer 1 for {}ms; expect all delivered within 20s",
            60 + seed * 3,
            4000 + seed * 300
        )
    });
}

#[test]
fn everybody_sleeps_and_wakes() {
    run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 1000 values at 1000/s; wait 300ms; pause acceptors for 30s; \
         pause proposers for 30s; pause learners for 30s; pause client 1 for 30s; wait 30s; expect all delivered within 3s",
    );
}

#[test]
fn proposers_on_an_overloaded_host_catch_up_without_a_duel() {
    sweep(3, |seed| {
        let turn = 100 * (1 + (seed - 1) % 3);
        format!(
            "suspicion after 4000ms; 3 acceptors; 2 proposers; client 1 submits 600 values of 1400 bytes; \
             expect clients done within 5s; crash proposers; begin counting; start proposer 1; start proposer 2; \
             turns of proposers take {turn}ms; turns of acceptors take 100ms; client 2 submits 1 value; \
             expect clients done within 30s; expect at most 3 campaigns"
        )
    });
}

#[test]
fn a_candidate_that_reads_the_log_stops_asking_an_acceptor_that_has_died() {
    run(
        "suspicion after 400ms; proposers have 3 KiB; acceptors hold 0 KiB; 3 durable acceptors; 1 proposer; \
         client 1 submits 600 values of 1400 bytes; expect clients done within 20s; restart proposer 1; \
         wait for fetch at most 2s; crash acceptor 2; client 2 submits 1 value; expect clients done within 1s",
    );
}

#[test]
fn an_idle_leader_does_not_blame_its_firewall_for_a_client_that_was_served_late() {
    for wait in [1200, 1400] {
        run(&format!(
            "suspicion after 400ms; 3 acceptors; 2 proposers; 1 learner; pass 2s; begin counting; clients hear no ack; \
             client 1 submits 5 values; pass {wait}ms; heal; expect all delivered within 1s; pass 3s; \
             expect at most 0 campaigns"
        ));
    }
}
