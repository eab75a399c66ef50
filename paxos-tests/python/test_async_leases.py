"""Locks and jobs in asyncio, in the service's process and through a gateway."""

import asyncio
import contextlib
import random
import threading
import time
from unittest import mock

import paxos
import pytest
from machines import LONG
from paxos.locks import LeaseLost, Lock, Locks
from paxos.queues import Queue, Queues
from paxos.remote import Remote

FOR_EVER = 6000
"""No lease of this length runs out in a test, so only its holder can have given it back."""


@pytest.fixture(params=["local", "remote"])
def start(request, node):
    """Starts a service. Returns it, and what its clients get."""

    def start(service):
        node.service(service).replica.wait_ready(LONG)
        if request.param == "local":
            return service, service
        return service, Remote(servers.enter_context(paxos.serve(service, "127.0.0.1:0")).url)

    with contextlib.ExitStack() as servers:
        yield start


def run(main):
    """Runs a test that may start no thread, and must leave no task behind."""

    async def checked():
        await main()
        while len(asyncio.all_tasks()) > 1:
            await asyncio.sleep(0.001)

    with mock.patch.object(threading.Thread, "start", side_effect=AssertionError):
        asyncio.run(checked())


async def cancel_soon(work, chance):
    task = asyncio.ensure_future(work)
    for _ in range(chance.randrange(30)):
        await asyncio.sleep(chance.choice([0, 0, 0, 0.0003]))
    while not task.done():  # Some frameworks cancel a task again at each of its waits.
        task.cancel()
        await asyncio.sleep(0)
    return task.cancelled() or task.result()


def test_tasks_hold_a_lock_one_at_a_time(start):
    locks, service = start(Locks())
    shared, tokens = Lock(service, "door", seconds=FOR_EVER), []

    async def hold(lock):
        async with lock as held:
            tokens.append(held.token)
            await asyncio.sleep(0.001)
            assert held.is_valid and tokens[-1] == held.token

    async def main():
        first = await shared.aacquire()
        others = [Lock(service, "door", seconds=FOR_EVER) for _ in range(5)]
        waiters = asyncio.gather(*map(hold, [shared] * 5 + others))
        with pytest.raises(paxos.TimedOut):
            await shared.aacquire(0.05)
        assert not tokens
        await first.arelease()
        await waiters

    run(main)
    assert len(tokens) == 10 and tokens == sorted(set(tokens)) and tokens[-1] == locks.last_token
    assert locks.held() == {} and not shared._async_blocks


def test_a_waiting_task_gets_a_job_again_after_an_exception(start):
    queues, service = start(Queues())
    queue = Queue(service, "mails", seconds=FOR_EVER)

    async def main():
        waiter = asyncio.ensure_future(queue.atake())
        with pytest.raises(paxos.TimedOut):
            await queue.atake(0.05)
        assert [await queue.aput("mail", key="again") for _ in range(2)] == [1, 1]
        with pytest.raises(KeyError):
            async with await waiter as first:
                raise KeyError
        with pytest.raises(LeaseLost):
            await first.afinish()
        await (await queue.atake()).arelease()
        async with await queue.atake() as job:
            assert (job.id, job.attempt, job.payload) == (1, 3, "mail")
            assert [one["attempt"] for one in await queue.alist_jobs()] == [3]

    run(main)
    assert queues.list_jobs("mails") == []


def test_a_task_that_is_cancelled_at_any_point_leaves_the_lock_free(start):
    locks, service = start(Locks())
    lock, chance = Lock(service, "door", seconds=FOR_EVER), random.Random(1)

    async def hold():
        async with lock:
            await asyncio.sleep(0)

    async def main():
        for _ in range(60):
            await cancel_soon(hold(), chance)

    run(main)
    assert locks.held() == {} and not lock._async_blocks


def test_a_task_that_is_cancelled_at_any_point_finishes_its_job_or_gives_it_back(start):
    queues, service = start(Queues())
    queue, chance, done = Queue(service, "mails", seconds=FOR_EVER), random.Random(1), []
    ids = [queue.put("mail") for _ in range(60)]

    async def work():
        async with await queue.atake() as job:
            await asyncio.sleep(0)
            done.append(job.id)

    async def main():
        for _ in ids:
            await cancel_soon(work(), chance)

    run(main)
    waiting = [job["id"] for job in queues.list_jobs("mails") if job["returns_in"] is None]
    assert sorted(waiting + done) == ids


def test_the_end_of_the_loop_gives_a_lock_back(start):
    locks, service = start(Locks())

    async def hold(is_held):
        async with Lock(service, "door", seconds=FOR_EVER):
            is_held.set()
            await asyncio.sleep(FOR_EVER)

    async def main():
        holder = asyncio.ensure_future(hold(is_held := asyncio.Event()))
        await is_held.wait()
        return holder

    with mock.patch.object(paxos.leases, "_GRACE", LONG):
        assert asyncio.run(main()).cancelled() and locks.held() == {}


def test_an_awaited_lease_lasts_while_its_task_lives_and_its_loop_runs(node):
    locks, lost = node.service(Locks()), []

    def lock(name):
        return Lock(locks, name, seconds=6, on_lost=lambda: lost.append(name))

    async def drop(name):
        await lock(name).aacquire()

    async def main():
        await drop("of a living task")
        await asyncio.ensure_future(drop("of an ended task"))
        with pytest.raises(LeaseLost):
            async with lock("in a block") as held:
                await asyncio.sleep(7)
                assert held.is_valid and lost == ["of an ended task"]
                assert list(await locks.held.acall()) == ["of a living task", "in a block"]
                while held.is_valid:
                    time.sleep(0.05)

    asyncio.run(main())
