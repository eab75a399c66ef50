"""Ordinary programs give the results that they gave in earlier releases, unless those were wrong."""

import itertools
import json
import sys
from pathlib import Path

import paxos
import pytest
from ordinary import CALLS, PROGRAMS, REFUSED, STATES, describe, holder_of, run_call, saved_state
from paxos._typed._door import Door
from paxos.testing import Fixture

RECORDS = {
    path.stem: {name: rest for name, *rest in map(json.loads, path.read_text().splitlines())}
    for path in sorted(Path(__file__).with_name("recorded").glob("*.jsonl"))
}


def both(*names):
    return [f"{way}: {name}" for name in names for way in ("call", "post")]


def nested(*names):
    return [f"post: {name} in a model" for name in names]


RETYPED = (
    "Counter",
    "defaultdict",
    "OrderedDict",
    "tuple in a sequence",
    "enum in a str",
    "int in a float",
    "Counter from a validator",
)
SCALED = {
    "call: scaled by __post_init__": "Built(value=300)",
    "call: scaled by a validator": "Scaled(value=300)",
    "call: scaled by __setattr__": "Assigning(value=300)",
    "call: scaled by __init__": "Handmade(value=300)",
}
"""No release was right about these."""

BELOW_LEVEL_6 = {
    "the command got another type than the constructor had made": both(*RETYPED) + nested(*RETYPED),
    "the index held copies": both("index") + nested("index"),
    "an attribute was lost": [
        "post: nested attribute",
        "post: cycle",
        *nested("nested attribute", "cycle"),
    ],
}
"""Level 5 keeps these results of 0.6.0, because its programs may have validators that no replica can run."""

WRONG = {
    "0.5.0": {
        "a command got a value that its type forbids": both("broken constraint"),
        "the caller's 300 arrived as 30000, or was refused": SCALED,
        "an object became whichever member came first": ["post: ambiguous without a tag"],
        "readers saw a secret": ["event with an excluded field"],
        "Python 3.10 took it, and 3.11 did not": ["posted default of None"],
        "a retry in the process had another id, and was applied again": ["request key"],
        "a replay changed the confirmed state": ["initial dict with another value"],
    },
    "0.6.0": {
        **BELOW_LEVEL_6,
        "the bytes were decoded twice": both("Base64Bytes"),
        "a query missed what a command had stored": [
            "query with a constraint",
            "query with a constraint in a record",
        ],
        "equal code could not start": ["initial dict in another order", "default from the host"],
        "a valid call was refused": [
            *SCALED,
            *both("validator that expects text", "list for a validator that splits", "Json"),
            "call: assigned after validation",
            *(
                f"post: {name}{place}"
                for name in ("space before an offset", "no tag")
                for place in ("", " in a model", " in a strict model")
            ),
        ],
    },
}
"""Each allowed difference, under the wrong result that it corrects."""


def check(results):
    problems = []
    for release, record in RECORDS.items():
        wrong = {name for names in WRONG.get(release, {}).values() for name in names}
        for name, result in results.items():
            if (result == record[name][0]) == (name in wrong) or result != SCALED.get(name, result):
                problems.append(f"{name}: {release} gave {record[name][0]}, and today gives {result}")
    assert RECORDS and not problems, "\n".join(problems)


@pytest.mark.parametrize("level", [5, 6])
def test_a_call_gives_what_the_releases_gave(level, monkeypatch):
    def without_exact_forms(door, data, judge=Door.judge):
        door.takes_exact = False
        return judge(door, data)._replace(exact=b"")

    if level < 6:
        monkeypatch.setattr(Door, "judge", without_exact_forms)
    holders = {name: holder_of(call.hint) for name, call in CALLS.items()}
    results = {name: run_call(CALLS[name], holder, Fixture(holder)) for name, holder in holders.items()}
    if level < 6:
        for name in itertools.chain(*BELOW_LEVEL_6.values(), ["call: scaled by __post_init__"]):
            assert results.pop(name) == RECORDS["0.6.0"][name][0]
    check(results)


def test_a_program_gives_what_the_releases_gave():
    check({name: str(program()) for name, program in PROGRAMS.items()})


def test_snapshots_and_digests_are_those_of_the_releases():
    check(saved := {f"state: {name}": saved_state(value) for name, value in STATES.items()})
    for name, value in STATES.items():
        (holder := Fixture(holder_of(int)).service).restore(
            saved[f"state: {name}"].partition(" ")[2].encode()
        )
        assert describe(holder.item) == describe(value)


def test_the_log_of_a_release_gives_the_state_that_it_gave_then_even_a_wrong_one():
    for name, call in CALLS.items():
        (holder := holder_of(call.hint))._prepare()
        for release, record in RECORDS.items():
            if len(record[name]) == 1:  # The call has not reached the log.
                continue
            if release == "0.5.0" and sys.version_info[:2] != (3, 11) and name.startswith("post"):
                continue  # That release has let the interpreter decide which strings are times.
            result, method, command = record[name]
            holder._keeper_.set_recorded(True, None if release == "0.5.0" else holder._keeper_.shape)
            reply = getattr(holder, method)(paxos.Value(command.encode(), paxos.Position(1, 1, 0), 1, 1, 1))
            assert (describe(holder.item) if b'"ok"' in reply else REFUSED) == result, f"{release}: {name}"
