"""A counter that has the same value on every node: python3 counter.py ID paxos.conf"""

import sys
import time

import paxos


class Counter(paxos.Service):
    value = 0

    @paxos.command
    def count(self) -> int:
        self.value += 1
        return self.value


id, conf = sys.argv[1:]
with paxos.Node(conf, int(id), f"data-{id}") as node:
    counter = node.service(Counter())
    while True:
        print(counter.count(), flush=True)
        time.sleep(1)
