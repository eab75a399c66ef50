"""Follows a service's events through gateways, with the types and errors that its own process has."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import NoReturn

from paxos._errors import Ended, EventsLost, TimedOut, timed_out
from paxos._events import Event, Events
from paxos.remote import Refused, Remote, RemoteEvents, Unavailable, _Closed


class RemoteReplica:
    """The `replica` of an object from Remote.service()."""

    def __init__(self, remote: Remote) -> None:
        self._remote = remote

    def events(
        self,
        prefix: str = "",
        *,
        after: str | None = None,
        oldest: bool = False,
        timeout: float | None = None,
    ) -> Events:
        with _local_errors():
            return _Subscription(self._remote.events(prefix, after=after, oldest=oldest, timeout=timeout))

    async def aevents(
        self,
        prefix: str = "",
        *,
        after: str | None = None,
        oldest: bool = False,
        timeout: float | None = None,
    ) -> Events:
        with _local_errors():
            events = await self._remote.aevents(prefix, after=after, oldest=oldest, timeout=timeout)
            return _Subscription(events)

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(
            f"the replica is in another process, so it has no `{name}` here, but only `events` and `aevents`"
        )


class _Subscription(Events):
    def __init__(self, events: RemoteEvents) -> None:
        self._events = events

    @property
    def bookmark(self) -> str:
        return self._events.bookmark

    def receive(self, timeout: float | None = None) -> Event:
        with _local_errors():
            return Event(**vars(self._events.receive(timeout)))

    async def areceive(self, timeout: float | None = None) -> Event:
        with _local_errors():
            return Event(**vars(await self._events.areceive(timeout)))

    def close(self) -> None:
        self._events.close()


@contextlib.contextmanager
def _local_errors() -> Iterator[None]:
    try:
        yield
    except TimeoutError:
        raise timed_out() from None
    except Unavailable as error:
        raise TimedOut(f"no gateway has answered the subscription ({error})") from None
    except _Closed as error:
        raise Ended(*error.args) from None
    except Refused as refusal:
        if refusal.code != "events-lost":
            raise
        raise EventsLost(refusal.problem["detail"]) from None
