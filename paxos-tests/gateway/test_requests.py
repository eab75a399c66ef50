"""What each request does, and what the gateway refuses."""

import json
import signal
import socket
import ssl
import subprocess
import unittest
from itertools import islice

from cluster import LONG, Cluster, is_ready, remote, request, until

MANY = {"Content-Type": "application/x-ndjson"}
EVENTS = {"Accept": "text/event-stream"}


def setUpModule():
    global cluster, near, far
    cluster = Cluster(1)
    unittest.addModuleCleanup(cluster.close)
    near = cluster.port(1)
    request(near, "/v1/values", b"before the second gateway")
    far = cluster.gateway(2)
    until("the second gateway is ready", lambda: is_ready(far))


def lines(*values):
    return "\n".join(json.dumps({"value": value}) for value in values).encode()


class Values(unittest.TestCase):
    def test_any_bytes_come_back_as_the_learner_prints_them(self):
        values = [b"", b"two\nlines\r\n", bytes(range(256)), "\u2028é".encode(), b"\0" * (1 << 20)]
        positions = [request(near, "/v1/values", value).json()["positions"][0] for value in values]
        order = cluster.order()
        count = order.count(b"\n")
        for port in near, far:
            self.assertEqual(request(port, f"/v1/values?limit={count}").body, order)
        read = list(islice(remote.Remote(f"http://127.0.0.1:{far}").values(), count))[-len(values) :]
        self.assertEqual(
            [(one.position, one.bytes) for one in read], list(zip(positions, values, strict=True))
        )

    def test_events_resume_at_another_gateway(self):
        first, second, third = request(near, "/v1/values", lines("a", "b", "c"), MANY).json()["positions"]
        text = request(
            far, f"/v1/values?after={first}&limit=1", headers={**EVENTS, "Last-Event-ID": second}
        ).body
        retry, event, rest = text.decode().split("\n\n")
        name, data = event.split("\n")
        self.assertEqual((retry, name, rest), ("retry: 500", f"id: {third}", ""))
        self.assertEqual(json.loads(data.removeprefix("data: "))["value"], "c")
        newest = request(near, "/v1/values?last=2&limit=2").lines()
        self.assertEqual([one["position"] for one in newest], [second, third])

    def test_wrong_requests_get_problems(self):
        for path, body, headers, expected in [
            ("/v1/values?after=17", None, {}, (400, "malformed")),
            ("/v1/values?aftr=1.1.1", None, {}, (400, "malformed")),
            ("/v1/values?after=1.1.1", None, {}, (410, "other-order")),
            ("/v1/values?producer=1", b"x", {}, (400, "malformed")),
            ("/v1/values", b"x", {"Idempotency-Key": "1"}, (400, "malformed")),
            ("/v1/values", b"text", MANY, (400, "malformed")),
            ("/v1/values", b"", {"Content-Length": str(2 << 20)}, (413, "too-large")),
            ("/v1/values", b"x", {"Origin": "http://elsewhere.example"}, (403, "forbidden")),
            ("/v1/status", None, {"Host": "elsewhere.example"}, (403, "forbidden")),
            ("/v1/status", b"x", {}, (405, "wrong-method")),
            ("/v1/commands", b"x", {}, (404, "not-found")),
        ]:
            self.assertEqual(request(near, path, body, headers).refusal(), expected, path)

    def test_the_openapi_file_names_only_what_is_served(self):
        for path, methods in request(near, "/v1/openapi.json").json()["paths"].items():
            if "get" in methods:
                self.assertEqual(request(near, f"{path}?limit=0").status, 200, path)

    def test_connections_that_stall_are_in_nobodys_way(self):
        stalled = [socket.create_connection(("127.0.0.1", near)) for _ in range(100)]
        stalled[0].sendall(b"GET /metr")
        stalled[1].sendall(b"POST /v1/values HTTP/1.1\r\nContent-Length: 9\r\n\r\nhalf")
        stalled[2].sendall(b"GET / HTTP/1.1\r\nA: " + b"a" * (16 << 10))
        self.assertIn(b"paxos_gateway_posts_total", request(near, "/metrics").body)
        self.assertTrue(stalled[2].recv(100).startswith(b"HTTP/1.1 431"))
        for connection in stalled:
            connection.close()


class Producers(unittest.TestCase):
    def test_a_retry_at_any_gateway_takes_effect_once(self):
        def post(port, sequence, *values):
            return request(port, f"/v1/values?producer=70&sequence={sequence}", lines(*values), MANY)

        first = post(near, 0, "p0", "p1").json()
        again = post(far, 1, "p1", "p2").json()
        self.assertEqual((first["duplicates"], again["duplicates"]), (0, 1))
        self.assertEqual(again["positions"][0], first["positions"][1])
        self.assertEqual(post(near, 2, "p2").json(), {"duplicates": 1, "positions": again["positions"][1:]})
        gap = post(near, 4, "p4")
        self.assertEqual((gap.refusal(), gap.json()["expected"]), ((409, "sequence-gap"), 3))
        self.assertEqual(post(near, 2, "other").refusal(), (409, "sequence-taken"))
        order = map(json.loads, cluster.order().split(b"\n")[:-1])
        self.assertEqual([one["value"] for one in order if one["client"] == 70], ["p0", "p1", "p2"])


class Guards(unittest.TestCase):
    def test_another_address_demands_tokens_and_can_have_tls(self):
        refused = cluster.run("gateway", "paxos.conf", "--http", "0.0.0.0:0", status=78)
        self.assertIn(b"name a file of tokens", refused.stderr)
        read, write, newer = "r" * 16, "w" * 16, "n" * 16
        (cluster.path / "tokens").write_text(f"read {read}\nwrite {write}\n")
        make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=test"
        make += " -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.pem"
        subprocess.run(make.split(), cwd=cluster.path, check=True, capture_output=True)
        port = cluster.gateway(
            3, "--tokens=tokens", "--tls-cert=tls.pem", "--tls-key=tls.key", host="0.0.0.0"
        )
        tls = ssl.create_default_context(cafile=cluster.path / "tls.pem")

        def status(token):
            try:
                gateway = remote.Remote(f"https://127.0.0.1:{port}", write_token=token, tls=tls, timeout=LONG)
                return gateway.submit("secret") and 200
            except remote.Refused as refusal:
                return refusal.status

        self.assertEqual([status(token) for token in (None, newer, read, write)], [401, 401, 403, 200])
        reader = remote.Remote(f"https://127.0.0.1:{port}", read_token=read, tls=tls)
        values = reader.values()
        self.assertEqual(next(values).bytes, b"before the second gateway")
        (cluster.path / "tokens").write_text(f"write {newer}\n")
        cluster.processes[3].send_signal(signal.SIGHUP)
        until("the old token is refused", lambda: status(write) == 401)
        self.assertEqual(status(newer), 200)
        remote.Remote(f"https://127.0.0.1:{port}", write_token=newer, tls=tls, timeout=LONG).submit("later")
        with self.assertRaises(remote.Refused):
            for value in values:
                self.assertNotEqual(value.bytes, b"later")
        self.assertEqual(cluster.kill(3, signal.SIGTERM), 0)

    def test_a_taken_port_is_told_with_the_remedy(self):
        for command in "gateway", "exporter":
            refused = cluster.run(command, "paxos.conf", "--listen", f"127.0.0.1:{near}", status=1)
            self.assertIn(b"another program has that port", refused.stderr)
