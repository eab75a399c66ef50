"""A stored log of a lower protocol level rises by itself, and stays whole."""

import unittest

from harness import CURRENT, LEVEL, LOWER_LEVELS, Cluster, for_releases, status, wait_for, with_fixture
from service import Service


def stored_format(cluster, directory):
    marker = cluster.read(f"{directory}/999999999999.log")
    assert marker.startswith(b"PXSG")
    return int.from_bytes(marker[4:8], "big")


class Levels(unittest.TestCase):
    @for_releases("0.3.0")
    def test_the_log_has_the_newest_level_and_format_of_its_release(self, version):
        level = LOWER_LEVELS.get(version, LEVEL)
        with Cluster(fixture=f"{version}/stopped") as cluster:
            self.assertEqual(stored_format(cluster, "d1"), 7 + level)
            self.assertRegex(cluster.run(CURRENT, "paxos log dump d1").stdout.decode(), rf"\blevel {level}\b")
            cluster.run(CURRENT, "paxos log verify d1")

    @with_fixture("stopped", "0.1.0")
    def test_a_log_rises_without_a_command_or_a_client(self, cluster):
        cluster.serve(CURRENT)
        self.await_level(cluster)
        self.assertEqual(cluster.order(CURRENT), cluster.read("order"))

    @with_fixture("stopped", "0.1.0")
    def test_a_log_rises_while_an_acceptor_is_down_and_that_one_follows(self, cluster):
        cluster.serve(CURRENT, [1, 2])
        cluster.submit(CURRENT, 1, b"without 3\n")
        self.await_level(cluster)
        cluster.stop("acceptor1")
        cluster.start(CURRENT, "acceptor", 3)
        cluster.submit(CURRENT, 1, b"without 1\n")
        self.assertEqual(cluster.order(CURRENT), cluster.read("order") + b"without 3\nwithout 1\n")
        wait_for("the newest format at acceptor 3", lambda: stored_format(cluster, "d3") == 7 + LEVEL)
        cluster.stop()
        for number in 1, 2, 3:
            cluster.run(CURRENT, f"paxos log verify d{number}")

    @with_fixture("nodes-stopped", "0.3.0")
    def test_the_log_of_replicas_rises_while_a_node_is_down(self, cluster):
        first, second = (Service(cluster, CURRENT, number) for number in (1, 2))
        first.check_history(fired=2)
        second.expect("4 add", "7")
        self.await_level(cluster)

    def await_level(self, cluster):
        wait_for(f"level {LEVEL}", lambda: status(cluster)["level"] == LEVEL)
