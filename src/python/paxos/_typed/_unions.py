"""Tells where the order of a union's members counts. The first member that fits reads a value.

Python takes unions in any order for equal, and its cache of types returns whichever it has seen first. So an
unrelated import can change the order.
"""

from __future__ import annotations

import collections.abc
import datetime
import enum
from typing import Any

from .conversion._messages import TEXTS, record_fields
from .reflection._annotations import Form, Type
from .reflection._classes import guesses_members, has_fields, intercepts_fields, required_fields

_JSON_KINDS: dict[object, str] = {
    **dict.fromkeys((None, type(None)), "null"),
    **dict.fromkeys((bool, int, float, datetime.timedelta), "number"),  # An enum takes `true` for 1.
    **dict.fromkeys((str, *TEXTS), "string"),
    **dict.fromkeys((list, tuple, set, frozenset, collections.abc.Sequence), "array"),
    **dict.fromkeys((dict, collections.abc.Mapping), "object"),
}


def sort_members(members: tuple[Type, ...]) -> list[Type]:
    """Returns the same list for all orders that read each value alike."""
    rest, ordered = list(members), []
    while rest:
        free = [at for at, one in enumerate(rest) if not any(_competes(one, other) for other in rest[:at])]
        ordered.append(rest.pop(min(free, key=lambda at: _sort_key(rest[at]))))
    return ordered


def _sort_key(node: Type) -> str:
    name = "" if node.form is Form.UNION else getattr(node.origin, "__name__", None) or repr(node.origin)
    return f"{name}{sorted(map(_sort_key, node.parts))}"


def _competes(first: Type, second: Type) -> bool:
    """Each plain number arrives as its own type, wherever that stands."""
    are_numbers = all(one.declared in (bool, int, float) for one in (first, second))
    return not are_numbers and _overlaps(first, second, ())


def _overlaps(first: Type, second: Type, within: tuple[object, ...]) -> bool:
    """Whether some JSON may fit both types. In doubt it does."""
    if (values := _values(first)) and (others := _values(second)):
        return any(one in others for one in values)
    if all(map(has_fields, pair := (first.hint, second.hint))) and pair not in within:
        try:
            left, right = (record_fields(one, False, False).types for one in pair)
        except TypeError:  # JSON cannot hold one of them.
            return True
        required = {name for one in pair if not intercepts_fields(one) for name in required_fields(one)}
        return required <= left.keys() & right.keys() and all(
            _overlaps(left[name], right[name], (*within, pair)) for name in required
        )
    return not _json_kinds(first).isdisjoint(_json_kinds(second))


def _values(node: Type) -> list[Any]:
    """Returns all the values of a Literal or an enum, unless code may accept others."""
    values = node.values()
    if isinstance(node.hint, enum.EnumMeta) and not guesses_members(node.hint):
        values = tuple(node.hint)
    return [one.value if isinstance(one, enum.Enum) else one for one in values]


def _json_kinds(node: Type) -> set[str]:
    origins = [type(one) for one in _values(node)] or [node.origin]
    kinds = {"object" if has_fields(one) else _JSON_KINDS.get(one, "") for one in origins}
    return set(_JSON_KINDS.values()) if "" in kinds else kinds
