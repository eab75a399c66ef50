"""What a gateway gives to the other users of its host, and what a response that it has cut looks like."""

from __future__ import annotations

import http.client
import os
import shutil
import signal
import socket
import unittest

from gateways import LONG, Cluster, is_ready, request, until

STRANGER = 65534
VALUES = 4000
EXPORT = "/v1/values?until=now"


def start_gateway(cluster: Cluster, id: int, *options: str) -> int:
    port: int = cluster.gateway(id, *options)
    until(f"gateway {id} is ready", lambda: is_ready(port))
    return port


def can_change_user() -> bool:
    """Root in a user namespace may have no other user."""
    try:
        os.seteuid(STRANGER)
    except OSError:
        return False
    os.seteuid(0)
    return True


def as_stranger(port: int, path: str, body: bytes | None = None) -> tuple[int, bytes]:
    """A socket belongs to the user who has created it."""
    os.seteuid(STRANGER)
    try:
        answer = request(port, path, body)
    finally:
        os.seteuid(0)
    return answer.status, answer.body


@unittest.skipUnless(os.geteuid() == 0 and can_change_user(), "it needs root")
class OtherUsers(unittest.TestCase):
    def test_a_key_keeps_them_out_until_the_gateway_is_opened(self) -> None:
        cluster = Cluster(1)
        self.addCleanup(cluster.close)
        port = cluster.port(1)
        self.assertEqual(request(port, "/v1/values", b"secret").status, 200)
        for path, body in (EXPORT, None), ("/v1/values", b"foreign"), ("/v1/status", None):
            status, text = as_stranger(port, path, body)
            self.assertEqual(status, 403)
            self.assertIn(b"--tokens none", text)
        self.assertEqual([as_stranger(port, path)[0] for path in ("/v1/ready", "/metrics")], [200, 200])
        self.assertEqual(cluster.values(), ["secret"])
        opened = start_gateway(cluster, 2, "--tokens", "none", "--allow-host", "db.example")
        self.assertIn(b"secret", as_stranger(opened, EXPORT)[1])
        cluster.run("gateway", "paxos.conf", "--tokens", "none", "--http", "0.0.0.0:0", status=78)

    def test_a_cluster_without_a_key_serves_them(self) -> None:
        cluster = Cluster(1, "key none")
        self.addCleanup(cluster.close)
        self.assertEqual(as_stranger(cluster.port(1), "/v1/values", b"foreign")[0], 200)


class CutResponses(unittest.TestCase):
    """The export is larger than all buffers, so it is unfinished while its reader pauses."""

    def setUp(self) -> None:
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.close)
        self.cluster.run("client", "1", "paxos.conf", input=(b"x" * 4000 + b"\n") * VALUES)

    def test_http_1_0_ends_with_a_reset_unless_the_response_is_whole(self) -> None:
        for how in None, signal.SIGTERM, signal.SIGKILL:
            port = start_gateway(self.cluster, 2) if how else self.cluster.port(1)
            with self.subTest(how), socket.create_connection(("127.0.0.1", port), LONG) as connection:
                connection.sendall(f"GET {EXPORT} HTTP/1.0\r\n\r\n".encode())
                with connection.makefile("rb") as response:
                    self.assertIn(b" 200 ", response.readline())
                    if how is None:
                        self.assertEqual(response.read().count(b'"position"'), VALUES)
                        continue
                    self.cluster.kill(2, how)
                    self.assertRaises(ConnectionResetError, response.read)

    @unittest.skipUnless(shutil.which("nginx"), "nginx is missing")
    def test_a_proxy_that_speaks_http_1_0_passes_the_cut_on(self) -> None:
        port, front = start_gateway(self.cluster, 2), self.cluster.port(3)
        modules = "client_body", "proxy", "fastcgi", "uwsgi", "scgi"
        paths = "".join(f"{name}_temp_path .;" for name in modules)
        proxy = f"location / {{ proxy_pass http://127.0.0.1:{port}; proxy_http_version 1.0; }}"
        (self.cluster.path / "nginx.conf").write_text(
            "daemon off; master_process off; pid nginx.pid; events {} "
            f"http {{ access_log off; {paths} server {{ listen 127.0.0.1:{front}; {proxy} }} }}"
        )
        self.cluster.spawn("nginx", ["nginx", "-p", ".", "-c", "nginx.conf", "-e", "stderr"])
        until("nginx is ready", lambda: is_ready(front))
        self.assertEqual(len(request(front, EXPORT).lines()), VALUES)
        connection = http.client.HTTPConnection("127.0.0.1", front, timeout=LONG)
        self.addCleanup(connection.close)
        connection.request("GET", EXPORT)
        response = connection.getresponse()
        self.cluster.kill(2)
        self.assertRaises(http.client.IncompleteRead, response.read)
