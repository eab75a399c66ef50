"""Counts the bytes that a cluster in three zones sends over links with delay and without loss.

Necessary are the bytes of the values, once for each process that needs them. Sent are the IP packets
of all hosts, with headers, votes and repetitions.
"""

import contextlib
import sys
import time

from lab import Lab, await_members, start_cluster, values
from router import Router, Shape

LIMIT = 1.2


def measure(lab, round_trip):
    *zones, outside = [lab.host() for _ in range(4)]
    with contextlib.closing(Router(lab.hosts, Shape(delay=round_trip / 2000))) as router:
        conf = lab.conf([host.v4 for host in zones], "")
        await_members(start_cluster(zones, conf))
        learner = zones[2].start("learner", 1, conf)
        first, load = outside.submit(conf, "first\n"), values("far", 20_000, 1000)
        learner.prints(first)

        def cost(copies, work):
            router.take_traffic()
            begun = time.monotonic()
            work()
            sent = sum(link.offered_bytes for link in router.take_traffic())
            return sent / (copies * len(load)), time.monotonic() - begun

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
