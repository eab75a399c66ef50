"""Snapshots and digests bring back any state, and only commands change it."""

import asyncio
import collections
import dataclasses
import datetime
import decimal
import enum
import fractions
import functools
import hashlib
import itertools
import json
import pickle
import threading
import types
import typing
import zoneinfo
from collections import defaultdict

import paxos
import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st
from machines import LONG, until
from test_services import Colour, Item, Point, prepared

seeded = settings(derandomize=True, deadline=None, database=None, suppress_health_check=list(HealthCheck))


@dataclasses.dataclass(unsafe_hash=True)
class Town:
    name: str = ""
    roads: object = dataclasses.field(default=None, compare=False)


class Box(paxos.Service):
    value = None


def holding(value):
    box = prepared(Box())
    box.value = value
    return box


def restored(value):
    first, second = holding(value), holding(None)
    second.restore(snapshot := first.snapshot())
    assert (second.digest(), second.snapshot()) == (first.digest(), snapshot)
    return second.value


texts = st.text(st.one_of(st.characters(), st.sampled_from('$"\\\n\0 !\ud83d\ude00')), max_size=4)
plain = st.one_of(
    st.none(), st.booleans(), st.integers(), st.floats(allow_nan=False, allow_infinity=False), texts
)
scalars = st.one_of(
    *(plain, st.integers(-(2**200), 2**200), st.binary(), st.uuids(), st.decimals(allow_nan=False)),
    *(st.datetimes(), st.dates(), st.timedeltas(), st.just(Colour.RED), st.builds(Town, texts)),
)
keys = st.recursive(
    scalars, lambda one: st.tuples(one, one) | st.frozensets(one) | st.builds(Point, one, one), max_leaves=4
)
values = st.recursive(
    keys | st.sets(keys, max_size=4),
    lambda one: st.one_of(
        *(st.lists(one), st.lists(one).map(collections.deque), one.map(lambda shared: (shared, shared))),
        *(st.dictionaries(keys, one), st.dictionaries(texts, one), st.builds(Item, one, parts=one)),
        st.dictionaries(keys, one).map(collections.OrderedDict),
    ),
    max_leaves=8,
)


@seeded
@given(values)
def test_any_state_comes_back(value):
    assert restored(value) == value


@seeded
@given(st.lists(plain, min_size=1))
@example([2.0**-25, 1e-5, 1e-4, 1e15, 1e16, 1.5e300, 5e-324, -0.0, -1.25e-7, 2**64, "\x7f\ud800"])
def test_the_digest_hashes_json_as_python_writes_it(value):
    text = json.dumps({"value": value}, ensure_ascii=False, separators=(",", ":"))
    expected = hashlib.sha256(text.encode(errors="backslashreplace")).digest()
    assert holding(value).digest() == int.from_bytes(expected[:8], "big")


def test_rarer_types_come_back():
    value = [
        *({float("nan"): -0.0}, 1j, range(1, 9, 2), fractions.Fraction(1, 3), datetime.time(1, 2)),
        *(bytearray(b"\xff"), collections.ChainMap({1: 2}, {}), types.SimpleNamespace(a=[1])),
        *(dict.fromkeys(range(1000), 'é"' * 70), collections.deque(range(1000), 2000), tuple(range(600))),
    ]
    if "Europe/Rome" in zoneinfo.available_timezones():
        value.append(datetime.datetime(2000, 10, 29, 2, 30, fold=1, tzinfo=zoneinfo.ZoneInfo("Europe/Rome")))
    assert repr(restored(value)) == repr(value)


def tree():
    return defaultdict(tree)


def test_a_defaultdict_keeps_its_factory():
    nested = lambda: defaultdict(lambda: [0, 0]), functools.partial(defaultdict, int), tree
    for factory in decimal.Decimal, collections.Counter, Town, lambda: 5, *nested:
        table = restored(defaultdict(factory))
        assert table["new"] == factory()
        if factory in nested:
            assert table["new"]["key"] == factory()["key"] and not table["other"]
    numbers = itertools.count()
    for factory in numbers.__next__, lambda: next(numbers):
        with pytest.raises(TypeError, match="value: .* factory"):
            restored(defaultdict(factory))
    assert next(numbers) == 0


def test_a_pickle_of_a_restored_defaultdict_names_what_earlier_releases_have():
    for factory, name in (lambda: 5, b"_Prototype"), (tree, b"_tree"):
        data = pickle.dumps(restored(defaultdict(factory)), protocol=0)
        assert b"cpaxos._state\n%s\n" % name in data and pickle.loads(data)["new"] == factory()


@pytest.mark.parametrize("wrap", [lambda one: [one], lambda one: (one,), lambda one: Town("", {1: one})])
def test_a_state_may_have_any_depth(wrap):
    one, other = (functools.reduce(lambda inner, _: wrap(inner), range(5000), end) for end in (1, 2))
    assert holding(restored(one)).digest() != holding(other).digest()


@pytest.mark.parametrize("kind", [list, tuple])
def test_shared_objects_cost_no_more_than_one(kind):
    value = restored(functools.reduce(lambda inner, _: kind([inner, inner]), range(100), None))
    is_shared = value[0] is value[1]
    assert is_shared


TUPLES = [lambda one: (one,), lambda one: ((1, (one,)),), lambda one: Point(one, 2)]


def innermost(value):
    while isinstance(value, tuple):
        value = next(part for part in value if not isinstance(part, int))
    return value


@pytest.mark.parametrize("wrap", TUPLES)
@pytest.mark.parametrize("make", [list, dict, set, lambda: Town("a")])
def test_an_object_in_a_shared_tuple_stays_one_object(wrap, make):
    first, second = restored([wrap(make())] * 2)
    assert innermost(first) is innermost(second)


def test_a_record_in_a_key_stays_the_one_in_its_value():
    key = (Town("a"), 1)
    ((key, value),) = restored({key: key}).items()
    assert key[0] is value[0]


@pytest.mark.parametrize("wrap", TUPLES)
def test_a_cycle_through_a_tuple_comes_back(wrap):
    outer = wrap([])
    innermost(outer).append(outer)
    inner = innermost(restored(outer))
    assert innermost(inner[0]) is inner


def test_a_cycle_comes_back_and_has_a_digest():
    towns = [Town(str(number)) for number in range(50)]
    for at, town in enumerate(towns):
        town.roads = {towns[at - 1], towns[(at + 1) % 50]}
    first = restored(towns[0])
    assert [first in neighbour.roads for neighbour in first.roads] == [True, True]
    towns[25].roads.add(7)
    assert holding(first).digest() != holding(towns[0]).digest()


def test_a_snapshot_that_cannot_be_read_back_is_not_saved():
    town = Town("loop")
    town.roads = frozenset([town])
    with pytest.raises(ValueError, match="could not be read back.*use a set"):
        holding(town).snapshot()


def test_a_damaged_snapshot_changes_nothing_and_names_no_code():
    box = holding([{(1, "é"): {2.5}}, Item("x"), collections.deque([None])])
    whole = box.snapshot()
    wrong = [
        b'{"$same":7}',
        b'{"$eval":"1"}',
        b'{"$defaultdict":["exit",[]]}',
        b'{"$enum":["Item",1]}',
        b"[1,]",
    ]
    for data in [
        whole + b"}",
        *(whole[:end] for end in range(len(whole))),
        *(b'{"value":%s}' % one for one in wrong),
    ]:
        with pytest.raises(ValueError):
            box.restore(data)
    assert box.snapshot() == whole


def test_a_snapshot_without_a_shape_shows_a_rename():
    class Tidy(Box):
        service_retired = ("content", "Town.title")

    for data, old in [
        (b'{"content":1}', "content"),
        (b'{"value":{"$record":["Town",{"title":"a"}]}}', "Town.title"),
    ]:
        with pytest.raises(ValueError, match=f"holds `{old}`.*service_retired"):
            holding(None).restore(data)
        (tidy := prepared(Tidy())).restore(data)
        assert old.split(".")[-1].encode() not in tidy.snapshot()


def under_shape_of(active, release):
    service = prepared(release())
    service._keeper_.set_recorded(True, prepared(active())._keeper_.shape)
    return service


def test_retired_data_stays_until_a_release_deletes_it():
    kinds = (
        dataclasses.make_dataclass("Coin", ["cents"]),
        collections.namedtuple("Note", "euros"),
        enum.Enum("Side", "HEAD TAIL"),
    )

    class Second(Box):
        service_retired, state_types = ("purse", "Coin", "Note", "Side"), kinds
        purse = None

    running, restarted, third = (under_shape_of(Second, one) for one in (Second, Second, Box))
    running.purse = [kind(2) for kind in kinds]
    for service in restarted, third:
        service.restore(running.snapshot())
    assert (restarted.purse, hasattr(third, "purse")) == (running.purse, False)
    assert third.digest() == running.digest()
    running.value = running.purse
    with pytest.raises(ValueError, match="keep the class"):
        third.restore(running.snapshot())


class Order(typing.TypedDict):
    count: int
    parts: list["Order"]


class Purchase(typing.TypedDict):
    number: int
    parts: list["Purchase"]


def test_the_shape_has_the_keys_of_a_typed_dict_and_the_annotations_of_a_constructor():
    class First(paxos.Service):
        def __init__(self):
            self.orders: list[Order] = []

    class Second(paxos.Service):
        def __init__(self):
            self.orders: list[Purchase] = []

    with pytest.raises(ValueError, match=r"the type of `orders` from .*count.* to .*number"):
        under_shape_of(First, Second)


class Ledger(paxos.Service):
    transient = ("names",)
    totals, accounts, names, odd = defaultdict(int), {}, None, None

    @paxos.command
    def book(self, name: str, currency: str) -> None:
        self.totals[currency] += 1
        self.accounts.setdefault(name, Town(name, defaultdict(lambda: defaultdict(int)))).roads[currency][
            1
        ] += 1

    @paxos.command
    def spoil(self, is_spoilt: bool) -> None:
        self.odd = [Town("", threading.Lock())] if is_spoilt else None

    @paxos.query
    def balance(self, name: str, currency: str) -> int:
        return self.totals[currency] + self.accounts[name].roads[currency][2]

    def on_restore(self):
        self.names = sorted(self.accounts)


def test_a_lookup_in_a_defaultdict_changes_nothing(node):
    def group(ledger):
        groups = defaultdict(list)
        groups["all"] += ledger.accounts
        return groups

    ledger = node.service(Ledger())
    for name in "ada", "bob":
        ledger.book(name, "EUR")
        before = ledger.replica.read(Ledger.snapshot)
        assert ledger.balance(name, "USD") == asyncio.run(ledger.balance.acall(name, "CHF")) == 0
        assert ledger.balance(name, "EUR") > 0
        assert ledger.totals["YEN"] == ledger.accounts[name].roads["YEN"][1] == 0
        with pytest.raises(KeyError):
            ledger.balance("nobody", "USD")
        assert ledger.replica.read(Ledger.snapshot) == before
    assert ledger.replica.read(group) == {"all": ["ada", "bob"]}


def test_only_commands_assign_to_the_state(node):
    ledger = node.service(Ledger())
    for change in lambda one: setattr(one, "odd", 1), lambda one: delattr(one, "odd"):
        for run in ledger.replica.read, ledger.replica.read_local, lambda change: change(ledger):
            with pytest.raises(AttributeError, match="only commands and timers may change `odd`"):
                run(change)
    ledger.names = ["transient"]
    assert vars(ledger)["odd"] is None


def test_a_state_that_cannot_be_saved_is_reported_and_repaired(node):
    ledger = node.service(Ledger())
    ledger.book("ada", "EUR")
    ledger.replica.save(LONG)
    ledger.spoil(True)
    until(
        lambda: "odd: roads: a snapshot cannot hold this lock" in str(ledger.replica.status().snapshot_error)
    )
    ledger.spoil(False)
    ledger.replica.save(LONG)
    ledger.replica.close()
    assert node.service(Ledger()).names == ["ada"]
