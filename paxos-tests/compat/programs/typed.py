"""typed.py CONF ID KIND: what typed.rs does, with the types of Python. Never adapt it to a change."""

# ruff: noqa: UP007, UP045 - Python 3.9 evaluates the annotations

import enum
import json
import logging
import sys
from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any, Literal, NamedTuple, Optional, Union
from uuid import UUID

import paxos

LONG = 120
CONF, ID, KIND = sys.argv[1:]


class Colour(enum.Enum):
    RED = "red"
    BLUE = 2


class Point(NamedTuple):
    x: int
    y: float


@dataclass(frozen=True)
class Label:
    kind: Literal["label"]
    text: str


@dataclass
class Sample:
    """Has every type that a command or a reply can hold."""

    integers: list[int]
    floats: tuple[float, ...]
    texts: tuple[str, bytes, UUID, Decimal]
    times: tuple[date, datetime, datetime]
    sets: tuple[set[int], frozenset[str]]
    colours: dict[int, Colour]
    unions: dict[str, Union[Point, Label, bool, None]]
    plain: Any
    empty: str = ""


def make_sample(number):
    zone = timezone(timedelta(hours=5, minutes=30))
    return Sample(
        [number, -(2**63), 2**64, -(2**200)],
        (0.1 + 0.2, -0.0, 1.0, 5e-324, 1e300),
        ('"\\\n\0é😀\ud800', b"\0\xff", UUID(int=number), Decimal("1.10")),
        (date(2020, 2, 29), datetime(2020, 1, 2, 3, 4, 5, 6), datetime(2020, 1, 2, tzinfo=zone)),
        ({9, 10}, frozenset("a")),
        {10: Colour.RED, 9: Colour.BLUE},
        {"z": Point(0, 0.5), "a": Label("label", ""), "m": False, "n": None},
        {"b": [1, -2.5, None], "a": {"$tuple": []}},
    )


def make_extras(number):
    """Has what only a state can hold."""
    return [
        (float("inf"), float("-inf"), float("nan"), timedelta(-1, 2, 3)),
        {(1, "a"): 1, Colour.RED: 2, Point(1, 2.0): 3, Label("label", "key"): 4, None: 5, b"k": 6, 0.5: 7},
        OrderedDict(b=1, a=number),
        Counter("abb"),
        defaultdict(list, key=[number]),
        defaultdict(int),
        deque([1, 2, 3], maxlen=2),
    ]


class Store(paxos.Service):
    service_name = None if KIND == "unnamed" else KIND
    service_versions = None if KIND == "unnamed" else (1, 2)
    transient = ("applied",)

    applied = 0
    samples: dict[int, Sample] = {}
    extras = {}
    latest = None
    is_empty = True
    untouched = ["initial"]

    def __init__(self):
        self.stamps, self.fired, self.upgrades = [], [], []

    @paxos.command
    def count(self) -> tuple[int, Optional[Sample]]:
        self.applied += 1
        self.stamps.append((self.service_version, int(self.timers.now())))
        return len(self.stamps), None

    @paxos.command
    def put(self, number: int, sample: Sample, *, echoes: bool = True) -> tuple[int, Optional[Sample]]:
        if number in self.samples:
            raise paxos.Rejected("taken")
        if not self.samples:
            del self.is_empty
        self.samples[number] = self.latest = sample
        self.extras[number] = [make_extras(number), sample.integers]
        return self.count()[0], sample if echoes else None

    @paxos.command
    def timer(self, seconds: int):
        if seconds == 0:
            raise paxos.Rejected("too soon")
        self.timers.set(f"⏰{seconds}", seconds)
        return self.count()

    @paxos.query
    def total(self) -> int:
        return len(self.stamps)

    @paxos.query
    def stamp(self, index: int) -> tuple[int, int]:
        if index >= len(self.stamps):
            raise paxos.Rejected("too few")
        return self.stamps[index]

    def on_timer(self, key):
        self.fired.append(key)

    def on_upgrade(self, version):
        self.upgrades.append(version)


def look(store):
    for number, sample in store.samples.items():
        extras, shared = store.extras[number]
        # Unlike ==, repr() shows types, the order of dictionaries, and the sign of zero.
        assert repr((sample, extras)) == repr((make_sample(number), make_extras(number))), (sample, extras)
        assert shared is sample.integers
    assert store.latest is [None, *store.samples.values()][-1] and store.untouched == ["initial"]
    assert ("is_empty" in vars(store)) == (not store.samples)
    state = {name: list(getattr(store, name)) for name in ("samples", "stamps", "fired", "upgrades")}
    return state | {"pending": store.timers.count(), "digest": store.digest(), "applied": store.applied}


def put(store, number, key):
    try:
        count, echo = store.put.using(timeout=LONG, request_id=key)(number, make_sample(number))
    except paxos.Rejected as rejection:
        return rejection
    except paxos.IdReused:
        return "reused"
    assert repr(echo) == repr(make_sample(number)), echo
    return count


def main():
    logging.basicConfig(level=logging.INFO)
    with paxos.Node(CONF, int(ID), f"data-{ID}") as node:
        store = node.service(Store())
        replica, server = store.replica, paxos.serve(store, "127.0.0.1:0")
        answers = {
            "put": lambda number, key: put(store, int(number), key),
            "timer": lambda seconds: store.timer(int(seconds))[0],
            "count": lambda: store.count()[0],
            "save": lambda: replica.save(LONG) or "saved",
            "upgrade": lambda: replica.upgrade(2, LONG) or "upgraded",
            "url": lambda: server.url,
            "look": lambda: json.dumps(
                replica.read(look, LONG) | {"agrees": replica.status().agreement is paxos.Agreement.AGREED}
            ),
        }
        with server:
            for request, *arguments in map(str.split, sys.stdin):
                print(answers[request](*arguments), flush=True)


main()
