"""The rounds of the loads in which each process has a host of lib/lab.py.

Each load puts its hosts on the `stack` that it gets, which ends them after the last round.
"""

import contextlib
import functools
import itertools
import re
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Sequence
from pathlib import Path

from cluster import Process
from lab import TIMEOUT, Host, Lab, values, wait_for
from router import Router, Shape

from .builds import Build, Failure
from .schedule import Round, blaming, in_turn

ROLES = [("acceptor", 1), ("acceptor", 2), ("acceptor", 3), ("proposer", 1), ("proposer", 2)]
ROLES += [("learner", 1), ("learner", 2), ("client", 1), ("client", 2)]
LOSS_TIMEOUT, IDLE_SECONDS, DISTANT_VALUES = 60, 2, 15_000
# The path to a distant learner, in seconds and bytes.
ROUND_TRIP, LINK_RATE, QUEUE = 0.08, 100e6 / 8, 600_000
MEMORY, PACKETS_SENT = r"VmRSS:\s*(\d+)", r"eth0:(?:\s*\d+\s){9}\s*(\d+)"


def loss(stack: contextlib.ExitStack, transport: str, percent: str) -> Round:
    """The run of namespaces/run_per_receiver_loss.sh, on hosts that last for all rounds."""
    lab = stack.enter_context(Lab())
    hosts = plug(lab, len(ROLES))
    for host in hosts:
        # Without gso_max_segs, a sender's whole run of packets would be lost or kept as one.
        host.sh(f"""ip link set eth0 gso_max_segs 1; ip route add 224.0.0.0/4 dev eth0
            iptables -A INPUT -p udp -m statistic --mode random --probability {int(percent) / 100} -j DROP""")
    inputs = {id: values(f"c{id}", 10_000, 19) for id in (1, 2)}
    for id, text in inputs.items():
        (lab.path / f"values-{id}").write_text(text)
    expected = "".join(inputs.values())
    ports, starting = itertools.cycle(range(10_000, 30_000, 4)), threading.Lock()

    def measure(build: Build) -> float:
        program, begun = build.programs / "paxos", 0.0
        started: list[tuple[Host, Process]] = []
        with starting:  # The processes of a cluster start together.
            port = next(ports)
            conf = lab.path / f"{port}.conf"
            conf.write_text(configuration(transport, port))
            for host, (role, id) in zip(hosts, ROLES, strict=True):
                if (role, id) == ("client", 1):
                    begun = time.time()
                with open(lab.path / f"values-{id}" if role == "client" else "/dev/null") as stdin:
                    started.append((host, host.start(role, id, conf, stdin=stdin, program=program)))
        outputs = [process.out for _, process in started if "learner" in process.out.name]

        def is_complete() -> bool:
            # The outputs have their own times, so a long run can leave the processor to the others.
            time.sleep((time.time() - begun) / 20)
            check_running(started)
            return all(output.stat().st_size >= len(expected) for output in outputs)

        wait_for("both learners have printed as much as the clients sent", is_complete, LOSS_TIMEOUT)
        # The cluster would finish without one of its servers.
        for (_, process), (role, _) in zip(started, ROLES, strict=True):
            if role in ("acceptor", "proposer"):
                process.logs(f"started {role}")
        ended: float = max(output.stat().st_mtime for output in outputs)
        first, second = (output.read_text() for output in outputs)
        by_client = sorted(first.splitlines(keepends=True), key=lambda line: line[:2])
        if first != second or "".join(by_client) != expected:
            raise Failure("the learners have not printed the clients' values once each, and in one order")
        clear(started)
        return 1000 * (ended - begun)

    return in_turn(measure)


def configuration(transport: str, first_port: int) -> str:
    """Clusters that run at the same time share the hosts, and differ in their ports."""
    lines = ["interface eth0"] if transport == "multicast" else []
    for port, group in enumerate(("client", "proposer", "acceptor", "learner"), first_port):
        members = (f"{id}=10.9.0.{at}:{port}" for at, (role, id) in enumerate(ROLES, 1) if role == group)
        listed = " ".join(members) if group in ("proposer", "acceptor") else ""
        lines.append(
            f"{group}s 239.0.0.1 {port}" if transport == "multicast" else f"{group}s unicast {listed}"
        )
    return "\n".join(lines) + "\n"


def distant_learner(stack: contextlib.ExitStack) -> Round:
    """A new learner reads the log of one node, over a path without random loss.

    The queue holds less than a round trip, so a growing window overflows it once. Only the second half
    of the log counts, or a quick start would hide the rate after the overflow.
    """
    lab = stack.enter_context(Lab())
    reader, *free_hosts = [lab.host() for _ in range(3)]
    router = stack.enter_context(contextlib.closing(Router(lab.hosts, Shape(ROUND_TRIP / 2))))
    log, ids = values("far", DISTANT_VALUES, 1000), itertools.count(10)

    @functools.cache
    def node_of(build: Build) -> Path:
        """Starts a node with the log, and returns its configuration."""
        host = free_hosts.pop()
        conf: Path = lab.path / host.name / "paxos.conf"
        start_nodes(build, [host], conf)
        host.submit(conf, log, build.programs / "paxos")
        router.reshape(host, Shape(ROUND_TRIP / 2, LINK_RATE, QUEUE))
        return conf

    def measure(build: Build) -> float:
        conf = node_of(build)
        learner = reader.start("learner", next(ids), conf, program=build.programs / "paxos")
        wait_for("the learner has half of the log", lambda: 2 * learner.out.stat().st_size >= len(log))
        begun = time.monotonic()
        learner.prints(log)
        seconds = time.monotonic() - begun
        learner.stop()
        clear([(reader, learner)])
        router.take_traffic()  # The router would keep every packet.
        return DISTANT_VALUES / 2 / seconds

    return in_turn(measure)


def idle(stack: contextlib.ExitStack) -> Round:
    """Both builds wait at the same time, each on three hosts. These figures do not depend on speed."""
    lab = stack.enter_context(Lab())
    all_hosts = plug(lab, 6)
    clusters = [all_hosts[:3], all_hosts[3:]]

    def run(builds: Sequence[Build]) -> list[list[float]]:
        sides = list(zip(builds, clusters, strict=True))
        figures: list[list[float]] = [[], []]
        with tempfile.TemporaryDirectory(dir=lab.path, ignore_cleanup_errors=True) as directory:
            confs = [Path(directory, str(side), "paxos.conf") for side in (0, 1)]

            def submit_and_rest(text: str) -> None:
                for (build, hosts), conf in zip(sides, confs, strict=True):
                    with blaming(build):
                        hosts[0].submit(conf, text, build.programs / "paxos")
                time.sleep(IDLE_SECONDS)

            def means(file: str, pattern: str) -> list[float]:
                found = []
                for build, hosts in sides:
                    with blaming(build):
                        check_running(processes_of(hosts))
                        found.append(mean_of_nodes(hosts, file, pattern))
                return found

            def note_memory() -> None:
                for found, memory in zip(figures, means("status", MEMORY), strict=True):
                    found.append(memory)

            for (build, hosts), conf in zip(sides, confs, strict=True):
                with blaming(build):
                    start_nodes(build, hosts, conf)
            submit_and_rest("first\n")
            begun, before = time.monotonic(), means("net/dev", PACKETS_SENT)
            time.sleep(IDLE_SECONDS)
            for sent, earlier, found in zip(means("net/dev", PACKETS_SENT), before, figures, strict=True):
                found.append((sent - earlier) / (time.monotonic() - begun))
            note_memory()
            submit_and_rest(values("burst", 10_000, 1024))
            note_memory()
            # A node that hangs would look thrifty.
            for (build, hosts), conf in zip(sides, confs, strict=True):
                with blaming(build):
                    check_ready(build, hosts, conf)
            clear(processes_of(all_hosts))
        return figures

    return run


def start_nodes(build: Build, hosts: list[Host], conf: Path) -> None:
    program = build.programs / "paxos"
    conf.parent.mkdir()
    command = [str(program), "init", *(host.v4 for host in hosts)]
    subprocess.run(command, cwd=conf.parent, stdout=subprocess.DEVNULL, check=True, timeout=TIMEOUT)
    for id, host in enumerate(hosts, 1):
        host.start("node", id, conf, program=program)


def check_ready(build: Build, hosts: list[Host], conf: Path) -> None:
    for id, host in enumerate(hosts, 1):
        command = [*host.enter, str(build.programs / "paxos"), "ready", str(id), str(conf)]
        if subprocess.run(command, capture_output=True, timeout=TIMEOUT).returncode:
            raise Failure(f"node {id} is not ready")


def mean_of_nodes(hosts: list[Host], file: str, pattern: str) -> float:
    """The mean of a number in /proc/PID/FILE. A node is the first process of its host."""
    texts = [Path(f"/proc/{host.processes[0].pid}/{file}").read_text() for host in hosts]
    numbers = [int(number) for text in texts for number in re.findall(pattern, text)]
    if len(numbers) != len(hosts):
        raise Failure("a node has exited")
    return sum(numbers) / len(hosts)


def plug(lab: Lab, count: int) -> list[Host]:
    hosts = [lab.host().plug() for _ in range(count)]
    for host in hosts:
        # The kernel may take a second to notice a link, and would drop the first packets meanwhile.
        host.sh("until ip link show eth0 | grep -q 'state UP'; do sleep 0.02; done")
    return hosts


def processes_of(hosts: list[Host]) -> list[tuple[Host, Process]]:
    return [(host, process) for host in hosts for process in host.processes]


def check_running(started: list[tuple[Host, Process]]) -> None:
    """Only a client may exit, and only with success."""
    for _, process in started:
        status = process.poll()
        if status is not None and (status or "client" not in process.err.name):
            raise Failure(f"{process.err.stem} exited with status {status}")


def clear(started: list[tuple[Host, Process]]) -> None:
    """Ends a good run. Its logs go too, so that a failure shows only its own."""
    for host, process in started:
        host.lab.stop(process.name, how=signal.SIGKILL)
        process.out.unlink()
        process.err.unlink()
        host.processes.remove(process)
