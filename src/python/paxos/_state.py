"""The factories that the library gives to the defaultdicts in a restored state.

A program that pickles its state stores the names of this module and of its members, and other releases load
that pickle. So these names must stay. `_typed/state` has all other code for the state.
"""

from __future__ import annotations

import collections
import copy
from typing import Any, NamedTuple


class _Prototype(NamedTuple):
    """The factory of a restored defaultdict whose original had a function."""

    result: Any

    def __call__(self) -> Any:
        return copy.deepcopy(self.result)


def _tree() -> collections.defaultdict[Any, Any]:
    return collections.defaultdict(_tree)
