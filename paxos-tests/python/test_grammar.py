"""Strings mean the same on every version of Python, and whatever Python writes is read again."""

import base64
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import paxos
import pytest
from hypothesis import given
from hypothesis import strategies as st
from paxos._typed.conversion._grammar import READERS
from paxos._typed.conversion._messages import TEXTS
from test_models import store_of
from test_services import prepared
from test_state import seeded

NINE = datetime(2027, 1, 4, 9)
VALID = {
    datetime: {
        "2027-01-04T09:00:00.000Z": NINE.replace(tzinfo=timezone.utc),
        "2027-01-04 09:00:00,1234567-05:30": NINE.replace(
            microsecond=123456, tzinfo=timezone(-timedelta(hours=5.5))
        ),
        "20270104T0900+01": NINE.replace(tzinfo=timezone(timedelta(hours=1))),
        "2027-01-04t09": NINE.replace(fold=1),
        "2027-01-03T24:00": NINE.replace(hour=0),
        "2027-W01-1": NINE.replace(hour=0),
    },
    date: {"2027-01-04": NINE.date(), "20270104": NINE.date(), "2027W01": NINE.date()},
    bytes: {"": b"", "+/8=": b"\xfb\xff", "-_8=": b"\xfb\xff"},
    UUID: {"urn:uuid:00000000-0000-0000-0000-00000000000A": UUID(int=10), "{" + "0" * 32 + "}": UUID(int=0)},
    Decimal: {"1.10": Decimal("1.10"), " -.5e3": Decimal("-5E+2"), "1_000": Decimal(1000)},
    int: {"-07": -7},
}
INVALID = {
    datetime: [
        "",
        "2027-01-04T",
        "2027-01-04T24:01",
        "2027-01-04T09:60",
        "2027-01-04T09+24",
        "2027-01-04T09.5",
    ],
    date: ["2027-0104", "2027-02-30", "2027-01-04T00", "2027-W54", "٢027-01-04", "2027-01-04\n"],
    bytes: ["QQ", "QUJD=", "Q===", "QQ==\n", "QQ==QQ=="],
    UUID: ["0" * 31, "+" + "0" * 31, "٣" * 32],
    Decimal: ["", "NaN", "-inf", "٣", "1e999999999"],
    int: ["", "1.0", "٣", "1" * 601],
}


@pytest.mark.parametrize("kind", READERS)
def test_the_grammar_takes_the_usual_forms_and_nothing_else(kind):
    for text, value in VALID[kind].items():
        assert repr(READERS[kind](text)) == repr(value)
    for text in INVALID[kind]:
        with pytest.raises(ValueError):
            READERS[kind](text)


zones = st.timedeltas(timedelta(hours=-23), timedelta(hours=23)).map(timezone)


@seeded
@given(st.datetimes() | st.datetimes(timezones=zones) | st.dates() | st.binary() | st.uuids())
def test_a_value_comes_back(value):
    write, _ = TEXTS[type(value)]
    again = READERS[type(value)](write(value))
    assert (again, write(again)) == (value, write(value))


@seeded
@given(st.decimals(allow_nan=False, allow_infinity=False), st.binary())
def test_decimals_and_the_base64_of_pydantic_come_back(number, data):
    assert repr(READERS[Decimal](str(number))) == repr(number)
    assert READERS[bytes](base64.urlsafe_b64encode(data).decode()) == data


def test_the_recorded_shape_says_whether_a_plain_command_gets_this_grammar():
    keeper = (store := prepared(store_of(Decimal)))._keeper_
    command = paxos.Value('{"add":{"item":"٣"}}'.encode(), paxos.Position(1, 1, 0), 1, 1, 1)
    for shape, kind in [(keeper.shape.replace('"grammar":1,', ""), b"ok"), (keeper.shape, b"malformed")]:
        keeper.set_recorded(True, shape)
        assert store.apply(command).startswith(b'{"%s"' % kind)
