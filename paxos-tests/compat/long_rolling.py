"""A cluster under load rolls to the current build, back, forward again, and raises its level."""

import json
import subprocess
import threading
import time
import unittest

from harness import CURRENT, DURABLE, RELEASES, TIMEOUT, Cluster, wait_for

PREVIOUS = RELEASES["0.2.0"]
UNICAST = """\
clients unicast
proposers unicast 1=127.0.0.1:6101 2=127.0.0.1:6102
acceptors unicast 1=127.0.0.1:7101 2=127.0.0.1:7102 3=127.0.0.1:7103
learners unicast
data d%i
key keys
"""
SERVERS = [("acceptor", 1), ("proposer", 1), ("acceptor", 2), ("proposer", 2), ("acceptor", 3)]


class Load:
    """A client that submits up to 5,000 values a second, and a learner that times their delivery."""

    def __init__(self, cluster, build, number):
        self.cluster, self.number, self.prefix = cluster, number, b"%d:" % number
        self.sent, self.order, self.delivered, self.longest_pause = [], [], [], 0
        self.ending = threading.Event()
        self.learner = cluster.start(build, "learner", number, stdout=subprocess.PIPE)
        self.client = cluster.start(build, "client", number, stdin=subprocess.PIPE, bufsize=0)
        self.threads = [threading.Thread(target=work, daemon=True) for work in (self.submit, self.receive)]
        for thread in self.threads:
            thread.start()

    def submit(self):
        with self.client.stdin as values:
            while not self.ending.wait(0.005):
                more = [b"%s%097d\n" % (self.prefix, len(self.sent) + at) for at in range(25)]
                self.sent += more
                values.write(b"".join(more))

    def receive(self):
        last = None
        with self.learner.stdout as output:
            for line in output:
                self.order.append(line)
                if line.startswith(self.prefix):
                    now = time.monotonic()
                    self.longest_pause, last = max(self.longest_pause, now - (last or now)), now
                    self.delivered.append(line)

    def advances(self):
        goal = len(self.sent) + 2000
        wait_for(lambda: len(self.delivered) >= goal, f"values of client {self.number}")

    def finish(self):
        self.ending.set()
        assert self.client.wait(TIMEOUT) == 0
        wait_for(lambda: len(self.delivered) >= len(self.sent), "the last values")
        self.cluster.stop(f"learner{self.number}")
        self.threads[1].join()
        assert self.delivered == self.sent, "each value is delivered once, in its client's order"


class Rolling(unittest.TestCase):
    def test_multicast(self):
        self.roll(DURABLE)

    def test_unicast_with_a_key(self):
        self.roll(UNICAST)

    def roll(self, conf):
        with Cluster(conf) as cluster:
            cluster.run(PREVIOUS, "paxos keygen keys")
            cluster.serve(PREVIOUS)
            cluster.start(PREVIOUS, "proposer", 2)
            old, new = Load(cluster, PREVIOUS, 1), Load(cluster, CURRENT, 2)
            cluster.counter(PREVIOUS, calls=100_000)
            new.advances()
            for build in CURRENT, PREVIOUS, CURRENT:
                for role, number in SERVERS:
                    self.replace(cluster, build, role, number)
                    old.advances()
                    new.advances()
                    cluster.says("counter", b"\n%d\n" % (len(cluster.read("counter.out").split()) + 2), "out")

            refused = cluster.run(CURRENT, "paxos upgrade paxos.conf", status=None)
            self.assertNotEqual(refused.returncode, 0, "old processes still run")
            old.finish()
            cluster.stop("counter")
            replies = [int(reply) for reply in cluster.read("counter.out").split()]
            self.assertEqual(replies, list(range(1, len(replies) + 1)))
            wait_for(
                lambda: cluster.run(CURRENT, "paxos upgrade paxos.conf", None).returncode == 0, "the raise"
            )
            new.advances()
            cluster.counter(CURRENT, calls=1).communicate(timeout=TIMEOUT)
            # The old replica may have been stopped within a call.
            self.assertIn(int(cluster.read("counter.out").split()[-1]) - replies[-1], (1, 2))
            new.finish()

            order = cluster.order(CURRENT)
            self.assertTrue(all(order.startswith(b"".join(load.order)) for load in (old, new)))
            pause = max(old.longest_pause, new.longest_pause)
            print(f"{len(new.order):,} values, {len(replies):,} calls, longest pause {pause:.2f} s")
            self.assertLess(pause, 1)
            cluster.stop()
            cluster.run(PREVIOUS, "paxos acceptor 1 paxos.conf", status=78)

    def replace(self, cluster, build, role, number):
        """Restarts a server, and waits as an operator would: until it is up to date."""
        cluster.stop(f"{role}{number}")
        cluster.start(build, role, number)

        def is_back():
            status = json.loads(cluster.run(CURRENT, "paxos status paxos.conf --json", status=None).stdout)
            own = [one for one in status["processes"] if (one["role"], one["id"]) == (role, number)]
            return any({"member", "ready"} & set(one["state"]) and one["lag"] < 100 for one in own)

        wait_for(is_back, f"{role} {number}")
