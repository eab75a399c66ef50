"""Builds the sides, and starts the comparison."""

import argparse
import fcntl
import os
import pickle
import signal
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from . import hashes
from .builds import CACHE, Build, Failure, build, build_peer, build_system, find
from .options import parse
from .peer_loads import PeerLoad
from .schedule import Site

# No packet leaves these namespaces, and every process in them ends with the first.
PRIVATE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
PRIVATE += ["--map-root-user"] if os.geteuid() else []


def main(options: argparse.Namespace) -> int:
    sources = [find(name) for name in ([options.old] if options.systems is None else []) + [options.new]]
    further = [load for load in options.loads if isinstance(load, PeerLoad)]
    if further and not is_on_disk(options.data):
        raise Failure(f"{options.data} is no directory on a real disk; name one with --data")
    if options.plots:
        options.plots.mkdir(parents=True, exist_ok=True)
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
        builds = [build_system(system) for system in options.systems or []]
        builds += [build(source, needs if at else needs | bench) for at, source in enumerate(sources)]
        for tool in sorted({tool for load in further for tool in load.tools}):
            build_peer(tool)
        if options.build_only:
            return 0
        if options.hashes:
            return hashes.compare(builds, options.seeds)
        return measure(builds, options, has_site=bool(further))


def is_on_disk(directory: Path) -> bool:
    kind = subprocess.run(["stat", "-f", "-c", "%T", "--", directory], capture_output=True, text=True).stdout
    return directory.is_dir() and kind.strip() not in ("tmpfs", "ramfs")


def has_namespaces() -> bool:
    probe = ["env", *PRIVATE, "sh", "-c", "ip link add br0 type bridge && iptables -nL"]
    return subprocess.run(probe, capture_output=True).returncode == 0


def measure(builds: Sequence[Build], options: argparse.Namespace, has_site: bool) -> int:
    def temporary(parent: str | None = None) -> tempfile.TemporaryDirectory[str]:
        return tempfile.TemporaryDirectory(prefix="paxos-versus-", dir=parent, ignore_cleanup_errors=True)

    parents = (options.data.resolve(), "/dev/shm") if has_site else (None, None)
    with temporary() as directory, temporary(parents[0]) as disk, temporary(parents[1]) as memory:
        environment = os.environ | {"TMPDIR": directory, "PAXOS_BIN": str(builds[-1].programs / "paxos")}
        environment["PAXOS_SCRATCH"] = "1"  # An acceptor has a disk only if its load names one.
        command = [*PRIVATE, sys.executable, "-B", "-m", "versus.measure"]
        job = pickle.dumps((builds, options, Site(Path(disk), Path(memory))))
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
