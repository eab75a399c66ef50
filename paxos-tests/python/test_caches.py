"""A cached property is state, so only commands leave a value in it."""

import dataclasses
from functools import cached_property

import paxos
import pydantic
import pytest
from paxos.testing import Fixture


class Summing:
    @cached_property
    def total(self):
        return sum(self.prices)


@dataclasses.dataclass(frozen=True)
class Plain(Summing):
    prices: list[int]


class Model(pydantic.BaseModel):
    prices: list[int]

    @pydantic.computed_field
    @cached_property
    def total(self) -> int:
        return sum(self.prices)


@dataclasses.dataclass
class Pool:
    @cached_property
    def connection(self):
        return object()


class Shop(paxos.Service):
    transient = ("pool", "session")
    carts = []

    def __init__(self):
        self.pool = Pool()

    @cached_property
    def size(self):
        return len(self.carts)

    @cached_property
    def session(self):
        return object()

    @paxos.command
    def open(self) -> None:
        self.carts += [Plain([1]), Model(prices=[1])]

    @paxos.command
    def add(self, price: int) -> list[int]:
        for cart in self.carts:
            cart.prices.append(price)
        return self.totals()

    @paxos.query
    def totals(self) -> list[int]:
        return [cart.total for cart in self.carts[: self.size]]


def test_a_read_leaves_no_cached_value_in_the_state():
    fixture = Fixture(shop := Shop())
    shop.open()
    assert shop.totals() == [1, 1]
    with pytest.raises(IndexError):
        fixture.read(lambda state: state.totals()[2])
    (peer := Fixture(Shop()).service).open()
    assert (shop.snapshot(), shop.digest()) == (peer.snapshot(), peer.digest())
    assert shop.add(2) == peer.add(2) == [3, 3]


def test_a_stale_value_of_a_command_survives_reads_and_snapshots():
    shop, peer = Fixture(Shop()).service, Fixture(Shop()).service
    shop.open()
    assert shop.add(2) == shop.add(4) == shop.totals() == [3, 3]
    peer.restore(shop.snapshot())
    assert peer.totals() == [3, 3]


def test_a_cache_outside_the_state_stays():
    fixture = Fixture(Shop())
    assert len({fixture.read(lambda shop: (shop.session, shop.pool.connection)) for _ in range(2)}) == 1
