"""What a class has put into a field by default reaches the command as the caller had it."""

import collections
import dataclasses
import functools
import shutil
from typing import Annotated, Optional

import paxos
import pydantic
import pytest
from machines import LONG
from ordinary import Cash, Tags, describe, model
from paxos._typed.conversion._messages import Rules
from paxos.testing import Fixture
from test_door import add, keeper_of


def plain(hint, factory, **options):
    return dataclasses.make_dataclass(
        "Cart", [("value", hint, dataclasses.field(default_factory=factory))], **options
    )


FAMILIES = [
    plain,
    functools.partial(plain, frozen=True, namespace={"__post_init__": lambda self: None}),
    lambda hint, factory: pydantic.dataclasses.dataclass(plain(hint, factory)),
    lambda hint, factory: model(hint, pydantic.Field(default_factory=factory)),
]


@pytest.mark.parametrize("family", FAMILIES)
@pytest.mark.parametrize(
    ("item", "factory", "fill"),
    [
        (int, collections.Counter, lambda one: one.update("aab")),
        (int, collections.OrderedDict, lambda one: one.update(b=1, a=2)),
        (list[int], lambda: collections.defaultdict(list), lambda one: one["a"].append(1)),
        (Cash, lambda: collections.defaultdict(Cash), lambda one: one["a"]),
        (dict, lambda: collections.defaultdict(collections.Counter), lambda one: one["a"].update("b")),
        (dict, lambda: {"a": collections.Counter()}, lambda one: one["a"].update("b")),
    ],
)
def test_a_mapping_from_a_factory_keeps_its_class(family, item, factory, fill):
    kind = family(dict[str, item], factory)
    keeper = Fixture(keeper_of(list[Optional[kind]])).service  # noqa: UP045 - Python 3.9
    for cart in [kind()] * 2:
        keeper.add([cart, None])
        arrived = keeper.items[-1][0]
        for _ in range(2):
            assert describe(arrived) == describe(cart)
            fill(cart.value), fill(arrived.value)


@pytest.mark.parametrize("family", FAMILIES)
@pytest.mark.parametrize(("factory", "given"), [(dict, collections.Counter), (collections.Counter, dict)])
def test_any_other_mapping_arrives_as_a_dict(family, factory, given):
    keeper = Fixture(keeper_of(kind := family(dict[str, int], factory))).service
    keeper.add(kind(value=given(a=1)))
    assert type(keeper.items[0].value) is dict


@pytest.mark.parametrize("family", FAMILIES)
def test_an_empty_mapping_needs_no_exact_form(family):
    fixture = Fixture(keeper := keeper_of(kind := family(dict[str, int], collections.Counter)))
    keeper.add(kind())
    fixture.call(add({}))
    for data in keeper._keeper_.door.own, add({}):
        _, normal, _, exact = keeper._keeper_.door.judge(data)
        keeper._dispatch(Rules.JUDGED, normal or data)
        assert not exact
    assert [type(one.value) for one in keeper.items] == [collections.Counter] * 4


def test_a_replay_and_a_retry_keep_the_mapping(config):
    kind = plain(dict[str, int], collections.Counter)
    for _ in range(2):
        with paxos.Replica(config, 2, "replica", keeper := keeper_of(kind)):
            assert keeper.add.using(timeout=LONG, request_id="key")(kind(collections.Counter("a"))) == 1
            assert describe(keeper.items) == "list(Cart(value=Counter('a': 1)))"
        shutil.rmtree("replica")


@pytest.mark.parametrize(
    ("hint", "default", "find"), [(Cash, Cash(), lambda one: one), (list[Cash], [Cash()], min)]
)
def test_a_model_within_a_default_remembers_which_fields_were_set(hint, default, find):
    keeper = Fixture(keeper_of(kind := model(hint, default))).service
    keeper.add(patch := kind())
    find(patch.value).till = 0
    keeper.add(patch)
    assert [find(one.value).model_fields_set for one in keeper.items] == [set(), {"till"}]
    assert not any(one.model_fields_set for one in keeper.items)


def test_a_validator_that_refuses_its_own_result_gets_a_remedy():
    keeper = Fixture(keeper_of(kind := model(Tags))).service
    with pytest.raises(paxos.Malformed, match="split.*return its own result unchanged"):
        keeper.add(kind(value="a,b"))
    split = pydantic.BeforeValidator(lambda one: one.split(",") if isinstance(one, str) else one)
    assert Fixture(keeper_of(kind := model(Annotated[list[str], split]))).service.add(kind(value="a,b"))
