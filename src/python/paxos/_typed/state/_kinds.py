"""The immutable types that a state may hold, and how each is taken apart and put together."""

from __future__ import annotations

import datetime
import enum
import fractions
import zoneinfo
from collections.abc import Callable
from typing import Any, NamedTuple

from ..conversion._messages import TEXTS
from ..reflection._models import has_zone_rules


class Body(enum.IntEnum):
    """How the parts of a value are written. See native/state/graph.rs."""

    SINGLE = 0
    ITEMS = 1
    MEMBERS = 2
    PAIRS = 3
    FIELDS = 4
    ENTRIES = 5
    DIGITS = 6


class Codec(NamedTuple):
    """Converts an immutable value to its parts, and back."""

    body: Body
    split: Callable[[Any], Any]
    join: Callable[[Any], Any]


def _attributes(kind: Callable[..., Any], *names: str) -> Codec:
    return Codec(Body.ITEMS, lambda value: [getattr(value, one) for one in names], lambda parts: kind(*parts))


def _split_zoned(value: datetime.datetime) -> tuple[str, str, int]:
    if not isinstance(value.tzinfo, zoneinfo.ZoneInfo) or value.tzinfo.key is None:
        raise TypeError("a datetime would lose the rules of its time zone; use ZoneInfo or UTC")
    return value.replace(tzinfo=None).isoformat(), value.tzinfo.key, value.fold


def _join_zoned(parts: list[Any]) -> datetime.datetime:
    text, zone, fold = parts
    return datetime.datetime.fromisoformat(text).replace(tzinfo=zoneinfo.ZoneInfo(zone), fold=fold)


def _split_time(value: datetime.time) -> str:
    if has_zone_rules(value):
        raise TypeError("a time would lose the rules of its time zone; keep the zone's name beside it")
    return value.isoformat()


VALUES: dict[type, Codec] = {
    **{kind: Codec(Body.SINGLE, *functions) for kind, functions in TEXTS.items()},
    int: Codec(Body.SINGLE, hex, lambda text: int(text, 16)),
    float: Codec(Body.SINGLE, str, float),
    complex: _attributes(complex, "real", "imag"),
    range: _attributes(range, "start", "stop", "step"),
    fractions.Fraction: _attributes(fractions.Fraction, "numerator", "denominator"),
    datetime.time: Codec(Body.SINGLE, _split_time, datetime.time.fromisoformat),
    datetime.timedelta: _attributes(datetime.timedelta, "days", "seconds", "microseconds"),
}
"""Each has the name of its type as its tag."""

ZONED = Codec(Body.ITEMS, _split_zoned, _join_zoned)
