"""Counts the bytes that a cluster in three zones sends over links with delay and without loss.

Necessary are the bytes of the values, once for each process that needs them. Sent are the IP packets
of all hosts, with headers, votes and repetitions.
"""

import collections
import contextlib
import fcntl
import os
import select
import struct
import sys
import threading
import time

from lab import Lab, await_members, sh, start_cluster, values

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000
LIMIT = 1.2


class Router(threading.Thread):
    """Delays IPv4 packets between TUN devices. Not every kernel has netem."""

    def __init__(self, hosts, delay):
        super().__init__(daemon=True)
        self.delay, self.bytes, self.devices, self.ends = delay, 0, {}, False
        for host in hosts:
            device = self.devices[host.number] = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wan0", IFF_TUN | IFF_NO_PI))
            sh(f"ip link set wan0 txqueuelen 30000 netns {host.holder.pid}")
            host.sh(f"ip address add {host.v4}/24 dev wan0; ip link set wan0 up")
        self.start()

    def run(self):
        queue = collections.deque()
        while not self.ends:
            wait = max(0, queue[0][0] - time.monotonic()) if queue else 0.1
            for device in select.select(self.devices.values(), [], [], wait)[0]:
                with contextlib.suppress(BlockingIOError):
                    while packet := os.read(device, 2000):
                        if packet[0] >> 4 == 4:
                            self.bytes += len(packet)
                            queue.append((time.monotonic() + self.delay, packet))
            while queue and queue[0][0] <= time.monotonic():
                _, packet = queue.popleft()
                os.write(self.devices[packet[19]], packet)

    def close(self):
        self.ends = True
        self.join()
        for device in self.devices.values():
            os.close(device)


def measure(lab, round_trip):
    *zones, outside = [lab.host() for _ in range(4)]
    with contextlib.closing(Router(lab.hosts, round_trip / 2000)) as router:
        conf = lab.conf([host.v4 for host in zones], "")
        await_members(start_cluster(zones, conf))
        learner = zones[2].start("learner", 1, conf)
        first, load = outside.submit(conf, "first\n"), values("far", 20_000, 1000)
        learner.prints(first)

        def cost(copies, work):
            before, begun = router.bytes, time.monotonic()
            work()
            return (router.bytes - before) / (copies * len(load)), time.monotonic() - begun

        # To the leader, two remote acceptors, the other proposer and the learner.
        live = cost(5, lambda: learner.prints(first + outside.submit(conf, load)))
        late = cost(1, lambda: outside.start("learner", 2, conf).prints(first + load))
    print(f"| {round_trip} | {live[0]:.2f} | {live[1]:.1f} | {late[0]:.2f} | {late[1]:.1f} |")
    return max(live[0], late[0])


print("| round trip, ms | 20 MB submitted: sent / necessary | s | caught up: sent / necessary | s |")
ratios = []
for round_trip in sys.argv[1:] or [2, 10, 30]:
    with Lab() as lab:
        ratios.append(measure(lab, int(round_trip)))
assert max(ratios) <= LIMIT, f"more than {LIMIT} times the necessary bytes were sent"
