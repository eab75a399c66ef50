"""Alternates the sides in the rounds of a load."""

import collections
import concurrent.futures
import contextlib
import itertools
import math
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from .builds import Build, Failure

# Takes the builds in the order of their turns, and returns the figures of each.
Round = Callable[[Sequence[Build]], list[list[float]]]
# The figures by side and round.
Results = list[list[list[float]]]
# Yields the figures of one side, step by step.
Steps = Generator[list[float], None, None]

# The helpers of lib/lab.py report their faults with assertions.
FAULTS = AssertionError, EOFError, Failure, OSError, subprocess.SubprocessError, ValueError, KeyError


@dataclass(frozen=True)
class Site:
    """The directories in which the servers of a comparison keep their data."""

    disk: Path
    memory: Path


def alternate(
    run: Round, builds: Sequence[Build], rounds: int | None, seconds: float, lanes: int = 1
) -> Results:
    """Makes this many rounds, or else as many as fit the time. Returns each build's figures by round.

    A load that mostly waits has several lanes, which make their rounds at the same time.
    """
    pairs: list[dict[int, list[float]]] = []
    numbers, failed, begun = itertools.count(), threading.Event(), time.monotonic()

    def fill_lane() -> None:
        for done, number in enumerate(numbers, 1):
            if failed.is_set() or rounds is not None and number >= rounds:
                return
            order = [(number + turn) % len(builds) for turn in range(len(builds))]
            pair = {}
            for side, figures in zip(order, run([builds[side] for side in order]), strict=True):
                with blaming(builds[side]):
                    pair[side] = [checked(figure) for figure in figures]
            pairs.append(pair)
            if rounds is None and (time.monotonic() - begun) * (done + 1) / done > seconds:
                return

    with concurrent.futures.ThreadPoolExecutor(lanes) as pool:
        for lane in concurrent.futures.as_completed([pool.submit(fill_lane) for _ in range(lanes)]):
            if fault := lane.exception():
                failed.set()
                raise fault
    return [[pair[side] for pair in pairs] for side in range(len(builds))]


def in_turn(measure: Callable[[Build], float]) -> Round:
    """A round in which each build runs once."""

    def run(builds: Sequence[Build]) -> list[list[float]]:
        figures = []
        for build in builds:
            with blaming(build):
                figures.append([measure(build)])
        return figures

    return run


def in_slices(
    start: Callable[[Build], contextlib.AbstractContextManager[Callable[[], float]]], slices: int
) -> Round:
    """A round in which both builds start a cluster, and then take many short turns.

    The speed of a machine drifts within seconds, and short turns let both builds feel that alike. The
    turns of a round share the luck of their processes, so they count as one figure.
    """

    def run(builds: Sequence[Build]) -> list[list[float]]:
        with contextlib.ExitStack() as clusters:
            meters = []
            for build in builds:
                with blaming(build):
                    meters.append(clusters.enter_context(start(build)))
            figures: list[list[float]] = [[], []]
            for side in [0, 1] + [1, 0, 0, 1] * (slices // 2):
                with blaming(builds[side]):
                    figures[side].append(checked(meters[side]()))
        # The first turn of each build only warms it up.
        return [[statistics.geometric_mean(turns[1:])] for turns in figures]

    return run


def in_steps(measure: Callable[[Build], Steps]) -> Round:
    """A round in which the sides take turns in each step, and another side begins the next step."""

    def run(builds: Sequence[Build]) -> list[list[float]]:
        figures: list[list[float]] = [[] for _ in builds]
        with contextlib.ExitStack() as stack:
            steps = [stack.enter_context(contextlib.closing(measure(build))) for build in builds]
            sides = collections.deque(range(len(builds)))
            while sides:
                for side in list(sides):
                    with blaming(builds[side]):
                        step = next(steps[side], None)
                    if step is None:
                        sides.remove(side)
                    figures[side] += step or []
                sides.rotate(-1)
        return figures

    return run


def checked(figure: object) -> float:
    if not isinstance(figure, int | float) or not 0 < figure < math.inf:
        raise Failure(f"the load has measured {figure}")
    return figure


@contextlib.contextmanager
def blaming(build: Build) -> Iterator[None]:
    try:
        yield
    except FAULTS as fault:
        raise Failure(f"{build.name}: {fault}") from fault
