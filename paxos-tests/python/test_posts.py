"""A posted model becomes what Pydantic itself makes of the same JSON."""
# ruff: noqa: UP007, UP045 - Python 3.9 evaluates the annotations.

import dataclasses
import itertools
import json
import uuid
from datetime import date, datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Annotated, Literal, Optional, Union

import paxos
import pydantic
import pytest
from ordinary import (
    REFUSED,
    Call,
    Card,
    Cash,
    Day,
    Lane,
    Line,
    Name,
    Payment,
    Point,
    Tags,
    describe,
    holder_of,
    model,
    run_call,
)
from paxos.testing import Fixture
from pydantic import AfterValidator, BaseModel, Field
from typing_extensions import TypedDict

Doubled = Annotated[int, AfterValidator(lambda number: 2 * number)]


class Passing(BaseModel):
    x: int = Field(0, alias="X")

    def __init__(self, **fields):
        super().__init__(**fields)


class Doubling(BaseModel):
    number: int

    @pydantic.model_validator(mode="after")
    def double(self):
        self.number *= 2
        return self


class DoublingKeys(TypedDict):
    number: Doubled


class Guarded(BaseModel):
    role: str = Field(alias="Role")

    @pydantic.model_validator(mode="before")
    @classmethod
    def check(cls, fields):
        if fields.get("Role") == "root":
            raise ValueError("nobody may be root")
        return fields


@pydantic.dataclasses.dataclass(config={"strict": True})
class Strict:
    day: date = Field(alias="Day")


def compare(hint, posts):
    """Returns how many of the posts were valid."""
    fixture, adapter, valid = Fixture(holder := holder_of(hint)), pydantic.TypeAdapter(hint), 0
    for post in posts:
        result = run_call(Call(hint, post, True), holder, fixture)
        try:
            expected = adapter.validate_json(json.dumps(post))
        except pydantic.ValidationError:
            assert result == REFUSED, post
            continue
        assert result == describe(expected), post
        ours, theirs = (
            adapter.dump_python(one, exclude_unset=True, warnings=False) for one in (holder.item, expected)
        )
        assert ours == theirs, post
        valid += 1
    return valid


@pytest.mark.parametrize(
    ("hint", "post", "is_valid"),
    [
        (Passing, {"X": 7}, True),
        (model(Doubling), {"value": {"number": 100}}, True),
        (model(DoublingKeys), {"value": {"number": 100}}, True),
        (Annotated[list[Doubling], Field(min_length=1)], [{"number": 100}], True),
        (model(pydantic.Base64Bytes), {"value": "YWJjZA=="}, True),
        (model(bytes, val_json_bytes="hex"), {"value": "abcd"}, True),
        (model(Tags), {"value": "a,b"}, True),
        (Guarded, {"Role": "root"}, False),
        (Guarded, {"Role": "guest"}, True),
        (model(int, extra="ignore"), {"value": 1, "other": 2}, True),
        (Strict, {"Day": "2030-01-31"}, True),
        (model(Line, str_max_length=3), {"value": {"item": "coffee"}}, False),
        (model(Line, alias_generator=str.upper), {"VALUE": {"ITEM": "tea", "COUNT": 2}}, True),
        (model(int, Field(0, validation_alias=pydantic.AliasPath("all", 1))), {"all": [1, 2]}, True),
        (model(pydantic.Json[list[int]]), {"value": "[1]"}, True),
    ],
)
def test_a_declaration_means_what_it_means_to_pydantic(hint, post, is_valid):
    assert compare(hint, [post]) == is_valid


@pytest.mark.parametrize(
    ("hint", "post"),
    [
        (Card, {"fee": 1}),
        (model(Payment), {"value": {"kind": "card", "till": 1}}),
        (model(Union[Card, Cash, str]), {"value": {"kind": "card", "fee": 1}}),
        (model(float), {"value": "NaN"}),
        (model(bytes), {"value": "no base64"}),
    ],
)
def test_a_post_that_would_lose_data_is_refused_although_pydantic_takes_it(hint, post):
    holder = holder_of(hint)
    assert run_call(Call(hint, post, True), holder, Fixture(holder)) == REFUSED


def test_a_posted_decimal_has_only_the_digits_that_every_python_knows():
    def is_refused(field, text):
        holder = holder_of(kind := model(field))
        return run_call(Call(kind, {"value": text}, True), holder, Fixture(holder)) == REFUSED

    price = Annotated[Decimal, pydantic.BeforeValidator(lambda text: str(text).strip("€"))]
    assert is_refused(Decimal, "٣") and is_refused(Optional[Decimal], "٣")
    assert not any(is_refused(Decimal, text) for text in ["3", " 1_000.5 ", 1.5])
    assert not is_refused(Union[Decimal, str], "é") and not is_refused(price, "3€")


def test_a_call_names_the_version_of_pydantic_that_aliases_need(monkeypatch):
    kind = model(int, Field(alias="Value"))
    monkeypatch.setattr(pydantic.version, "VERSION", "2.10.6")
    with pytest.raises(paxos.Malformed, match="need Pydantic 2.11 or later, and not 2.10.6"):
        Fixture(holder_of(kind)).service.put(kind(Value=1))


LEAVES = [
    (int, [1, "2", 3.0]),
    (float, [1, 0.5, "2.5"]),
    (bool, [True, "no"]),
    (Name, ["Ada", " b "]),
    (Doubled, [100]),
    (pydantic.PositiveInt, [1, 2, 3, 0]),
    (Decimal, ["1.10", 2]),
    (uuid.UUID, [str(uuid.UUID(int=7))]),
    (datetime, ["2030-01-31T09:00:00Z", "2030-01-31 09:00+05:30", "2030-01-31", 1900000000]),
    (timedelta, [1.5, "PT1H"]),
    (Day, ["2030-1-9"]),
    (Tags, ["a,b"]),
    (pydantic.Base64Bytes, ["YWJjZA=="]),
    (Lane, ["fast", "fast", "slow"]),
    (Literal[1, "a"], [1, "a"]),
    (Union[int, str], [1, "1"]),
    (set[int], [[2, 1, 2]]),
    (Point, [[1, 2]]),
    (Doubling, [{"number": 1}]),
    (Passing, [{"X": 7}, {}]),
    (Payment, [{"kind": "cash"}, {"kind": "card", "number": "1"}]),
    (Union[Card, Cash], [{"till": 1}, {}]),
]


def draw_type(random, numbers, depth):
    """Returns an annotation, and a function that draws JSON for it."""
    if depth == 0 or random.random() < 0.4:
        hint, values = random.choice(LEAVES)
        return hint, lambda: random.choice(values)
    if random.random() < 0.5:
        return draw_record(random, numbers, depth, random.choice(["model", "validated", "plain", "keys"]))
    hint, draw = draw_type(random, numbers, depth - 1)
    return random.choice(
        [
            (list[hint], lambda: [draw() for _ in range(random.randrange(3))]),
            (tuple[int, hint], lambda: [1, draw()]),
            (dict[int, hint], lambda: {"2": draw(), "1": draw()}),
            (Optional[hint], lambda: random.choice([None, draw()])),
        ]
    )


def draw_record(random, numbers, depth, family):
    name, fields, draws = f"Record{next(numbers)}", {}, {}
    for field in "abc"[: random.randint(1, 3)]:
        hint, draw = draw_type(random, numbers, depth - 1)
        key = random.choice([field, field.upper()])
        fields[field], draws[key] = hint if key == field else Annotated[hint, Field(alias=key)], draw
    options = [
        {},
        {"extra": "ignore"},
        {"extra": "forbid"},
        {"str_strip_whitespace": True},
        {"populate_by_name": True},
    ]
    config = random.choice(options) if family in ("model", "validated") else {}
    if family == "model":
        kind = pydantic.create_model(name, __config__=config, size=(int, 5), **fields)
    elif family == "keys":
        kind = TypedDict(name, fields)
    else:
        kind = dataclasses.make_dataclass(name, [*fields.items(), ("size", int, 5)])
        kind = pydantic.dataclasses.dataclass(kind, config=config) if family == "validated" else kind
    extras = [{}, {}, {} if family == "keys" else {"size": 5}, {"other": 1} if "extra" in config else {}]
    return kind, lambda: {
        **{key: draw() for key, draw in draws.items() if random.random() < 0.98},
        **random.choice(extras),
    }


@pytest.mark.filterwarnings("ignore:The .alias. attribute")
def test_random_models_agree_with_pydantic(pytestconfig, end_a_hang):
    first, count, valid = pytestconfig.getoption("seed"), pytestconfig.getoption("models"), 0
    for seed in range(first, first + count):
        print(f"--seed {seed} --models 1")
        kind, draw = draw_record(Random(seed), itertools.count(), 3, "model")
        valid += compare(kind, [draw() for _ in range(6)])
        end_a_hang()
    assert valid >= count
