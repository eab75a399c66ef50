"""The learner."""

from __future__ import annotations

import asyncio
import os
import select
from typing import TYPE_CHECKING, Literal

from . import _lifetime, _native
from ._config import Config, native_config
from ._values import Path, Position, Value
from ._waiting import deadline_after, next_slice, readable

if TYPE_CHECKING:
    from typing_extensions import Self

_VALUES_PER_TURN = 256
"""A task that finds so many values without waiting lets the other tasks run."""


class Learner(_lifetime.Handle):
    """Gets all values in their order, with a loop or one by one. If threads or tasks share it, each value
    goes to one of them."""

    _inner: _native.Learner
    _streak = 0

    def __init__(
        self,
        conf: Config | Path,
        id: int | Literal["auto"] = "auto",
        after: Position | None = None,
        *,
        oldest: bool = False,
        passive: bool = False,
    ) -> None:
        """Begins after a position, or else with the first value, or with the oldest that is left. With the
        id "auto" it takes a free one. The cluster never waits for a passive learner."""
        number = _lifetime.prepare_guest(id)
        self._adopt(_native.Learner(native_config(conf), number, after, bool(oldest), bool(passive)))

    def _adopt(self, native: _native.Learner) -> None:
        self._inner = native
        _lifetime.register(self)

    def receive(self, timeout: float | None = None) -> Value:
        """Waits for the next value."""
        value = self._inner.try_receive()
        if value is None:
            deadline, poll = deadline_after(timeout), select.poll()
            poll.register(self._inner.fileno(), select.POLLIN)
            while value is None:
                poll.poll(1000 * next_slice(deadline))
                value = self._inner.try_receive()
        return value

    async def areceive(self, timeout: float | None = None) -> Value:
        """The same for asyncio. Cancelling it takes no value away."""
        deadline = deadline_after(timeout)
        self._streak += 1
        if self._streak >= _VALUES_PER_TURN:
            self._streak = 0
            await asyncio.sleep(0)
        while (value := self._inner.try_receive()) is None:
            self._streak = 0
            seconds = next_slice(deadline)
            # A loop takes one reader for each descriptor, and must be told before that one is closed.
            descriptor = self._inner.duplicate()
            try:
                await readable(descriptor, seconds)
            finally:
                os.close(descriptor)
        return value

    def fileno(self) -> int:
        """For select() and its like. When it is readable, and every 100 ms at the latest, call receive(0)
        until it raises TimedOut."""
        return self._inner.fileno()

    def close(self) -> None:
        """Ends the learner. Waiting and later calls raise Ended."""
        self._inner.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Value:
        return self.receive()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Value:
        return await self.areceive()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()
