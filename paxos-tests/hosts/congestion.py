"""Imports values of 1 kB at full speed into three nodes with the settings of `paxos init`, over narrow links.

Every host sends on a link of its own. Each case prints a row, and a star marks a figure that misses its goal.
A case is named MBITS-QUEUE-MS, such as 20-short-30. Arguments select cases, and may contain wildcards.
The cases MBITS-lossy-MS have a queue of 400 kB, lose 2 % at random, and add up to 5 ms each way.

DURATION    seconds of each import (8); the shares and the ratio leave out the first two
IMPORTER    the importer's host: 1 has the leader (default), 2 a follower, and 4 no node
TCP         congestion control of the TCP flow in the second run of a case (cubic), or `none` to skip that run
SETTINGS    lines for the configuration, which replace those of `paxos init`
RESULTS     a directory that keeps the logs and counters of the processes
"""

import contextlib
import fnmatch
import os
import re
import shutil
import socket
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from lab import PAXOS, Host, Lab, sh, wait_for
from router import DESTINATION, PROTOCOL, Router, Shape, Traffic

DURATION, WARM_UP = float(os.environ.get("DURATION", 8)), 2
IMPORTER = int(os.environ.get("IMPORTER", 1))
TCP = os.environ.get("TCP", "cubic")
QUEUES = {"short": {"queue_bytes": 64_000}, "long": {"queue_packets": 1_000}}
CASES = {
    f"{mbits}-{queue}-{round_trip}": Shape(round_trip / 2000, mbits * 125_000, **QUEUES[queue])
    for mbits in (20, 100)
    for queue in QUEUES
    for round_trip in (0, 30)
}
CASES |= {
    f"{mbits}-lossy-{round_trip}": Shape(round_trip / 2000, mbits * 125_000, 400_000, loss=0.02, jitter=0.005)
    for mbits in (20, 50)
    for round_trip in (10, 100)
}
CASES["20-policer-0"] = Shape(0, 20 * 125_000, 64_000, is_policed=True)
# A value consists of five numbered cells, so that a repeat is known however it is cut into packets.
VALUES = 'BEGIN { for (n = 1; ; n++) printf "#%08d%190s%s", n, "", n % 5 ? " " : "\\n" }'
CELL = re.compile(rb"#(\d{8})")


@dataclass
class Outcome:
    warm_up: list[Traffic]
    traffic: list[Traffic]
    capacity: float  # the bytes that a link could carry after the warm-up
    values_per_second: float
    longest_wait: float
    elections: int

    def overload(self) -> float:
        return max(link.offered_bytes / sum(map(len, link.carried)) for link in self.traffic if link.carried)

    def first_copies(self, link: int) -> float:
        """The share of the link for packets that bring their host a part of a value for the first time."""
        seen: dict[int, set[bytes]] = {}

        def is_first(packet: bytes) -> bool:
            cells = seen.setdefault(packet[DESTINATION], set())
            before = len(cells)
            cells.update(CELL.findall(packet))
            return len(cells) > before

        for packet in self.warm_up[link].carried:
            is_first(packet)
        return sum(map(len, filter(is_first, self.traffic[link].carried))) / self.capacity

    def busiest_link(self) -> int:
        return max(range(len(self.traffic)), key=lambda link: self.traffic[link].offered_bytes)

    def tcp_share(self) -> float:
        segments = (packet for packet in self.traffic[0].carried if packet[PROTOCOL] == socket.IPPROTO_TCP)
        return sum(map(len, segments)) / self.capacity


class Client:
    def __init__(self, host: Host, number: int, conf: Path, stdin: object) -> None:
        self.acked = conf.with_name(f"acked-{number}")
        self.acked.write_text("0\n")
        self.process = host.start("client", number, conf, "--acked", self.acked, stdin=stdin)

    def decided(self) -> int:
        assert self.process.runs(), "a client has ended"
        return int(self.acked.read_text().split()[-1])


class Caller(Client):
    """Submits one short value at a time."""

    calls, called_at, longest_wait = 0, 0.0, 0.0

    def call_for(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while (now := time.monotonic()) < end:
            if self.decided() == self.calls:
                os.write(self.process.child.stdin.fileno(), b"call\n")
                self.calls, self.called_at = self.calls + 1, now
            time.sleep(0.02)
            self.longest_wait = max(self.longest_wait, time.monotonic() - self.called_at)


def configure(lab: Lab, hosts: list[Host]) -> Path:
    init = [PAXOS, "init", "--dir", lab.dir, *(host.v4 for host in hosts)]
    subprocess.run(init, check=True, capture_output=True)
    conf = lab.dir / "paxos.conf"
    lines = (conf.read_text() + os.environ.get("SETTINGS", "")).splitlines()
    conf.write_text("\n".join({line.partition(" ")[0]: line for line in lines}.values()) + "\n")
    return conf


def measure(lab: Lab, router: Router, shape: Shape, beside_tcp: bool) -> Outcome:
    *hosts, outside = lab.hosts
    conf = configure(lab, hosts)
    nodes = [h.start("node", h.number, conf, "--stats", lab.dir / f"{h.number}.json") for h in hosts]

    def elections() -> int:
        return sum(node.err.read_text().count("leading in ballot") for node in nodes)

    caller = Caller(hosts[2], 101, conf, subprocess.PIPE)
    nodes[0].logs("leading in ballot")
    caller.call_for(0.1)
    wait_for("the first call is answered", caller.decided)
    caller.call_for(0.7)
    if beside_tcp:
        server = outside.start("--server", "--forceflush", program="iperf3")
        wait_for("iperf3 listens", lambda: "listening" in server.out.read_text())
        flow = hosts[0].start("-c", outside.v4, "-C", TCP, "-t", int(DURATION) + 5, program="iperf3")
    caller.longest_wait, elections_before = 0, elections()
    with subprocess.Popen(["awk", VALUES], stdout=subprocess.PIPE) as source, contextlib.ExitStack() as stack:
        stack.callback(source.kill)
        importer = Client(lab.hosts[IMPORTER - 1], 100, conf, source.stdout)
        caller.call_for(WARM_UP)
        decided, warm_up, begun = importer.decided(), router.take_traffic(), time.monotonic()
        caller.call_for(DURATION - WARM_UP)
        traffic, seconds = router.take_traffic(), time.monotonic() - begun
        rate, elected = (importer.decided() - decided) / seconds, elections() - elections_before
    assert not beside_tcp or flow.runs(), "the TCP flow has ended"
    for node in nodes:
        assert node.runs(), "a node has ended"
        node.stop()
    return Outcome(warm_up, traffic, shape.rate * seconds, rate, caller.longest_wait, elected)


def run(name: str, beside_tcp: bool) -> Outcome:
    with Lab() as lab, contextlib.closing(Router([lab.host() for _ in range(4)], CASES[name])) as router:
        outcome = measure(lab, router, CASES[name], beside_tcp)
        if results := os.environ.get("RESULTS"):
            kept = Path(results, f"{name}-tcp" if beside_tcp else name)
            shutil.copytree(lab.dir, kept, ignore=shutil.ignore_patterns("data-*"), dirs_exist_ok=True)
        return outcome


def row(name: str) -> str:
    def cell(figure: float, least: float = 0, most: float = float("inf")) -> str:
        return f"{round(figure, 2)}{'' if least <= figure <= most else '*'}"

    alone, shape = run(name, beside_tcp=False), CASES[name]
    is_imperfect = shape.loss > 0 or shape.is_policed
    cells = [
        name,
        f"{alone.values_per_second:.0f}",
        cell(alone.overload(), most=1.25 if is_imperfect else 1.15),
        cell(alone.first_copies(alone.busiest_link()), least=0.7 if is_imperfect else 0.8),
        cell(alone.longest_wait, most=1),
        cell(alone.elections, most=0),
    ]
    if TCP != "none" and is_imperfect:
        cells += ["", ""]  # Random loss throttles TCP by itself.
    elif TCP != "none":
        shared = run(name, beside_tcp=True)
        cells += [cell(shared.first_copies(0), least=0.2), cell(shared.tcp_share(), least=0.2)]
    return f"| {' | '.join(cells)} |"


names = [name for pattern in sys.argv[1:] or ["*"] for name in fnmatch.filter(CASES, pattern)]
if not names:
    sys.exit(f"the cases are {', '.join(CASES)}")
if TCP != "none" and not shutil.which("iperf3"):
    sys.exit("iperf3 is missing; install it, or set TCP=none")
# The journals are in memory, so that the link is the only limit.
sh("mount -t tmpfs tmpfs /dev/shm")
os.environ["TMPDIR"] = "/dev/shm"
shares = "" if TCP == "none" else f" first copies beside {TCP} | {TCP} |"
print(f"| case | values/s | offered / carried | first copies | longest call, s | elections |{shares}")
for name in names:
    print(row(name))
