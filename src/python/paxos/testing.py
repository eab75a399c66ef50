"""Tests for your service. A Fixture is for unit tests, and simulate() runs the deterministic simulator.

    def test_bank():
        simulate(Bank, lambda random: Bank.deposit.encode(random.randrange(9)), invariants=[is_solvent])

Three replicas go through crashes, partitions, trimming, state transfers and jumps of the clock, without
sockets or threads. Replicas, replays and restored snapshots must agree on every reply and state. A Service
must also do the same in processes with other hash seeds and time zones, and its queries must change
nothing.
"""

from __future__ import annotations

import functools
import os
import warnings
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from random import Random
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from . import _native
from ._fixture import Fixture
from ._machine import Adapter, Apply, StateMachine
from ._typed._adapter import ServiceAdapter, is_service
from ._typed.kit import _replay
from ._typed.kit._kit_door import KitDoor
from ._typed.kit._query_check import QueryCheck
from ._typed.kit._undo import apply_or_undo
from ._values import Value, to_bytes

if TYPE_CHECKING:
    from typing_extensions import Buffer

    from ._typed.state._state import NewField

__all__ = ["Counterexample", "Fixture", "Step", "simulate"]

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
    queries: Iterable[Callable[[M, Random], object]] = (),
    previous_version: Callable[[], StateMachine] | None = None,
    seeds: range = range(1, 11),
) -> None:
    """Raises Counterexample with the first thing that goes wrong. Each seed has a few hundred commands.

    `machine` returns an empty state, and `command` makes up the next command. Draw keys from a small set, so
    that commands meet. An invariant fails by raising, or by returning something false other than None.
    Each @query of a Service runs with arguments from the commands, and `queries` adds reads of your own.
    `previous_version` is the release that runs now. The kit then rehearses the deploy, its rollback and the
    upgrade: both releases must treat all commands alike, and load each other's snapshots.
    """
    __tracebackhide__ = True  # for pytest
    if not seeds or seeds.step != 1 or seeds.start < 0:
        raise ValueError("seeds must be consecutive numbers, such as range(1, 11)")
    if _replay.IS_CHILD in os.environ:
        raise SystemExit("its module calls simulate() while it is imported")
    errors: list[BaseException] = []
    histories: list[list[_replay.Event]] = []
    door = KitDoor()

    def recorded(function: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: object) -> Any:
            try:
                return function(*arguments)
            except BaseException as error:
                errors.append(error)
                raise

        return call

    def adapter(make: Callable[[], StateMachine]) -> Adapter:
        subject = make()
        if not is_service(subject):
            return _KitAdapter(subject, errors, door)
        made = _RecordingAdapter(subject, errors, door)
        if make is machine:
            door.follow(made)
            histories.append(made.history)
        return made

    def next_command(seed: int) -> bytes:
        made = command(Random(seed))
        return door.judge(made.encode() if isinstance(made, str) else to_bytes(made))

    checks = [(_name(one), recorded(functools.partial(_holds, one, False))) for one in invariants]
    checks += [(_name(one), recorded(functools.partial(_holds, one, True))) for one in step_invariants]
    current = recorded(functools.partial(adapter, machine))
    previous = previous_version and recorded(functools.partial(adapter, previous_version))
    runs: list[tuple[int, list[_replay.Event]]] = []
    queries = list(queries)
    for seed in seeds:
        reads = QueryCheck(queries, seed)
        every_check = [*checks, ("queries succeed and change nothing", recorded(reads))]
        found = _native.simulate(current, previous, recorded(next_command), every_check, (seed, seed))
        cause = errors[0] if errors else None
        if cause is not None and not isinstance(cause, Exception):
            raise cause  # such as KeyboardInterrupt
        if found is not None:
            _, text = found
            if cause is not None and not text.startswith("after command"):
                text = f"{type(cause).__name__}: {cause}"
            raise _counterexample(seed, f"{text}: {reads.finding}" if reads.finding else text) from cause
        # The longest history with an upgrade, and the longest without one.
        longest = {
            any(one.method == "on_upgrade" for one in each): each for each in sorted(histories, key=len)
        }
        runs += [(seed, history) for history in longest.values()]
        histories.clear()
    if runs:
        _compare_processes(machine, runs)


def _compare_processes(machine: Callable[[], Any], runs: list[tuple[int, list[_replay.Event]]]) -> None:
    __tracebackhide__ = True
    try:
        if difference := _replay.find_difference(machine, [history for _, history in runs]):
            raise _counterexample(runs[difference[0]][0], difference[1])
    except _replay.NotReplayed as error:
        warnings.warn(
            f"the kit cannot look for loops over sets, because a new process lacks the service ({error}); "
            "define it at the top level of a module, or install cloudpickle",
            RuntimeWarning,
            stacklevel=3,
        )


def _counterexample(seed: int, text: str) -> Counterexample:
    error = Counterexample(f"seed {seed}: {text}. Repeat it with seeds=range({seed}, {seed + 1})")
    error.seed = seed
    return error


class _KitAdapter(Adapter):
    """Keeps each exception of the state machine, including those that a real replica would survive. A command
    that the door has refused does not reach the state machine."""

    def __init__(self, machine: StateMachine, errors: list[BaseException], door: KitDoor) -> None:
        super().__init__(machine)
        self._errors, self._door = errors, door

    def note(self, error: BaseException) -> None:
        self._errors.append(error)

    def begin_batch(self) -> tuple[Apply, Apply]:
        appliers = super().begin_batch()

        def apply(command: Value) -> object:
            reply = self._door.refusals.get(command.bytes)
            return self._apply(command, *appliers) if reply is None else reply

        return apply, apply

    def _apply(self, command: Value, apply: Apply, apply_judged: Apply) -> object:
        return apply(command)


class _RecordingAdapter(_KitAdapter, ServiceAdapter):
    """Also records the calls of a typed service, so that other processes can repeat them."""

    def __init__(self, machine: StateMachine, errors: list[BaseException], door: KitDoor) -> None:
        super().__init__(machine, errors, door)
        self._is_recording = True
        self.history: list[_replay.Event] = []
        """What has changed the state, until the first restore."""
        super().set_switches(has_level_7=True, undoes_rejections=True)

    def set_switches(self, has_level_7: bool, undoes_rejections: bool) -> None:
        """The service keeps the rules of a new cluster, whatever level the simulated log has."""

    def _apply(self, command: Value, apply: Apply, apply_judged: Apply) -> object:
        is_judged = self.shape is not None and self._door.has_judged(command.bytes)
        self._record("_apply_judged_" if is_judged else "apply", command)
        return apply_or_undo(self, apply_judged if is_judged else apply, command, _native.TimersCopy)

    def on_timer(self, key: bytes) -> None:
        self._record("on_timer", key)
        super().on_timer(key)

    def on_upgrade(self, version: int) -> None:
        self._record("on_upgrade", version)
        super().on_upgrade(version)

    def set_version(self, version: int) -> None:
        self._record("set_version", version)
        super().set_version(version)

    def set_recorded_shape(self, has_shapes: bool, shape: str | None) -> tuple[int, list[NewField]]:
        self._record("set_recorded_shape", has_shapes, None)
        return super().set_recorded_shape(has_shapes, shape)

    def restore(self, stream: _native.Stream) -> None:
        self._is_recording = False
        super().restore(stream)

    def _record(self, method: str, *arguments: object) -> None:
        if self._is_recording:
            self.history.append(
                _replay.Event(method, arguments, _native.timers_now() if self.has_timers else 0)
            )


def _holds(
    invariant: Callable[[Any], object], takes_step: bool, before: Adapter, after: Adapter, *value: Any
) -> bool:
    subject = Step(before.machine, after.machine, *value) if takes_step else after.machine
    result = before.read(before.machine, lambda _: after.read(after.machine, lambda _: invariant(subject)))
    return result is None or bool(result)


def _name(function: object) -> str:
    return getattr(function, "__name__", repr(function))
