"""A command gets the arguments that its door has built, even if their annotations do not describe them."""

import asyncio
import collections
import dataclasses
import enum
import re
import shutil
import uuid
from dataclasses import field
from typing import Annotated, Any, NamedTuple, Optional

import paxos
import pydantic
import pytest
from machines import LONG
from ordinary import Cash, changed, describe, model
from paxos._typed._adapter import ServiceAdapter
from paxos._typed.kit._kit_door import KitDoor
from paxos.testing import Fixture
from test_door import add, keeper_of


def poll_with(*fields, check=lambda poll: None):
    def count(self):
        check(self)
        self.votes = collections.Counter(self.answers)
        self.latest = self.votes

    fields = [("answers", str), *fields, ("votes", dict[str, int], field(init=False))]
    return dataclasses.make_dataclass("Poll", fields, namespace={"__post_init__": count})


def items(replica):
    return replica.read(lambda keeper: describe(keeper.items), LONG)


def test_no_replay_runs_the_constructor_and_a_retry_is_still_a_retry(config, caplog):
    def start(check):
        poll = poll_with(("id", uuid.UUID, field(default_factory=uuid.uuid4)), check=check)
        return paxos.Replica(config, 2, "replica", keeper_of(poll))

    key = paxos.RequestId.from_key("key")
    with start(lambda poll: None) as first:
        assert [first.call(add({"answers": "a"}), LONG, request_id=key) for _ in range(2)] == [
            b'{"ok":1}'
        ] * 2
        assert "latest=Counter('a': 1), votes=#2" in (stored := items(first))
    shutil.rmtree("replica")
    with start(lambda poll: 1 / 0) as second:
        assert items(second) == stored
    assert "add()" not in caplog.text


def test_a_release_may_add_fields_of_new_classes(config):
    limit, size = dataclasses.make_dataclass("Limit", [("hours", int, 1)]), enum.Enum("Size", {"S": "s"})

    class Point(NamedTuple):
        x: int

    poll = poll_with(
        ("fee", int, 5),
        ("limit", limit, field(default_factory=limit)),
        ("size", size, size.S),
        ("at", Point, Point(1)),
    )
    with paxos.Replica(config, 2, "old", keeper_of(poll_with())) as old:
        old.call(add({"answers": "a"}), LONG)
        with paxos.Replica(config, 3, "new", keeper := keeper_of(poll, (1, 2))) as new:
            keeper.add(poll("b"))
            old.call(add({"answers": "c"}), LONG)
            with pytest.raises(paxos.Malformed, match="`fee` is new"):
                keeper.add(poll("d", fee=1))
            assert len({one.read(lambda state: state.digest(), LONG) for one in (old, new)}) == 1
            assert "Poll(answers='b', latest=Counter('b': 1), votes=#4)" in items(old)
            assert items(new).count("fee=5") == 3


def test_a_caller_cannot_send_an_exact_form():
    fixture = Fixture(keeper := keeper_of(poll_with()))
    exact = keeper._keeper_.door.judge(add({"answers": "a"})).exact
    assert b"$exact" in exact and b"malformed" in fixture.call(exact) and not keeper.items


def test_the_door_draws_the_defaults_of_a_command_that_each_replica_validates(config):
    @dataclasses.dataclass
    class Rule:
        text: str
        id: uuid.UUID = field(default_factory=uuid.uuid4)

        def __post_init__(self):
            self.pattern = re.compile(self.text)

    class Keeper(paxos.Service):
        last = ""

        @paxos.command
        def add(self, item: Rule) -> None:
            self.last = describe(item)

    with paxos.Replica(config, 2, "2", Keeper()) as first, paxos.Replica(config, 3, "3", Keeper()) as second:
        key = paxos.RequestId.from_key("key")
        for replica in first, second, first:
            assert replica.call(add({"text": "a"}), LONG, request_id=key) == b'{"ok":null}'
        with pytest.raises(paxos.IdReused):
            first.call(add({"text": "b"}), LONG, request_id=key)
        (last,) = {one.read(lambda keeper: keeper.last, LONG) for one in (first, second)}
    assert "re.compile" in last


@pytest.mark.parametrize(
    ("hint", "given"),
    [
        (pydantic.Json[list[int]], "[1]"),
        (pydantic.Json[Any], "[1]"),
        (pydantic.Json[Cash], '{"till":1}'),
        (pydantic.Base64Bytes, "YWJjZA=="),
        (Optional[pydantic.Base64Bytes], "+/8="),  # noqa: UP045 - Python 3.9
        (list[pydantic.Base64Str], ["YQ=="]),
        (Annotated[int, pydantic.AfterValidator(lambda number: 2 * number)], 1),
    ],
)
def test_a_model_that_a_second_validation_would_change_arrives_as_it_is(config, caplog, hint, given):
    outer = pydantic.create_model("Outer", inner=(model(hint), ...))
    item = outer(inner={"value": given})
    with paxos.Replica(config, 2, "replica", keeper := keeper_of(outer)):
        once = keeper.add.using(timeout=LONG, request_id="key")
        assert [once(item), once(item), asyncio.run(keeper.add.acall(item))] == [1, 1, 2]
        assert keeper.items == [item, item]
    assert "base64" not in caplog.text


def test_such_a_model_is_still_checked_and_needs_a_door():
    kind = model(pydantic.Json[list[pydantic.PositiveInt]])
    with pytest.raises(paxos.Malformed, match="greater than 0"):
        Fixture(keeper_of(kind)).service.add(changed(kind(value="[1]"), [-1]))

    class Doorless(type(keeper_of(kind))):
        def apply(self, command):
            return super().apply(command)

    with pytest.raises(paxos.Malformed, match="would change it again"):
        Fixture(Doorless()).service.add(kind(value="[1]"))


def test_the_kit_sends_exact_forms():
    (door := KitDoor()).follow(ServiceAdapter(keeper_of(poll_with())))
    command = door.judge(add({"answers": "a"}))
    assert b"$exact" in command and door.has_judged(command)
