"""A counter that has the same value on every node: python3 counter.py ID paxos.conf"""

import sys
import time

import paxos


class Counter(paxos.StateMachine):
    value = 0

    def apply(self, command: paxos.Value) -> bytes:
        self.value += command.bytes == b"count"
        return b"%d" % self.value

    def snapshot(self) -> bytes:
        return b"%d" % self.value

    def restore(self, state: bytes) -> None:
        self.value = int(state)


id, conf = sys.argv[1:]
with paxos.Node(conf, int(id), f"data-{id}") as node:
    counter = node.replica(Counter())
    while True:
        print(counter.call(b"count").decode(), flush=True)
        time.sleep(1)
