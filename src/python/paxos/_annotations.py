"""Reads annotations, with the same result on every version of Python."""

from __future__ import annotations

import inspect
import sys
import typing
from collections.abc import Callable, Iterator
from typing import Any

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


def function_hints(function: Callable[..., Any]) -> dict[str, Any]:
    """A default of None makes a type optional, which Python itself did before 3.11."""
    hints = typing.get_type_hints(function)
    for name, parameter in signature(function).parameters.items():
        if parameter.default is None and name in hints and not _takes_none(hints[name]):
            hints[name] = typing.Optional[hints[name]]  # noqa: UP045 - Python 3.9 lacks the operator
    return hints


def declared_hints(annotated: Any) -> dict[str, Any]:
    """Keeps `Annotated`."""
    return typing.get_type_hints(annotated, include_extras=True)


def unwrap(hint: Any) -> Any:
    """Removes what does not change the values of a type, such as NewType, Annotated and aliases."""
    while (inner := _wrapped(hint)) is not hint:
        hint = inner
    return hint


def is_union(hint: Any) -> bool:
    origin = typing.get_origin(hint)
    return origin is typing.Union or getattr(origin, "__name__", None) == "UnionType"


def parts_of(hint: Any) -> Iterator[Any]:
    """Yields a type and all that it is made of, with their wrappers. It does not look into classes."""
    yield hint
    if (inner := _wrapped(hint)) is not hint:
        yield from parts_of(inner)
    elif typing.get_origin(hint) is not typing.Literal:
        for argument in typing.get_args(hint):
            yield from parts_of(argument)


def metadata_of(hint: Any) -> list[Any]:
    """Returns what `Annotated` says of a type, or of any of its parts."""
    annotated = (part for part in parts_of(hint) if typing.get_origin(part) is typing.Annotated)
    return [one for part in annotated for one in part.__metadata__]


def outer_metadata(hint: Any) -> Iterator[Any]:
    """Yields what `Annotated` says of the type itself."""
    while (inner := _wrapped(hint)) is not hint:
        yield from hint.__metadata__ if typing.get_origin(hint) is typing.Annotated else ()
        hint = inner


def without_metadata(hint: Any, is_unwanted: Callable[[Any], bool]) -> Any:
    """Returns the type without some of what `Annotated` says of its parts."""
    if not any(map(is_unwanted, metadata_of(hint))):
        return hint
    if (inner := _wrapped(hint)) is not hint:
        inner = without_metadata(inner, is_unwanted)
        kept = [one for one in getattr(hint, "__metadata__", ()) if not is_unwanted(one)]
        return typing.Annotated[(inner, *kept)] if kept else inner
    origin: Any = typing.Union if is_union(hint) else typing.get_origin(hint)
    return origin[tuple(without_metadata(one, is_unwanted) for one in typing.get_args(hint))]


def qualifier(hint: object) -> str | None:
    """Goes by the name, because an older Python has these only in typing_extensions."""
    name = getattr(typing.get_origin(hint), "_name", None)
    return name if name in ("Required", "NotRequired", "ReadOnly") else None


def _takes_none(hint: Any) -> bool:
    return hint is Any or hint is object or (is_union(hint) and type(None) in typing.get_args(hint))


def _wrapped(hint: Any) -> Any:
    """Removes one wrapper. An alias that contains itself stays, and so counts as an unknown type."""
    origin = typing.get_origin(hint)
    if origin is typing.Annotated or qualifier(hint) is not None:
        return typing.get_args(hint)[0]
    if _is_alias(alias := origin or hint):
        return _expand(alias, typing.get_args(hint)) if _is_finite(alias, ()) else hint
    return getattr(hint, "__supertype__", hint)


def _is_alias(hint: object) -> bool:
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
    if not _is_alias(alias := typing.get_origin(hint) or hint):
        return True
    try:
        return alias not in within and _is_finite(alias.__value__, (*within, alias))
    except NameError:  # Only a type checker imports the name.
        return False
