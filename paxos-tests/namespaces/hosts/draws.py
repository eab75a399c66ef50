"""Draws host set-ups. In each, `paxos check` names the problem, or the cluster works, and goes on
when a minority of its hosts loses power."""

import random
import sys
import time
from types import SimpleNamespace

from lab import FAST, TIMEOUT, Lab, await_members, start_cluster, values

CHOICES = {
    "size": [3, 3, 5],
    "spelling": ["addresses", "names", "names", "mixed"],
    "stack": ["v4", "v6", "dual", "dual with v6 names"],
    "own_name_is_loopback": [False, True],
    "names_are_late": [False, True],
    "second_card": [None, "unnamed", "named"],
    "link_and_mtu": [(1500, 1500)] * 4 + [(1450, 1450), (1450, 1400), (9000, 9000), (1450, 1500)],
    "firewall": [False, True],
    "neighbour": [False, True],
    "key": [False, False, True],
}


def prepare(host, draw):
    if draw.second_card:  # it comes first, has the default route, and leads nowhere
        host.sh(f"""ip link add side0 up type veth peer name side1; ip link set side1 up
                    ip address add 10.1.{host.number}.2/24 dev side0
                    ip route add default via 10.1.{host.number}.1""")
    addresses = {"v4": [host.v4], "v6": [host.v6]}.get(draw.stack, [host.v4, host.v6])
    host.plug(addresses, draw.link_and_mtu[0])
    host.sh("""iptables -t raw -A PREROUTING -f -j DROP
               ip6tables -t raw -A PREROUTING -m frag -j DROP 2>/dev/null || true""")
    for tables in ["iptables", "ip6tables"] if draw.firewall else []:
        host.sh(f"""{tables} -A INPUT -p udp -m multiport --dports 5000,6000,7000,7380,8000 -j ACCEPT
                    {tables} -A INPUT -p udp -j DROP""")


def publish_names(hosts, draw):
    def addresses(host, asker):
        if host is asker and draw.own_name_is_loopback:
            return ["127.0.1.1"]
        found = {"v4": [host.v4], "dual": [host.v6, host.v4]}.get(draw.stack, [host.v6])
        if draw.second_card == "named" and host.v4 in found:
            found.insert(0, f"10.1.{host.number}.2")
        return found

    for asker in hosts:
        lines = (f"{ip} {host.name}\n" for host in hosts for ip in addresses(host, asker))
        asker.etc("hosts", "".join(lines))


def run(lab, draw, chance):
    def spell(host):
        if draw.spelling == "names" or (draw.spelling == "mixed" and chance.random() < 0.5):
            return host.name
        return f"[{host.v6}]" if "v6" in draw.stack else host.v4

    hosts = [lab.host() for _ in range(draw.size)]
    others = [lab.host() for _ in range(draw.size - 1 if draw.neighbour else 0)]
    for host in lab.hosts:
        prepare(host, draw)
    link, mtu = draw.link_and_mtu
    more = f"{FAST}mtu {mtu}\n"
    if draw.key:  # the neighbour has the same one
        assert hosts[0].start("keygen", lab.path / "key").wait(TIMEOUT) == 0
        more += "key key\n"
    confs = {host: lab.conf([spell(one) for one in hosts], more) for host in hosts}
    # One proposer survives.
    spared = chance.choice(hosts[:2])
    doomed = chance.sample([host for host in hosts if host is not spared], draw.size // 2)
    writer, reader = chance.choices([host for host in hosts if host not in doomed], k=2)

    publish_names(lab.hosts, draw)
    check = writer.start("check", confs[writer])
    assert (check.wait(TIMEOUT) != 0) == (mtu > link), "check is wrong"
    if mtu > link:
        check.logs(f"takes only {link} bytes")
        return "check names the MTU"

    for host in lab.hosts if draw.names_are_late else []:
        host.etc("hosts", "")
    members = start_cluster(hosts, confs[spared])
    learner = reader.start("learner", 1, confs[reader])
    time.sleep(0.3 * draw.names_are_late)
    publish_names(lab.hosts, draw)
    await_members(members)
    if others:  # its file lists one of our hosts for its acceptor 1 and proposer 1
        theirs = lab.conf([spell(host) for host in [hosts[0], *others]], more)
        members += [host.start("acceptor", n, theirs) for n, host in enumerate(others, 2)]
        members.append(others[0].start("proposer", 2, theirs))
        foreign = others[0].submit(theirs, values("theirs", 10))
    order = writer.submit(confs[writer], values("before", 500))
    assert all(member.runs() for member in members), "a process has ended"
    for host in doomed:
        host.power_off()
    order += writer.submit(confs[writer], values("after", 500))
    learner.prints(order)
    if others:
        others[1].start("learner", 1, theirs).prints(foreign)
    return "works"


def main(count, first=1):
    for seed in range(first, first + count):
        chance = random.Random(seed)
        draw = SimpleNamespace(**{name: chance.choice(among) for name, among in CHOICES.items()})
        try:
            with Lab() as lab:
                print(f"seed {seed}: {run(lab, draw, chance)}")
        except Exception:
            print(f"{vars(draw)}\nTo see it again: paxos-tests/namespaces/hosts/run.sh draws 1 {seed}")
            raise


main(*map(int, sys.argv[1:]))
