"""Lets Pydantic validate the JSON of a caller outside the process, whole and once.

Pydantic gets the JSON as it was posted, except where it would misread the library's own spelling: base64
for bytes, the compact forms of a time, and the name of a field that has an alias.
"""

from __future__ import annotations

import contextlib
import datetime
import decimal
import functools
import json
import math
import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from ..reflection import _models
from ..reflection._annotations import ANY, Form, Type, parse_type
from ..reflection._classes import (
    declarations,
    derived_fields,
    fields_of,
    has_fields,
    intercepts_fields,
    required_fields,
)
from . import _grammar

_COMMON_TIME = re.compile(r"\d{4}-\d\d-\d\d([T ]([01]\d|2[0-3]):\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:?\d\d)?)?")
"""Pydantic and `_grammar` agree on these."""
_FORM_ERROR = re.compile(
    r".*_(type|parsing)|missing.*|extra_forbidden|union_tag_.*|enum|literal_error|is_instance_of|json_invalid"
)
"""These errors of Pydantic are about the form of the input, and not about a rule of the program."""
_UNFIT = 1 << 20
"""A wrong tag, container or set of fields outweighs all the misfits that Pydantic may coerce."""


class Reader:
    """Reads one annotated type. `validator` is its SchemaValidator."""

    def __init__(self, hint: Any, validator: Any) -> None:
        self._validator, self._respell = validator, _speller(parse_type(hint), _Context())

    def read(self, plain: object, convert: Callable[[object], Any]) -> Any:
        """`convert` makes Python objects of the JSON first, and then validates each class. It reads the forms
        that only the library knows, such as an object without its tag."""
        post = _Post()
        respelled = self._respell(plain, post)
        if post.needs_constructor:
            return convert(plain)
        options = {"by_name": True} if post.has_names else {}
        try:
            if post.has_objects:
                return self._validator.validate_python(respelled, **options)
            return self._validator.validate_json(json.dumps(respelled), **options)
        except _models.HOST_ERRORS:
            raise
        except Exception as error:
            if _is_about_form(error):
                with contextlib.suppress(ValueError, TypeError, ArithmeticError, AssertionError):
                    return convert(plain)
            raise ValueError(_models.explain(error)) from None


def _is_about_form(error: Any) -> bool:
    if _models.is_validation_error(error):
        return all(_FORM_ERROR.fullmatch(one["type"]) for one in error.errors())
    return isinstance(error, (TypeError, AttributeError, KeyError))  # A validator expects converted input.


class _Post:
    """What respelling has found in one value."""

    has_objects = False
    """It is no plain JSON any more."""
    has_names = False
    """A field has come under its name, and has no alias that could take the name's place."""
    needs_constructor = False
    """Pydantic would ignore a field with init=False, or the __init__ or __setattr__ of a plain dataclass."""
    misfits = 0
    """How many parts have another form than their annotations. That tells the members of a union apart."""

    def __init__(self, unions: dict[tuple[int, int], Any] | None = None) -> None:
        self.unions = {} if unions is None else unions
        """The choice for each union and value. Otherwise each level of unions would double the time."""


class _Context(NamedTuple):
    owner: type | None = None
    """The nearest of Pydantic's classes, whose configuration also holds for plain records."""
    is_parsed: bool = False
    """A validator of the program gets the value first, and may take any form."""

    @property
    def config(self) -> Mapping[str, Any]:
        return _models.config(self.owner)


_Speller = Callable[[Any, _Post], Any]


def _speller(node: Type, context: _Context) -> _Speller:
    """A speller leaves a value of an unexpected form to Pydantic."""
    hint = node.hint
    if any(map(_models.is_decoder, node.metadata)):
        return _keep
    if any(map(_models.is_parser, node.metadata)):
        context = context._replace(is_parsed=True)
    if node.form is Form.LITERAL:
        return functools.partial(_literal, [getattr(one, "value", one) for one in node.values()])
    if has_fields(node.origin):
        return functools.partial(_record, node.origin, context)
    if node.form is Form.UNION:
        members = [_speller(one, context) for one in node.members()]
        spell = members[0] if len(members) == 1 else functools.partial(_union, members)
        return lambda value, post: None if value is None else spell(value, post)
    inner = [_speller(one, context) for one in node.parts if one.declared is not ...]
    if inner and node.form is Form.MAPPING:
        return functools.partial(_mapping, inner[-1])
    if inner:
        return functools.partial(_items, inner)
    if hint is bytes and context.config.get("val_json_bytes") != "hex":
        return _bytes
    if hint in (datetime.datetime, datetime.date) and not context.is_parsed:
        return functools.partial(_time, _grammar.DOOR_READERS[hint])
    if hint is decimal.Decimal and not context.is_parsed:
        return _decimal
    if hint is float:
        return _float
    return functools.partial(_scalar, hint) if hint in (bool, int, str) else _keep


def _keep(value: Any, post: _Post) -> Any:
    return value


def _misfit(value: Any, post: _Post) -> Any:
    post.misfits += _UNFIT if isinstance(value, (dict, list)) else 1
    return value


def _scalar(kind: type, value: Any, post: _Post) -> Any:
    return value if type(value) is kind else _misfit(value, post)


def _literal(values: list[Any], value: Any, post: _Post) -> Any:
    post.misfits += 0 if value in values else _UNFIT
    return value


def _float(value: Any, post: _Post) -> Any:
    if type(value) in (int, float):
        return value
    try:
        is_finite = math.isfinite(float(value))
    except (TypeError, ValueError):
        is_finite = True
    if not is_finite:
        raise ValueError("a float must be finite")
    return _misfit(value, post)


def _decimal(value: Any, post: _Post) -> Any:
    # Pydantic takes whichever Unicode digits its version of Python knows.
    if isinstance(value, str) and not value.isascii():
        raise ValueError(f"{value[:40]!r} is not a decimal number in ASCII digits")
    return value


def _bytes(value: Any, post: _Post) -> Any:
    if not isinstance(value, str):
        return _misfit(value, post)
    post.has_objects = True
    return _grammar.read_bytes(value)


def _time(read: Callable[[str], Any], value: Any, post: _Post) -> Any:
    if not isinstance(value, str):
        return _misfit(value, post)
    if _COMMON_TIME.fullmatch(value):
        return value
    try:
        time, post.has_objects = read(value), True
    except ValueError:
        return _misfit(value, post)
    return time


def _items(spellers: list[_Speller], value: Any, post: _Post) -> Any:
    if not isinstance(value, list):
        return _misfit(value, post)
    return [spellers[at % len(spellers)](one, post) for at, one in enumerate(value)]


def _mapping(spell: _Speller, value: Any, post: _Post) -> Any:
    if not isinstance(value, dict):
        return _misfit(value, post)
    return {key: spell(one, post) for key, one in value.items()}


def _union(members: list[_Speller], value: Any, post: _Post) -> Any:
    """Spells the value for the first member that fits best. Pydantic then makes its own choice."""
    if (key := (id(members), id(value))) not in post.unions:
        tries, errors = [], []
        for spell in members:
            try:
                tries.append((spell(value, own := _Post(post.unions)), own))
            except ValueError as error:
                errors.append(str(error)[:300])
        best = min(tries, key=lambda one: one[1].misfits, default=None)
        # Pydantic might choose the member that has refused an unknown key, and drop that key.
        is_refused = best is None or (errors and best[1].misfits >= _UNFIT)
        post.unions[key] = "; ".join(errors) if is_refused else best
    if isinstance(choice := post.unions[key], str):
        raise ValueError(f"it fits no member of the union: {choice}")
    respelled, own = choice
    post.has_objects |= own.has_objects
    post.has_names |= own.has_names
    post.needs_constructor |= own.needs_constructor
    post.misfits += own.misfits
    return respelled


def _record(kind: type, context: _Context, value: Any, post: _Post) -> Any:
    plan = _plan(kind, context)
    if isinstance(value, list) and issubclass(kind, tuple) and plan.spellers:
        return _items(list(plan.spellers.values()), value, post)
    if not isinstance(value, dict):
        return _misfit(value, post)
    # An object that has only names keeps them, because an alias may be the name of another field.
    names = {} if value.keys() <= plan.spellers.keys() else plan.names
    respelled, given = {}, set()
    for key, one in value.items():
        if (name := names.get(key, key)) in given:
            raise ValueError(f"{name} is given twice")
        given.add(name)
        if name not in plan.spellers:
            if not plan.takes_others:
                raise ValueError(f"{key[:40]!r} is unknown")
            respelled[key] = one
            post.misfits += 1
            continue
        if key not in (keys := plan.keys[name]):
            post.has_names |= not keys
            key = keys[0] if keys else name
        try:
            respelled[key] = plan.spellers[name](one, post)
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    post.needs_constructor |= plan.has_constructor or not given.isdisjoint(plan.derived)
    if not given >= plan.required:
        post.misfits += 1 if plan.takes_others else _UNFIT
    return respelled


class _Plan:
    def __init__(self, kind: Any, context: _Context) -> None:
        is_validated = _models.is_validated(kind)
        if is_validated or _models.config(kind):
            context = context._replace(owner=kind)
        config, parsed = context.config, _models.parsed_fields(kind)
        self.required, self.derived = required_fields(kind), derived_fields(kind)
        types = {name: parse_type(*declared) for name, declared in declarations(kind).items()}
        if is_validated:
            fields = _models.model_fields(kind).items()
            aliases = {name: _models.aliases_of(one) for name, one in fields}
            self.required &= {name for name, one in fields if one.is_required()}
        else:
            aliases = {name: _models.inherited_aliases(name, types[name].metadata, config) for name in types}
        self.names = {alias: name for name in aliases for alias in aliases[name] if isinstance(alias, str)}
        """The field for each alias."""
        self.keys: dict[str, list[str]] = {}
        """The keys that Pydantic takes for each field."""
        self.spellers: dict[str, _Speller] = {}
        is_parsed = context.is_parsed or _models.WHOLE in parsed
        for name in fields_of(kind):
            inner = context._replace(is_parsed=is_parsed or not parsed.isdisjoint((name, "*")))
            self.spellers[name] = _speller(types.get(name, ANY), inner)
            own = aliases.get(name, []) if config.get("validate_by_alias", True) else []
            takes_name = not own or config.get("populate_by_name") or config.get("validate_by_name")
            self.keys[name] = [one for one in own if isinstance(one, str)] + ([name] if takes_name else [])
        has_paths = any(not isinstance(alias, str) for each in aliases.values() for alias in each)
        self.takes_others = is_parsed or has_paths or config.get("extra") == "ignore"
        """An unknown key may be a field of a later release, so the class must ask for it to be ignored."""
        self.has_constructor = not is_validated and intercepts_fields(kind)


_plan = functools.cache(_Plan)
"""Spellers call this late, because a record may contain itself."""
