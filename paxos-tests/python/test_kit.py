"""paxos.testing passes a correct service, and finds mistakes."""

import itertools

import paxos
import pytest
from paxos.testing import Counterexample, simulate
from test_services import Locks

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
