"""remote_cost.py DIRECTORY: compares calls through Remote.service with those of Remote.command.

One node runs in another process, with its data in DIRECTORY. A directory in memory is the hardest case,
because no sync hides the caller's work. Both kinds of calls alternate one by one.
"""

from __future__ import annotations

import asyncio
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass

import paxos
from paxos.remote import Remote

ROUNDS, CALLS, CONCURRENT = 7, 300, 200


@dataclass
class Ticket:
    seat: int
    buyer: str


class Office(paxos.Service):
    sold = 0

    @paxos.command
    def buy(self, buyer: str) -> Ticket:
        self.sold += 1
        return Ticket(self.sold, buyer)


def serve(directory: str) -> None:
    with paxos.Node(paxos.Config.single_node(), 1, directory) as node:
        (office := node.service(Office())).replica.wait_ready()
        with paxos.serve(office, "127.0.0.1:0") as server:
            print(server.url, flush=True)
            sys.stdin.read()


def microseconds(call: Callable[[], object]) -> float:
    start = time.perf_counter()
    call()
    return 1e6 * (time.perf_counter() - start)


async def longest_pause(office: Office) -> float:
    """Returns how many milliseconds a sleep of one takes at worst during concurrent calls."""
    calls, longest = asyncio.gather(*(office.buy.acall("ada") for _ in range(CONCURRENT))), 0.0
    while not calls.done():
        start = time.perf_counter()
        await asyncio.sleep(0.001)
        longest = max(longest, time.perf_counter() - start)
    await calls
    return 1e3 * longest


def measure(remote: Remote) -> dict[str, float]:
    office = remote.service(Office)
    calls = [lambda: remote.command({"buy": {"buyer": "ada"}}), lambda: office.buy("ada")]
    times = [list(map(microseconds, calls)) for _ in range(CALLS)]
    plain, typed = (statistics.median(pair[at] for pair in times) for at in range(2))
    return {
        "Remote.command, µs": plain,
        "Remote.service, µs": typed,
        "ratio": typed / plain,
        "pause of the loop in the first burst, ms": asyncio.run(longest_pause(office)),
        "pause of the loop in the second burst, ms": asyncio.run(longest_pause(office)),
    }


def main(directory: str) -> None:
    command = [sys.executable, __file__, directory, "--serve"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as node:
        assert node.stdout is not None
        remote = Remote(node.stdout.readline().strip())
        rounds = [measure(remote) for _ in range(ROUNDS)]
    for name in rounds[0]:
        figures = [one[name] for one in rounds]
        print(f"{name}: {statistics.median(figures):.2f} ({min(figures):.2f}..{max(figures):.2f})")


if __name__ == "__main__":
    (serve if "--serve" in sys.argv else main)(sys.argv[1])
