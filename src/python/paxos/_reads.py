"""Keeps reads from changing a typed service, because they run at one replica only."""

from __future__ import annotations

import collections
import gc
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

from . import _native

if TYPE_CHECKING:
    from ._service import Service

T = TypeVar("T")

Misses = dict[int, tuple[dict[Any, Any], int]]

guarded: dict[int, dict[int, object]] = {}
"""The known defaultdicts of each running service. The program may look into them without a read."""


class StateChanged(AttributeError):
    """An attribute of the state was assigned outside a command."""


def observe_defaultdicts() -> None:
    """See native/misses.rs."""
    members = vars(collections.defaultdict)
    if not isinstance(members["__missing__"], _native.MissObserver):
        _native.MissObserver.install(collections.defaultdict, gc.get_referents(members)[0], guarded, _default)


def _default(table: collections.defaultdict[Any, Any], key: object) -> object:
    if table.default_factory is None:
        raise KeyError(key)
    return table.default_factory()


def read(service: Service, look: Callable[[Any], T]) -> T:
    """Returns look(service). That may assign nothing, and the keys that its lookups add are removed."""
    misses: Misses = {}
    keeper = service._keeper_
    was_reading, outer = keeper.is_reading, _native.MissObserver.note_in(misses)
    try:
        keeper.is_reading = True
        return look(service)
    finally:
        keeper.is_reading = was_reading
        _native.MissObserver.note_in(outer)
        if misses:
            _undo(service, misses, {} if outer is None else outer)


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
                keeper.find_defaultdicts(service)
                has_searched = True
            if key not in keeper.defaultdicts:
                outer.setdefault(key, (table, length))  # It may belong to the service of an outer read.
                continue
        while len(table) > length:
            table.popitem()
