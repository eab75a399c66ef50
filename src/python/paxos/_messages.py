"""Converts the arguments and replies of a typed service to plain JSON and back, as their annotations say.

Bytes from the log never name a class, so they can only become what the method asks for.
"""

from __future__ import annotations

import base64
import collections.abc
import contextlib
import contextvars
import copy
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
from typing import Any, NamedTuple, NoReturn

from . import _models
from ._classes import (
    fields_of,
    fixed_defaults,
    is_record,
    is_typed_dict,
    required_keys,
    resolve_hints,
    unwrap,
)

Converter = Callable[[Any], Any]

DEPTH_MAX = 100
"""A fixed limit, because how deep Python can recurse differs between replicas."""


def _write_datetime(value: datetime.datetime) -> str:
    """A small "t" marks the second of two equal local times. Release 0.4 takes any separator."""
    return datetime.datetime.isoformat(value, "t" if value.fold and value.tzinfo is None else "T")


def _read_datetime(text: str) -> datetime.datetime:
    value = datetime.datetime.fromisoformat(text)
    return (
        value.replace(fold=1) if "t" in text and value.tzinfo is None and RULES.get() != "legacy" else value
    )


# How to write and read each type that travels as a string.
TEXTS: dict[type, tuple[Converter, Converter]] = {
    bytes: (lambda data: base64.b64encode(data).decode(), lambda text: base64.b64decode(text, validate=True)),
    uuid.UUID: (str, uuid.UUID),
    decimal.Decimal: (str, decimal.Decimal),
    datetime.datetime: (_write_datetime, _read_datetime),
    datetime.date: (datetime.date.isoformat, datetime.date.fromisoformat),
}

MISMATCH = (ValueError, TypeError, ArithmeticError, AssertionError)
"""What a converter raises for a wrong value, perhaps in the __post_init__ of a dataclass."""

RULES = contextvars.ContextVar("rules", default="command")
"""What is being decoded: a "command", a "query", or a "legacy" command, which release 0.4 may decode too."""

UNIONS = (typing.Union, getattr(types, "UnionType", typing.Union))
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


def converter(hint: Any, *, to_json: bool, is_reply: bool = False) -> Converter:
    """Returns a function that checks and converts a value. Raises TypeError if JSON cannot hold the type."""
    hint = unwrap(hint)
    origin, arguments = typing.get_origin(hint) or hint, typing.get_args(hint)
    inner = functools.partial(converter, to_json=to_json, is_reply=is_reply)
    if hint is Any or hint is object:
        return _plain if to_json else lambda value: value
    if hint is None:  # as in tuple[int, None]
        return inner(type(None))
    if hint in (type(None), bool, int, str):
        return functools.partial(_expect, hint)
    if hint is float:
        return _write_float if to_json else _read_float
    if origin is typing.Literal:
        return lambda value: value if value in arguments else _refuse(f"one of {arguments}", value)
    if origin in UNIONS:
        readers = [inner(one, to_json=False) for one in arguments]
        if to_json:
            convert = functools.partial(_write_union, hint, [inner(one) for one in arguments], readers)
        else:
            convert = functools.partial(_first_that_fits, hint, readers)
        if int in arguments and float in arguments[: arguments.index(int)]:  # Release 0.4 makes 1.0 of 1.
            return lambda value: value if type(value) is int and RULES.get() != "legacy" else convert(value)
        return convert
    if hint is datetime.date and to_json:
        return _date
    if hint is datetime.timedelta:
        return _write_duration if to_json else _read_duration
    if hint in TEXTS:
        write, read = (str, _decimal) if hint is decimal.Decimal else TEXTS[hint]
        return lambda value: write(_expect(hint, value)) if to_json else read(_expect(str, value))
    if isinstance(origin, type) and issubclass(origin, enum.Enum):
        return (lambda value: _plain(_expect(origin, value).value)) if to_json else origin
    if isinstance(origin, type) and is_record(origin):
        write_record = _write_model if _models.is_model(origin) else _write_record
        return functools.partial(write_record if to_json else _record, origin, is_reply)
    if is_typed_dict(origin):
        return functools.partial(_write_typed_dict if to_json else _record, origin, is_reply)
    if origin is tuple and arguments and arguments[-1] is not ...:
        return functools.partial(_row, [inner(one) for one in arguments])
    if origin in (list, tuple, set, frozenset, collections.abc.Sequence):
        return functools.partial(_items, origin, inner(arguments[0] if arguments else Any), to_json)
    if origin in (dict, collections.abc.Mapping):
        key, item = arguments or (str, Any)
        if (read_key := _key_reader(unwrap(key))) is not None:
            return functools.partial(_mapping, inner(key) if to_json else read_key, inner(item))
    if obstacle := _models.find_obstacle(origin):
        raise TypeError(obstacle)
    raise TypeError(f"JSON cannot hold {hint}; use a dataclass, or a type from docs/reference/python.md")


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


def _read_float(value: object) -> float:
    return _finite(value if type(value) is int else _expect(float, value))


def _write_float(value: object) -> float:
    if (number := _read_float(value)) != value:
        raise ValueError("a float would round this integer")
    return number


def _date(value: object) -> Any:
    if isinstance(value, datetime.datetime):  # It is a date too, but would lose its time.
        _refuse("date", value)
    return _expect(datetime.date, value).isoformat()


def _write_duration(value: object) -> float:
    seconds: float = _expect(datetime.timedelta, value).total_seconds()
    if _read_duration(seconds) != value:
        raise ValueError("a timedelta of centuries would lose its microseconds")
    return seconds


def _read_duration(seconds: Any) -> datetime.timedelta:
    if type(seconds) not in (int, float):
        _refuse("a number of seconds", seconds)
    return datetime.timedelta(seconds=seconds)


def _key_reader(kind: Any) -> Converter | None:
    """JSON makes a string of each key. Returns None if that cannot be undone for this type."""
    if kind is int:
        return int
    values = (
        {type(member.value) for member in kind.__members__.values()} if hasattr(kind, "__members__") else None
    )
    if values == {int}:
        return lambda text: kind(int(text))
    return converter(kind, to_json=False) if values == {str} or kind in (str, uuid.UUID) else None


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


class RecordFields(NamedTuple):
    """How the fields of a record travel."""

    converters: dict[str, Converter]
    derived: list[str]
    """The constructor does not take these. Those that JSON cannot hold have no converter."""
    computed: list[str]
    """Each replica would make another default for these."""
    runs_code: bool
    """The constructor may change or refuse its arguments."""
    required: frozenset[str] = frozenset()
    """The constructor would not notice that one of these is missing."""


def _write_typed_dict(kind: type, is_reply: bool, value: object) -> Any:
    return _convert_complete(record_fields(kind, True, is_reply), value)


def _convert_complete(fields: RecordFields, value: object) -> dict[str, Any]:
    converted = convert_fields(fields.converters, _expect(dict, value))
    if fields.required and (missing := fields.required - converted.keys()):
        raise TypeError(f"{min(missing)} is missing")
    return converted


def _write_model(kind: type, is_reply: bool, model: Any) -> Any:
    """An argument leaves out the defaults that nobody has set, so that `exclude_unset` works on arrival."""
    plain = _write_record(kind, is_reply, model)
    if not is_reply:
        for name, default in fixed_defaults(kind).items():
            if name not in model.model_fields_set and getattr(model, name) == default:
                del plain[name]
    return plain


def _write_record(kind: Any, is_reply: bool, value: object) -> Any:
    fields = record_fields(kind, True, is_reply)
    if type(_expect(kind, value)) is not kind:
        raise TypeError(
            f"this {type(value).__name__} would arrive as {kind.__name__}; annotate its own class"
        )
    given = {name: getattr(value, name) for name in fields.converters if name not in fields.derived}
    plain = convert_fields(fields.converters, given)
    others = [name for name in getattr(value, "__dict__", ()) if name not in given]
    if not (others or fields.derived or (fields.runs_code and not is_reply)):
        return plain
    if is_reply:  # It gets all fields, because an HTTP caller has no constructor.
        for name in fields.derived:
            with contextlib.suppress(*MISMATCH, KeyError, AttributeError):
                plain[name] = fields.converters[name](getattr(value, name))
        if plain.keys() >= {*fields.derived, *others}:
            return plain

    # The receiver calls the constructor, so find out what that makes of the fields.
    plain.update(convert_fields(fields.converters, {name: getattr(value, name) for name in fields.computed}))
    arrived = _read_record(kind, is_reply, json.loads(to_text(plain)))
    for name in given:
        if fields.converters[name](getattr(arrived, name)) != plain[name]:
            raise TypeError(f"{name}: the constructor of {kind.__name__} would change it again on arrival")
    for name in dict.fromkeys(fields.derived + others):
        if not hasattr(value, name) or name == "__orig_class__":
            continue
        own, made = getattr(value, name), getattr(arrived, name, dataclasses.MISSING)
        is_rebuilt = type(own) is type(made) and (type(own).__eq__ is object.__eq__ or own == made)
        if isinstance(own, enum.Enum):
            is_rebuilt = own is made
        if name in fields.converters and not is_rebuilt:
            plain.update(convert_fields(fields.converters, {name: own}))
        elif not is_rebuilt:
            raise TypeError(f"{name}: it would be lost; make it a field with a type that JSON can hold")
    return plain


def _record(kind: type, is_reply: bool, value: object) -> Any:
    # Otherwise each level of nested unions would double the time.
    tried, key = _TRIED.get({}), (kind, id(value))
    if key not in tried:
        try:
            tried[key] = value, _read_record(kind, is_reply, value)
        except MISMATCH as error:
            tried[key] = value, error
    if isinstance(result := tried[key][1], MISMATCH):
        raise result
    return result


def _read_record(kind: type, is_reply: bool, value: object) -> Any:
    fields = record_fields(kind, False, is_reply)
    values = _convert_complete(fields, value)
    derived = {name: values.pop(name) for name in fields.derived if name in values}
    if derived and RULES.get() == "legacy":
        raise TypeError(f"{min(derived)} has init=False, so it needs protocol level 4; run `paxos upgrade`")
    for name in fields.computed:
        if not (name in values or name in derived or is_reply) and RULES.get() == "command":
            raise TypeError(f"{name} is missing, and each replica would make another default for it")
    if is_reply and fields.runs_code and not issubclass(kind, tuple):
        derived.update(copy.deepcopy(values))  # The sender's constructor has made its changes already.
    record = _construct(kind, values)
    for name, one in derived.items():
        object.__setattr__(record, name, one)
    return record


def _construct(kind: type, fields: dict[str, Any]) -> Any:
    try:
        return _models.validate(kind, fields) if _models.is_model(kind) else kind(**fields)
    except (*MISMATCH, MemoryError, RecursionError, OSError):
        raise  # The last three depend on the host, so other replicas may have taken the value.
    except Exception as error:
        raise ValueError(f"{kind.__name__} raised {type(error).__name__}: {error}") from None


@functools.cache  # and late, because a record may contain itself
def record_fields(kind: Any, to_json: bool, is_reply: bool) -> RecordFields:
    try:
        hints = resolve_hints(kind)
    except NameError as error:
        raise TypeError(f"the annotations of {kind.__name__} cannot be resolved: {error}") from None
    if is_typed_dict(kind):
        items = {name: converter(hint, to_json=to_json, is_reply=is_reply) for name, hint in hints.items()}
        return RecordFields(items, [], [], False, frozenset(required_keys(kind)))
    is_tuple, is_model, defaults, converters = (
        issubclass(kind, tuple),
        _models.is_model(kind),
        fields_of(kind),
        {},
    )
    derived = [] if is_tuple or is_model else [one.name for one in dataclasses.fields(kind) if not one.init]
    for name in defaults:
        try:
            converters[name] = converter(hints.get(name, Any), to_json=to_json, is_reply=is_reply)
        except TypeError:
            if name not in derived:
                raise
    fixed = fixed_defaults(kind)
    computed = [name for name in converters if defaults[name] and name not in fixed]
    runs_code = "_fields" not in vars(kind) if is_tuple else hasattr(kind, "__post_init__")
    required = frozenset(name for name in defaults if is_model and defaults[name] is None)
    return RecordFields(converters, derived, computed, runs_code or is_model, required)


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
