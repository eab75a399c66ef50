"""Measures fan-out beside NATS JetStream. `scripts/fanout.sh` finds the programs, and starts this."""

from __future__ import annotations

import argparse
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import IO

from jetstream import JetStream
from lan import Lan
from load import Load, Result, Stage, System
from ours import Ours
from report import COLOURS, Row, plot, summarize, table


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="fanout.sh", description=__doc__)
    parser.add_argument("--paxos", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--nats", required=True, help=argparse.SUPPRESS)
    parser.add_argument(
        "--results", type=Path, required=True, help="where the table, the plot and the log go"
    )
    parser.add_argument("--subscribers", type=int, nargs="+", default=[1, 4, 16, 64], metavar="COUNT")
    parser.add_argument("--only", nargs="+", choices=list(COLOURS), default=list(COLOURS))
    parser.add_argument("--link", type=int, default=20, help="Mbit/s of each link, each way (default 20)")
    parser.add_argument("--size", type=int, default=1024, help="bytes of a value (default 1024)")
    parser.add_argument(
        "--in-flight", type=int, default=64, help="values that some subscriber lacks (default 64)"
    )
    parser.add_argument("--seconds", type=float, default=3, help="of each measurement (default 3)")
    parser.add_argument("--runs", type=int, default=1, help="rounds through all systems (default 1)")
    options = parser.parse_args()
    if not all(1 <= count <= 200 for count in options.subscribers):
        parser.error("there are 1 to 200 subscribers")
    if min(options.link, options.in_flight, options.seconds, options.runs) <= 0 or options.size < 16:
        parser.error("--link, --in-flight, --seconds and --runs are above 0, and --size is at least 16")
    if options.in_flight * (options.size + 1) > 1 << 20:
        parser.error("at most 1 MiB may be in flight")
    return options


def start(name: str, stage: Stage, options: argparse.Namespace, work: Path, log: IO[bytes]) -> System:
    if name == "JetStream":
        return JetStream(stage, options.nats, work, log)
    return Ours(stage, options.paxos, name == "multicast", work, log)


def disturb(load: Load, seconds: float) -> Iterator[tuple[str, Result]]:
    """The same cluster under loss, with a late joiner, and while that one is paused."""
    with load.stage.lan.losing(load.stage.subscribers, 0.01):
        load.warm_up(1)
        yield ", 1 % loss", load.measure(seconds)
    load.warm_up(1)
    load.spare = load.system.add_spare()
    yield ", a late joiner", load.measure(seconds)
    load.system.pause_spare()
    load.spare = None
    load.warm_up(0.5)
    yield ", a paused reader", load.measure(seconds)


def measure(options: argparse.Namespace, log: IO[bytes]) -> Iterator[Row]:
    most = max(options.subscribers)
    lan = Lan(5 + most, options.link)
    largest = Stage(lan, lan.hosts[:3], lan.hosts[3], lan.hosts[5:], lan.hosts[4], options.size)
    for count in sorted(options.subscribers) * options.runs:
        stage = replace(largest, subscribers=largest.subscribers[:count])
        for name in options.only:
            with tempfile.TemporaryDirectory() as work:
                try:
                    load = Load(start(name, stage, options, Path(work), log), stage, options.in_flight)
                    load.open_window(1.5)
                    yield Row(str(count), name, load.measure(options.seconds))
                    for case, result in disturb(load, options.seconds) if count == most else ():
                        yield Row(f"{count}{case}", name, result)
                finally:
                    lan.stop_all()


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    options.results.mkdir(parents=True, exist_ok=True)
    if not any(options.results.iterdir()):
        (options.results / ".gitignore").write_text("*\n")
    rows: list[Row] = []
    with (options.results / "fanout.log").open("wb") as log:
        for row in measure(options, log):
            print(f"{row.case}, {row.system}: {row.result}", file=sys.stderr)
            rows.append(row)
    summaries = summarize(rows)
    versions = (
        subprocess.check_output([one, "--version"], text=True).strip()
        for one in (options.paxos, options.nats)
    )
    text = (
        f"{' and '.join(versions)}, on {os.cpu_count()} cores. "
        f"Each process has a link of {options.link} Mbit/s.\n"
        f"Values have {options.size} bytes, at most {options.in_flight} are in flight, and "
        f"a measurement takes {options.seconds:g} s. Medians of {options.runs}.\n\n{table(summaries)}\n"
    )
    (options.results / "fanout.md").write_text(text)
    (options.results / "fanout.svg").write_text(plot(summaries, options.link))
    print(text, end="")


if __name__ == "__main__":
    try:
        main()
    except (OSError, EOFError, ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"fanout.sh: {error}; fanout.log among the results has what the processes said")
