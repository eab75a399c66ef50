"""quiet.py KIND PORT DIRECTORY: a node whose service gets two calls a second, for scripts/versus.sh.

KIND is `small`, `large` or `ids`. Each line on stdin gets the bytes that the process has written so far.
The packages of two commits run this program, so it may use only what release 0.6.0 offers.
"""

from __future__ import annotations

import itertools
import select
import sys
from pathlib import Path

import paxos

PAUSE = 0.5
LARGE_STATE, REQUEST_IDS = 1_000_000, 20_000


class Counter(paxos.Service):
    value = 0
    text = ""

    @paxos.command
    def count(self) -> int:
        self.value += 1
        return self.value

    @paxos.command
    def grow(self, length: int) -> None:
        self.text += "x" * length


def bytes_written() -> int:
    fields = dict(line.split(": ") for line in Path("/proc/self/io").read_text().splitlines())
    return int(fields["wchar"])


def main(kind: str, port: str, directory: str) -> None:
    config = paxos.Config({1: f"127.0.0.1:{port}"}, clients="unicast", learners="unicast")
    counter = paxos.Node(config, 1, directory).service(Counter())
    numbers = itertools.count(1)

    def count(times: int) -> None:
        calls = []
        for number in itertools.islice(numbers, times):
            request_id = paxos.RequestId.from_key(str(number)) if kind == "ids" else None
            calls.append((number, counter.replica.start_call(b'"count"', request_id=request_id)))
        for number, call in calls:
            assert call.result() == b'{"ok":%d}' % number

    counter.grow(LARGE_STATE if kind == "large" else 0)
    for _ in range(REQUEST_IDS // 1000 if kind == "ids" else 0):
        count(1000)
    counter.replica.save()
    while True:
        if not select.select([sys.stdin], [], [], PAUSE)[0]:
            count(1)
        elif sys.stdin.readline():
            print(bytes_written(), flush=True)
        else:
            return


main(*sys.argv[1:])
