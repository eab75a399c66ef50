"""One fixed grammar for the values that travel as JSON strings.

The parsers of Python differ between its versions, so they must not decide what a command means. These
patterns take ASCII only, because each version also knows other Unicode digits.

- A date is `2027-01-04`, `20270104` or `2027-W01-1`.
- A datetime is a date, perhaps with a separator and `09`, `09:00`, `09:00:00` or `09:00:00.123`, and
  perhaps then `Z` or an offset such as `+05:30`. Colons are optional, and the door takes a space before the
  offset. Digits beyond microseconds are dropped.
- Bytes are Base64 with its padding, in either alphabet. Pydantic writes that with
  `ser_json_bytes="base64"`.
- A UUID has 32 hexadecimal digits, perhaps with hyphens, braces or `urn:uuid:`.
- A Decimal is `-1.50` or `1.5e3`, with at most 8 digits in the exponent.
"""

from __future__ import annotations

import base64
import datetime
import decimal
import re
import uuid
from collections.abc import Callable
from typing import Any

_CLOCK = re.compile(r"(\d\d)(?:(:?)([0-5]\d)(?:\2([0-5]\d)(?:[.,](\d+))?)?)?", re.ASCII)
_DATETIME = re.compile(
    r"""(?P<year>\d{4}) (?P<dash>-?)
    (?: (?P<month>\d\d) (?P=dash) (?P<day>\d\d) | W (?P<week>\d\d) (?: (?P=dash) (?P<weekday>\d) )? )
    (?: (?P<separator>\D) (?P<clock>[\d:.,]+)
        (?: (?P<utc>[Zz]) | (?P<sign>[+-]) (?P<offset>[\d:.,]+) )? )?""",
    re.ASCII | re.VERBOSE,
)
_USUAL = re.compile(r"\d{4}-\d\d-\d\dT([01]\d|2[0-3]):\d\d:\d\d(\.\d{6})?([+-]\d\d:[0-5]\d)?", re.ASCII)
"""Python writes this, so all its versions read it alike, and faster."""
_BASE64 = re.compile(r"[A-Za-z0-9+/_-]*={0,2}")
_UUID = re.compile(r"(?:urn:)?(?:uuid:)?\{?([0-9A-Fa-f-]+)\}?")
_DECIMAL = re.compile(r"\s*[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[Ee][+-]?\d{1,8})?\s*", re.ASCII)
_NOT_FINITE = re.compile(r"\s*[+-]?(?:inf|infinity|s?nan\d*)\s*", re.ASCII | re.IGNORECASE)
_INTEGER = re.compile(r"\s*[+-]?\d{1,600}\s*", re.ASCII)


def read_date(text: str) -> datetime.date:
    if not (parts := _DATETIME.fullmatch(text)) or parts["separator"]:
        raise _mismatch(text, "a date such as 2030-01-31")
    return _date(parts)


def read_datetime(text: str) -> datetime.datetime:
    """Takes ISO 8601, and cuts a fraction off at microseconds. See `_messages._write_datetime` for `fold`."""
    if _USUAL.fullmatch(text):
        return datetime.datetime.fromisoformat(text)
    parts = _DATETIME.fullmatch(text)
    clock, offset = (parts and _since_midnight(parts[name] or "00") for name in ("clock", "offset"))
    if parts is None or clock is None or offset is None:
        raise _mismatch(text, "a time such as 2030-01-31T09:00:00Z")
    value = datetime.datetime.combine(_date(parts), datetime.time()) + clock
    if parts["utc"] or parts["sign"]:
        return value.replace(tzinfo=datetime.timezone(-offset if parts["sign"] == "-" else offset))
    return value.replace(fold=1) if parts["separator"] == "t" else value


def read_bytes(text: str) -> bytes:
    """Also takes the alphabet for URLs, which Pydantic writes."""
    if len(text) % 4 or not _BASE64.fullmatch(text):
        raise _mismatch(text, "base64 with its padding")
    return base64.b64decode(text.replace("-", "+").replace("_", "/"))


def read_uuid(text: str) -> uuid.UUID:
    parts = _UUID.fullmatch(text)
    if not parts or len(digits := parts[1].replace("-", "")) != 32:
        raise _mismatch(text, "a UUID")
    return uuid.UUID(int=int(digits, 16))


def read_decimal(text: str) -> decimal.Decimal:
    if _DECIMAL.fullmatch(digits := text.replace("_", "")):
        return decimal.Decimal(digits)
    if _NOT_FINITE.fullmatch(text):  # Comparing it would raise in every replica.
        raise ValueError("a Decimal must be finite")
    raise _mismatch(text, "a decimal number")


def read_integer(text: str) -> int:
    """Reads the key of a dictionary."""
    if not _INTEGER.fullmatch(text):
        raise _mismatch(text, "an integer")
    return int(text)


READERS: dict[type, Callable[[str], Any]] = {
    bytes: read_bytes,
    int: read_integer,
    uuid.UUID: read_uuid,
    decimal.Decimal: read_decimal,
    datetime.datetime: read_datetime,
    datetime.date: read_date,
}

_LOOSE_OFFSET = re.compile(r" (?=[+-]\d|[Zz]\b)(?<=\d )", re.ASCII)
"""A space before the offset. Only the door takes it, because replicas of release 0.6 refuse it."""
DOOR_READERS: dict[type, Callable[[str], Any]] = {
    **READERS,
    datetime.datetime: lambda text: read_datetime(_LOOSE_OFFSET.sub("", text) if " " in text else text),
}


def _date(parts: re.Match[str]) -> datetime.date:
    if parts["week"]:
        return datetime.date.fromisocalendar(
            int(parts["year"]), int(parts["week"]), int(parts["weekday"] or 1)
        )
    return datetime.date(int(parts["year"]), int(parts["month"]), int(parts["day"]))


def _since_midnight(text: str) -> datetime.timedelta | None:
    if not (parts := _CLOCK.fullmatch(text)):
        return None
    hours, _, minutes, seconds, fraction = parts.groups("0")
    time = datetime.timedelta(
        0, 3600 * int(hours) + 60 * int(minutes) + int(seconds), int(f"{fraction:0<6.6}")
    )
    return time if time <= datetime.timedelta(1) else None


def _mismatch(text: str, expected: str) -> ValueError:
    return ValueError(f"{text[:40]!r} is not {expected}")
