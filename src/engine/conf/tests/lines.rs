//! Errors about lines and keys, and how many are reported.

use super::*;

#[test]
fn a_group_line_without_address_or_port_is_refused_at_its_end() {
    acceptors_refused(
        "acceptors # soon",
        "10: `acceptors` has no address and no port; write both, as in `acceptors 239.0.0.1 7000`",
    );
    acceptors_refused(
        "acceptors 239.0.0.1",
        "20: `acceptors` has no port; write it after the address, as in `acceptors 239.0.0.1 7000`",
    );
}

#[test]
fn an_address_and_a_port_in_one_are_taken_apart() {
    acceptors_refused(
        "acceptors 239.0.0.9:7001",
        "11: 239.0.0.9:7001 is an address and a port in one; write them apart, \
         as in `acceptors 239.0.0.9 7001`",
    );
}

#[test]
fn a_misspelt_key_gets_a_suggestion() {
    for (word, key) in [
        ("hartbeat", "heartbeat"),
        ("mut", "mtu"),
        ("TTL", "ttl"),
        ("client", "clients"),
        ("buffers", "buffer"),
        ("intreface", "interface"),
    ] {
        refused(&format!("  {word} 1"), &format!("3: `{word}` is not a key; did you mean `{key}`?"));
    }
}

#[test]
fn an_unknown_key_gets_the_list_of_keys() {
    refused(
        "colour blue",
        "1: `colour` is not a key; the keys are clients, proposers, acceptors, learners, interface, ttl, \
         mtu, heartbeat, suspect, rate, buffer, status, reserve, keep, cache, data, key, encrypt, cluster, continues, founders",
    );
}

#[test]
fn a_key_with_an_equals_sign_or_a_colon_is_told_about_the_space() {
    refused("ttl=3", "1: `ttl=3` is not a key; write a space after the key, as in `ttl 1`");
    refused("mtu: 1500", "1: `mtu:` is not a key; write a space after the key, as in `mtu 1500`");
}

#[test]
fn a_key_written_twice_is_refused_and_the_first_line_named() {
    refused("acceptors 239.0.0.1 9000", "1: `acceptors` is written twice, first in line 3; keep one of them");
}

#[test]
fn the_second_of_two_lines_is_looked_at_as_well() {
    assert_eq!(
        says(&format!("{FOUR}ttl 1\nttl 0")),
        "paxos.conf:6:1: `ttl` is written twice, first in line 5; keep one of them\n\
         paxos.conf:6:5: 0 is not a ttl; write a number of hops from 1 to 255, as in `ttl 1`"
    );
}

#[test]
fn a_missing_group_line_is_named() {
    assert_eq!(
        says("clients 239.0.0.1 5000\nacceptors 239.0.0.1 7000\nlearners 239.0.0.1 8000\n"),
        "paxos.conf: the line `proposers` is missing; write it, as in `proposers 239.0.0.1 6000`"
    );
}

#[test]
fn a_misspelt_group_line_is_not_called_missing_too() {
    assert_eq!(
        says(&FOUR.replace("learners", "learner")),
        "paxos.conf:4:1: `learner` is not a key; did you mean `learners`?"
    );
}

#[test]
fn extra_columns_are_refused() {
    refused("ttl 1 hop", "7: hop is one word too many; write one value only, as in `ttl 1`");
    assert_eq!(
        says(&FOUR.replace("8000", "8000 1 2 3")),
        "paxos.conf:4:26: 1 is one word too many; write an address and a port only, \
         as in `learners 239.0.0.1 8000`"
    );
}

#[test]
fn a_key_without_a_value_is_refused_at_its_end() {
    refused(" rate #", "6: `rate` has no value; write one, as in `rate 100000`");
}

#[test]
fn two_roles_in_one_group_are_refused_and_the_first_line_named() {
    assert_eq!(
        says(&FOUR.replace("8000", "5000")),
        "paxos.conf:4:11: 239.0.0.1 5000 is the group of `clients` already, in line 1; \
         write another address or another port"
    );
    let upside_down: Vec<&str> = FOUR.lines().rev().collect();
    assert_eq!(
        says(&upside_down.join("\n").replace("8000", "5000")),
        "paxos.conf:4:11: 239.0.0.1 5000 is the group of `learners` already, in line 1; \
         write another address or another port"
    );
}

#[test]
fn all_problems_are_reported_in_the_order_of_the_file() {
    let text = "clients 10.0.0.1 0 x\nttl 0 # é\né ttl\nproposers 239.0.0.1 6000\n\
                heartbeat 6s\nlearners 239.0.0.1 6000";
    assert_eq!(
        says(text),
        "\
paxos.conf:1:9: 10.0.0.1 is not a multicast group; write an address from 224.0.0.0 to 239.255.255.255, or `unicast`, \
as in `clients 239.0.0.1 5000`
paxos.conf:1:18: 0 is not a port; write a number from 1 to 65535, as in `clients 239.0.0.1 5000`
paxos.conf:1:20: x is one word too many; write an address and a port only, as in `clients 239.0.0.1 5000`
paxos.conf:2:5: 0 is not a ttl; write a number of hops from 1 to 255, as in `ttl 1`
paxos.conf:3:1: `é` is not a key; the keys are clients, proposers, acceptors, learners, interface, ttl, mtu, \
heartbeat, suspect, rate, buffer, status, reserve, keep, cache, data, key, encrypt, cluster, continues, founders
paxos.conf:5:11: suspect, 5s by default, is not longer than heartbeat, 6s; \
write for example `suspect 15s`, or `heartbeat 2s`
paxos.conf:6:10: 239.0.0.1 6000 is the group of `proposers` already, in line 4; \
write another address or another port
paxos.conf: the line `acceptors` is missing; write it, as in `acceptors 239.0.0.1 7000`"
    );
}

#[test]
fn columns_count_characters() {
    refused("ttl\u{a0}1 ééé x", "7: ééé is one word too many; write one value only, as in `ttl 1`");
    assert!(says("\u{feff}ttl 0").starts_with("paxos.conf:1:5: 0 is not a ttl;"));
}

#[test]
fn many_problems_are_cut_short_and_counted() {
    let said = says(&format!("{FOUR}{}", "nonsense\n".repeat(27)));
    assert_eq!(said.lines().count(), 21);
    assert_eq!(said.lines().last(), Some("paxos.conf: and 7 more problems"));
    let said = says(&format!("{FOUR}{}", "nonsense\n".repeat(21)));
    assert_eq!(said.lines().last(), Some("paxos.conf: and 1 more problem"));
}

#[test]
fn long_and_unprintable_words_are_shortened_and_escaped() {
    let said = says(&format!("{FOUR}{}", "x".repeat(1_000_000)));
    assert!(said.len() < 300 && said.contains(&format!("`{}…`", "x".repeat(40))), "{said}");
    let said = says(&format!("{FOUR}ttl \u{1b}[31m\0\u{202e}'\\"));
    assert!(said.contains(" \\u{1b}[31m\\0\\u{202e}'\\ is not a ttl;"), "{said}");
}

#[test]
fn an_empty_file_is_called_empty() {
    for text in ["", "\u{feff}", " \r\n\t\n"] {
        assert_eq!(
            says(text),
            "paxos.conf: the file is empty; write the lines `clients`, `proposers`, `acceptors` and \
             `learners`, each as `clients 239.0.0.1 5000`"
        );
    }
    assert_eq!(says("# to do").lines().count(), 4);
}
