"""The quick path for Pydantic models judges every argument as the general path does."""

import copy
import enum
import math
import uuid
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from random import Random
from typing import Annotated, Literal, Optional
from zoneinfo import ZoneInfo

import paxos
import pydantic
import pytest
from paxos._typed._commands import LAST_CALL
from paxos._typed.conversion._difference import find_difference
from paxos.testing import Fixture
from pydantic import BaseModel, ConfigDict, Field

pytestmark = [pytest.mark.computes, pytest.mark.filterwarnings("ignore:.*through a gateway")]


class Lane(enum.Enum):
    FAST, SLOW, PAIR = "fast", "slow", (1, 2)


class Floor(enum.IntEnum):
    FIRST, SECOND = 1, 2


class Text(str):
    pass


NOON, ID = datetime(2030, 10, 27, 2, 30), uuid.UUID("5f3c09aa-0000-4000-8000-000000000000")
AWARE = [NOON.replace(tzinfo=zone) for zone in (timezone.utc, timezone(-timedelta(seconds=1.5)))]
BERLIN = [NOON.replace(tzinfo=ZoneInfo("Europe/Berlin"), fold=fold) for fold in (0, 1)]
# Each type has usual values, and then some that are invalid or that JSON changes.
SCALARS = [
    (bool, [True, False], [1]),
    (int, [0, -7, 2**70], [True, 1.0, Floor.FIRST, 10**700]),
    (Annotated[int, Field(gt=0, multiple_of=2)], [2, 4], [0, 3]),
    (float, [1.5, -0.0], [1, math.nan, math.inf]),
    (str, ["", "é"], [Text("a"), "\udce9", b"a"]),
    (Annotated[str, Field(max_length=2, pattern="^a")], ["a", "ab"], ["abc", "b", "a\udce9"]),
    (Annotated[bytes, Field(min_length=2)], [b"\xff\0"], [b"a", "ab", bytearray(2)]),
    (
        Decimal,
        [Decimal("1.50"), Decimal("-0"), Decimal("1E+3")],
        [Decimal("NaN"), Decimal("1E+999999999"), 1],
    ),
    (Annotated[Decimal, Field(max_digits=3, decimal_places=1)], [Decimal("1.50")], [Decimal("1.55")]),
    (date, [NOON.date(), date.min], [NOON, "2030-01-01"]),
    (pydantic.PastDate, [date(1990, 5, 17)], [date.max]),
    (datetime, [NOON, NOON.replace(fold=1, microsecond=1), AWARE[0]], [NOON.date(), AWARE[1], *BERLIN]),
    (pydantic.AwareDatetime, [AWARE[0]], [NOON, AWARE[1], *BERLIN]),
    (Annotated[timedelta, Field(ge=timedelta(0))], [timedelta(1, 0, 1)], [timedelta(-1), timedelta.max, 3]),
    (pydantic.UUID4, [ID], [uuid.UUID(int=0), uuid.UUID(int=4 << 76), str(ID)]),
    (Lane, [Lane.FAST, Lane.SLOW], [Lane.PAIR, "fast"]),
    (Floor, [Floor.FIRST, Floor.SECOND], [1]),
    (Literal["a", "b"], ["a", "b"], ["c", Text("a")]),
]
# The quick path must leave these alone, because they change values.
CHANGING = [
    (Annotated[str, pydantic.StringConstraints(strip_whitespace=True)], [" a "], []),
    (Annotated[str, pydantic.AfterValidator(str.upper)], ["a"], []),
    (Annotated[int, pydantic.PlainSerializer(abs), Field(gt=0)], [1], [-1]),
    (Literal[1, Lane.FAST], [1, Lane.FAST], [True]),
]
CONFIGS = [{}] * 8 + [{"strict": True}, {"extra": "forbid"}, {"frozen": True}, {"str_to_upper": True}]


def draw_type(random, depth):
    """Returns an annotation, and a function that draws its values."""
    choice = random.random()
    if choice < 0.15:
        hint, draw = draw_type(random, depth)
        return list[hint], lambda: (tuple if is_odd(random) else list)(
            draw() for _ in range(random.randrange(3))
        )
    if choice < 0.3:
        hint, draw = draw_type(random, depth)
        return Optional[hint], lambda: None if random.random() < 0.3 else draw()  # noqa: UP045
    if choice < 0.5 and depth:
        return draw_model(random, depth - 1)
    hint, usual, odd = random.choice(CHANGING if random.random() < 0.04 else SCALARS)
    return hint, lambda: random.choice([*odd, None] if is_odd(random) else usual)


def draw_model(random, depth):
    fields, draws = {}, {}
    for name in "abcd"[: random.randint(1, 4)]:
        hint, draws[name] = draw_type(random, depth)
        drawn = Field(default_factory=Random(1).random if hint is float else list)
        fields[name] = hint, random.choice([..., ..., ..., ..., draws[name](), None, drawn])
    config = ConfigDict(**random.choice(CONFIGS))
    model = pydantic.create_model(f"Model{random.getrandbits(32)}", __config__=config, **fields)

    def draw():
        """Skips the validation, as an assignment does."""
        names = [
            name for name, one in model.model_fields.items() if one.is_required() or random.random() < 0.7
        ]
        value = model.model_construct(**{name: draws[name]() for name in names})
        if is_odd(random):  # This changes a field without setting it, or adds an attribute.
            vars(value)[random.choice("abcde")] = draws["a"]()
        return value

    return model, draw


def is_odd(random):
    return random.random() < 0.06


def shop_of(hint, is_quick):
    class Shop(paxos.Service):
        transient = ("got",)

        @paxos.command
        def take(self, value: hint, count: int = 1) -> None:
            self.got = value

    shop = Fixture(Shop()).service
    if not is_quick:
        shop._keeper_.door.surveys["take"].quick = None
    return shop


def judge(shop, value):
    """Returns the command's bytes, the door's ruling, and the error or the argument that arrives."""
    LAST_CALL.set(None)
    try:
        shop.take(value)
    except paxos.Malformed as error:
        return (str(error), error.outcome), None
    door = shop._keeper_.door
    return (door.own, door.judge(door.own)), shop.got


def pytest_generate_tests(metafunc):
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", [metafunc.config.getoption("seed")])


def test_random_models_are_judged_alike_on_both_paths(seed, pytestconfig, end_a_hang):
    random, paths = Random(seed), []
    for _ in range(pytestconfig.getoption("models")):
        hint, draw = draw_model(random, 2)
        quick, general = shop_of(hint, True), shop_of(hint, False)
        for _ in range(20):
            value = draw()
            verdict, arrived = judge(quick, copy.deepcopy(value))
            paths.append(bool(LAST_CALL.get() and LAST_CALL.get().is_checked))
            if paths[-1]:  # Otherwise both take the general path, and may draw other defaults.
                expected_verdict, expected = judge(general, value)
                assert (verdict, find_difference(expected, arrived)) == (expected_verdict, None), value
        end_a_hang()
    assert 0.1 < sum(paths) / len(paths) < 0.9


@pytest.mark.parametrize(("hint", "usual", "odd"), SCALARS)
def test_each_usual_value_takes_the_quick_path(hint, usual, odd):
    line = pydantic.create_model("Line", value=(hint, ...))
    order = pydantic.create_model("Order", lines=(list[line], ...))
    quick, general = shop_of(order, True), shop_of(order, False)
    for at, one in enumerate([*usual, *odd]):
        value = order.model_construct(lines=[line.model_construct(value=one)])
        verdict, arrived = judge(quick, value)
        assert at >= len(usual) or LAST_CALL.get().is_checked
        expected_verdict, expected = judge(general, value)
        assert (verdict, find_difference(expected, arrived)) == (expected_verdict, None), one


def test_code_of_the_program_keeps_a_model_off_the_quick_path():
    class Plain(BaseModel):
        count: int = 0

    class Later(Plain):
        def model_post_init(self, context):
            pass

    class Own(Plain):
        def __init__(self, **fields):
            super().__init__(**fields)

    class Overridden(Plain):
        @classmethod
        def model_validate(cls, fields):
            return super().model_validate(fields)

    class Tree(Plain):
        parts: "list[Tree]" = []

    for model in Plain, Later, Own, Overridden, Tree:
        outer = pydantic.create_model("Outer", inner=(model, ...))
        assert bool(shop_of(outer, True)._keeper_.door.surveys["take"].quick) == (model is Plain)
    assert shop_of(Plain, True)._keeper_.door.surveys["take"].quick.write({"value": Plain()}) == {"value": {}}
