"""Arguments and replies arrive whole, or are refused."""

import datetime
import re
import uuid
from dataclasses import dataclass, field

import paxos
import pytest
from test_services import prepared


@dataclass
class Lease:
    name: str
    token: int = field(default=0, init=False)
    pattern: re.Pattern = field(init=False)

    def __post_init__(self):
        self.pattern = re.compile(self.name)


@dataclass
class Order:
    id: uuid.UUID = field(default_factory=uuid.uuid4)
    tags: list[str] = field(default_factory=lambda: ["new"])


@dataclass
class Rush(Order):
    hours: int = 1


@dataclass
class Price:
    cents: int

    def __post_init__(self):
        self.cents *= 100


class Desk(paxos.Service):
    count = 0

    @paxos.command
    def renew(self, lease: Lease) -> Lease:
        lease.token += 7
        return lease

    @paxos.command
    def order(self, order: Order) -> list[str]:
        return order.tags

    @paxos.command
    def quote(self, day: datetime.date, offers: tuple[Price, ...] = ()) -> Price:
        return Price(2)

    @paxos.command
    def tally(self, amounts: dict[str, int]) -> tuple[int, list[str], None]:
        self.count += 1
        return self.count, list(amounts), None


def test_fields_that_the_constructor_does_not_take_or_changes_arrive(node):
    desk = node.service(Desk())
    lease = desk.renew(desk.renew(Lease("a+")))
    assert (lease.token, lease.pattern.pattern) == (14, "a+")
    assert desk.quote(datetime.date.min).cents == 200


def test_a_value_that_would_change_on_its_way_is_refused():
    noted, changed = Order(), Lease("a")
    noted.note, changed.pattern = "no field", re.compile("b")
    for command, arguments, reason in [
        (Desk.order, [Rush()], "this Rush would arrive as Order"),
        (Desk.order, [noted], "note: it would be lost"),
        (Desk.renew, [changed], "pattern: it would be lost"),
        (Desk.quote, [datetime.datetime.min], "expected date"),
        (Desk.quote, [datetime.date.min, [Price(1)]], "cents: the constructor of Price would change it"),
    ]:
        with pytest.raises(paxos.Malformed, match=reason):
            command.encode(*arguments)


def test_no_replica_draws_its_own_default():
    def apply(command):
        return prepared(Desk())._dispatch(paxos._typed.conversion._messages.Rules.PLAIN, command)

    assert b"id is missing" in apply(b'{"order":{"order":{}}}')
    assert apply(b'{"order":{"order":{"id":"%032d"}}}' % 1) == b'{"ok":["new"]}'


def test_a_dict_keeps_its_order_and_a_retry_may_have_another(node):
    tally = node.service(Desk()).tally.using(request_id="key")
    assert tally({"b": 1, "a": 2}) == tally({"a": 2, "b": 1}) == (1, ["b", "a"], None)
    with pytest.raises(paxos.IdReused):
        tally({"a": 1, "b": 2})
