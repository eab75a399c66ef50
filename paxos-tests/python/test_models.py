"""Pydantic models, TypedDict, timedelta and other keys, in messages, snapshots and deploys."""

import asyncio
import enum
import json
import uuid
from datetime import datetime, timedelta
from typing import Annotated, Union

import paxos
import pydantic
import pytest
from machines import LONG
from paxos.testing import Fixture
from pydantic import BaseModel, Field
from test_services import prepared
from typing_extensions import NotRequired, TypedDict


class Lane(enum.Enum):
    FAST = "fast"


class Floor(enum.IntEnum):
    FIRST = 1


class Order(BaseModel):
    count: int = Field(gt=0, alias="Count")
    id: uuid.UUID = Field(default_factory=uuid.uuid4)
    tags: list[Annotated[str, Field(max_length=3)]] = []
    parts: "list[Order]" = []


class Options(TypedDict):
    wait: timedelta
    order: "NotRequired[Order]"


def store_of(hint, versions=None):
    class Store(paxos.Service):
        service_versions = versions
        items = []

        @paxos.command
        def add(self, item: hint) -> hint:
            self.items.append(item)
            return item

    return Store()


@pytest.mark.parametrize(
    ("hint", "value", "wrong"),
    [
        (timedelta, timedelta(days=-400, microseconds=1), ["1", True, 1e300]),
        (datetime, datetime(2030, 10, 27, 2, 30, fold=1), ["today"]),
        (list[Union[float, int]], [1, 1.0, 2**53 + 1], [[True]]),  # noqa: UP007
        (dict[uuid.UUID, int], {uuid.uuid4(): 1}, [{"7": 1}]),
        (dict[Lane, dict[Floor, int]], {Lane.FAST: {Floor.FIRST: 1}}, [{"slow": {}}, {"fast": {"2": 1}}]),
        (Options, {"wait": timedelta(0)}, [{}, {"wait": 1, "other": 1}, []]),
        (Options, {"wait": timedelta(1), "order": Order(Count=1)}, [{"wait": 1, "order": {"count": 0}}]),
        (Order, Order(Count=2, tags=["a"], parts=[Order(Count=1)]), [{"count": 0, "id": "0" * 32}]),
    ],
)
def test_a_value_arrives_whole_and_survives_a_snapshot(hint, value, wrong):
    fixture, restored = Fixture(store := store_of(hint)), Fixture(store_of(hint)).service
    assert repr(store.add(value)) == repr(value)
    for item in wrong:
        assert fixture.call(json.dumps({"add": {"item": item}}).encode()).startswith(b'{"malformed"')
    restored.restore(store.snapshot())
    assert (repr(restored.items), restored.digest()) == (repr([value]), store.digest())


def test_a_model_remembers_which_fields_were_set():
    store, restored = Fixture(store_of(Order)).service, prepared(store_of(Order))
    order = Order(Count=1)
    order.tags.append("a")
    store.add(order)
    restored.restore(store.snapshot())
    assert restored.items[0].model_dump(exclude_unset=True) == {"count": 1, "tags": ["a"]}


def test_a_drawn_default_is_unset_on_every_replica_of_a_deploy(config):
    def start(id, *fields):
        token = (uuid.UUID, Field(default_factory=uuid.uuid4))
        patch = pydantic.create_model("Patch", name=str, token=token, **dict.fromkeys(fields, (int, 5)))
        store = store_of(dict[int, list[patch]], (1, 1 + len(fields)))
        paxos.Replica(config, id, f"replica-{id}", store)
        return store, patch

    old, patch = start(2)
    old.add({})
    new, new_patch = start(3, "fee")
    with old.replica, new.replica:
        own = patch(name="ada")
        assert old.add({1: [own]})[1][0].token == own.token
        asyncio.run(new.add.acall({1: [new_patch(name="bob")]}))
        new.replica.call(b'{"add":{"item":{"1":[{"name":"eve"}]}}}', LONG)
        old.add({1: [patch(name="joe", token=own.token)]})
        for store in old, new:
            found = store.replica.read(lambda state: [one[1][0].model_fields_set for one in state.items[1:]])
            assert found == [{"name"}] * 3 + [{"name", "token"}]


def test_a_value_that_would_change_or_lose_data_is_refused():
    class Secretive(BaseModel):
        _secret: int = 0

    class Doubling(BaseModel):
        number: Annotated[int, pydantic.AfterValidator(lambda number: 2 * number)]

    with pytest.raises(TypeError, match="private attributes"):
        Fixture(store_of(Secretive))
    with pytest.raises(paxos.Malformed, match="would change it again"):
        Fixture(store_of(Doubling)).service.add.encode(Doubling(number=1))
    with pytest.raises(paxos.Malformed, match="would round"):
        Fixture(store_of(float)).service.add(2**53 + 1)


@pytest.mark.parametrize("is_model", [True, False])
def test_a_release_may_add_an_optional_field_and_nothing_else(config, is_model):
    def start(id, versions, optional=(), **fields):
        if is_model:
            item = pydantic.create_model("Item", **fields, **dict.fromkeys(optional, (int, 5)))
        else:
            item = TypedDict("Item", {**fields, **dict.fromkeys(optional, NotRequired[int])})
        paxos.Replica(config, id, f"replica-{id}", store := store_of(item, versions))
        return store, lambda **values: store.add.using(timeout=LONG)(item(**values))

    old, add_old = start(2, (1, 1), size=int)
    add_old(size=1)
    add_old(size=2)
    new, add_new = start(3, (1, 2), ["fee"], size=int)
    add_new(size=3, **({"fee": 5} if is_model else {}))
    with pytest.raises(paxos.Malformed, match="upgrade"):
        add_new(size=4, fee=1)
    digest = old.replica.read(lambda state: state.digest())
    assert new.replica.read(lambda state: state.digest()) == digest
    new.replica.close()
    for fields in {"size": str}, {"length": int}, {"size": int, "fee": int}:
        with pytest.raises(paxos.Error, match="size|fee"):
            start(3, (1, 2), **fields)
    with start(3, (1, 1), size=int)[0].replica as rolled_back, old.replica:
        assert rolled_back.read(lambda state: state.digest()) == digest


class Visit(BaseModel):
    guest: pydantic.EmailStr
    times: list[pydantic.AwareDatetime] = []


def test_a_class_that_only_names_a_constraint_counts_as_the_plain_type():
    class Guests(paxos.Service):
        visits: dict[pydantic.EmailStr, Visit] = {}

        @paxos.command
        def add(self, visit: Visit, born: pydantic.PastDate) -> dict[pydantic.EmailStr, Visit]:
            self.visits[visit.guest] = visit
            return self.visits

    def post(guest="ada@example.org", time="20270104T0900Z", born="1990-05-17"):
        call = {"add": {"visit": {"guest": guest, "times": [time]}, "born": born}}
        return next(iter(json.loads(fixture.call(json.dumps(call).encode()))))

    fixture = Fixture(guests := Guests())
    assert post() == "ok"
    assert {post(guest="ada"), post(time="2027-01-04T09:00"), post(born="2990-05-17")} == {"malformed"}
    visit = Visit(guest="ada@example.org", times=["2027-01-04T09:00Z"])
    assert guests.add(visit, datetime(1990, 5, 17).date()) == {visit.guest: visit}
    # Release 0.9 has recorded the name of that class for the state.
    assert json.loads(guests._keeper_.shape)["attributes"]["Visit.guest"]["type"] == ["EmailStr"]
