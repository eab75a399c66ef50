"""The forms for asyncio."""

import asyncio
import contextlib
import contextvars
import os
import threading
import time
import weakref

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


def test_each_wait_ends_at_its_own_deadline(silent):
    async def lasts(replica, timeout):
        begun = time.monotonic()
        with pytest.raises(paxos.TimedOut):
            await replica.acall(b"", timeout)
        return time.monotonic() - begun

    async def main():
        async with paxos.Replica(silent, 2, "replica", Counter()) as replica:
            patient = [asyncio.ensure_future(replica.acall(b"", timeout)) for timeout in (None, 2 * LONG)]
            cancelled = asyncio.ensure_future(replica.acall(b"", 0.005))
            await asyncio.sleep(0)
            cancelled.cancel()
            for timeouts in (0.06, 0.02, 0.04, 0.02, 0), (0.01, 0.03):
                waits = asyncio.gather(*(lasts(replica, timeout) for timeout in timeouts))
                for at, took in enumerate(await asyncio.wait_for(waits, LONG)):
                    assert took >= timeouts[at]
            async with paxos.Node(silent, 1, "node"):
                assert await asyncio.gather(*patient) == [b"1", b"2"]

    asyncio.run(main())


def test_calls_share_a_timer_that_keeps_nothing_of_their_tasks(node, monkeypatch):
    variable, machine, go = contextvars.ContextVar("request"), Counter(), threading.Event()
    machine.apply = lambda _: b"%d" % go.wait(LONG)

    async def call(replica):
        variable.set(request := Counter())
        await replica.acall(b"", LONG)
        return weakref.ref(request)

    async def main():
        loop, timers = asyncio.get_running_loop(), []
        async with node.replica(machine) as replica:
            await replica.aread(value)
            call_at = loop.call_at
            monkeypatch.setattr(loop, "call_at", lambda *a, **k: timers.append(0) or call_at(*a, **k))
            calls = asyncio.gather(*(call(replica) for _ in range(100)))
            loop.call_soon(go.set)
            requests = await calls
            del calls
            await asyncio.sleep(0)
            assert len(timers) == 1
            assert not any(request() for request in requests)

    asyncio.run(main())


@pytest.mark.parametrize("is_debugging", [False, True])
def test_tasks_that_wake_together_keep_their_contexts_and_can_end_each_other(node, is_debugging):
    variable, machine, go = contextvars.ContextVar("number"), Counter(), threading.Event()
    machine.apply = lambda _: b"%d" % go.wait(LONG)

    async def call(number):
        variable.set(number)
        try:
            await replica.acall(b"")
        except asyncio.CancelledError as error:
            return error.args
        assert asyncio.current_task() is tasks[number]
        if number == 0:
            tasks[1].cancel("why")
        if number in (2, 4):
            raise SystemExit
        return variable.get()

    loop = asyncio.new_event_loop()
    loop.set_debug(is_debugging)
    with contextlib.closing(loop), node.replica(machine) as replica:
        tasks = [loop.create_task(call(number)) for number in range(6)]
        loop.run_until_complete(asyncio.sleep(0))
        go.set()
        replica.call(b"", LONG)  # Now all replies are there.
        for _ in range(2):
            with pytest.raises(SystemExit):
                loop.run_forever()
        loop.run_until_complete(asyncio.wait(tasks, timeout=LONG))
    results = [type(task.exception()) if task.exception() else task.result() for task in tasks]
    assert results == [0, ("why",), SystemExit, 3, SystemExit, 5]


def test_tasks_can_run_the_loop_again_after_a_call(program):
    # nest_asyncio patches asyncio for good, so it gets a process of its own.
    process = program("""
        import asyncio, nest_asyncio
        nest_asyncio.apply()
        async def nest(depth):
            await replica.acall(b"", LONG)
            if depth:
                asyncio.run(nest(depth - 1))
        async def main():
            await asyncio.gather(*(nest(2) for _ in range(3)))
            print(await replica.aread(value, LONG))
        with paxos.Node(conf, 1, "data") as node:
            replica = node.replica(Counter())
            asyncio.run(main())
    """)
    printed, errors = process.communicate(timeout=LONG)
    assert printed == "9\n" and "Traceback" not in errors, errors[:2000]


def test_a_task_that_has_cancelled_itself_does_not_wait(silent):
    async def main():
        with paxos.Replica(silent, 2, "replica", Counter()) as replica:
            asyncio.current_task().cancel()
            with pytest.raises(asyncio.CancelledError):
                await replica.acall(b"")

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
