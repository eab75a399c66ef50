"""Runs `paxos sim` of the patched build."""

import os
import re
import signal
import subprocess
from pathlib import Path
from typing import NamedTuple

# A bug can make a run endless. That does not count as finding it.
SECONDS_MAX = 15


class Outcome(NamedTuple):
    """The seed and the failure are empty if no check failed."""

    seconds: float
    seed: str = ""
    failure: str = ""


def simulate(paxos: Path, bug: str | None, *options: str) -> Outcome:
    # Runs with archives take longer, and a run without a bug must come to its end.
    limit = SECONDS_MAX * (4 if "--archives" in options or not bug else 1)
    command = ["nice", "prlimit", f"--cpu={limit}", str(paxos), "-qq", "sim", *options]
    command += ["--planted", bug] if bug else []
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
        assert child.stdout
        output = child.stdout.read().decode(errors="replace")
        _, status, usage = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
    seconds = usage.ru_utime + usage.ru_stime
    if child.returncode == 0 or (bug and child.returncode in (-signal.SIGKILL, -signal.SIGXCPU)):
        return Outcome(seconds)
    if failure := re.search(r"(?m)^seed (\d+): ([^:\n]*)", output):
        return Outcome(seconds, failure[1], failure[2].removesuffix(" is broken"))
    raise SystemExit(f"{output}`{' '.join(command)}` exited with status {child.returncode}")
