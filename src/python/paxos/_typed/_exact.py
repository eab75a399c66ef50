"""The exact form of a command, for arguments that their annotations do not describe.

It is the normal form with one more key, as in `{"open": {"poll": {...}}, "$exact": {...}}`. That key holds
the arguments as a snapshot would, and the fields of their classes. Replicas do not decode the normal form
of those arguments, but a deploy judges it. So a field that the reader lacks had its default, and is dropped.
"""

from __future__ import annotations

import io
from typing import Any, TypedDict

from .conversion._messages import Unwritten
from .reflection._classes import Classes, field_names
from .state import _state
from .state._kinds import Body

KEY = "$exact"
MARK = f'"{KEY}":'.encode()
"""A command without these bytes has no exact form."""
VALIDATE = "validate"
"""Stands in place of arguments that no snapshot can hold. Each replica then validates the command."""


class Stored(TypedDict):
    arguments: str
    fields: list[str]
    tuples: list[str]
    """The named tuples among those classes. Unlike other records, they get no number as shared objects."""


def write(arguments: dict[str, Any], classes: Classes) -> Stored:
    """Raises TypeError for a value that no snapshot with these classes can hold."""
    forms = _state.Forms(_state.Schema(classes))
    text = b"".join(iter(_state.capture(arguments, forms).pieces([]).read, b""))
    fields = [f"{kind.__name__}.{name}" for kind in forms.records for name in field_names(kind)]
    tuples = [kind.__name__ for kind in forms.records if issubclass(kind, tuple)]
    return Stored(arguments=text.decode(), fields=sorted(fields), tuples=sorted(tuples))


def read(stored: Stored, classes: Classes, names: dict[str, Any]) -> dict[str, Any]:
    """Returns the stored arguments among `names`. A deploy may have dropped one that has its default."""
    paths = (path.partition(".") for path in stored["fields"])
    dropped = {
        f"{kind}.{name}" for kind, _, name in paths if name not in field_names(classes.get(kind, object))
    }
    schema = _state.Schema(classes, _state.ALL_FIELDS, dropped)
    builders = _Builders(schema, stored["tuples"])
    found = builders.read(io.BytesIO(stored["arguments"].encode()).read)
    arguments = {name: one for name, one in found.items() if name in names}
    if builders.unknown:
        try:
            _state.capture(arguments, _state.Forms(schema))
        except TypeError:
            raise ValueError(f"this release does not know {builders.unknown}") from None
    return arguments


def outline(plain: Any) -> Any:
    """Returns a normal form with a placeholder for each field that its annotation does not describe."""
    if isinstance(plain, dict):
        return {
            key: outline(one)
            for key, one in plain.items()
            if not isinstance(one, Unwritten) or one.is_in_shape
        }
    if isinstance(plain, (list, tuple)):
        return [outline(one) for one in plain]
    return KEY if isinstance(plain, Unwritten) else plain


class _Builders(_state.Builders):
    """Reads past a class or a member of another release, which the default of a dropped field may have."""

    def __init__(self, schema: _state.Schema, tuples: list[str]) -> None:
        super().__init__(schema)
        self.unknown, self._tuples = "", tuples

    def _find_with(self, tag: str, argument: Any) -> _state.Builder:
        kind = self._schema.classes.get(argument) if tag in ("enum", "record") else None
        if tag == "enum":
            return _state.Builder(Body.SINGLE, None, lambda value: self._member(kind, argument, value))
        if tag == "record" and kind is None:
            self.unknown = f"the class {argument}"
            make = None if argument in self._tuples else object
            return _state.Builder(Body.FIELDS, make, lambda *_: object())
        return super()._find_with(tag, argument)

    def _member(self, kind: Any, name: str, value: object) -> object:
        try:
            return kind(value)
        except (TypeError, ValueError):
            self.unknown = f"{name}({value!r})"
            return object()
