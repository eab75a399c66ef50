"""Alternates two builds in the rounds of a load."""

import concurrent.futures
import contextlib
import itertools
import math
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence

from .builds import Build, Failure

# Takes the builds in the order of their turns, and returns the figures of each.
Round = Callable[[Sequence[Build]], list[list[float]]]

# The helpers of lib/lab.py report their faults with assertions.
FAULTS = AssertionError, Failure, OSError, subprocess.SubprocessError, ValueError, KeyError


def alternate(
    run: Round, builds: Sequence[Build], rounds: int | None, seconds: float, lanes: int = 1
) -> list[list[list[float]]]:
    """Makes this many rounds, or else as many as fit the time. Returns each build's figures by round.

    A load that mostly waits has several lanes, which make their rounds at the same time.
    """
    pairs: list[dict[int, list[float]]] = []
    numbers, failed, begun = itertools.count(), threading.Event(), time.monotonic()

    def fill_lane() -> None:
        for done, number in enumerate(numbers, 1):
            if failed.is_set() or rounds is not None and number >= rounds:
                return
            order = (1, 0) if number % 2 else (0, 1)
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
    return [[pair[side] for pair in pairs] for side in (0, 1)]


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
