"""The command line."""

import argparse
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from .builds import LIBRARIES, SERVERS, Failure
from .loads import LOADS, Load
from .peer_loads import PEER_LOADS, PeerLoad

SEEDS = 320
ABOUT = f"""\
Compares the speed of two commits or of other systems, or the simulator's hashes of two commits.

OLD and NEW are commits, or versions from paxos-tests/compat/releases.txt. A directory with
finished programs, such as target/tested, works too. The loads take about \
{sum(load.seconds for load in LOADS) / 60:.0f} minutes after the
builds, and need network namespaces, iproute2 and iptables.

OLD can also name other systems, with commas: {", ".join([*LIBRARIES, *SERVERS])}. With `none`, NEW runs
alone. Both forms run only the further loads, and two builds run those only with --only.

Both builds use their commit's `release` profile, including its settings for single packages.
Only link-time optimization, which 0.6.0 had, is left out.
The build of a commit stays in target/versus for the next time.

The exit status is 1 if a load fails or a seed differs or fails, and 2 if nothing could be compared.
A slower load does not change it. paxos-tests/bench/versus/README.md explains the table."""


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    loads = "".join(f"\n  {load.name:<22}{load.about}" for load in LOADS) + "\n\nfurther loads:"
    for load in PEER_LOADS:
        loads += f"\n  {load.name:<22}{load.about}" + "".join(f" [{system}]" for system in load.systems)
    parser = argparse.ArgumentParser(
        "versus.sh",
        description=ABOUT,
        epilog=f"loads:{loads}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("old", metavar="OLD")
    add("new", metavar="NEW", nargs="?", help="by default the working tree")
    add("--only", metavar="LOAD,...", help="run these loads; `calls` or `loss-unicast` names a whole group")
    add(
        "--rounds",
        metavar="N",
        type=between(1, 1000),
        help="make N rounds of each load, without a time limit",
    )
    add("--millis", metavar="N", type=between(10, 20_000), help="the time of a further load's measurements")
    add("--data", metavar="DIR", type=Path, default="/var/tmp", help="their real disk; by default /var/tmp")
    add("--plots", metavar="DIR", type=Path, help="draw their medians into this directory")
    add("--hashes", action="store_true", help="compare the simulator's hashes instead of speed")
    add("--seeds", metavar="N", type=between(1, 10**6), help=f"the number of seeds; by default {SEEDS}")
    add("--from", dest="first", metavar="SEED", type=between(0, 10**18), help="the first seed; by default 0")
    add("--build-only", action="store_true", help="stop after the builds")
    options = parser.parse_intermixed_args(arguments)
    if options.hashes and (options.only, options.rounds) != (None, None):
        parser.error("--only and --rounds are for loads, and --hashes runs none")
    if not options.hashes and (options.seeds, options.first) != (None, None):
        parser.error("--seeds and --from need --hashes")
    names = [] if options.old == "none" else options.old.split(",")
    options.systems = names if set(names) <= {*LIBRARIES, *SERVERS} else None
    if options.hashes and options.systems is not None:
        parser.error("--hashes needs two commits")
    try:
        options.loads = [] if options.hashes else choose(options.only, options.systems)
    except Failure as failure:
        parser.error(str(failure))
    is_further = [isinstance(load, PeerLoad) for load in options.loads]
    if (options.millis or options.plots) and not (is_further and all(is_further)):
        parser.error("--millis and --plots are only for the further loads")
    if options.millis:
        options.loads = [replace(load, seconds=options.millis / 1000) for load in options.loads]
    first = options.first or 0
    options.seeds = range(first, first + (options.seeds or SEEDS))
    return options


def choose(names: str | None, systems: list[str] | None) -> list[Load]:
    """A name also chooses the loads that continue it after a dash. `systems` is None for two builds."""
    known = possible = [*LOADS, *PEER_LOADS]
    if systems is not None:
        possible = [load for load in PEER_LOADS if set(systems) <= set(load.systems)]
    if not possible:
        raise Failure("no load runs on all these systems; --help lists the systems of each load")
    if names is None:
        return LOADS if systems is None else possible

    def matches(load: Load, name: str) -> bool:
        return f"{load.name}-".startswith(f"{name}-")

    wanted = names.split(",")
    for name in wanted:
        if not any(matches(load, name) for load in known):
            raise Failure(f"there is no load '{name}'; --help lists them")
        if not any(matches(load, name) for load in possible):
            raise Failure(f"the load '{name}' does not run with these sides; --help lists its systems")
    return [load for load in possible if any(matches(load, name) for name in wanted)]


def between(least: int, most: int) -> Callable[[str], int]:
    def convert(text: str) -> int:
        if not text.isdecimal() or not least <= int(text) <= most:
            raise argparse.ArgumentTypeError(f"write a whole number from {least} to {most}, not '{text}'")
        return int(text)

    return convert
