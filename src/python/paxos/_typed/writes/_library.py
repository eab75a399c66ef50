"""The types, methods and functions of Python and of this package that are known to change nothing."""

from __future__ import annotations

import base64
import collections
import copy
import dataclasses
import datetime
import decimal
import fractions
import hashlib
import hmac
import itertools
import json
import logging
import math
import re
import types
import typing
import uuid
import zoneinfo

from paxos._timers import Timers

SCALARS: tuple[type, ...] = (
    *(type(None), bool, int, float, complex, str, bytes, range, decimal.Decimal, fractions.Fraction),
    *(datetime.date, datetime.time, datetime.datetime, datetime.timedelta, datetime.timezone),
    *(zoneinfo.ZoneInfo, uuid.UUID),
)
CONTAINERS: tuple[type, ...] = (
    *(tuple, frozenset, list, set, dict, bytearray),
    *(collections.deque, collections.Counter, collections.OrderedDict),
)
TOOLS = logging.Logger, logging.LoggerAdapter, re.Pattern, Timers, BaseException
"""Their objects lead to no state, and neither do those of their subclasses."""
SLOTS = types.MemberDescriptorType, types.GetSetDescriptorType, type(collections.namedtuple("_", "a").a)  # type: ignore[attr-defined]
"""The descriptors that only fetch a field."""


def _methods(*kinds: type) -> set[str]:
    return {name for kind in kinds for name in dir(kind) if not name.startswith("_")}


READERS = _methods(*SCALARS, tuple, frozenset, re.Match) - {"format", "format_map"} | {
    *("get", "keys", "values", "items", "elements", "most_common", "total", "_asdict", "_replace"),
    *("match", "fullmatch", "search", "findall", "digest", "hexdigest", "now", "remaining"),
    *("debug", "info", "warning", "error", "exception", "critical", "log"),
}
"""The names of methods that change nothing, and call none of their arguments."""
WRITERS = _methods(*CONTAINERS, collections.ChainMap, Timers) - READERS | {"emit"}
"""A call with such a name may write, even if a class of the program has a harmless method with that name."""

SORTERS = sorted, min, max
"""These call their argument `key`."""
FUNCTIONS: tuple[object, ...] = (
    *(abs, all, any, ascii, bin, callable, chr, divmod, enumerate, format, hash, hex, id, isinstance),
    *(issubclass, len, next, oct, ord, pow, print, repr, reversed, round, slice, sum, super, type, zip),
    *(re.compile, re.match, re.fullmatch, re.search, re.split, re.findall, copy.copy, copy.deepcopy),
    *(hashlib.md5, hashlib.sha1, hashlib.sha256, hashlib.sha512, hashlib.blake2b, hmac.compare_digest),
    *(base64.b64decode, base64.b64encode, itertools.chain, itertools.islice, typing.cast),
    *(logging.getLogger, logging.debug, logging.info, logging.warning, logging.error, logging.exception),
    *filter(callable, vars(math).values()),
    *SCALARS,
    *CONTAINERS,
)
"""These change nothing, and call none of their arguments."""
UNARY_FUNCTIONS: tuple[object, ...] = iter, json.dumps, json.loads, dataclasses.asdict
"""The same holds for these if they get only one argument."""

_MODULES = {"abc", "builtins", "collections", "dataclasses", "enum", "pydantic", "reprlib", "typing"}


def has_module(name: str) -> bool:
    """Whether the classes of this module do nothing behind the back of a subclass. That of Queues may."""
    return name.partition(".")[0] in _MODULES or name == "paxos" or name.startswith("paxos._")


def is_among(target: object, known: tuple[object, ...]) -> bool:
    return any(target is one for one in known)
