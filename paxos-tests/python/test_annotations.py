"""A service is described alike on every version of Python. interpreters.sh runs this on several."""

import argparse
import collections
import dataclasses
import datetime
import json
import sys
import time
import types
import typing
import uuid
from typing import Annotated, Generic, Literal, Optional, TypeVar, Union

import paxos
import pydantic
import pytest
from paxos._typed.reflection._code import is_constant, uses_of
from paxos.testing import Fixture
from test_models import store_of
from test_services import Point, prepared
from typing_extensions import TypeAliasType

T = TypeVar("T")


def shape_of(service):
    return json.loads(prepared(service)._keeper_.shape)


def test_an_alias_is_the_type_that_it_names():
    pairs = TypeAliasType("Pairs", list[tuple[T, Point]], type_params=(T,))
    hint = pairs[TypeAliasType("Cents", int)]
    assert shape_of(store_of(hint)) == shape_of(store_of(list[tuple[int, Point]]))
    assert Fixture(store_of(hint)).service.add([(1, Point(2, 3.0))]) == [(1, Point(2, 3.0))]


def test_a_default_of_none_makes_an_argument_optional():
    class Implied(paxos.Service):
        @paxos.command
        def pay(self, note: str = None) -> None: ...  # noqa: RUF013

    class Spelled(paxos.Service):
        @paxos.command
        def pay(self, note: Optional[str] = None) -> None: ...  # noqa: UP045

    assert shape_of(Implied()) == shape_of(Spelled())
    assert Fixture(Implied()).service.pay() is None


def test_names_that_come_later_or_never_are_no_obstacle(monkeypatch):
    source = """
import dataclasses, paxos
class Shop(paxos.Service):
    transient = ("printer",)
    printer: Printer = None
    missing: OnlyForTypeCheckers = 0
    @paxos.command
    def order(self, count: int) -> Receipt: return Receipt(count)
@dataclasses.dataclass
class Receipt:
    count: int
@dataclasses.dataclass
class Printer:
    name: str
"""
    monkeypatch.setitem(sys.modules, "later", module := types.ModuleType("later"))
    exec(("" if sys.version_info >= (3, 14) else "from __future__ import annotations") + source, vars(module))
    assert Fixture(module.Shop()).service.order(2) == module.Receipt(2)
    assert shape_of(module.Shop())["attributes"].keys() == {"missing", "Receipt", "Receipt.count"}


@dataclasses.dataclass
class Tree:
    children: list["Tree"]
    by_kind: Optional[dict[str, tuple["Tree", Literal["Tree"]]]] = None  # noqa: UP045
    sizes: Annotated[list["pydantic.PositiveInt"], "in cm"] = dataclasses.field(default_factory=list)


def test_a_quoted_name_within_a_container_is_resolved():
    class Forest(paxos.Service):
        trees: list["Tree"] = []
        unknown: list["OnlyForTypeCheckers"] = []  # noqa: F821

        @paxos.command
        def first(self, trees: list["Tree"]) -> Tree:
            return trees[0]

    forest, tree = Fixture(Forest()).service, Tree([Tree([])], {"a": (Tree([], sizes=[1]), "Tree")})
    assert forest.first([tree]) == tree
    with pytest.raises(paxos.Malformed, match="greater than 0"):
        forest.first([Tree([], sizes=[0])])
    assert shape_of(Forest())["attributes"]["trees"]["type"] == ["list", ["Tree"]]


@dataclasses.dataclass
class Page(Generic[T]):
    items: list[T]


Nested = Union[int, list["Nested"]]  # noqa: UP007


@pytest.mark.parametrize(
    ("hint", "reason"),
    [
        (Page[int], "Page.items: .* type variable T, because .* generic class"),
        (dict[datetime.date, int], "because a key must be"),
        (collections.deque[int], "use a list"),
        (collections.abc.Iterable[int], "use a list"),
        (list["Nested"], "hold Nested, because it is an alias that contains itself"),
        (typing.Final[int], "; use a type from"),
        (argparse.Namespace, "use a dataclass"),
    ],
)
def test_a_refused_type_gets_its_true_reason(hint, reason):
    @dataclasses.dataclass
    class Order:
        value: hint

    with pytest.raises(paxos.Malformed, match=reason):
        Fixture(store_of(Order)).service.add(Order(Page([1])))


def test_bytecode_shows_what_an_upgrade_overwrites():
    """Snapshots leave such attributes out until the upgrade. No version of Python promises its bytecode."""

    def on_upgrade(self, version):
        self.ids, self.version = list(self.jobs), version
        self.count += 1
        self.names = [self.prefix + job.name for job in self.jobs]
        for job in self.jobs:
            job.mass = job.weight
        del self.former

    uses = uses_of([on_upgrade])
    assert uses.assigned == {"ids", "version", "names"}
    assert uses.overwritten == {"ids", "version", "names", "mass"}
    assert uses.assigned_elsewhere == {"mass", "count"}  # The owner of an augmented assignment is unknown.
    assert uses.deleted == {"former"}
    assert uses.mentioned == {*uses.assigned, "count", "jobs", "prefix", "former"}


def test_bytecode_shows_which_factories_are_constant():
    """Commands of plain clients may omit such a field, so earlier logs depend on this."""
    empty = dataclasses.make_dataclass("Empty", [("items", list, dataclasses.field(default_factory=list))])
    for factory in list, empty, lambda: ["a", 1], lambda: collections.defaultdict(int), lambda: Point(0, 0):
        assert is_constant(factory)
    for factory in uuid.uuid4, time.time, lambda: datetime.date.today(), lambda: str(uuid.uuid4()):
        assert not is_constant(factory)
