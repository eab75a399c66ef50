"""Waits for the library, in a thread or in an event loop."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import contextvars
import functools
import math
import time
import types
import weakref
from collections.abc import Callable, Generator, Iterator

from ._errors import timed_out
from ._native import Inbox, Pending

SLICE = 0.05
"""The longest time in native code. Signal handlers run in between."""


def deadline_after(timeout: float | None) -> float:
    if timeout is None:
        return math.inf
    if math.isnan(timeout):
        raise ValueError("the timeout is not a number")
    return time.monotonic() + timeout


def next_slice(deadline: float, longest: float = SLICE) -> float:
    """Returns how long to wait before the next try, or raises TimedOut."""
    left = deadline - time.monotonic()
    if left <= 0:
        raise timed_out()
    return min(left, longest)


def pauses(deadline: float) -> Iterator[float]:
    """Growing pauses between tries, for the rare waits that nothing signals. Ends with TimedOut."""
    pause = 0.0005
    while True:
        yield next_slice(deadline, pause)
        pause = min(2 * pause, 0.02)


def wait(pending: Pending, deadline: float) -> bool:
    """Returns whether the operation was done in time."""
    while True:
        left = deadline - time.monotonic()
        if pending.wait(min(left, SLICE)):
            return True
        if left <= SLICE:
            return False


@types.coroutine
def wait_async(pending: Pending, deadline: float) -> Generator[object, None, bool]:
    """The same for asyncio. Cancelling it changes nothing about the operation."""
    loop = asyncio.get_running_loop()
    waker = ((known := _wakers.get(id(loop))) and known()) or _Waker(loop)
    is_first = True
    while True:
        sleep = _Sleep()
        token = id(sleep)
        if pending.watch(waker.inbox, token):
            return True
        sleep.loop, sleep.resume, sleep._asyncio_future_blocking = loop, None, True
        waiting, timer = waker.waiting, None
        if deadline != math.inf:
            left = deadline - time.monotonic()
            if left <= 0:
                return False
            if is_first:
                waiting = waker.sharing
                if deadline < waker.alarm:
                    waker.set_alarm(deadline)
            else:
                timer = loop.call_later(left, sleep.wake)
        waiting[token] = sleep
        try:
            yield sleep
        finally:
            del waiting[token]
            if timer is not None:
                timer.cancel()
        if pending.wait(0):
            return True
        is_first = False


async def readable(descriptor: int, seconds: float) -> None:
    """Waits until the descriptor is readable, or the time has passed."""
    loop = asyncio.get_running_loop()
    woken = loop.create_future()
    loop.add_reader(descriptor, _wake, woken)
    timer = loop.call_later(seconds, _wake, woken)
    try:
        await woken
    finally:
        timer.cancel()
        with contextlib.suppress(RuntimeError):  # the garbage collector ends tasks of a closed loop
            loop.remove_reader(descriptor)


class _Sleep:
    """What a task waits for. It is a future in the sense of asyncio.isfuture(), for that one task.

    A real future resumes its task through call_soon(), which costs as much as the rest of a call.
    """

    __slots__ = ("_asyncio_future_blocking", "context", "loop", "resume")
    _asyncio_future_blocking: bool
    context: contextvars.Context
    loop: asyncio.AbstractEventLoop
    resume: Callable[[_Sleep], object] | None
    """Runs the task's next step. None once that step is scheduled."""

    def wake(self) -> None:
        if (resume := self.resume) is not None:
            self.resume = None
            self.loop.call_soon(resume, self, context=self.context)

    def add_done_callback(self, resume: Callable[[_Sleep], object], *, context: contextvars.Context) -> None:
        self.resume, self.context = resume, context

    def cancel(self, msg: object = None) -> bool:
        """After False, the task itself raises CancelledError in its next step."""
        self.wake()
        return False

    def cancelled(self) -> bool:
        return False

    def done(self) -> bool:
        return self.resume is None

    def get_loop(self) -> asyncio.AbstractEventLoop:
        return self.loop

    def result(self) -> None:
        pass


class _Waker:
    """Wakes the tasks of one event loop. The loop keeps it alive until it closes.

    A timer would double the cost of a wait, and most waits end long before their deadlines. So new waits
    share one timer, the alarm, for the earliest deadline. It wakes them all, and each then sets its own.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop  # so that no other loop gets this one's id
        self.inbox = Inbox()
        self.sharing: dict[int, _Sleep] = {}
        """The waits that rely on the alarm, by their tokens."""
        self.waiting: dict[int, _Sleep] = {}
        """All others."""
        self.alarm = math.inf
        self._timer: asyncio.TimerHandle | None = None
        self._due: collections.deque[int] = collections.deque()
        loop.add_reader(self.inbox.fileno(), self._read_inbox)
        _wakers[id(loop)] = weakref.ref(self, functools.partial(_wakers.pop, id(loop)))

    def set_alarm(self, deadline: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        # The timer outlives the wait, so it must not keep the context variables of that task.
        left, context = deadline - time.monotonic(), contextvars.Context()
        self.alarm, self._timer = deadline, self.loop.call_later(left, self._ring, context=context)

    def _ring(self) -> None:
        self.alarm, self._timer = math.inf, None
        for sleep in list(self.sharing.values()):
            sleep.wake()

    def _read_inbox(self) -> None:
        # No task may run in here. It could run the loop again, as nest_asyncio allows, and the loop
        # cannot call a reader that is still running.
        self._due += self.inbox.take()
        self.loop.call_soon(self._resume_due)

    def _resume_due(self) -> None:
        due, is_debugging = self._due, self.loop.get_debug()
        if len(due) > 1:  # One task may raise SystemExit or run the loop again, and the others must go on.
            self.loop.call_soon(self._resume_due)
        while due:
            token = due.popleft()
            sleep = self.waiting.get(token) or self.sharing.get(token)
            if sleep is None or (resume := sleep.resume) is None:
                continue
            if is_debugging:  # The loop then names the task that is slow.
                sleep.wake()
            else:
                sleep.resume = None
                sleep.context.run(resume, sleep)


_wakers: dict[int, weakref.ref[_Waker]] = {}
"""By the ids of their loops. A WeakValueDictionary would cost each wait another call."""


def _wake(woken: asyncio.Future[None]) -> None:
    if not woken.done():
        woken.set_result(None)
