"""Runs the loads and prints the table. It starts in new namespaces, and reads its job on stdin."""

import contextlib
import pickle
import sys
import time
from collections.abc import Callable, Sequence

from lab import sh

from . import between_hosts, loopback
from .builds import Build
from .loads import Load, time_for
from .ratios import HEADER, failed_row, row
from .schedule import FAULTS, Round, alternate

ON_LOOPBACK: dict[str, Callable[..., Round]] = {
    "streaming": loopback.streaming,
    "rust_calls": loopback.rust_calls,
    "python_calls": loopback.python_calls,
    "failover": loopback.failover,
    "catch_up": loopback.catch_up,
    "quiet_writes": loopback.quiet_writes,
}
BETWEEN_HOSTS: dict[str, Callable[..., Round]] = {
    "loss": between_hosts.loss,
    "distant_learner": between_hosts.distant_learner,
    "idle": between_hosts.idle,
}


def main(builds: Sequence[Build], loads: Sequence[Load], rounds: int | None) -> int:
    sh("ip link set lo up multicast on; ip route add 224.0.0.0/4 dev lo")
    print(f"old: {builds[0].name}\nnew: {builds[1].name}\n\n{HEADER}", flush=True)
    begun, failed = time.monotonic(), []
    for at, load in enumerate(loads):
        seconds = time_for(loads[at:], time.monotonic() - begun)
        try:
            print(*compare(builds, load, rounds, seconds), sep="\n", flush=True)
        except FAULTS as fault:
            reason, _, details = str(fault).partition("\n")
            print(failed_row(load.name, reason), flush=True)
            print(details, end="", file=sys.stderr)
            failed.append(load.name)
    print(f"\nThe loads took {time.monotonic() - begun:.0f} s.")
    if failed:
        print(f"These loads FAILED: {', '.join(failed)}.")
    return int(bool(failed))


def compare(builds: Sequence[Build], load: Load, rounds: int | None, seconds: float) -> list[str]:
    begun = time.monotonic()
    # After a failure the lab prints its logs, which do not belong in the table.
    with contextlib.redirect_stdout(sys.stderr), contextlib.ExitStack() as stack:
        if load.kind in BETWEEN_HOSTS:
            run = BETWEEN_HOSTS[load.kind](stack, *load.arguments.split())
        else:
            run = ON_LOOPBACK[load.kind](builds[0], *load.arguments.split())
        old, new = alternate(run, builds, rounds, seconds - (time.monotonic() - begun), load.lanes)
    return [
        row(load.name, figure, [figures[at] for figures in old], [figures[at] for figures in new])
        for at, figure in enumerate(load.figures)
    ]


if __name__ == "__main__":
    sys.exit(main(*pickle.load(sys.stdin.buffer)))
