//! A seat belongs to one host, and changes of members keep the failure tolerance (invariants 24, 25 and 30).

use super::members::{NETWORKS, QUICK, THREE, add};
use super::{run, sweep, sweep_and};

const SERVES: &str = "client 39 submits 5 values; expect clients done within 5s";
const HANDS_LEAD: &str = "node 1 takes the lead; expect the members changed within 2s;";
const RECOVERED: &str = "nodes 1 2 3; 3 durable acceptors; 1 replica; replicas get 3 calls; \
                         expect replicas answer within 9s; pass 1s; recover node 1 alone; revive acceptor 1; pass 2s;";
const RETURN: &str = "the other host of node 2 starts; the other host of node 3 starts;";
const BOTH_END: &str =
    "expect the other host of node 2 ended within 2s; expect the other host of node 3 ended within 1s;";

fn replace(id: u16) -> String {
    format!(
        "node {id} is replaced; expect the members changed within 2s; node {id} joins; expect 3 voters within 2s;"
    )
}

#[test]
fn a_replaced_node_votes_until_its_successor_can() {
    for network in NETWORKS {
        run(&format!(
            "{network} {QUICK} {THREE} start learner 1; probe the cluster; node 1 is replaced; \
             expect the members changed within 2s; judge the change; acceptor 1 hears no value; node 1 joins; pass 2s; \
             the other host of node 1 stops; the other host of node 1 starts; crash acceptor 2; {SERVES}; heal; \
             revive acceptor 2; expect 3 voters within 3s; expect the other host of node 1 ended within 1s; \
             crash acceptor 3; client 31 submits 5 values; expect all delivered within 5s"
        ));
    }
}

#[test]
fn a_leader_whose_host_drops_the_acceptors_group_seats_new_hosts() {
    for change in [replace(3), add(4, 4)] {
        run(&format!(
            "{QUICK} {THREE} {HANDS_LEAD} acceptor 1 hears no group acceptors; pass 1s; {change} {SERVES}"
        ));
    }
}

#[test]
fn a_change_needs_no_link_between_acceptors() {
    let filters =
        ["acceptor 3 hears no acceptors", "acceptors hear no acceptor 3", "acceptors hear no acceptors"];
    let removal = |id| format!("node {id} is removed; expect the members changed within 2s;");
    let changes = [removal(1), removal(2), format!("crash acceptor 2; {}", removal(2))];
    sweep(18, |seed| {
        let seed = seed as usize;
        let (network, filter, change) = (NETWORKS[seed % 2], filters[seed % 3], &changes[seed / 6 % 3]);
        format!("{network} {QUICK} {THREE} {filter}; pass 1s; {change} {SERVES}")
    });
}

/// The seal names the successor's former life, so it is blank in the next epoch, and writes no list there.
#[test]
fn a_successor_that_lost_its_disk_passes_the_seal_only_with_a_durable_log() {
    for network in NETWORKS {
        run(&format!(
            "{network} {QUICK} {THREE} node 3 is replaced; expect the members changed within 2s; node 3 joins; \
             wait for 2a at most 1s; the other host of node 3 loses its disk; crash acceptor 2; \
             disk of acceptor 3 takes 20ms; pass 2s; revive acceptor 2; expect 3 voters within 5s; {SERVES}"
        ));
    }
}

#[test]
fn a_removal_does_not_count_on_a_voter_that_trimming_has_overtaken() {
    for network in NETWORKS {
        // Acceptor 2 falls behind while the leader waits for the reports of the links.
        run(&format!(
            "{network} {QUICK} checkpoints every 16 instances; acceptors keep 30 KiB; segments of 32 KiB; {THREE} \
             {HANDS_LEAD} acceptors hear no acceptors; node 1 is removed; wait for request at most 1s; pass 20ms; \
             acceptor 2 hears no 2a; acceptor 2 hears no value; client 31 submits 200 values of 1400 bytes; \
             expect clients done within 300ms; acceptor 2 hears again; pass 2s; {SERVES}; heal; \
             expect the members changed within 9s"
        ));
    }
}

#[test]
fn a_seal_does_not_wait_for_instances_that_only_unheard_acceptors_hold() {
    for network in NETWORKS {
        // The leader accepts the removal by a report that is a hundred instances old.
        run(&format!(
            "{network} {QUICK} {THREE} {HANDS_LEAD} hold members from acceptor 3; node 2 is removed; \
             wait for request at most 1s; pass 5ms; acceptor 3 hears nothing; client 31 submits 100 values of 1400 bytes; \
             expect clients done within 200ms; acceptor 3 hears again; acceptor 3 hears no acceptors; release; \
             expect the members changed within 9s; {SERVES}"
        ));
    }
}

#[test]
fn a_leader_does_not_leave_by_reports_from_before_a_link_broke() {
    for network in NETWORKS {
        run(&format!(
            "{network} {QUICK} {THREE} {HANDS_LEAD} pass 1s; proposer 2 hears no acceptor 3; proposer 3 hears no acceptor 2; \
             node 1 is removed; expect the change refused within 2s; {SERVES}; heal; expect the members changed within 3s"
        ));
    }
}

#[test]
fn a_removal_does_not_rely_on_an_acceptor_that_only_its_own_leader_hears() {
    for network in NETWORKS {
        run(&format!(
            "{network} {QUICK} {THREE} {HANDS_LEAD} nobody hears acceptor 1; acceptor 1 hears no acceptors; pass 1s; \
             node 2 is removed; expect the change refused within 2s; {SERVES}"
        ));
    }
}

#[test]
fn a_replaced_host_that_returns_while_its_successor_restarts_ends() {
    for (network, how) in
        NETWORKS.iter().flat_map(|network| [(network, "starts"), (network, "loses its disk")])
    {
        run(&format!(
            "{network} {QUICK} {THREE} crash acceptor 2; {} crash acceptor 2; the other host of node 2 {how}; \
             pass 500ms; revive acceptor 2; expect the other host of node 2 ended within 2s; pass 2s; \
             crash acceptor 1; {SERVES}",
            replace(2)
        ));
    }
}

#[test]
fn a_second_log_ends_no_replica_of_a_healthy_node() {
    run(&format!(
        "{QUICK} nodes 1; 1 durable acceptor; 2 replicas; expect acceptors whole within 9s; {SERVES}; {} {} \
         expect replicas answer within 9s; replicas save; pass 2s; {} \
         replicas get 5 calls; expect replicas answer within 9s; replicas save; pass 1s; crash acceptors; \
         the other host of node 1 loses its volume; wait for found at most 9s; revive acceptor 2; pass 2s; \
         revive acceptor 1; revive acceptor 3; expect the other host of node 1 ended within 5s; \
         expect 3 voters within 2s; expect replicas answer within 9s",
        add(2, 2),
        add(3, 3),
        replace(1)
    ));
}

#[test]
fn former_nodes_that_return_after_a_recovery_end_without_a_promise() {
    let script = |seed: u64| {
        let network = [NETWORKS[0], NETWORKS[1], "there is no multicast;"][seed as usize % 3];
        let key = ["", "packets are sealed;"][seed as usize / 2 % 2];
        let growth = [String::new(), add(4, 2)];
        format!(
            "{network} {key} {QUICK} {RECOVERED} {} {RETURN} {BOTH_END} {SERVES}",
            growth[seed as usize % 2]
        )
    };
    sweep_and(6, script, |world| assert!(!world.tally().contains_key("stale disk promised")));
}

#[test]
fn former_nodes_that_serve_the_old_log_end_once_they_reach_the_survivor() {
    let script = |seed: u64| {
        format!(
            "{} {QUICK} {RECOVERED} crash acceptor 1; {RETURN} pass 2s; revive acceptor 1; {BOTH_END} {SERVES}",
            NETWORKS[seed as usize % 2]
        )
    };
    sweep_and(2, script, |world| assert!(world.tally().contains_key("stale disk promised")));
}

#[test]
fn the_survivor_of_a_log_of_level_4_ends_the_former_nodes() {
    run(&format!(
        "{} {QUICK} programs have levels 4 to 6; {RECOVERED} {RETURN} {BOTH_END} {SERVES}",
        NETWORKS[1]
    ));
}

#[test]
fn former_nodes_end_although_the_survivor_is_gone() {
    for network in NETWORKS {
        run(&format!(
            "{network} {QUICK} {RECOVERED} {} {} crash acceptor 1; {RETURN} {BOTH_END} {SERVES}",
            add(4, 2),
            add(5, 3)
        ));
    }
}

#[test]
fn of_two_recovered_survivors_the_later_one_stays() {
    for network in NETWORKS {
        let recovered = RECOVERED.replace("alone", "alone after node 2");
        run(&format!("{network} {QUICK} {recovered} {RETURN} {BOTH_END} {SERVES}"));
    }
}

#[test]
fn a_former_node_with_a_damaged_log_ends_too() {
    let damage =
        "client 30 submits 50 values of 1400 bytes; pass 1s; restart acceptor 3 with 1 flipped bit; pass 1s;";
    let recovered = RECOVERED.replace("pass 1s;", damage);
    run(&format!("{} {QUICK} {recovered} {RETURN} {BOTH_END} {SERVES}", NETWORKS[1]));
}

#[test]
fn clones_end_whether_their_originals_run_or_not() {
    let clones: String = (1..=3)
        .map(|id| {
            format!("crash acceptor {id}; the other host of node {id} is a clone; revive acceptor {id}; ")
        })
        .collect();
    sweep(4, |seed| {
        let (outage, key) = (
            ["", "crash acceptor 1;"][seed as usize % 2],
            ["", "packets are sealed;"][seed as usize / 2 % 2],
        );
        format!(
            "{} {key} {QUICK} {THREE} {HANDS_LEAD} {clones} {SERVES}; pass 1s; {outage} the other host of node 1 starts; \
             {RETURN} {BOTH_END} expect the other host of node 1 ended within 1s; revive acceptor 1; pass 1s; \
             crash acceptor 2; {SERVES}",
            NETWORKS[1]
        )
    });
}

#[test]
fn without_a_member_list_an_outdated_copy_at_another_address_still_ends() {
    run(&format!(
        "{} {QUICK} {THREE} crash acceptor 3; the other host of node 3 is a clone; revive acceptor 3; {SERVES}; \
         pass 1s; crash acceptor 3; the other host of node 3 starts; expect the other host of node 3 ended within 1s",
        NETWORKS[1]
    ));
}

#[test]
fn a_clone_ends_if_its_original_has_lost_its_disk_before_a_change_of_members() {
    run(&format!(
        "{} {QUICK} {THREE} {HANDS_LEAD} crash acceptor 3; the other host of node 3 is a clone; \
         revive acceptor 3 with an empty disk; {SERVES}; expect acceptors whole within 9s; {} crash acceptor 3; \
         the other host of node 3 starts; expect the other host of node 3 ended within 2s; revive acceptor 3; \
         crash acceptor 2; client 38 submits 5 values; expect clients done within 5s",
        NETWORKS[1],
        add(4, 4)
    ));
}

#[test]
fn a_clone_relays_no_proposals() {
    for id in [1, 2] {
        run(&format!(
            "{} {QUICK} {THREE} {HANDS_LEAD} crash acceptor {id}; the other host of node {id} is a clone; \
             revive acceptor {id}; {SERVES}; pass 1s; crash acceptor {id}; pass 1s; acceptor {id} hears no acceptors; \
             the other host of node {id} starts; pass 1s; client 31 submits 300 values of 1400 bytes; \
             expect clients done within 2s; heal; expect the other host of node {id} ended within 2s",
            NETWORKS[1]
        ));
    }
}

#[test]
fn a_clone_that_hears_no_majority_waits() {
    run(&format!(
        "{} {QUICK} {THREE} {HANDS_LEAD} crash acceptor 1; the other host of node 1 is a clone; revive acceptor 1; \
         {SERVES}; pass 1s; crash acceptor 1; acceptor 1 is cut off; the other host of node 1 starts; pass 5s; heal; \
         expect the other host of node 1 ended within 2s",
        NETWORKS[1]
    ));
}

#[test]
fn a_rehearsal_on_a_copy_of_a_disk_ends_no_node() {
    // Only a recovered copy on the cluster's own groups needs its original to contradict it.
    let cases = [(0, "restores a copy; pass 2s"), (1, "recovers a copy; pass 2s"), (0, "recovers a copy")];
    sweep(3, |seed| {
        let (network, rehearsal) = cases[seed as usize % 3];
        format!(
            "{} {QUICK} {THREE} {HANDS_LEAD} crash acceptor 3; the other host of node 3 {rehearsal}; \
             revive acceptor 3; pass 3s; restart acceptor 2; pass 2s; crash acceptor 3; pass 2s; {SERVES}",
            NETWORKS[network]
        )
    });
}

#[test]
fn the_list_follows_renumbered_hosts_and_a_stale_copy_of_a_disk_takes_no_seat() {
    run(&format!(
        "{} {QUICK} {THREE} {HANDS_LEAD} crash acceptors; node 1 is renumbered; node 2 is renumbered; \
         node 3 is renumbered; expect 3 voters within 9s; crash acceptor 3; the other host of node 3 starts; \
         expect the other host of node 3 ended within 2s; revive acceptor 3 with an empty disk; \
         expect 3 voters within 5s; {SERVES}",
        NETWORKS[1]
    ));
}

#[test]
fn no_node_leaves_beside_one_that_is_full_or_behind() {
    for fault in ["disk of acceptor 3 is full", "acceptor 3 hears no 2a; acceptor 3 hears no value"] {
        run(&format!(
            "{QUICK} {THREE} {fault}; probe the cluster; node 2 is removed; expect the change refused within 2s; \
             judge the change; the member command gives up; node 3 is removed; expect the members changed within 2s"
        ));
    }
}

#[test]
fn a_newcomer_that_reaches_only_the_leader_gets_no_vote() {
    run(&format!(
        "{QUICK} {THREE} {HANDS_LEAD} proposer 2 hears no acceptor 4; proposer 3 hears no acceptor 4; \
         proposer 4 hears no acceptor 2; proposer 4 hears no acceptor 3; probe the cluster; node 4 is added; \
         expect the members changed within 2s; node 4 joins; pass 2s; judge the change; judge the tolerance; heal; \
         expect 4 voters within 2s"
    ));
}

#[test]
fn a_recorded_save_does_not_stand_in_for_a_replica_that_answers() {
    run(&format!(
        "{QUICK} nodes 1 2 3; 3 durable acceptors; 2 replicas; replicas get 5 calls; expect replicas answer within 9s; \
         replicas save; pass 1s; replica 2 fails; node 1 is replaced; expect the change refused within 3s; \
         revive learner 2; expect the members changed within 5s"
    ));
}

#[test]
fn voters_do_not_wait_for_a_newcomer_to_lead() {
    run(&format!(
        "{QUICK} {THREE} crash acceptor 1; node 1 is replaced; expect the members changed within 3s; \
         acceptor 1 hears no value; node 1 joins; pass 2s; proposers hear no 1b; client 31 submits 5 values; \
         acceptors hear no 2a; pass 30s; heal; expect clients done within 5s"
    ));
}

#[test]
fn a_node_can_be_removed_right_after_it_has_stopped() {
    let world = run(&format!(
        "{QUICK} {THREE} end acceptor 3; node 3 is removed; expect the members changed within 2s"
    ));
    assert_eq!(world.tally().get("member change refused"), None);
}

#[test]
fn a_change_waits_for_a_slow_node_until_it_is_suspected() {
    let cluster = format!("within what is claimed; suspicion after 4s; {THREE} {HANDS_LEAD}");
    for change in ["node 2 takes the lead", "node 3 is removed"] {
        let world = run(&format!(
            "{cluster} pause acceptor 2 for 2500ms; {change}; expect the members changed within 9s"
        ));
        assert_eq!(world.tally().get("member change refused"), None, "{change}");
        run(&format!("{cluster} crash acceptor 2; {change}; expect the change refused within 4500ms"));
    }
}

#[test]
fn a_node_that_has_failed_often_leads_as_soon_as_an_operator_names_it() {
    // The others distrust a node after either fault. After a pause it also distrusts itself.
    for fault in ["proposer 1 is cut off; pass 1s; heal", "pause proposer 1 for 1s; pass 1100ms"] {
        let relapses: String = (0..6).map(|round| format!("pass {}ms; {fault}; ", 800 << round)).collect();
        run(&format!(
            "{QUICK} {THREE} {relapses} pass 1s; expect proposer 2 leads within 1ms; {HANDS_LEAD} \
             expect proposer 1 leads within 1ms"
        ));
    }
}

#[test]
fn the_tolerance_holds_when_the_lead_moves_out_of_an_acceptors_reach() {
    // With a key, acceptor 2 refuses the packets of the restarted proposer, which never hears its challenge.
    sweep(3, |seed| {
        format!(
            "packets are sealed; {QUICK} {THREE} node 2 takes the lead; expect the members changed within 2s; \
             nobody hears acceptor 2; pass 1300ms; restart proposer 1; pass 1s; probe the cluster; {HANDS_LEAD} \
             judge the change; crash acceptor {}; {SERVES}",
            seed % 3 + 1
        )
    });
}

#[test]
fn without_a_preference_the_lowest_id_leads_again() {
    run(&format!(
        "{QUICK} {THREE} node 3 takes the lead; expect the members changed within 2s; any node takes the lead; \
         expect proposer 1 leads within 5s"
    ));
}

#[test]
fn the_tolerance_is_exact_as_nodes_fail() {
    let world = run(&format!(
        "{QUICK} nodes 1 2 3 4 5; 5 durable acceptors; expect acceptors whole within 9s; judge the tolerance; \
         crash acceptor 1; judge the tolerance; crash acceptor 4; judge the tolerance"
    ));
    assert_eq!(world.tally()["tolerance exact"], 3);
}

#[test]
fn hosts_that_run_in_turns_shorter_than_the_suspicion_time_decide_values() {
    run("suspicion after 6s; leaders propose 16 instances ahead; nodes 1 2; 2 durable acceptors; \
         expect acceptors whole within 9s; acceptor 1 sleeps 1210ms of every 2400ms; pass 1205ms; \
         acceptor 2 sleeps 1210ms of every 2400ms; pass 15s; client 30 submits 1 value; expect clients done within 25s");
}
