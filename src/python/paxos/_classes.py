"""The program's own classes in states and messages: dataclasses, named tuples and enums."""

from __future__ import annotations

import collections
import dataclasses
import enum
import typing
from collections.abc import Callable, Iterable
from typing import Any

from ._code import is_constant

Classes = dict[str, type]
"""The dataclasses, named tuples and enums that a state may hold."""


def find_classes(candidates: Iterable[Any]) -> Classes:
    """Looks through classes and annotations, and through the fields of those that it finds."""
    found: Classes = {}
    queue = collections.deque(candidates)
    while queue:
        one = queue.popleft()
        if arguments := typing.get_args(one):
            queue.extend((typing.get_origin(one), *arguments))
        elif isinstance(one, type) and one.__name__ not in found and (is_record(one) or is_enum(one)):
            found[one.__name__] = one
            queue.extend(hints_of(one).values())
    return found


def hints_of(annotated: object) -> dict[str, Any]:
    try:
        return typing.get_type_hints(annotated)
    except (NameError, TypeError):  # a name that only a type checker imports
        return {}


def is_record(kind: type) -> bool:
    return dataclasses.is_dataclass(kind) or (issubclass(kind, tuple) and hasattr(kind, "_fields"))


def is_enum(kind: type) -> bool:
    return issubclass(kind, enum.Enum)


def fields_of(kind: Any) -> dict[str, Callable[[], Any] | None]:
    """Returns the fields of a record, each with the function that makes its default."""
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        defaults = getattr(kind, "_field_defaults", {})
        return {name: _Constant(defaults[name]) if name in defaults else None for name in kind._fields}
    return {field.name: _default(field) for field in dataclasses.fields(kind)}


def fixed_defaults(kind: type) -> dict[str, Any]:
    """Returns the defaults that are the same on every replica."""
    makers = fields_of(kind).items()
    return {name: make() for name, make in makers if make and (type(make) is _Constant or is_constant(make))}


@dataclasses.dataclass
class _Constant:
    """The factory of a default that has none."""

    value: Any

    def __call__(self) -> Any:
        return self.value


def _default(field: dataclasses.Field[Any]) -> Callable[[], Any] | None:
    if field.default_factory is not dataclasses.MISSING:
        return field.default_factory
    return None if field.default is dataclasses.MISSING else _Constant(field.default)
