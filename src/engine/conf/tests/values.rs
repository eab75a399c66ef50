//! Errors about single values.

use super::*;

#[test]
fn a_percent_sign_that_stands_for_nothing_is_refused() {
    for (data, what) in [("/x/%d", "%d"), ("%%i", "%"), ("50%", "%")] {
        let expected = format!(
            "6: {what} is not a placeholder; write `%i` for the acceptor's id, or no %, as in `data \
             /var/lib/paxos/%i`"
        );
        refused(&format!("data {data}"), &expected);
    }
}

#[test]
fn only_a_cluster_beyond_loopback_must_say_whether_it_has_a_key() {
    let listed = |host: &str| {
        let members = format!("proposers unicast 1={host}:7001\nacceptors unicast 1={host}:7000");
        Conf::parse(&format!("clients unicast\nlearners unicast\n{members}"), "paxos.conf").unwrap()
    };
    let local = ["", "interface lo", "interface 127.0.0.1"].map(conf);
    let chosen = ["interface eth0\nkey none", "interface eth0\nkey k"].map(conf);
    for sound in local.into_iter().chain(chosen).chain(["127.0.0.2", "[::1]", "localhost"].map(listed)) {
        assert_eq!(sound.key_problem(), None, "{sound}");
    }
    let multicast = ["interface eth0", "interface 10.0.0.1"].map(conf);
    for open in multicast.into_iter().chain(["10.0.0.1", "[fd00::1]", "db1"].map(listed)) {
        assert!(open.key_problem().is_some(), "{open}");
    }
}

#[test]
fn a_key_encrypts_unless_the_file_says_no() {
    let files = ["key k", "key k\nencrypt yes", "encrypt no\nkey k", "key none", "encrypt no", ""];
    assert_eq!(files.map(|file| conf(file).encrypt), [true, true, false, false, false, false]);
    refused("encrypt yes", "9: `encrypt yes` needs a key; write a line `key paxos.key`");
    refused("encrypt true", "9: true is neither yes nor no; write one of them, as in `encrypt yes`");
}

#[test]
fn only_a_disk_keeps_more_than_memory_holds() {
    assert_eq!(conf("keep 100GiB\ndata /x/%i").keep, 100 << 30);
    assert_eq!(conf("keep 100GiB").keep, 100 << 30);
    refused(
        "keep 100GiB\ndata none",
        "6: with `data none` an acceptor keeps 32GiB at most; write less, or `data DIRECTORY`",
    );
}

#[test]
fn an_address_that_is_none_is_refused_with_its_column() {
    acceptors_refused(
        "acceptors 239.0.0.300 7000",
        "11: 239.0.0.300 is not an IP address; write the group's address, or `unicast`, as in `acceptors 239.0.0.1 7000`",
    );
}

#[test]
fn an_address_without_a_group_is_refused() {
    acceptors_refused(
        "acceptors 10.0.0.1 7000",
        "11: 10.0.0.1 is not a multicast group; write an address from 224.0.0.0 to 239.255.255.255, \
         or `unicast`, as in `acceptors 239.0.0.1 7000`",
    );
}

#[test]
fn an_ipv6_group_stands_alone_and_among_others_of_its_kind() {
    let either = "write either IPv4 or IPv6 addresses everywhere";
    acceptors_refused(
        "acceptors ff02::1 7000",
        &format!("11: ff02::1 and 239.0.0.1 cannot reach each other; {either}"),
    );
    let todo = "write the group's address, or `unicast`, as in `acceptors 239.0.0.1 7000`";
    acceptors_refused(
        "acceptors ff02::1%eth0 7000",
        &format!("11: ff02::1%eth0 has more than an IPv6 address; {todo}"),
    );
}

#[test]
fn a_port_that_is_none_is_refused() {
    for port in ["0", "65536", "-1", "+1", "http", "99999999999999999999"] {
        let expected = format!(
            "21: {port} is not a port; write a number from 1 to 65535, as in `acceptors 239.0.0.1 7000`"
        );
        acceptors_refused(&format!("acceptors 239.0.0.1 {port}"), &expected);
    }
}

#[test]
fn acceptor_ids_that_are_none_are_refused() {
    for id in ["65536", "-1", "1,2,3", "a"] {
        let expected = format!(
            "28: {id} is not an acceptor's id; write numbers from 0 to 65535, separated by spaces, \
             as in `acceptors 239.0.0.1 7000 1 2 3`"
        );
        acceptors_refused(&format!("acceptors 239.0.0.1 7000 7 {id}"), &expected);
    }
}

#[test]
fn an_acceptor_id_written_twice_is_refused() {
    acceptors_refused(
        "acceptors 239.0.0.1 7000 1 2 01",
        "30: acceptor 1 is listed twice; write each id once, as in `acceptors 239.0.0.1 7000 1 2 3`",
    );
}

#[test]
fn numbers_out_of_their_bounds_are_refused() {
    for ttl in ["0", "256", "x"] {
        let expected = format!("5: {ttl} is not a ttl; write a number of hops from 1 to 255, as in `ttl 1`");
        refused(&format!("ttl {ttl}"), &expected);
    }
    for mtu in ["0", "1279", "9217", "1500B"] {
        let expected =
            format!("5: {mtu} is not an mtu; write a number of bytes from 1280 to 9216, as in `mtu 1500`");
        refused(&format!("mtu {mtu}"), &expected);
    }
    for rate in ["0", "4294967296", "1e6", "unlimited"] {
        let expected = format!(
            "6: {rate} is not a rate; write values per second from 1 to 4294967295, or `none`, \
             as in `rate 100000`"
        );
        refused(&format!("rate {rate}"), &expected);
    }
}

#[test]
fn a_duration_without_a_unit_is_refused() {
    refused(
        "heartbeat 2",
        "11: 2 has no unit; write us, ms, s, m, h or d after the number, as in `heartbeat 2s`",
    );
    refused(
        "suspect 2.5",
        "9: 2.5 has no unit; write us, ms, s, m, h or d after the number, as in `suspect 5s`",
    );
}

#[test]
fn what_is_no_duration_is_refused() {
    for text in ["s", "2y", "2S", "-2s", ".s", "1,000ms", "1,5s", "1.2.3s", "1e+s", "soon", "2s2s"] {
        let expected = format!(
            "11: {text} is not a duration; write a number and us, ms, s, m, h or d, as in `heartbeat 2s`"
        );
        refused(&format!("heartbeat {text}"), &expected);
    }
    refused(
        "heartbeat 1.0000001s",
        "11: 1.0000001s is finer than a microsecond; write fewer digits, as in `heartbeat 2s`",
    );
}

#[test]
fn durations_out_of_their_bounds_are_refused() {
    for text in ["0s", "999us", "0.999999ms", "601s", "2d"] {
        let expected =
            format!("11: {text} is out of range; write a duration from 1ms to 10m, as in `heartbeat 2s`");
        refused(&format!("heartbeat {text}"), &expected);
    }
    refused("suspect 61m", "9: 61m is out of range; write a duration from 1ms to 60m, as in `suspect 5s`");
}

#[test]
fn sizes_that_are_none_or_out_of_bounds_are_refused() {
    let todo = "write a size from 64KiB to 1024MiB, in bytes or with the suffix k, M, KiB, MiB or GiB, \
                as in `buffer 4MiB`";
    for text in ["4TiB", "4K", "4mb", "1.5MiB", "MiB", "-1", "99999999999999999999"] {
        refused(&format!("buffer {text}"), &format!("8: {text} is not a size; {todo}"));
    }
    for text in ["0", "65535", "65k", "1025MiB", "2GiB", "9999999999999999M"] {
        refused(&format!("buffer {text}"), &format!("8: {text} is out of range; {todo}"));
    }
    let todo = "write a duration from 10ms to 60m, or `off`, as in `status 1s`";
    refused("status 9ms", &format!("8: 9ms is out of range; {todo}"));
    let todo = "write a number and us, ms, s, m, h or d, or `off`, as in `status 1s`";
    refused("status never", &format!("8: never is not a duration; {todo}"));
    let todo = "write a size from 0 to 65536MiB, in bytes or with the suffix k, M, KiB, MiB or GiB, as in `reserve 1024MiB`";
    refused("reserve 65537MiB", &format!("9: 65537MiB is out of range; {todo}"));
    refused("reserve all", &format!("9: all is not a size; {todo}"));
}

#[test]
fn what_is_no_interface_is_refused() {
    let todo = "write the name of an interface or its own address, as in `interface eth0`";
    for (text, what) in [
        ("10.0.0.300", "is not an IP address"),
        ("239.0.0.1", "is a multicast group"),
        ("0.0.0.0", "is no interface's own address"),
        ("255.255.255.255", "is no interface's own address"),
        ("fe80::1%eth0", "has more than an IPv6 address"),
        ("10.0.0.0/8", "cannot be the name of an interface"),
        ("sixteen-letters-", "cannot be the name of an interface"),
    ] {
        refused(&format!("interface {text}"), &format!("11: {text} {what}; {todo}"));
    }
}

#[test]
fn a_suspicion_no_longer_than_the_heartbeat_is_refused() {
    refused(
        "suspect 2s",
        "9: suspect, 2s, is not longer than heartbeat, 2s by default; \
         write for example `suspect 5s`, or `heartbeat 800ms`",
    );
    refused(
        "heartbeat 60s",
        "11: suspect, 5s by default, is not longer than heartbeat, 1m; \
         write for example `suspect 150s`, or `heartbeat 2s`",
    );
    assert_eq!(
        says(&format!("{FOUR}suspect 1ms\nheartbeat 2ms")),
        "paxos.conf:6:11: suspect, 1ms, is not longer than heartbeat, 2ms; write for example `suspect 5ms`"
    );
}

#[test]
fn a_time_that_was_not_understood_is_not_compared() {
    refused(
        "suspect 1\n",
        "9: 1 has no unit; write us, ms, s, m, h or d after the number, as in `suspect 5s`",
    );
}
