//! `paxos init`

use crate::cluster::{Cluster, Ended};
use std::fs;
use std::path::Path;
use std::process::Stdio;

fn init(cluster: &Cluster, directory: &Path, arguments: &[&str]) -> Ended {
    cluster.run(&["init", "--dir"], directory, arguments, Stdio::null()).ends()
}

#[test]
fn init_writes_a_configuration_that_passes_the_check_and_never_overwrites() {
    let cluster = Cluster::new();
    let directory = cluster.conf().with_file_name("new");
    let files = || ["paxos.conf", "paxos.key"].map(|name| fs::read_to_string(directory.join(name)).ok());
    assert_eq!(init(&cluster, &directory, &["127.0.0.1"; 3]).code, Some(0));
    cluster.run(&["check"], &directory.join("paxos.conf"), &[], Stdio::null()).succeeds();
    let first = files();
    for line in
        ["3=127.0.0.1:7004", "\ncluster paxos-", "\nkey paxos.key", "\ndata data-%i", "\nsuspect 500ms"]
    {
        assert!(first[0].as_ref().unwrap().contains(line), "{line}");
    }

    assert!(init(&cluster, &directory, &["127.0.0.1"]).stderr.contains("paxos.conf exists"));
    assert_eq!(files(), first);
    fs::remove_file(directory.join("paxos.conf")).unwrap();
    assert!(init(&cluster, &directory, &["127.0.0.1"]).stderr.contains("paxos.key exists"));
    assert_eq!(files(), [None, first[1].clone()]);
}

#[test]
fn init_writes_nothing_after_a_mistake() {
    let cluster = Cluster::new();
    let directory = cluster.conf().with_file_name("new");
    for (arguments, cause) in [
        (&["root@a"][..], "is not a host"),
        (&["a", "--cluster", "a/b"], "is not a name"),
        (&["a", "a", "--data", "/data"], "name /data/%i"),
    ] {
        let ended = init(&cluster, &directory, arguments);
        assert!(ended.code == Some(78) && ended.stderr.contains(cause), "{}", ended.stderr);
        assert!(!directory.exists());
    }
}

#[test]
fn only_a_new_cluster_between_hosts_gets_a_small_mtu_and_an_appended_one_replaces_it() {
    let cluster = Cluster::new();
    let mtu_of = |text: &str| paxos_engine::conf::Conf::parse(text, "paxos.conf").unwrap().mtu;
    for (name, arguments, mtu) in [
        ("addresses", &["10.0.0.1", "10.0.0.2:7100", "10.0.0.3"][..], 1300),
        ("ipv6", &["[fd00::1]:7000"], 1300),
        ("local", &["127.0.0.1", "localhost:7100"], 1500),
        ("named", &["10.0.0.1", "--cluster", "orders"], 1500),
    ] {
        let directory = cluster.conf().with_file_name(name);
        assert_eq!(init(&cluster, &directory, arguments).code, Some(0));
        let text = fs::read_to_string(directory.join("paxos.conf")).unwrap();
        assert_eq!([mtu_of(&text), mtu_of(&format!("{text}mtu 9000\n"))], [mtu, 9000], "{name}");

        let known = text.lines().find_map(|line| line.strip_prefix("cluster ")).unwrap();
        let hosts = arguments.iter().copied().take_while(|word| *word != "--cluster");
        let again = directory.join("again");
        assert_eq!(init(&cluster, &again, &Vec::from_iter(hosts.chain(["--cluster", known]))).code, Some(0));
        assert_eq!(
            fs::read_to_string(again.join("paxos.conf")).unwrap(),
            text,
            "the name gives the same file"
        );
    }
}
