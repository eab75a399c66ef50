"""What each request does, and what the gateway refuses."""

import asyncio
import http.client
import json
import re
import signal
import socket
import ssl
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from itertools import islice

from gateways import LONG, Cluster, is_ready, remote, request, until

MANY = {"Content-Type": "application/x-ndjson"}
EVENTS = {"Accept": "text/event-stream"}


def setUpModule():
    global cluster, near, far
    cluster = Cluster(1)
    unittest.addModuleCleanup(cluster.close)
    near = cluster.port(1)
    request(near, "/v1/values", b"before the second gateway")
    far = cluster.gateway(2, "--allow-origin", "https://App.example:443/", host="localhost")
    until("the second gateway is ready", lambda: is_ready(far))


def lines(*values):
    return "\n".join(json.dumps({"value": value}) for value in values).encode()


def ticket(port):
    return "/v1/values?ticket=" + request(port, "/v1/tickets", b"").json()["ticket"]


def client(*ports, **options):
    return remote.Remote([f"http://127.0.0.1:{port}" for port in ports], timeout=LONG, **options)


def send(port, path, body=None, headers=()):
    """Returns the connection, without waiting for the response."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=LONG)
    connection.request("GET" if body is None else "POST", path, body, dict(headers))
    return closing(connection)


class Values(unittest.TestCase):
    def test_posts_that_arrive_together_are_decided_together(self):
        def count_instances():
            with ExitStack() as stack:
                posts = [stack.enter_context(send(far, "/v1/values", b"connect")) for _ in range(16)]
                for connection in posts:
                    connection.getresponse().read()
                cluster.processes[2].send_signal(signal.SIGSTOP)
                try:
                    for connection in posts:
                        connection.request("POST", "/v1/values", b"together")
                finally:
                    cluster.processes[2].send_signal(signal.SIGCONT)
                positions = [json.load(connection.getresponse())["positions"][0] for connection in posts]
            self.assertEqual(len(set(positions)), len(posts))
            return len({position.split(".")[1] for position in positions})

        # A timer of the gateway's client may send the first ones early.
        self.assertIn(1, (count_instances() for _ in range(10)))

    def test_any_bytes_come_back_as_the_learner_prints_them(self):
        values = [b"", b"two\nlines\r\n", bytes(range(256)), "\u2028é".encode(), b"\0" * (1 << 20)]
        positions = [request(near, "/v1/values", value).json()["positions"][0] for value in values]
        order = cluster.order().replace("\u2028".encode(), b"\\u2028")
        count = order.count(b"\n")
        for port in near, far:
            self.assertEqual(request(port, f"/v1/values?limit={count}").body, order)
        read = list(islice(remote.Remote(f"http://127.0.0.1:{far}").values(), count))[-len(values) :]
        self.assertEqual(
            [(one.position, one.bytes) for one in read], list(zip(positions, values, strict=True))
        )

    def test_a_response_says_whether_its_connection_ends(self):
        long = b"x" * 30_000
        for path, body, headers, status, ends in [
            ("/v1/nowhere", long, {}, 404, True),
            ("/v1/values?producer=7", long, {}, 400, True),
            ("/v1/tickets", long, {}, 200, True),
            ("/v1/tickets", b"{}", {}, 200, False),
            ("/v1/values", long, MANY, 400, False),
            ("/v1/nowhere", None, {}, 404, False),
        ]:
            with self.subTest(path), send(near, path, body, headers) as connection:
                response = connection.getresponse()
                response.read()
                self.assertEqual((response.status, response.will_close), (status, ends))
                connection.request("GET", "/v1/ready")
                self.assertEqual(connection.getresponse().status, 200)

    def test_a_gateway_reads_from_its_node_under_an_id_of_its_own(self):
        def learner_ids():
            request(near, "/v1/values", b"any")
            processes = request(near, "/v1/status").json()["processes"]
            tags = {one["incarnation"][-5:] for one in processes if one["role"] == "acceptor"}
            return {p["id"] for p in processes if p["role"] == "learner" and p["incarnation"][-5:] in tags}

        self.assertNotIn(1, until("the node has a learner", learner_ids))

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

    def test_a_limit_counts_anew_when_an_event_source_reconnects(self):
        start, *positions = request(near, "/v1/values", lines(*"abcde"), MANY).json()["positions"]
        path = f"/v1/values?after={start}&limit=2"
        for last_id, expected in ("", positions[:2]), (positions[1], positions[2:]):
            text = request(far, path, headers={**EVENTS, "Last-Event-ID": last_id}).body.decode()
            self.assertEqual(re.findall(r"^id: (.*)", text, re.MULTILINE), expected)

    def test_a_reader_of_new_values_can_resume_before_its_first_one(self):
        client(near, tickets=False).submit("earlier")
        opened = request(near, "/v1/values?last=0&limit=0", headers=EVENTS)
        after = opened.headers["Paxos-After"]
        self.assertEqual(opened.body.decode(), f"retry: 500\nid: {after}\n\n")
        self.assertEqual(list(client(far).values(after, until_now=True)), [])
        client(near).submit("meanwhile")
        resumed = request(far, "/v1/values?last=0&until=now&_=1", headers={"Last-Event-ID": after})
        self.assertEqual([one["value"] for one in resumed.lines()], ["meanwhile"])

    def test_a_post_that_its_client_abandons_is_counted(self):
        line = b'\npaxos_gateway_requests_total{path="/v1/values",outcome="abandoned"} '

        def abandoned():
            return int(request(far, "/metrics").body.split(line)[1].split()[0])

        before = abandoned()
        with cluster.paused(1):
            with socket.create_connection(("localhost", far)) as caller:
                caller.sendall(b"POST /v1/values HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx")
                request(far, "/v1/gateway")
            until("it is counted", lambda: abandoned() == before + 1)

    def test_a_failed_request_is_counted_and_logged_without_its_token(self):
        before = request(far, "/v1/gateway").json()["requests_refused_total"]
        request(far, "/v1/nothing?access_token=secret")
        self.assertEqual(request(far, "/v1/gateway").json()["requests_refused_total"], before + 1)
        log = cluster.path / "2.log"
        until("it is logged", lambda: '"GET /v1/nothing" from 127.0.0.1' in log.read_text())
        self.assertNotIn("secret", log.read_text())

    def test_wrong_requests_get_problems(self):
        for path, body, headers, expected in [
            ("/v1/values?after=17", None, {}, (400, "malformed")),
            ("/v1/values?aftr=1.1.1", None, {}, (400, "malformed")),
            ("/v1/values?after=1.1.1", None, {}, (410, "other-order")),
            ("/v1/values?producer=1", b"x", {}, (400, "malformed")),
            ("/v1/values", b"x", {"Idempotency-Key": "1"}, (400, "malformed")),
            ("/v1/values?ticket=c000-3ff-0-00000000", b"x", {}, (400, "malformed")),
            ("/v1/producers/65535", b"", {}, (400, "malformed")),
            ("/v1/values", b"x", {"Content-Encoding": "gzip"}, (415, "unsupported-encoding")),
            ("/v1/values", bytes(12 << 20), {}, (413, "too-large")),
            ("/v1/values", b"text", {"Content-Type": "application/NDJSON; v=1"}, (400, "malformed")),
            ("/v1/values", b"text", MANY, (400, "malformed")),
            ("/v1/values", b"", {"Content-Length": str(2 << 20)}, (413, "too-large")),
            ("/v1/values", b"x", {"Origin": "http://elsewhere.example"}, (403, "forbidden")),
            ("/v1/status", None, {"Host": "elsewhere.example"}, (403, "forbidden")),
            ("/v1/status", b"x", {}, (405, "wrong-method")),
            ("/v1/commands", b"x", {}, (404, "not-found")),
        ]:
            self.assertEqual(request(near, path, body, headers).refusal(), expected, path)

    def test_no_cache_may_keep_an_answer_or_a_refusal(self):
        for path, status in [
            ("/v1/values?after=1.1.1", 410),
            ("/v1/nothing", 404),
            ("/v1/tickets", 405),
            ("/v1/values?limit=1", 200),
            ("/v1/ready", 200),
            ("/page.js", 200),
        ]:
            response = request(far, path)
            self.assertEqual(response.status, status, path)
            self.assertEqual(response.headers.get_all("Cache-Control"), ["no-store"], path)

    def test_the_openapi_file_names_only_what_is_served(self):
        for path, methods in request(near, "/v1/openapi.json").json()["paths"].items():
            if "get" in methods and path != "/v1/events":  # Only a service has events.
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

    def test_a_restarted_producer_must_say_whether_it_repeats_its_values(self):
        first = client(near).producer(73).submit("done")
        restarted = client(far).producer(73)
        for _ in range(2):
            with self.assertRaisesRegex(remote.Refused, "sequence=None .* sequence=0") as raised:
                restarted.submit("done", "not sent")
        self.assertEqual(client(far).producer(73, 0).submit("done"), first)
        restarted.sequence = raised.exception.problem["expected"]
        self.assertNotEqual(restarted.submit("done"), first)
        order = map(json.loads, cluster.order().split(b"\n")[:-1])
        self.assertEqual([one["value"] for one in order if one["client"] == 73], ["done", "done"])

    def test_no_bad_argument_blocks_a_producer(self):
        producer = client(near).producer(71)
        self.assertRaises(TypeError, producer.submit, 5)
        self.assertRaises(UnicodeError, producer.submit, "\ud800")
        self.assertRaises(remote.Refused, producer.submit, *[bytes(1 << 20)] * 3)
        first, _ = producer.submit("short", "x" * (1 << 20))
        self.assertEqual(
            [one.bytes for one in client(near).values(first, until_now=True)], [b"x" * (1 << 20)]
        )


class Tickets(unittest.TestCase):
    def test_equal_values_are_told_from_retries_at_any_gateway(self):
        paths = map(ticket, [near, near])
        for path, first in [(path, request(near, path, b"equal").json()) for path in paths]:
            self.assertEqual(first["duplicates"], 0)
            for port in near, far:
                self.assertEqual(request(port, path, b"equal").json(), {**first, "duplicates": 1})
            self.assertEqual(request(far, path, b"other").refusal(), (409, "ticket-reused"))
        with ThreadPoolExecutor(4) as pool:
            self.assertEqual(len(set(pool.map(client(near).submit, ["equal"] * 20))), 20)
        self.assertEqual(cluster.values().count("equal"), 22)

    def test_more_awaited_values_than_tickets_enter_the_order_once_each(self):
        async def submit_all(gateway):
            return await asyncio.gather(*(gateway.asubmit("awaited") for _ in range(100)))

        self.assertEqual(len(set(asyncio.run(submit_all(client(near))))), 100)
        self.assertEqual(cluster.values().count("awaited"), 100)

    def test_a_ticket_that_was_called_expired_never_takes_effect(self):
        path = ticket(far)
        with cluster.paused(2):
            delayed = send(far, path, b"late")
            self.assertEqual(request(near, path, b"late").refusal(), (410, "ticket-expired"))
        with delayed as first_try:
            self.assertEqual(first_try.getresponse().status, 410)
        self.assertNotIn("late", cluster.values())
        # The id passes to somebody who submits the same bytes under the same sequence number.
        name = path.split("=")[1]
        client(near).producer(int(name.split("-")[0], 16), None).submit("late")
        self.assertEqual(request(near, path, b"late").refusal(), (410, "ticket-expired"))
        client(near).submit("late", ticket=name)
        self.assertEqual(cluster.values().count("late"), 2)


class LifeCycle(unittest.TestCase):
    def test_a_new_gateway_answers_as_an_old_one_does(self):
        positions = client(near).producer(72).submit("old 0", "old 1")
        port = cluster.gateway(4)
        self.addCleanup(cluster.kill, 4)
        with self.assertRaises(remote.Refused) as raised:
            client(port).producer(72, 0).submit("new")
        self.assertEqual((raised.exception.code, raised.exception.problem["expected"]), ("sequence-taken", 2))
        self.assertEqual(client(port).producer(72, 0).submit("old 0"), positions[:1])
        self.assertEqual(client(port).producer(72, 1).submit("old 1"), positions[1:])
        positions += client(port).producer(72, None).submit("old 0")
        newest = request(port, "/v1/values?last=3&until=now").lines()
        self.assertEqual([one["position"] for one in newest], positions)

    def test_a_gateway_without_a_cluster_sends_its_clients_away_and_recovers(self):
        with send(far, "/v1/values?last=0", headers=EVENTS) as reader:
            stream = reader.getresponse()
            with cluster.paused(1):
                self.assertIn(b"event: problem", stream.read())
                self.assertEqual(request(far, "/v1/values", b"cut off").refusal(), (503, "unavailable"))
                for headers, status in (EVENTS, 200), ({**EVENTS, "Prefer": "handling=strict"}, 503):
                    self.assertEqual(request(far, "/v1/values", headers=headers).status, status)
        until("both are ready", lambda: is_ready(far) and is_ready(near))
        self.assertNotIn("cut off", cluster.values())

    def test_a_node_decides_the_posts_in_flight_before_it_ends(self):
        head = {"Content-Length": "4", "Expect": "100-continue"}
        with (
            send(near, "/v1/values", b"", head) as post,
            send(near, "/v1/values?last=0", None, EVENTS) as get,
        ):
            self.assertIn(b"100 Continue", post.sock.recv(100))
            stream = get.getresponse()
            cluster.processes[1].terminate()
            self.assertIn(b"shutting down", stream.read())
            post.send(b"last")
            self.assertEqual(post.getresponse().status, 200)
        self.assertEqual(cluster.processes[1].wait(LONG), 0)
        cluster.start(1)
        until("both are ready", lambda: is_ready(near) and is_ready(far))


class Guards(unittest.TestCase):
    def test_only_the_pages_of_an_allowed_origin_may_use_the_gateway(self):
        for origin, statuses in ("https://app.example", [204, 200]), ("http://app.example", [405, 403]):
            headers = {"Origin": origin, "Sec-Fetch-Site": "cross-site"}
            answers = [request(far, "/v1/values", b"", headers, method) for method in ("OPTIONS", "POST")]
            self.assertEqual([answer.status for answer in answers], statuses)
            for answer in answers:
                self.assertEqual(answer.headers["Access-Control-Allow-Origin"] == origin, answer.status < 400)
        for origin in "*", "app.example", "https://app.example/page":
            cluster.run("gateway", "paxos.conf", "--allow-origin", origin, status=78)

    def test_another_address_demands_tokens_and_can_have_tls(self):
        refused = cluster.run("gateway", "paxos.conf", "--http", "0.0.0.0:0", status=78)
        self.assertIn(b"name a file of tokens", refused.stderr)
        read, write, newer = "r" * 16, "w" * 16, "n" * 16
        (cluster.path / "tokens").write_text(f"read {read} name=reports\nwrite {write}\n")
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
        until("the token is named", lambda: 'as "reports" with 403' in (cluster.path / "3.log").read_text())
        reader = remote.Remote(f"https://127.0.0.1:{port}", read_token=read, tls=tls)
        values = reader.values()
        self.assertEqual(next(values).bytes, b"before the second gateway")
        (cluster.path / "tokens").write_text(f"write {newer}\n")
        until("the old token is refused", lambda: status(write) == 401)
        self.assertEqual(status(newer), 200)
        remote.Remote(f"https://127.0.0.1:{port}", write_token=newer, tls=tls, timeout=LONG).submit("later")
        with self.assertRaises(remote.Refused):
            for value in values:
                self.assertNotEqual(value.bytes, b"later")
        for name in "tokens", "tls.pem":
            (cluster.path / name).write_text("broken\n")
        until("both are reported", lambda: (cluster.path / "3.log").read_text().count("keeps using") >= 2)
        self.assertEqual(status(newer), 200)
        cluster.processes[3].send_signal(signal.SIGHUP)
        until("SIGHUP reads them", lambda: (cluster.path / "3.log").read_text().count("keeps using") >= 3)
        subprocess.run(make.split(), cwd=cluster.path, check=True, capture_output=True)
        renewed = (cluster.path / "tls.pem").read_text()
        until("it is renewed", lambda: ssl.get_server_certificate(("127.0.0.1", port)) == renewed)
        self.assertRaises(ssl.SSLCertVerificationError, status, newer)
        for day, complaint in (b"200101", "has expired"), (b"490101", "is not valid yet"):
            dated = re.sub(rb"(?<=\x17\x0d)\d{6}(?=\d{6}Z)", day, ssl.PEM_cert_to_DER_cert(renewed))
            (cluster.path / "tls.pem").write_text(ssl.DER_cert_to_PEM_cert(dated))
            until("the date is refused", lambda text=complaint: text in (cluster.path / "3.log").read_text())
            self.assertEqual(ssl.get_server_certificate(("127.0.0.1", port)), renewed)
        remote.Remote([f"https://127.0.0.1:{port}", *cluster.urls()], tls=tls).submit("at the second one")
        self.assertEqual(cluster.kill(3, signal.SIGTERM), 0)

    def test_a_taken_port_is_told_with_the_remedy(self):
        for command in "gateway", "exporter":
            refused = cluster.run(command, "paxos.conf", "--listen", f"127.0.0.1:{near}", status=1)
            self.assertIn(b"another program has that port", refused.stderr)
