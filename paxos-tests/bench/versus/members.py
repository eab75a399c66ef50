"""Gives work to the members of one system, and checks their states. peers/calls/member has their protocol."""

import json
import re
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from cluster import BaseCluster, Process

from .builds import Failure
from .loopback import answer_of

# The warm-up ends when memory grows by less than GROWTH during SPAN commands, which span three checkpoints.
SPAN, GROWTH, STEPS_MAX, TRIES = 400_000, 1.02, 20, 5


class Members:
    def __init__(self, cluster: BaseCluster, commands: Sequence[Sequence[Any]]) -> None:
        self.cluster, self.commands = cluster, dict(enumerate(commands, 1))
        self.count = 0  # All members must have applied this many commands.
        self.processes: dict[int, Process] = {}
        for id in self.commands:
            self.start(id)

    def start(self, id: int) -> None:
        pipe = subprocess.PIPE
        self.processes[id] = self.cluster.spawn(id, self.commands[id], stdin=pipe, stdout=pipe, bufsize=0)

    def ask(self, id: int, request: object) -> Any:
        if not (answer := answer_of(self.processes[id], json.dumps(request))):
            raise Failure(f"member {id} gave no answer to {request}")
        return json.loads(answer)

    def call(self, id: int, request: object) -> Any:
        """Makes the calls of a request at this member, and returns its report."""
        report = self.ask(id, request)
        self.count += report["calls"]
        return report

    def leader(self) -> int:
        def only_leader() -> int:
            leaders = [id for id in self.processes if self.ask(id, "Status")["leads"]]
            return leaders[0] if len(leaders) == 1 else 0

        return self.cluster.wait_for("exactly one member leads", only_leader)

    def after(self, id: int, steps: int) -> int:
        return (id - 1 + steps) % len(self.processes) + 1

    def settle(self) -> None:
        """Waits for equal states, so that no system leaves work for the next one's turn."""

        def is_settled() -> bool:
            first, *others = (self.ask(id, "Status")["machine"] for id in self.processes)
            return first["count"] == self.count and all(other == first for other in others)

        self.cluster.wait_for(f"all members have the same state after {self.count} commands", is_settled)

    def measure(self, work: Callable[..., Any], *arguments: object) -> Any:
        """Calls `work` with the leader's id. It repeats a measurement during which the leader has changed."""
        for _ in range(TRIES):
            leader = self.leader()
            result = work(leader, *arguments)
            self.settle()
            if self.leader() == leader:
                return result
            print("versus.sh: dropped a measurement during which the leader changed", file=sys.stderr)
        raise Failure(f"the leader changed during {TRIES} measurements in a row")

    def warm_up(self, request: object) -> float:
        """Repeats the request until the members reuse their memory. Returns the first, cold rate."""

        def step() -> float:
            rate: float = self.call(self.leader(), request)["per_second"]
            self.settle()
            return rate

        cold, count, memory = step(), self.count, sum(self.resident_mib())
        for _ in range(STEPS_MAX - 1):
            step()
            if self.count >= count + SPAN:
                before, count, memory = memory, self.count, sum(self.resident_mib())
                if memory < before * GROWTH:
                    return cold
        print(f"versus.sh: the memory may still grow after a warm-up of {STEPS_MAX} steps", file=sys.stderr)
        return cold

    def resident_mib(self) -> list[float]:
        texts = (Path(f"/proc/{one.pid}/status").read_text() for one in self.processes.values())
        return [int(size) / 1024 for text in texts for size in re.findall(r"VmRSS:\s*(\d+)", text)]

    def busy_seconds(self) -> list[float]:
        threads = (Path(f"/proc/{one.pid}/task").glob("*/schedstat") for one in self.processes.values())
        return [sum(int(file.read_text().split()[0]) for file in files) / 1e9 for files in threads]
