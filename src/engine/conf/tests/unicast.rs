//! Groups whose listeners are reached one by one.

use super::*;

const LISTS: &str = "clients unicast\nproposers unicast 2=db-2:6000 1=10.0.0.1:6000\n\
                     acceptors unicast 1=10.0.0.1:7000 5=10.0.0.2:7000 3=10.0.0.3:7000\nlearners unicast 8000\n";

#[test]
fn the_file_lists_proposers_and_acceptors() {
    let conf = Conf::parse(LISTS, "paxos.conf").expect("good");
    assert!(conf.is_unicast());
    assert_eq!(conf.acceptor_ids, [1, 3, 5]);
    let proposers = conf.group(Role::Proposer).members();
    assert_eq!(
        proposers.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["1=10.0.0.1:6000", "2=db-2:6000"]
    );
    assert_eq!((conf.group(Role::Learner).port(), conf.group(Role::Client).port()), (8000, 0));
    assert_eq!(conf.layout().packet - conf.headroom(), 1500 - 48, "a name may stand for an IPv6 address");
    let printed = conf.to_string();
    assert_eq!(Conf::parse(&printed, "paxos.conf"), Ok(conf), "what it prints means the same");
    assert!(!printed.contains("interface") && !printed.contains("ttl"), "{printed}");
}

#[test]
fn where_the_hosts_are_is_not_part_of_the_cluster() {
    let [conf, moved] = [LISTS.into(), LISTS.replace("10.0.0", "10.9.9").replace("db-2", "db-9")]
        .map(|text: String| Conf::parse(&text, "paxos.conf").expect("good"));
    assert_eq!(conf.layout().cluster, moved.layout().cluster);
    let other = Conf::parse(&LISTS.replace("5=", "4="), "paxos.conf").expect("good");
    assert_ne!(conf.layout().cluster, other.layout().cluster);
}

#[test]
fn ipv6_addresses_stand_in_brackets() {
    let text = "clients unicast\nproposers unicast 1=[fd00::1]:6000\nacceptors unicast 1=[fd00::1]:7000\n\
                learners ff15::1 8000\n";
    let conf = Conf::parse(text, "paxos.conf").expect("good");
    assert_eq!(conf.ip_version(), IpVersion::V6);
    assert_eq!(conf.layout().packet, 1500 - 48);
    assert_eq!(conf.group(Role::Learner).multicast(), Some("[ff15::1]:8000".parse().unwrap()));
}

#[test]
fn what_is_wrong_with_a_list_is_said_with_its_place() {
    let refuses = |from: &str, to: &str, expected: &str| {
        let said = says(&LISTS.replace(from, to));
        assert!(said.contains(expected), "{said}");
    };
    refuses(
        "5=10.0.0.2:7000",
        "10.0.0.2:7000",
        "3:35: 10.0.0.2:7000 names no process and its address; write",
    );
    refuses("5=10", "x=10", "x=10.0.0.2:7000 does not begin with an id");
    refuses("5=10.0.0.2:7000", "5=10.0.0.2", "5=10.0.0.2 has no port");
    refuses("5=10.0.0.2:7000", "5=10.0.0:7000", "10.0.0 is neither an address nor the name of a host");
    refuses("5=10.0.0.2:7000", "5=fd00::1:7000", "write 5=[fd00::1]:7000");
    refuses("5=10.0.0.2:7000", "5=239.0.0.1:7000", "239.0.0.1 is not the address of one host");
    refuses("5=10.0.0.2:7000", "5=10.0.0.2:0", "0 is not a port");
    refuses("5=", "3=", "3 is listed twice");
    refuses(
        "5=10.0.0.2:7000",
        "5=10.0.0.1:6000",
        "5=10.0.0.1:6000 has the address of another process, in line 2",
    );
    refuses("5=10.0.0.2:7000", "5=[fd00::1]:7000", "write either IPv4 or IPv6 addresses everywhere");
    refuses(
        "unicast 8000",
        "unicast 8000 9",
        "9 is one word too many; write a port only, as in `learners unicast 8000`",
    );
    refuses("unicast 2=db-2:6000 1=10.0.0.1:6000", "unicast", "`proposers unicast` lists no process");
    refuses("learners", "mtu 1280\nlearners", "with IPv6 an mtu of 1280 is too small; write 1300 or more");
}

const LISTED: &str = "# hosts\nclients unicast\nlearners unicast\nproposers unicast 1=a:1\nacceptors unicast 1=a:2 2=a:3 3=a:4\n";

#[test]
fn lines_end_with_lf_or_cr_or_both() {
    let parse = |end, more| Conf::parse(&(LISTED.replace('\n', end) + more), "f");
    for end in ["\r", "\r\n"] {
        for more in ["", "mtu 1400\nttl 2\n"] {
            assert_eq!(parse(end, more).unwrap(), parse("\n", more).unwrap());
        }
        assert!(parse(end, "mtu 1").unwrap_err().to_string().starts_with("f:6:5"));
    }
}

#[test]
fn a_name_changes_the_cluster_id_and_the_spelling_of_hosts_changes_no_layout() {
    let layout = |host: &str, more| Conf::parse(&(LISTED.replace("=a", host) + more), "f").unwrap().layout();
    for host in ["=a", "=10.0.0.1", "=[fd00::1]"] {
        assert_eq!(
            layout(host, "cluster none"),
            wire::Layout { packet: 1472, cluster: 0xe80a_1613, trailer: 0 }
        );
    }
    assert_ne!(layout("=a", "cluster red").cluster, layout("=a", "cluster blue").cluster);
}
