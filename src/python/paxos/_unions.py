"""Tells where the order of a union's members counts. The first member that fits reads a value.

Python takes unions in any order for equal, and its cache of types returns whichever it has seen first. So an
unrelated import can change the order.
"""

from __future__ import annotations

import collections.abc
import datetime
import enum
import itertools
import typing
from typing import Any

from ._annotations import is_union, unwrap
from ._classes import guesses_members, has_fields, hints_of, intercepts_fields
from ._messages import TEXTS, record_fields

_JSON_KINDS: dict[object, str] = {
    **dict.fromkeys((None, type(None)), "null"),
    **dict.fromkeys((bool, int, float, datetime.timedelta), "number"),  # An enum takes `true` for 1.
    **dict.fromkeys((str, *TEXTS), "string"),
    **dict.fromkeys((list, tuple, set, frozenset, collections.abc.Sequence), "array"),
    **dict.fromkeys((dict, collections.abc.Mapping), "object"),
}


def sort_members(members: tuple[Any, ...]) -> list[Any]:
    """Returns the same list for all orders that read each value alike."""
    rest, ordered = list(members), []
    while rest:
        free = [at for at, one in enumerate(rest) if not any(_competes(one, other) for other in rest[:at])]
        ordered.append(rest.pop(min(free, key=lambda at: _sort_key(rest[at]))))
    return ordered


def _sort_key(hint: Any) -> str:
    hint = unwrap(hint)
    origin, parts = typing.get_origin(hint) or hint, sorted(map(_sort_key, typing.get_args(hint)))
    return f"{'' if is_union(hint) else getattr(origin, '__name__', None) or repr(origin)}{parts}"


def _competes(first: Any, second: Any) -> bool:
    """Each plain number arrives as its own type, wherever that stands."""
    return not all(one in (bool, int, float) for one in (first, second)) and _overlaps(first, second, ())


def _overlaps(first: Any, second: Any, within: tuple[object, ...]) -> bool:
    """Whether some JSON may fit both types. In doubt it does."""
    pair = first, second = unwrap(first), unwrap(second)
    if (values := _values(first)) and (others := _values(second)):
        return any(one in others for one in values)
    if has_fields(first) and has_fields(second) and pair not in within:
        try:
            required = _required(first) | _required(second)
        except TypeError:  # JSON cannot hold one of them.
            return True
        names = [record_fields(one, False, False).converters for one in pair]
        return all(name in known for name, known in itertools.product(required, names)) and all(
            _overlaps(hints_of(first).get(name, Any), hints_of(second).get(name, Any), (*within, pair))
            for name in required
        )
    return not _json_kinds(first).isdisjoint(_json_kinds(second))


def _values(hint: Any) -> list[Any]:
    """Returns all the values of a Literal or an enum, unless code may accept others."""
    values = typing.get_args(hint) if typing.get_origin(hint) is typing.Literal else ()
    if isinstance(hint, enum.EnumMeta) and not guesses_members(hint):
        values = tuple(hint)
    return [one.value if isinstance(one, enum.Enum) else one for one in values]


def _json_kinds(hint: Any) -> set[str]:
    origins = [type(one) for one in _values(hint)] or [typing.get_origin(hint) or hint]
    kinds = {"object" if has_fields(one) else _JSON_KINDS.get(one, "") for one in origins}
    return set(_JSON_KINDS.values()) if "" in kinds else kinds


def _required(kind: type) -> set[str]:
    fields = record_fields(kind, False, False)
    bare = () if intercepts_fields(kind) else (name for name, make in fields.makers.items() if make is None)
    return {*fields.required, *bare} - {*fields.derived}
