"""A table of ordinary arguments, posts and states, which also runs on the previous release.

`python3 ordinary.py >recorded/VERSION.jsonl` records what the installed release does with each row.
Run it on Python 3.11, with ../lib on PYTHONPATH.
test_ordinary.py compares today's results with those records.
"""
# ruff: noqa: UP007, UP045 - Python 3.9 evaluates the annotations.

import collections
import contextlib
import dataclasses
import enum
import json
import logging
import re
import shutil
import socket
import tempfile
import uuid
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from pathlib import PurePosixPath
from typing import Annotated, Any, Literal, NamedTuple, Optional, Union

import paxos
import pydantic
from machines import LONG, configure
from paxos.remote import OutcomeUnknown, Remote
from paxos.testing import Fixture
from ports import draw_ports
from pydantic import AfterValidator, BaseModel, BeforeValidator, Field
from typing_extensions import TypedDict

REFUSED = "refused"
ID = uuid.UUID(int=7)
NINE = datetime(2030, 1, 31, 9)


def describe(value: Any, seen: Optional[list[object]] = None) -> str:
    """Shows types, attributes and shared objects, alike on every version of Python."""
    seen, name = [] if seen is None else seen, type(value).__name__
    is_record = dataclasses.is_dataclass(value) or isinstance(value, BaseModel)
    if is_record or isinstance(value, (list, dict)):
        if numbers := [at for at, one in enumerate(seen) if one is value]:
            return f"#{numbers[0]}"
        seen.append(value)
    if is_record:
        parts = [f"{key}={describe(one, seen)}" for key, one in sorted(vars(value).items())]
    elif isinstance(value, dict):
        parts = [f"{describe(key, seen)}: {describe(one, seen)}" for key, one in value.items()]
    elif isinstance(value, (list, tuple, collections.deque)):
        parts = [describe(one, seen) for one in value]
    elif isinstance(value, (set, frozenset)):
        parts = sorted(map(describe, value))
    elif isinstance(value, datetime):
        parts = [value.isoformat(), *["fold"][: value.fold]]
    else:
        return repr(value)
    return f"{name}({', '.join(parts)})"


class Lane(str, enum.Enum):
    FAST = "fast"


@dataclass
class Line:
    item: str
    count: int = 1


class Point(NamedTuple):
    x: int
    y: float = 0.5


class Options(TypedDict, total=False):
    wait: timedelta


def built(hint: Any, build: Callable[[Any], object], **derived: Any) -> type:
    """A dataclass with the field `value`, whose __post_init__ is `build`."""
    fields = [("value", hint), *((name, one, field(init=False)) for name, one in derived.items())]
    return dataclasses.make_dataclass("Built", fields, namespace={"__post_init__": build})


def sets(name: str, make: Callable[[Any], object]) -> Callable[[Any], None]:
    return lambda self: setattr(self, name, make(self.value))


def model(hint: Any, default: Any = ..., **config: Any) -> Any:
    return pydantic.create_model("Model", __config__=config or None, value=(hint, default))


def adopt(self: Any) -> None:
    self.value.parent = self


@pydantic.dataclasses.dataclass
class Scaled:
    value: Annotated[int, AfterValidator(lambda number: 100 * number)]


@dataclass
class Assigning:
    value: int

    def __setattr__(self, name: str, value: int) -> None:
        object.__setattr__(self, name, 100 * value)


@dataclass
class Handmade:
    value: int

    def __init__(self, value: int) -> None:
        self.value = 100 * value


Name = Annotated[str, pydantic.StringConstraints(to_lower=True)]


@pydantic.dataclasses.dataclass
class Login:
    value: Name


@dataclass
class Account:
    name: Name


def changed(record: Any, value: object) -> Any:
    record.value = value
    return record


class Card(BaseModel):
    kind: Literal["card"] = "card"
    number: str = ""


class Cash(BaseModel):
    kind: Literal["cash"] = "cash"
    till: int = 0


Payment = Annotated[Union[Card, Cash], Field(discriminator="kind")]
Day = Annotated[date, BeforeValidator(lambda text: datetime.strptime(text, "%Y-%m-%d").date())]
Tags = Annotated[list[str], BeforeValidator(lambda text: text.split(","))]
TEA = [{"item": "tea"}]

TYPES: dict[str, tuple[Any, object, object]] = {
    "int": (int, 2**70, 2**70),
    "int for a float": (float, 1, 1),
    "text": (str, "é\udce9", "é\udce9"),
    "bytes": (bytes, b"\xfb\xff", "+/8="),
    "UUID": (uuid.UUID, ID, ID.hex),
    "Decimal": (Decimal, Decimal("1.10"), "1.10"),
    "date": (date, NINE.date(), "20300131"),
    "time in UTC": (datetime, NINE.replace(tzinfo=timezone.utc), "2030-01-31T09:00:00.000Z"),
    "repeated time": (datetime, NINE.replace(fold=1), "2030-01-31t09:00:00"),
    "midnight": (datetime, NINE.replace(hour=0), "20300131"),
    "space before an offset": (datetime, NINE, "2030-01-31 09:00:00 +0100"),
    "enum": (Lane, Lane.FAST, "fast"),
    "set": (frozenset[int], frozenset((1, 2)), [2, 1]),
    "tuple": (tuple[int, bytes], (1, b"a"), [1, "YQ=="]),
    "sequence": (Sequence[int], [1], [1]),
    "mapping": (Mapping[int, Line], {2: Line("b"), 1: Line("a")}, {"2": {"item": "b"}, "1": {"item": "a"}}),
    "named tuple": (Point, Point(1), {"x": 1}),
    "TypedDict": (Options, {"wait": timedelta(1)}, {"wait": 1.5}),
    "option": (Optional[Line], None, None),
    "union": (list[Union[int, date, str]], [1, NINE.date(), "x"], [1, "2030-01-31", "x"]),
    "any": (Any, {"$exact": [1.0]}, {"$exact": [1.0]}),
    "unknown key": (Line, Line("tea"), {"item": "tea", "fee": 1}),
    "no tag": (Payment, Cash(till=9), {"till": 9}),
}
"""Each has an annotation, a caller's value and a post. It runs as an argument, and as a field of models."""

CONSTRUCTORS: dict[str, tuple[type, object, object]] = {
    "Counter": (built(str, sets("votes", collections.Counter), votes=dict[str, int]), "aab", "aab"),
    "defaultdict": (
        built(dict[str, int], sets("value", lambda one: collections.defaultdict(int, one))),
        {"a": 1},
        {"a": 1},
    ),
    "OrderedDict": (built(dict[str, int], sets("value", collections.OrderedDict)), {"a": 1}, {"a": 1}),
    "tuple in a sequence": (built(Sequence[int], sets("value", tuple)), [1], [1]),
    "enum in a str": (built(str, sets("value", Lane)), "fast", "fast"),
    "index": (
        built(
            list[Line],
            sets("by_item", lambda lines: {one.item: one for one in lines}),
            by_item=dict[str, Line],
        ),
        [Line("tea")],
        TEA,
    ),
    "nested attribute": (built(list[Line], lambda self: setattr(self.value[0], "number", 1)), None, TEA),
    "cycle": (built(Line, adopt), None, TEA[0]),
    "attribute": (built(str, sets("size", len)), "abc", "abc"),
    "deque": (built(list[int], sets("last", collections.deque), last=collections.deque), [1], [1]),
    "pattern": (built(str, sets("pattern", re.compile)), "a+", "a+"),
    "path": (built(str, sets("value", PurePosixPath)), None, "a/b"),
    "int in a float": (model(Annotated[float, AfterValidator(lambda number: round(number))]), 2.6, 2.6),
    "tidied": (built(str, sets("value", str.strip)), " a", " a"),
    "scaled by __post_init__": (built(int, sets("value", lambda number: 100 * number)), 3, 3),
    "scaled by a validator": (Scaled, 3, 3),
    "scaled by __setattr__": (Assigning, 3, 3),
    "scaled by __init__": (Handmade, 3, 3),
    "Counter from a validator": (
        model(Annotated[dict[str, int], AfterValidator(lambda one: collections.Counter(one))]),
        {"a": 1},
        {"a": 1},
    ),
    "validator that expects a date": (
        model(Annotated[date, BeforeValidator(lambda day: day.replace(day=1))]),
        NINE.date(),
        "2030-01-31",
    ),
    "name beside an alias": (model(int, Field(0, alias="Value")), None, 7),
}
"""Each has a class, and its field `value` in a caller's object and in a post. None leaves the caller out."""

DECLARATIONS: dict[str, tuple[Any, object, object]] = {
    "met constraint": (pydantic.PositiveInt, 1, 1),
    "broken constraint": (pydantic.PositiveInt, -1, -1),
    "validator that expects text": (Day, NINE.date(), "2030-01-09"),
    "list for a validator that splits": (Tags, ["a"], ["a"]),
    "Base64Bytes": (pydantic.Base64Bytes, b"abcd", "YWJjZA=="),
    "Json": (pydantic.Json[list[int]], [1], [1]),
    "ambiguous without a tag": (Payment, Card(), {}),
    "assigned after validation": (Login, changed(Login("a"), "Admin"), {"value": "Admin"}),
}

STATES: dict[str, object] = {
    "containers": [collections.Counter("aab"), collections.deque([1], 3), {(1, 2): {3}}, bytearray(b"a")],
    "numbers": [Decimal("-0"), -0.0, float("inf"), Fraction(1, 3), 2**200, 1j],
    "shared record": [Line("tea")] * 2,
    "records": {Lane.FAST: Point(1), ID: Cash(till=1)},
}


class Call(NamedTuple):
    hint: Any
    value: object
    is_post: bool


def _calls() -> dict[str, Call]:
    pairs = {**TYPES, **DECLARATIONS}
    for name, (hint, value, post) in TYPES.items():
        for label, kind in ("model", model(hint)), ("strict model", model(hint, strict=True)):
            pairs[f"{name} in a {label}"] = kind, kind.model_construct(value=value), {"value": post}
    for name, (kind, value, post) in CONSTRUCTORS.items():
        pairs[name] = kind, ... if value is None else kind(value=value), {"value": post}
        outer = pydantic.create_model("Outer", inner=(kind, ...))
        pairs[f"{name} in a model"] = outer, ..., {"inner": {"value": post}}
    calls = {
        f"call: {name}": Call(hint, one, False) for name, (hint, one, _) in pairs.items() if one is not ...
    }
    return {**calls, **{f"post: {name}": Call(hint, post, True) for name, (hint, _, post) in pairs.items()}}


CALLS = _calls()


def holder_of(hint: Any) -> Any:
    def put(self: Any, item: Any) -> None:
        self.item = item

    put.__annotations__["item"] = hint
    members = {"item": None, "put": paxos.command(put), "state_types": (Lane, Line, Point, Cash)}
    return type(
        "Holder", (paxos.Service,), {**members, "__module__": "paxos"}
    )()  # It needs no other classes.


def run_call(call: Call, holder: Any, fixture: Any) -> str:
    try:
        if not call.is_post:
            holder.put(call.value)
        elif b'"ok"' not in fixture.call(json.dumps({"put": {"item": call.value}}).encode()):
            return REFUSED
    except paxos.Malformed:
        return REFUSED
    return describe(holder.item)


def saved_state(value: object) -> str:
    holder = holder_of(Any)
    holder.item = value
    Fixture(holder)
    return f"{holder.digest():016x} {holder.snapshot().decode()}"


def _query_after_command(hint: Any, value: object) -> object:
    class Users(paxos.Service):
        last: Any = None

        @paxos.command
        def register(self, name: hint) -> None:
            self.last = name

        @paxos.query
        def exists(self, name: hint) -> bool:
            return bool(name == self.last)

    fixture = Fixture(users := Users())
    users.register(value)
    return users.exists(value), fixture.read(lambda state: state.exists(value))


def _loose_queries() -> object:
    def ask(hint: Any, value: object) -> bool:
        class Echo(paxos.Service):
            @paxos.query
            def is_same(self, given: hint) -> bool:
                return given is value

        return Fixture(Echo()).service.is_same(value)

    hints = str, Name, Account, Card, Annotated[str, Field(description="a name")], Callable, "Unknown"
    return all(ask(hint, value) for hint in hints for value in (7, None, lambda: 7, Account(7)))


def _excluded_field() -> object:
    secret = model(str, Field(exclude=True))

    class Users(paxos.Service):
        @paxos.command
        def join(self) -> None:
            self.emit("joined", secret(value="password"))

    (fixture := Fixture(Users())).service.join()
    return fixture.take_events()[0].value


def _default_of_none(post: bytes) -> object:
    class Till(paxos.Service):
        @paxos.command
        def pay(self, note: str = None) -> bool:  # type: ignore[assignment]
            return note is None

    return json.loads(Fixture(Till()).call(post)).get("ok", REFUSED)


def _request_key() -> object:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        with contextlib.suppress(OutcomeUnknown):
            Remote(f"http://127.0.0.1:{silent.getsockname()[1]}", timeout=0.05).command("count", key="é")
        with silent.accept()[0] as connection:
            return connection.recv(1000).partition(b"Idempotency-Key: ")[2].partition(b"\r")[0]


def _replay(make: Callable[[Any], Any], first: object, second: object) -> object:
    """Whether a second process, whose host gives it another value, can replay the log of the first."""
    with tempfile.TemporaryDirectory() as data, paxos.Node(configure(draw_ports()), 1, data) as node:
        for value in first, second:
            shutil.rmtree(f"{data}/replica", ignore_errors=True)
            try:
                with (service := node.service(make(value))).replica:
                    result = service.count.using(timeout=LONG)()
            except paxos.Ended:
                return REFUSED
    return result


def _stock(sizes: dict[str, int]) -> Any:
    class Stock(paxos.Service):
        stock = sizes

        @paxos.command
        def count(self) -> int:
            self.stock["s"] += 1
            return self.stock["s"]

    return Stock()


def _notes(host: str) -> Any:
    @dataclass
    class Note:
        origin: str = host

    class Notes(paxos.Service):
        notes: list[Note] = []

        @paxos.command
        def count(self) -> int:
            self.notes.append(Note("here"))
            return len(self.notes)

    return Notes()


PROGRAMS: dict[str, Callable[[], object]] = {
    "query with a constraint": lambda: _query_after_command(Name, "Admin"),
    "query with a constraint in a record": lambda: _query_after_command(Account, Account("Admin")),
    "query with loose arguments": _loose_queries,
    "event with an excluded field": _excluded_field,
    "omitted default of None": lambda: _default_of_none(b'"pay"'),
    "posted default of None": lambda: _default_of_none(b'{"pay":{"note":null}}'),
    "request key": _request_key,
    "initial dict in another order": lambda: _replay(_stock, {"s": 0, "m": 0}, {"m": 0, "s": 0}),
    "initial dict with another value": lambda: _replay(_stock, {"s": 0, "m": 0}, {"s": 5, "m": 0}),
    "default from the host": lambda: _replay(_notes, "db1", "db2"),
}


def record() -> None:
    """Prints each row's name and result. A call also has the method and the command that a replica got."""
    logging.disable()
    log: list[str] = []

    def spy(name: str, apply: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
        def run(service: Any, command: Any) -> Any:
            log[:] = name, command.bytes.decode()
            return apply(service, command)

        return run

    for name in {"apply", "_apply_judged_"} & vars(paxos.Service).keys():
        setattr(paxos.Service, name, spy(name, getattr(paxos.Service, name)))
    for name, call in CALLS.items():
        log.clear()
        print(json.dumps([name, run_call(call, holder := holder_of(call.hint), Fixture(holder)), *log]))
    for name, value in STATES.items():
        print(json.dumps([f"state: {name}", saved_state(value)]))
    for name, program in PROGRAMS.items():
        print(json.dumps([name, str(program())]))


if __name__ == "__main__":
    record()
