//! What is wrong with the host itself.

use super::*;

#[test]
fn each_fault_of_the_host_is_named() {
    let mut world = World::new(2);
    world.run(3 * SECOND, |_| true);
    let survey = world.survey(0);
    let check = |kind: &str, change: &dyn Fn(&mut Facts)| {
        let mut facts = facts(&world.conf, 0);
        change(&mut facts);
        let found = findings(&facts, &survey);
        assert_eq!(names_of(&found).0, [kind], "{found:?}");
        found.into_iter().next().expect("one")
    };
    let small = check("buffer-small", &|facts| facts.receive.got = 212_992);
    assert_eq!(small.severity, Severity::Warning);
    assert!(small.advice.contains("sysctl -w net.core.rmem_max=4194304"));
    let small = check("buffer-small", &|facts| facts.send.asked = 64 << 20);
    assert_eq!(small.severity, Severity::Problem);
    check("link-mtu-small", &|facts| facts.link.mtu = Some(1400));
    check("several-addresses", &|facts| facts.link.more = vec![[192, 0, 2, 1].into()]);
    check("other-network", &|facts| facts.link.mask = Some([255, 255, 255, 254].into()));
    check("receive-drops", &|facts| facts.drops = 3);
    check("segmentation-off", &|facts| facts.sending = SendMode::Mmsg);
    check("coalescing-off", &|facts| facts.gro = false);
    let slow =
        check("slow-cipher", &|facts| (facts.has_fast_cipher, facts.conf.key) = (false, Some("k".into())));
    assert!(slow.severity == Severity::Warning && slow.advice.contains("virtual machine"));
    let keyless = Facts { has_fast_cipher: false, ..facts(&world.conf, 0) };
    assert!(findings(&keyless, &survey).is_empty());
    check("no-querier", &|facts| facts.querier = Querier::Silent);
    let filtered = check("no-querier", &|facts| facts.querier = Querier::Filtered);
    assert!(filtered.message.contains("firewall drops IGMP") && filtered.advice.contains("-p igmp"));
    // A Linux bridge floods while it knows no querier.
    let plain_bridge = check("no-querier", &|facts| {
        facts.querier = Querier::Silent;
        facts.bridge = Some(Bridge { name: "br0".into(), snooping: true, querier: false });
    });
    assert_eq!(plain_bridge.severity, Severity::Warning);
    check("reverse-path", &|facts| (facts.reverse_path, facts.reverse_path_drops) = (Some(1), Some(9)));
    let back = check("clock-step", &|facts| facts.steps = vec![-3_500_000_000]);
    assert!(back.message.contains("set back by 3.500 s"));
    check("cannot-send", &|facts| {
        let error = "Network is unreachable".into();
        facts.unsent = vec![Unsent { to: address(1), error, code: Some(libc::ENETUNREACH), packets: 7 }];
    });
}

#[test]
fn without_an_interface_it_is_said_that_nothing_leaves_the_host() {
    let text = CONF.replace("interface eth0\n", "");
    let mut world = World::with(vec![Conf::parse(&text, "paxos.conf").expect("it is right")]);
    world.run(SECOND, |_| true);
    let mut facts = facts(&world.conf, 0);
    (facts.link.loopback, facts.querier) = (true, Querier::NotNeeded);
    facts.link.choices = vec![("eth0".into(), [192, 0, 2, 7].into())];
    let found = findings(&facts, &world.survey(0));
    assert_eq!((names_of(&found).0, found[0].severity), (vec!["loopback-only"], Severity::Warning));
    assert!(found[0].advice.contains("`interface eth0` (192.0.2.7)"));
    facts.expected = Some(2);
    let found = findings(&facts, &world.survey(0));
    assert_eq!((names_of(&found).0[0], found[0].severity), ("loopback-only", Severity::Problem));
}

#[test]
fn an_interface_that_cannot_be_used_is_a_finding_with_its_advice() {
    let found = unusable("interface eth7 is down; bring it up (ip link set eth7 up)");
    assert_eq!(names_of(&found), (vec!["interface-unusable"], "interface eth7 is down".into()));
    assert_eq!(found[0].advice, "bring it up (ip link set eth7 up)");
}
