"""Joins hosts by links with a delay, a rate, a queue and faults. Not every kernel has netem."""

import collections
import fcntl
import math
import os
import random
import select
import struct
import threading
import time
from dataclasses import dataclass, field

from lab import Host, sh

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000
# Where an IPv4 header has the protocol, and the last bytes of the source and the destination.
PROTOCOL, SOURCE, DESTINATION = 9, 15, 19
# The router takes packets in batches, to leave the processor to the hosts.
PAUSE, BATCH = 0.0001, 128
# A drawn delay holds for this time. If each packet drew its own, all would wait for the slowest.
JITTER_TIME = 0.01


@dataclass(frozen=True)
class Shape:
    """The link on which a host sends, in bytes and seconds."""

    delay: float
    rate: float = 1e12
    queue_bytes: float = math.inf
    queue_packets: float = math.inf
    is_policed: bool = False  # Nothing waits, and the queue only bounds a burst.
    loss: float = 0  # This share of the carried packets is lost at random.
    jitter: float = 0  # Packets take up to this much longer, and keep their order.


@dataclass
class Traffic:
    offered_bytes: int = 0
    carried: list[bytes] = field(default_factory=list)


class Link:
    def __init__(self, host: Host, shape: Shape) -> None:
        self.shape, self.traffic = shape, Traffic()
        self.jitter, self.jitter_until = 0.0, 0.0
        self.departures: collections.deque[float] = collections.deque()
        self.arrivals: collections.deque[tuple[float, bytes]] = collections.deque()
        self.device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH22x", b"wan0", IFF_TUN | IFF_NO_PI))
        sh(f"ip link set wan0 txqueuelen 30000 addrgenmode none netns {host.holder.pid}")
        host.sh(f"ip address add {host.v4}/24 dev wan0; ip link set wan0 up")

    def read(self, now: float) -> None:
        """Queues the packets that the host has sent, and drops those that find the queue full."""
        shape, queue = self.shape, self.departures
        while queue and queue[0] <= now:
            queue.popleft()
        for _ in range(BATCH):
            try:
                packet = os.read(self.device, 2000)
            except BlockingIOError:
                return
            if packet[0] >> 4 != 4:
                continue
            self.traffic.offered_bytes += len(packet)
            departure = (queue[-1] if queue else now) + len(packet) / shape.rate
            if len(queue) < shape.queue_packets and (departure - now) * shape.rate <= shape.queue_bytes:
                queue.append(departure)
                if now >= self.jitter_until:
                    self.jitter, self.jitter_until = random.uniform(0, shape.jitter), now + JITTER_TIME
                if random.random() >= shape.loss:
                    leaves = now if shape.is_policed else departure
                    self.arrivals.append((leaves + shape.delay + self.jitter, packet))


class Router(threading.Thread):
    def __init__(self, hosts: list[Host], shape: Shape) -> None:
        super().__init__(daemon=True)
        self.links, self.ends = {host.number: Link(host, shape) for host in hosts}, False
        self.cut_off = 0  # The number of a host that loses all packets, in both directions.
        self.start()

    def reshape(self, host: Host, shape: Shape) -> None:
        self.links[host.number].shape = shape

    def share_queue(self, hosts: list[Host]) -> None:
        """From now on these hosts send through one link."""
        for host in hosts:
            self.links[host.number].departures = self.links[hosts[0].number].departures

    def take_traffic(self) -> list[Traffic]:
        """What each host has sent since the last call."""
        taken = [link.traffic for link in self.links.values()]
        for link in self.links.values():
            link.traffic = Traffic()
        return taken

    def run(self) -> None:
        links = {link.device: link for link in self.links.values()}
        while not self.ends:
            now = time.monotonic()
            due = min((link.arrivals[0][0] for link in links.values() if link.arrivals), default=now + 0.1)
            for device in select.select(links, [], [], max(PAUSE, due - now))[0]:
                links[device].read(time.monotonic())
            now = time.monotonic()
            for link in links.values():
                while link.arrivals and link.arrivals[0][0] <= now:
                    _, packet = link.arrivals.popleft()
                    link.traffic.carried.append(packet)
                    if self.cut_off not in (packet[SOURCE], packet[DESTINATION]):
                        os.write(self.links[packet[DESTINATION]].device, packet)

    def close(self) -> None:
        self.ends = True
        self.join()
        for link in self.links.values():
            os.close(link.device)
