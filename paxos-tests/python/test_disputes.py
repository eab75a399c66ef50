"""Two replicas whose states differ, so that no majority decides."""

import paxos
import pytest
from machines import LONG, until

SHORT = 0.3


class Till(paxos.Service):
    transient = ("rate",)
    rate = 1
    sum = 0

    @paxos.command
    def bill(self, net: int) -> int:
        self.sum += self.rate * net
        self.emit("sum", self.sum)
        return self.sum

    @paxos.command
    def reset(self) -> None:
        self.sum = 0

    @paxos.query
    def total(self) -> int:
        return self.sum


def start(config, id, rate):
    till = Till()
    till.rate = rate
    paxos.Replica(config, id, f"replica-{id}", till).wait_ready(LONG)
    return till


@pytest.fixture
def dispute(config):
    """The older replica, the younger one with a wrong rate, and a subscription at the latter."""
    older = start(config, 2, 1)
    with older.replica:
        older.bill(0)
        younger = start(config, 3, 2)
        with younger.replica:
            events = younger.replica.events()
            assert older.bill(100) == 100 and events.receive(LONG).value == 200
            until(lambda: not younger.replica.status().is_ready)
            yield older, younger, events


def test_the_younger_replica_holds_everything_back_until_the_states_are_equal(dispute):
    older, younger, events = dispute
    assert older.bill(1) == 101
    for wait in younger.total.using(timeout=SHORT), lambda: younger.bill.using(timeout=SHORT)(5):
        with pytest.raises(TimeoutError):
            wait()
    with pytest.raises(TimeoutError):
        events.receive(SHORT)
    assert older.total() == 101 and younger.replica.failure() is None
    older.reset()
    assert younger.total.using(timeout=LONG)() == 0
    assert events.receive(LONG).value == 202


def test_a_rollback_undoes_the_work_of_the_younger_replica(config, dispute):
    younger = dispute[1]
    younger.replica.close()
    with (younger := start(config, 3, 1)).replica:
        assert younger.total() == 100
