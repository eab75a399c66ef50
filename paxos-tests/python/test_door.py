"""A call is judged once, at the door, by all that its types declare."""

import asyncio
import dataclasses
import enum
import json
import re
import shutil
import uuid
from typing import Annotated, Literal, NamedTuple, Optional, Union

import paxos
import pydantic
import pytest
from machines import LONG
from paxos._typed.conversion._messages import Rules
from paxos.remote import Remote
from paxos.testing import Fixture, simulate
from pydantic import AfterValidator, BaseModel, Field, PositiveInt
from test_models import store_of
from test_services import prepared
from typing_extensions import NotRequired, TypedDict


def add(item):
    return json.dumps({"add": {"item": item}}).encode()


def records(check):
    """A record of each family, whose only field passes through this function."""

    class Model(BaseModel):
        number: Annotated[int, AfterValidator(check)]
        sloppy: int = None

    @pydantic.dataclasses.dataclass
    class Validated:
        number: Annotated[int, AfterValidator(check)]

    @dataclasses.dataclass
    class Plain:
        number: int
        twice: int = dataclasses.field(init=False)

        def __post_init__(self):
            self.number = check(self.number)
            self.twice = 2 * self.number

    class Row(NamedTuple("Row", [("number", int)])):
        __slots__ = ()

        def __new__(cls, number):
            return super().__new__(cls, check(number))

    @dataclasses.dataclass
    class Assigning:
        number: int

        def __setattr__(self, name, value):
            object.__setattr__(self, name, check(value))

    @dataclasses.dataclass
    class Handmade:
        number: int

        def __init__(self, number):
            self.number = check(number)

    return Model, Validated, Plain, Row, Assigning, Handmade


def keeper_of(hint, versions=None):
    class Keeper(paxos.Service):
        service_versions = versions
        items = []

        @paxos.command
        def add(self, item: hint) -> int:
            self.items.append(item)
            return len(self.items)

    return Keeper()


@pytest.mark.parametrize("family", range(6))
def test_a_validator_runs_once_and_no_replay_depends_on_it(config, family):
    seen = []

    def double(number):
        seen.append(number)
        return 2 * number

    def refuse(number):
        raise ValueError("too late")

    def numbers(replica):
        return replica.read(lambda keeper: [item.number for item in keeper.items], LONG)

    with paxos.Replica(config, 2, "first", keeper_of(records(double)[family])) as first:
        first.call(add({"number": 1}), LONG)
        seen.clear()
        key = paxos.RequestId.from_key("key")
        assert first.call(add({"number": 3}), LONG, request_id=key) == b'{"ok":2}'
        assert (seen, numbers(first)) == ([3], [2, 6])
    shutil.rmtree("first")
    with paxos.Replica(config, 2, "first", keeper_of(records(refuse)[family])) as second:
        assert b"too late" in second.call(add({"number": 3}), LONG)
        assert second.call(add({"number": 3}), LONG, request_id=key) == b'{"ok":2}'
        assert numbers(second) == [2, 6]


def test_a_result_arrives_although_its_validator_would_refuse_it_by_now():
    tickets = [1]

    class Once(BaseModel):
        number: Annotated[int, AfterValidator(lambda _: tickets.pop())]

    reply = Fixture(store := store_of(Once)).call(add({"number": 0}))
    assert store._commands["add"].decode_reply(reply).number == 1


@dataclasses.dataclass
class Line:
    count: PositiveInt
    most: int = Field(default=1, le=9)


class Limits(TypedDict):
    count: NotRequired[PositiveInt]


@pytest.mark.parametrize(
    ("hint", "valid", "invalid"),
    [
        (PositiveInt, 1, -500),
        (Optional[list[PositiveInt]], [1], [1, 0]),  # noqa: UP045
        (Annotated[str, Field(pattern="^a")], "ab", "ba"),
        (Line, {"count": 1, "most": 9}, {"count": 0, "most": 9}),
        (Line, {"count": 1, "most": 9}, {"count": 1, "most": 10}),
        (Limits, {}, {"count": 0}),
    ],
)
def test_a_constraint_holds_wherever_it_is_declared(node, hint, valid, invalid):
    call = node.service(keeper_of(hint)).replica.call
    assert call(add(invalid), LONG).startswith(b'{"malformed"')
    assert call(add(valid), LONG) == b'{"ok":1}'


def test_a_constraint_holds_for_local_calls_and_encode_but_not_for_an_earlier_log():
    keeper = Fixture(keeper_of(PositiveInt)).service
    for call in keeper.add, keeper.add.encode:
        with pytest.raises(paxos.Malformed, match="item: Input should be greater than 0"):
            call(-500)
    assert prepared(keeper_of(PositiveInt))._dispatch(Rules.FORMER, add(-500)) == b'{"ok":1}'


def test_a_query_validates_its_arguments_once_on_every_path():
    doubled = Annotated[PositiveInt, AfterValidator(lambda number: 2 * number)]

    class Echo(paxos.Service):
        @paxos.query
        def inner(self, number: doubled, *others: complex) -> int:
            return number

        @paxos.query
        def outer(self, number: doubled) -> int:
            return self.inner(number)

        @paxos.command
        def apply_it(self, number: doubled) -> int:
            return self.inner(number)

    fixture = Fixture(echo := Echo())
    assert echo.inner(1, 1j) == echo.outer(number=1) == echo.apply_it(1) == 2
    assert asyncio.run(echo.outer.acall(1)) == fixture.read(lambda state: state.outer(1)) == 2
    assert fixture.read(lambda state: state._answer(b'{"outer":{"number":1}}')) == b'{"ok":2}'
    with pytest.raises(paxos.Malformed, match="number: Input should be greater than 0"):
        echo.outer(0)


def test_the_door_draws_defaults_for_all_replicas_and_a_retry_is_still_a_retry(config):
    @pydantic.dataclasses.dataclass
    class Ticket:
        id: uuid.UUID = Field(default_factory=uuid.uuid4)

    class Cart(BaseModel):
        order: Ticket = Field(alias="Order")
        label: str = Field(default_factory=lambda fields: fields["order"].id.hex)

    first, second = (paxos.Replica(config, id, f"replica-{id}", store_of(Cart)) for id in (2, 3))
    with first, second:
        key = paxos.RequestId.from_key("cart")
        (reply,) = {one.call(add({"Order": {}}), LONG, request_id=key) for one in (first, second)}
        cart = json.loads(reply)["ok"]
        for replica in first, second:
            (stored,) = replica.read(lambda store: store.items, LONG)
            assert stored.label == stored.order.id.hex == cart["label"]
    plain = prepared(store_of(Ticket))._dispatch
    assert b"id is missing" in plain(Rules.PLAIN, add({})) and b'"ok"' in plain(Rules.FORMER, add({}))


class Kind(enum.Enum):
    IN = "in"
    OUT = "out"


@pytest.mark.parametrize("tags", [("in", "out"), tuple(Kind)])
def test_a_tagged_union_arrives_as_itself(tags):
    deposit, refund = (
        pydantic.create_model(name, kind=(Literal[tag], tag), cents=int)
        for name, tag in [("In", tags[0]), ("Out", tags[1])]
    )
    keeper = Fixture(keeper_of(Annotated[Union[deposit, refund], Field(discriminator="kind")])).service  # noqa: UP007
    for entry in deposit(cents=1), refund(cents=2):
        keeper.add(entry)
        assert keeper.items[-1] == entry
    assert keeper.items[0].model_fields_set == {"cents"}


def test_a_record_that_json_cannot_hold_is_built_by_each_replica_and_named(caplog):
    @dataclasses.dataclass
    class Rule:
        text: str

        def __post_init__(self):
            self.pattern = re.compile(self.text)

    fixture = Fixture(keeper_of(Rule))
    fixture.call(add({"text": "a+"}))
    assert fixture.service.items[0].pattern.pattern == "a+"
    assert "add(): every replica must run the validators" in caplog.text and "Rule.pattern" in caplog.text


def test_a_door_that_fails_refuses_the_call_but_not_its_retry():
    errors = [OSError("the disk is gone")]

    def check(number):
        if errors:
            raise errors.pop()
        return number

    keeper = Fixture(keeper_of(Annotated[int, AfterValidator(check)])).service
    with pytest.raises(OSError, match="disk"):
        keeper.add.using(request_id="key")(1)
    assert keeper.items == [] and keeper.add.using(request_id="key")(1) == 1


class User(BaseModel):
    name: str
    password_hash: str = Field(exclude=True)


class Users(paxos.Service):
    users: list[User] = []

    @paxos.command
    def join(self, user: User) -> dict[str, Optional[User]]:  # noqa: UP045
        if user in self.users:
            raise paxos.Rejected("it is taken", data=[user])
        self.users.append(user)
        self.emit("joined", user)
        return {"new": user}

    @paxos.query
    def all(self) -> list[User]:
        return self.users


def test_an_excluded_field_stays_in_the_process(node):
    users = node.service(Users())
    ada, events = User(name="ada", password_hash="x"), users.replica.events(timeout=LONG)
    assert users.join(ada) == {"new": ada} and users.all() == [ada]
    assert events.receive(LONG).value == {"name": "ada"}
    with pytest.raises(paxos.Rejected) as raised:
        users.join(ada)
    assert raised.value.data == [{"name": "ada"}]
    with paxos.serve(users, "127.0.0.1:0") as server:
        remote = Remote(server.url)
        for _ in range(2):
            reply = remote.command({"join": {"user": {"name": "bob", "password_hash": "y"}}}, key="bob")
            assert reply == {"new": {"name": "bob"}}
        assert remote.query("all") == [{"name": "ada"}, {"name": "bob"}]
    assert users.all()[1].password_hash == "y"


def test_the_start_names_what_cannot_be_honoured(caplog):
    class Link(BaseModel):
        url: pydantic.HttpUrl

    class Card(BaseModel):
        number: str = Field(alias="Number")
        picture: bytes

        @pydantic.field_serializer("number")
        def mask(self, number):
            return "***"

    class Site(paxos.Service):
        @paxos.command
        def add(self, link: Link, card: Card, count: int = Field(default=1)) -> None: ...

    Fixture(Site())
    for named in "Link.url", "serializers of Card", "aliases", "ser_json_bytes", "add(): count":
        assert named in caplog.text
    caplog.clear()
    Fixture(type("Quiet", (Users,), {})())
    assert not caplog.text


def test_a_model_that_a_command_builds_fails_that_command():
    class Careless(paxos.Service):
        @paxos.command
        def join(self) -> None:
            User(name="ada")

    with pytest.raises(paxos.Failed, match="ValidationError"):
        Fixture(Careless()).service.join()


def test_a_rejection_has_the_class_of_its_own_release():
    def release():
        class SoldOut(paxos.Rejected):
            code = "sold-out-twice"

        class Shop(paxos.Service):
            @paxos.command
            def buy(self) -> None:
                raise SoldOut("none are left")

        return Shop, SoldOut

    for shop, sold_out in release(), release():
        with pytest.raises(sold_out):
            Fixture(shop()).service.buy()


@pytest.mark.computes
def test_the_kit_lets_commands_pass_the_door(monkeypatch):
    def release(most, versions):
        class Cart(BaseModel):
            count: int = Field(gt=0, le=most)

        class Shop(paxos.Service):
            service_versions = versions
            last = 1

            @paxos.command
            def add(self, item: Cart) -> None:
                self.last = item.count

        return Shop

    monkeypatch.setattr(paxos._typed.kit._replay, "HASH_SEEDS", (1,))  # Each further process costs a second.
    simulate(
        release(100, (1, 2)),
        lambda random: add({"count": random.randrange(-20, 120)}),
        invariants=[lambda shop: 0 < shop.last <= 100],
        previous_version=release(10, (1, 1)),
        seeds=range(1, 2),
    )


@pytest.mark.parametrize("family", range(6))
def test_no_record_is_silently_validated_twice(family):
    kind = records(lambda number: 100 * number)[family]
    keeper, changed = Fixture(keeper_of(kind)).service, "would change it again on arrival, from 300 to 30000"
    with pytest.raises(paxos.Malformed, match=changed):
        keeper.add.encode(kind(number=3))
    if kind.__name__ == "Row":
        with pytest.raises(paxos.Malformed, match=changed):
            keeper.add(kind(number=3))
    else:
        keeper.add(kind(number=3))
        assert keeper.items[0].number == 300


def test_a_validated_dataclass_is_not_validated_again_as_a_result():
    store = store_of(records(lambda number: 100 * number)[1])
    reply = Fixture(store).call(add({"number": 3}))
    assert store._commands["add"].decode_reply(reply).number == 300


def test_a_default_need_not_meet_its_constraint():
    class Model(BaseModel):
        note: str = Field("", min_length=3)

    @pydantic.dataclasses.dataclass
    class Validated:
        note: str = Field("", min_length=3)

    @dataclasses.dataclass
    class Plain:
        note: Annotated[str, Field(min_length=3)] = ""

    for kind in Model, Validated, Plain:
        fixture = Fixture(store := store_of(kind))
        assert store.add(kind()) == kind()
        assert fixture.call(add({"note": "a"})).startswith(b'{"malformed"')


def test_an_alias_may_be_the_name_of_another_field(caplog):
    class Renamed(BaseModel):
        id: str = Field(alias="key")
        external: str = Field("", alias="id")

    fixture = Fixture(keeper := keeper_of(Renamed))
    fixture.call(add(item := {"key": "K", "id": "E"}))
    keeper.add(Renamed(**item))
    assert keeper.items == [Renamed(**item)] * 2 and "Renamed.id: this is also the alias" in caplog.text
    assert b"external is given twice" in fixture.call(add({**item, "external": "X"}))


def test_a_discriminated_union_needs_its_tag_if_several_members_fit():
    delete, keep = (
        pydantic.create_model(tag, kind=(Literal[tag], Field(tag, alias="Kind")), id=int)
        for tag in ("delete", "keep")
    )
    union = Union[delete, keep]  # noqa: UP007
    tagged = Annotated[union, Field(discriminator="kind")]
    for hint in (
        pydantic.create_model("Change", step=(union, Field(discriminator="kind"))),
        pydantic.create_model("Change", step=Optional[tagged]),  # noqa: UP045
        dataclasses.make_dataclass("Change", [("step", tagged)]),
    ):
        fixture = Fixture(keeper := keeper_of(hint))
        assert b"discriminator 'kind'" in fixture.call(add({"step": {"id": 1}}))
        fixture.call(add({"step": {"Kind": "keep", "id": 1}}))
        keeper.add(change := hint(step=delete(id=1)))
        fixture.call(keeper.add.encode(change))
        assert [type(one.step) for one in keeper.items] == [keep, delete, delete]
    assert b"discriminator 'kind'" in Fixture(keeper_of(list[tagged])).call(add([{"id": 1}]))
    assert prepared(keeper_of(tagged))._dispatch(Rules.FORMER, add({"id": 1})) == b'{"ok":1}'


def test_a_dataclass_gains_its_first_check_in_an_annotation(config):
    def start(hint, **methods):
        shutil.rmtree("replica", ignore_errors=True)
        kind = dataclasses.make_dataclass("Order", [("count", hint)], namespace=methods)
        return paxos.Replica(config, 2, "replica", keeper_of(kind))

    with start(int) as replica:
        replica.call(add({"count": 0}), LONG)
    # No door has judged that command, so a replay would run the new constructor.
    with pytest.raises(paxos.Error, match="may refuse"), start(int, __post_init__=id) as replica:
        replica.read(id, LONG)
    with start(PositiveInt) as replica:
        assert b"greater than 0" in replica.call(add({"count": 0}), LONG)
        assert replica.call(add({"count": 1}), LONG) == b'{"ok":2}'
