"""Reads annotations, with the same result on every version of Python.

parse_type() takes an annotation apart. Converters, shapes and the door all work on the tree that it returns.
"""

from __future__ import annotations

import collections.abc
import datetime
import enum
import functools
import inspect
import sys
import types
import typing
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

if sys.version_info >= (3, 14):
    # An annotation may name a class that comes later, or that only a type checker imports.
    import annotationlib

    def signature(function: Callable[..., Any]) -> inspect.Signature:
        return inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF)

    def own_annotations(kind: type) -> dict[str, Any]:
        return annotationlib.get_annotations(kind, format=annotationlib.Format.FORWARDREF)

else:

    def signature(function: Callable[..., Any]) -> inspect.Signature:
        return inspect.signature(function)

    def own_annotations(kind: type) -> dict[str, Any]:
        return dict(vars(kind).get("__annotations__", {}))


_CONSTRAINED: dict[str, type] = {
    "pydantic.networks.EmailStr": str,
    **{f"pydantic.types.{one}Date": datetime.date for one in ("Past", "Future")},
    **{f"pydantic.types.{one}Datetime": datetime.datetime for one in ("Aware", "Naive", "Past", "Future")},
}
"""These classes have no instances. Each names a constraint on the values of another class."""


class Form(enum.Enum):
    ANY = enum.auto()
    LITERAL = enum.auto()
    ENUM = enum.auto()
    UNION = enum.auto()
    ROW = enum.auto()  # a tuple of fixed length
    ITEMS = enum.auto()
    MAPPING = enum.auto()
    NAMED = enum.auto()  # a scalar, a class with fields, or what JSON cannot hold


class Type(NamedTuple):
    """A node of the tree. The fields of a class are not among its parts, because it may contain itself."""

    form: Form
    declared: Any
    hint: Any
    """`declared` without what leaves its values alone, such as NewType, Annotated and aliases."""
    origin: Any
    """`hint` without its arguments."""
    parts: tuple[Type, ...]
    """The arguments."""
    metadata: tuple[Any, ...]
    """What `Annotated` says of this node."""
    constraint: type | None = None
    """The class that stands for `hint` in the annotation, such as EmailStr. The metadata has it too."""

    def contents(self) -> tuple[Type, ...]:
        """Returns the parts, which a bare container leaves out."""
        return self.parts or ((parse_type(str), ANY) if self.form is Form.MAPPING else (ANY,))

    def members(self) -> tuple[Type, ...]:
        """Returns those of a union, apart from None."""
        return tuple(one for one in self.parts if one.declared is not type(None))

    def values(self) -> tuple[Any, ...]:
        """Returns those of a Literal."""
        return tuple(one.declared for one in self.parts) if self.form is Form.LITERAL else ()

    def walk(self) -> Iterator[Type]:
        yield self
        for part in () if self.form is Form.LITERAL else self.parts:
            yield from part.walk()

    def all_metadata(self) -> list[Any]:
        return [one for node in self.walk() for one in node.metadata]


ANY = Type(Form.ANY, Any, Any, Any, (), ())


def parse_type(declared: Any, *extras: object) -> Type:
    """`extras` are further metadata. A cache would be wrong, because Python takes unions in any order for
    equal."""
    hint, metadata = declared, []
    while (inner := _wrapped(hint)) is not hint:
        if typing.get_origin(hint) is typing.Annotated:
            metadata += hint.__metadata__
        hint = inner
    constraint = None
    if isinstance(hint, type) and (plain := _CONSTRAINED.get(f"{hint.__module__}.{hint.__name__}")):
        constraint, hint, metadata = hint, plain, [hint, *metadata]
    origin, arguments = typing.get_origin(hint) or hint, typing.get_args(hint)
    if origin in (Any, object):
        form = Form.ANY
    elif origin is typing.Literal:
        form = Form.LITERAL
    elif isinstance(origin, enum.EnumMeta):
        form = Form.ENUM
    elif origin is tuple and arguments and arguments[-1] is not ...:
        form = Form.ROW
    elif origin in (list, tuple, set, frozenset, collections.abc.Sequence):
        form = Form.ITEMS
    elif origin in (dict, collections.abc.Mapping):
        form = Form.MAPPING
    else:
        form = Form.UNION if origin is not hint and _is_union(hint) else Form.NAMED
    parts = tuple(map(parse_type, arguments))
    return Type(form, declared, hint, origin, parts, (*metadata, *extras), constraint)


def type_hints(
    annotated: Any, names: dict[str, Any] | None = None, *, extras: bool = False
) -> dict[str, Any]:
    """Resolves the annotations of a class or a function. `names` hide those of its module.

    Before 3.11, Python itself leaves the string in `list["Tree"]` as it is.
    """
    hints = typing.get_type_hints(annotated, localns=names, include_extras=extras)
    if sys.version_info < (3, 11):
        for name, hint in hints.items():
            hints[name] = _unquote(hint, functools.partial(_evaluate, annotated, name, names, extras))
    return hints


def function_hints(function: Callable[..., Any]) -> dict[str, Any]:
    """A default of None makes a type optional, which Python itself did before 3.11."""
    hints = type_hints(function)
    for name, parameter in signature(function).parameters.items():
        hint = hints.get(name, Any)
        if parameter.default is None and hint not in (Any, object) and not is_optional(hint):
            hints[name] = typing.Optional[hint]  # noqa: UP045 - Python 3.9 lacks the operator
    return hints


def declared_hints(annotated: Any) -> dict[str, Any]:
    """Keeps `Annotated`."""
    return type_hints(annotated, extras=True)


def is_optional(hint: Any) -> bool:
    """Looks behind no wrapper."""
    return _is_union(hint) and type(None) in typing.get_args(hint)


def without_metadata(hint: Any, is_unwanted: Callable[[Any], bool]) -> Any:
    """Returns the type without some of what `Annotated` says of its parts."""
    if not any(map(is_unwanted, parse_type(hint).all_metadata())):
        return hint
    if (inner := _wrapped(hint)) is not hint:
        inner = without_metadata(inner, is_unwanted)
        kept = [one for one in getattr(hint, "__metadata__", ()) if not is_unwanted(one)]
        return typing.Annotated[(inner, *kept)] if kept else inner
    origin: Any = typing.Union if _is_union(hint) else typing.get_origin(hint)
    return origin[tuple(without_metadata(one, is_unwanted) for one in typing.get_args(hint))]


def qualifier(hint: object) -> str | None:
    """Goes by the name, because an older Python has these only in typing_extensions."""
    name = getattr(typing.get_origin(hint), "_name", None)
    return name if name in ("Required", "NotRequired", "ReadOnly") else None


def _unquote(hint: Any, evaluate: Callable[[str], Any], within: tuple[str, ...] = ()) -> Any:
    """A string stays if it names nothing, or an alias that contains it. The state may have such a type."""
    if isinstance(hint, str) and hint not in within:
        try:
            return _unquote(evaluate(hint), evaluate, (*within, hint))
        except (NameError, TypeError, AttributeError, SyntaxError):
            return hint
    if (origin := typing.get_origin(hint)) in (None, typing.Literal):
        return hint
    arguments = getattr(hint, "__args__", ())
    if (parts := tuple(_unquote(one, evaluate, within) for one in arguments)) == arguments:
        return hint
    if isinstance(hint, types.GenericAlias):
        return types.GenericAlias(origin, parts)
    return typing.Union[parts] if _is_union(hint) else hint.copy_with(parts)  # noqa: UP007 - It is no annotation.


def _evaluate(annotated: Any, name: str, names: dict[str, Any] | None, extras: bool, text: str) -> Any:
    """Resolves a string within the annotation of `name`, in the module that has written it."""
    if isinstance(annotated, type):
        owner = next(one for one in annotated.__mro__ if name in own_annotations(one))
        scope = {**vars(owner), **getattr(sys.modules.get(owner.__module__), "__dict__", {})}
    else:
        scope = getattr(inspect.unwrap(annotated), "__globals__", {})
    holder: Any = types.SimpleNamespace(__annotations__={name: text})
    return typing.get_type_hints(holder, scope, names, include_extras=extras)[name]


def _is_union(hint: Any) -> bool:
    origin = typing.get_origin(hint)
    return origin is typing.Union or getattr(origin, "__name__", None) == "UnionType"


def _wrapped(hint: Any) -> Any:
    """Removes one wrapper. An alias that contains itself stays, and so counts as an unknown type."""
    origin = typing.get_origin(hint)
    if origin is typing.Annotated or qualifier(hint) is not None:
        return typing.get_args(hint)[0]
    if is_alias(alias := origin or hint):
        return _expand(alias, typing.get_args(hint)) if _is_finite(alias, ()) else hint
    return getattr(hint, "__supertype__", hint)


def is_alias(hint: object) -> bool:
    return type(hint).__name__ == "TypeAliasType"


def _expand(alias: Any, arguments: tuple[Any, ...]) -> Any:
    value = alias.__value__
    given = dict(zip(alias.__type_params__, arguments))  # noqa: B905 - Python 3.9 lacks `strict`
    if isinstance(value, typing.TypeVar):
        return given.get(value, Any)
    parameters = getattr(value, "__parameters__", ())
    return value[tuple(given.get(one, Any) for one in parameters)] if parameters else value


def _is_finite(hint: Any, within: tuple[object, ...]) -> bool:
    if not all(_is_finite(one, within) for one in typing.get_args(hint)):
        return False
    if not is_alias(alias := typing.get_origin(hint) or hint):
        return True
    try:
        return alias not in within and _is_finite(alias.__value__, (*within, alias))
    except NameError:  # Only a type checker imports the name.
        return False
