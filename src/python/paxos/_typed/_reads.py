"""Keeps reads from changing a typed service, because they run at one replica only."""

from __future__ import annotations

import collections
import functools
import gc
import sys
import threading
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

from paxos import _native

from .reflection._classes import cached_properties

if TYPE_CHECKING:
    from ._service import Service

T = TypeVar("T")

Misses = dict[int, tuple[dict[Any, Any], int]]
Fills = dict[int, tuple[object, list[str]]]
"""The objects whose cached properties a read has computed, by their ids, and the names of those."""

guarded: dict[int, dict[int, object]] = {}
"""The known defaultdicts of each running service. The program may look into them without a read."""


class _CurrentRead(threading.local):
    fills: Fills | None = None


_current = _CurrentRead()
_observed: weakref.WeakSet[functools.cached_property[Any]] = weakref.WeakSet()


class StateChanged(AttributeError):
    """An attribute of the state was assigned outside a command."""


def observe_defaultdicts() -> None:
    """See native/misses.rs."""
    members = vars(collections.defaultdict)
    if not isinstance(members["__missing__"], _native.MissObserver):
        _native.MissObserver.install(collections.defaultdict, gc.get_referents(members)[0], guarded, _default)


def observe_caches(service: Service) -> None:
    """A cached value may grow stale, so it is state like any other, and only a command may leave one."""
    keeper = service._keeper_
    for kind in type(service), *keeper.release.classes.values():
        for name, cached in cached_properties(kind).items():
            keeper.has_caches = "snapshot" not in keeper.release.overridden
            if cached not in _observed:
                _observed.add(cached)
                cached.func = _noting(name, cached.func)
    if keeper.has_caches:
        keeper.search_state(service)


def _noting(name: str, compute: Callable[[Any], T]) -> Callable[[Any], T]:
    @functools.wraps(compute)
    def run(owner: object) -> T:
        _note_fill(owner, name)  # Cloudpickle copies `run` with its globals, and cannot copy `_current`.
        return compute(owner)

    return run


def _note_fill(owner: object, name: str) -> None:
    if _current.fills is not None:
        _current.fills.setdefault(id(owner), (owner, []))[1].append(name)


def _default(table: collections.defaultdict[Any, Any], key: object) -> object:
    if table.default_factory is None:
        raise KeyError(key)
    return table.default_factory()


def read(service: Service, look: Callable[[Any], T]) -> T:
    """Returns look(service). That may assign nothing, and the keys and caches that it adds are removed."""
    misses: Misses = {}
    keeper = service._keeper_
    was_reading, outer = keeper.is_reading, _native.MissObserver.note_in(misses)
    try:
        keeper.is_reading = True
        return _read_without_caching(service, look) if keeper.has_caches else look(service)
    finally:
        keeper.is_reading = was_reading
        _native.MissObserver.note_in(outer)
        if misses:
            _undo(service, misses, {} if outer is None else outer)


def _read_without_caching(service: Service, look: Callable[[Any], T]) -> T:
    fills: Fills = {}
    outer, _current.fills = _current.fills, fills
    try:
        return look(service)
    finally:
        _current.fills = outer
        _drop_caches(service, fills)


def _drop_caches(service: Service, fills: Fills) -> None:
    """An object of a class that the state does not hold keeps its cache, which may be a connection."""
    keeper, has_searched, unshared = service._keeper_, False, object()
    for key in list(fills):
        owner, names = fills.pop(key)
        if sys.getrefcount(owner) == sys.getrefcount(unshared):  # It was a local variable.
            continue
        kind = type(owner)
        if not has_searched and kind not in keeper.record_classes and kind in keeper.release.used:
            keeper.search_state(service)
            has_searched = True
        for name in names:
            if name not in keeper.release.others if owner is service else kind in keeper.record_classes:
                vars(owner).pop(name, None)
            else:
                _note_fill(owner, name)  # It may belong to the service of an outer read.


def _undo(service: Service, misses: Misses, outer: Misses) -> None:
    """The read's own dictionaries, such as its result, keep their keys."""
    keeper, has_searched, unshared = service._keeper_, False, object()
    attributes = set(map(id, keeper.attributes(service).values()))
    for key in list(misses):
        table, length = misses.pop(key)
        if sys.getrefcount(table) == sys.getrefcount(unshared):  # It was a local variable.
            continue
        if key not in attributes and key not in keeper.defaultdicts:
            if not has_searched:
                keeper.search_state(service)
                has_searched = True
            if key not in keeper.defaultdicts:
                outer.setdefault(key, (table, length))  # It may belong to the service of an outer read.
                continue
        while len(table) > length:
            table.popitem()
