"""What the default of a field may hold that neither its annotation nor `==` tells."""

from __future__ import annotations

import collections
import copy
import functools
from typing import Any

from ..reflection import _models
from ..reflection._classes import field_names, fields_of, fixed_defaults, is_record
from ..reflection._code import functions_in, uses_of

_MAPPINGS = (collections.Counter, collections.defaultdict, collections.OrderedDict)
"""These pass for a `dict` in JSON, and an exact form can hold them."""


def find_set_fields(value: object) -> list[set[str]]:
    """Returns what `exclude_unset` would keep of each model within a value."""
    return [names for one in _parts(value) if (names := getattr(one, _models.FIELDS_SET, None)) is not None]


@functools.cache
def mapping_fields(kind: type) -> frozenset[str]:
    """Returns the fields for which a record itself chooses a subclass of dict. Its code may rely on that."""
    makers = fields_of(kind) if is_record(kind) else {}
    fixed, names = fixed_defaults(makers), {one.__name__ for one in _MAPPINGS}
    return frozenset(
        name
        for name, make in makers.items()
        if any(type(part) in _MAPPINGS for part in _parts(fixed.get(name)))
        or names & uses_of(functions_in([make])).names  # Calling a factory that draws may have effects.
    )


class MappingRestorer:
    """Gives the dictionaries in such fields the classes that they had before the caller wrote its JSON."""

    def __init__(self) -> None:
        self.has_restored = False
        self._seen: dict[int, tuple[object, object]] = {}
        """Each built object and its replacement. Holding the object keeps its id unique."""

    def restore(self, given: Any, built: Any, is_chosen: bool = False) -> Any:
        """Returns `built` or its replacement, which shares nothing with the caller's value."""
        if id(built) in self._seen:
            return self._seen[id(built)][1]
        kind: type = type(built)
        result = built
        if is_chosen and kind is dict and type(given) in _MAPPINGS:
            result, self.has_restored = copy.copy(given), True
            result.clear()
        self._seen[id(built)] = built, result
        if isinstance(built, dict) and isinstance(given, dict):
            for key, one in list(built.items()):
                result[key] = self.restore(given.get(key), one, is_chosen)
        elif isinstance(built, (list, tuple)) and isinstance(given, (list, tuple)):
            for at in range(min(len(given), len(built))):
                one = self.restore(given[at], built[at], is_chosen and isinstance(built, list))
                if isinstance(built, list):
                    built[at] = one
        elif type(given) is type(built) and (names := field_names(kind)):
            for name in dict.fromkeys((*names, *getattr(built, "__dict__", ()))):
                one = getattr(built, name, None)
                restored = self.restore(getattr(given, name, None), one, name in mapping_fields(kind))
                if restored is not one:
                    object.__setattr__(built, name, restored)
        return result


def _parts(value: object) -> list[Any]:
    found, seen = [value], set()
    for part in found:
        if id(part) not in seen:
            seen.add(id(part))
            kind: type = type(part)
            if names := field_names(kind):
                found += [getattr(part, name, None) for name in names]
            elif isinstance(part, (dict, list, tuple)):
                found += part.values() if isinstance(part, dict) else part
    return found
