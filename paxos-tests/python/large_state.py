"""Measures what saves and digests cost a large typed service: large_state.py RECORDS [SAVES].

The package must be installed, and optimized. One caller changes a record every 2 ms, while the replica saves
and takes its digests. A pause is the time from one reply to the next, because a copy also keeps the caller
from starting a call. A busy host stretches every pause, so this also prints the process's processor time.
"""

from __future__ import annotations

import concurrent.futures
import pickle
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import paxos


@dataclass
class Job:
    id: int
    name: str
    tags: set[str]
    tries: int = 0


class Queue(paxos.Service):
    transient = ("filled",)
    jobs: dict[int, Job] = {}

    @paxos.command
    def fill(self, count: int) -> None:
        self.jobs = {id: Job(id, f"job {id}", {"new"}) for id in range(count)}
        self.filled = clocks(), memory("VmRSS")  # The first digest may begin before the caller wakes.

    @paxos.command
    def retry(self, id: int) -> None:
        self.jobs[id].tries += 1


def clocks() -> tuple[float, float]:
    return time.perf_counter(), time.process_time()


def memory(field: str) -> float:
    """In MiB."""
    return int(Path("/proc/self/status").read_text().partition(f"{field}:")[2].split()[0]) / 1024


def measure(queue: Queue, records: int, saves: int = 3) -> None:
    def save() -> None:
        for _ in range(saves):
            time.sleep(3)  # for digests
            queue.replica.save()

    queue.fill(0)
    empty = memory("VmRSS")
    queue.fill(records)
    replies, size = [queue.filled[0]], queue.filled[1] - empty
    with concurrent.futures.ThreadPoolExecutor() as pool:
        saver = pool.submit(save)
        while not saver.done():
            queue.retry(len(replies) % records)
            replies.append(clocks())
            time.sleep(0.002)
        saver.result()
    peak = memory("VmHWM") - empty
    queue.replica.close()

    start = clocks()
    pickle.dumps(queue.jobs)
    end = clocks()
    print(f"{records:,} records, {len(replies):,} calls, {saves} saves")
    for clock, name in enumerate(("elapsed", "processor")):
        pause = max(replies[at][clock] - replies[at - 1][clock] for at in range(1, len(replies)))
        pickled = end[clock] - start[clock]
        print(
            f"longest pause, {name}: {pause:.3f} s, {pause / pickled:.2f} of pickle.dumps ({pickled:.3f} s)"
        )
    print(f"peak memory: {peak:.0f} MiB, {peak / size:.2f} of the state ({size:.0f} MiB)")


with tempfile.TemporaryDirectory() as directory:
    config = paxos.Config({1: "127.0.0.1:21000"}, data="none", clients="unicast", learners="unicast")
    with paxos.Node(config, 1, directory) as node:
        measure(node.service(Queue()), *map(int, sys.argv[1:] or ["100000"]))
