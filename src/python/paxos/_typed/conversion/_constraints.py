"""Enforces what `Annotated` demands of an argument, or of a field outside Pydantic's own classes."""

from __future__ import annotations

import contextlib
import importlib
import typing
from collections.abc import Callable, Iterable
from typing import Any

from ..reflection import _models
from ..reflection._annotations import parse_type, qualifier, without_metadata
from ..reflection._classes import NO_DEFAULT
from . import _posts

_ENFORCED = ("pydantic", "annotated_types")
_FOREIGN = ("msgspec", "beartype")


class Constraints:
    """The checks for some named values. Only the door runs them."""

    def __init__(self, declarations: dict[str, tuple[Any, ...]]) -> None:
        self.checks: dict[str, Check] = {}
        self.unenforced: dict[str, str] = {}
        """Why a value has no check, or only a part of it."""
        for name, (hint, default) in declarations.items():
            while qualifier(hint):
                hint = typing.get_args(hint)[0]
            if _models.is_field(default):
                hint = typing.Annotated[hint, default]
            if metadata := parse_type(hint).all_metadata():
                self._add(name, hint, metadata, default)

    def _add(self, name: str, hint: Any, metadata: list[Any], default: object) -> None:
        if foreign := _of_packages(metadata, _FOREIGN):
            self.unenforced[name] = f"only Pydantic's constraints are enforced, and not {foreign[0]!r}"
        if any(_models.is_field(one) and (one.validation_alias or not one.is_required()) for one in metadata):
            self.unenforced[name] = (
                "the alias and the default of Field() count only in Pydantic's own classes"
            )
        if _of_packages(metadata, _ENFORCED) or any(hasattr(one, _models.SCHEMA_HOOK) for one in metadata):
            try:
                self.checks[name] = Check(hint, default)
            except Exception as error:
                self.unenforced[name] = f"Pydantic cannot enforce its constraints ({error})"


class Check:
    """Has Pydantic validate one value. Pydantic checks no default, and a caller may send the defaults too."""

    def __init__(self, hint: Any, default: object) -> None:
        decoded = without_metadata(hint, _models.is_decoder)
        parsed = without_metadata(decoded, _models.is_parser)
        whole = _validator(hint)
        self._default, self._reader = default, _posts.Reader(hint, whole)
        self._validate = (whole if decoded is hint else _validator(decoded)).validate_python
        self._validate_parsed = None if parsed is decoded else _validator(parsed).validate_python

    def __call__(self, value: object) -> Any:
        """Takes a value that has the annotated type already. Raises ValueError unless it passes."""
        try:
            try:
                return self._validate(value)
            except (TypeError, AttributeError):  # A parser expects raw input, and so has nothing to do.
                if self._validate_parsed is None:
                    raise
                return self._validate_parsed(value)
        except _models.HOST_ERRORS:
            raise
        except Exception as error:
            if self._is_default(value):
                return value
            raise ValueError(_models.explain(error)) from None

    def read(self, convert: Callable[[object], Any], plain: object) -> Any:
        """Takes the JSON of a post. `convert` gives it the annotated type without this check."""
        try:
            return self._reader.read(plain, lambda one: self(convert(one)))
        except ValueError:
            with contextlib.suppress(ValueError, TypeError):
                has_default = self._default is not NO_DEFAULT and (self._default is None) == (plain is None)
                if has_default and self._is_default(value := convert(plain)):
                    return value
            raise

    def _is_default(self, value: object) -> bool:
        return type(value) is type(self._default) and value == self._default


def _validator(hint: Any) -> Any:
    return importlib.import_module("pydantic").TypeAdapter(hint).validator


def _of_packages(metadata: Iterable[Any], packages: tuple[str, ...]) -> list[Any]:
    return [one for one in metadata if type(one).__module__.partition(".")[0] in packages]
