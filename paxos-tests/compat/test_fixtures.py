"""The current build opens what the releases have written. record.py describes each fixture."""

import json
import shutil
import unittest

from harness import CURRENT, FIXTURES, RELEASES, Cluster, lines


def differences(old, new, path=""):
    """Where `new` lacks or changes something of the JSON value `old`."""
    if path.endswith(".rules"):  # a release may add rules
        old, new = ({rule["rule"]: rule for rule in rules} for rules in (old, new))
    if isinstance(old, dict) and isinstance(new, dict):
        for name, value in old.items():
            yield from differences(value, new.get(name, "(missing)"), f"{path}.{name}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for one, other in zip(old, new, strict=True):
            yield from differences(one, other, f"{path}[]")
    elif old != new:
        yield f"{path}: {old!s:.200} became {new!s:.200}"


def objects(output):
    return [json.loads(line) for line in output.splitlines()]


class Fixtures(unittest.TestCase):
    maxDiff = None

    def test_every_value_keeps_its_place_and_the_order_continues(self):
        for version in RELEASES:
            with self.subTest(version), Cluster(fixture=f"{version}/stopped") as cluster:
                records = cluster.run(CURRENT, "paxos log dump d1").stdout
                self.assertIn(b"accepted i0 ", records)
                cluster.serve(CURRENT)
                now = objects(cluster.order(CURRENT, "--format json"))
                self.assertEqual(list(differences(objects(cluster.read("order.json")), now))[:5], [])
                cluster.submit(CURRENT, 0, b"new\n")
                self.assertEqual(cluster.order(CURRENT), cluster.read("order") + b"new\n")

    def test_killed_acceptors_that_hold_different_parts_lose_nothing(self):
        for version in RELEASES:
            with self.subTest(version), Cluster(fixture=f"{version}/killed") as cluster:
                cluster.serve(CURRENT, [2, 3])
                cluster.submit(CURRENT, 1, b"new\n")
                order = cluster.order(CURRENT)
                self.assertTrue(order.startswith(cluster.read("order")) and order.endswith(b"\nnew\n"))
                for prefix in b"1" * 900, b"2" * 900:
                    own = [line for line in order.splitlines(keepends=True) if line.startswith(prefix)]
                    self.assertEqual(b"".join(own), lines(prefix, len(own)))

    def test_a_converted_log_is_kept_whole_until_keep_is_written(self):
        with Cluster(fixture="0.1.0/stopped") as cluster:
            shutil.rmtree(cluster.path / "d3")
            cluster.serve(CURRENT)
            cluster.submit(CURRENT, 1, b"new\n")
            self.keeps(cluster, [None, None, None])  # also the one that has only copied the log
            cluster.stop("acceptor1", "acceptor3")
            cluster.start(CURRENT, "acceptor", 3)
            cluster.says("acceptor3", b"member of log")
            (cluster.path / "paxos.conf").write_bytes(cluster.read("paxos.conf") + b"keep 1GiB\n")
            cluster.start(CURRENT, "acceptor", 1)
            cluster.says("acceptor1", b"member of log")
            self.keeps(cluster, [1 << 30, None, None])

    def keeps(self, cluster, expected):
        for _ in range(10):
            status = json.loads(cluster.run(CURRENT, "paxos status paxos.conf --json", status=None).stdout)
            found = [one["keep_bytes"] for one in status["processes"] if one["role"] == "acceptor"]
            if found == expected:
                break
        self.assertEqual(found, expected)

    def test_a_replica_continues_from_its_snapshot(self):
        for archive in FIXTURES.glob("*/replica.tar.gz"):
            with Cluster(fixture=f"{archive.parent.name}/replica") as cluster:
                cluster.serve(CURRENT, [1])
                cluster.counter(CURRENT, calls=1).communicate(timeout=90)
                self.assertEqual(cluster.read("counter.out"), b"restored\n19\n")

    def test_wire_says_the_same_of_old_traces(self):
        for version in RELEASES:
            with Cluster(fixture=f"{version}/traces") as cluster:
                for line, (status, old) in json.loads(cluster.read("outputs.json")).items():
                    with self.subTest(f"{version}: {line}"):
                        new = objects(cluster.run(CURRENT, line, status).stdout)
                        self.assertEqual(list(differences(old, new))[:5], [])
                trace = "sealed-proposer.pcapng --key keys"
                self.assertIn(b"decided", cluster.run(CURRENT, f"wire story {trace} --instance 0").stdout)
                self.assertIn(b"value 0", cluster.run(CURRENT, f"wire dump -v {trace}").stdout)
                cluster.run(CURRENT, f"wire flow {trace} -o flow.svg")
                self.assertIn(b"P1 2a", cluster.read("flow.svg"))
