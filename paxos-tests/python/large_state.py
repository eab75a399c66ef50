"""Measures what saves and digests cost a large typed service: large_state.py RECORDS [SAVES].

The package must be installed, and optimized. One caller changes a record every 2 ms, while the replica saves
and takes its digests. A busy host stretches every wait, so this also prints the processor time of the
longest copy, which is the part of a save or a digest that calls wait for.
"""

from __future__ import annotations

import concurrent.futures
import pickle
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

import paxos
from paxos._state import capture


@dataclass
class Job:
    id: int
    name: str
    tags: set[str]
    tries: int = 0


class Queue(paxos.Service):
    jobs: dict[int, Job] = {}

    @paxos.command
    def fill(self, count: int) -> None:
        self.jobs = {id: Job(id, f"job {id}", {"new"}) for id in range(count)}

    @paxos.command
    def retry(self, id: int) -> None:
        self.jobs[id].tries += 1


def memory(field: str) -> float:
    """In MiB."""
    return int(Path("/proc/self/status").read_text().partition(f"{field}:")[2].split()[0]) / 1024


def measure(queue: Queue, records: int, saves: int = 3) -> None:
    copies: list[float] = []
    waits: list[float] = []
    sizes: list[float] = []

    def timed_capture(attributes: dict[str, Any], forms: Any) -> object:
        if attributes["jobs"]:
            sizes.append(memory("VmRSS") - empty)
        start = time.thread_time()
        state = capture(attributes, forms)
        copies.append(time.thread_time() - start)
        return state

    def save() -> None:
        for _ in range(saves):
            time.sleep(3)  # for digests
            queue.replica.save()

    queue.fill(0)
    empty = memory("VmRSS")
    with mock.patch("paxos._state.capture", timed_capture), concurrent.futures.ThreadPoolExecutor() as pool:
        queue.fill(records)
        saver = pool.submit(save)
        while not saver.done():
            start = time.perf_counter()
            queue.retry(len(waits) % records)
            waits.append(time.perf_counter() - start)
            time.sleep(0.002)
        saver.result()
    peak = memory("VmHWM") - empty
    queue.replica.close()

    start, start_here = time.perf_counter(), time.thread_time()
    pickle.dumps(queue.jobs)
    wall, processor = time.perf_counter() - start, time.thread_time() - start_here
    print(f"{records:,} records, {len(waits):,} calls, {len(sizes)} copies for saves and digests")
    print(f"longest call  {max(waits):7.3f} s, {max(waits) / wall:.2f} of pickle.dumps ({wall:.3f} s)")
    print(f"longest copy  {max(copies):7.3f} s, {max(copies) / processor:.2f} of it in processor time")
    print(f"peak memory   {peak:7.0f} MiB, {peak / sizes[0]:.2f} of the state ({sizes[0]:.0f} MiB)")


with tempfile.TemporaryDirectory() as directory:
    config = paxos.Config({1: "127.0.0.1:21000"}, data="none", clients="unicast", learners="unicast")
    with paxos.Node(config, 1, directory) as node:
        measure(node.service(Queue()), *map(int, sys.argv[1:] or ["100000"]))
