//! Packets to single hosts.

use super::*;

#[test]
fn packets_to_one_host_that_do_not_arrive_are_named() {
    let mut world = World::new(2);
    world.run(3 * SECOND, |travel| travel.group.is_some() || travel.broadcast || travel.to != 1);
    let (names, what) = world.found(0);
    assert_eq!(names, ["direct-blocked"]);
    assert!(
        what.starts_with("h2 blocks the unicast packets that h1 sends to its port 5000, 6000, 7000 and 8000"),
        "{what}"
    );
}

#[test]
fn a_port_that_a_firewall_keeps_closed_for_all_but_answers_is_named_with_the_way_to_open_it() {
    let mut world = World::new(3);
    world.run(3 * SECOND, |travel| travel.to != 1 || travel.port != Some(7000));
    for host in 0..3 {
        let findings = world.findings(host);
        assert_eq!(findings.len(), 1, "{findings:?}");
        assert_eq!(
            findings[0].message,
            "h2 blocks the unicast packets that h1 and h3 send to its port 7000, where its processes receive answers"
        );
        assert!(findings[0].advice.starts_with(
            "as root on h2: `iptables -I INPUT -p udp -m multiport --dports 7000 -j ACCEPT`; where firewalld runs \
             `firewall-cmd --permanent --add-port=7000/udp && firewall-cmd --reload`"
        ));
    }
}

#[test]
fn with_the_ports_of_the_groups_open_and_all_others_closed_there_is_no_problem() {
    let mut world = World::new(2);
    let direct = |travel: &Travel| travel.group.is_none() && !travel.broadcast && travel.port.is_none();
    world.run(3 * SECOND, |travel| !direct(&travel));
    for finding in world.findings(0) {
        assert_eq!((finding.severity, finding.kind), (Severity::Warning, "direct-blocked"));
    }
}

#[test]
fn what_a_firewall_drops_before_a_slow_doctor_has_sent_something_is_no_loss() {
    let mut world = World::new(2);
    let sends = 250 * MS;
    world.run(3 * SECOND, |travel| travel.to != 1 || travel.group.is_some() || travel.at >= sends);
    for host in 0..2 {
        assert_eq!(world.findings(host), []);
    }
}
