"""A counter that has the same value everywhere: python3 counter.py ID paxos.conf"""

import sys
import time

import paxos


class Counter(paxos.StateMachine):
    value = 0

    def apply(self, command):
        self.value += command.bytes == b"count"
        return str(self.value).encode()

    def snapshot(self):
        return str(self.value).encode()

    def restore(self, state):
        self.value = int(state)


id, conf = sys.argv[1:]
with paxos.Replica(conf, int(id), f"counter-{id}", Counter()) as counter:
    while True:
        print(counter.call(b"count").decode(), flush=True)
        time.sleep(1)
