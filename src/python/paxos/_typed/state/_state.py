"""Writes the attributes of a typed service as JSON, and brings them back exactly.

What JSON lacks becomes an object with one tag, such as {"$tuple": [1, 2]}. Some tags have an argument, as in
{"$record": ["Job", {"id": 1}]}. Dictionaries keep their order. Mutable objects are numbered as they begin,
and {"$same": 3} refers to one, so an object that the state holds twice stays one object.

Unlike pickle, reading imports nothing and runs no constructor of a record: a snapshot can name only the
types in this file and the service's classes. native/state.rs does the work, and asks here about each type.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import datetime
import functools
import gc
import io
import itertools
import json
import types
from collections.abc import Callable, Collection, Container, Iterable
from typing import Any, NamedTuple

from paxos import _native
from paxos._state import _Prototype, _tree

from ..conversion._messages import to_text
from ..reflection import _models
from ..reflection._classes import Classes, Makers, field_names, fields_of, fixed_defaults, is_enum, is_record
from ..reflection._code import FACTORIES, is_constant
from ._kinds import VALUES, ZONED, Body, Codec

Splitter = Callable[[Any], tuple[int, Iterable[Any]]]
"""Returns the number of a value's form, and its parts. A dict stands for its keys and values."""


@dataclasses.dataclass(frozen=True)
class Schema:
    """What snapshots hold at the moment. An attribute is named like `jobs`, and a field like `Job.tries`."""

    classes: Classes
    new: Container[str] = ()
    """The active version lacks these, so they are left out while they have their defaults."""
    dropped: Collection[str] = ()
    """These are neither written nor read."""
    retired: Collection[str] = ()
    """These are written and read where they exist, so a record or a snapshot may lack them."""
    known: Collection[str] = ()
    """Names that the code assigns or `on_upgrade` uses, so a record may have them beside its fields."""
    is_for_digest: bool = False
    """Leaves out which fields of a model were set, because a release may set one that another lacks."""
    defaults_of: Callable[[type], Makers] = dataclasses.field(default=fields_of)


class _AllFields:
    def __contains__(self, path: object) -> bool:
        return True


ALL_FIELDS = _AllFields()


class NewField(NamedTuple):
    """Tells native/state/new_fields.rs where a copy of the state holds a field."""

    path: str
    name: str
    opening: str | None
    """The text that begins each record with this field. None: it is an attribute of the service."""


def locate_field(path: str) -> NewField:
    kind, _, name = path.rpartition(".")
    return NewField(path, name, _tagged("record", Body.FIELDS, True, kind).opening if kind else None)


def capture(attributes: dict[str, Any], forms: Forms) -> _native.StateCopy:
    # Python makes an object's __dict__ on first use, and so many new objects would start full collections.
    collects = gc.isenabled()
    gc.disable()
    try:
        return _native.StateCopy(list(attributes.items()), forms)
    finally:
        if collects:
            gc.enable()


def write(attributes: dict[str, Any], schema: Schema) -> bytes:
    return b"".join(iter(capture(attributes, Forms(schema)).pieces([]).read, b""))


def read(data: bytes, schema: Schema) -> dict[str, Any]:
    return Builders(schema).read(io.BytesIO(data).read)


def save(state: _native.StateCopy, omitted: list[str], schema: Schema, to: Callable[[bytes], object]) -> None:
    """Writes a snapshot, and raises unless it can be read back."""
    pieces = state.pieces(omitted)

    def pass_on() -> bytes:
        to(piece := pieces.read())
        return piece

    try:
        _native.read_state(pass_on, Builders(schema), True)
        return
    except (OSError, MemoryError):
        raise
    except Exception:  # The trial may have dropped something that it needed, so a whole reading decides.
        while pass_on():
            pass
    try:
        Builders(schema).read(state.pieces(omitted).read)
    except Exception as error:
        raise ValueError(f"the snapshot could not be read back: {error}") from error


def renamed(unknown: str, missing: str) -> ValueError:
    return ValueError(
        f"the snapshot holds `{unknown}`, which this release does not use, and lacks `{missing}`. To rename "
        f"it, keep both and move the data in on_upgrade(). To discard it, list `{unknown}` in service_retired"
    )


class _Form(NamedTuple):
    opening: str
    closing: str
    body: Body
    is_mutable: bool
    names: tuple[str, ...] = ()


@functools.lru_cache(maxsize=1024)
def _tagged(tag: str, body: Body, is_mutable: bool, *argument: object) -> _Form:
    opening, closing = {Body.SINGLE: ("", ""), Body.FIELDS: ("{", "}")}.get(body, ("[", "]"))
    if argument:
        opening, closing = f"[{to_text(argument[0])},{opening}", f"{closing}]"
    return _Form(f'{{"${tag}":{opening}', f"{closing}}}", body, is_mutable)


# native/state/capture.rs knows these by their numbers.
_BUILT_IN = (
    _Form("[", "]", Body.ITEMS, True),
    _tagged("tuple", Body.ITEMS, False),
    _tagged("set", Body.MEMBERS, True),
    _tagged("frozenset", Body.MEMBERS, False),
    _Form("{", "}", Body.ENTRIES, True),
    _tagged("dict", Body.PAIRS, True),
)

_CONTAINERS: dict[type, tuple[Body, Callable[[Any], Iterable[Any]]]] = {
    collections.Counter: (Body.PAIRS, lambda counter: counter),
    collections.OrderedDict: (Body.PAIRS, lambda ordered: itertools.chain.from_iterable(ordered.items())),
    collections.ChainMap: (Body.SINGLE, lambda chain: (chain.maps,)),
    types.SimpleNamespace: (Body.SINGLE, lambda namespace: (dict(vars(namespace)),)),
    bytearray: (Body.SINGLE, lambda data: (bytes(data),)),
}


class Forms:
    """Tells one capture how to write each type."""

    def __init__(self, schema: Schema) -> None:
        self.table = list(_BUILT_IN)
        self.records: set[type] = set()
        self.defaultdicts: list[object] = []
        """Those that the capture has met."""
        self._schema = schema
        self._numbers: dict[object, int] = {}
        self._layouts: dict[object, tuple[int, list[tuple[str, list[Any]]]]] = {}

    def splitter(self, kind: type) -> Splitter | None:
        """Returns None for a record, which has a layout instead."""
        if kind is int:
            digits, huge = self._add(_Form("", "", Body.DIGITS, False)), self._value("int", VALUES[int])
            return lambda value: (digits, (str(value),)) if value.bit_length() <= 128 else huge(value)
        if kind is datetime.datetime:
            fixed, zoned = self._value("datetime", VALUES[kind]), self._value("zoned", ZONED)
            return lambda value: zoned(value) if _models.has_zone_rules(value) else fixed(value)
        if kind in VALUES:
            return self._value(kind.__name__, VALUES[kind])
        if kind in _CONTAINERS:
            body, parts = _CONTAINERS[kind]
            form = self._add(_tagged(kind.__name__, body, True))
            return lambda value: (form, parts(value))
        if kind is collections.deque:
            return self._split_deque
        if kind is collections.defaultdict:
            return self._split_defaultdict
        if is_enum(kind):
            form = self._add(_tagged("enum", Body.SINGLE, False, self._name(kind)))
            return lambda member: (form, (member.value,))
        if is_record(kind):
            self.records.add(kind)
            return None
        if obstacle := _models.find_obstacle(kind):
            raise TypeError(obstacle)
        raise TypeError(
            f"a snapshot cannot hold this {kind.__name__}; make it a dataclass, or name the attribute in "
            "`transient` if it is no part of the state"
        )

    def layout(self, record: object, keys: list[str]) -> tuple[int, list[tuple[str, list[Any]]]]:
        """Returns the form of records whose __dict__ has these keys, and the attributes to write. Each comes
        with the values at which it is left out."""
        kind: type = type(record)
        is_tuple = isinstance(record, tuple)
        if (key := (kind, *keys)) not in self._layouts:
            name, schema = self._name(kind), self._schema
            fields = (
                one
                for one in field_names(kind)
                if f"{name}.{one}" not in schema.retired or hasattr(record, one)
            )
            present = dict.fromkeys([*fields, *([] if is_tuple else keys)])
            names = tuple(one for one in present if f"{name}.{one}" not in schema.dropped)
            if _models.is_model(kind) and not schema.is_for_digest:
                names += (_models.FIELDS_SET,)
            defaults = fixed_defaults(schema.defaults_of(kind)) if schema.new else {}
            new = {one: [value] for one, value in defaults.items() if f"{name}.{one}" in schema.new}
            form = self._add(_tagged("record", Body.FIELDS, not is_tuple, name)._replace(names=names))
            self._layouts[key] = form, [(one, new.get(one, [])) for one in names]
        return self._layouts[key]

    def _add(self, form: _Form) -> int:
        self.table.append(form)
        return len(self.table) - 1

    def _value(self, tag: str, codec: Codec) -> Splitter:
        form, split = self._add(_tagged(tag, codec.body, False)), codec.split
        if codec.body is Body.SINGLE:
            return lambda value: (form, (split(value),))
        return lambda value: (form, split(value))

    def _split_deque(self, value: collections.deque[Any]) -> tuple[int, Iterable[Any]]:
        if (key := ("deque", value.maxlen)) not in self._numbers:
            self._numbers[key] = self._add(_tagged("deque", Body.ITEMS, True, value.maxlen))
        return self._numbers[key], value

    def _split_defaultdict(self, value: collections.defaultdict[Any, Any]) -> tuple[int, Iterable[Any]]:
        self.defaultdicts.append(value)
        factory = value.default_factory
        key: object = id(factory)
        if isinstance(factory, types.FunctionType) and not (factory.__closure__ or factory.__defaults__):
            key = id(factory.__code__)  # A command may make a new lambda for each dictionary.
        if key not in self._numbers:
            self._numbers[key] = self._add(_tagged("defaultdict", Body.PAIRS, True, self._factory(factory)))
        return self._numbers[key], value

    def _factory(self, factory: Any) -> str | None:
        """Returns the text that stands for the factory of a defaultdict. A snapshot holds no code, so the
        text describes a function by its result."""
        if factory is None:
            return None
        if isinstance(factory, type) and factory in FACTORIES.values():
            return str(factory.__name__)
        if isinstance(factory, type) and is_record(factory):
            return f"class {self._name(factory)}"
        if not (isinstance(factory, _Prototype) or is_constant(factory)):
            raise TypeError(
                "a snapshot cannot hold the factory of this defaultdict; use a type, or a function that "
                "needs no variables, such as `lambda: defaultdict(int)`"
            )
        result = factory()
        if getattr(result, "default_factory", None) is factory and not result:
            return "tree"
        return write({"result": result}, self._schema).decode()

    def _name(self, kind: type) -> str:
        if self._schema.classes.get(kind.__name__) is not kind:
            raise TypeError(f"the service does not know {kind.__qualname__}; add it to `state_types`")
        return kind.__name__


class Builder(NamedTuple):
    body: Body
    make: Callable[[], Any] | None
    fill: Callable[..., Any]
    fields: tuple[str, ...] = ()


def _fill_mapping(mapping: dict[Any, Any], parts: list[Any]) -> None:
    rest = iter(parts)
    for key in rest:
        mapping[key] = next(rest)


_MAPS = {kind.__name__: kind for kind in (dict, collections.OrderedDict, collections.Counter)}
_BUILDERS = {
    **{kind.__name__: Builder(codec.body, None, codec.join) for kind, codec in VALUES.items()},
    "zoned": Builder(ZONED.body, None, ZONED.join),
    "tuple": Builder(Body.ITEMS, None, tuple),
    "bytearray": Builder(Body.SINGLE, bytearray, bytearray.extend),
    "ChainMap": Builder(Body.SINGLE, collections.ChainMap, lambda one, maps: setattr(one, "maps", maps)),
    "SimpleNamespace": Builder(Body.SINGLE, types.SimpleNamespace, lambda one, own: one.__dict__.update(own)),
}


@functools.lru_cache(maxsize=1024)  # Each command in an exact form repeats the same few tags.
def _parse_tag(text: bytes) -> Any:
    return json.loads(b"[%s]" % text)


class Builders:
    """Tells one reading what to make of each tag."""

    loads = staticmethod(json.loads)

    def __init__(self, schema: Schema) -> None:
        self.has_cycle = False
        """The reader sets this when it hands out an incomplete object, which cannot be hashed yet."""
        self.added: set[str] = set()
        """The fields that the snapshot lacks."""
        self._schema = schema
        self._last_steps: list[Callable[[], object]] = []

    def read(self, next_piece: Callable[[], bytes]) -> dict[str, Any]:
        attributes = _native.read_state(next_piece, self, False)
        for step in self._last_steps:
            step()
        return attributes

    def find(self, text: bytes) -> Builder | None:
        """Gets a tag, perhaps with its argument. Returns None if it needs the argument."""
        marked, *argument = _parse_tag(text)
        tag = marked[1:]
        if tag in ("deque", "defaultdict", "enum", "record"):
            return self._find_with(tag, *argument) if argument else None
        if tag in _MAPS:
            return Builder(Body.PAIRS, _MAPS[tag], self._hashing(_fill_mapping))
        if tag == "set":
            return Builder(Body.MEMBERS, set, self._hashing(set.update))
        if tag == "frozenset":
            return Builder(Body.MEMBERS, None, self._frozenset)
        if tag not in _BUILDERS:
            raise ValueError(f"the snapshot has the unknown tag ${tag}")
        return _BUILDERS[tag]

    def _find_with(self, tag: str, argument: Any) -> Builder:
        if tag == "deque":
            return Builder(Body.ITEMS, lambda: collections.deque(maxlen=argument), collections.deque.extend)
        if tag == "defaultdict":
            factory = self._factory(argument)
            return Builder(Body.PAIRS, lambda: collections.defaultdict(factory), self._hashing(_fill_mapping))
        if tag == "enum":
            return Builder(Body.SINGLE, None, self._kind(argument, is_enum))
        return self._record(self._kind(argument, is_record))

    def _hashing(self, fill: Callable[[Any, list[Any]], object]) -> Callable[[Any, list[Any]], None]:
        def fill_when_hashable(container: object, parts: list[Any]) -> None:
            if self.has_cycle:
                self._last_steps.append(functools.partial(fill, container, parts))
            else:
                fill(container, parts)

        return fill_when_hashable

    def _frozenset(self, members: list[Any]) -> frozenset[Any]:
        if not self.has_cycle:
            return frozenset(members)
        made: frozenset[Any] = frozenset()
        hashes = None
        with contextlib.suppress(AttributeError):  # A member has no fields yet, which check() reports.
            made, hashes = frozenset(members), list(map(hash, members))

        def check() -> None:
            # Since Python 3.15, `in` may find a member whose hash has changed.
            if hashes != list(map(hash, members)) or not all(member in made for member in members):
                raise ValueError("a record is in a frozenset within itself; use a set there")

        self._last_steps.append(check)
        return made

    def _record(self, kind: Any) -> Builder:
        fields, assign = fields_of(kind), object.__setattr__  # It may be frozen.
        names = fields.keys()

        def fill(record: object, values: dict[str, Any]) -> None:
            if values.keys() != names:
                values = self._adapt(kind.__name__, fields, values)
            for name, value in values.items():
                assign(record, name, value)

        def fill_model(model: object, values: dict[str, Any]) -> None:
            assign(model, _models.FIELDS_SET, values.pop(_models.FIELDS_SET, set(names)))
            vars(model).update(dict.fromkeys(names))  # model_dump() follows this order.
            fill(model, values)

        def make_tuple(values: dict[str, Any]) -> Any:
            if values.keys() != names:
                values = self._adapt(kind.__name__, fields, values)
                if unknown := values.keys() - names:
                    path = f"{kind.__name__}.{min(unknown)}"
                    raise ValueError(f"the snapshot holds `{path}`; keep it, or list it in service_retired")
            return tuple.__new__(kind, map(values.get, names))

        if _models.is_model(kind):
            return Builder(Body.FIELDS, functools.partial(_models.make_empty, kind), fill_model)
        if issubclass(kind, tuple):
            return Builder(Body.FIELDS, None, make_tuple)
        return Builder(Body.FIELDS, functools.partial(object.__new__, kind), fill, tuple(names))

    def _adapt(self, kind: str, fields: dict[str, Any], stored: dict[str, Any]) -> dict[str, Any]:
        """Fits a record of another release to its class."""
        schema = self._schema
        values = {name: one for name, one in stored.items() if f"{kind}.{name}" not in schema.dropped}
        unknown = [name for name in values if name not in fields and name not in schema.known]
        for name in [name for name in fields if name not in values]:
            path, make = f"{kind}.{name}", fields[name]
            if path not in schema.dropped and path not in schema.retired:
                if unknown and path not in schema.new:
                    raise renamed(f"{kind}.{unknown[0]}", path)
                if make is None:
                    raise ValueError(f"the snapshot lacks {path}; a new field needs a default")
                self.added.add(path)
            values[name] = make and make()
        return values

    def _factory(self, name: str | None) -> Any:
        if name is None:
            return None
        if name.startswith("{"):
            return _Prototype(read(name.encode(), self._schema)["result"])
        if name == "tree":
            return _tree
        return FACTORIES.get(name) or self._kind(name.removeprefix("class "), is_record)

    def _kind(self, name: str, fits: Callable[[type], bool]) -> type:
        kind = self._schema.classes.get(name)
        if kind is None or not fits(kind):
            raise ValueError(
                f"the snapshot holds a {name}, which the service does not know; keep the class until "
                "on_upgrade() has converted its objects"
            )
        return kind
