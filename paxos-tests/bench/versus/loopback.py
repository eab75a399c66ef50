"""The rounds of the loads on loopback. They run `paxos bench`, bench/typed.rs and programs of python/."""

import compileall
import contextlib
import functools
import itertools
import json
import os
import select
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from .builds import SUITE, Build, Failure
from .schedule import Round, blaming, in_slices, in_turn

TIMEOUT, QUIET_SECONDS = 40, 30
ports = itertools.cycle(range(10_000, 20_000, 10))


def streaming(old: Build, size: str, values: str) -> Round:
    options = f"--no-raw --size {size} --values {values}"
    return in_turn(lambda build: bench(old, build, options)["values_per_s"])


def failover(old: Build) -> Round:
    return in_turn(lambda build: bench(old, build, "failover --kills 2")["kill_gap_p50_ms"])


def catch_up(old: Build) -> Round:
    def measure(build: Build) -> float:
        figures = bench(old, build, "catch-up --behind 200000 --patience 10")
        if figures["catch_up_ms"] >= 10_000:
            raise Failure("the learner did not catch up within 10 s")
        return figures["catch_up_values_per_s"]

    return in_turn(measure)


def bench(old: Build, build: Build, options: str) -> dict[str, float]:
    """The older benchmark measures both builds, because a newer program accepts all its options."""
    driver = [old.programs / "bench"] if (old.programs / "bench").exists() else []
    command = [
        *map(str, [*driver, build.programs / "paxos"]),
        "bench",
        *options.split(),
        "--runs=1",
        "--json",
    ]
    result = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT)
    if result.returncode:
        raise Failure(f"`paxos bench` exited with status {result.returncode}\n{result.stderr}")
    figures: dict[str, float] = json.loads(result.stdout.partition("\n")[0])
    return figures


def rust_calls(_: Build, codec: str, in_flight: str, calls: str) -> Round:
    @contextlib.contextmanager
    def start(build: Build) -> Iterator[Callable[[], float]]:
        with server([*placement(in_flight == "1"), build.programs / "calls", "--serve", codec]) as ask:
            yield lambda: ask(f"{in_flight} {calls}")

    return in_slices(start, 12)


def python_calls(_: Build, measure: str) -> Round:
    @contextlib.contextmanager
    def start(build: Build) -> Iterator[Callable[[], float]]:
        with contextlib.ExitStack() as stack:
            job = [next(ports), stack.enter_context(tempfile.TemporaryDirectory())]
            command = ["env", f"PYTHONPATH={package(build)}", sys.executable, SUITE / "python/compare.py"]
            command = [*placement(measure == "latency"), *command]
            ask, *followers = [
                stack.enter_context(server([*command, "--serve", id, *job])) for id in (1, 2, 3)
            ]

            def at_the_leader() -> float:
                deadline = time.monotonic() + TIMEOUT
                while not ask("leads"):
                    if time.monotonic() > deadline:
                        raise Failure(f"node 1 did not lead within {TIMEOUT} s")
                    time.sleep(0.01)
                figure = ask(f"{measure} 0.04")
                for ask_follower in followers:
                    ask_follower("leads")  # The leader would go on without a follower that has died.
                return figure

            yield at_the_leader

    return in_slices(start, 6)


def quiet_writes(_: Build, *kinds: str) -> Round:
    """All services of both builds run at the same time, because they mostly wait."""

    def start(stack: contextlib.ExitStack, build: Build, kind: str) -> Callable[[], float]:
        """Returns a function that gives the kB/s since now."""
        job = [kind, next(ports), stack.enter_context(tempfile.TemporaryDirectory())]
        command = ["env", f"PYTHONPATH={package(build)}", sys.executable, SUITE / "python/quiet.py", *job]
        ask = stack.enter_context(server(command))
        with blaming(build):
            before, begun = ask("written"), time.monotonic()

        def rate() -> float:
            with blaming(build):
                return (ask("written") - before) / 1000 / (time.monotonic() - begun)

        return rate

    def run(builds: Sequence[Build]) -> list[list[float]]:
        with contextlib.ExitStack() as stack:
            sides = [[start(stack, build, kind) for kind in kinds] for build in builds]
            time.sleep(QUIET_SECONDS)
            return [[rate() for rate in side] for side in sides]

    return run


def placement(is_lone_call: bool) -> list[str]:
    """A lone call takes several times as long if the scheduler happens to wake another processor."""
    return ["taskset", "--cpu-list", str(max(os.sched_getaffinity(0)))] if is_lone_call else []


@functools.cache
def package(build: Build) -> Path:
    directory = Path(tempfile.mkdtemp())
    command = [build.tree / "paxos-tests/python/assemble.sh", directory]
    subprocess.run(command, env=os.environ | {"BUILT": str(build.programs)}, check=True)
    compileall.compile_dir(directory, quiet=1)
    return directory


@contextlib.contextmanager
def server(command: list[Any]) -> Iterator[Callable[[str], float]]:
    """Runs a program that answers each line with a number."""
    pipe = subprocess.PIPE
    with (
        tempfile.TemporaryFile("w+") as log,
        subprocess.Popen(list(map(str, command)), stdin=pipe, stdout=pipe, stderr=log, bufsize=0) as child,
    ):

        def ask(request: str) -> float:
            if answer := answer_of(child, request):
                return float(answer)
            log.seek(0)
            raise Failure(f"the load gave no answer to '{request}'\n{log.read()[-2000:]}")

        try:
            yield ask
        finally:
            child.kill()


def answer_of(child: subprocess.Popen[bytes], request: str) -> bytes:
    """Writes a line and reads one. The answer is empty if the child has exited, or stays silent."""
    assert child.stdin and child.stdout
    with contextlib.suppress(BrokenPipeError):
        child.stdin.write(f"{request}\n".encode())
    return child.stdout.readline() if select.select([child.stdout], [], [], TIMEOUT)[0] else b""
