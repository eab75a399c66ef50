"""Measures what on_batch_end() gains in docs/examples/table.py: batches.py DIRECTORY [ROUNDS].

The package must be installed, and optimized. DIRECTORY must be on a real disk. One durable node keeps 256
calls in flight, and SQLite syncs fully. Rounds with a commit for each command alternate with the example.
"""

import asyncio
import runpy
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import paxos

CALLERS, SECONDS, TIMEOUT = 256, 2, 60
TABLE = Path(__file__).resolve().parents[2] / "docs/examples/table.py"
Batching: Any = runpy.run_path(str(TABLE))["Database"]


class Unbatched(Batching):  # type: ignore[misc]  # The example is no importable module.
    on_batch_end = paxos.StateMachine.on_batch_end

    def store_record(self, position: paxos.Position, record: bytes, replaces: bool) -> None:
        super().store_record(position, record, replaces)
        super().on_batch_end()


async def call_in_loops(replica: paxos.Replica[Any]) -> int:
    end = time.perf_counter() + SECONDS

    async def caller() -> int:
        calls = 0
        while time.perf_counter() < end:
            await replica.acall(b"INSERT INTO t VALUES (%d)" % calls, TIMEOUT)
            calls += 1
        return calls

    return sum(await asyncio.gather(*(caller() for _ in range(CALLERS))))


def measure(kind: Any, directory: str) -> float:
    """Returns the calls per second."""
    database = kind(f"{directory}/table.db")
    database.sqlite.execute("PRAGMA synchronous = FULL")
    with (
        paxos.Node(paxos.Config.single_node(), 1, f"{directory}/node") as node,
        node.replica(database) as replica,
    ):
        replica.call(b"CREATE TABLE t (x)", TIMEOUT)
        begun = time.perf_counter()
        calls = asyncio.run(call_in_loops(replica))
        took = time.perf_counter() - begun
        assert replica.call(b"SELECT count(*) FROM t", TIMEOUT) == b"[[%d]]" % calls
    return calls / took


def main(parent: str, rounds: str = "5") -> None:
    rates: dict[Any, list[float]] = {Unbatched: [], Batching: []}
    for kind in [*rates] * int(rounds):
        with tempfile.TemporaryDirectory(dir=parent) as directory:
            rates[kind].append(measure(kind, directory))
    medians = {kind: statistics.median(each) for kind, each in rates.items()}
    for name, kind in ("command", Unbatched), ("batch", Batching):
        spread = f"{min(rates[kind]):.0f} to {max(rates[kind]):.0f}"
        print(f"a commit for each {name}: {medians[kind]:.0f} calls/s ({spread})")
    print(f"ratio of the medians: {medians[Batching] / medians[Unbatched]:.1f}")


if __name__ == "__main__":
    main(*sys.argv[1:])
