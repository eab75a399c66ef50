"""Writes the attributes of a typed service as JSON, and brings them back exactly.

What JSON lacks becomes an object with one tag, such as {"$tuple": [1, 2]}. Dictionaries keep their order,
and an object that the state holds twice stays one object. Unlike pickle, reading imports nothing and runs
no constructor: a snapshot can name only the classes in `Classes`.
"""

from __future__ import annotations

import collections
import dataclasses
import datetime
import enum
import json
import math
import typing
from collections.abc import Iterable
from typing import Any

from ._messages import TEXTS, dump, is_record, to_text

Classes = dict[str, type]
"""The dataclasses, named tuples and enums that a state may hold."""

_SCALARS = {type(None), bool, str}
_MAPS = {kind.__name__: kind for kind in (dict, collections.OrderedDict, collections.Counter)}
_FACTORIES = {kind.__name__: kind for kind in (list, set, dict, int, float, str, collections.deque)}
_TEXTS = {kind.__name__: read for kind, (_, read) in TEXTS.items()}


def find_classes(candidates: Iterable[Any]) -> Classes:
    """Looks through classes and annotations, and through the fields of those that it finds."""
    found: Classes = {}
    queue = collections.deque(candidates)
    while queue:
        one = queue.popleft()
        if arguments := typing.get_args(one):
            queue.extend(arguments)
        elif isinstance(one, type) and one.__name__ not in found and (is_record(one) or _is_enum(one)):
            found[one.__name__] = one
            queue.extend(hints_of(one))
    return found


def hints_of(annotated: object) -> Iterable[Any]:
    try:
        return typing.get_type_hints(annotated).values()
    except (NameError, TypeError):  # a name that only a type checker imports
        return ()


def write(attributes: dict[str, Any], classes: Classes, *, for_digest: bool = False) -> bytes:
    """A digest gets dictionaries sorted, and no empty attributes, so that a release can add one."""
    return dump(_Writer(classes, for_digest).fields(attributes))


def write_unshared(attributes: dict[str, Any], classes: Classes) -> dict[str, bytes]:
    """Writes each attribute that shares no object with another. Unlike ==, the bytes tell 0 from 0.0, and
    show the order of a dictionary."""
    writers = {name: _Writer(classes, for_digest=False) for name in attributes}
    written = {name: dump(writers[name].fields({name: one})) for name, one in attributes.items()}
    holders = collections.Counter(key for writer in writers.values() for key in writer.numbers)
    return {
        name: data
        for name, data in written.items()
        if all(holders[key] == 1 for key in writers[name].numbers)
    }


def read(data: bytes, classes: Classes) -> dict[str, Any]:
    return _Reader(classes).fields(json.loads(data))


class _Writer:
    def __init__(self, classes: Classes, for_digest: bool) -> None:
        self.classes, self.for_digest = classes, for_digest
        self.numbers: dict[int, int] = {}
        """Numbers the mutable objects in the order in which the reader will make them."""

    def fields(self, fields: dict[str, Any]) -> dict[str, Any]:
        written = {}
        for name in sorted(fields) if self.for_digest else fields:
            try:
                plain = self.value(fields[name])
            except TypeError as error:
                raise TypeError(f"{name}: {error}") from None
            if not self.for_digest or fields[name]:
                written[name] = plain
        return written

    def value(self, value: Any) -> Any:
        kind = type(value)
        if kind in _SCALARS:
            return value
        if kind is int:
            return value if value.bit_length() <= 128 else {"$int": hex(value)}
        if kind is float:
            return value if math.isfinite(value) else {"$float": str(value)}
        if kind is datetime.datetime and not isinstance(value.tzinfo, (datetime.timezone, type(None))):
            raise TypeError("a datetime would lose the rules of its time zone; convert it to UTC")
        if kind in TEXTS:
            return {f"${kind.__name__}": TEXTS[kind][0](value)}
        if kind is datetime.timedelta:
            return {"$timedelta": [value.days, value.seconds, value.microseconds]}
        if kind is tuple:
            return {"$tuple": self.items(value)}
        if kind is frozenset:
            return {"$frozenset": self.members(value)}
        if isinstance(value, enum.Enum):
            return {"$enum": [self.name(kind), self.value(value.value)]}
        if isinstance(value, tuple) and is_record(kind):
            return {"$record": [self.name(kind), self.fields(kind._asdict(value))]}
        if not self.for_digest:
            if id(value) in self.numbers:
                return {"$same": self.numbers[id(value)]}
            self.numbers[id(value)] = len(self.numbers)
        return self.mutable(kind, value)

    def mutable(self, kind: type, value: Any) -> Any:
        if kind is list:
            return self.items(value)
        if kind is dict and all(type(key) is str and key[:1] != "$" for key in value):
            keys = sorted(value, key=to_text) if self.for_digest else value
            return {key: self.value(value[key]) for key in keys}
        if _MAPS.get(kind.__name__) is kind:
            return {f"${kind.__name__}": self.entries(value)}
        if kind is collections.defaultdict and value.default_factory in _FACTORIES.values():
            return {"$defaultdict": [value.default_factory.__name__, self.entries(value)]}
        if kind is set:
            return {"$set": self.members(value)}
        if kind is collections.deque:
            return {"$deque": [value.maxlen, self.items(value)]}
        if dataclasses.is_dataclass(kind):
            fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(kind)}
            return {"$record": [self.name(kind), self.fields({**fields, **getattr(value, "__dict__", {})})]}
        raise TypeError(
            f"a snapshot cannot hold this {kind.__name__}; make it a dataclass, or name the attribute in "
            "`transient` if it is no part of the state"
        )

    def items(self, values: Iterable[Any]) -> list[Any]:
        return [self.value(value) for value in values]

    def members(self, values: Iterable[Any]) -> list[Any]:
        comparable = _Writer(self.classes, for_digest=True)
        return self.items(sorted(values, key=lambda value: to_text(comparable.value(value))))

    def entries(self, mapping: dict[Any, Any]) -> list[Any]:
        entries = [self.items(entry) for entry in mapping.items()]
        return sorted(entries, key=to_text) if self.for_digest else entries

    def name(self, kind: type) -> str:
        if self.classes.get(kind.__name__) is not kind:
            raise TypeError(f"the service does not know {kind.__qualname__}; add it to `state_types`")
        return kind.__name__


class _Reader:
    def __init__(self, classes: Classes) -> None:
        self.classes = classes
        self.made: list[Any] = []

    def fields(self, fields: dict[str, Any]) -> dict[str, Any]:
        return {name: self.value(plain) for name, plain in fields.items()}

    def value(self, plain: Any) -> Any:
        if type(plain) is list:
            return self.filled([], "extend", map(self.value, plain))
        if type(plain) is not dict:
            return plain
        if len(plain) == 1 and (tag := next(iter(plain)))[:1] == "$":
            return self.tagged(tag[1:], plain[tag])
        return self.filled({}, "update", ((key, self.value(item)) for key, item in plain.items()))

    def tagged(self, tag: str, content: Any) -> Any:
        if tag == "same":
            return self.made[content]
        if tag == "tuple":
            return tuple(map(self.value, content))
        if tag == "frozenset":
            return frozenset(map(self.value, content))
        if tag == "set":
            return self.filled(set(), "update", map(self.value, content))
        if tag == "deque":
            return self.filled(collections.deque(maxlen=content[0]), "extend", map(self.value, content[1]))
        if tag == "defaultdict":
            return self.mapping(collections.defaultdict(_FACTORIES[content[0]]), content[1])
        if tag in _MAPS:
            return self.mapping(_MAPS[tag](), content)
        if tag == "enum":
            return self.kind(content[0])(self.value(content[1]))
        if tag == "record":
            return self.record(self.kind(content[0]), content[1])
        if tag == "timedelta":
            return datetime.timedelta(*content)
        if tag == "int":
            return int(content, 16)
        if tag == "float":
            return float(content)
        if tag in _TEXTS:
            return _TEXTS[tag](content)
        raise ValueError(f"the snapshot has the unknown tag ${tag}")

    def filled(self, container: Any, method: str, contents: Iterable[Any]) -> Any:
        """`contents` is lazy, so the container gets its number before them."""
        self.made.append(container)
        getattr(container, method)(contents)
        return container

    def mapping(self, mapping: Any, entries: list[Any]) -> Any:
        self.made.append(mapping)
        for plain_key, plain in entries:
            key = self.value(plain_key)
            mapping[key] = self.value(plain)
        return mapping

    def record(self, kind: Any, fields: dict[str, Any]) -> Any:
        if issubclass(kind, tuple):
            return kind(**self.fields(fields))
        self.made.append(record := object.__new__(kind))
        values = self.fields(fields)
        for field in dataclasses.fields(kind):
            if field.name not in values:
                values[field.name] = _default(kind, field)
        for name, value in values.items():
            object.__setattr__(record, name, value)  # it may be frozen
        return record

    def kind(self, name: str) -> type:
        if name not in self.classes:
            raise ValueError(f"the snapshot holds a {name}, which the service does not know")
        return self.classes[name]


def _is_enum(kind: type) -> bool:
    return issubclass(kind, enum.Enum)


def _default(kind: type, field: dataclasses.Field[Any]) -> Any:
    if field.default_factory is not dataclasses.MISSING:
        return field.default_factory()
    if field.default is dataclasses.MISSING:
        raise ValueError(f"the snapshot lacks {kind.__name__}.{field.name}; a new field needs a default")
    return field.default
