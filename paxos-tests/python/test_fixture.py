"""A service does the same in a Fixture, on a node and through a gateway, or else the Fixture warns."""

import asyncio
import collections
import contextvars
import datetime
import decimal
import functools
import time
import warnings
from dataclasses import dataclass
from decimal import Decimal

import paxos
import pydantic
import pytest
from machines import LONG, Counter, until
from paxos.remote import Remote
from paxos.testing import Fixture

TENANT = contextvars.ContextVar("tenant", default="nobody")
DEFAULTS = "0.28 for nobody"


def bill():
    """Spoils the context for whatever shares it."""
    text = f"{Decimal('0.285').quantize(Decimal('0.01'))} for {TENANT.get()}"
    decimal.getcontext().rounding = decimal.ROUND_UP
    TENANT.set("bob")
    return text


class Till(paxos.Service):
    service_versions, transient = (1, 2), ("restored",)
    bills: list[str] = []

    @paxos.command
    def sell(self) -> str:
        self.timers.set("later", 0)
        return bill()

    @paxos.query
    def quote(self) -> str:
        return bill()

    @paxos.query
    def now(self) -> float:
        return self.timers.now()

    def on_timer(self, key):
        self.bills.append(bill())

    def on_upgrade(self, version):
        self.bills.append(bill())

    def on_restore(self):
        self.restored = bill()


@pytest.fixture
def own_context():
    token = TENANT.set("ada")
    with decimal.localcontext(decimal.Context(rounding=decimal.ROUND_HALF_UP)):
        yield
        assert bill() == "0.29 for ada"
    TENANT.reset(token)


def test_the_context_of_a_test_does_not_reach_its_service(own_context):
    class Plain(Counter):
        def apply(self, command):
            return bill().encode()

    fixture = Fixture(till := Till())
    assert [till.sell(), till.sell(), till.quote(), Fixture(Plain()).call(b"").decode()] == 4 * [DEFAULTS]
    fixture.advance(1)
    fixture.upgrade(2)
    assert till.bills == 3 * [DEFAULTS]


def test_no_thread_changes_what_a_replica_computes(config, port, own_context):
    with paxos.Replica(config, 2, "till", till := Till()), paxos.serve(till, f"127.0.1.1:{port}") as server:
        remote = Remote(server.url).service(Till)
        calls = till.sell, till.sell, till.quote, remote.quote, remote.quote
        assert {call() for call in calls} | {asyncio.run(till.quote.acall())} == {DEFAULTS}
    with paxos.Replica(config, 2, "till", till := Till()) as replica:
        assert replica.read(lambda till: till.restored, LONG) == DEFAULTS


def test_a_query_sees_the_time_pass_without_commands(node):
    till = node.service(Till())
    till.sell()
    until(lambda: till.replica.read(lambda till: till.bills))
    before = till.now()
    time.sleep(0.2)
    assert till.now() - before > 0.1


class Missing(paxos.Rejected):
    pass


class SoldOut(paxos.Rejected):
    code = "sold-out-in-the-fixture"


class Account(pydantic.BaseModel):
    password: str = pydantic.Field(exclude=True)


class Profile(pydantic.BaseModel):
    password: str = pydantic.Field("", exclude=True)


@dataclass
class Price:
    cents: int

    def __post_init__(self):
        self.cents *= 2


class Reports(paxos.Service):
    @paxos.query
    def total(self, totals: list[Decimal]) -> Decimal:
        return sum(totals)

    @paxos.query
    def by_day(self) -> dict[datetime.date, int]:
        return {}

    @paxos.query
    def best(self) -> collections.Counter[str]:
        return collections.Counter()

    @paxos.query
    def echo(self, value=None):
        return value

    @paxos.query
    def count(self, *names: str) -> int:
        return len(names)

    @paxos.query
    def fail(self, name: str) -> None:
        raise {"key": KeyError, "missing": Missing, "sold out": SoldOut, "plain": paxos.Rejected}[name]()

    @paxos.query
    def account(self) -> Account:
        return Account(password="")

    @paxos.query
    def profile(self) -> Profile:
        return Profile()

    @paxos.command
    def sign_up(self) -> Account:
        return Account(password="")

    @paxos.command
    def update(self, price: Price = None) -> Profile:
        return Profile()

    @paxos.command
    def store(self, text: str) -> None:
        pass


def outcome(service, method, *arguments):
    try:
        return getattr(service, method)(*arguments)
    except Exception as error:
        return type(error)


def test_a_fixture_warns_of_just_the_calls_that_differ_through_a_gateway(node, port):
    alike = [("total", [Decimal(1)]), ("echo",), ("echo", [1]), ("echo", 1, 2), ("profile",), ("update",)]
    alike += [("fail", "sold out"), ("fail", "plain"), ("store", "x" * (1 << 20))]
    differing = [
        ("total", []),
        ("total", [1.5]),
        ("by_day",),
        ("best",),
        ("echo", Decimal(1)),
        ("count", "a"),
    ]
    differing += [("fail", "key"), ("fail", "missing"), ("account",), ("sign_up",), ("update", Price(1))]
    with paxos.serve(node.service(Reports()), f"127.0.1.1:{port}") as server:
        tested, remote = Fixture(Reports()).service, Remote(server.url).service(Reports)
        for call in alike + differing:
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                is_alike = outcome(tested, *call) == outcome(remote, *call)
            places = [one.filename for one in caught if f"{call[0]}() differs" in str(one.message)]
            assert (is_alike, places) == ((True, []) if call in alike else (False, [__file__])), call[0]


@pytest.mark.filterwarnings("error")
def test_a_query_within_a_read_may_have_any_types():
    assert Fixture(Reports()).read(lambda reports: reports.by_day()) == {}


def bare(function):
    return lambda *arguments: function(*arguments)


def traced(function):
    return functools.wraps(function)(bare(function))


@pytest.mark.parametrize("mark", [paxos.command, paxos.query])
@pytest.mark.parametrize("decorator", [traced, bare, lambda function: traced(traced(function))])
def test_a_decorator_that_would_hide_a_method_is_refused(mark, decorator):
    def buy(self) -> int:
        return 1

    with pytest.raises(TypeError, match=r"buy\(\) cannot be called; write @paxos.command"):
        type("Shop", (paxos.Service,), {"buy": decorator(mark(buy))})
    wrappers = decorator, property, staticmethod, classmethod, functools.cache, functools.cached_property
    helpers = {f"helper_{at}": wrap(buy) for at, wrap in enumerate(wrappers)}
    shop = type("Shop", (paxos.Service,), {"buy": mark(traced(buy)), **helpers})
    assert Fixture(shop()).service.buy() == 1
