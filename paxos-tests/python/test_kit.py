"""paxos.testing passes a correct service, and finds mistakes."""

import collections
import datetime
import itertools

import paxos
import pytest
from paxos.testing import Counterexample, simulate
from test_services import Locks

pytestmark = pytest.mark.computes
ONE = range(1, 2)


def command(random):
    name, owner = random.choice("ab"), random.choice(["ada", "bob"])
    if random.random() < 0.2:
        return Locks.release.encode(name, owner)
    return Locks.acquire.encode(name, owner, random.choice([0.1, 60]))


def every_lock_expires(locks):
    return locks.timers.count() == len(locks.owners)


def tokens_never_fall(step):
    assert step.after.token >= step.before.token


def test_the_lock_service_passes():
    checks = {"invariants": [every_lock_expires], "step_invariants": [tokens_never_fall]}
    simulate(Locks, command, **checks, previous_version=Locks, seeds=ONE)


def test_a_broken_invariant_is_found():
    class Forgets(Locks):
        def on_timer(self, name):
            self.token = 0

    with pytest.raises(Counterexample, match='seed 1: .* "tokens_never_fall" is broken') as raised:
        simulate(Forgets, command, step_invariants=[tokens_never_fall], seeds=ONE)
    assert isinstance(raised.value.__cause__, AssertionError)


def test_a_command_that_is_not_deterministic_is_found():
    numbers = itertools.count()

    class Counts(Locks):
        @paxos.command
        def release(self, name: str, owner: str) -> None:
            self.token = next(numbers)

    with pytest.raises(Counterexample, match="release.*another digest"):
        simulate(Counts, command, seeds=ONE)


def test_an_exception_is_the_cause():
    class Fails(Locks):
        @paxos.command
        def release(self, name: str, owner: str) -> None:
            del self.owners["none"]

    for machine, cause in [(Fails, KeyError), (lambda: 1 / 0, ZeroDivisionError)]:
        with pytest.raises(Counterexample, match=cause.__name__) as raised:
            simulate(machine, command, seeds=ONE)
        assert isinstance(raised.value.__cause__, cause)


class Team(paxos.Service):
    members, notes = [], "x" * 40_000
    visits = collections.defaultdict(int)

    def __init__(self, order=sorted):
        self.is_sorted = order is sorted

    @paxos.command
    def choose(self, names: list[str]) -> None:
        self.members = sorted(set(names)) if self.is_sorted else list(set(names))

    @paxos.query
    def visits_of(self, name: str) -> int:
        return self.visits[name]


def choose(random):
    return Team.choose.encode([f"name {random.randrange(9)}" for _ in range(3)])


@pytest.mark.filterwarnings("error")
def test_a_large_state_and_a_lookup_in_a_defaultdict_pass():
    simulate(Team, choose, seeds=ONE)


def test_a_loop_over_a_set_is_found():
    class Local(paxos.Service):
        @paxos.command
        def choose(self, names: list[str]) -> str:
            return set(names).pop()

    for machine, what in [(lambda: Team(list), "the attribute `members`"), (Local, "the reply")]:
        with pytest.raises(Counterexample, match=f"choose.*{what} differs between processes"):
            simulate(machine, choose, seeds=ONE)


def test_a_date_in_the_time_zone_of_the_host_is_found():
    class Diary(paxos.Service):
        @paxos.command
        def choose(self, names: list[str]) -> datetime.date:
            return datetime.date.fromtimestamp(len(names))

    with pytest.raises(Counterexample, match="the reply differs between processes.*time zone"):
        simulate(Diary, choose, seeds=ONE)


def test_a_query_that_changes_the_state_is_found():
    class Forgets(Locks):
        @paxos.query
        def owner(self, name: str) -> str:
            return self.owners.pop(name)

    with pytest.raises(Counterexample, match=r"owner\(\) has changed the attribute `owners`"):
        simulate(Forgets, command, seeds=ONE)
    with pytest.raises(Counterexample, match="only commands and timers may change `token`"):
        simulate(Locks, command, queries=[lambda locks, _: setattr(locks, "token", 0)], seeds=ONE)


def test_a_deploy_is_rehearsed():
    class Careful(Locks):
        service_versions, releases, SINCE = (1, 2), 0, 2

        @paxos.command
        def release(self, name: str, owner: str, weight: int = 1) -> None:
            super().release(name, owner)
            self.releases += weight if self.service_version >= self.SINCE else 0

    simulate(Careful, command, previous_version=Locks, seeds=ONE)
    for change, finding in [({"SINCE": 1}, "another digest"), ({"token": 5}, "`state.token`")]:
        with pytest.raises(Counterexample, match=finding):
            simulate(type("Hasty", (Careful,), change), command, previous_version=Locks, seeds=ONE)
