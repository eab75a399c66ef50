"""The rounds of the loads with one publisher and many subscribers, each behind a narrow link."""

import contextlib
from collections.abc import Iterator
from dataclasses import astuple

from cluster import BaseCluster
from lab import Lab, sh, wait_for

from ..builds import Build
from ..peer_loads import MOST_SUBSCRIBERS, PeerLoad
from ..schedule import Round, Site, Steps, in_steps
from .jetstream import JetStream
from .load import Load, Result, Stage
from .ours import Ours

SIZE, IN_FLIGHT = 1024, 64
# The bucket holds one whole run of packets, and the queue is that of a small switch.
LINK = "root tbf rate 20mbit burst 72kb limit 1mb"
# A run of packets is lost as a whole.
LOSS = "INPUT -i eth0 -m statistic --mode random --probability 0.01 -j DROP"


def fanout(stack: contextlib.ExitStack, _: Site, load: PeerLoad, transport: str, count: str) -> Round:
    lab = stack.enter_context(Lab())
    sh(f"ip link set {lab.bridge} type bridge mcast_snooping 0")
    hosts = [lab.host().plug() for _ in range(5 + int(count))]
    macs = {host: f"02:00:00:00:00:{host.number:02x}" for host in hosts}
    for host in hosts:
        sh(f"tc qdisc add dev {host.port} {LINK}")
        # All namespaces share one table of neighbours, whose limit spares only permanent entries.
        others = (other for other in hosts if other is not host)
        known = "".join(f"neigh add {other.v4} lladdr {macs[other]} dev eth0\n" for other in others)
        host.sh(f"ip link set eth0 address {macs[host]}; tc qdisc add dev eth0 {LINK}")
        host.sh(f"ip -batch - <<END\n{known}END")
    is_disturbed = int(count) == MOST_SUBSCRIBERS

    def measure(build: Build) -> Steps:
        with BaseCluster("fanout", wait_for) as cluster:
            stage = Stage(cluster, hosts[:3], hosts[3], hosts[5:], hosts[4], SIZE)
            is_ours, program = build.system == "ours", str(build.programs / "paxos")
            system = Ours(stage, program, transport == "multicast") if is_ours else JetStream(stage)
            flow = Load(system, stage, IN_FLIGHT)
            flow.open_window(1.5)
            results = [flow.measure(load.seconds), *(disturb(flow, load.seconds) if is_disturbed else ())]
        yield [figure for result in results for figure in astuple(result)]

    return in_steps(measure)


def disturb(flow: Load, seconds: float) -> Iterator[Result]:
    """The same cluster under loss, with a late joiner, and while that one is paused."""
    for host in flow.stage.subscribers:
        host.sh(f"iptables -A {LOSS}")
    flow.warm_up(1)
    yield flow.measure(seconds)
    for host in flow.stage.subscribers:
        host.sh(f"iptables -D {LOSS}")
    flow.warm_up(1)
    flow.spare = flow.system.add_spare()
    yield flow.measure(seconds)
    flow.system.pause_spare()
    flow.spare = None
    flow.warm_up(0.5)
    yield flow.measure(seconds)
