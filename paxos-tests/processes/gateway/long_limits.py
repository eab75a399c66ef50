"""Requests that are generated, oversized, endless or slow, and readers that stall or come too late."""

import contextlib
import json
import os
import resource
import signal
import socket
import subprocess
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from gateways import LONG, PAXOS, Cluster, is_ready, memory, remote, request, until

MANY = {"Content-Type": "application/x-ndjson"}
MIB = 1 << 20


class Limits(unittest.TestCase):
    def setUp(self):
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.cluster = Cluster(1, "keep 16MiB")
        self.addCleanup(self.cluster.close)
        self.port = self.cluster.gateway(2)
        self.process = self.cluster.processes[2]
        until("the gateway is ready", lambda: is_ready(self.port))

    def connect(self, head=b""):
        connection = socket.socket()
        self.addCleanup(connection.close)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.settimeout(LONG)
        connection.connect(("127.0.0.1", self.port))
        connection.sendall(head)
        return connection

    def post(self, megabytes):
        body = (json.dumps({"value": "v" * 1000}) + "\n").encode() * 1000
        return [request(self.port, "/v1/values", body, MANY).json()["positions"] for _ in range(megabytes)]

    def test_schemathesis_finds_no_server_error(self):
        url = f"http://127.0.0.1:{self.port}"
        checks = (
            "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
        )
        # A reader's response ends only with `limit=0`.
        hooks = self.cluster.path / "hooks.py"
        hooks.write_text(
            "import schemathesis\n@schemathesis.hook\ndef before_call(context, case, kwargs):\n"
            "    if case.path == '/v1/values' and case.method.upper() in ('GET', 'HEAD'):\n"
            "        case.query = {**(case.query if isinstance(case.query, dict) else {}), 'limit': 0}\n"
        )
        command = [Path(os.environ["GATEWAY_TOOLS"]) / "bin/schemathesis", "run", f"{url}/v1/openapi.json"]
        command += ["--checks", checks, "--max-examples", "200", "--seed", "1", "--max-redirects", "0"]
        environment = {**os.environ, "SCHEMATHESIS_HOOKS": "hooks", "PYTHONPATH": str(self.cluster.path)}
        subprocess.run(command, cwd=self.cluster.path, env=environment, check=True, timeout=900)

    def test_oversized_endless_and_slow_requests_take_bounded_memory_and_block_nobody(self):
        before = memory(self.process)
        head = b"POST /v1/values HTTP/1.1\r\nContent-Type: application/x-ndjson\r\n"
        endless = self.connect(head + b"Transfer-Encoding: chunked\r\n\r\n")
        with self.assertRaises(OSError):
            for _ in range(10_000):
                endless.sendall(b"10000\r\n" + b"x" * 0x10000 + b"\r\n")
        slow = self.connect(head + b"Content-Length: 100\r\n\r\nx")
        for _ in range(100):  # Each stops one byte short of the longest body.
            with contextlib.suppress(OSError):  # It may be refused with 429 while it sends.
                self.connect(head + b"Content-Length: 4194304\r\n\r\n" + b"x" * (4 * MIB - 1))
            self.assertEqual(request(self.port, "/v1/values", b"small").status, 200)
        self.assertTrue(slow.recv(100).startswith(b"HTTP/1.1 408"))
        for _ in range(6000):  # More than the gateway keeps.
            self.connect(b"GET /v1/status HTTP/1.1\r\nA: " + b"a" * 15_000)
        self.assertEqual(request(self.port, "/v1/values", b"small").status, 200)
        growth = memory(self.process, "VmHWM") - before
        print(f"the gateway grew by {growth >> 20} MiB")
        self.assertLess(growth, 256 * MIB)

    def test_all_limits_at_once_stay_within_the_stated_memory(self):
        self.post(40)
        gateway, value = remote.Remote(f"http://127.0.0.1:{self.port}", timeout=2 * LONG), "v" * 500_000
        padding = b" HTTP/1.1\r\nA: " + b"a" * 15_000 + b"\r\n"
        for _ in range(3050):
            self.connect(b"GET /v1/values?last=1000" + padding + b"\r\n")

        def work(id):
            if id < 8:
                return request(self.port, "/v1/values?from=oldest&until=now&limit=5000")
            with contextlib.suppress(remote.RemoteError):  # The log may be trimmed before a retry.
                return gateway.producer(id).submit(value) if id % 3 else gateway.submit(value)

        with ThreadPoolExecutor(110) as pool:
            results = [pool.submit(work, id) for id in range(110)]
            for length in [16_000] * 800 + [MIB] * 80:  # Each stops one byte short of its end.
                with contextlib.suppress(OSError):
                    head = b"POST /v1/values" + padding + b"Content-Length: %d\r\n\r\n" % length
                    self.connect(head + bytes(length - 1))
        self.assertTrue(any(result.result() for result in results[8:]))
        peak = memory(self.process, "VmHWM")
        print(f"the gateway took {peak >> 20} MiB")
        self.assertLess(peak, 512 * MIB)

    def test_a_thousand_stalled_readers_cost_little_and_delay_nobody(self):
        self.post(40)  # The recent values are at their limit.
        before = memory(self.process)
        stalled = [self.connect(b"GET /v1/values?last=0 HTTP/1.1\r\n\r\n") for _ in range(1000)]
        until("all read", lambda: request(self.port, "/v1/gateway").json()["readers"] == len(stalled))
        read = []
        start = request(self.port, "/v1/values", b"start").json()["positions"][0]
        path = f"/v1/values?after={start}&limit=5000"
        reader = threading.Thread(target=lambda: read.extend(request(self.port, path).lines()))
        reader.start()
        positions = sum(self.post(5), [])
        reader.join()
        self.assertEqual([value["position"] for value in read], positions)
        each = (memory(self.process) - before) // len(stalled)
        print(f"a stalled reader costs {each >> 10} KiB")
        self.assertLess(each, 64 << 10)
        begun = time.monotonic()
        until("they are disconnected", lambda: request(self.port, "/v1/gateway").json()["readers"] == 0)
        self.assertGreater(time.monotonic() - begun, 1)

    def test_a_trimmed_position_is_gone_and_a_kept_one_is_read_from_the_acceptors(self):
        first = self.post(1)[0][0]
        positions = sum(self.post(200)[-10:], [])
        for query in f"after={first}", "from=start":
            self.assertEqual(request(self.port, f"/v1/values?{query}").refusal(), (410, "trimmed"))
        fresh = self.cluster.gateway(3)
        until("the new gateway is ready", lambda: is_ready(fresh))
        read = request(fresh, f"/v1/values?after={positions[0]}&limit={len(positions) - 1}").lines()
        self.assertEqual([value["position"] for value in read], positions[1:])
        self.assertEqual(len(request(fresh, "/v1/values?from=oldest&limit=1").lines()), 1)

    def test_a_retry_is_compared_with_the_log_and_refused_once_that_is_trimmed(self):
        def retry(value):
            return request(self.port, "/v1/values?producer=7&sequence=0", value)

        first = retry(b"first").json()
        self.cluster.run("client", "8", "paxos.conf", input=b"\n" * 200_000)  # more than the gateway holds
        request(self.port, "/v1/values", b"last")
        self.cluster.kill(2)
        self.cluster.gateway(2)
        until("the gateway is ready", lambda: is_ready(self.port))
        (oldest,) = request(self.port, "/v1/values?last=100000&limit=1").lines()
        self.assertEqual(oldest["sequence"], 100_001)
        self.assertEqual(retry(b"first").json(), {**first, "duplicates": 1})
        self.assertEqual(retry(b"other").refusal(), (409, "sequence-taken"))
        self.post(200)
        self.assertEqual(retry(b"other").refusal(), (409, "unverifiable"))

    def test_a_trimmed_start_is_gone_also_if_the_acceptor_says_so_late(self):
        self.post(200)
        self.cluster.kill(1, signal.SIGTERM)
        acceptor = self.cluster.spawn("acceptor", [PAXOS, "acceptor", "1", "paxos.conf"])
        self.cluster.spawn("proposer", [PAXOS, "proposer", "1", "paxos.conf"])
        until("the roles decide", lambda: request(self.port, "/v1/values", b"again").status == 200)
        acceptor.send_signal(signal.SIGSTOP)
        threading.Timer(0.3, acceptor.send_signal, [signal.SIGCONT]).start()
        self.assertEqual(request(self.port, "/v1/values?from=start").refusal(), (410, "trimmed"))


class Crowd(unittest.TestCase):
    def test_more_producers_than_clients_take_turns_in_bounded_memory(self):
        cluster = Cluster(1)  # It trims nothing here, so a late retry can be verified.
        self.addCleanup(cluster.close)
        gateway = remote.Remote(f"http://127.0.0.1:{cluster.gateway(2)}", timeout=2 * LONG)

        def work(id):
            return [*gateway.producer(id).submit("v" * 400_000), gateway.submit("w" * 400_000)]

        with ThreadPoolExecutor(100) as pool:
            self.assertEqual(len(set(sum(pool.map(work, range(100)), []))), 200)
        peak = memory(cluster.processes[2], "VmHWM")
        print(f"the gateway took {peak >> 20} MiB")
        self.assertLess(peak, 256 * MIB)

    def test_a_bulk_import_fails_no_post_and_leaves_no_gap_for_a_reader(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.close)
        gateway = remote.Remote(f"http://127.0.0.1:{cluster.gateway(2)}", timeout=LONG, tickets=False)
        gateway.submit("before")
        with contextlib.closing(gateway.values()) as reader:
            next(reader)
            cluster.run("client", "8", "paxos.conf", input=b"\n" * 20_000_000)
            gateway.submit("after")
            self.assertEqual([next(reader).sequence for _ in range(100_000)], list(range(100_000)))
