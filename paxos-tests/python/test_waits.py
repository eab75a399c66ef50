"""Waits for readiness, leadership, failure, or a condition on the state."""

import asyncio

import paxos
import pytest
from machines import LONG, Counter, value
from test_services import Locks


def test_blocking_waits(node):
    locks = node.service(Locks())
    locks.replica.wait_ready(LONG)
    node.wait_leadership(timeout=LONG)
    locks.acquire("door", "ada", 0.1)
    assert locks.replica.wait_until(lambda locks: not locks.owners and locks.token, LONG) == 1
    for never in [
        lambda: locks.replica.wait_until(lambda locks: locks.owners, 0.02),
        lambda: locks.replica.wait_failure(0.01),
        lambda: node.wait_leadership(False, 0.01),
        lambda: node.wait_failure(0.01),
    ]:
        with pytest.raises(paxos.TimedOut):
            never()


def test_waits_in_asyncio(node):
    async def run(replica):
        await asyncio.gather(replica.await_ready(LONG), node.await_leadership(timeout=LONG))
        waits = [replica.await_until(lambda counter: value(counter) >= 3, LONG), replica.await_failure(LONG)]
        waits += [replica.await_until(lambda _: False, LONG), node.await_failure(LONG)]
        counted, failure, never, node_failure = map(asyncio.ensure_future, waits)
        for _ in range(3):
            await replica.acall(b"", LONG)
        assert await counted and not failure.done()
        await node.aclose()
        assert (await failure).kind is (await node_failure).kind is paxos.FailureKind.CLOSED
        with pytest.raises(paxos.Ended):
            await never

    asyncio.run(run(node.replica(Counter())))


def test_a_failure_names_the_timer(node):
    class Fails(paxos.StateMachine):
        timers = paxos.Timers()

        def apply(self, command):
            self.timers.set(command.bytes, 0.2)

        def on_timer(self, key):
            raise KeyError(key)

    replica = node.replica(Fails())
    replica.call(b"door", LONG)
    failure = replica.wait_failure(LONG)
    assert '`on_timer` for the timer "door"' in str(failure) and isinstance(failure.__cause__, KeyError)


def test_a_cancelled_call_says_so(silent):
    with paxos.Replica(silent, 2, "replica", Counter()) as replica:
        call = replica.start_call(b"")
        assert replica.status().queued == 1
        assert call.cancel() and replica.status().queued == 0
        with pytest.raises(paxos.TimedOut, match="cancelled"):
            call.result()
