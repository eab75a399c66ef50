//! What a valid file means, and what `paxos check` prints of it.

use super::*;

#[test]
fn the_four_line_file_works_with_all_defaults() {
    let group = |port| Group::Multicast(SocketAddr::from(([239, 0, 0, 1], port)));
    let conf = conf("");
    assert_eq!(conf.path, Path::new("paxos.conf"));
    assert_eq!(conf.groups, [5000, 6000, 7000, 8000].map(group));
    assert_eq!(conf.acceptor_ids, [1, 2, 3]);
    assert_eq!(conf.interface, InterfaceSelector::Loopback);
    assert_eq!((conf.ttl, conf.mtu), (1, 1500));
    assert_eq!((conf.heartbeat, conf.suspect), (Duration::from_secs(2), Duration::from_secs(5)));
    assert_eq!((conf.rate, conf.buffer), (None, 4_194_304));
}

#[test]
fn every_key_says_what_it_should() {
    let conf = conf("interface eth0\nttl 3\nmtu 9000\nheartbeat 50ms\nsuspect 1.5s\nrate 7\nbuffer 66k\n");
    assert_eq!(conf.interface, InterfaceSelector::Named("eth0".to_string()));
    assert_eq!((conf.ttl, conf.mtu), (3, 9000));
    assert_eq!((conf.heartbeat, conf.suspect), (Duration::from_millis(50), Duration::from_millis(1500)));
    assert_eq!((conf.rate, conf.buffer), (Some(7), 66_000));
}

#[test]
fn acceptor_ids_are_sorted_and_known() {
    let text = FOUR.replace("7000", "7000 4 0 65535 2");
    let conf = Conf::parse(&text, "paxos.conf").expect("good");
    assert_eq!(conf.acceptor_ids, [0, 2, 4, 65535]);
    assert!(conf.is_acceptor(4) && !conf.is_acceptor(1));
}

#[test]
fn spaces_tabs_comments_blank_lines_carriage_returns_and_a_byte_order_mark_are_fine() {
    let dressed = "\u{feff}# groups\r\n\r\n  clients\t239.0.0.1  5000 # clients\r\n\
                   proposers 239.0.0.1 6000#p\r\nacceptors 239.0.0.1 7000 # 4 5 6\r\n \t \r\n\
                   learners 239.0.0.1 8000\r\n#ttl 9";
    assert_eq!(Conf::parse(dressed, "paxos.conf"), Ok(conf("")));
}

#[test]
fn durations_have_units_and_fractions() {
    for (text, micros) in
        [("1000us", 1000), ("1ms", 1000), ("0.5s", 500_000), ("01.250s", 1_250_000), ("0.05m", 3_000_000)]
    {
        assert_eq!(conf(&format!("heartbeat {text}")).heartbeat, Duration::from_micros(micros), "{text}");
    }
    assert_eq!(conf("suspect 60m").suspect, Duration::from_secs(3600));
}

#[test]
fn sizes_have_units() {
    for (text, bytes) in
        [("65536", 65_536), ("212992", 212_992), ("70k", 70_000), ("4M", 4_000_000), ("64KiB", 65_536)]
    {
        assert_eq!(conf(&format!("buffer {text}")).buffer, bytes, "{text}");
    }
    assert_eq!(conf("buffer 1024MiB").buffer, 1 << 30);
}

#[test]
fn an_interface_is_loopback_a_name_or_an_address() {
    assert_eq!(conf("interface loopback").interface, InterfaceSelector::Loopback);
    assert_eq!(conf("interface lo").interface, InterfaceSelector::Named("lo".to_string()));
    assert_eq!(
        conf("interface br-0a1b.100@x").interface,
        InterfaceSelector::Named("br-0a1b.100@x".to_string())
    );
    assert_eq!(conf("interface 10.0.0.7").interface, InterfaceSelector::Address([10, 0, 0, 7].into()));
}

#[test]
fn data_is_a_directory_beside_the_configuration_with_the_id_in_its_name() {
    let of = |path: &str, line: &str| {
        let conf = Conf::parse(&format!("{FOUR}{line}"), path).expect("good");
        conf.data_of(3).map(|directory| directory.display().to_string())
    };
    assert_eq!(of("/etc/paxos.conf", "").as_deref(), Some("/etc/data-3"));
    assert_eq!(of("paxos.conf", "data none"), None);
    assert_eq!(of("paxos.conf", "data votes").as_deref(), Some("votes"));
    assert_eq!(of("/etc/paxos.conf", "data v%i/%i").as_deref(), Some("/etc/v3/3"));
    assert_eq!(of("../paxos.conf", "data /var/lib/paxos/%i").as_deref(), Some("/var/lib/paxos/3"));
}

#[test]
fn a_file_of_keys_lies_beside_the_configuration() {
    let of = |path: &str, line: &str| {
        let conf = Conf::parse(&format!("{FOUR}{line}"), path).expect("good");
        conf.key_file().map(|file| file.display().to_string())
    };
    assert_eq!((of("paxos.conf", ""), of("paxos.conf", "key none")), (None, None));
    assert_eq!(of("/etc/paxos.conf", "key paxos.key").as_deref(), Some("/etc/paxos.key"));
    assert_eq!(of("../paxos.conf", "key /run/paxos.key").as_deref(), Some("/run/paxos.key"));
    assert_eq!((conf("").layout().trailer, conf("key k").layout().trailer), (0, 16));
}

#[test]
fn what_must_agree_is_one_text_per_meaning() {
    let expected = "clients 239.0.0.1 5000\nproposers 239.0.0.1 6000\n\
                    acceptors 239.0.0.1 7000 1 2 3\nlearners 239.0.0.1 8000\nmtu 1500\n";
    assert_eq!(conf("").agreed(), expected);
    let otherwise = "mtu 1500\nttl 9\nrate 5\nlearners  239.0.0.1 8000\nheartbeat 1s\ninterface eth0\n\
                     proposers 239.0.0.1 06000\nacceptors 239.0.0.1 7000 3 2 1 # the same\n\
                     suspect 60m\nbuffer 1M\nreserve 5M\nclients 239.0.0.1 5000\ndata d";
    assert_eq!(Conf::parse(otherwise, "other.conf").expect("good").agreed(), expected);
    assert_ne!(conf("mtu 9000").agreed(), expected);
    // What fits a packet depends on whether it is sealed, and not on the key.
    assert_eq!(conf("key a").agreed(), format!("{expected}sealed\n"));
    assert_eq!(conf("key b\nencrypt yes").agreed(), conf("key a").agreed());
    assert_eq!(conf("key none").agreed(), expected);
}

#[test]
fn check_prints_the_defaults_as_such() {
    let expected = "\
clients    239.0.0.1 5000
proposers  239.0.0.1 6000
acceptors  239.0.0.1 7000 1 2 3  # default ids
learners   239.0.0.1 8000
# interface  loopback            # default
# ttl        1                   # default
# mtu        1500                # default
# heartbeat  2s                  # default
# suspect    5s                  # default
# rate       none                # default
# buffer     4MiB                # default
# status     1s                  # default
# reserve    0                   # default
# keep       1GiB                # default
# cache      256MiB              # default
# data       data-%i             # default
# key        none                # default
# encrypt    no                  # default
";
    assert_eq!(conf("").to_string(), expected);
    assert_eq!(
        Conf::parse(expected, "").unwrap().text(),
        conf("").text(),
        "a saved copy has no further line"
    );
}

#[test]
fn check_prints_what_was_written_without_comment() {
    let text = "suspect 90s\nrate 9\nheartbeat 1.5s\nclients 239.0.0.1 1\nproposers 239.255.100.100 2\n\
                acceptors 239.0.0.1 3 5 4\nlearners 239.0.0.1 4\nttl 1\nmtu 1500\ninterface 10.0.0.1\n\
                 buffer 65537\nstatus off\nreserve 2048MiB\nkeep all\ncache 1024MiB\ndata votes/%i\nkey k\nencrypt yes";
    let expected = "\
clients    239.0.0.1       1
proposers  239.255.100.100 2
acceptors  239.0.0.1       3 4 5
learners   239.0.0.1       4
interface  10.0.0.1
ttl        1
mtu        1500
heartbeat  1500ms
suspect    90s
rate       9
buffer     65537
status     off
reserve    2GiB
keep       all
cache      1GiB
data       votes/%i
key        k
encrypt    yes
";
    assert_eq!(Conf::parse(text, "paxos.conf").expect("good").to_string(), expected);
}

#[test]
fn fifteen_acceptors_are_enough() {
    let line =
        |count| (0..count).fold("acceptors 239.0.0.1 7000".to_string(), |line, id| format!("{line} {id}"));
    let text = FOUR.replace("acceptors 239.0.0.1 7000", &line(15));
    assert_eq!(Conf::parse(&text, "paxos.conf").expect("good").acceptor_ids.len(), ACCEPTORS_MAX);
    acceptors_refused(&line(17), "61: 17 acceptors are too many; write 15 ids at most");
}

#[test]
fn one_port_at_two_addresses_is_fine() {
    let text = FOUR.replace("learners  239.0.0.1 8000", "learners  239.0.0.2 5000");
    assert!(Conf::parse(&text, "paxos.conf").is_ok());
}

#[test]
fn what_is_told_of_a_key_that_is_missing_is_what_holds() {
    let conf = conf("");
    for (index, key) in KEYS.iter().enumerate() {
        match key.default() {
            Some(default) => assert_eq!((key.text)(&conf), default, "{}", key.name),
            None => assert!(index < 4, "{} has no default", key.name),
        }
    }
}
