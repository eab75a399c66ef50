"""Long arguments and results take shorter ways, which must end where the general ones do."""

import copy
import json
from dataclasses import dataclass, field
from typing import NamedTuple, TypedDict

import paxos
import pytest
from paxos._typed._commands import decode
from paxos._typed._copies import deep_copy
from paxos._typed.conversion import _messages
from paxos._typed.conversion._messages import DEPTH_MAX, Rules, parse, under


@dataclass
class Row:
    id: int
    tags: list[str] = field(default_factory=list)


@dataclass
class SubRow(Row):
    pass


@dataclass
class Shared(Row):
    def __deepcopy__(self, memo):
        return self


@dataclass
class Unsigned:
    id: int

    def __post_init__(self):
        self.id = abs(self.id)


class Pair(NamedTuple):
    id: int


class Entry(TypedDict):
    id: int


class Table(paxos.Service):
    @paxos.command
    def put(self, rows: list[Row], unsigned: list[Unsigned], pairs: list[Pair], entries: list[Entry]) -> None:
        pass


def outcome(function, *arguments):
    try:
        return function(*arguments)
    except (TypeError, paxos.Malformed) as error:
        return str(error)


def test_a_list_of_records_is_converted_like_each_of_them(monkeypatch):
    noted, command = Row(1), vars(Table)["put"]
    noted.note = "no field"
    empty = {"rows": [], "unsigned": [], "pairs": [], "entries": []}
    records = [Row(1, ["a"]), Row("1"), SubRow(1), noted, Unsigned(1), Pair(1), Pair(None), {"id": 1}, {}]
    objects = [{"id": -1}, {"id": "1"}, {"id": 1, "other": 2}, {}, None]
    calls = [{**empty, name: [one, one]} for name in empty for one in records]
    posts = [json.dumps({"put": {**empty, name: [one, one]}}).encode() for name in empty for one in objects]

    def convert(rules):
        written = [outcome(under, rules, command.encode_named, None, call) for call in calls]
        read = [outcome(under, rules, decode, "command", {"put": command}, one, None) for one in posts]
        return written, read

    together = [convert(rules) for rules in Rules]
    assert b'"rows":[{"id":1,"tags":["a"]},{"id":1,"tags":["a"]}]' in together[0][0][0]
    for name in "_batch_writer", "_batch_reader":
        monkeypatch.setattr(_messages, name, lambda *_: None)
    assert together == [convert(rules) for rules in Rules]


@pytest.mark.parametrize("text", ["", "[" * 200, "]" * 200, '"[', "\\", '\\"{' * 200, "é]"])
def test_only_brackets_outside_of_strings_count_for_the_depth(text):
    def nested(depth):
        return (f"[{json.dumps(text, ensure_ascii=False)}," * depth + "0" + "]" * depth).encode()

    assert parse(b"[[]," + nested(DEPTH_MAX - 1) + b"]")[1][0] == text
    with pytest.raises(ValueError, match="nested more than"):
        parse(nested(DEPTH_MAX + 1))


def test_a_long_number_is_refused_with_or_without_its_sign():
    assert parse(b"[%b,1]" % (b"9" * 600))[1] == 1
    for number in b"1234567890" * 60 + b"1", b"-" + b"9" * 600:
        with pytest.raises(ValueError, match="more than 600 digits"):
            parse(b"[%b]" % number)


def test_a_copy_shares_what_deepcopy_shares_and_nothing_else():
    row, shared = Row(1, ["a"]), Shared(2)
    original = [row, {"row": row, "tags": row.tags}, (row,), {(1,): row}, shared, SubRow(3)]
    assert deep_copy(original) == original
    original.append(original)
    for made in deep_copy(original), copy.deepcopy(original):
        assert made[0] is not row and made[0].tags is not row.tags and made[1] is not original[1]
        assert made[0] is made[1]["row"] is made[2][0] is made[3][1,]
        assert made[1]["tags"] is made[0].tags and made[4] is shared and made[6] is made
