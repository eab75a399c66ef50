"""The source of a service, and ordinary changes to it. A change is a list of replacements."""

from __future__ import annotations

import itertools
import linecache
import sys
import types
from collections.abc import Iterable

Change = list[tuple[str, str]]

FIRST = """
import enum
from dataclasses import dataclass, field
from typing import Annotated
import paxos, pydantic

MOST, START, TRIES = 10, 4, 3

class Lane(enum.Enum):
    SLOW = "slow"
    FAST = "fast"
    # members

# classes

@dataclass
class Owner:
    login: str
    quota: int = 9
    # owner

@dataclass
class Job:
    owner: Owner
    lane: Lane
    weight: int = 0
    tries: int = TRIES
    # job

class Gift(pydantic.BaseModel):
    note: str = pydantic.Field(max_length=MOST)

    @pydantic.field_validator("note")
    def tidy(cls, note):
        return note.strip()

class Queue(paxos.Service):
    service_versions = (1, 1)
    service_retired = ()
    jobs: dict[int, Job] = {}
    total: int = 0
    spare = START
    gifts: list[tuple[str, int]] = []
    # attributes

    @paxos.command
    def put(self, id: int, owner: Owner, lane: Lane, size: int = 1, *, hint: str = "") -> int:
        is_new = self.service_version > 1
        job = self.jobs[id] = Job(owner, lane)
        job.weight = size
        self.total += size
        # put
        return size

    @paxos.command
    def ping(self) -> None: ...

    @paxos.command
    def give(self, gift: Gift, count: Annotated[int, pydantic.Field(le=MOST)]) -> tuple[str, int]:
        self.gifts.append((gift.note, count))
        return self.gifts[-1]

    @paxos.query
    def show(self):
        is_new = self.service_version > 1
        return (self.total), {id: (job.owner.login, job.weight) for id, job in self.jobs.items()}

    def on_upgrade(self, version):
        pass
        # upgrade

    # methods

SERVICE = Queue
"""


def add(place: str, *lines: str) -> tuple[str, str]:
    indent = " " * {"classes": 0, "put": 8, "upgrade": 8}.get(place, 4)
    return f"# {place}\n", f"\n{indent}".join([*lines, f"# {place}\n"])


def retire(name: str) -> tuple[str, str]:
    return "service_retired = (", f"service_retired = ({name!r}, "


PING = "@paxos.command\n    def ping(self) -> None: ..."

SAFE: dict[str, Change] = {
    "new command": [add("methods", "@paxos.command", "def pong(self) -> None: ...")],
    "new argument": [("*, ", "*, fee: int = 2, ")],
    "new default of an argument": [("size: int = 1", "size: int = 5")],
    "new attribute": [add("attributes", "puts = 7"), add("put", "if is_new: self.puts += 1")],
    "new index": [
        add("attributes", "ids = []"),
        add("put", "self.ids.append(id)"),
        add("upgrade", "self.ids = list(self.jobs)"),
    ],
    "new field": [add("job", "rank: int = 3"), add("put", "if is_new: job.rank = id")],
    "new nested field": [add("owner", "teams: list[str] = field(default_factory=lambda: ['all'])")],
    "new class": [
        add("classes", "@dataclass", "class Limit:", "    hours: int = 1"),
        add("job", "limit: Limit = field(default_factory=Limit)"),
    ],
    "wider limit": [("max_length=MOST", "max_length=2 * MOST"), ("le=MOST", "le=2 * MOST")],
    "tighter limit": [("Field(max_length", "Field(min_length=6, max_length"), ("Field(le", "Field(gt=5, le")],
    "other validator": [("note.strip()", "note.upper() + '!'")],
    "new member": [add("members", "BULK = 'bulk'")],
    "renamed service class": [("Queue", "Backlog")],
    "retired command": [retire("ping")],
    "retired argument": [retire("put.hint")],
    "retired attribute": [retire("spare")],
    "replaced attribute": [
        retire("total"),
        add("attributes", "volume: float = 0.0"),
        ("self.total += size", "if is_new: self.volume += size\n        else: self.total += size"),
        ("(self.total)", "(self.volume if is_new else self.total)"),
        add("upgrade", "self.volume = self.total + 0.0"),
    ],
    "replaced field": [
        retire("Job.weight"),
        add("job", "mass: int = 0"),
        ("job.weight = size", "if is_new: job.mass = size\n        else: job.weight = size"),
        ("job.weight)", "job.mass if is_new else job.weight)"),
        add("upgrade", "for job in self.jobs.values(): job.mass = job.weight"),
    ],
}

CLEANUP: dict[str, Change] = {
    "retired command": [(PING, "")],
    "retired argument": [('hint: str = ""', ""), ("*, )", ")")],
    "retired attribute": [("spare = START", "")],
    "replaced attribute": [("total: int = 0", ""), ("else: self.total += size", ""), ("self.total", "0")],
    "replaced field": [("weight: int = 0", ""), ("else: job.weight = size", ""), ("job.weight", "0")],
}
"""What the release after the upgrade may delete."""

HARMFUL: list[tuple[str, Change]] = [
    ("ping", [(PING, "")]),
    ("ping", [("def ping", "def probe"), ("'ping'", "'probe'")]),
    ("hint", CLEANUP["retired argument"]),
    ("size", [("size", "amount")]),
    ("hint", [('hint: str = ""', "hint: int = 0")]),
    ("urgent", [("*, ", "*, urgent: bool, ")]),
    ("spare", [("spare = START", "")]),
    ("jobs", [("jobs", "tasks")]),
    ("total", [("total: int", "total: str")]),
    ("tries", [("tries: int = TRIES", "")]),
    ("tries", [("tries", "attempts")]),
    ("tries", [("tries: int", "tries: float")]),
    ("tries", [("10, 4, 3", "10, 4, 4")]),
    ("due", [("weight: int", "due: int\n    weight: int")]),
    ("quota", [("quota: int = 9", "")]),
    ("login", [("login", "user")]),
    ("login", [("login: str", "login: bytes")]),
    ("Job", [("Job", "Task")]),
    ("(?i)fast", [('FAST = "fast"', "")]),
]
"""Each with what its error must name."""

OTHER_START: Change = [("10, 4, 3", "10, 5, 3")]
"""It harms only a replay of the log."""

_numbers = itertools.count()


def build(versions: tuple[int, int], changes: Iterable[Change] = ()) -> types.ModuleType:
    source = FIRST.replace("(1, 1)", str(versions))
    for old, new in itertools.chain(*changes):
        source = source.replace(old, new)
    module = types.ModuleType(f"release_{next(_numbers)}")
    sys.modules[module.__name__] = module
    module.__file__ = file = f"{module.__name__}.py"  # Only the source tells that a default is a constant.
    linecache.cache[file] = len(source), None, source.splitlines(keepends=True), file
    exec(source, vars(module))
    return module
