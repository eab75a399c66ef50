"""The command line."""

import argparse
from collections.abc import Callable, Sequence

from .builds import Failure
from .loads import LOADS, choose

SEEDS = 320
ABOUT = f"""\
Compares the speed of two commits, or their simulator's hashes.

OLD and NEW are commits, or versions from paxos-tests/compat/releases.txt. A directory with
finished programs, such as target/tested, works too. The loads take about \
{sum(load.seconds for load in LOADS) / 60:.0f} minutes after the
builds, and need network namespaces, iproute2 and iptables.

Both builds use their commit's `release` profile, including its settings for single packages.
Only link-time optimization, which 0.6.0 had, is left out.
The build of a commit stays in target/versus for the next time.

The exit status is 1 if a load fails or a seed differs or fails, and 2 if nothing could be compared.
A slower load does not change it. paxos-tests/bench/versus/README.md explains the table."""


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    loads = "".join(f"\n  {load.name:<19}{load.about}" for load in LOADS)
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
    add("--hashes", action="store_true", help="compare the simulator's hashes instead of speed")
    add("--seeds", metavar="N", type=between(1, 10**6), help=f"the number of seeds; by default {SEEDS}")
    add("--from", dest="first", metavar="SEED", type=between(0, 10**18), help="the first seed; by default 0")
    add("--build-only", action="store_true", help="stop after the builds")
    options = parser.parse_intermixed_args(arguments)
    if options.hashes and (options.only, options.rounds) != (None, None):
        parser.error("--only and --rounds are for loads, and --hashes runs none")
    if not options.hashes and (options.seeds, options.first) != (None, None):
        parser.error("--seeds and --from need --hashes")
    try:
        options.loads = [] if options.hashes else choose(options.only)
    except Failure as failure:
        parser.error(str(failure))
    first = options.first or 0
    options.seeds = range(first, first + (options.seeds or SEEDS))
    return options


def between(least: int, most: int) -> Callable[[str], int]:
    def convert(text: str) -> int:
        if not text.isdecimal() or not least <= int(text) <= most:
            raise argparse.ArgumentTypeError(f"write a whole number from {least} to {most}, not '{text}'")
        return int(text)

    return convert
