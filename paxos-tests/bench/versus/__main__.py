"""Builds both sides, and starts the comparison."""

import argparse
import fcntl
import os
import pickle
import signal
import subprocess
import sys
import tempfile
from collections.abc import Sequence

from . import hashes
from .builds import CACHE, Build, Failure, build, find
from .loads import Load
from .options import parse

# No packet leaves these namespaces, and every process in them ends with the first.
PRIVATE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
PRIVATE += ["--map-root-user"] if os.geteuid() else []


def main(options: argparse.Namespace) -> int:
    sources = [find(options.old), find(options.new)]
    if options.loads and not options.build_only and not has_namespaces():
        print("versus.sh: skipped: the loads need network namespaces, iproute2 and iptables", file=sys.stderr)
        return 77
    needs = {"hashes"} if options.hashes else {name for load in options.loads for name in load.needs}
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w") as lock:
        if not all(source.directory for source in sources):
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise Failure(f"another comparison uses {CACHE}; wait for its end") from None
        # The older side's `paxos bench` measures both. A directory lacks that driver, so each runs its own.
        bench = {"bench"} if any(load.is_bench for load in options.loads) and sources[0].commit else set()
        builds = [build(sources[0], needs | bench), build(sources[1], needs)]
        if options.build_only:
            return 0
        if options.hashes:
            return hashes.compare(builds, options.seeds)
        return measure(builds, options.loads, options.rounds)


def has_namespaces() -> bool:
    probe = ["env", *PRIVATE, "sh", "-c", "ip link add br0 type bridge && iptables -nL"]
    return subprocess.run(probe, capture_output=True).returncode == 0


def measure(builds: Sequence[Build], loads: Sequence[Load], rounds: int | None) -> int:
    with tempfile.TemporaryDirectory(prefix="paxos-versus-", ignore_cleanup_errors=True) as directory:
        environment = os.environ | {"TMPDIR": directory, "PAXOS_BIN": str(builds[1].programs / "paxos")}
        command = [*PRIVATE, sys.executable, "-B", "-m", "versus.measure"]
        job = pickle.dumps((builds, loads, rounds))
        # In its own session it gets no Ctrl-C. This process then kills it, and removes its files.
        return subprocess.run(command, input=job, env=environment, start_new_session=True).returncode


if __name__ == "__main__":
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    try:
        sys.exit(main(parse(sys.argv[1:])))
    except (Failure, OSError) as failure:
        print(f"versus.sh: {failure}", file=sys.stderr)
        sys.exit(2)
