//! The lead comes to rest (invariant 36), in every small network and over long links. After a crash
//! it returns to the lowest id (invariant 37).

use crate::members::NETWORKS;
use crate::{run, run_seed, sweep};
use paxos_sim::{Chance, Script, World};
use std::ops::RangeInclusive;
use wire::Role;

/// The timers that `paxos init` writes.
const INIT: &str = "suspicion after 500ms; heartbeats every 100ms;";
/// The id of a client or learner outside the nodes.
const GUEST: u16 = 9;

#[derive(Clone, Debug)]
struct Topology {
    nodes: u16,
    /// The first host of each pair does not hear the second.
    cuts: Vec<(u16, u16)>,
    guest: Option<Role>,
}

fn subset(links: &[(u16, u16)], bits: u32) -> Vec<(u16, u16)> {
    links.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1).map(|(_, link)| *link).collect()
}

fn one_way_cuts_of_three() -> Vec<Topology> {
    let ways = [(1, 2), (2, 1), (1, 3), (3, 1), (2, 3), (3, 2)];
    (0..64).map(|bits| Topology { nodes: 3, cuts: subset(&ways, bits), guest: None }).collect()
}

/// One of each pattern. The seed decides which node has which place in it.
fn cut_links_of_five(seed: u64) -> Vec<Topology> {
    let links: Vec<_> = (1..=5).flat_map(|one| (1..one).map(move |other| (one, other))).collect();
    let mut all: Vec<u32> = (0..1024).collect();
    Chance::new(seed).shuffle(&mut all);
    let both_ways = |bits| subset(&links, bits).into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).collect();
    let mut all: Vec<_> =
        all.into_iter().map(|bits| Topology { nodes: 5, cuts: both_ways(bits), guest: None }).collect();
    all.sort_by_cached_key(Topology::pattern);
    all.dedup_by_key(|topology| topology.pattern());
    assert_eq!(all.len(), 34, "so many graphs have five unnamed vertices");
    all
}

/// Each network alone, and with a client or a learner that cannot reach one node.
fn topologies() -> Vec<Topology> {
    let mut all =
        [one_way_cuts_of_three(), cut_links_of_five(crate::env("PAXOS_SEED").unwrap_or(1))].concat();
    for plain in all.clone() {
        for (node, role) in plain.ids().flat_map(|node| [(node, Role::Client), (node, Role::Learner)]) {
            let cuts = [&plain.cuts[..], &[(node, GUEST), (GUEST, node)]].concat();
            all.push(Topology { cuts, guest: Some(role), ..plain });
        }
    }
    all
}

impl Topology {
    fn ids(&self) -> RangeInclusive<u16> {
        1..=self.nodes
    }

    fn links(&self, one: u16, other: u16) -> bool {
        !self.cuts.contains(&(one, other)) && !self.cuts.contains(&(other, one))
    }

    fn reached(&self, node: u16) -> impl Iterator<Item = u16> {
        self.ids().filter(move |other| self.links(node, *other))
    }

    /// The degrees of each node's neighbours, which do not depend on the ids.
    fn pattern(&self) -> Vec<u32> {
        let weight = |node| 8_u32.pow(self.reached(node).count() as u32);
        let mut pattern: Vec<u32> = self.ids().map(|node| self.reached(node).map(weight).sum()).collect();
        pattern.sort_unstable();
        pattern
    }

    /// Every client submits one value a second.
    fn load(&self, seconds: u64) -> String {
        let clients = self.ids().chain((self.guest == Some(Role::Client)).then_some(GUEST));
        clients.map(|id| format!("client {id} submits {seconds} values at 1/s; ")).collect()
    }

    /// Cuts the links of a healthy cluster, and watches it for ten suspicion times and then so many seconds.
    fn check(&self, seed: u64, seconds: u64) {
        let learner =
            if self.guest == Some(Role::Learner) { format!("start learner {GUEST};") } else { String::new() };
        let cuts: String =
            self.cuts.iter().map(|(to, from)| format!("host {to} hears no host {from}; ")).collect();
        let network = Chance::new(seed).pick(&NETWORKS);
        let start = format!("{network} {} {learner} pass 2s; {cuts}", cluster(self.nodes));
        let (nodes, reach) = (usize::from(self.nodes), |node| self.reached(node).count());
        if self.ids().any(|node| reach(node) == nodes && self.links(node, GUEST)) {
            let (campaigns, delay) = if self.guest.is_some() { (6, 5) } else { (0, 0) };
            run_seed(
                seed,
                &format!(
                    "{start} {} pass 5s; expect all delivered within 1ms; begin counting; {} pass {seconds}s; \
                 expect all delivered within {delay}s; expect at most {campaigns} campaigns",
                    self.load(5),
                    self.load(seconds)
                ),
            );
            return;
        }
        let script = format!("{start} {} pass {}s", self.load(seconds), seconds - seconds / 3);
        let mut world = run_seed(seed, &script);
        let early = world.counts().campaigns;
        world.run(&Script::parse(&format!("pass {}s", seconds / 3)).unwrap()).unwrap();
        let (late, served) = (world.counts().campaigns - early, served_nodes(&world));
        assert!(late <= early / 4, "{early} and then {late} campaigns with seed {seed}: {script}");
        let has_majority = self.ids().any(|node| 2 * reach(node) > nodes);
        assert_eq!(2 * served > nodes, has_majority, "{served} nodes are served with seed {seed}: {script}");
    }
}

fn served_nodes(world: &World) -> usize {
    let done = world.ended().iter().filter(|ended| ended.stop == paxos_core::protocol::Stop::Done);
    done.filter(|ended| ended.who.role == Role::Client && ended.who.id < GUEST).count()
}

fn cluster(nodes: u16) -> String {
    let ids: String = (1..=nodes).map(|id| format!(" {id}")).collect();
    format!(
        "{INIT} nodes{ids}; {nodes} durable acceptors; {nodes} learners; expect acceptors whole within 9s; \
         client 20 submits 1 value; expect all delivered within 9s;"
    )
}

fn check_networks(stride: usize, seconds: u64) {
    (0..).zip(topologies()).step_by(stride).for_each(|(seed, topology)| topology.check(seed, seconds));
}

#[test]
fn the_lead_comes_to_rest_in_a_sample_of_the_networks() {
    check_networks(137, 150);
}

#[test]
#[ignore = "takes minutes"]
fn the_lead_comes_to_rest_in_every_network() {
    check_networks(1, 150);
}

#[test]
#[ignore = "takes hours"]
fn every_network_stays_at_rest_for_ten_minutes() {
    check_networks(1, 600);
}

#[test]
fn a_leader_that_is_deaf_to_clients_does_not_get_the_lead_back_for_its_reach() {
    run(&format!(
        "{INIT} 3 acceptors; 2 proposers; client 9 submits 100 values at 10/s; pass 2s; begin counting; \
         proposer 2 hears no acceptor 3; proposer 1 hears no clients; expect clients done within 9s; \
         expect at most 1 campaigns"
    ));
}

#[test]
fn a_client_is_rescued_each_time_that_it_loses_another_leader() {
    let mut world = run(&format!("{} client 9 submits 600 values at 10/s; pass 2s", cluster(3)));
    for _ in 0..8 {
        let leader = world.leaders().next().unwrap();
        let cut =
            format!("host {leader} hears no host 9; expect 20 more delivered within 4s; heal; pass 1500ms");
        world.run(&Script::parse(&cut).unwrap()).unwrap();
    }
}

#[test]
fn with_the_default_timing_a_crashed_leader_is_not_blamed_for_its_silence_and_leads_again() {
    let clusters =
        ["3 acceptors; 2 proposers", "3 acceptors; 3 proposers", "nodes 1 2 3; 3 durable acceptors"];
    sweep(12, |seed| {
        format!(
            "{} {}; 1 learner; expect proposer 1 leads within 15s; begin counting; client 9 submits 100 values at 5/s; \
             pass {}ms; crash proposer 1; pass {}ms; revive proposer 1; expect proposer 1 leads within 15s; \
             expect at most 0 rescues",
            NETWORKS[seed as usize % 2],
            clusters[seed as usize % 3],
            1000 + seed * 170 % 2000,
            [8000, 5500, 8000, 4900, 100][seed as usize % 5]
        )
    });
}

#[test]
fn the_last_reports_of_the_acceptors_do_not_extend_the_term_of_a_dead_leader() {
    sweep(12, |seed| {
        format!(
            "3 acceptors; 2 proposers; 1 learner; expect proposer 1 leads within 15s; \
             client 9 submits 500 values at 50/s; pass {}ms; crash proposer 1; \
             expect proposer 2 leads within 5700ms",
            1000 + seed * 170
        )
    });
}

#[test]
fn the_lead_goes_straight_to_the_best_proposer() {
    sweep(3, |_| {
        format!(
            "{} node 5 takes the lead; expect the members changed within 2s; pass 1s; begin counting; \
             any node takes the lead; pass 2s; expect proposer 1 leads within 1ms; expect at most 1 campaigns",
            cluster(5)
        )
    });
}

#[test]
fn a_preferred_leader_with_a_cut_link_loses_the_lead_for_good() {
    run(&format!(
        "{} node 2 takes the lead; expect the members changed within 2s; host 1 hears no host 2; \
         client 1 submits 45 values at 1/s; pass 5s; begin counting; expect clients done within 40s; \
         expect at most 0 campaigns",
        cluster(3)
    ));
}

#[test]
fn a_preferred_leader_does_not_get_the_lead_back_when_its_cut_moves() {
    run(&format!(
        "{} node 1 takes the lead; expect the members changed within 2s; host 1 hears no host 2; \
         client 2 submits 100 values at 5/s; client 3 submits 100 values at 5/s; pass 10s; begin counting; heal; \
         host 1 hears no host 3; pass 9s; expect proposer 2 leads within 1ms; expect at most 1 campaigns",
        cluster(3)
    ));
}

#[test]
fn a_client_that_cannot_reach_the_lowest_id_costs_few_elections_in_ten_minutes() {
    Topology { nodes: 3, cuts: vec![(1, GUEST)], guest: Some(Role::Client) }.check(1, 600);
}

#[test]
fn a_cut_link_moves_the_lead_until_it_is_mended() {
    for suspect in [500, 5000] {
        run(&format!(
            "suspicion after {suspect}ms; nodes 1 2 3; 3 durable acceptors; client 20 submits 1 value; pass 9s; \
             begin counting; host 1 hears no host 2; pass {0}ms; expect proposer 3 leads within 1ms; heal; \
             pass {0}ms; expect proposer 1 leads within 1ms; expect at most 3 campaigns",
            10 * suspect
        ));
    }
}

#[test]
fn a_follower_that_returns_with_a_waiting_client_leaves_the_leader_alone() {
    sweep(8, |seed| {
        format!(
            "{} {} pass 2s; begin counting; client 2 submits 60 values at 10/s; pass 1s; proposer 2 is cut off; \
             pass {}ms; heal; expect all delivered within 6s; pass 3s; expect at most 0 campaigns",
            NETWORKS[seed as usize % 2],
            cluster(3),
            seed % 9 * 450
        )
    });
}

#[test]
fn a_learner_that_was_served_late_leaves_the_leader_alone() {
    run("suspicion after 400ms; 3 acceptors; 2 proposers; 1 learner; pass 2s; begin counting; \
         client 1 submits 5 values; pass 3s; learner 2 hears no value; start learner 2; pass 1400ms; heal; pass 3s; \
         expect at most 0 campaigns");
}

#[test]
fn a_leader_that_hears_a_waiting_learner_and_keeps_deciding_keeps_the_lead() {
    run(&format!(
        "{} pass 2s; begin counting; client 8 submits 100 values at 10/s; hold value from proposer 1 to learner 9; \
         hold value from acceptors to learner 9; start learner 9; pass 8s; release; expect all delivered within 3s; \
         expect at most 0 campaigns",
        cluster(3)
    ));
}

#[test]
fn campaigns_become_rare_while_no_proposer_can_decide() {
    run(&format!(
        "{INIT} 3 acceptors; 3 proposers; pass 2s; acceptors hear no 2a; client 1 submits 1 value; pass 20s; \
         begin counting; pass 40s; expect at most 3 campaigns; heal; expect clients done within 1s"
    ));
}

/// Three nodes at distances that depend on the seed. Node 1 leads.
fn distant_nodes(seed: u64) -> String {
    let [a, b, c] =
        [[150, 150, 150], [15, 40, 100], [1, 150, 150], [150, 150, 1], [150, 1, 150]][seed as usize % 5];
    format!(
        "{} hosts 1 and 2 are {a}ms apart; hosts 1 and 3 are {b}ms apart; hosts 2 and 3 are {c}ms apart; {} \
         pass {}ms; expect proposer 1 leads within 1ms; begin counting; client 2 submits 40 values at 5/s; pass 2s;",
        NETWORKS[seed as usize % 2],
        cluster(3),
        5000 + seed * 13
    )
}

#[test]
fn distant_survivors_do_not_duel() {
    sweep(10, |seed| {
        format!(
            "{} crash proposer 1; expect one leader within 2500ms; expect all delivered within 9s; \
             expect at most 2 campaigns",
            distant_nodes(seed)
        )
    });
}

#[test]
fn a_distant_node_restarts_without_an_election_and_rejoins_without_its_disk() {
    for (disk, campaigns) in [("", 0), ("with an empty disk", 3)] {
        sweep(10, |seed| {
            format!(
                "{} restart acceptor 3 {disk}; pass 1s; expect acceptors whole within 6s; \
                 expect all delivered within 9s; expect at most {campaigns} campaigns",
                distant_nodes(seed)
            )
        });
    }
}

#[test]
fn naming_the_preferred_leader_again_ends_its_wait() {
    let named = "node 3 takes the lead; expect the members changed within 2s;";
    run(&format!(
        "{} {named} host 3 hears no host 9; client 9 submits 1 value; expect clients done within 4s; heal; pass 5s; \
         expect proposer 1 leads within 1ms; {named} expect proposer 3 leads within 1ms",
        cluster(3)
    ));
}
