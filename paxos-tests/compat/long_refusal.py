"""Beside servers that cannot read the current protocol level, a new one exits before it changes anything."""

import unittest

from harness import CURRENT, LEVEL, LOWER_LEVELS, RELEASES, TIMEOUT, Cluster, status, wait_for

VERSION = "0.6.0"
OLD = RELEASES[VERSION]
ROLES = [("acceptor", 1), ("acceptor", 2), ("acceptor", 3), ("proposer", 1)]
NODES = [("node", 1), ("node", 2), ("node", 3)]


class Refusal(unittest.TestCase):
    def test_a_proposer_beside_old_servers(self):
        self.refuses("stopped", ROLES, ("proposer", 1))

    def test_a_proposer_whose_majority_is_new(self):
        self.refuses("stopped", ROLES, ("acceptor", 1), ("acceptor", 2), ("proposer", 1))

    def test_the_first_node_of_a_rolling_upgrade(self):
        self.refuses("nodes-stopped", NODES, ("node", 1))

    def test_a_node_that_would_not_lead(self):
        self.refuses("nodes-stopped", NODES, ("node", 3))

    def refuses(self, fixture, servers, *upgraded):
        """The last of the upgraded servers is refused. Then the test follows the remedy."""
        with Cluster(fixture=f"{VERSION}/{fixture}") as cluster:
            self.serve(cluster, OLD, servers, b"old\n")
            for role, number in upgraded:
                cluster.stop(f"{role}{number}")
                refused = cluster.start(CURRENT, role, number)
                if role == "acceptor":
                    cluster.says(refused.name, b"member of log")
            self.assertEqual(refused.wait(TIMEOUT), 78)
            self.assertRegex(refused.err.read_text(), r"before 0\.7\.0.* stop all processes.* 0\.9\.0")
            cluster.stop()

            self.serve(cluster, OLD, servers, b"again\n")
            self.assertEqual(cluster.order(OLD), cluster.read("order") + b"old\nagain\n")
            self.assertEqual(status(cluster, OLD)["level"], LOWER_LEVELS[VERSION])
            cluster.stop()

            self.serve(cluster, CURRENT, servers, b"new\n")
            self.assertEqual(cluster.order(CURRENT), cluster.read("order") + b"old\nagain\nnew\n")
            wait_for(f"level {LEVEL}", lambda: status(cluster)["level"] == LEVEL)

    def serve(self, cluster, build, servers, value):
        for role, number in servers:
            cluster.start(build, role, number)
        cluster.submit(build, 7, value)
