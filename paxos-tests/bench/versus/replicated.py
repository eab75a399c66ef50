"""The rounds of the loads with replicated calls, which run the members of ../peers/calls."""

import contextlib
import itertools
import json
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from cluster import BaseCluster, Waiter
from lab import TIMEOUT, Lab, sh

from .between_hosts import plug
from .builds import PEER_PROGRAMS, Build, Failure
from .loopback import ports
from .members import Members
from .peer_loads import WARM_UP, PeerLoad, Shape
from .schedule import Round, Site, Steps, in_steps

# With the defaults, a short run would only measure fresh memory, and never trim. A smaller `keep` would
# shorten the batches of the defaults. TCP has the same MTU.
SHORT_LOG = {"keep": "140MiB", "cache": "16MiB", "mtu": "1500"}
SPIN, SLOW_SYNC = 0.0003, 0.02


class Model(NamedTuple):
    """The simulated disk of each member, and the delay between them. With 0, a bridge joins them."""

    sync: float
    bytes_per_second: float
    one_way_micros: int
    members: int = 3
    link: str | None = None  # What each member can send, as tc writes it.


CLOUD = Model(0.003, 125e6, 250)
MODELS = {
    "simulated": Model(0.001, 250e6, 100),
    "cloud": CLOUD,
    "overlap": CLOUD,
    "five": Model(0.001, 250e6, 0, members=5, link="1gbit"),
}
# So many syncs of OmniPaxos overlap in the variant `overlap`.
LANES = 12


def service(_: contextlib.ExitStack, site: Site, load: PeerLoad, variant: str) -> Round:
    def measure(build: Build) -> Steps:
        with on_hosts(site, build, variant, MODELS[variant].members if variant in MODELS else 3) as members:
            yield [warm_up(members, WARM_UP.style, load)]
            for shape in load.shapes:
                outcome = members.measure(members.call, calls(shape, load.seconds))
                yield [
                    outcome[key]
                    for key in (["p50_us", "p999_us"] if shape.style == "Rate" else ["per_second"])
                ]

    return in_steps(measure)


def reads(_: contextlib.ExitStack, site: Site, load: PeerLoad) -> Round:
    def measure(build: Build) -> Steps:
        with on_hosts(site, build, "simulated") as members:
            warm_up(members, WARM_UP.style, load)
            yield [members.measure(members.ask, {"Read": duration(load.seconds)})["p50_us"]]
            yield [members.measure(members.call, calls(Shape("Threads", 1, 64), load.seconds))["p50_us"]]

    return in_steps(measure)


def stalls(_: contextlib.ExitStack, site: Site, load: PeerLoad, nodes: str) -> Round:
    """Each round strikes another follower, after a third of the time. The load is heavy enough for relays."""
    followers = itertools.cycle(range(1, int(nodes)))

    def beside_fault(leader: int, members: Members, follower: int, fault: int) -> Any:
        victim = members.after(leader, follower)
        striker = threading.Timer(load.seconds / 3, members.processes[victim].send_signal, [fault])
        striker.start()
        outcome = members.call(leader, calls(Shape("Tasks", 128, 1024), load.seconds))
        striker.join()
        if fault == signal.SIGKILL:
            members.cluster.stop(victim, how=fault)
            members.start(victim)
        members.processes[victim].send_signal(signal.SIGCONT)
        return outcome

    def measure(build: Build, follower: int) -> Steps:
        with on_hosts(site, build, "disk", int(nodes)) as members:
            warm_up(members, WARM_UP.style, load)
            for fault in 0, signal.SIGSTOP, signal.SIGKILL:
                yield [members.measure(beside_fault, members, follower, fault)["max_us"] / 1e3]

    def run(builds: Sequence[Build]) -> list[list[float]]:
        follower = next(followers)
        return in_steps(lambda build: measure(build, follower))(builds)

    return run


def machine(_: contextlib.ExitStack, site: Site, load: PeerLoad, storage: str, place: str) -> Round:
    def measure(build: Build) -> Steps:
        with on_loopback(site, build, storage == "durable") as members:
            yield [warm_up(members, "Loop", load)]
            for shape in load.shapes:
                report = members.measure(loop, members, int(place == "follower"), shape, load.seconds)
                yield [report["per_second"], report["p50_us"], report["p99_us"]]

    return in_steps(measure)


def slow_disk(_: contextlib.ExitStack, site: Site, load: PeerLoad) -> Round:
    def delayed(leader: int, members: Members, shape: Shape) -> Any:
        members.ask(leader, {"DelaySyncs": duration(SLOW_SYNC)})
        report = loop(leader, members, 0, shape, load.seconds)
        if not members.ask(leader, {"DelaySyncs": duration(0)}):
            raise Failure("no sync was delayed; the journal no longer calls fdatasync of libc")
        return report

    def measure(build: Build) -> Steps:
        with on_loopback(site, build, is_durable=True) as members:
            warm_up(members, "Loop", load)
            for shape in Shape("Loop", 256, 64), Shape("Loop", 256, 1024):
                yield [members.measure(loop, members, 0, shape, load.seconds)["per_second"]]
                yield [members.measure(delayed, members, shape)["per_second"]]

    return in_steps(measure)


def resting(_: contextlib.ExitStack, site: Site, load: PeerLoad) -> Round:
    def measure(build: Build) -> Steps:
        # Where the kernel gives huge pages unasked, each buffer that is hardly used would count as 2 MiB.
        with on_loopback(site, build, True, "MIMALLOC_ALLOW_THP=0") as members:
            members.measure(members.call, calls(Shape("Loop", 1, 64), 0.01))
            time.sleep(load.seconds / 2)  # The journals prepare their next segments meanwhile.
            before, begun = members.busy_seconds(), time.monotonic()
            time.sleep(load.seconds)
            busy = max(now - then for now, then in zip(members.busy_seconds(), before, strict=True))
            found = [max(members.resident_mib()), 100 * busy / (time.monotonic() - begun)]
            members.settle()
        yield found

    return in_steps(measure)


def warm_up(members: Members, style: str, load: PeerLoad) -> float:
    step = min(1, 5 * load.seconds)
    cold = members.warm_up(calls(Shape(style, WARM_UP.count, WARM_UP.size), step))
    time.sleep(step)  # The disk stays slow for a moment after such a load.
    return cold


def loop(leader: int, members: Members, steps: int, shape: Shape, seconds: float) -> Any:
    """Calls at the member this many steps after the leader. A fifth of the time warms that path up."""
    members.call(members.after(leader, steps), calls(shape, seconds / 5))
    return members.call(members.after(leader, steps), calls(shape, seconds))


def calls(shape: Shape, seconds: float) -> object:
    fields = {"in_flight": shape.count, "size": shape.size, "time": duration(seconds)}
    return {"Call": fields} if shape.style == "Loop" else {"Drive": [shape.style, fields]}


def duration(seconds: float) -> dict[str, int]:
    return dict(zip(("secs", "nanos"), divmod(round(seconds * 1e9), 10**9), strict=True))


@contextlib.contextmanager
def on_loopback(site: Site, build: Build, is_durable: bool, *variables: str) -> Iterator[Members]:
    """Ours has multicast, the timing of `paxos init` and a short log. Like the others, it has no key."""
    with (
        tempfile.TemporaryDirectory(dir=site.disk) as path,
        BaseCluster("calls", Waiter(TIMEOUT, 0.002)) as cluster,
    ):
        port, groups = next(ports), ("clients", "proposers", "acceptors", "learners")
        lines = [f"{group} 239.0.0.1 {at}" for at, group in enumerate(groups, port)]
        lines += ["cluster calls", "heartbeat 100ms", "suspect 500ms", "key none"]
        lines.append(f"keep {SHORT_LOG['keep']}")
        lines.append("data data-%i\n" if is_durable else "data none\n")
        Path(path, "paxos.conf").write_text("\n".join(lines))
        setup = {"directory": path, "is_durable": is_durable, "port": port}
        yield Members(cluster, [["env", *variables, *member(build, id, setup)] for id in (1, 2, 3)])


@contextlib.contextmanager
def on_hosts(site: Site, build: Build, variant: str, count: int = 3) -> Iterator[Members]:
    """A cluster as it runs in production: durable, authenticated and typed, with a host for each member."""
    model = MODELS.get(variant)
    with tempfile.TemporaryDirectory(dir=site.memory if model else site.disk) as path, Lab() as lab:
        setup = {"directory": path, "members": count, "is_durable": True, "has_hosts": True}
        setup["port"] = next(ports)
        if model:
            probe = ["dd", "if=/dev/zero", f"of={path}/probe", "bs=4096", "count=1", "oflag=direct"]
            if subprocess.run(probe, capture_output=True).returncode:
                raise Failure("a simulated disk needs direct writes to /dev/shm, which Linux has since 6.6")
            setup["disk"] = {"latency": duration(model.sync), "bytes_per_second": model.bytes_per_second}
        if model and model.one_way_micros:
            route(lab, count, model.one_way_micros)
        else:
            sh("sysctl -qew net.bridge.bridge-nf-call-iptables=0")
            plug(lab, count)
        if variant == "spin":
            setup["spin"] = duration(SPIN)
        elif variant == "overlap":
            setup["lanes"] = LANES
        if model and model.link:
            for host in lab.hosts:
                host.sh(f"tc qdisc add dev eth0 root tbf rate {model.link} burst 72kb limit 4mb")
        if build.system == "ours":
            init = [build.programs / "paxos", "init", *(host.v4 for host in lab.hosts)]
            lab.execute(["env", "-C", path, *init])
            conf = Path(path, "paxos.conf")
            lines = [line for line in conf.read_text().splitlines() if line.split(" ")[0] not in SHORT_LOG]
            conf.write_text("\n".join([*lines, *map(" ".join, SHORT_LOG.items()), ""]))
        env = "env", "TYPED=1", "BLOCKING=1", "CHECKED=1"
        yield Members(lab, [[*host.enter, *env, *member(build, host.number, setup)] for host in lab.hosts])


def route(lab: Lab, count: int, micros: int) -> None:
    hosts = [lab.host() for _ in range(count)]
    router = lab.spawn("router", [PEER_PROGRAMS / "router", micros, *(host.port for host in hosts)])
    router.logs("ready", router.out)
    for host in hosts:
        sh(f"ip link set {host.port} netns {host.holder.pid} name eth0")
        host.sh(f"ip address add {host.v4}/24 dev eth0; ip link set eth0 up")


def member(build: Build, id: int, setup: dict[str, object]) -> list[object]:
    return [build.programs / f"member-{build.system}", json.dumps({"id": id, **setup})]
