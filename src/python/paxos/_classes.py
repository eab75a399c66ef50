"""The program's own classes in states and messages: dataclasses, Pydantic models, named tuples and enums."""

from __future__ import annotations

import collections
import copy
import dataclasses
import enum
import typing
from collections.abc import Callable, Iterable
from typing import Any

from ._code import is_constant
from ._models import is_model, model_fields

Classes = dict[str, type]
"""The dataclasses, named tuples and enums that a state may hold."""


def find_classes(candidates: Iterable[Any]) -> Classes:
    """Looks through classes and annotations, and through the fields of those that it finds."""
    found: Classes = {}
    queue, typed_dicts = collections.deque(candidates), set()
    while queue:
        one = queue.popleft()
        if arguments := typing.get_args(one):
            queue.extend((typing.get_origin(one), *arguments))
        elif isinstance(one, type) and one.__name__ not in found and (is_record(one) or is_enum(one)):
            found[one.__name__] = one
            queue.extend(hints_of(one).values())
        elif is_typed_dict(one) and one not in typed_dicts:
            typed_dicts.add(one)
            queue.extend(hints_of(one).values())
    return found


def hints_of(annotated: object) -> dict[str, Any]:
    try:
        return resolve_hints(annotated)
    except (NameError, TypeError):  # a name that only a type checker imports
        return {}


def resolve_hints(annotated: object) -> dict[str, Any]:
    if isinstance(annotated, type) and is_model(annotated):
        return {name: field.annotation for name, field in model_fields(annotated).items()}
    return typing.get_type_hints(annotated)


def unwrap(hint: Any) -> Any:
    """Removes what does not change the values of a type, such as NewType and Annotated."""
    if hasattr(hint, "__supertype__"):
        return unwrap(hint.__supertype__)
    is_wrapper = typing.get_origin(hint) is typing.Annotated or _qualifier(hint) is not None
    return unwrap(typing.get_args(hint)[0]) if is_wrapper else hint


def is_record(kind: type) -> bool:
    is_named_tuple = issubclass(kind, tuple) and hasattr(kind, "_fields")
    return dataclasses.is_dataclass(kind) or is_named_tuple or is_model(kind)


def is_typed_dict(kind: object) -> bool:
    return isinstance(kind, type) and hasattr(kind, "__required_keys__")


def required_keys(kind: Any) -> set[str]:
    """Python overlooks NotRequired in an annotation that is a string."""
    required = set(kind.__required_keys__)
    for name, hint in typing.get_type_hints(kind, include_extras=True).items():
        while typing.get_origin(hint) is typing.Annotated or _qualifier(hint) == "ReadOnly":
            hint = typing.get_args(hint)[0]
        if qualifier := _qualifier(hint):
            (required.add if qualifier == "Required" else required.discard)(name)
    return required


def _qualifier(hint: object) -> str | None:
    """Goes by the name, because an older Python has these only in typing_extensions."""
    name = getattr(typing.get_origin(hint), "_name", None)
    return name if name in ("Required", "NotRequired", "ReadOnly") else None


def is_enum(kind: type) -> bool:
    return issubclass(kind, enum.Enum)


def fields_of(kind: Any) -> dict[str, Callable[[], Any] | None]:
    """Returns the fields of a record, each with the function that makes its default."""
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        defaults = getattr(kind, "_field_defaults", {})
        return {name: _Constant(defaults[name]) if name in defaults else None for name in kind._fields}
    if is_model(kind):
        return {name: _model_default(field) for name, field in model_fields(kind).items()}
    return {field.name: _default(field) for field in dataclasses.fields(kind)}


def fixed_defaults(kind: type) -> dict[str, Any]:
    """Returns the defaults that are the same on every replica."""
    makers = fields_of(kind).items()
    return {
        name: make() for name, make in makers if isinstance(make, _Constant) or (make and is_constant(make))
    }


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


class _Copy(_Constant):
    """Pydantic allows a mutable default, and copies it for each model."""

    def __call__(self) -> Any:
        return copy.deepcopy(self.value)


def _model_default(field: Any) -> Callable[[], Any] | None:
    if field.is_required() or getattr(field, "default_factory_takes_validated_data", False):
        return None
    factory: Callable[[], Any] | None = field.default_factory
    return factory or _Copy(field.default)
