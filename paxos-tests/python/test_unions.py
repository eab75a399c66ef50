"""The order within a union counts for a deploy only where it decides how a value is read."""
# ruff: noqa: UP007 - Python 3.9 evaluates the annotations.

import enum
import itertools
import json
import shutil
import uuid
from dataclasses import make_dataclass
from datetime import timedelta
from typing import Literal, Union

import paxos
import pytest
from machines import LONG
from ordinary import Card, Cash, Lane, Line, Point
from paxos._typed import _release
from test_door import keeper_of
from test_services import prepared

In, Out = (make_dataclass(name, [("kind", Literal[name])]) for name in ("In", "Out"))


@pytest.mark.parametrize(
    ("members", "meanings"),
    [
        ((int, str, list[int], Line), 1),
        ((int, float, bool), 1),
        ((Lane, Literal["slow"], int), 1),
        ((Line, Point, In, Out), 1),
        ((str, uuid.UUID, int), 2),
        ((Lane, str), 2),
        ((int, timedelta), 2),
        ((bool, enum.Enum("Level", "LOW")), 2),
        ((list[int], set[str]), 2),
        ((Card, Cash), 2),
        ((Line, dict), 2),
        ((int, object), 2),
    ],
)
def test_only_members_that_may_take_the_same_json_have_an_order(members, meanings):
    shapes = (prepared(keeper_of(Union[order]))._keeper_.shape for order in itertools.permutations(members))
    assert len({types for shape in shapes for types in json.loads(shape)["unions"].values()}) == meanings


def test_a_replica_starts_with_another_order_but_not_with_other_members(config):
    def run(letters, step):
        letter = enum.Enum("Letter", {one: one for one in letters})
        hint = Union[(int, letter, list[Literal[tuple(letters)]])[::step]]
        with paxos.Replica(config, 2, "replica", keeper := keeper_of(hint)):
            return keeper.add.using(timeout=LONG)(letter.a)

    assert [run("abc", 1), run("cab", -1)] == [1, 2]
    shutil.rmtree("replica")
    assert run("bca", 1) == 3
    with pytest.raises(paxos.Error, match="does not fit"):
        run("abcd", 1)


def test_literals_in_another_order_fit_a_record_of_release_0_6(config, monkeypatch):
    def run(letters):
        tagged = make_dataclass("Tagged", [("kind", Literal[tuple(letters)])])
        with paxos.Replica(config, 2, "replica", keeper := keeper_of(Union[int, tagged])):
            return keeper.add.using(timeout=LONG)(tagged("a"))

    def without_notes(*arguments, describe=_release.describe_commands):
        return {key: describe(*arguments)[key] for key in ("commands", "types")}

    with monkeypatch.context() as patch:
        patch.setattr(_release, "describe_commands", without_notes)
        assert run("abc") == 1
    with pytest.raises(paxos.Error, match="does not fit"):
        run("abd")
    assert run("cab") == 2
    shutil.rmtree("replica")
    assert run("bca") == 3
