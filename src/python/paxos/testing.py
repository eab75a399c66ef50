"""Runs your state machine in the deterministic simulator, from pytest or any other test.

    def test_bank():
        simulate(Bank, lambda random: Bank.deposit.encode(random.randrange(9)), invariants=[is_solvent])

Three replicas go through crashes, partitions, trimming, state transfers and jumps of the clock, without
sockets, threads or files. Replicas, replays and restored snapshots must agree on every reply and state.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from random import Random
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from . import _native
from ._machine import Adapter, StateMachine
from ._values import to_bytes

if TYPE_CHECKING:
    from typing_extensions import Buffer

__all__ = ["Counterexample", "Step", "simulate"]

M = TypeVar("M", bound=StateMachine)


class Counterexample(AssertionError):
    """What a simulation has found. An exception of your code is its __cause__."""

    seed: int


@dataclass(frozen=True)
class Step(Generic[M]):
    """What one value of the order has done."""

    before: M
    after: M
    command: bytes | None
    """None: the value only tells the time, so that timers fire."""
    reply: bytes


def simulate(
    machine: Callable[[], M],
    command: Callable[[Random], Buffer | str],
    *,
    invariants: Iterable[Callable[[M], object]] = (),
    step_invariants: Iterable[Callable[[Step[M]], object]] = (),
    previous_version: Callable[[], StateMachine] | None = None,
    seeds: range = range(1, 11),
) -> None:
    """Raises Counterexample with the first thing that goes wrong. Each seed has a few hundred commands.

    `machine` returns an empty state, and `command` makes up the next command. Draw keys from a small set, so
    that commands meet. An invariant fails by raising, or by returning something false other than None.
    `previous_version` is the release that runs now: both must treat all commands alike, and load each
    other's snapshots.
    """
    __tracebackhide__ = True  # for pytest
    if not seeds or seeds.step != 1 or seeds.start < 0:
        raise ValueError("seeds must be consecutive numbers, such as range(1, 11)")
    errors: list[BaseException] = []

    def recorded(function: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: object) -> Any:
            try:
                return function(*arguments)
            except BaseException as error:
                errors.append(error)
                raise

        return call

    def adapter(make: Callable[[], StateMachine]) -> Adapter:
        return _RecordingAdapter(make(), errors)

    def next_command(seed: int) -> bytes:
        made = command(Random(seed))
        return made.encode() if isinstance(made, str) else to_bytes(made)

    checks = [(_name(one), recorded(functools.partial(_holds, one, False))) for one in invariants]
    checks += [(_name(one), recorded(functools.partial(_holds, one, True))) for one in step_invariants]
    current = recorded(functools.partial(adapter, machine))
    previous = previous_version and recorded(functools.partial(adapter, previous_version))
    found = _native.simulate(current, previous, recorded(next_command), checks, (seeds[0], seeds[-1]))
    cause = errors[0] if errors else None
    if cause is not None and not isinstance(cause, Exception):
        raise cause  # such as KeyboardInterrupt
    if found is not None:
        seed, text = found
        if cause is not None and not text.startswith("after command"):
            text = f"{type(cause).__name__}: {cause}"
        error = Counterexample(f"seed {seed}: {text}. Repeat it with seeds=range({seed}, {seed + 1})")
        error.seed = seed
        raise error from cause


class _RecordingAdapter(Adapter):
    """Keeps each exception of the state machine, including those that a real replica would survive."""

    def __init__(self, machine: StateMachine, errors: list[BaseException]) -> None:
        super().__init__(machine)
        self._errors = errors

    def note(self, error: BaseException) -> None:
        self._errors.append(error)


def _holds(
    invariant: Callable[[Any], object], takes_step: bool, before: Adapter, after: Adapter, *value: Any
) -> bool:
    result = invariant(Step(before.machine, after.machine, *value) if takes_step else after.machine)
    return result is None or bool(result)


def _name(function: object) -> str:
    return getattr(function, "__name__", repr(function))
