"""Lets the simulator look for planted bugs, one bug on each core at a time.

Fails if a bug is not found, if its patch is stale, or if the simulator fails without any bug.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import SimpleQueue
from typing import NamedTuple

from build import HERE, PatchedCopy
from patches import StaleError

ROOT = HERE.parent.parent
RESULTS = HERE / "results.tsv"
NOT_FOUND = "not found"
# A bug is searched for in the layouts that the first matching prefix of its name selects.
OPTIONS = {
    "service-": "--service",
    "nodes-": "--nodes",
    "members-": "--members",
    "life-": "--life-cycles",
    "": "--roles",
}
# These names plant nothing, and so must find nothing.
CONTROLS = [*OPTIONS]


class Result(NamedTuple):
    """A row of results.tsv."""

    bug: str
    seed: str
    seconds: str
    found_as: str


def look_for(paxos: Path, bug: str, seconds: int, core: int) -> Result:
    """Sweeps seeds until one fails or the CPU time is used up."""
    command = ["prlimit", f"--cpu={seconds}", "taskset", "-c", str(core), str(paxos)]
    command += ["-qq", "sim", "--first", "--seeds", "100000000"]
    command += [next(option for prefix, option in OPTIONS.items() if bug.startswith(prefix))]
    command += [] if bug in CONTROLS else ["--planted", bug]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
        assert child.stdout
        output = child.stdout.read().decode(errors="replace")
        _, status, usage = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
    spent = f"{usage.ru_utime + usage.ru_stime:.1f}"
    if failure := re.search(r"(?m)^seed (\d+): ([^:\n]*)", output):
        return Result(bug, failure[1], spent, failure[2].removesuffix(" is broken"))
    if child.returncode in (-signal.SIGKILL, -signal.SIGXCPU):
        return Result(bug, "", spent, NOT_FOUND)
    return Result(bug, "", spent, f"the simulator exited with status {child.returncode}")


def search(paxos: Path, bugs: list[str], seconds: int) -> list[Result]:
    cores: SimpleQueue[int] = SimpleQueue()
    for core in os.sched_getaffinity(0):
        cores.put(core)

    def on_free_core(bug: str) -> Result:
        core = cores.get()
        try:
            return look_for(paxos, bug, seconds, core)
        finally:
            cores.put(core)

    results = []
    print("| bug | seed | core-seconds | found as |\n|---|--:|--:|---|")
    pool = ThreadPoolExecutor(cores.qsize())
    try:
        for result in pool.map(on_free_core, bugs):
            if result.bug not in CONTROLS:
                print("| `{}` | {} | {} | {} |".format(*result), flush=True)
                results.append(result)
            elif result.found_as != NOT_FOUND:
                sys.exit(f"nothing is planted, and yet: seed {result.seed or '?'}: {result.found_as}")
    finally:
        pool.shutdown(cancel_futures=True)
    return results


def last_commit(field: str) -> str:
    return subprocess.check_output(["git", "log", "-1", f"--format={field}"], cwd=ROOT, text=True).strip()


def sample(bugs: list[str], count: int) -> list[str]:
    """Some of the bugs that were found within a second. Each commit gets different ones."""
    lines = RESULTS.read_text().splitlines()
    rows = [Result(*line.split("\t")) for line in lines if not line.startswith("#")]
    quick = [row.bug for row in rows if row.seed and float(row.seconds) < 1 and row.bug in bugs]
    first = int(last_commit("%ct")) % len(quick)
    return (quick[first:] + quick[:first])[:count]


def save(results: list[Result]) -> None:
    head = f"# Measured on commit {last_commit('%h')}. A bug without a seed was not found in that time.\n"
    head += "# bug\tseed\tcore-seconds\tfound as\n"
    RESULTS.write_text(head + "".join("\t".join(result) + "\n" for result in results))


def positive(word: str) -> int:
    if int(word) < 1:
        raise ValueError(word)
    return int(word)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="planted.sh", description=__doc__)
    parser.add_argument("seconds", nargs="?", type=positive, default=60, help="CPU time per bug (60)")
    parser.add_argument("bugs", nargs="*", help="the bugs to look for (all)")
    parser.add_argument("--profile", default="release", help="the cargo profile (release)")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--sample", type=positive, metavar="COUNT", help="look for a few quick bugs")
    mode.add_argument("--save", action="store_true", help="look for all bugs, and rewrite results.tsv")
    mode.add_argument("--check", action="store_true", help="only check that the patches apply")
    mode.add_argument("--compile", action="store_true", help="only check that they apply and compile")
    mode.add_argument("--traces", action="store_true", help="let `wire check` look for bugs in traces")
    args = parser.parse_args()
    if args.save and args.bugs:
        parser.error("--save takes no list of bugs")
    for bug in args.bugs:
        if not (HERE / f"bugs/{bug}.patch").exists():
            parser.error(f"{HERE}/bugs has no {bug}.patch")
    return args


def main() -> bool:
    args = arguments()
    try:
        copy = PatchedCopy(ROOT)
    except StaleError as error:
        sys.exit(f"switch.patch is stale: {error}")
    package = ["-p", "paxos", "--profile", args.profile]
    if not args.check:
        copy.compile("check" if args.compile else "build", *package, "--bin", "paxos")
    for name, reason in copy.stale.items():
        print(f"{name}.patch is stale: {reason}", file=sys.stderr)
    if args.check or args.compile:
        print(f"{len(copy.bugs)} of {len(copy.bugs) + len(copy.stale)} patches fit")
        return not copy.stale
    if args.traces:
        tests = ["-p", "paxos-tests", "--profile", args.profile]
        return copy.cargo("test", *tests, "--test", "check", "--", "--nocapture").returncode == 0

    wanted = sample(copy.bugs, args.sample) if args.sample else args.bugs or [*copy.bugs, *copy.stale]
    control = [name for name in CONTROLS if not args.sample and any(bug.startswith(name) for bug in wanted)]
    paxos = copy.target / ("debug" if args.profile in ("dev", "test") else args.profile) / "paxos"
    results = search(paxos, control + [bug for bug in wanted if bug not in copy.stale], args.seconds)
    if args.save:
        save(results)
    found = sum(1 for result in results if result.seed)
    print(f"\n{found} of {len(wanted)} found")
    return found == len(wanted)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
