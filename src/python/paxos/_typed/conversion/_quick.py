"""The quick path for the Pydantic models that a caller in the process passes to a command.

The general path builds each model several times, to learn what its validators make of the fields. Most
models can only accept or refuse their fields. One validation then suffices, and the caller's JSON is the
normal form.

The quick path refuses no call. It leaves every value that is invalid or unusual to the general path.
"""

from __future__ import annotations

import datetime
import functools
import math
from collections.abc import Mapping
from typing import Any, NoReturn

from ..reflection import _models
from ..reflection._annotations import Form, Type
from ._messages import MISMATCH, TEXTS, Converter, converter, record_fields, varying_defaults


class QuickWriter:
    """Writes the arguments of one command. The constructor raises TypeError if their types are too rich."""

    def __init__(self, types: Mapping[str, Type]) -> None:
        self._writers = {name: _writer(node, ()) for name, node in types.items()}

    def write(self, arguments: dict[str, Any]) -> dict[str, Any] | None:
        """Returns JSON in which the door would find nothing to refuse or change, or else None."""
        try:
            return {name: self._writers[name](value) for name, value in arguments.items()}
        except MISMATCH:
            return None


def _writer(node: Type, within: tuple[type, ...]) -> Converter:
    """`within` has the models around this type."""
    kind = node.origin
    if node.metadata and not within:  # Only the schema of a model enforces constraints.
        _leave()
    if kind in (bool, str):
        return lambda value: value if type(value) is kind else _leave()
    if kind is int:  # Replicas refuse a number with hundreds of digits.
        return lambda value: value if type(value) is int and value.bit_length() <= 1024 else _leave()
    if kind is float:
        return lambda value: value if type(value) is float and math.isfinite(value) else _leave()
    if node.form is Form.LITERAL and all(type(one) is str for one in node.values()):
        values = frozenset(node.values())
        return lambda value: value if type(value) is str and value in values else _leave()
    if node.form is Form.ENUM or kind in (*TEXTS, datetime.timedelta):
        return functools.partial(_scalar, kind, converter(node, to_json=True), converter(node, to_json=False))
    if node.form is Form.UNION and len(node.members()) == 1:
        write = _writer(node.members()[0], within)
        return lambda value: None if value is None else write(value)
    if kind is list:
        write = _writer(node.contents()[0], within)
        return lambda value: [write(one) for one in value] if type(value) is list else _leave()
    if isinstance(kind, type) and kind not in within and _models.only_checks(kind):
        model = _ModelWriter(kind, (*within, kind))
        return model.write if within else model.write_and_validate
    _leave()


def _scalar(kind: type, write: Converter, read: Converter, value: object) -> Any:
    """Writes a value that JSON has no type for, and makes sure that replicas read the same value."""
    if type(value) is kind and type(plain := write(value)) in (str, int, float) and read(plain) == value:
        return plain
    _leave()


class _ModelWriter:
    def __init__(self, kind: Any, within: tuple[type, ...]) -> None:
        fields = record_fields(kind, True, False)
        if fields.mappings:
            _leave()
        self._kind = kind
        self._writers = {name: _writer(node, within) for name, node in fields.types.items()}
        noted = {*fields.tags, *fields.set_within, *varying_defaults(kind)}
        self._defaults = {name: one for name, one in fields.fixed.items() if name not in noted}
        """The normal form says nothing of these fields if they are unset."""

    def write(self, model: Any) -> dict[str, Any]:
        if type(model) is not self._kind or (values := model.__dict__).keys() != self._writers.keys():
            _leave()
        given, plain = model.__pydantic_fields_set__, {}
        for name, write in self._writers.items():
            if name in given:
                plain[name] = write(values[name])
            elif name not in self._defaults or values[name] != self._defaults[name]:
                _leave()
        return plain

    def write_and_validate(self, model: Any) -> dict[str, Any]:
        """The caller may have assigned a field since Pydantic made the model. This covers those within it."""
        plain, kind = self.write(model), self._kind
        fields = kind.__pydantic_serializer__.to_python(model, exclude_unset=True)
        kind.__pydantic_validator__.validate_python(fields)
        return plain


def _leave() -> NoReturn:
    raise TypeError("this takes the general path")
