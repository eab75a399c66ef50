"""The analysis that spares an undo must miss no write. These tests compare it with the state itself."""

import collections
import contextlib
import importlib.util
import logging
import sys
from random import Random
from textwrap import indent

import paxos
import pytest
from paxos._typed._adapter import ServiceAdapter
from paxos._typed._commands import LateRejection
from paxos.testing import Fixture

HEAD = """
import collections, contextlib, copy, functools, heapq, operator
from dataclasses import dataclass, field
import paxos

@dataclass
class Box:
    size: int = 0
    parts: list[int] = field(default_factory=list)
    def grow(self): self.size += 1
    def add(self, other): return self.size + other
    @property
    def ticket(self): self.size += 1; return self.size
    @property
    def double(self): return 2 * self.size
    @functools.cached_property
    def weight(self): return self.size

@dataclass
class Wrapper:
    parts: list[int]
    def __post_init__(self): self.parts += [1]

@dataclass
class Label:
    text: int
    def __post_init__(self): self.text = abs(self.text)

class Spy:
    def __init__(self, target): self.target = target
    def get(self): self.target.append(1)
    def peek(self, x): self.target.append(x)

class Loud(paxos.Rejected):
    def __init__(self, target): target.append(1)

def push(target): target.append(1)
def size_of(target): return len(target)
def counted(function):
    def wrapper(self, x):
        self.count += 1
        return function(self, x)
    return wrapper
def passing(function):
    def wrapper(self, x):
        return function(self, x)
    return wrapper
SPIES = {}

class App(paxos.Service):
    transient = ("spy", "hook")
    count = 0
    items: list[int] = [3, 1, 2]
    table: dict[int, int] = {0: 0, 1: 1}
    rows: dict[int, list[int]] = {0: [], 1: [1]}
    seen: set[int] = set()
    box: Box = Box()
    def __init__(self):
        self.tally = collections.defaultdict(int)
        self.spy, self.hook = Spy(self.items), self.items.append
        SPIES[0] = self.spy
    def on_restore(self): self.spy.target, self.hook = self.items, self.items.append
    def on_timer(self, key): pass
    def peek(self, x): return x in self.table
    def bump(self, x):
        self.count += 1
        return x
    def __hidden(self): self.count += 1
    def require(self, x):
        if x > 1:
            raise paxos.Rejected("no")
        return x
    def take(self, x):
        self.require(x)
        self.count += 1
        return x
    def spend(self, x):
        self.count += 1
        return self.require(x)
    @counted
    def audited(self, x):
        return self.require(x)
    @passing
    def guarded(self, x):
        return self.take(x)
    def feed(self, x):
        yield 1
        yield self.require(x)
    @paxos.command
    def inner(self, x: int):
        self.take(x)
    @paxos.command
    def refill(self):
        self.table, self.items[:] = {0: 0, 1: 1}, [3, 1, 2]
"""
READS = """
y = self.table.get(x, 0) | y = len(self.items) + self.box.double | y = sorted(self.items, key=abs)
y = Label(x) | y = size_of(self.items) | self.peek(x) | y = [one for one in self.items if one > x]
y = f"{self.box}" | pass | y = []; y.append(x) | y = {}; y[x] = 1 | x += 0 | y = self.timers.remaining("t")
y = copy.deepcopy(self.rows) | y = self.count; y -= x | y = max(self.table, key=lambda one: -one, default=0)
y = "{}".format(x)
"""
WRITES = """
self.count += 1 | self.items.append(x) | self.table[x + 2] = self.count + len(self.table) | self.seen.add(x)
self.box.grow() | y = self.box.ticket | y = self.box.weight | y = self.tally[len(self.tally)]
push(self.items) | y = self.items; y += [x] | y = self.items; y *= 2 | y = [self.items]; y[0] += [x]
y = [self.items]; y[0].append(x) | y = self.items.append; y(x) | list(map(self.items.append, [x]))
sorted([x], key=self.items.append) | setattr(self, "count", self.count + 1) | vars(self)["count"] += 1
self.__dict__.update(count=self.count + 1) | operator.iadd(self.items, [x]) | heapq.heappush(self.items, x)
list.append(self.items, x) | self.items.reverse() | Wrapper(self.items) | Loud(self.items)
Spy(self.items).get() | self.spy.get() | self.hook(x) | SPIES[0].peek(x) | self.emit("e", x)
self.timers.set(str(self.timers.count()), 9) | self.__hidden() | y = "{0.ticket}".format(self.box)
y = [self.bump(one) for one in [x]] | (lambda: self.items.append(x))() | self.items[:0] = [x]
self.items.__iadd__([x]) | y, self.count = 0, self.count + 1 | y = self.box; y.size += 1
y = self.rows.setdefault(9 + len(self.rows), []) | y = []; y = self.items; y.append(x)
y = self.items or []; y += [x] | next(iter(lambda: self.bump(1), 0))
y = collections.deque(map(self.bump, [x])) | y = [1]; y.sort(key=self.bump) | self.box.parts += [x]
"""
RAISES = """
raise paxos.Rejected("no") | raise Loud(self.items) | raise paxos.Rejected(self.bump(x)) | self.require(x)
self.take(x) | self.spend(x) | self.audited(x) | self.guarded(x) | self.inner(x)
self.count += self.require(x) | self.items.append(self.take(x)) | self.require(self.bump(x))
self.take(0) + self.take(x) | self.table[x] += 1 | y = [self.take(one) for one in (0, x)]
self.items += self.feed(x) | self.items.extend(self.feed(x)) | y = self.table[x] | del self.table[x]
y = self.table.pop(x) | self.rows[x] += [1] | self.rows[x].append(1)
self.items += (self.table[one] for one in (1, x)) | self.count = self.table[x]
del self.items[:1], self.table[x] | self.count = self.rows[x][0] = self.count + 1 | self.table[self.bump(x)]
sorted([0, x], key=self.take) | self.count, self.rows[self.require(x)] = self.count + 1, []
self.take(x) if x < 0 else min([0, x], key=self.take)
"""
BLOCKS = [
    ["if x % 2:"],
    ["if x > 1:", "else:"],
    ["if x == 0:", "elif self.require(x):", "else:"],
    ["for turn in range(2):"],
    ["for x in (0, x):", "else:"],
    ["try:", "except KeyError:"],
    ["try:", "except paxos.Rejected:", "else:"],
    ["try:", "finally:"],
    ["with contextlib.suppress(KeyError):"],
]
READS, WRITES, RAISES = (text.strip().replace("\n", " | ").split(" | ") for text in (READS, WRITES, RAISES))


def draw_block(random, depth, head=""):
    lines = []
    for _ in range(random.randint(1, 3)):
        if depth and random.random() < 0.3:
            heads = random.choice(BLOCKS)
            lines += [f"{one}\n{indent(draw_block(random, depth - 1, one), '    ')}" for one in heads]
        else:
            ends = ["raise" if head.startswith("except") else "return"]
            kind = random.choices([READS, WRITES, RAISES, ends], [4, 2, 4, 1])[0]
            lines.append(random.choice(kind).replace("; ", random.choice(["; ", "\n", "\n"])))
    return "\n".join(lines)


def load(path, text):
    path.write_text(text)
    spec = importlib.util.spec_from_file_location(path.stem, path)
    sys.modules[path.stem] = module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def with_commands(bodies):
    define = "    @paxos.command\n    def c{}(self, x: int):\n{}\n".format
    return HEAD + "".join(define(number, indent(body, 8 * " ")) for number, body in enumerate(bodies))


@pytest.fixture
def judge(tmp_path, monkeypatch):
    """Runs commands with these bodies, and counts how often the analysis has spared an undo."""
    abort_command, seen = ServiceAdapter.abort_command, {}

    def look(service):
        keeper = service._keeper_
        return keeper.fingerprints(keeper.attributes(service)), service.timers.count()

    def abort_and_look(adapter, error):
        if isinstance(error, LateRejection) or adapter.machine._keeper_.writes.find(adapter.machine, error):
            seen["is_undone"] = True
        else:
            seen["after"] = look(adapter.machine), adapter.emitter.take()
        return abort_command(adapter, error)

    def run(name, bodies):
        fixture, counts = (
            Fixture(load(tmp_path / f"{name}.py", with_commands(bodies)).App()),
            collections.Counter(),
        )
        for number, body in enumerate(bodies):
            for x in 3, 2, 1, 0:
                fixture.service.refill()
                seen.clear()
                before, _ = fixture.read(look), fixture.take_events()
                try:
                    getattr(fixture.service, f"c{number}")(x)
                except (paxos.Rejected, paxos.Failed):
                    counts["undone" if "is_undone" in seen else "spared"] += 1
                    after = seen.get("after") or (fixture.read(look), fixture.take_events())
                    assert "is_undone" in seen or after == (before, []), f"x = {x} hides a write in:\n{body}"
        return counts

    monkeypatch.setattr(ServiceAdapter, "abort_command", abort_and_look)
    logging.disable(logging.ERROR)
    yield run
    logging.disable(logging.NOTSET)


def test_the_analysis_misses_no_write_in_random_commands(judge, pytestconfig, end_a_hang):
    counts, seed = collections.Counter(), pytestconfig.getoption("seed")
    for turn in range(pytestconfig.getoption("writers")):
        random = Random(f"{seed}.{turn}")
        counts += judge(f"drawn_{seed}_{turn}", [draw_block(random, 2) for _ in range(16)])
        end_a_hang()
    assert min(counts["undone"], counts["spared"]) > sum(counts.values()) / 10, counts


def test_the_analysis_finds_each_write_and_judges_each_way_to_raise(judge):
    writes = [one.replace("; ", "\n") + '\nraise paxos.Rejected("no")' for one in WRITES]
    assert judge("writes", writes) == {"undone": 4 * len(WRITES)}
    judge("raises", RAISES)


def test_the_usual_ways_to_refuse_need_no_undo(judge):
    bodies = [one.replace("; ", "\n") + '\nraise paxos.Rejected("no")' for one in READS]
    bodies += ["self.take(x)", "self.guarded(x)", "self.inner(x)", "self.items.append(self.take(x))"]
    bodies += [
        "self.table[x] += 1",
        "del self.table[x]",
        "y = self.table.pop(x)",
        "self.count += self.require(x)",
    ]
    bodies += [
        "if x < 2:\n    self.count += 1\n    return\nraise paxos.Rejected('no')",
        "for one in (0, x):\n    self.require(one)\nfor one in (0, x):\n    self.items.append(one)",
        "try:\n    y = self.table.pop(x)\nexcept KeyError:\n    raise paxos.Rejected('no') from None",
    ]
    if sys.version_info >= (3, 10):  # noqa: UP036 - The package supports Python 3.9.
        bodies.append("match x:\n    case 0:\n        self.count += 1\n    case _:\n        self.require(x)")
    for number, body in enumerate(bodies):
        assert list(judge(f"clean_{number}", [body])) == ["spared"], body


def test_a_source_that_a_deploy_has_replaced_counts_as_a_write(tmp_path):
    path, body = tmp_path / "replaced.py", "{}\nraise paxos.Rejected('no')"
    module = load(path, with_commands([body.format("self.count += 1")]))
    path.write_text(with_commands([body.format("pass")]))
    Fixture(app := module.App())
    with pytest.raises(paxos.Rejected):
        app.c0(0)
    assert app.count == 0


def test_a_special_method_that_writes_makes_each_rejection_an_undo(tmp_path):
    text = with_commands(["if x in self.box:\n    raise paxos.Rejected('no')"])
    text = text.replace("    def grow", "    def __contains__(self, x): return not self.grow()\n    def grow")
    Fixture(app := load(tmp_path / "special.py", text).App())
    with contextlib.suppress(paxos.Rejected):
        app.c0(0)
    assert app.box.size == 0
