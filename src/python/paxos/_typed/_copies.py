"""Copies the result of a query. Commands wait meanwhile, and copy.deepcopy() is slow.

The copy is the one that deepcopy() would make. Only lists, dicts and plain dataclasses take a shorter way.
"""

from __future__ import annotations

import copy
import copyreg
import dataclasses
from typing import Any, TypeVar

T = TypeVar("T")

_ATOMS = frozenset({type(None), bool, int, float, str, bytes})
_HOOKS = frozenset(
    {
        *("__deepcopy__", "__reduce__", "__reduce_ex__", "__getstate__", "__setstate__", "__getnewargs__"),
        *("__getnewargs_ex__", "__new__", "__getattr__", "__getattribute__", "__slots__"),
    }
)
"""A class with one of these has a say in how it is copied."""


def deep_copy(value: T) -> T:
    return value if type(value) in _ATOMS else _Copier().copy(value)


class _Copier:
    def __init__(self) -> None:
        self._memo: dict[int, Any] = {}
        """The copies by the ids of their originals. deepcopy() shares it, so that aliases survive."""
        self._is_plain: dict[type, bool] = {}

    def copy(self, value: Any) -> Any:
        kind, memo = type(value), self._memo
        if id(value) in memo:
            return memo[id(value)]
        made: Any
        if kind is list:
            made = memo[id(value)] = []
            made += [one if type(one) in _ATOMS else self.copy(one) for one in value]
            return made
        if kind is dict and _ATOMS.issuperset(map(type, value)):
            made = memo[id(value)] = value.copy()
            fields, copies = value, made
        elif self._is_plain.get(kind) or self._check_class(kind):
            made = memo[id(value)] = object.__new__(kind)
            fields, copies = value.__dict__, made.__dict__
            copies.update(fields)
        else:
            return copy.deepcopy(value, memo)
        for name, one in fields.items():
            if type(one) not in _ATOMS:
                copies[name] = self.copy(one)
        return made

    def _check_class(self, kind: type) -> bool:
        """Whether the `__dict__` of an instance is all that deepcopy() would look at."""
        if kind not in self._is_plain:
            self._is_plain[kind] = (
                dataclasses.is_dataclass(kind)
                and kind not in copyreg.dispatch_table
                and all(_HOOKS.isdisjoint(vars(base)) for base in kind.__mro__[:-1])
            )
        return self._is_plain[kind]
