"""One publisher that keeps a window of values in flight, and the subscribers that it waits for."""

import base64
import os
import select
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from cluster import BaseCluster
from lab import Host

NUMBER = 10
"""A value begins with its number in this many digits."""
_SAMPLED = 8
"""The latency of every eighth value is noted."""


@dataclass
class Stage:
    """Who runs where."""

    cluster: BaseCluster
    servers: list[Host]
    publisher: Host
    subscribers: list[Host]
    spare: Host
    """That of the subscriber that pauses, or joins late."""
    size: int

    def sent_bytes(self) -> int:
        """What the servers have sent, with all headers, once for each packet of a run."""
        commands = ([*host.enter, "tc", "-s", "qdisc", "show", "dev", "eth0"] for host in self.servers)
        return sum(int(subprocess.check_output(one).split(b"Sent")[1].split()[0]) for one in commands)


@dataclass
class Subscriber:
    descriptor: int
    read: Callable[[], list[bytes]]
    """Returns the numbers of the values that have come."""
    received: int = 0


class System(ABC):
    """Three servers that run, a publisher, and subscribers."""

    subscribers: list[Subscriber]
    """Those whose values this program reads."""

    @abstractmethod
    def publish(self, values: list[bytes]) -> None: ...

    def progress(self) -> list[int]:
        """How many values each subscriber has, except the spare one."""
        return [subscriber.received for subscriber in self.subscribers]

    @abstractmethod
    def add_spare(self) -> Subscriber | None:
        """Starts one more subscriber at the first value. Returns it if this program must read for it."""

    @abstractmethod
    def pause_spare(self) -> None: ...


@dataclass
class Result:
    mbit_per_s: float
    """Of the values at the slowest subscriber."""
    p99_ms: float
    server_bytes: float
    """What the servers send for each byte of the values."""
    cores: float


@dataclass
class Load:
    system: System
    stage: Stage
    window: int
    spare: Subscriber | None = None
    _published: list[float] = field(default_factory=list)
    _latencies: list[float] = field(default_factory=list)
    # Some servers compress what they send each other, so the values are noise.
    _noise: bytes = field(default_factory=lambda: base64.b85encode(os.urandom(1 << 20)))

    def open_window(self, seconds: float) -> None:
        """Starts slowly, as TCP does. A whole window for each subscriber would queue for seconds."""
        full = self.window
        for size in (1, 2, 4, 16):
            self.window = min(full, size)
            self.warm_up(seconds / 8)
        self.window = full
        self.warm_up(seconds / 2)

    def warm_up(self, seconds: float) -> None:
        deadline = time.monotonic() + 20
        while min(self.system.progress()) == 0:
            if time.monotonic() > deadline:
                raise TimeoutError("a subscriber has received nothing within 20 s")
            self._run(0.2)
        self._run(seconds)

    def measure(self, seconds: float) -> Result:
        stage = self.stage
        sent, busy = stage.sent_bytes(), busy_seconds()
        before, begun = self.system.progress(), time.monotonic()
        self._latencies.clear()
        self._run(seconds)
        after, took = self.system.progress(), time.monotonic() - begun
        sent, busy = stage.sent_bytes() - sent, busy_seconds() - busy
        if min(after) == min(before) or not self._latencies:
            raise TimeoutError("the slowest subscriber has received nothing")
        slowest = min(new - old for new, old in zip(after, before, strict=True)) * stage.size
        p99 = sorted(self._latencies)[len(self._latencies) * 99 // 100]
        return Result(slowest * 8 / took / 1e6, p99 * 1e3, sent / max(slowest, 1), busy / took)

    def _run(self, seconds: float) -> None:
        subscribers, end = self.system.subscribers, time.monotonic() + seconds
        by_descriptor = {one.descriptor: one for one in [*subscribers, *filter(None, [self.spare])]}
        with select.epoll() as poller:
            for descriptor in by_descriptor:
                poller.register(descriptor, select.EPOLLIN)
            while time.monotonic() < end:
                room = min(one.received for one in subscribers) + self.window - len(self._published)
                if 4 * room >= self.window:
                    self._publish(room)
                for descriptor, _ in poller.poll(0.05):
                    self._receive(by_descriptor[descriptor])

    def _publish(self, count: int) -> None:
        first, rest = len(self._published), self.stage.size - NUMBER
        places = (
            (number, number * 40_503 % (len(self._noise) - rest)) for number in range(first, first + count)
        )
        values = [b"%0*d%s" % (NUMBER, number, self._noise[at : at + rest]) for number, at in places]
        self._published += [time.monotonic()] * count
        self.system.publish(values)

    def _receive(self, subscriber: Subscriber) -> None:
        numbers, now = subscriber.read(), time.monotonic()
        first, subscriber.received = subscriber.received, subscriber.received + len(numbers)
        if list(map(int, numbers)) != list(range(first, subscriber.received)):
            raise ValueError(f"a subscriber expects value {first} and those after it, and gets {numbers}")
        if subscriber is not self.spare:
            sampled = self._published[first + -first % _SAMPLED : subscriber.received : _SAMPLED]
            self._latencies += [now - published for published in sampled]


def busy_seconds() -> float:
    """The time for which the machine's processors have worked so far."""
    user, nice, system, _, _, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")
