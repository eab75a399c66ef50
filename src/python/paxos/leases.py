"""What the clients in paxos.locks and paxos.queues share: a link to their service, and a renewing lease."""

from __future__ import annotations

import contextlib
import math
import threading
import time
import uuid
from collections.abc import Callable
from typing import Any

import paxos
from paxos.remote import OutcomeUnknown, Refused, Remote, Unavailable

__all__ = ["Lease", "LeaseLost"]

MARGIN = 0.75
"""A holder gives up this much earlier, because a timer may fire 0.5 s early and clocks may differ."""
SHORTEST = 2.0


class LeaseLost(paxos.Error):
    """The lease has ended before its holder gave it back, so somebody else may have had it meanwhile."""


class Link:
    """Calls a service in this process or behind gateways, with the same exceptions."""

    def __init__(self, service: paxos.Service | Remote, seconds: float) -> None:
        if not SHORTEST <= seconds < math.inf:
            raise ValueError(f"a lease must last at least {SHORTEST:g} seconds, and must end")
        self._service, self.seconds = service, seconds

    def call(self, method: str, arguments: dict[str, Any], deadline: float, key: str | None = None) -> Any:
        """Applies a command once. Each try is short, so that one silent gateway does not use up a lease."""
        key = key or str(uuid.uuid4())
        while (timeout := min(deadline - now(), self.seconds / 5)) > 0:
            try:
                if isinstance(self._service, Remote):
                    return self._service.command({method: arguments}, key=key, timeout=timeout)
                return getattr(self._service, method).using(timeout=timeout, request_id=key)(**arguments)
            except (paxos.TimedOut, paxos.Overloaded, OutcomeUnknown, Unavailable):
                time.sleep(0.01)
            except Refused as refusal:
                if refusal.code != "rejected":
                    raise
                reason, code, data = refusal.problem["detail"], refusal.rejection_code, refusal.rejection_data
                raise paxos.Rejected(reason, code=code, data=data) from None
        error = paxos.TimedOut(f"the service has not answered {method}(), which may still take effect")
        error.outcome = paxos.Outcome.UNKNOWN
        raise error

    def obtain(
        self, method: str, arguments: dict[str, Any], event: str, deadline: float
    ) -> tuple[Any, float]:
        """Asks for a lease, and again after each such event. Returns the reply and the lease's start."""
        source = self._service if isinstance(self._service, Remote) else self._service.replica
        events = None
        try:
            while True:
                begun = now()
                try:
                    reply = self.call(method, arguments, max(deadline, begun + self.seconds))
                    if now() < begun + self.seconds - MARGIN:
                        return reply, begun
                    if now() < deadline:
                        continue
                except paxos.Rejected as rejection:
                    if rejection.code != "wait":
                        raise
                if now() >= deadline:
                    raise paxos.TimedOut(f"{method}() has got no lease in time")
                try:
                    if events is None:  # The next try covers what has happened before the subscription.
                        events = source.events(event, timeout=min(deadline - now(), self.seconds))
                    else:
                        events.receive(deadline - now())
                except (TimeoutError, Unavailable, paxos.EventsLost, Refused) as error:
                    if isinstance(error, Refused) and error.code != "events-lost":
                        raise
                    events = None
        finally:
            if events is not None:
                events.close()


class Lease:
    """Renews itself in a thread, until it is given back or lost."""

    def __init__(
        self, link: Link, proof: dict[str, Any], begun: float, on_lost: Callable[[], object] | None
    ) -> None:
        self.lost = threading.Event()
        """Is set when the lease could not be renewed in time."""
        self._link, self._proof, self._on_lost = link, proof, on_lost
        self._until = begun + link.seconds - MARGIN
        self._is_over = threading.Event()
        threading.Thread(target=self._keep, name="paxos lease", daemon=True).start()

    @property
    def is_valid(self) -> bool:
        """Whether nobody else can hold it now. This reads the clock, so it is right even after a pause."""
        return now() < self._until and not self.lost.is_set() and not self._is_over.is_set()

    def _end(self, method: str) -> None:
        self._is_over.set()
        self._link.call(method, self._proof, now() + self._link.seconds)

    def _give_back(self) -> None:
        with contextlib.suppress(paxos.Rejected, paxos.TimedOut, paxos.Ended):  # It also ends by itself.
            self._end("release")

    def _keep(self) -> None:
        seconds = self._link.seconds
        try:
            with contextlib.suppress(paxos.Error):
                while not self._is_over.wait(max(self._until - now() - (seconds - MARGIN) * 2 / 3, 0)):
                    begun = now()
                    self._link.call("renew", {**self._proof, "seconds": seconds}, self._until)
                    if not self.is_valid:
                        break
                    self._until = begun + seconds - MARGIN
        finally:
            if not self._is_over.is_set():
                self.lost.set()
                if self._on_lost is not None:
                    self._on_lost()


def checked_name(name: str) -> str:
    """Waiters put the name into a URL, to follow its events."""
    if len(name) > 1000 or not name.isprintable():
        raise ValueError("a name must be printable, and have at most 1,000 characters")
    return name


def now() -> float:
    """Unlike time.monotonic() on Linux, this goes on while the host is suspended."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def deadline_after(timeout: float | None) -> float:
    return math.inf if timeout is None else now() + timeout
