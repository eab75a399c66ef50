"""Several calls at once."""

import asyncio
import threading

import paxos
import pytest
from machines import LONG, Counter, value


def test_the_replies_come_in_the_order_of_the_commands(node: paxos.Node) -> None:
    with node.replica(Counter()) as replica:
        assert replica.call_many([]) == []
        assert replica.call_many((bytearray() for _ in range(999)), LONG) == [
            b"%d" % n for n in range(1, 1000)
        ]
        assert asyncio.run(replica.acall_many([b"", b""], LONG)) == [b"1000", b"1001"]
        with pytest.raises(paxos.TooLong) as refused:
            replica.call_many([b"", bytes(2 << 20)], LONG)
        assert refused.value.outcome is paxos.Outcome.NOT_SUBMITTED
        assert replica.read(value, LONG) == 1001


def test_a_timeout_tells_what_became_of_each_command(node: paxos.Node) -> None:
    gate = threading.Event()

    class Held(Counter):
        def apply(self, command: paxos.Value) -> bytes:
            if command.bytes == b"hold":
                gate.wait(LONG)
            return super().apply(command)

    with node.replica(Held()) as replica:
        replica.call(b"", LONG)
        with pytest.raises(paxos.TimedOut) as late:
            replica.call_many([b"hold"] + [b""] * 999, 0.2)
        gate.set()
        assert late.value.outcome is paxos.Outcome.UNKNOWN
        assert late.value.results is not None
        outcomes = [error.outcome for error in late.value.results if isinstance(error, paxos.TimedOut)]
        submitted = outcomes.count(paxos.Outcome.UNKNOWN)
        assert 0 < submitted < 1000
        assert outcomes[submitted:] == [paxos.Outcome.NOT_SUBMITTED] * (1000 - submitted)
        assert replica.read(value, LONG) == 1 + submitted
