"""Past states from an archive or a backup, without a cluster."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from functools import partial
from typing import TYPE_CHECKING, Generic, TypeVar, overload

from . import _logging, _native
from ._errors import Error
from ._events import Event, to_event
from ._machine import StateMachine
from ._typed._adapter import adapt
from ._values import Path, Position

if TYPE_CHECKING:
    Point = Position | datetime | str | None

M = TypeVar("M", bound=StateMachine)

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


@dataclass(frozen=True)
class Replayed(Generic[M]):
    """Where replay() has stopped."""

    state: M
    """The service or state machine, as the replicas had it there."""
    position: Position | None
    """The position of the last value. None: the order had none yet."""
    time: datetime | None
    """When the archiver saw that value, if that is known."""
    command: bytes | None
    """The command in that value. None: it only fired timers or switched the version, or a saved state had it
    already."""


@dataclass(frozen=True)
class ReplayStep(Generic[M]):
    """What one value of the order has done, for the `for_each` of replay()."""

    position: Position
    time: datetime | None
    """The cluster time at which it ran, if the service has timers. Otherwise when the archiver saw it."""
    command: bytes | None
    """The command, as JSON if the service is typed. None: it only fired timers or switched the version."""
    reply: bytes
    """A typed service replies with JSON, such as {"ok":7} or {"rejected":"why"}."""
    events: list[Event]
    """What it has emitted, with the ids that subscribers got."""
    after: M
    """The service or state machine. It shows the state after this value only until the function returns."""


@overload
def replay(
    archive: Path,
    machine: M,
    *,
    after: Point = None,
    until: Point = None,
    before: Position | str | None = None,
    for_each: Callable[[ReplayStep[M]], object] | None = None,
) -> Replayed[M]: ...


@overload
def replay(
    archive: Path,
    machine: M,
    *,
    after: Point = None,
    until: Point = None,
    before: Position | str | None = None,
    find: Callable[[M], object],
) -> Replayed[M] | None: ...


def replay(
    archive: Path,
    machine: M,
    *,
    after: Point = None,
    until: Point = None,
    before: Position | str | None = None,
    find: Callable[[M], object] | None = None,
    for_each: Callable[[ReplayStep[M]], object] | None = None,
) -> Replayed[M] | None:
    """Applies an archive or a backup to a new service. It opens no socket, and changes no file.

    The replay stops at the position or time `until`, just `before` a position, or else at the end. A string
    has one of the forms of `paxos restore --until`. Every command that comes `after` a point runs again.

    With `find` it stops at the first value that turns find(service) from false to true, or returns None.
    `for_each` gets a ReplayStep for each command, and for the events of timers. It gets no retries, and no
    values that are not commands of this service. Without `after`, both begin with the oldest state in the
    span of the end.
    """
    if until is not None and before is not None:
        raise TypeError("give either `until` or `before`")
    if find is not None and for_each is not None:
        raise TypeError("give either `find` or `for_each`")
    _logging.start()
    adapter = adapt(machine)
    raised: list[BaseException] = []

    def look(at: Callable[[M], object]) -> bool:
        try:
            with adapter.lock:
                return bool(adapter.read(machine, at))
        except BaseException as error:
            raised.append(error)
            raise

    def visit(
        position: str, time: int | None, command: bytes | None, reply: bytes, events: list[tuple[str, ...]]
    ) -> None:
        assert for_each is not None
        when = None if time is None else _EPOCH + timedelta(microseconds=time)
        emitted = [to_event(*event) for event in events]
        step = ReplayStep(Position.parse(position), when, command, reply, emitted, machine)
        look(lambda _: for_each(step) is None)

    points = _text(after), _text(until), _text(before)
    holds, visitor = None if find is None else partial(look, find), None if for_each is None else visit
    try:
        last = _native.replay_archive(os.fsdecode(archive), adapter, points, holds, visitor)
    except Error as error:
        cause = raised[0] if raised else adapter.fatal_error or adapter.restore_error
        if cause is not None and (raised or not isinstance(cause, Exception)):
            raise cause from None
        raise error from cause
    if last is None:
        return None
    position, milliseconds, command = last
    time = None if milliseconds is None else _EPOCH + timedelta(milliseconds=milliseconds)
    return Replayed(machine, None if position is None else Position.parse(position), time, command)


def _text(point: Point) -> str | None:
    return None if point is None else str(point)
