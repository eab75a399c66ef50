"""Single faults of names, neighbours, paths and switches."""

import json
import os
import signal
import subprocess
import sys
import time

from cluster import Process
from lab import (
    FAST,
    PAXOS,
    TIMEOUT,
    Host,
    Lab,
    await_members,
    sh,
    start_cluster,
    start_member,
    values,
    wait_for,
)

OLD = os.environ.get("OLD_PAXOS_BIN", PAXOS)
SILENT_SERVER = """import socket, sys, time
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 53))
print("listening", file=sys.stderr, flush=True)
time.sleep(600)"""


def neighbour(lab, program=PAXOS):
    """A host passes from one cluster to another. Both go on, each with its own values."""
    hosts = [lab.host().plug() for _ in range(5)]
    red, blue = hosts[:3], [hosts[0], *hosts[3:]]
    ours, theirs = (lab.conf([host.v4 for host in some]) for some in (red, blue))
    members = start_cluster(red, ours)
    await_members(members)
    order = red[2].submit(ours, "first\n")
    red[0].kill()
    newcomers = start_cluster(blue, theirs, program)
    members = members[2:] + newcomers
    foreign = blue[2].submit(theirs, "blue\n", program)
    await_members(newcomers)
    red[0].processes[-1].logs("in ballot")
    for n in range(5):
        order += red[2].submit(ours, f"red {n}\n")
    members[0].logs("belongs to another cluster")
    red[2].start("learner", 1, ours).prints(order)
    blue[2].start("learner", 1, theirs).prints(foreign)
    assert all(member.runs() for member in members), "a process has ended"


def old_neighbour(lab):
    """The same beside an established cluster of the previous release."""
    neighbour(lab, OLD)


def named(lab):
    """A name keeps clusters apart even if they list the same addresses."""
    hosts = [lab.host().plug() for _ in range(3)]
    red, blue = (lab.conf([host.v4 for host in hosts], f"cluster {name}") for name in "ab")
    start_cluster(hosts, red)
    stranger = hosts[0].start("learner", 2, blue)
    hosts[1].start("learner", 1, red).prints(hosts[2].submit(red, "red\n"))
    hosts[0].processes[0].logs("configuration")
    assert not stranger.out.read_text()


def spelling(lab):
    """A log stays usable when addresses become names, and the other way round."""
    hosts, order = [lab.host().plug() for _ in range(3)], ""
    lab.publish_names()
    for how in ["v4", "name", "v4"]:
        conf = lab.conf([getattr(host, how) for host in hosts], FAST + "data data%i\nkey none\n")
        start_cluster(hosts, conf)
        order += hosts[1].submit(conf, values(how, 500))
        hosts[2].start("learner", 1, conf).prints(order)
        for host in hosts:
            host.kill()


def upgrade(lab):
    """Both releases serve each other while the hosts of a cluster with names are upgraded."""
    hosts, order = [lab.host().plug() for _ in range(3)], ""
    outside = lab.host().plug()
    lab.publish_names()
    conf = lab.conf([host.name for host in hosts], FAST + "data data%i\nkey none\n")
    await_members(start_cluster(hosts, conf, OLD))
    for n in range(4):
        if n:
            hosts[n - 1].kill()
            start_member(hosts[n - 1], n, conf)
        for writer, reader in [(PAXOS, OLD), (OLD, PAXOS)]:
            order += outside.submit(conf, values(n, 500), writer)
            learner = outside.start("learner", 1, conf, program=reader)
            learner.prints(order)
            learner.stop()


def silent_resolver(lab):
    """A name that gets no answer costs only its own host, and the log blames the resolver."""
    hosts = [lab.host().plug() for _ in range(2)]
    lab.publish_names()
    conf = lab.conf(["gone.test", *(host.name for host in hosts)])
    for n, host in enumerate(hosts, 2):
        host.etc("resolv.conf", "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n")
        host.start("-c", SILENT_SERVER, program=sys.executable).logs("listening")
        start_member(host, n, conf)
    learner = hosts[0].start("learner", 1, conf)
    learner.prints(hosts[1].submit(conf, "value\n"))
    learner.logs("the resolver does not answer for gone.test")
    learner.stop()


def link_local(lab):
    """Hosts have only link-local addresses. One with two links must be told which to use."""
    *hosts, outside = [lab.host().plug([f"fe80::{n}"]) for n in range(1, 5)]
    conf = lab.conf([f"[fe80::{host.number}]" for host in hosts])
    start_cluster(hosts, conf)
    hosts[0].start("learner", 1, conf).prints(outside.submit(conf, values("local", 100)))
    outside.sh("ip link add side0 up type veth; ip address add fe80::9/64 dev side0 nodad")
    outside.start("check", conf).logs("write `interface NAME`")


def longest_pause(host, conf, learner, seconds):
    client = host.start("client", 1, conf, stdin=subprocess.PIPE)
    size, longest, last = learner.out.stat().st_size, 0, None
    end = time.monotonic() + seconds
    while (now := time.monotonic()) < end:
        os.write(client.stdin.fileno(), b"x" * 200 + b"\n")
        time.sleep(0.002)
        longest = max(longest, now - (last or now))
        if size != (size := learner.out.stat().st_size):
            last = now
    client.communicate(timeout=TIMEOUT)
    assert last and client.returncode == 0, "the values are not delivered"
    return round(longest * 1000)


def power_off(lab):
    """Hosts that do not answer ARP never fill the leader's send buffer."""
    hosts = [lab.host().plug() for _ in range(5)]
    conf = lab.conf([host.v4 for host in hosts], "")
    members = start_cluster(hosts, conf)
    await_members(members)
    learner = hosts[2].start("learner", 1, conf)
    learner.prints(hosts[2].submit(conf, "first\n"))
    for host in hosts[3:]:
        host.kill()
    killed = longest_pause(hosts[2], conf, learner, 7)
    for host in hosts[3:]:
        host.power_off()
    for host in hosts[:3]:
        host.sh("ip neighbour flush dev eth0")  # as the kernel does within a minute
    off = longest_pause(hosts[2], conf, learner, 7)
    print(f"longest pause: {killed} ms with two acceptors killed, {off} ms with their hosts off")
    assert all("could not send" not in member.err.read_text() for member in members)


def tunnel(lab: Lab) -> None:
    """From a fourth host, `status` names the idle paths that drop long packets. Its advice mends them."""
    *hosts, outside = [lab.host().plug() for _ in range(4)]
    conf = lab.conf([host.v4 for host in hosts])
    sh(f"ip link set {hosts[2].port} mtu 1420")
    start_cluster(hosts[:2], conf)
    start_member(hosts[2], 3, conf, OLD)

    def finding() -> str:
        status = outside.start("status", conf)
        status.wait(TIMEOUT)
        return " ".join(status.out.read_text().split()).partition("path-mtu")[2]

    wait_for("status names the path", lambda: f"to A3 at {hosts[2].v4}:7000" in finding())
    for host in hosts:
        host.sh("ip link set eth0 mtu 1420")
    wait_for("the finding is gone", lambda: not finding())
    hosts[2].submit(conf, values("long", 100, 3000))


def shaper(lab: Lab) -> None:
    """The leader counts what the queue of its own interface drops, and a dead peer adds nothing to that."""
    *hosts, outside = [lab.host().plug() for _ in range(4)]
    conf = lab.conf([host.v4 for host in hosts])
    members = start_cluster(hosts, conf)
    await_members(members)
    members[2].stop()

    def unsent() -> int:
        status = outside.start("status", conf, "--json")
        status.wait(TIMEOUT)
        return sum(process["packets_unsent"] for process in json.loads(status.out.read_text())["processes"])

    outside.submit(conf, values("wide", 500, 1000))
    assert unsent() == 0
    hosts[0].sh("tc qdisc add dev eth0 root tbf rate 4mbit burst 8k limit 12k")
    text = values("narrow", 200, 1000)
    wait_for("the drops are counted", lambda: outside.submit(conf, text) and unsent() > 0)


class SharedHosts:
    """Three hosts, each with a node and a learner in the same groups. The last also has a client."""

    def __init__(self, lab: Lab, addresses: list[str], may_send_igmp: bool = False) -> None:
        self.hosts = [lab.host().plug() for _ in range(3)]
        self.conf, self.order = lab.path / "paxos.conf", ""
        self.rights = f"--bounding-set={'+' if may_send_igmp else '-'}net_raw"
        roles = ["clients", "proposers", "acceptors", "learners"]
        lines = "".join(f"{role} {addresses[n]} {5000 + n}\n" for n, role in enumerate(roles))
        self.conf.write_text(f"{lines}interface eth0\n{FAST}data none\n")
        for host in self.hosts:
            self.start(host, "node")
        self.learners = [self.start(host, "learner") for host in self.hosts]
        self.client = self.start(self.hosts[2], "client")
        self.deliver("the start")

    def start(self, host: Host, role: str) -> Process:
        words = [self.rights, PAXOS, role, host.number, self.conf]
        return host.start(*words, stdin=subprocess.PIPE, program="setpriv")

    def deliver(self, after: str) -> None:
        """The next query is much further away than the timeout, so only a renewal helps."""
        begun = time.monotonic()
        os.write(self.client.stdin.fileno(), f"{after}\n".encode())
        self.order += f"{after}\n"
        for learner in self.learners:
            learner.prints(self.order)
        print(f"after {after}, all learners had a new value in {time.monotonic() - begun:.1f} s")

    def interrupt(self, hosts: list[Host], setting: str) -> None:
        """Takes ports `down`, or out of the switch with `nomaster`, where the link stays up."""
        sh("; ".join(f"ip link set {host.port} {setting}" for host in hosts))
        time.sleep(0.3)
        sh("; ".join(f"ip link set {host.port} master {host.lab.bridge} up" for host in hosts))


FOUR_ADDRESSES = [f"239.255.0.{n}" for n in range(1, 5)]


def replugged(lab: Lab, addresses: list[str] = FOUR_ADDRESSES) -> None:
    """Processes without privileges get back the groups that they share with others on their host."""
    lan = SharedHosts(lab, addresses)
    lan.interrupt(lan.hosts[1:], "down")
    lan.deliver("two lost links")
    lan.interrupt(lan.hosts, "down")
    lan.deliver("a restart of the switch")
    time.sleep(2.5)  # The renewals for the links must not mend the next fault.
    lan.interrupt(lan.hosts, "nomaster")
    lan.deliver("a restart that no link shows")
    lan.interrupt(lan.hosts[:1], "nomaster")
    lan.deliver("the loss of one host's groups")


def one_address(lab: Lab) -> None:
    """The same where even the client holds the group of the nodes."""
    replugged(lab, ["239.0.0.1"] * 4)


def stopped_member(lab: Lab) -> None:
    """With CAP_NET_RAW, a process gets its groups back although another one never leaves them."""
    lan = SharedHosts(lab, FOUR_ADDRESSES, may_send_igmp=True)
    for learner in lan.learners[1:]:
        learner.send_signal(signal.SIGSTOP)
    del lan.learners[1:]
    lan.interrupt(lan.hosts[1:], "down")
    lan.deliver("two lost links")


def querier(lab: Lab) -> None:
    """Nobody renews the memberships, then the switch gives up on its querier, and then one comes."""

    def query(timers: str) -> None:
        sh(f"ip link set {lab.bridge} type bridge {timers}")
        sh("; ".join(f"ip link set {lab.bridge}-router type bridge mcast_querier {on}" for on in (0, 1)))

    lan = SharedHosts(lab, FOUR_ADDRESSES)
    query("mcast_membership_interval 400")
    time.sleep(4.5)
    lan.deliver("the expiry of the memberships")
    query("mcast_querier_interval 50")
    time.sleep(5)
    lan.deliver("the end of the querier")
    query("mcast_querier_interval 25500 mcast_membership_interval 26000")
    time.sleep(0.5)
    lan.deliver("a late querier")


CASES = [neighbour, old_neighbour, named, spelling, upgrade, silent_resolver, link_local, power_off]
CASES += [tunnel, shaper, replugged, one_address, stopped_member, querier]
BY_NAME = {case.__name__: case for case in CASES}
for name in sys.argv[1:] or BY_NAME:
    with Lab() as lab:
        BY_NAME[name](lab)
    print(f"{name}: ok")
