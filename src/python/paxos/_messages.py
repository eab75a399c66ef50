"""Converts the arguments and replies of a typed service to plain JSON and back, as their annotations say.

Bytes from the log never name a class, so they can only become what the method asks for.
"""

from __future__ import annotations

import base64
import collections.abc
import contextvars
import dataclasses
import datetime
import decimal
import enum
import functools
import itertools
import json
import math
import re
import types
import typing
import uuid
from collections.abc import Callable
from typing import Any, NoReturn

Converter = Callable[[Any], Any]

DEPTH_MAX = 100
"""A fixed limit, because how deep Python can recurse differs between replicas."""

# How to write and read each type that travels as a string.
TEXTS: dict[type, tuple[Converter, Converter]] = {
    bytes: (lambda data: base64.b64encode(data).decode(), lambda text: base64.b64decode(text, validate=True)),
    uuid.UUID: (str, uuid.UUID),
    decimal.Decimal: (str, decimal.Decimal),
    datetime.datetime: (datetime.datetime.isoformat, datetime.datetime.fromisoformat),
    datetime.date: (datetime.date.isoformat, datetime.date.fromisoformat),
}

MISMATCH = (ValueError, TypeError, ArithmeticError, AssertionError)
"""What a converter raises for a wrong value, perhaps in the __post_init__ of a dataclass."""

_UNIONS = (typing.Union, getattr(types, "UnionType", typing.Union))
_STRING = re.compile(r'"[^"\\]*(?:\\.?[^"\\]*)*(?:"|\Z)', re.DOTALL)
# What each JSON object within the outermost union has become as each record, or why it has not.
_TRIED: contextvars.ContextVar[dict[tuple[type, int], tuple[object, Any]]] = contextvars.ContextVar("tried")

to_text = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


def dump(plain: object) -> bytes:
    return to_text(plain).encode(errors="backslashreplace")  # which is how JSON writes a lone surrogate


def parse(data: bytes) -> Any:
    """Reads a stranger's JSON, or raises ValueError."""
    text = data.decode()
    if text.count("[") + text.count("{") > DEPTH_MAX:
        steps = (1 if mark in "[{" else -1 for mark in re.findall(r"[][{}]", _STRING.sub("", text)))
        if max(itertools.accumulate(steps), default=0) > DEPTH_MAX:
            raise ValueError(f"it is nested more than {DEPTH_MAX} levels deep")
    return _decode(text)


def converter(hint: Any, *, to_json: bool) -> Converter:
    """Returns a function that checks and converts a value. Raises TypeError if JSON cannot hold the type."""
    origin, arguments = typing.get_origin(hint) or hint, typing.get_args(hint)
    inner = functools.partial(converter, to_json=to_json)
    if hint is Any or hint is object:
        return _plain if to_json else lambda value: value
    if hasattr(hint, "__supertype__"):  # a NewType
        return inner(hint.__supertype__)
    if hint in (type(None), bool, int, str):
        return functools.partial(_expect, hint)
    if hint is float:
        return lambda value: _finite(value if type(value) is int else _expect(float, value))
    if origin is typing.Literal:
        return lambda value: value if value in arguments else _refuse(f"one of {arguments}", value)
    if origin in _UNIONS:
        readers = [converter(one, to_json=False) for one in arguments]
        if to_json:
            return functools.partial(_write_union, hint, [inner(one) for one in arguments], readers)
        return functools.partial(_first_that_fits, hint, readers)
    if hint in TEXTS:
        write, read = (str, _decimal) if hint is decimal.Decimal else TEXTS[hint]
        return lambda value: write(_expect(hint, value)) if to_json else read(_expect(str, value))
    if isinstance(origin, type) and issubclass(origin, enum.Enum):
        return (lambda value: _plain(_expect(origin, value).value)) if to_json else origin
    if isinstance(origin, type) and is_record(origin):
        return functools.partial(_record, origin, to_json)
    if origin is tuple and arguments and arguments[-1] is not ...:
        return functools.partial(_row, [inner(one) for one in arguments])
    if origin in (list, tuple, set, frozenset, collections.abc.Sequence):
        return functools.partial(_items, origin, inner(arguments[0] if arguments else Any), to_json)
    if origin in (dict, collections.abc.Mapping) and (not arguments or arguments[0] in (str, int)):
        key, item = arguments or (str, Any)
        name = int if key is int and not to_json else inner(key)
        return functools.partial(_mapping, name, inner(item))
    raise TypeError(f"JSON cannot hold {hint}; use a dataclass, or another type from docs/program/python.md")


def is_record(kind: type) -> bool:
    return dataclasses.is_dataclass(kind) or (issubclass(kind, tuple) and hasattr(kind, "_fields"))


def convert_fields(converters: dict[str, Converter], fields: dict[str, Any]) -> dict[str, Any]:
    converted = {}
    for name, value in fields.items():
        if name not in converters:
            raise TypeError(f"{name[:40]!r} is unknown")
        try:
            converted[name] = converters[name](value)
        except MISMATCH as error:
            raise TypeError(f"{name}: {error}") from None
    return converted


def _refuse(expected: object, value: object) -> NoReturn:
    raise TypeError(f"expected {expected}, not {type(value).__name__}")


def _expect(kind: type, value: Any) -> Any:
    if type(value) is kind or (isinstance(value, kind) and type(value) is not bool):
        return value
    _refuse(kind.__name__, value)


def _finite(number: Any) -> float:
    if not math.isfinite(value := float(number)):
        raise ValueError("JSON has neither NaN nor infinity")
    return value


def _decimal(text: str) -> decimal.Decimal:
    try:
        number = decimal.Decimal(text)
    except decimal.InvalidOperation:
        raise ValueError(f"{text[:40]!r} is not a decimal number") from None
    if not number.is_finite():  # comparing it would raise in every replica
        raise ValueError("a Decimal must be finite")
    return number


def _plain(value: Any) -> Any:
    if value is None or type(value) in (bool, int, str, float):
        return value
    if type(value) in (list, tuple):
        return [_plain(item) for item in value]
    if type(value) is dict and all(type(key) is str for key in value):
        return {key: _plain(item) for key, item in value.items()}
    raise TypeError(f"this {type(value).__name__} is no plain JSON, so it needs an annotation")


def _first_that_fits(hint: object, converters: list[Converter], value: object) -> Any:
    outer = _TRIED.set(_TRIED.get({}))
    try:
        for convert in converters:
            try:
                return convert(value)
            except MISMATCH:
                continue
    finally:
        _TRIED.reset(outer)
    _refuse(hint, value)


def _write_union(hint: object, writers: list[Converter], readers: list[Converter], value: object) -> Any:
    """JSON does not name the member of a union, so a value must not pass for an earlier one."""
    for at, write in enumerate(writers):
        try:
            plain = write(value)
        except MISMATCH:
            continue
        if at == 0 or plain is None:
            return plain
        try:
            mistaken = _first_that_fits(hint, readers[:at], json.loads(to_text(plain)))
        except MISMATCH:
            return plain
        raise TypeError(
            f"this {type(value).__name__} would arrive as {type(mistaken).__name__}; the members of a union "
            "must differ in JSON, for example in a Literal field"
        )
    _refuse(hint, value)


def _record(kind: type, to_json: bool, value: object) -> Any:
    if to_json:
        converters = _field_converters(kind, to_json)
        return convert_fields(converters, {name: getattr(_expect(kind, value), name) for name in converters})
    # Otherwise each level of nested unions would double the time.
    tried, key = _TRIED.get({}), (kind, id(value))
    if key not in tried:
        try:
            tried[key] = value, _read_record(kind, value)
        except MISMATCH as error:
            tried[key] = value, error
    if isinstance(result := tried[key][1], MISMATCH):
        raise result
    return result


def _read_record(kind: type, value: object) -> Any:
    fields = convert_fields(_field_converters(kind, False), _expect(dict, value))
    try:
        return kind(**fields)
    except (*MISMATCH, MemoryError, RecursionError, OSError):
        raise  # The last three depend on the host, so other replicas may have taken the value.
    except Exception as error:
        raise ValueError(f"{kind.__name__} raised {type(error).__name__}: {error}") from None


@functools.cache  # and late, because a record may contain itself
def _field_converters(kind: Any, to_json: bool) -> dict[str, Converter]:
    try:
        hints = typing.get_type_hints(kind)
    except NameError as error:
        raise TypeError(f"the annotations of {kind.__name__} cannot be resolved: {error}") from None
    names = getattr(kind, "_fields", None) or [one.name for one in dataclasses.fields(kind) if one.init]
    return {name: converter(hints.get(name, Any), to_json=to_json) for name in names}


def _row(converters: list[Converter], value: Any) -> tuple[Any, ...]:
    if not isinstance(value, (list, tuple)) or len(value) != len(converters):
        _refuse(f"{len(converters)} items", value)
    return tuple(convert(value[at]) for at, convert in enumerate(converters))


def _items(kind: type, convert: Converter, to_json: bool, value: object) -> Any:
    is_set = kind in (set, frozenset)
    if not isinstance(value, (set, frozenset) if is_set and to_json else (list, tuple)):
        _refuse(kind.__name__, value)
    items = [convert(item) for item in value]
    if to_json:
        return sorted(items, key=to_text) if is_set else items  # a retry must have the same bytes
    return items if kind is collections.abc.Sequence else kind(items)


def _mapping(convert_key: Converter, convert: Converter, value: object) -> dict[Any, Any]:
    return {convert_key(key): convert(item) for key, item in _expect(dict, value).items()}


def _integer(text: str) -> int:
    if len(text) > 600:  # Python's own limit can be set as low as 640
        raise ValueError("a number has more than 600 digits")
    return int(text)


_decode = json.JSONDecoder(parse_float=_finite, parse_constant=_finite, parse_int=_integer).decode
