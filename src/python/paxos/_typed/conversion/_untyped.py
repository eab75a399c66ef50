"""Converts events, jobs and the data of rejections to JSON. Each value's class decides how."""

from __future__ import annotations

import collections
import enum
import functools
from collections.abc import Callable
from typing import Any

from paxos._logging import logger

from ..reflection._annotations import parse_type
from ..reflection._classes import fields_of, is_hidden, is_record
from ._messages import DEPTH_MAX, MISMATCH, Converter, converter, to_text

_BITS_MAX = 1990
"""About 600 digits. Python's limit for printing a number may differ between replicas."""
_writer: Callable[[type], Converter] = functools.cache(lambda kind: converter(parse_type(kind), to_json=True))


def plain_or_explanation(value: object) -> Any:
    """An exception would fail the command, perhaps for one NaN."""
    try:
        return _to_plain(value, DEPTH_MAX)
    except MISMATCH as error:
        logger.warning("JSON cannot hold an event, a job or the data of a rejection: %s", error)
        return {"unencodable": str(error)}


def _to_plain(value: object, levels: int) -> Any:
    if levels < 0:
        raise ValueError(f"it is nested more than {DEPTH_MAX} levels deep")
    if isinstance(value, enum.Enum):
        return _to_plain(value.value, levels - 1)
    if isinstance(value, int) and value.bit_length() > _BITS_MAX:
        raise ValueError("a number has too many digits")
    if value is None or isinstance(value, (str, int)):
        return value
    if is_record(type(value)):
        fields = ((name, getattr(value, name)) for name in fields_of(type(value)))
        return {
            name: _to_plain(one, levels - 1) for name, one in fields if not is_hidden(type(value), name, one)
        }
    if isinstance(value, dict):
        return {_to_plain(key, 1): _to_plain(item, levels - 1) for key, item in value.items()}
    if isinstance(value, (list, tuple, collections.deque)):
        return [_to_plain(item, levels - 1) for item in value]
    if isinstance(value, (set, frozenset)):
        return sorted((_to_plain(item, levels - 1) for item in value), key=to_text)
    return _writer(type(value))(value)
