"""What the tests share."""

import paxos
from cluster import Waiter

LONG = 30


class Counter(paxos.StateMachine):
    """Counts all commands, and replies the count."""

    value = 0

    def apply(self, command):
        self.value += 1
        return b"%d" % self.value

    def snapshot(self):
        return b"%d" % self.value

    def restore(self, state):
        self.value = int(state)


def value(machine):
    return machine.value


def configure(port, nodes=1, **settings):
    addresses = {id: f"127.0.0.1:{port + 2 * id}" for id in range(1, nodes + 1)}
    settings = {"data": "none", "clients": "unicast", "learners": "unicast", "heartbeat": "20ms", **settings}
    return paxos.Config(addresses, **settings)


def until(condition):
    Waiter(LONG, pause=0.005)("the condition holds", condition)
