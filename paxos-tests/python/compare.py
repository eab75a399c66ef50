"""Measures the package beside PySyncObj: compare.py [ROUNDS]. Both must be installed, ours optimized.

Each runs as three processes on loopback, keeps its log in memory, and counts commands of 64 bytes. The leader
makes the calls. PySyncObj first tries several settings, and then uses its best one for each load.
Each of our measures makes at least one call, because a busy host can pause a process for the whole time.

scripts/versus.sh runs our nodes with `--serve` and the packages of two commits. So they may use only what
release 0.6.0 offers.
"""

from __future__ import annotations

import asyncio
import collections
import itertools
import json
import logging
import select
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

import paxos

COMMAND = bytes(64)
WINDOW = 256
Figures = dict[str, float]

# "tick" is how long a turn may sleep, and "period" the time between two batches. The caller runs PySyncObj's
# turns itself, which spares it the switch to another thread.
SETTINGS = [
    {"batch": batch, "tick": tick, "period": period}
    for batch, periods in ((True, (0.00001, 0.0003, 0.001, 0.003)), (False, (0.0003, 0.01)))
    for period, tick in itertools.product(periods, (0.0, 0.001))
]


def latency(call: Callable[[], object], seconds: float) -> float:
    """The median, in microseconds."""
    times: list[float] = []
    end = time.perf_counter() + seconds
    while (start := time.perf_counter()) < end or not times:
        call()
        times.append(time.perf_counter() - start)
    return 1e6 * statistics.median(times)


class Counter(paxos.StateMachine):
    value = 0

    def apply(self, command: paxos.Value) -> bytes:
        self.value += 1
        return b"%d" % self.value

    def snapshot(self) -> bytes:
        return b"%d" % self.value

    def restore(self, state: bytes) -> None:
        self.value = int(state)


def start_node(id: int, port: int, directory: str) -> tuple[paxos.Node, paxos.Replica[Counter]]:
    config = paxos.Config(
        {n: f"127.0.0.1:{port + 2 * n}" for n in (1, 2, 3)},
        data="none",
        clients="unicast",
        learners="unicast",
    )
    node = paxos.Node(config, id, f"{directory}/{id}")
    replica = node.replica(Counter())
    replica.call(COMMAND)
    return node, replica


def window_rate(replica: paxos.Replica[Counter], seconds: float) -> float:
    calls = collections.deque(replica.start_call(COMMAND) for _ in range(WINDOW))
    count, start = 0, time.perf_counter()
    while (elapsed := time.perf_counter() - start) < seconds or not count:
        calls.popleft().result()
        calls.append(replica.start_call(COMMAND))
        count += 1
    calls[-1].result()
    return count / elapsed


def asyncio_rate(replica: paxos.Replica[Counter], seconds: float, timeout: float | None = None) -> float:
    async def task(end: float) -> int:
        done = 0
        while time.perf_counter() < end or not done:
            await replica.acall(COMMAND, timeout)
            done += 1
        return done

    async def tasks() -> float:
        start = time.perf_counter()
        done = await asyncio.gather(*(task(start + seconds) for _ in range(WINDOW)))
        return sum(done) / (time.perf_counter() - start)

    return asyncio.run(tasks())


MEASURES: dict[str, Callable[[paxos.Replica[Counter], float], float]] = {
    "rate": window_rate,
    "asyncio": asyncio_rate,
    "timeout": lambda replica, seconds: asyncio_rate(replica, seconds, 60),
    "latency": lambda replica, seconds: latency(lambda: replica.call(COMMAND), seconds),
}


def ours(id: int, port: int, seconds: float, directory: str) -> Figures:
    node, replica = start_node(id, port, directory)
    time.sleep(0.3)
    while not node.is_leader():
        time.sleep(1)
    return {name: MEASURES[name](replica, seconds) for name in ("rate", "asyncio", "latency")}


def serve(id: int, port: int, directory: str) -> None:
    """Answers each line `leads` on stdin with 1 or 0, and each line `MEASURE SECONDS` with its figure."""
    node, replica = start_node(id, port, directory)
    for name, *seconds in map(str.split, sys.stdin):
        answer = int(node.is_leader()) if name == "leads" else MEASURES[name](replica, float(seconds[0]))
        print(answer, flush=True)


def theirs(id: int, port: int, seconds: float, setting: dict[str, Any]) -> Figures:
    from pysyncobj import SyncObj, SyncObjConf, replicated  # type: ignore[import-not-found, import-untyped, unused-ignore]

    class TheirCounter(SyncObj):  # type: ignore[misc]
        value = 0

        @replicated  # type: ignore[untyped-decorator]
        def count(self, command: bytes) -> bytes:
            self.value += 1
            return b"%d" % self.value

    logging.disable()  # at its quickest settings it warns of each repeated entry
    conf = SyncObjConf(
        autoTick=False,
        appendEntriesUseBatch=setting["batch"],
        appendEntriesPeriod=setting["period"],
        logCompactionMinEntries=10**9,
        connectionRetryTime=0.05,
        sendBufferSize=1 << 20,
        recvBufferSize=1 << 20,
    )
    addresses = [f"127.0.0.1:{port + n}" for n in (1, 2, 3)]
    counter = TheirCounter(addresses.pop(id - 1), addresses, conf)
    while not (counter._isLeader() and all(counter.isNodeConnected(node) for node in counter.otherNodes)):
        counter.doTick(0.05)  # a follower only reacts to packets, so it may sleep
    answered = 0

    def note(_: bytes, error: int) -> None:
        nonlocal answered
        assert error == 0
        answered += 1

    def call() -> None:
        before = answered
        counter.count(COMMAND, callback=note)
        while answered == before:
            counter.doTick(setting["tick"])

    lone = latency(call, seconds)
    sent, answered, start = 0, 0, time.perf_counter()
    while (elapsed := time.perf_counter() - start) < seconds:
        while sent - answered < WINDOW:
            counter.count(COMMAND, callback=note)
            sent += 1
        counter.doTick(setting["tick"])
    return {"rate": answered / elapsed, "latency": lone}


ports = itertools.count(21000, 10)


def measure(seconds: float, setting: dict[str, Any] | None = None) -> Figures:
    """Starts a cluster, and returns what its leader prints. Without a setting, the cluster is ours."""
    with tempfile.TemporaryDirectory() as directory:
        job = [next(ports), seconds, setting or directory]
        commands = ([sys.executable, __file__, "--node", json.dumps([id, *job])] for id in (1, 2, 3))
        processes = [subprocess.Popen(command, stdout=subprocess.PIPE) for command in commands]
        try:
            outputs = [process.stdout for process in processes if process.stdout]
            ready, _, _ = select.select(outputs, [], [], 60)
            figures: Figures = json.loads(ready[0].readline())
            return figures
        finally:
            for process in processes:
                process.kill()
                process.communicate()


def main(rounds: int) -> None:
    tried = [(measure(0.3, setting), setting) for setting in SETTINGS]
    for figures, setting in tried:
        print(f"PySyncObj {setting}: {figures['rate']:,.0f} calls/s, {figures['latency']:,.0f} µs")
    for_rate = max(tried, key=lambda pair: pair[0]["rate"])[1]
    for_latency = min(tried, key=lambda pair: pair[0]["latency"])[1]
    rows = collections.defaultdict(list)
    for _ in range(rounds):
        figures = measure(1)
        rows[f"calls/s, {WINDOW} in flight, start_call"].append(figures["rate"])
        rows[f"calls/s, {WINDOW} in flight, acall"].append(figures["asyncio"])
        rows[f"calls/s, {WINDOW} in flight, PySyncObj"].append(measure(1, for_rate)["rate"])
        rows["µs, one in flight, call"].append(figures["latency"])
        rows["µs, one in flight, PySyncObj"].append(measure(1, for_latency)["latency"])
    for name, values in rows.items():
        print(f"{name:40}{statistics.median(values):10,.0f}  ({min(values):,.0f} to {max(values):,.0f})")


if sys.argv[1:2] == ["--node"]:
    id, port, seconds, detail = json.loads(sys.argv[2])
    result = (
        theirs(id, port, seconds, detail) if isinstance(detail, dict) else ours(id, port, seconds, detail)
    )
    print(json.dumps(result), flush=True)
    time.sleep(60)
elif sys.argv[1:2] == ["--serve"]:
    serve(int(sys.argv[2]), int(sys.argv[3]), sys.argv[4])
else:
    main(int(sys.argv[1]) if sys.argv[1:] else 5)
