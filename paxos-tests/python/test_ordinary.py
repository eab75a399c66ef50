"""Ordinary programs give the results of the previous release, and stored commands replay as they did."""

import json
import sys
from pathlib import Path

import paxos
from ordinary import CALLS, PROGRAMS, REFUSED, STATES, describe, holder_of, run_call, saved_state
from paxos.testing import Fixture

RECORDS = {
    path.stem: {name: rest for name, *rest in map(json.loads, path.read_text().splitlines())}
    for path in sorted(Path(__file__).with_name("recorded").glob("*.jsonl"))
}
"""Of older releases only the calls that reached the log are kept, because other rules replay those."""
PREVIOUS = max(RECORDS, key=lambda version: [*map(int, version.split("."))])
SCALED = [f"call: scaled by {way}" for way in ("__post_init__", "a validator", "__setattr__", "__init__")]


def check(results):
    assert results == {name: RECORDS[PREVIOUS][name][0] for name in results}


def test_a_call_gives_what_the_releases_gave():
    holders = {name: holder_of(call.hint) for name, call in CALLS.items()}
    check({name: run_call(CALLS[name], holder, Fixture(holder)) for name, holder in holders.items()})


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
            if len(record.get(name, ())) < 3:  # The call has not reached the log.
                continue
            if release == "0.5.0" and sys.version_info[:2] != (3, 11) and name.startswith("post"):
                continue  # That release has let the interpreter decide which strings are times.
            result, method, command = record[name]
            holder._keeper_.set_recorded(True, None if release == "0.5.0" else holder._keeper_.shape)
            reply = getattr(holder, method)(paxos.Value(command.encode(), paxos.Position(1, 1, 0), 1, 1, 1))
            assert (describe(holder.item) if b'"ok"' in reply else REFUSED) == result, f"{release}: {name}"
