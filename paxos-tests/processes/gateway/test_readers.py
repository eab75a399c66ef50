"""Where readers and retries resume: at the present, far back, and after disks went back to snapshots."""

import shutil
import signal
import unittest
from itertools import islice
from pathlib import Path

from gateways import LONG, Cluster, is_ready, remote, request, until

MANY = {"Content-Type": "application/x-ndjson"}


def post(port, *values):
    for value in values:
        until(
            f"{value} is taken", lambda value=value: request(port, "/v1/values", value.encode()).status == 200
        )


def resume(port, position):
    return request(port, f"/v1/values?after={position}&limit=1")


def traffic():
    """The bytes that loopback has carried in this network namespace."""
    return int(Path("/proc/net/dev").read_text().split(" lo:")[1].split()[0])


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


class LongLog(unittest.TestCase):
    """Each round takes more instances than lie between two checkpoints, and fills a gateway's memory."""

    def fill(self, settings, rounds):
        self.cluster = Cluster(1, settings)
        self.addCleanup(self.cluster.close)
        self.port, self.posts = self.cluster.port(1), []
        for number in range(rounds):
            ticket = request(self.port, "/v1/tickets", b"").json()["ticket"]
            batch = f'{{"value":"{number}a"}}\n{{"value":"{number}b"}}'
            for post in [
                (f"/v1/values?ticket={ticket}", b"by ticket"),
                (f"/v1/values?producer=7&sequence={2 * number}", batch, MANY),
                (f"/v1/values?producer={100 + number}&sequence=0", b"its only value"),
            ]:
                self.posts.append((post, request(self.port, *post).json()["positions"]))
            self.cluster.run("client", "8", "paxos.conf", input=(b"v" * 1000 + b"\n") * 27_000)

    def retry(self, *post):
        answers = (request(self.port, *post) for _ in range(LONG // 10))
        return next(answer for answer in answers if answer.status < 500)

    def test_a_retry_and_a_reader_find_their_values_anywhere_in_the_log(self):
        self.fill("keep 1GiB", rounds=5)
        for post, positions in self.posts:
            before = traffic()
            self.assertEqual(self.retry(*post).json(), {"positions": positions, "duplicates": len(positions)})
            self.assertLess(traffic() - before, 60e6, "the log has 135 MB, and 24 MB lie between checkpoints")
        for _, (first, second) in self.posts[1::3]:
            self.assertEqual(
                request(self.port, f"/v1/values?after={first}&limit=1").json()["position"], second
            )
        across = self.retry("/v1/values?producer=7&sequence=3", '{"value":"1b"}\n{"value":"2a"}', MANY)
        self.assertEqual(across.json()["positions"], [self.posts[4][1][1], self.posts[7][1][0]])
        other = self.retry("/v1/values?producer=7&sequence=4", b"another")
        self.assertEqual(other.refusal(), (409, "sequence-taken"))

    def test_a_retry_is_refused_only_if_its_value_is_trimmed(self):
        self.fill("keep 64MiB", rounds=6)
        oldest = request(self.port, "/v1/values?from=oldest&limit=1").json()["instance"]
        are_kept = [int(positions[0].split(".")[1]) >= oldest for _, positions in self.posts]
        self.assertEqual((are_kept[0], are_kept[-4]), (False, True))
        for (post, positions), is_kept in zip(self.posts, are_kept, strict=True):
            answer = self.retry(*post)
            if is_kept:
                self.assertEqual(answer.json()["positions"], positions)
            else:
                self.assertEqual(answer.refusal(), (409, "unverifiable"))


class Digests(unittest.TestCase):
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

    def test_a_position_resumes_only_with_its_own_digest_or_with_none(self):
        request(self.near, "/v1/values", b'{"value":"a"}\n{"value":"b"}', MANY)
        lines = request(self.far, "/v1/values?limit=3").lines()
        for port in self.near, self.far:
            for line, following in zip(lines[:2], "ab", strict=True):
                place, digest = line["position"].rsplit(".", 1)
                for position in line["position"], place:
                    self.assertEqual(resume(port, position).lines()[0]["value"], following)
                self.assertEqual(resume(port, f"{place}.{'1' * 16}").refusal(), (410, "other-order"))
                self.assertEqual(resume(port, f"{place}.{digest[:-1]}").refusal(), (400, "malformed"))

    def test_after_a_revert_only_readers_of_lost_values_are_refused(self):
        self.restart(shutil.copytree)
        post(self.near, "lost 1", "lost 2")
        kept, _, lost = request(self.near, "/v1/values?limit=3").lines()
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
        self.assertEqual(resume(self.near, kept["position"]).lines()[0]["value"], "new 0")
        self.assertEqual(resume(self.near, lost["position"]).refusal(), (410, "other-order"))
        browser = {"Accept": "text/event-stream", "Last-Event-ID": lost["position"]}
        self.assertEqual(request(self.near, "/v1/values?limit=1", headers=browser).status, 410)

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
