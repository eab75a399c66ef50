"""Carries which fields of a model nobody has set, so that `exclude_unset` works on drawn defaults too.

The paths of those fields stand beside the command in its normal form, as in
`{"patch": {"user": {"id": 7}}, "$unset": [["user", "id"]]}`. There a deploy's translation leaves them alone,
whereas it refuses a key that the shape of a record lacks.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Sequence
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


def find_paths(plain: object, path: Path = ()) -> Iterator[Path]:
    yield from ((*path, name) for name in names_in(plain))
    if isinstance(plain, dict):
        parts: Iterable[tuple[object, object]] = ((str(key), one) for key, one in plain.items())
    else:
        parts = enumerate(plain) if isinstance(plain, (list, tuple)) else ()
    for step, part in parts:
        if isinstance(part, (dict, list, tuple)):
            yield from find_paths(part, (*path, step))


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
