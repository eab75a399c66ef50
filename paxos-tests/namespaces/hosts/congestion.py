"""Imports values of 1 kB at full speed into three nodes with the settings of `paxos init`, over narrow links.

Every host sends on a link of its own. Each import prints a row, and a star marks a missed goal.
A case is named MBITS-QUEUE-MS, such as 20-short-30. Arguments select cases, and may contain wildcards.
The cases MBITS-lossy-MS have a queue of 400 kB, lose 2 % at random, and add up to 5 ms each way.
Two cases measure catch-up instead, on a host whose packets take 80 ms. In 20-cut-80 it has a node, which is
cut off for 3 s while the leader's link is half full. In 20-learner-80 it starts a learner, and 1 % is lost.

DURATION    seconds of each import (8); the shares and the ratio leave out the first two
IMPORTER    the importer's host: 1 has the leader (default), 2 a follower, and 4 no node
TCP         congestion control of the TCP flow in the second run of a case (cubic), or `none` to skip that run
SETTINGS    lines for the configuration, which replace those of `paxos init`, such as `buffer 208KiB`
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
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from cluster import Process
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
NEAR = Shape(0, 20 * 125_000, 400_000)
FAR = replace(NEAR, delay=0.08)
GATEWAY = "127.0.0.1:7080"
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
    def __init__(self, host: Host, number: int, conf: Path, stdin: object, *options: object) -> None:
        self.acked = conf.with_name(f"acked-{number}")
        self.acked.write_text("0\n")
        self.process = host.start("client", number, conf, "--acked", self.acked, *options, stdin=stdin)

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
                os.write(self.process.stdin.fileno(), b"call\n")
                self.calls, self.called_at = self.calls + 1, now
            time.sleep(0.02)
            self.longest_wait = max(self.longest_wait, time.monotonic() - self.called_at)


@contextlib.contextmanager
def importing(host: Host, conf: Path, *options: object) -> Iterator[Client]:
    with subprocess.Popen(["awk", VALUES], stdout=subprocess.PIPE) as source, contextlib.ExitStack() as stack:
        stack.callback(source.kill)
        yield Client(host, 100, conf, source.stdout, *options)


def configure(lab: Lab, hosts: list[Host]) -> Path:
    init = [PAXOS, "init", "--dir", lab.path, *(host.v4 for host in hosts)]
    subprocess.run(init, check=True, capture_output=True)
    conf = lab.path / "paxos.conf"
    # The router recognizes a repeat by its values, so it must be able to read them.
    lines = (conf.read_text() + "encrypt no\n" + os.environ.get("SETTINGS", "")).splitlines()
    conf.write_text("\n".join({line.partition(" ")[0]: line for line in lines}.values()) + "\n")
    return conf


def start_nodes(lab: Lab, *options: object) -> tuple[Path, list[Process], Caller]:
    hosts = lab.hosts[:3]
    conf = configure(lab, hosts)
    nodes = [
        host.start("node", host.number, conf, "--stats", lab.path / f"{host.number}.json", *options)
        for host in hosts
    ]
    caller = Caller(hosts[2], 101, conf, subprocess.PIPE)
    nodes[0].logs("leading in ballot")
    caller.call_for(0.1)
    wait_for("the first call is answered", caller.decided)
    caller.call_for(0.7)
    return conf, nodes, caller


def measure(lab: Lab, router: Router, shape: Shape, beside_tcp: bool) -> Outcome:
    *hosts, outside = lab.hosts
    conf, nodes, caller = start_nodes(lab)

    def elections() -> int:
        return sum(node.err.read_text().count("leading in ballot") for node in nodes)

    if beside_tcp:
        server = outside.start("--server", "--forceflush", program="iperf3")
        wait_for("iperf3 listens", lambda: "listening" in server.out.read_text())
        flow = hosts[0].start("-c", outside.v4, "-C", TCP, "-t", int(DURATION) + 5, program="iperf3")
    caller.longest_wait, elections_before = 0, elections()
    with importing(lab.hosts[IMPORTER - 1], conf) as importer:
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


def measure_cut_node(lab: Lab, router: Router) -> str:
    router.reshape(lab.hosts[2], FAR)
    conf, _, caller = start_nodes(lab, "--http", GATEWAY)
    read_last = [*lab.hosts[2].enter, "curl", "-sm10", f"http://{GATEWAY}/v1/values?last=2&limit=2"]

    def is_current() -> bool:
        decided = importer.decided()
        cells = CELL.findall(subprocess.run(read_last, capture_output=True).stdout)
        return bool(cells) and int(cells[-1]) >= 5 * decided

    # The leader sends each value to two followers, and the headers add a tenth.
    with importing(lab.hosts[0], conf, "--rate", int(NEAR.rate / 2 / 2 / 1_100)) as importer:
        caller.call_for(WARM_UP)
        router.cut_off = 3
        time.sleep(3)
        router.cut_off, mended = 0, time.monotonic()
        wait_for("the node answers with the latest value", is_current)
        return f"it answers again after {cell(time.monotonic() - mended, most=5)} s"


def measure_new_learner(lab: Lab, router: Router) -> str:
    for host in lab.hosts:
        router.reshape(host, Shape(0))
    conf, _, _ = start_nodes(lab)
    with importing(lab.hosts[0], conf) as importer:
        wait_for("the log outlasts the run", lambda: 1_000 * importer.decided() > DURATION * NEAR.rate)
        importer.process.kill()
    for host in lab.hosts:
        router.reshape(host, replace(FAR if host.number == 4 else NEAR, loss=0.01))
    router.share_queue(lab.hosts[:3])  # Any node may serve the learner.
    learner = lab.hosts[3].start("learner", 9, conf)
    time.sleep(WARM_UP)
    printed, begun = learner.out.stat().st_size, time.monotonic()
    time.sleep(DURATION - WARM_UP)
    share = (learner.out.stat().st_size - printed) / (NEAR.rate * (time.monotonic() - begun))
    return f"its output fills {cell(share, least=0.7)} of the link"


CATCH_UP_CASES = {"20-cut-80": measure_cut_node, "20-learner-80": measure_new_learner}


@contextlib.contextmanager
def network(name: str, shape: Shape) -> Iterator[tuple[Lab, Router]]:
    with Lab() as lab, contextlib.closing(Router([lab.host() for _ in range(4)], shape)) as router:
        yield lab, router
        if results := os.environ.get("RESULTS"):
            ignored = shutil.ignore_patterns("data-*")
            shutil.copytree(lab.path, Path(results, name), ignore=ignored, dirs_exist_ok=True)


def run(name: str, beside_tcp: bool) -> Outcome:
    with network(f"{name}-tcp" if beside_tcp else name, CASES[name]) as (lab, router):
        return measure(lab, router, CASES[name], beside_tcp)


def cell(figure: float, least: float = 0, most: float = float("inf")) -> str:
    return f"{round(figure, 2)}{'' if least <= figure <= most else '*'}"


def row(name: str) -> str:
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


known = [*CASES, *CATCH_UP_CASES]
names = [name for pattern in sys.argv[1:] or ["*"] for name in fnmatch.filter(known, pattern)]
if not names:
    sys.exit(f"the cases are {', '.join(known)}")
if TCP != "none" and not shutil.which("iperf3"):
    sys.exit("iperf3 is missing; install it, or set TCP=none")
# The journals are in memory, so that the link is the only limit.
sh("mount -t tmpfs tmpfs /dev/shm")
os.environ["TMPDIR"] = "/dev/shm"
shares = "" if TCP == "none" else f" first copies beside {TCP} | {TCP} |"
if imports := [name for name in names if name in CASES]:
    print(f"| case | values/s | offered / carried | first copies | longest call, s | elections |{shares}")
for name in imports:
    print(row(name))
for name in names:
    if name in CATCH_UP_CASES:
        with network(name, NEAR) as (lab, router):
            print(f"{name}: {CATCH_UP_CASES[name](lab, router)}")
