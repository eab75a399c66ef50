"""Finds where a command could tell two arguments apart: by a type, a value, or a shared object."""

from __future__ import annotations

import collections
import dataclasses
import datetime
import decimal
import enum
import functools
import reprlib
import uuid
from collections.abc import Iterable
from typing import Any

from ..reflection import _models
from ..reflection._classes import cached_properties, is_record

_ATOMS = frozenset(
    (type(None), bool, int, float, str, bytes, decimal.Decimal, uuid.UUID, datetime.date, datetime.timedelta)
)


def find_difference(built: object, arrived: object) -> str | None:
    """Returns the path of the first difference and both values, as in `.lines[0] is 1, but ...`."""
    return _compare(built, arrived, {}, {})


def _compare(built: Any, arrived: Any, copies: dict[int, object], origins: dict[int, object]) -> str | None:
    """The two dictionaries pair the mutable objects of both sides, by their ids."""
    kind: type = type(built)
    if kind is not type(arrived):
        is_same = False
    elif kind in _ATOMS or built is arrived:
        is_same = built is arrived or built == arrived
    elif kind is datetime.datetime:
        is_same = (built, _zone(built)) == (arrived, _zone(arrived))
    else:
        if copies.get(id(built)) is arrived:
            return None
        if (id(built) in copies or id(arrived) in origins) and _is_mutable(built):
            return " is shared with another part, but would arrive as a copy"
        copies[id(built)], origins[id(arrived)] = arrived, built
        step, parts = _pair_parts(built, arrived)
        for key, one, other in parts or ():
            is_equal_atom = type(one) is type(other) and type(one) in _ATOMS and one == other
            if not is_equal_atom and (found := _compare(one, other, copies, origins)):
                return step.format(key) + found
        is_same = parts is not None
    return None if is_same else f" is {_show(built)}, but would arrive as {_show(arrived)}"


def _pair_parts(built: Any, arrived: Any) -> tuple[str, Iterable[tuple[object, Any, Any]] | None]:
    """Returns how a path names a part, and each part's key with both values. None: the parts do not pair."""
    kind: type = type(built)
    if isinstance(built, (list, tuple, collections.deque)):
        items = zip(range(len(built)), built, arrived)  # noqa: B905 - Python 3.9 lacks `strict`
        return "[{}]", items if len(built) == len(arrived) else None
    if isinstance(built, dict):
        has_keys = [*built, *map(type, built)] == [*arrived, *map(type, arrived)]
        if kind is collections.defaultdict:
            has_keys &= _factory(built) == _factory(arrived)
        return "[{!r}]", [(key, one, arrived[key]) for key, one in built.items()] if has_keys else None
    if isinstance(built, (set, frozenset)):
        members = {one: one for one in arrived}
        return "{{{!r}}}", [(one, one, members[one]) for one in built] if built == arrived else None
    if (layout := _layout(kind)) is None:
        return "", () if built == arrived else None
    fields, cached = layout
    names = {**fields, **getattr(built, "__dict__", {}), **getattr(arrived, "__dict__", {})}
    absent = dataclasses.MISSING
    return ".{}", [
        (name, getattr(built, name, absent), getattr(arrived, name, absent))
        for name in names
        if name not in cached
    ]


@functools.cache
def _layout(kind: Any) -> tuple[dict[str, None], set[str]] | None:
    """Returns the fields of a class, which may be slots, and its cached properties. None: use `==`."""
    if issubclass(kind, enum.Enum) or not (is_record(kind) or kind.__eq__ is object.__eq__):
        return None
    fields = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
    return dict.fromkeys(one.name for one in fields), set(cached_properties(kind))


def _is_mutable(value: object) -> bool:
    is_frozen = getattr(getattr(value, "__dataclass_params__", None), "frozen", False)
    is_frozen = is_frozen or (_models.is_model(type(value)) and _models.config(type(value)).get("frozen"))
    return not (is_frozen or isinstance(value, (tuple, frozenset)))


def _factory(mapping: Any) -> object:
    """Each run of the code that makes a defaultdict may make a new lambda or partial for it."""
    factory = mapping.default_factory
    return factory if isinstance(factory, type) else getattr(factory, "__code__", type(factory))


def _zone(time: Any) -> object:
    return time.tzinfo if _models.has_zone_rules(time) else time.utcoffset()


def _show(value: object) -> str:
    return "nothing" if value is dataclasses.MISSING else f"the {type(value).__name__} {reprlib.repr(value)}"
