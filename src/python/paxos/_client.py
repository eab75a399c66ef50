"""The client."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Literal

from . import _lifetime, _native
from ._config import Config, native_config
from ._errors import FailureKind, timed_out
from ._values import Path, to_bytes
from ._waiting import deadline_after, pauses, wait, wait_async

if TYPE_CHECKING:
    from typing_extensions import Buffer, Self


class Client(_lifetime.Handle):
    """Submits values. As a context manager it waits at the end until all are decided."""

    _inner: _native.Client
    _is_finished = False
    _is_closed = False

    def __init__(self, conf: Config | Path, id: int | Literal["auto"] = "auto") -> None:
        """With the id "auto" it takes a free one."""
        number = _lifetime.prepare_guest(id)
        self._adopt(_native.Client(native_config(conf), number))

    @property
    def id(self) -> int | None:
        """The id that its values carry. None while the cluster has granted none, and after the end."""
        return self._inner.id()

    def _adopt(self, native: _native.Client) -> None:
        self._inner = native
        _lifetime.register(self)

    def submit(self, value: Buffer, timeout: float | None = None) -> int:
        """Submits a value, and returns its ticket. Waits while too many are in flight. After TimedOut the
        value is not submitted."""
        data = to_bytes(value)
        ticket = self._inner.try_submit(data)
        if ticket is None:
            pause = pauses(deadline_after(timeout))
            while (ticket := self._inner.try_submit(data)) is None:
                time.sleep(next(pause))
        return ticket

    async def asubmit(self, value: Buffer, timeout: float | None = None) -> int:
        """The same for asyncio. If it is cancelled, the value is not submitted."""
        data, pause = to_bytes(value), pauses(deadline_after(timeout))
        while (ticket := self._inner.try_submit(data)) is None:
            await asyncio.sleep(next(pause))
        return ticket

    def set_spin(self, seconds: float) -> None:
        """Like Node.set_spin(). The client of a node sets it for the whole node."""
        self._inner.set_spin(seconds)

    def wait(self, ticket: int, timeout: float | None = None) -> None:
        """Waits until a value is decided, and so are all before it."""
        pending = self._inner.decided(ticket)
        if not wait(pending, deadline_after(timeout)):
            raise timed_out()
        pending.result()

    async def decided(self, ticket: int, timeout: float | None = None) -> None:
        """The same for asyncio."""
        pending = self._inner.decided(ticket)
        if not await wait_async(pending, deadline_after(timeout)):
            raise timed_out()
        pending.result()

    def resume_after(self, timeout: float | None = None) -> int:
        """Returns how many values of earlier clients with this id are in the order, for ever.

        With the id "auto" it raises WrongConfiguration, because each run draws another id.
        """
        pause = pauses(deadline_after(timeout))
        while (values := self._inner.try_resume_after()) is None:
            time.sleep(next(pause))
        return values

    def finish(self) -> None:
        """Waits until all submitted values are decided, and ends the client."""
        if self._is_finished:
            return
        try:
            self.wait(self._inner.seal())
            self._is_finished = True
        finally:
            self.close()

    async def afinish(self) -> None:
        """The same for asyncio."""
        if self._is_finished:
            return
        try:
            await self.decided(self._inner.seal())
            self._is_finished = True
        finally:
            self.close()

    def close(self) -> None:
        """Ends the client at once. Values in flight may or may not be decided. Waiting calls raise Ended."""
        self._is_closed = True
        self._inner.close()

    def _owes_nothing(self, error: object) -> bool:
        """Whether the end of a `with` block just closes. A forked child leaves its parent's block, too."""
        failure = self.failure()
        is_inherited = failure is not None and failure.kind is FailureKind.FORKED
        return error is not None or self._is_closed or is_inherited

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error: object, *_: object) -> None:
        if self._owes_nothing(error):
            self.close()
        else:
            self.finish()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, error: object, *_: object) -> None:
        if self._owes_nothing(error):
            self.close()
        else:
            await self.afinish()
