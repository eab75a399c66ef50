"""Runs the loads and prints the table. It starts in new namespaces, and reads its job on stdin."""

import argparse
import contextlib
import pickle
import sys
import time
from collections.abc import Callable, Sequence

from lab import sh

from . import between_hosts, loopback, plots, replicated, stores, tools
from .builds import Build
from .fanout.rounds import fanout
from .loads import Load, time_for
from .peer_loads import PeerLoad
from .ratios import COLUMNS, TITLES, WIDTH, failed_row, markdown_header, markdown_row, row
from .schedule import FAULTS, Results, Round, Site, alternate

ON_LOOPBACK: dict[str, Callable[..., Round]] = {
    "streaming": loopback.streaming,
    "rust_calls": loopback.rust_calls,
    "python_calls": loopback.python_calls,
    "failover": loopback.failover,
    "catch_up": loopback.catch_up,
    "quiet_writes": loopback.quiet_writes,
    "tools": tools.tools,
}
BETWEEN_HOSTS: dict[str, Callable[..., Round]] = {
    "loss": between_hosts.loss,
    "distant_learner": between_hosts.distant_learner,
    "idle": between_hosts.idle,
}
WITH_PEERS: dict[str, Callable[..., Round]] = {
    "service": replicated.service,
    "machine": replicated.machine,
    "stalls": replicated.stalls,
    "reads": replicated.reads,
    "slow-disk": replicated.slow_disk,
    "resting": replicated.resting,
    "store": stores.store,
    "fanout": fanout,
}


def main(builds: Sequence[Build], options: argparse.Namespace, site: Site) -> int:
    sh("ip link set lo up multicast on; ip route add 224.0.0.0/4 dev lo")
    loads: Sequence[Load] = options.loads
    width = max(WIDTH, *(len(figure.label(load.name)) for load in loads for figure in load.figures))
    if options.systems is None:
        print(f"old: {builds[0].name}")
        header = COLUMNS.format("load".ljust(width), *TITLES)
    else:
        header = markdown_header([*(build.name for build in builds[:-1]), "new"])
    print(f"new: {builds[-1].name}\n\n{header}", flush=True)
    begun, failed, results = time.monotonic(), [], []
    for at, load in enumerate(loads):
        seconds = time_for(loads[at:], time.monotonic() - begun)
        try:
            sides = compare(builds, load, site, options.rounds, seconds)
        except FAULTS as fault:
            reason, _, details = str(fault).partition("\n")
            print(failed_row(load.name, reason), flush=True)
            print(details, end="", file=sys.stderr)
            failed.append(load.name)
            continue
        for place, figure in enumerate(load.figures):
            series = [[figures[place] for figures in rounds] for rounds in sides]
            if options.systems is None:
                print(row(load.name, figure, series[0], series[1], width), flush=True)
            else:
                print(markdown_row(load.name, figure, series), flush=True)
        if isinstance(load, PeerLoad):
            results.append((load, sides))
    if options.plots:
        plots.draw(options.plots, builds, results)
    print(f"\nThe loads took {time.monotonic() - begun:.0f} s.")
    if failed:
        print(f"These loads FAILED: {', '.join(failed)}.")
    return int(bool(failed))


def compare(builds: Sequence[Build], load: Load, site: Site, rounds: int | None, seconds: float) -> Results:
    begun = time.monotonic()
    # After a failure the lab prints its logs, which do not belong in the table.
    with contextlib.redirect_stdout(sys.stderr), contextlib.ExitStack() as stack:
        if isinstance(load, PeerLoad):
            run = WITH_PEERS[load.kind](stack, site, load, *load.arguments.split())
            rounds = rounds or load.rounds
        elif load.kind in BETWEEN_HOSTS:
            run = BETWEEN_HOSTS[load.kind](stack, *load.arguments.split())
        else:
            run = ON_LOOPBACK[load.kind](builds[0], *load.arguments.split())
        return alternate(run, builds, rounds, seconds - (time.monotonic() - begun), load.lanes)


if __name__ == "__main__":
    sys.exit(main(*pickle.load(sys.stdin.buffer)))
