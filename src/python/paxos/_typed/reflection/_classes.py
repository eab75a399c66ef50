"""The program's own classes in states and messages: dataclasses, Pydantic models, named tuples and enums."""

from __future__ import annotations

import collections
import copy
import dataclasses
import enum
import functools
import inspect
import typing
from collections.abc import Callable, Iterable
from typing import Any, Optional

from ._annotations import (
    Type,
    declared_hints,
    function_hints,
    own_annotations,
    parse_type,
    qualifier,
    type_hints,
)
from ._code import is_constant
from ._models import is_field, is_model, is_validated, model_fields

Classes = dict[str, type]
"""The dataclasses, named tuples and enums that a state may hold."""
Makers = dict[str, Optional[Callable[[], Any]]]  # noqa: UP045 - Python 3.9 evaluates it
NO_DEFAULT = inspect.Parameter.empty


def find_classes(candidates: Iterable[Any]) -> Classes:
    """Looks through classes and annotations, and through the fields of those that it finds."""
    found: Classes = {}
    queue = collections.deque(one if isinstance(one, Type) else parse_type(one) for one in candidates)
    typed_dicts = set()
    while queue:
        one = (node := queue.popleft()).hint
        if node.parts:
            queue.extend((parse_type(node.origin), *node.parts))
        elif isinstance(one, type) and one.__name__ not in found and (is_record(one) or is_enum(one)):
            found[one.__name__] = one
            queue.extend(types_of(one).values())
        elif is_typed_dict(one) and one not in typed_dicts:
            typed_dicts.add(one)
            queue.extend(types_of(one).values())
    return found


def types_of(kind: type) -> dict[str, Type]:
    try:
        return resolve_types(kind)
    except (NameError, TypeError):  # a name that only a type checker imports
        return {}


def resolve_types(annotated: Any) -> dict[str, Type]:
    """Takes a class or a function. The types lack `Annotated`, except within the fields of a model."""
    if is_model(annotated):
        return {name: parse_type(field.annotation) for name, field in model_fields(annotated).items()}
    hints = type_hints(annotated) if isinstance(annotated, type) else function_hints(annotated)
    return {name: parse_type(hint) for name, hint in hints.items()}


def is_record(kind: type) -> bool:
    is_named_tuple = issubclass(kind, tuple) and hasattr(kind, "_fields")
    return dataclasses.is_dataclass(kind) or is_named_tuple or is_model(kind)


def is_typed_dict(kind: object) -> bool:
    return isinstance(kind, type) and hasattr(kind, "__required_keys__")


def derived_fields(kind: type) -> list[str]:
    """Returns the fields that the constructor does not take."""
    fields = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
    return [one.name for one in fields if not one.init]


def required_fields(kind: Any) -> set[str]:
    if not is_typed_dict(kind):
        return {name for name, make in fields_of(kind).items() if make is None} - {*derived_fields(kind)}
    required = set(kind.__required_keys__)
    for name, hint in declared_hints(kind).items():  # Python overlooks NotRequired within a string.
        while typing.get_origin(hint) is typing.Annotated or qualifier(hint) == "ReadOnly":
            hint = typing.get_args(hint)[0]
        if need := qualifier(hint):
            (required.add if need == "Required" else required.discard)(name)
    return required


def is_enum(kind: type) -> bool:
    return issubclass(kind, enum.Enum)


def has_fields(hint: Any) -> bool:
    is_class = typing.get_origin(hint) is None and isinstance(hint, type)
    return is_class and (is_record(hint) or is_typed_dict(hint))


def guesses_members(kind: type) -> bool:
    """Whether code decides what an unknown value stands for, as in a Flag."""
    return any("_missing_" in vars(base) for base in kind.__mro__ if base is not enum.Enum)


def cached_properties(kind: type) -> dict[str, functools.cached_property[Any]]:
    members = {name: one for base in reversed(kind.__mro__) for name, one in vars(base).items()}
    return {name: one for name, one in members.items() if isinstance(one, functools.cached_property)}


def intercepts_fields(kind: Any) -> bool:
    """Whether the program's own code makes a dataclass or assigns its fields, apart from __post_init__."""
    if not dataclasses.is_dataclass(kind):
        return False
    options: Any = getattr(kind, "__dataclass_params__")  # noqa: B009 - The stubs lack it.
    members = [inspect.getattr_static(kind, field.name, None) for field in dataclasses.fields(kind)]
    return (
        inspect.isfunction(kind.__new__)
        or (inspect.isfunction(kind.__setattr__) and not options.frozen)
        or _file_of_constructor(kind) != _file_of_constructor(_Constant)
        or any(inspect.isdatadescriptor(one) and not inspect.ismemberdescriptor(one) for one in members)
    )


def _file_of_constructor(kind: Any) -> str | None:
    """Python gives all constructors that it generates the same file name."""
    return kind.__init__.__code__.co_filename if inspect.isfunction(kind.__init__) else None


def fields_of(kind: Any) -> Makers:
    """Returns the fields of a record or a TypedDict, each with the function that makes its default."""
    if not is_validated(kind):
        return plain_fields_of(kind)
    declared = {name: _model_default(field) for name, field in model_fields(kind).items()}
    if is_model(kind):
        return declared
    return {name: declared.get(name, make) for name, make in plain_fields_of(kind).items()}


@functools.cache
def field_names(kind: type) -> tuple[str, ...]:
    return tuple(fields_of(kind)) if is_record(kind) else ()


def plain_fields_of(kind: Any) -> Makers:
    """The same, but in a dataclass `Field()` is a default like any other, as it was to release 0.5."""
    if is_model(kind):
        return fields_of(kind)
    if is_typed_dict(kind):
        return dict.fromkeys(own_annotations(kind))
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        defaults = getattr(kind, "_field_defaults", {})
        return {name: _Constant(defaults[name]) if name in defaults else None for name in kind._fields}
    return {field.name: _default(field) for field in dataclasses.fields(kind)}


def fixed_defaults(makers: Makers) -> dict[str, Any]:
    """Returns the defaults that are the same on every replica."""
    return {
        name: make()
        for name, make in makers.items()
        if isinstance(make, _Constant) or (make and is_constant(make))
    }


def spelled_defaults(kind: Any) -> dict[str, Any]:
    """Returns what follows the equals sign of each field of a dataclass or a named tuple."""
    return {name: make() for name, make in plain_fields_of(kind).items() if isinstance(make, _Constant)}


def declarations(kind: Any) -> dict[str, tuple[Any, ...]]:
    """Returns the whole annotation of each field, and after it what else the class declares about that."""
    if is_validated(kind):
        return {name: (one.annotation, one, *one.metadata) for name, one in model_fields(kind).items()}
    defaults = spelled_defaults(kind)
    return {name: (hint, defaults.get(name, NO_DEFAULT)) for name, hint in declared_hints(kind).items()}


@functools.cache
def hidden_fields(kind: type) -> dict[str, Callable[[Any], object]]:
    """Returns the fields that Pydantic would exclude, each with a function that tells for which values."""
    if is_validated(kind):
        declared = list(model_fields(kind).items())
    else:
        hints = declared_hints(kind) if types_of(kind) else {}
        declared = [(name, one) for name, hint in hints.items() for one in parse_type(hint).all_metadata()]
        declared += spelled_defaults(kind).items()
    return {
        name: (lambda _: True) if field.exclude else field.exclude_if
        for name, field in declared
        if is_field(field) and (field.exclude or getattr(field, "exclude_if", None))
    }


def is_hidden(kind: type, name: str, value: object) -> bool:
    """Whether events and HTTP leave this field out."""
    hides = hidden_fields(kind).get(name)
    return hides is not None and bool(hides(value))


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
