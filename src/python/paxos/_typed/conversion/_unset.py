"""Carries which fields of a model nobody has set, so that `exclude_unset` works on drawn defaults too.

The paths of those fields stand beside the command in its normal form, as in
`{"patch": {"user": {"id": 7}}, "$unset": [["user", "id"]]}`. There a deploy's translation leaves them alone,
whereas it refuses a key that the shape of a record lacks.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Sequence
from typing import Any

KEY = "$unset"
Path = Sequence[Any]


class Fields(dict[str, Any]):
    """The JSON of a model that has unset fields."""

    def __init__(self, plain: dict[str, Any], unset: Iterable[str]) -> None:
        super().__init__(plain)
        self.unset = list(unset)


def names_in(plain: object) -> Sequence[str]:
    return plain.unset if isinstance(plain, Fields) else ()


def find_paths(plain: Any, path: Path = ()) -> list[Path]:
    """Looks through an object or an array."""
    paths: list[Path] = [(*path, name) for name in plain.unset] if isinstance(plain, Fields) else []
    is_object = isinstance(plain, dict)
    for step, part in plain.items() if is_object else enumerate(plain):
        if isinstance(part, (dict, list, tuple)):
            paths += find_paths(part, (*path, str(step) if is_object else step))
    return paths


def mark(arguments: Any, paths: Iterable[Path]) -> None:
    """Undoes find_paths() in parsed JSON."""
    for *steps, last, name in paths:
        with contextlib.suppress(LookupError):  # A deploy may have dropped an argument that has its default.
            parent = arguments
            for step in steps:
                parent = parent[step]
            if not isinstance(parent[last], Fields):
                parent[last] = Fields(parent[last], ())
            parent[last].unset.append(name)
