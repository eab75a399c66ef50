"""Runs the queries of a service in the test kit, and finds those that change the state."""

from __future__ import annotations

import collections
import contextlib
import functools
from collections.abc import Callable, Iterable, Iterator
from random import Random
from typing import Any

from paxos._machine import Adapter

from .. import _reads
from .._adapter import ServiceAdapter
from .._commands import Query
from ..conversion._messages import MISMATCH, parse
from ._replay import observe

_STRANGERS: tuple[object, ...] = ("unknown", 0, 1, True, None, [], {})


class QueryCheck:
    """An invariant. Each @query gets arguments from recent commands, so that it meets existing keys."""

    def __init__(self, queries: Iterable[Callable[[Any, Random], object]], seed: int) -> None:
        self._queries, self._random = queries, Random(seed)
        self._values: collections.deque[object] = collections.deque(maxlen=16)
        self.finding: str | None = None

    def __call__(self, before: Adapter, after: Adapter, command: bytes | None, reply: bytes) -> bool:
        if not isinstance(after, ServiceAdapter) or not (self._queries or after.machine._queries):
            return True
        for message in command or b"", reply:
            with contextlib.suppress(ValueError):
                self._values.extend(_values_in(parse(message)))
        state = observe(after)
        for name, look in self._looks(after):
            try:
                _reads.read(after.machine, look)
            except _reads.StateChanged as error:
                self.finding = f"{name}(): {error}"
                raise
            if changes := state.items() ^ observe(after).items():
                self.finding = f"{name}() has changed {min(part for part, _ in changes)}"
                return False
        return True

    def _looks(self, adapter: ServiceAdapter) -> Iterator[tuple[str, Callable[[Any], object]]]:
        for name, query in adapter.machine._queries.items():
            yield name, functools.partial(self._guess, query)
        for given in self._queries:
            yield getattr(given, "__name__", "a query"), functools.partial(self._ask, given)

    def _ask(self, query: Callable[[Any, Random], object], service: object) -> None:
        query(service, self._random)

    def _guess(self, query: Query, service: object) -> None:
        try:
            converters = query.readers.arguments if query.required else {}
            query.function(service, **{name: self._draw(converters[name]) for name in sorted(query.required)})
        except _reads.StateChanged:
            raise
        except Exception:  # The arguments may make no sense, and the exception would reach only the caller.
            pass

    def _draw(self, convert: Callable[[Any], object]) -> object:
        values = [*self._values, *_STRANGERS]
        self._random.shuffle(values)
        for value in values:
            with contextlib.suppress(*MISMATCH):
                return convert(value)
        raise LookupError("no value fits")


def _values_in(plain: object) -> Iterator[object]:
    if isinstance(plain, (dict, list)):
        for part in plain.values() if isinstance(plain, dict) else plain:
            yield part
            yield from _values_in(part)
