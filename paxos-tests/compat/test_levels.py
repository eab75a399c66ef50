"""A stored log of a lower protocol level rises by itself, and stays whole."""

import unittest

from harness import CURRENT, LEVEL, LOWER_LEVELS, Cluster, for_releases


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
