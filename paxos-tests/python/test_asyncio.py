"""The forms for asyncio."""

import asyncio
import os
import threading

import paxos
import pytest
from machines import LONG, Counter, value


def test_calls_need_no_threads_and_keep_their_order(node):
    async def main():
        async with node.replica(Counter()) as replica:
            await replica.aread(value)
            threads = len(os.listdir("/proc/self/task"))
            calls = asyncio.gather(*(replica.acall(b"") for _ in range(1000)))
            await asyncio.sleep(0)
            assert len(os.listdir("/proc/self/task")) <= threads
            assert await calls == [b"%d" % number for number in range(1, 1001)]
            assert await replica.start_call(b"") == b"1001"
            assert await replica.aread(value, LONG) == 1001
            with pytest.raises(ZeroDivisionError):
                await replica.aread(lambda _: 1 / 0)
            await replica.asave(LONG)
        await node.aclose()

    asyncio.run(main())


def test_a_cancelled_wait_takes_no_value(node):
    async def main():
        received = []
        async with node.learner() as learner, node.client() as client:
            for number in range(200):
                waits = [asyncio.ensure_future(learner.areceive()) for _ in range(2)]
                await asyncio.sleep(0)
                await client.asubmit(b"%d" % number)
                for _ in range(number % 7):
                    await asyncio.sleep(0)
                for wait in waits:
                    wait.cancel()
                results = await asyncio.gather(*waits, return_exceptions=True)
                received += sorted(int(result.bytes) for result in results if isinstance(result, paxos.Value))
            while len(received) < 200:
                received.append(int((await learner.areceive(LONG)).bytes))
        assert received == list(range(200))

    asyncio.run(main())


def test_timeouts_and_cancellations_withdraw_queued_calls(silent):
    async def main():
        async with paxos.Replica(silent, 2, "replica", Counter()) as replica:
            with pytest.raises(paxos.TimedOut) as raised:
                await replica.acall(b"", 0.01)
            assert raised.value.outcome is paxos.Outcome.NOT_SUBMITTED
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(replica.acall(b""), 0.01)
            async with paxos.Node(silent, 1, "node"):
                assert await replica.acall(b"", LONG) == b"1"

    asyncio.run(main())


def test_close_in_another_thread_ends_the_waits(silent):
    client, learner = paxos.Client(silent, 2), paxos.Learner(silent, 2)
    replica = paxos.Replica(silent, 3, "replica", Counter())

    async def main():
        waits = (
            client.decided(client.submit(b"")),
            learner.areceive(),
            replica.acall(b""),
            replica.aread(value),
        )
        threading.Timer(0.05, lambda: [handle.close() for handle in (client, learner, replica)]).start()
        results = await asyncio.gather(*waits, return_exceptions=True)
        assert [result.kind for result in results] == [paxos.FailureKind.CLOSED] * 4

    asyncio.run(main())


def test_a_slow_apply_does_not_block_the_loop(node):
    go = threading.Event()
    machine = Counter()
    machine.apply = lambda _: b"%d" % go.wait(LONG)

    async def main():
        async with node.replica(machine) as replica:
            waits = asyncio.gather(replica.acall(b""), replica.aread(value))
            await asyncio.sleep(0.2)
            go.set()
            assert await waits == [b"1", 0]

    asyncio.run(main())


def test_loops_leave_no_descriptors_behind(node):
    replica = node.replica(Counter())
    asyncio.run(replica.acall(b""))
    before = len(os.listdir("/proc/self/fd"))
    for _ in range(50):
        asyncio.run(replica.acall(b""))
    assert len(os.listdir("/proc/self/fd")) <= before + 2
