"""Describes the commands of a service, so that the library can compare releases and judge commands."""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Collection, Mapping
from typing import Any, TypedDict

from ._commands import Command
from ._unions import sort_members
from .conversion._messages import MISMATCH, Converter, Defaults, dump, record_fields, to_text
from .reflection._annotations import ANY, Form, Type
from .reflection._classes import fixed_defaults, has_fields, is_typed_dict, plain_fields_of


def describe_commands(commands: Mapping[str, Command], retired: Collection[str]) -> dict[str, Any]:
    """Returns the keys of a shape that describe its commands."""
    describer = _Describer(retired, notes := _UnionNotes(unions={}, union_defaults={}))
    choice = {name: describer.field(name, describer.command(commands[name])) for name in sorted(commands)}
    shape = {"commands": {"choice": choice}, "types": describer.types}
    return {**shape, **{key: note for key, note in notes.items() if note}}


def find_other_defaults(recorded: dict[str, Any], own: dict[str, Any]) -> Defaults:
    """Returns the defaults within unions in which the recorded shape differs from the own one."""
    found: Defaults = {}
    for path, entry in recorded.get("union_defaults", {}).items():
        if own.get("union_defaults", {}).get(path, entry) != entry:
            kind, _, name = path.rpartition(".")
            found.setdefault(kind, {})[name] = entry["default"]
    return found


class _UnionNotes(TypedDict):
    """Earlier releases compare a union as one text, with defaults and orders. These keys set those apart."""

    unions: dict[str, str]
    """For the hash of each such text, a hash of its types alone."""
    union_defaults: dict[str, dict[str, str]]


class _Describer:
    def __init__(self, retired: Collection[str], notes: _UnionNotes, unions: tuple[object, ...] = ()) -> None:
        self.retired, self.notes, self.unions = retired, notes, unions
        self.types: list[Any] = []
        self.numbers: dict[type, int] = {}

    def field(self, path: str, shape: object) -> dict[str, Any]:
        return {"type": shape, "retired": True} if path in self.retired else {"type": shape}

    def command(self, command: Command) -> object:
        fields = {}
        for name, parameter in command.signature.parameters.items():
            fields[name] = self.field(f"{command.name}.{name}", self.shape(command.types.get(name, ANY)))
            if parameter.default is not parameter.empty:
                fields[name].update(_optional(command.writers.arguments[name], parameter.default))
        return {"record": {"fields": fields, "others": "refused"}}

    def shape(self, node: Type) -> object:
        form, origin = node.form, node.origin
        if form is Form.ANY:
            return "any"
        if form is Form.LITERAL:
            return self.choice({repr(value): value for value in node.values()})
        if form is Form.ENUM:
            if "_missing_" in vars(origin):  # It takes more than its values.
                return {"checked": "any"}
            named = origin.__members__.items()
            return self.choice({f"{origin.__name__}.{name}": one.value for name, one in named})
        if form is Form.UNION:
            members = node.members()
            shape = self.shape(members[0]) if len(members) == 1 else self.union(members)
            return shape if len(members) == len(node.parts) else {"option": shape}
        if form is Form.ITEMS:
            return {"set" if origin in (set, frozenset) else "list": self.shape(node.contents()[0])}
        if form in (Form.ROW, Form.MAPPING):
            return {"tuple" if form is Form.ROW else "map": [self.shape(one) for one in node.contents()]}
        if not has_fields(origin):
            return {"scalar": "NoneType" if origin is None else origin.__name__}
        if origin not in self.numbers:
            self.numbers[origin] = len(self.types)
            self.types.append("any")
            with contextlib.suppress(TypeError):  # Then no such value can be decoded.
                self.types[self.numbers[origin]] = self.record(origin)
        return {"ref": self.numbers[origin]}

    def choice(self, values: dict[str, Any]) -> object:
        if not all(type(value) is str for value in values.values()):
            plain = [one for one in values.values() if isinstance(one, (int, float, str, type(None)))]
            return {"scalar": f"one of {', '.join(sorted(map(repr, plain)))}"}
        return {"choice": {value: self.field(path, {"scalar": "unit"}) for path, value in values.items()}}

    def union(self, members: tuple[Type, ...]) -> object:
        """JSON does not name the member, so any change could make a value pass for another one."""
        if (declared := [one.declared for one in members]) in self.unions:
            return {"scalar": f"union {self.unions.index(declared)}"}
        inner = _Describer((), self.notes, (*self.unions, declared))
        parts = [*map(inner.shape, members), *inner.types]
        text = "a union of " + to_text(parts).replace('"', "")
        if not self.unions:
            self.notes["unions"][_hash(text)] = _TypeDescriber((), self.notes).hash_union(members)
        return {"checked": {"scalar": text}}

    def record(self, kind: type) -> object:
        fields, plan = {}, record_fields(kind, True, False)
        defaults = fixed_defaults(plain_fields_of(kind))
        for name, convert in plan.converters.items():
            fields[name] = self.field(f"{kind.__name__}.{name}", self.shape(plan.types[name]))
            is_optional_key = is_typed_dict(kind) and name not in plan.required
            if is_optional_key or (name in plan.derived and name not in plan.computed):
                fields[name]["optional"] = True
            elif name in defaults:
                fields[name].update(_optional(convert, defaults[name]))
                if self.unions and (default := fields[name].get("default")):
                    self.notes["union_defaults"][f"{kind.__name__}.{name}"] = {"default": default}
        shape = {"record": {"fields": fields, "others": "refused"}}
        return {"checked": shape} if plan.runs_code else shape


class _TypeDescriber(_Describer):
    """Describes a union alike in all processes that read its values alike."""

    def hash_union(self, members: tuple[Type, ...]) -> str:
        parts = [self.union(members), *self.types]
        names = [kind.__name__ for kind in self.numbers]  # A replica finds the defaults by these.
        return _hash(to_text([names, _without_defaults(parts)]))

    def union(self, members: tuple[Type, ...]) -> object:
        return {"union": [self.shape(one) for one in sort_members(members)]}

    def choice(self, values: dict[str, Any]) -> object:
        return super().choice(dict(sorted(values.items(), key=lambda item: repr(item[1]))))


def _without_defaults(part: object) -> object:
    if isinstance(part, dict):
        return {
            key: None if key == "default" and isinstance(one, str) else _without_defaults(one)
            for key, one in part.items()
        }
    return [_without_defaults(one) for one in part] if isinstance(part, list) else part


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:16]


def _optional(convert: Converter, default: object) -> dict[str, Any]:
    try:
        return {"optional": True, "default": dump(convert(default)).decode()}
    except MISMATCH:  # such as `limit: int = None`
        return {"optional": True}
