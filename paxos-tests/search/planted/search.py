"""Lets the simulator look for planted bugs, one bug on each core at a time.

Fails if a patch is stale, if a scenario passes with the bug that it names, if neither the search nor a
scenario catches a bug, or if the simulator fails without any bug. With --outer it instead fails unless the
test that each patch names passes without the bug, and fails with it.
"""

import argparse
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from build import HERE, OuterCopy, PatchedCopy, SimulatorCopy
from named_tests import read_tests, run_tests
from patches import StaleError
from scenarios import Scenario, read_scenarios
from sweep import Result, Sweeper

ROOT = HERE.parents[2]
RESULTS = HERE / "results.tsv"


def run_scenarios(paxos: Path, scenarios: list[Scenario]) -> bool:
    problems = [(scenario.bug, problem) for scenario in scenarios if (problem := scenario.problem(paxos))]
    for bug, problem in problems:
        print(f"FAIL: the scenario of {bug} {problem}", file=sys.stderr)
    print(f"{len(scenarios) - len(problems)} of {len(scenarios)} scenarios catch their bugs\n")
    return not problems


def search(paxos: Path, bugs: list[str], seconds: int) -> list[Result]:
    sweeper, results = Sweeper(paxos), []
    print("| bug | layout | seed | core-seconds | found as |\n|---|---|--:|--:|---|")
    pool = ThreadPoolExecutor(len(os.sched_getaffinity(0)))
    try:
        for result in pool.map(lambda bug: sweeper.look_for(bug, seconds), bugs):
            print("| `{}` | {} | {} | {} | {} |".format(*result), flush=True)
            results.append(result)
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
    head += "# bug\tlayout\tseed\tcore-seconds\tfound as\n"
    RESULTS.write_text(head + "".join("\t".join(result) + "\n" for result in results))


def positive(word: str) -> int:
    if int(word) < 1:
        raise ValueError(word)
    return int(word)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="search/planted/run.sh", description=__doc__)
    parser.add_argument("seconds", nargs="?", type=positive, default=60, help="CPU time per bug (60)")
    parser.add_argument("bugs", nargs="*", help="the bugs to look for (all)")
    parser.add_argument("--profile", default="planted", help="the cargo profile (see profile.toml)")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--sample", type=positive, metavar="COUNT", help="look for a few quick bugs")
    mode.add_argument("--save", action="store_true", help="look for all bugs, and rewrite results.tsv")
    mode.add_argument("--scenarios", action="store_true", help="only run the scenarios that name a bug")
    mode.add_argument("--check", action="store_true", help="only check that all patches fit")
    mode.add_argument("--compile", action="store_true", help="only check that those of bugs/ compile")
    mode.add_argument("--traces", action="store_true", help="let `wire check` look for bugs in traces")
    mode.add_argument("--outer", nargs="*", metavar="BUG", help="let the tests catch the bugs of outer/")
    args = parser.parse_args()
    if args.save and args.bugs:
        parser.error("--save takes no list of bugs")
    for directory, bugs in ("bugs", args.bugs), ("outer", args.outer or []):
        for bug in bugs:
            if not (HERE / directory / f"{bug}.patch").exists():
                parser.error(f"{HERE / directory} has no {bug}.patch")
    return args


def report_stale(*copies: PatchedCopy) -> bool:
    """Returns whether all patches fit."""
    stale = [problem for copy in copies for problem in copy.stale.items()]
    for name, reason in stale:
        print(f"{name}.patch is stale: {reason}", file=sys.stderr)
    fitting = sum(len(copy.bugs) for copy in copies)
    print(f"{fitting} of {fitting + len(stale)} patches fit")
    return not stale


def main() -> bool:
    args = arguments()
    outer = OuterCopy(ROOT)
    named_tests = read_tests(outer, HERE / "outer")
    if args.outer is not None:
        are_caught = run_tests(outer, named_tests, args.outer)
        return report_stale(outer) and are_caught
    try:
        copy = SimulatorCopy(ROOT)
    except StaleError as error:
        sys.exit(f"switch.patch is stale: {error}")
    scenarios = read_scenarios(ROOT)
    named = {scenario.bug for scenario in scenarios}
    if unknown := named - {*copy.bugs, *copy.stale}:
        sys.exit(f"scenarios name bugs that have no patch: {', '.join(sorted(unknown))}")
    if args.check:
        return report_stale(copy, outer)
    package = ["-p", "paxos", "--profile", args.profile]
    copy.compile("check" if args.compile else "build", *package, "--bin", "paxos")
    all_fit = report_stale(copy)
    if args.compile:
        return all_fit
    if args.traces:
        tests = ["-p", "paxos-tests", "--profile", args.profile]
        return copy.cargo("test", *tests, "--test", "check", "--", "--nocapture").returncode == 0

    paxos = copy.target / ("debug" if args.profile in ("dev", "test") else args.profile) / "paxos"
    wanted = args.bugs or [*copy.bugs, *copy.stale]
    bugs = [bug for bug in wanted if bug not in copy.stale]
    is_sound = run_scenarios(paxos, [one for one in scenarios if one.bug in bugs]) and bugs == wanted
    if args.scenarios:
        return is_sound
    results = search(paxos, sample(bugs, args.sample) if args.sample else bugs, args.seconds)
    if args.save:
        save(results)
    missed = {result.bug for result in results if not result.seed}
    print(f"\n{len(results) - len(missed)} of {len(results)} found")
    for bug in sorted(missed - named):
        print(f"{bug} was not found, and no scenario names it", file=sys.stderr)
    return is_sound and missed <= named


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
