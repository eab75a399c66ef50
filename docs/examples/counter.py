"""A counter that has the same value on every node: python3 counter.py [ID paxos.conf]"""

import signal
import sys
import time

import paxos


class Counter(paxos.Service):
    value = 0

    @paxos.command
    def count(self) -> int:
        self.value += 1
        return self.value


signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # Leaving `with` saves the state.
if len(sys.argv) == 1:
    node = paxos.Node(paxos.Config.single_node(), 1, "counter-data")
else:
    id, conf = sys.argv[1:]
    node = paxos.Node(conf, int(id), f"data-{id}")
with node:
    counter = node.service(Counter())
    while True:
        print(f"{counter.count()}\n", end="", flush=True)
        time.sleep(1)
