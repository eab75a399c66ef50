"""The loads that compare two builds by default. measure.py runs them, and those of peer_loads.py."""

from collections.abc import Sequence
from dataclasses import dataclass

from .builds import MODULE
from .ratios import Figure


@dataclass(frozen=True)
class Load:
    name: str
    about: str
    seconds: float  # The load makes rounds for this long.
    figures: list[Figure]
    kind: str  # Names the function in measure.py that makes its rounds.
    arguments: str = ""
    needs: tuple[str, ...] = ()
    lanes: int = 1  # This many rounds run at the same time.

    @property
    def is_bench(self) -> bool:
        return self.kind in ("streaming", "failover", "catch_up")


VALUES = [Figure("values/s", is_more_better=True)]
CALLS = [Figure("calls/s", is_more_better=True)]
P50 = [Figure("p50, µs", is_more_better=False)]
MILLIS = [Figure("ms", is_more_better=False)]
WRITES = [Figure(f"{kind}, kB/s", is_more_better=False) for kind in ("small", "large", "ids")]
TOOLS = [Figure(f"{kind}, ms", is_more_better=False) for kind in ("start", "json", "batch")]
IDLE = [Figure(unit, is_more_better=False) for unit in ("packets/s", "KiB", "KiB after a burst")]


def rust(name: str, about: str, arguments: str) -> Load:
    return Load(f"calls-{name}", about, 25, CALLS, "rust_calls", arguments, ("calls",))


def python(name: str, about: str, figures: list[Figure], measure: str) -> Load:
    return Load(f"python-{name}", about, 28, figures, "python_calls", measure, (MODULE,))


def loss(transport: str, percent: int, seconds: float, lanes: int) -> Load:
    about = f"nine hosts with {percent} % loss; two clients submit 10,000 values each"
    name, arguments = f"loss-{transport}-{percent}", f"{transport} {percent}"
    return Load(name, about, seconds, MILLIS, "loss", arguments, lanes=lanes)


# The runs under loss come first. They can exceed their time, and the other loads then get less.
LOADS = [
    *(
        loss(transport, percent, seconds, lanes)
        for transport in ("multicast", "unicast")
        for percent, seconds, lanes in ((10, 12, 1), (30, 18, 6), (50, 30, 20))
    ),
    Load("streaming-64", "`paxos bench` with values of 64 B", 45, VALUES, "streaming", "64 200000"),
    Load("streaming-1024", "the same with 1 KiB", 45, VALUES, "streaming", "1024 15000"),
    rust("json", "a typed Rust service with 256 calls in flight", "json 256 15000"),
    rust("messagepack", "the same with MessagePack", "messagepack 256 15000"),
    rust("lone", "the same with JSON, and one call in flight on one processor", "json 1 200"),
    python("window", "256 calls in flight, with start_call and a blocking result", CALLS, "rate"),
    python("asyncio", "256 tasks with acall", CALLS, "asyncio"),
    python("timeout", "the same with a timeout", CALLS, "timeout"),
    python("lone", "one blocking call after the other, on one processor", P50, "latency"),
    Load("failover", "`paxos bench failover`: the pause after the leader's death", 25, MILLIS, "failover"),
    Load("catch-up", "`paxos bench catch-up`: a learner is 200,000 values behind", 25, VALUES, "catch_up"),
    Load("distant", "a new learner, 80 ms away behind 100 Mbit/s", 50, VALUES, "distant_learner"),
    Load(
        "writes",
        "what a node writes at two calls a second: with a small state, with 1 MB, with 20,000 request ids",
        50,
        WRITES,
        "quiet_writes",
        "small large ids",
        (MODULE,),
        lanes=6,
    ),
    Load(
        "tools",
        "a learner prints one value, and 200,000 as JSON; a producer in Python submits 10,000",
        30,
        TOOLS,
        "tools",
        needs=(MODULE,),
    ),
    Load("idle", "three nodes as `paxos init` sets them up; the mean of a node", 44, IDLE, "idle"),
]
LIMIT = 640  # All loads end within this many seconds, apart from their last rounds.


def time_for(remaining: Sequence[Load], elapsed: float) -> float:
    """The seconds for the first of the remaining loads."""
    return remaining[0].seconds * min(1, (LIMIT - elapsed) / sum(load.seconds for load in remaining))
