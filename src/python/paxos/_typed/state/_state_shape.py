"""Describes the state of a service, and finds the changes that would harm an existing one.

A description has one entry for each attribute (`jobs`), class (`Job`), and field or member (`Job.tries`).
"""

from __future__ import annotations

import collections
import dataclasses
import enum
import hashlib
import json
import typing
from collections.abc import Collection
from typing import Any, TypedDict

from paxos._logging import logger

from ..reflection._annotations import ANY, Form, Type
from ..reflection._classes import Classes, fields_of, fixed_defaults, is_typed_dict, plain_fields_of, types_of
from ..reflection._code import literal_defaults
from ..reflection._models import is_model
from . import _state


class Entry(TypedDict, total=False):
    type: list[Any]
    """A name and its arguments, such as ["list", ["int"]]. An empty list fits any type."""
    default: str
    """A hash of the default or the member's value. Release 0.5 also has that of a literal initial value."""
    text: str
    """That default or value, for messages."""
    may_vary: bool
    """The class has no source, so nothing tells whether the default comes from the host."""
    initial: bool
    """The attribute exists before the first command."""
    required: bool
    retired: bool


Description = dict[str, Entry]


def describe_type(node: Type, within: tuple[type, ...] = ()) -> list[Any]:
    origin, parts = node.constraint or node.origin, (describe_type(one, within) for one in node.parts)
    if origin is typing.ClassVar and node.parts:
        return describe_type(node.parts[0])
    if node.form is Form.LITERAL:
        return ["|", *([name] for name in sorted({type(one).__name__ for one in node.values()}))]
    if node.form is Form.UNION:
        return ["|", *parts]
    if origin is ...:
        return ["..."]
    if node.form is Form.ANY or not isinstance(origin, type) or origin.__module__ == "collections.abc":
        return []
    if is_typed_dict(origin) and origin not in within:
        keys = sorted(types_of(origin).items())
        return ["TypedDict", *([name, describe_type(one, (*within, origin))] for name, one in keys)]
    if not node.parts and issubclass(origin, dict):
        return [origin.__name__ if origin.__module__ == "collections" else "dict"]
    return [origin.__name__, *parts]


def describe_value(value: object, classes: Classes) -> Entry:
    """Leaves out fields that have their defaults, so that a record in the value may gain one."""
    try:
        forms = _state.Forms(
            _state.Schema(classes, new=_state.ALL_FIELDS, is_for_digest=True, defaults_of=plain_fields_of)
        )
        return {"default": f"{_state.capture({'value': [value]}, forms).digest():016x}"}
    except TypeError:
        return {}


def describe_start(attributes: dict[str, Any], classes: Classes) -> str:
    """Returns what a replay compares of the initial state. The order of a dict does not count.

    Release 0.6 has recorded a hash under each name, for which that order counts. Such a hash still appears
    where it cannot differ between processes, so that those records are compared too.
    """
    texts = {name: _CanonicalText(one, classes) for name, one in sorted(attributes.items())}
    former = {name: text.hash for name, text in texts.items() if not text.has_order}
    return json.dumps({**former, "$values": {name: text.summary for name, text in texts.items()}})


class _CanonicalText:
    """The snapshot of a value, without the fields that have their defaults, and without arbitrary orders."""

    def __init__(self, value: object, classes: Classes) -> None:
        self.has_order = False
        """It had a dict of several entries."""
        self.hash = self.summary = ""
        """The summary is the value itself, if that is short."""
        try:
            text = _state.write(
                {"value": value}, _state.Schema(classes, _state.ALL_FIELDS, is_for_digest=True)
            )
            plain = self._sort(json.loads(text))
            self.hash, shown = (
                hashlib.sha256(json.dumps(plain).encode()).hexdigest()[:16],
                json.dumps(plain["value"]),
            )
        except (TypeError, RecursionError):
            self.has_order, shown = True, None
        if shown is None or (self.has_order and '{"$same":' in shown):  # Its numbers follow the order.
            self.summary = f"a value with the digest {describe_value(value, classes).get('default')}"
        else:
            self.summary = shown if len(shown) <= 60 else f"a value with the hash {self.hash}"

    def _sort(self, plain: Any) -> Any:
        if not isinstance(plain, dict):
            return [self._sort(one) for one in plain] if isinstance(plain, list) else plain
        if "$record" in plain:
            name, fields = plain["$record"]
            return {"$record": [name, [(key, self._sort(fields[key])) for key in sorted(fields)]]}
        self.has_order |= len(plain) > 1
        plain = {key: self._sort(plain[key]) for key in sorted(plain)}
        for tag in plain.keys() & {"$set", "$frozenset", "$dict", "$Counter", "$defaultdict"}:
            parts = plain[tag][1] if tag == "$defaultdict" else plain[tag]
            parts.sort(key=json.dumps)
            self.has_order |= len(parts) > 1 and not tag.endswith("set")
        return plain


def describe_constant(value: object, classes: Classes) -> Entry:
    entry = describe_value(value, classes)
    if entry:
        entry["text"] = _CanonicalText(value, classes).summary
    return entry


def describe_classes(classes: Classes, named: Collection[str]) -> Description:
    """Records a default only if the source spells it out, so that equal code always fits. Without the source
    it records, for a warning, those of the classes in `named`, which the service may build by itself."""
    entries: Description = {}
    for name, kind in classes.items():
        if issubclass(kind, enum.Enum):
            entries[name] = {"type": ["enum"]}
            for label, member in kind.__members__.items():
                entries[f"{name}.{label}"] = describe_constant(member.value, classes)
            continue
        family = "named tuple" if issubclass(kind, tuple) else "model" if is_model(kind) else "dataclass"
        entries[name] = {"type": [family]}
        types, defaults = types_of(kind), fixed_defaults(fields_of(kind))
        is_literal = literal_defaults(kind, classes)
        for field in fields_of(kind):
            entry = Entry() if field in defaults else Entry(required=True)
            if field in defaults and is_literal.get(field, name in named):
                entry = describe_constant(defaults[field], classes)
                if field not in is_literal:
                    entry["may_vary"] = True
            entry["type"] = describe_type(types.get(field, ANY))
            entries[f"{name}.{field}"] = entry
    return entries


def check(recorded: Description, own: Description, mentioned: Collection[str]) -> None:
    """Raises ValueError if this release cannot run beside the recorded one. `mentioned` has the attributes
    that its code uses without declaring them."""
    for path, old in recorded.items():
        new = own.get(path)
        if "." in path and recorded[path.partition(".")[0]].get("retired"):
            continue
        if old.get("retired"):
            if new is not None and not new.get("retired"):
                raise ValueError(f"`{path}` was retired, and its data is gone; keep it retired, or delete it")
        elif new is None:
            if old.get("initial") or path not in mentioned:
                raise ValueError(f"this release has removed or renamed `{path}` in the state. {_keep(path)}")
        elif not _fits(before := old.get("type", []), after := new.get("type", [])):
            change = f"the type of `{path}` from {_text(before)} to {_text(after)}"
            raise ValueError(f"this release changes {change}. {_keep(path)}")
        elif "default" in old and new.get("default", old["default"]) != old["default"]:
            change = f"`{path}` from {_shown(old)} to {_shown(new)}"
            if old.get("may_vary") or new.get("may_vary"):
                logger.warning(
                    "this process changes the default of %s. The replicas diverge if a command builds that "
                    "class without the field",
                    change,
                )
                continue
            if "type" not in old:
                raise ValueError(f"this release changes the value of {change}; append new members instead")
            raise ValueError(
                f"this release changes the initial value or default of {change}, so a replay would give "
                "another state. Keep it, and let on_upgrade() or the commands of a new version set the value"
            )
    for path in additions(recorded, own):
        if own[path].get("required") and not own[path].get("retired"):
            raise ValueError(f"`{path}` is new, so it needs a default that is the same on every replica")


def additions(recorded: Description, own: Description) -> list[str]:
    """Returns what is new, except for the fields of new classes."""
    new = (path for path in own if path not in recorded)
    return [path for path in new if "." not in path or path.partition(".")[0] in recorded]


def stand_ins(recorded: Description, own: Classes) -> Classes:
    """Returns a substitute for each retired class that this release has deleted, because retired data must
    be read before it can be dropped."""
    made: Classes = {}
    for name in recorded.keys() - own.keys():
        family = recorded[name].get("type") if "." not in name and "initial" not in recorded[name] else None
        if family == ["enum"]:
            made[name] = _AnyMember
        elif family == ["named tuple"]:
            fields = [path.partition(".")[2] for path in recorded if path.startswith(f"{name}.")]
            made[name] = collections.namedtuple(name, fields, defaults=[None] * len(fields))
        elif family:
            made[name] = dataclasses.make_dataclass(name, [], eq=False)
    return made


class _AnyMember(enum.Enum):
    ANY = 0

    @classmethod
    def _missing_(cls, value: object) -> _AnyMember:
        return cls.ANY


def _shown(entry: Entry) -> str:
    return entry.get("text", f"a value with the digest {entry['default']}")


def _keep(path: str) -> str:
    return (
        f"Keep `{path}` as it was for one more version, and list it in service_retired. Give its successor "
        "another name, and move the data in on_upgrade()"
    )


def _fits(old: list[Any], new: list[Any]) -> bool:
    """Whether each value of the old type is one of the new type."""
    if not old or not new:
        return True
    if old[0] == "|":
        return all(_fits(member, new) for member in old[1:])
    if new[0] == "|":
        return any(_fits(old, member) for member in new[1:])
    if old[0] == new[0] == "TypedDict":
        return all(any(_fits(key, other) for other in new[1:]) for key in old[1:])
    if "TypedDict" in (old[0], new[0]):
        return "dict" in (old[0], new[0])
    is_bare = 1 in (len(old), len(new))
    return old[0] == new[0] and (is_bare or (len(old) == len(new) and all(map(_fits, old[1:], new[1:]))))


def _text(description: list[Any]) -> str:
    name, *arguments = description or ["Any"]
    if name == "|":
        return " | ".join(map(_text, arguments))
    return f"{name}[{', '.join(map(_text, arguments))}]" if arguments else str(name)
