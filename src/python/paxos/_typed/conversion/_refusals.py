"""Tells why a type cannot be an argument or a result, and what to write in its place."""

from __future__ import annotations

import collections.abc
import typing

from ..reflection import _models
from ..reflection._annotations import Form, Type, is_alias

_LISTED = "a type from docs/reference/libraries.md"


def explain(node: Type) -> str:
    """Takes a type for which there is no converter."""
    hint, origin = node.hint, node.origin
    if obstacle := _models.find_obstacle(origin):
        return obstacle
    if isinstance(hint, typing.TypeVar):
        return (
            f"JSON cannot hold the type variable {hint.__name__}, because the library does not fill in the "
            "parameters of a generic class or function; declare one with a concrete type in this place"
        )
    if isinstance(hint, (str, typing.ForwardRef)) or is_alias(origin):
        return (
            f"JSON cannot hold {getattr(hint, '__forward_arg__', hint)}, because it is an alias that "
            "contains itself, or names what its module does not define; only a class may contain itself"
        )
    if node.form is Form.MAPPING:
        return (
            f"JSON cannot hold {hint}, because a key must be a str, an int, a UUID, or an enum of strings or "
            "of integers; use a list of pairs"
        )
    if hasattr(origin, _models.SCHEMA_HOOK):
        if origin.__name__ == "Json":
            return "Json needs the type of its content, as in Json[Any]"
        return f"JSON cannot hold {origin.__name__}; use a plain type, such as str, with a validator"
    if not isinstance(origin, type):
        return f"JSON cannot hold {hint}; use {_LISTED}"
    if origin.__module__.startswith("collections") and issubclass(origin, collections.abc.Iterable):
        return f"JSON cannot hold {hint}; use a list, a tuple, a set or a dict"
    return f"JSON cannot hold {hint}; use a dataclass, or {_LISTED}"
