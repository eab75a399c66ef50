"""Follows the events of a typed service."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from . import _native
from ._errors import timed_out
from ._waiting import deadline_after, wait, wait_async

if TYPE_CHECKING:
    from typing_extensions import Self

    from ._replica import Replica


@dataclass(frozen=True)
class Event:
    """Something that a service has emitted. Store its `id` to resume after it, at any replica."""

    id: str
    key: str
    value: Any
    """Plain JSON, so a dataclass arrives as a dict."""


class Events:
    """A subscription from Replica.events(). Loop over it with `for` or `async for`.

    It gets each event with its prefix once, in their order, and never delays the service. If it falls behind
    the events that the replica keeps in its files, it raises EventsLost.
    """

    def __init__(self, replica: Replica) -> None:
        self._replica, self._inner = replica, _native.Events(replica._inner)
        self._news: _native.Pending | None = None

    @property
    def bookmark(self) -> str:
        """The id after which to resume. It also advances over events with other prefixes."""
        return self._inner.bookmark()

    def receive(self, timeout: float | None = None) -> Event:
        """Waits for the next event. After TimedOut you can wait again."""
        deadline = deadline_after(timeout)
        while (fields := self._replica._explained(self._inner.take)) is None:
            if not wait(self._expect_news(), deadline):
                raise timed_out()
        return to_event(*fields)

    async def areceive(self, timeout: float | None = None) -> Event:
        """The same for asyncio. Cancelling it loses no event."""
        deadline = deadline_after(timeout)
        while (fields := self._replica._explained(self._inner.take)) is None:
            news = self._expect_news()
            try:
                if not await wait_async(news, deadline):
                    raise timed_out()
            finally:
                news.withdraw()  # Otherwise it would remember each wait that has timed out.
        return to_event(*fields)

    def close(self) -> None:
        """Ends the subscription, as garbage collection does. Waiting and later calls raise Ended."""
        self._inner.close()
        if self._news is not None:
            self._news.withdraw()

    def _expect_news(self) -> _native.Pending:
        """The library wakes only one operation for each subscriber, so its threads and tasks share one."""
        self._replica._refuse_reentry()
        if self._news is None or self._news.wait(0):
            self._news = self._inner.ready()
        return self._news

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Event:
        return self.receive()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        return await self.areceive()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def to_event(id: str, key: str, value: str) -> Event:
    return Event(id, key, json.loads(value))
