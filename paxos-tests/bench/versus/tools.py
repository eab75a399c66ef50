"""The rounds of the load `tools`: short commands against three idle nodes, as `paxos init` sets them up."""

import contextlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence

from .builds import Build, Failure
from .loopback import TIMEOUT, package, ports
from .schedule import Round, blaming

VALUES, REPEATS = 200_000, 5
IMPORT = """
import statistics, sys, timeit
from paxos.remote import Remote

producer, batch = Remote(sys.argv[1]).producer(7, sequence=0), [b"v" * 63] * 10_000
print(1000 * statistics.median(timeit.repeat(lambda: producer.submit(*batch), number=1, repeat=7)))
"""


def tools(_: Build) -> Round:
    def run(builds: Sequence[Build]) -> list[list[float]]:
        figures = []
        for build in builds:
            with blaming(build), contextlib.ExitStack() as stack:
                figures.append(measure(stack, build))
        return figures

    return run


def measure(stack: contextlib.ExitStack, build: Build) -> list[float]:
    """Returns the milliseconds for one value, for many as JSON, and for the batch of a producer."""
    directory, port = stack.enter_context(tempfile.TemporaryDirectory()), next(ports)
    paxos, gateway = str(build.programs / "paxos"), f"127.0.0.1:{port}"

    def run(command: list[str], stdin: str = "", stdout: int = subprocess.DEVNULL) -> str:
        pipe = subprocess.PIPE
        result = subprocess.run(
            command, cwd=directory, input=stdin, stdout=stdout, stderr=pipe, text=True, timeout=TIMEOUT
        )
        if result.returncode:
            raise Failure(f"a command exited with status {result.returncode}\n{result.stderr}")
        return result.stdout

    def start(*arguments: str) -> None:
        command = [paxos, *arguments]
        stack.callback(
            stack.enter_context(subprocess.Popen(command, cwd=directory, stderr=subprocess.DEVNULL)).kill
        )

    def read(*options: str) -> float:
        times = []
        for _ in range(REPEATS):
            begun = time.monotonic()
            run([paxos, "learner", "auto", "paxos.conf", "--until-now", *options])
            times.append(1000 * (time.monotonic() - begun))
        return statistics.median(times)

    run([paxos, "init", *(f"127.0.0.1:{port + 2 * at}" for at in range(3))])
    for id in "123":
        start("node", id, "paxos.conf")
    run([paxos, "client", "1", "paxos.conf"], "first\n")
    one_value = read()
    run([paxos, "client", "2", "paxos.conf"], ("v" * 63 + "\n") * VALUES)
    as_json = read("--format", "json")
    start("gateway", "paxos.conf", "--http", gateway)
    python = ["env", f"PYTHONPATH={package(build)}", sys.executable, "-c", IMPORT, f"http://{gateway}"]
    return [one_value, as_json, float(run(python, stdout=subprocess.PIPE))]
