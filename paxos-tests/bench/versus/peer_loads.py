"""The loads that other systems can run too, and those that share their drivers."""

from dataclasses import dataclass

from .builds import MEMBER
from .loads import Load
from .ratios import Figure


@dataclass(frozen=True)
class Shape:
    """The callers of one measurement. With the style `Rate`, `count` is the calls per second."""

    style: str
    count: int
    size: int


@dataclass(frozen=True)
class PeerLoad(Load):
    """It makes a fixed number of rounds, and `seconds` is the time of one measurement."""

    systems: tuple[str, ...] = ()  # The other systems that can run it.
    rounds: int = 5
    shapes: tuple[Shape, ...] = ()
    tools: tuple[str, ...] = ()  # Programs of ../peers that all sides share.
    plot: str = ""
    variant: str = "ours"  # What the plot calls NEW.


def figures(case: str, panel: str, rate: str, *costs: str) -> list[Figure]:
    return [Figure(rate, True, case, panel), *(Figure(unit, False, case, panel) for unit in costs)]


WARM_UP = Shape("Tasks", 4096, 1024)  # No other shape needs more memory.
COLD = Figure("calls/s", True, "the first second of 4,096 callers, 1024 B")
SMALL = Shape("Tasks", 1, 64), Shape("Threads", 32, 64), Shape("Tasks", 256, 64)
# The heavy shapes come last, because the disk stays slow for a moment after them.
ALL = *SMALL, Shape("Rate", 10_000, 1024), Shape("Tasks", 256, 1024), WARM_UP
CLOUD = *SMALL[1:], Shape("Rate", 3_000, 64), *ALL[-2:]
FIVE = (Shape("Tasks", 1024, 1024),)
MOST_SUBSCRIBERS, DISTURBANCES = 64, (", 1 % loss", ", a late joiner", ", a paused reader")


def service(name: str, about: str, seconds: float, rounds: int, shapes: tuple[Shape, ...]) -> PeerLoad:
    rows = [COLD]
    for one in shapes:
        if one.style == "Rate":
            case = f"{one.count:,} calls/s, {one.size} B"
            rows += [Figure(unit, False, case) for unit in ("p50, µs", "p99.9, µs")]
        else:
            rows.append(Figure("calls/s", True, f"{one.style.lower()}: {one.count:,}, {one.size} B"))
    load = f"service-{name}", about, seconds, rows, "service", name, (MEMBER,)
    return PeerLoad(*load, systems=("omnipaxos",), rounds=rounds, shapes=shapes, tools=("router",))


def machine(name: str, about: str, arguments: str, seconds: float, *counts: int, plot: str = "") -> PeerLoad:
    shapes = tuple(Shape("Loop", count, size) for size in (64, 1024) for count in counts)
    rows = [COLD]
    for one in shapes:
        case, panel = f"{one.count:,} in flight, {one.size} B", f"{name}, {one.size} B"
        rows += figures(case, panel, "calls/s", "p50, µs", "p99, µs")
    load = f"machine-{name}", about, seconds, rows, "machine", arguments, (MEMBER,)
    return PeerLoad(*load, systems=("omnipaxos", "openraft"), shapes=shapes, plot=plot)


def alone(name: str, about: str, seconds: float, rows: list[Figure], *tools: str) -> PeerLoad:
    return PeerLoad(name, about, seconds, rows, name, needs=(MEMBER,), tools=tools)


def stalls(nodes: int) -> PeerLoad:
    about = f"the longest call of 128 tasks, while one of {nodes} nodes pauses or dies"
    rows = [Figure("ms", False, fault) for fault in ("no fault", "a follower pauses", "a follower dies")]
    return PeerLoad(f"stalls-{nodes}", about, 0.6, rows, "stalls", str(nodes), (MEMBER,), rounds=11)


def store(size: int, storage: str) -> PeerLoad:
    about = f"a {storage} stream with 1,024 values of {size} B in flight"
    rows = figures("", about, "values/s", "p50, µs", "p99, µs", "the generator's CPU µs per value")
    load = f"store-{size}-{storage}", about, 5, rows, "store", f"{size} {storage}"
    return PeerLoad(*load, systems=("etcd", "nats"), tools=("peers",), plot="compare.svg")


def fanout(transport: str, count: int) -> PeerLoad:
    about = f"{transport} on links of 20 Mbit/s, with one publisher and {count} subscribed"
    cases = [
        f"{count} subscribed{case}" for case in ("", *(DISTURBANCES if count == MOST_SUBSCRIBERS else ()))
    ]
    units = "Mbit/s at the slowest", "p99, ms", "servers' bytes per byte", "busy cores"
    rows = [row for case in cases for row in figures(case, case, *units)]
    load = f"fanout-{transport}-{count}", about, 5, rows, "fanout", f"{transport} {count}"
    return PeerLoad(*load, systems=("nats",), plot="fanout.svg", variant=transport)


COUNTS = 1, 16, 256, 4096
READS = [Figure("p50, µs", False, case) for case in ("a read", "a command")]
DISKS = [Figure("calls/s", True, f"{disk}, {size} B") for size in (64, 1024) for disk in ("normal", "slow")]
REST = [Figure(unit, False) for unit in ("MiB", "% of a core")]
PEER_LOADS = [
    service("disk", "a typed service on three hosts, which share the real disk", 5, 5, ALL),
    service("simulated", "the same with syncs of 1 ms, and a round trip of 0.2 ms", 5, 5, ALL),
    service("cloud", "the same with syncs of 3 ms, 125 MB/s, and a round trip of 0.5 ms", 1, 11, CLOUD),
    service("overlap", "the same as service-cloud, while the syncs of OmniPaxos overlap too", 1, 5, CLOUD),
    service("five", "five hosts on links of 1 Gbit/s, with syncs of 1 ms", 1, 11, FIVE),
    service("spin", "the same as service-disk, with `--spin 300us`", 0.4, 11, SMALL),
    machine("volatile", "a state machine on loopback", "volatile leader", 0.2, *COUNTS, plot="calls.svg"),
    machine("durable", "the same with a disk", "durable leader", 0.2, *COUNTS, plot="calls.svg"),
    machine("sustained", "the same for 5 s, with 256 calls in flight", "durable leader", 5, 256),
    machine("follower", "machine-durable with calls at a follower", "durable follower", 0.2, *COUNTS),
    *map(stalls, (3, 5)),
    alone("reads", "a lone read and a lone command, as in service-simulated", 0.2, READS, "router"),
    alone("slow-disk", "256 calls in flight, while the leader's syncs take 20 ms", 0.4, DISKS),
    alone("resting", "the busiest of three idle nodes with replicas", 2, REST),
    *(store(size, storage) for size in (64, 1024, 8192, 32768) for storage in ("volatile", "durable")),
    *(
        fanout(transport, count)
        for count in (1, 8, MOST_SUBSCRIBERS)
        for transport in ("multicast", "unicast")
    ),
]
