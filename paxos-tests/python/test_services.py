"""Typed services: decorated methods, their arguments, and snapshots that follow from the attributes."""

import asyncio
import collections
import dataclasses
import datetime
import decimal
import enum
import typing
import uuid

import paxos
import pytest
from machines import LONG, configure, until
from paxos._typed.conversion._messages import converter
from paxos._typed.reflection._annotations import parse_type


class Locks(paxos.Service):
    owners: dict[str, str] = {}
    token = 0

    @paxos.command
    def acquire(self, name: str, owner: str, seconds: float) -> int:
        if self.owners.setdefault(name, owner) != owner:
            raise paxos.Rejected(f"{self.owners[name]} holds {name}")
        self.timers.set(name, seconds)
        self.token += 1
        return self.token

    @paxos.command
    def release(self, name: str, owner: str) -> None:
        if self.owners.get(name) == owner:
            del self.owners[name]
            self.timers.cancel(name)

    def on_timer(self, name: str) -> None:
        del self.owners[name]


class Colour(enum.Enum):
    RED = "red"


@dataclasses.dataclass
class Item:
    name: str
    colour: Colour = Colour.RED
    parts: "list[Item]" = dataclasses.field(default_factory=list)


class Point(typing.NamedTuple):
    x: int
    y: float


class Shop(paxos.Service):
    items: "list[Item]" = []

    @paxos.command
    def add(self, item: Item, times: int = 1) -> int:
        self.items += [item] * times
        return len(self.items)

    @paxos.command
    def add_twice(self, item: Item) -> int:
        return self.add(item, times=2)

    @paxos.command
    def echo(self, value: tuple[bytes, set[int], dict[int, Point], typing.Union[uuid.UUID, None]]):  # noqa: UP007
        self.last = value
        return repr(value)

    @paxos.command
    def keep(self, value):
        self.last = value
        return {1, 2} if value == "a set" else value

    @paxos.command
    def fail(self):
        raise KeyError("a bug")

    @paxos.query
    def show(self):
        return self.items

    @paxos.query
    def cheat(self):
        return self.add(Item("local"))


def prepared(service):
    service._prepare()
    return service


def test_the_lock_service_rejects_retries_expires_and_agrees(port):
    config = configure(port, nodes=3)
    nodes = [paxos.Node(config, id, f"node-{id}") for id in (1, 2, 3)]
    first, second, third = (node.service(Locks()) for node in nodes)
    assert first.acquire("door", "ada", 600) == 1
    with pytest.raises(paxos.Rejected, match="^ada holds door$") as raised:
        second.acquire("door", "bob", 600)
    assert raised.value.outcome is paxos.Outcome.REFUSED
    id = uuid.uuid4()
    assert [one.acquire.using(request_id=id)("short", "ada", 0.05) for one in (first, second)] == [2, 2]
    until(lambda: "short" not in third.replica.read(lambda locks: dict(locks.owners)))
    third.replica.close()
    third = nodes[2].service(Locks())
    third.release("door", "ada")
    assert third.acquire(name="door", owner="bob", seconds=600) == 3
    until(lambda: {one.replica.status().agreement for one in (first, third)} == {paxos.Agreement.AGREED})
    for node in nodes:
        node.close()


def test_arguments_and_replies_follow_their_annotations(node):
    shop, item = node.service(Shop()), Item("é\ud800", parts=[Item("wheel")])
    assert (shop.add(item), shop.add_twice(item)) == (1, 3)
    assert shop.show() == [item] * 3 and shop.show() is not shop.items
    value = (b"\xff", {1}, {2: Point(3, 4.0)}, uuid.UUID(int=5))
    assert shop.echo(value) == repr(value)
    assert shop.replica.call(b'{"add": {"item": {"name": "from a shell"}}}') == b'{"ok":4}'
    shop.replica.save(LONG)
    assert Shop().items == []


def test_a_bad_command_fails_only_its_caller(node):
    shop = node.service(Shop())
    for call, outcome in [
        (lambda: shop.add("no item"), paxos.Outcome.NOT_SUBMITTED),
        (lambda: shop.keep(float("nan")), paxos.Outcome.NOT_SUBMITTED),
        (lambda: shop.keep(b"no annotation"), paxos.Outcome.NOT_SUBMITTED),
        (lambda: shop.keep(10**700), paxos.Outcome.REFUSED),
        (lambda: shop.keep("a set"), paxos.Outcome.APPLIED),
    ]:
        with pytest.raises(paxos.Malformed) as raised:
            call()
        assert raised.value.outcome is outcome
    for garbage in [
        *(b"", b"\xff", b"7", b'"show"', b'"_prepare"', b'"add"', b'{"add": 1}', b"[" * 100_000),
        *(b'{"keep": {"value": NaN}}', b'{"keep": {"value": 1e999}}', b'{"keep": {"value": 1, "more": 2}}'),
        *(b'{"add": {"item": {"name": 1}}}', b'{"add": {"item": {"name": "", "colour": "blue"}}}'),
        b'{"add": {"item": {"name": ""}, "times": true}}',
        b"cos\nsystem\n(S'true'\ntR.",
    ]:
        assert shop.replica.call(garbage, LONG).startswith(b'{"malformed":'), garbage
    with pytest.raises(paxos.Reentrant):
        shop.cheat()
    assert shop.show() == [] and shop.keep({"$tuple": "[" * 200}) == {"$tuple": "[" * 200}
    with pytest.raises(paxos.Failed, match="KeyError"):
        shop.fail()
    assert shop.show() == []


def test_an_argument_that_refuses_its_fields_ends_no_replica(node):
    @dataclasses.dataclass
    class Price:
        currency: str

        def __post_init__(self):
            if not {"EUR": True, "DEM": False}[self.currency]:
                raise paxos.Rejected("it is out of use")

    unresolved = dataclasses.make_dataclass("Order", [("item", "Missing")])

    class Till(paxos.Service):
        @paxos.command
        def pay(self, price: Price) -> str:
            return price.currency

        @paxos.command
        def plan(self, order: unresolved): ...

    till = node.service(Till())
    for command in [
        b'{"pay": {"price": {"currency": "DEM"}}}',
        b'{"pay": {"price": {"currency": "?"}}}',
        b'{"plan": {"order": {}}}',
    ]:
        assert till.replica.call(command, LONG).startswith(b'{"malformed":'), command
    assert till.pay(Price("EUR")) == "EUR"


def test_a_bad_decimal_is_refused_in_words(node):
    class Till(paxos.Service):
        @paxos.command
        def pay(self, amount: decimal.Decimal) -> decimal.Decimal:
            return amount

    call = node.service(Till()).replica.call
    assert b"amount: 'lots' is not a decimal number" in call(b'{"pay": {"amount": "lots"}}', LONG)
    assert b"amount: a Decimal must be finite" in call(b'{"pay": {"amount": "NaN"}}', LONG)
    assert call(b'{"pay": {"amount": "1.10"}}', LONG) == b'{"ok":"1.10"}'


def test_a_member_of_a_union_never_arrives_as_another():
    deposit, withdrawal = (dataclasses.make_dataclass(name, [("amount", int)]) for name in ("In", "Out"))

    class Bank(paxos.Service):
        @paxos.command
        def book(self, entry: typing.Union[deposit, withdrawal, str, bytes]): ...  # noqa: UP007

    assert Bank.book.encode(deposit(1)) == b'{"book":{"entry":{"amount":1}}}'
    assert Bank.book.encode("note") == b'{"book":{"entry":"note"}}'
    for entry in (withdrawal(1), b"note"):
        with pytest.raises(paxos.Malformed, match="would arrive as"):
            Bank.book.encode(entry)


def test_commands_and_queries_work_in_asyncio(node):
    async def run(shop):
        counts = await asyncio.gather(*(shop.add.acall(Item("x")) for _ in range(50)))
        return counts, len(await shop.show.using(timeout=LONG).acall())

    assert asyncio.run(run(node.service(Shop()))) == (list(range(1, 51)), 50)


def test_a_snapshot_brings_back_types_order_and_shared_objects():
    first, second, shared = prepared(Shop()), prepared(Shop()), Item("shared")
    first.state = [
        *({"b": 1, "a": 2}, {(1, 2): {3}, "$x": frozenset([4])}, {"$tuple": []}),
        *(Point(1, float("inf")), 2**200),
        *(collections.deque([1], 5), collections.Counter("aab"), collections.OrderedDict(z=b"\0")),
        *(collections.defaultdict(list, a=[shared]), decimal.Decimal("1.10"), datetime.timedelta(1, 2)),
        *(datetime.datetime(2000, 1, 2), datetime.date(2000, 1, 2), shared),
    ]
    second.stale = True
    second.restore(first.snapshot())
    assert repr(vars(second)) == repr(vars(first)) and second.digest() == first.digest()
    assert second.state[8]["a"][0] is second.state[-1]
    with pytest.raises(ValueError, match="does not know"):
        second.restore(b'{"items": {"$record": ["Popen", {}]}}')


def test_a_release_can_add_an_attribute():
    class Later(Shop):
        sold: "set[str]" = set()

    old, new = prepared(Shop()), prepared(Later())
    old.add(Item("x"))
    new.sold.add("stale")
    new.restore(old.snapshot())
    assert (new.items, new.sold, new.digest()) == (old.items, set(), old.digest())


def test_a_snapshot_before_an_upgrade_keeps_what_only_equals_its_initial_value():
    class Rota(paxos.Service):
        service_versions = (1, 2)
        turns, total, current, queues = {"ada": 0, "bob": 0}, 0, [], {}

    first, second = prepared(Rota()), prepared(Rota())
    first.turns["ada"] = first.turns.pop("ada")
    first.total, first.queues["today"] = decimal.Decimal("0.00"), first.current
    second.restore(first.snapshot())
    assert repr(vars(second)) == repr(vars(first)) and second.queues["today"] is second.current


def test_a_deleted_attribute_stays_deleted_after_a_restore():
    class Draft(paxos.Service):
        text = "first"

    first, second = prepared(Draft()), prepared(Draft())
    del first.text
    second.restore(first.snapshot())
    assert "text" not in vars(second)


@dataclasses.dataclass
class Left:
    inner: "Side"
    side: typing.Literal["left"]


@dataclasses.dataclass
class Right:
    inner: "Side"
    side: typing.Literal["right"]
    made = 0

    def __post_init__(self):
        Right.made += 1


Side = typing.Union[Left, Right, None]  # noqa: UP007, for Python 3.9


def test_nested_unions_read_each_record_once():
    plain = None
    for _ in range(12):
        plain = {"inner": plain, "side": "right"}
    Right.made = 0
    assert isinstance(converter(parse_type(Side), to_json=False)(plain), Right)
    assert Right.made == 12


def test_a_named_service_takes_only_its_commands_and_upgrades(node):
    class Old(Shop):
        service_name = "shop"

    class New(Old):
        service_versions = (1, 2)
        fee = 5

        def on_upgrade(self, version):
            self.add(Item("gift"))

    shop = node.service(New())
    assert shop.replica.call(Shop.add.encode(Item("x")), LONG).startswith(b'{"malformed"')
    assert shop.replica.call(Old.add.encode(Item("x")), LONG) == b'{"ok":1}'
    assert b"fee" not in shop.replica.read(New.snapshot)
    shop.replica.upgrade(2, LONG)
    assert shop.add(Item("y")) == 3 and b"fee" in shop.replica.read(New.snapshot)


def test_mistakes_in_a_class_are_refused_before_the_first_command(node):
    with pytest.raises(TypeError, match="acall"):

        @paxos.command
        async def waits(self): ...

    with pytest.raises(TypeError, match="another name"):

        class Clashes(paxos.Service):
            @paxos.command
            def restore(self): ...

    class Odd(paxos.Service):
        @paxos.command
        def run(self, number: complex): ...

    class Logs(paxos.Service):
        def __init__(self):
            self.log = object()

    with pytest.raises(TypeError, match="run\\(\\): number: JSON cannot hold"):
        node.service(Odd())
    with pytest.raises(TypeError, match="log: .* `transient`"):
        node.service(Logs())
    Logs.transient = ("log",)
    used = node.service(Logs())
    used.replica.close()
    with pytest.raises(ValueError, match="make a new one"):
        node.service(used)
