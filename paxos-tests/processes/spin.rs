//! `--spin` and `set_spin`: a busy process spins, and stores nothing about it.

use crate::cluster::{Cluster, PATIENCE, Proc, until};
use crate::nodes::nodes;
use paxos::{Client, Config, Error, Node};
use std::fs;
use std::time::Duration;

const SPIN: [&str; 2] = ["--spin", "250us"];

fn has_spun(process: &Proc) -> bool {
    process.stderr().contains("so it spins for up to 250us")
}

/// Submits values one by one until all these processes have spun.
fn keep_busy(cluster: &Cluster, processes: &[Proc]) {
    let client = Client::open(&Config::load(cluster.conf()).unwrap(), 9).unwrap();
    until(|| {
        (0..200).for_each(|_| client.wait(client.submit(b"a").unwrap(), PATIENCE).unwrap());
        processes
            .iter()
            .position(|process| !has_spun(process))
            .map_or(Ok(()), |at| Err(format!("process {at} never spins")))
    });
}

#[test]
#[ignore = "needs idle processors"]
fn busy_roles_spin_only_with_the_flag() {
    let cluster = Cluster::with("1", "");
    let mut roles = ["acceptor", "proposer", "learner"].map(|role| cluster.role(role, 1, &SPIN));
    let without = cluster.role("learner", 2, &[]);
    keep_busy(&cluster, &roles);
    cluster.client(1, "b\n", &SPIN).succeeds();
    assert!(!without.stderr().contains("spins"));
    roles.iter_mut().for_each(|role| _ = role.terminates());
}

#[test]
#[ignore = "needs idle processors"]
fn a_busy_node_spins_with_the_flag() {
    let cluster = nodes(1, true, "data none\n");
    keep_busy(&cluster, &[cluster.role("node", 1, &SPIN)]);
}

#[test]
fn a_node_stores_neither_the_flag_nor_the_option() {
    let cluster = nodes(1, true, "");
    let mut node = cluster.role("node", 1, &SPIN);
    cluster.client(1, "a\n", &[]).succeeds();
    node.terminates();
    let directory = cluster.conf().with_file_name("data-1");
    let stored = || fs::read_to_string(directory.join("cluster.conf")).unwrap();
    assert!(stored().contains("acceptors") && !stored().contains("spin"), "{}", stored());
    let node = Node::open(&Config::load(&directory).unwrap(), 1, &directory).unwrap();
    node.set_spin(Duration::from_micros(250)).unwrap();
    node.close();
    assert!(!stored().contains("spin"), "{}", stored());
}

#[test]
fn a_bad_time_is_refused_with_a_remedy() {
    let cluster = nodes(1, true, "");
    for (time, remedy) in [
        ("300", "write us, ms"),
        ("2ms", "from 1us to 1ms"),
        ("on", "write a number and us"),
        ("0us", "leave the option out"),
    ] {
        let said = cluster.role("node", 1, &["--spin", time]).fails().stderr;
        assert!(said.contains("--spin") && said.contains(remedy), "{said}");
    }
    let config = Config::load(cluster.conf()).unwrap();
    let node = Node::open(&config, 1, cluster.conf().with_file_name("node")).unwrap();
    let sentence = "a spin of 2ms is too long; choose up to 1ms, or zero for none";
    assert_eq!(node.set_spin(Duration::from_millis(2)), Err(Error::Configuration(sentence.into())));
    assert_eq!(node.set_spin(Duration::from_millis(1)), Ok(()));
}
