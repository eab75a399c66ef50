"""The loads that can be chosen. measure.py runs them."""

from dataclasses import dataclass

from .builds import MODULE, Failure
from .ratios import Figure


@dataclass(frozen=True)
class Load:
    name: str
    about: str
    seconds: float  # The load makes rounds for this long.
    figures: list[Figure]
    kind: str  # Names the function in loopback.py or between_hosts.py that makes its rounds.
    arguments: str = ""
    needs: tuple[str, ...] = ()

    @property
    def is_bench(self) -> bool:
        return self.kind in ("streaming", "failover", "catch_up")


VALUES = [Figure("values/s", is_more_better=True)]
CALLS = [Figure("calls/s", is_more_better=True)]
P50 = [Figure("p50, µs", is_more_better=False)]
MILLIS = [Figure("ms", is_more_better=False)]
IDLE = [Figure(unit, is_more_better=False) for unit in ("packets/s", "KiB", "KiB after a burst")]


def rust(name: str, about: str, arguments: str) -> Load:
    return Load(f"calls-{name}", about, 30, CALLS, "rust_calls", arguments, ("calls",))


def python(name: str, about: str, figures: list[Figure], measure: str) -> Load:
    return Load(f"python-{name}", about, 25, figures, "python_calls", measure, (MODULE,))


def loss(transport: str, percent: int, seconds: float) -> Load:
    about = f"nine hosts with {percent} % loss; two clients submit 10,000 values each"
    return Load(f"loss-{transport}-{percent}", about, seconds, MILLIS, "loss", f"{transport} {percent}")


LOADS = [
    Load("streaming-64", "`paxos bench` with values of 64 B", 50, VALUES, "streaming", "64"),
    Load("streaming-1024", "the same with 1 KiB", 40, VALUES, "streaming", "1024"),
    rust("json", "a typed Rust service with 256 calls in flight", "json 256 10000"),
    rust("messagepack", "the same with MessagePack", "messagepack 256 10000"),
    rust("lone", "the same with JSON, and one call in flight", "json 1 200"),
    python("window", "256 calls in flight, with start_call and a blocking result", CALLS, "rate"),
    python("asyncio", "256 tasks with acall", CALLS, "asyncio"),
    python("timeout", "the same with a timeout", CALLS, "timeout"),
    python("lone", "one blocking call after the other", P50, "latency"),
    *(
        loss(transport, percent, seconds)
        for transport in ("multicast", "unicast")
        for percent, seconds in ((10, 10), (30, 20), (50, 35))
    ),
    Load("failover", "`paxos bench failover`: the pause after the leader's death", 20, MILLIS, "failover"),
    Load("catch-up", "`paxos bench catch-up`: a learner is 200,000 values behind", 30, VALUES, "catch_up"),
    Load("idle", "three nodes as `paxos init` sets them up; the mean of a node", 40, IDLE, "idle"),
]


def choose(names: str | None) -> list[Load]:
    """A name also chooses the loads that continue it after a dash."""
    if names is None:
        return LOADS

    def matches(load: Load, name: str) -> bool:
        return f"{load.name}-".startswith(f"{name}-")

    wanted = names.split(",")
    for name in wanted:
        if not any(matches(load, name) for load in LOADS):
            raise Failure(f"there is no load '{name}'; --help lists them")
    return [load for load in LOADS if any(matches(load, name) for name in wanted)]
