"""Compares the simulator's hashes of two builds."""

import concurrent.futures
import os
import subprocess
from collections.abc import Sequence

from .builds import Build, Failure

# The seeds of a family continue each other's runs, so a process takes a whole family.
FAMILY = 16


def compare(builds: Sequence[Build], seeds: range) -> int:
    """Prints the result, and returns the exit status."""
    jobs = [(build, family) for family in families(seeds) for build in builds]
    pool = concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0)))
    try:
        parts = list(pool.map(lambda job: simulate(*job), jobs))
    finally:
        pool.shutdown(cancel_futures=True)
    old, new = ({seed: line for part in parts[side::2] for seed, line in part.items()} for side in (0, 1))
    print(f"old: {builds[0].name}\nnew: {builds[1].name}\n")
    differing = [seed for seed in seeds if old[seed] != new[seed]]
    failing = [[seed for seed in seeds if not lines[seed].startswith("ok ")] for lines in (old, new)]
    print(f"Seeds {seeds[0]} to {seeds[-1]}: {len(seeds) - len(differing)} of {len(seeds)} hashes are equal.")
    if differing:
        print("These seeds DIFFER:", *differing)
        print(f"To see where, compare the output of `sim --seed {differing[0]}` of these programs:")
        print(*(f"    {build.programs / 'paxos'}" for build in builds), sep="\n")
    for build, failed in zip(builds, failing, strict=True):
        if failed:
            print(f"These seeds FAIL with {build.name}:", *failed)
    return int(bool(differing) or any(failing))


def families(seeds: range) -> list[range]:
    firsts = range(seeds.start - seeds.start % FAMILY, seeds.stop, FAMILY)
    return [range(max(first, seeds.start), min(first + FAMILY, seeds.stop)) for first in firsts]


def simulate(build: Build, seeds: range) -> dict[int, str]:
    command = [str(build.programs / "hashes"), str(seeds.start), str(len(seeds))]
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True)
    lines = {int(seed): rest for seed, rest in (line.split(" ", 1) for line in result.stdout.splitlines())}
    if result.returncode or list(lines) != list(seeds):
        raise Failure(
            f"the simulator of {build.name} exited with status {result.returncode} "
            f"after {len(lines)} of the seeds {seeds[0]} to {seeds[-1]}"
        )
    return lines
