"""NATS JetStream at the settings that favour it.

The stream has three replicas in memory. Each subscriber has a push consumer without acks or flow control.
The consumers are spread evenly over the servers, and each subscriber connects to the server of its own. The
publisher connects to the leader of the stream, and asks for no acks.
"""

import concurrent.futures
import ctypes
import json
import socket
import time
from collections import Counter
from typing import Any

from lab import Host

from ..stores import NATS_PORT, start_nats
from .load import NUMBER, Stage, Subscriber, System

_TIMEOUT = 30


class Connection:
    """As much of the client protocol as the benchmark needs."""

    def __init__(self, host: Host, server: Host) -> None:
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            self.socket = thread.submit(_connect_from, host, server).result()
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._rest = b""
        self.socket.sendall(b'CONNECT {"verbose":false,"pedantic":false}\r\n')

    def subscribe(self, subject: str) -> None:
        self.socket.sendall(f"SUB {subject} 1\r\n".encode())

    def read(self, most: int) -> list[bytes]:
        """Returns so many bytes of each message that has come."""
        new = self.socket.recv(1 << 18)
        if not new:
            raise EOFError("NATS has closed a connection")
        data, at, messages = self._rest + new, 0, []
        while (end := data.find(b"\r\n", at)) >= 0:
            if data.startswith(b"MSG", at):
                length = int(data[data.rfind(b" ", at, end) : end])
                if end + length + 4 > len(data):
                    break
                messages.append(data[end + 2 : end + 2 + min(length, most)])
                end += length + 2
            elif data.startswith(b"PING", at):
                self.socket.sendall(b"PONG\r\n")
            elif data.startswith(b"-ERR", at):
                raise ValueError(f"NATS says {data[at:end]!r}")
            at = end + 2
        self._rest = data[at:]
        return messages


class JetStream(System):
    def __init__(self, stage: Stage) -> None:
        self._stage, self._deadline = stage, time.monotonic() + _TIMEOUT
        self._spare: Connection | None = None
        start_nats(stage.cluster, {host.v4: host.enter for host in stage.servers}, str(stage.cluster.path))
        self._admin = self._connect(stage.publisher, stage.servers[0])
        self._admin.socket.settimeout(1)
        self._admin.subscribe("reply.*")
        self._requests = self._consumers = 0
        stream = {"name": "values", "subjects": ["v"], "num_replicas": 3, "storage": "memory"}
        self._publisher = self._connect(stage.publisher, self._create("STREAM.CREATE.values", stream))
        self._served: Counter[str] = Counter()
        self._connections = [self._subscribe(host) for host in stage.subscribers]
        self.subscribers = [_subscriber(connection) for connection in self._connections]

    def publish(self, values: list[bytes]) -> None:
        self._publisher.socket.sendall(
            b"".join(b"PUB v %d\r\n%s\r\n" % (len(value), value) for value in values)
        )

    def add_spare(self) -> Subscriber:
        self._deadline = time.monotonic() + _TIMEOUT
        self._spare = self._subscribe(self._stage.spare)
        return _subscriber(self._spare)

    def pause_spare(self) -> None:
        """Nobody reads its connection any more."""

    def _connect(self, host: Host, server: Host) -> Connection:
        while True:
            try:
                return Connection(host, server)
            except ConnectionRefusedError:
                self._wait("its port")

    def _subscribe(self, host: Host) -> Connection:
        """NATS places a consumer at random, so one that lands on a busier server is made again."""
        while True:
            self._consumers += 1
            name = f"c{self._consumers}"
            config = {
                "durable_name": name,
                "deliver_subject": name,
                "ack_policy": "none",
                "deliver_policy": "all",
            }
            request = {"stream_name": "values", "config": {**config, "num_replicas": 1, "mem_storage": True}}
            server = self._create(f"CONSUMER.DURABLE.CREATE.values.{name}", request)
            if self._served[server.v4] == min(self._served[other.v4] for other in self._stage.servers):
                break
            self._request(f"CONSUMER.DELETE.values.{name}", None)
        self._served[server.v4] += 1
        connection = self._connect(host, server)
        connection.subscribe(name)
        return connection

    def _create(self, subject: str, request: dict[str, Any]) -> Host:
        """Returns the server that leads what was created."""
        while not (leader := (reply := self._request(subject, request)).get("cluster", {}).get("leader")):
            self._wait(f"{subject} ({reply})")
        return self._stage.servers[int(leader[1:])]

    def _request(self, subject: str, request: dict[str, Any] | None) -> dict[str, Any]:
        self._requests += 1
        body = b"" if request is None else json.dumps(request).encode()
        head = f"PUB $JS.API.{subject} reply.{self._requests} {len(body)}\r\n"
        self._admin.socket.sendall(head.encode() + body + b"\r\n")
        try:
            while not (replies := self._admin.read(1 << 16)):
                pass
        except TimeoutError:
            return {}
        reply: dict[str, Any] = json.loads(replies[-1])
        # A late reply to an earlier request names something else.
        name = reply.get("name") or reply.get("config", {}).get("name")
        return reply if name in (None, subject.rsplit(".", 1)[1]) else {}

    def _wait(self, what: str) -> None:
        if time.monotonic() > self._deadline:
            raise TimeoutError(f"NATS is not ready after {_TIMEOUT} s: {what}")
        time.sleep(0.1)


def _subscriber(connection: Connection) -> Subscriber:
    return Subscriber(connection.socket.fileno(), lambda: connection.read(NUMBER))


def _connect_from(host: Host, server: Host) -> socket.socket:
    """Moves this thread into the network of the host, and connects from there."""
    with open(f"/proc/{host.holder.pid}/ns/net") as network:
        if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), 0):
            raise OSError(ctypes.get_errno(), "cannot enter a network namespace")
    return socket.create_connection((server.v4, NATS_PORT), timeout=10)
