"""Where readers start and resume: at the present, and after disks went back to snapshots."""

import shutil
import signal
import unittest
from itertools import islice

from gateways import LONG, Cluster, is_ready, remote, request, until

ASKS = {"Paxos-Checksum": "none"}
MANY = {"Content-Type": "application/x-ndjson"}


def post(port, *values):
    for value in values:
        until(
            f"{value} is taken", lambda value=value: request(port, "/v1/values", value.encode()).status == 200
        )


def resume(port, line, checksum):
    return request(port, f"/v1/values?after={line['position']}&limit=1", headers={"Paxos-Checksum": checksum})


class Present(unittest.TestCase):
    def test_the_last_values_include_one_that_another_gateway_has_just_acknowledged(self):
        cluster = Cluster(3)
        self.addCleanup(cluster.close)
        far = cluster.gateway(9)
        until("the separate gateway is ready", lambda: is_ready(far))
        for number in range(60):
            post(cluster.port(1), str(number))
            port, end = [cluster.port(3), far][number % 2], ["until=now", "limit=1"][number // 2 % 2]
            lines = request(port, f"/v1/values?last=1&{end}").lines()
            self.assertEqual([line["value"] for line in lines], [str(number)])


class Checksums(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.close)
        self.near, self.far = self.cluster.port(1), self.cluster.gateway(2)
        until("the separate gateway is ready", lambda: is_ready(self.far))
        post(self.near, "before")

    def restart(self, act=lambda data, copy: None):
        self.cluster.kill(1, signal.SIGTERM)
        act(self.cluster.path / "data-1", self.cluster.path / "copy")
        self.cluster.start(1)
        until("the node is ready", lambda: is_ready(self.near))

    def revert(self):
        self.restart(lambda data, copy: (shutil.rmtree(data), copy.rename(data)))
        post(self.near, *(f"new {number}" for number in range(12)))

    def test_only_a_reader_that_asks_gets_checksums_and_may_post_its_lines_again(self):
        request(self.near, "/v1/values", b'{"value":"a"}\n{"value":"b"}', MANY)
        plain, checked = (request(self.far, "/v1/values?limit=3", headers=headers) for headers in ({}, ASKS))
        lines, instances = checked.lines(), [None] + [line["instance"] for line in plain.lines()]
        checksums = [line.pop("checksum", None) for line in lines]
        self.assertEqual(lines, plain.lines())
        for number, checksum in enumerate(checksums):
            self.assertEqual(checksum is not None, instances[number] != instances[number + 1])
        self.assertEqual(resume(self.near, lines[0], checksums[0]).lines()[0]["value"], "a")
        self.assertEqual(resume(self.near, lines[0], "0" * 16).refusal(), (410, "other-order"))
        self.assertEqual(resume(self.near, lines[0], "17").refusal(), (400, "malformed"))
        self.assertEqual(request(self.near, "/v1/values", checked.body, MANY).status, 200)

    def test_after_a_revert_only_readers_of_lost_values_are_refused(self):
        self.restart(shutil.copytree)
        post(self.near, "lost 1", "lost 2")
        kept, _, lost = request(self.near, "/v1/values?limit=3", headers=ASKS).lines()
        readers = [
            remote.Remote(f"http://127.0.0.1:{port}", timeout=LONG).values() for port in (self.near, self.far)
        ]
        for reader in readers:
            self.assertEqual([value.bytes for value in islice(reader, 3)], [b"before", b"lost 1", b"lost 2"])
        self.revert()
        for reader in readers:
            with self.assertRaises(remote.Refused) as caught:
                next(reader)
            self.assertEqual(caught.exception.code, "other-order")
        self.assertEqual(resume(self.near, kept, kept["checksum"]).lines()[0]["value"], "new 0")
        self.assertEqual(resume(self.near, lost, lost["checksum"]).refusal(), (410, "other-order"))
        self.assertEqual(resume(self.near, lost, "none").status, 200)

    def test_a_gateway_that_has_missed_a_revert_does_not_take_lost_values_for_the_present(self):
        self.restart(shutil.copytree)
        post(self.near, *(f"lost {number}" for number in range(20)))
        self.assertEqual(request(self.far, "/v1/values?last=1&until=now").lines()[0]["value"], "lost 19")
        with self.cluster.paused(2):
            self.revert()

        def newest():
            response = request(self.far, "/v1/values?last=1&until=now")
            return response.status == 200 and response.lines()

        self.assertEqual(until("the gateway answers", newest)[0]["value"], "new 11")

    def test_a_reader_goes_on_across_a_restart(self):
        reader = remote.Remote(f"http://127.0.0.1:{self.near}", timeout=LONG).values()
        self.assertEqual(next(reader).bytes, b"before")
        self.restart()
        post(self.near, "after")
        self.assertEqual(next(reader).bytes, b"after")
