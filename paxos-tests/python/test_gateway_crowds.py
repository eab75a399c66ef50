"""A service's gateway with a thousand clients that read nothing, and with more clients than descriptors."""

import json
import re
import resource
import socket
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from machines import LONG
from paxos.remote import Remote

CROWD = 1000
MIB = 1 << 20
STATED_MEMORY = 520 * MIB
CATALOG = """
    import resource
    resource.setrlimit(resource.RLIMIT_NOFILE, ({files}, {files}))

    class Catalog(paxos.Service):
        @paxos.command
        def check_out(self, size: int) -> str:
            return "x" * size

        @paxos.command
        def refuse(self, size: int) -> None:
            raise paxos.Rejected("no", data="x" * size)

        @paxos.command
        def publish(self, keys: list[str], size: int) -> None:
            for key in keys:
                self.emit(key, "x" * size)

        @paxos.query
        def show(self, size: int) -> str:
            return "x" * size

    catalog = paxos.Node(conf, 1, "node").service(Catalog())
    catalog.replica.wait_ready(LONG)
    print(*(paxos.serve(catalog, "127.0.0.1:0").url.split(":")[2] for _ in range({gateways})))
    catalog.replica.wait_failure()
"""


class Catalog:
    """A service in a process of its own, and the connections to it."""

    def __init__(self, program, files, gateways):
        self.process = program(CATALOG.format(files=files, gateways=gateways))
        self.ports = [int(port) for port in self.process.stdout.readline().split()]
        self.url = f"http://127.0.0.1:{self.ports[0]}"
        self.remote, self.clients = Remote(self.url, timeout=LONG), []
        self.idle_memory = self.memory("VmRSS")

    def send(self, path, call=None, port=None):
        self.clients.append(client := socket.socket())
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.settimeout(LONG)
        client.connect(("127.0.0.1", port or self.ports[0]))
        method, body = ("POST", json.dumps(call)) if call else ("GET", "")
        client.sendall(f"{method} {path} HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        return client

    def hang_up(self):
        while self.clients:
            self.clients.pop().close()

    def publish(self, keys, size):
        self.remote.command({"publish": {"keys": keys, "size": size}})

    def readers(self):
        with urlopen(f"{self.url}/v1/gateway", timeout=LONG) as response:
            return json.load(response)["readers"]

    def descriptors(self):
        return len(list(Path(f"/proc/{self.process.pid}/fd").iterdir()))

    def memory(self, field):
        return (
            int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())[1])
            << 10
        )

    def check_memory(self):
        growth = self.memory("VmHWM") - self.idle_memory
        print(f"the service grew by {growth // MIB} MiB")
        assert growth < STATED_MEMORY


@pytest.fixture
def start(program):
    limits, started = resource.getrlimit(resource.RLIMIT_NOFILE), []
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))

    def start(files=4096, gateways=1):
        started.append(Catalog(program, files, gateways))
        return started[-1]

    yield start
    for catalog in started:
        catalog.hang_up()
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def status(client):
    return int(client.recv(12, socket.MSG_WAITALL)[9:])


def await_events(subscribers):
    for subscriber in subscribers:
        while b"xxx" not in (received := subscriber.recv(4096)):
            assert received


def until(condition):
    deadline = time.monotonic() + LONG
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_a_thousand_subscribers_get_an_event_and_free_their_connections(start):
    catalog = start()
    catalog.publish(["other"], 1)
    idle = catalog.descriptors()
    subscribers = [catalog.send("/v1/events?prefix=order") for _ in range(CROWD)]
    assert {status(subscriber) for subscriber in subscribers} == {200}
    catalog.publish(["order"], 3)
    for subscriber in subscribers:
        with subscriber.makefile("rb") as lines:
            assert any(b'"value":"xxx"' in line for line in lines)
    assert catalog.readers() == CROWD
    catalog.hang_up()
    until(lambda: catalog.readers() == 0 and catalog.descriptors() <= idle)


@pytest.mark.parametrize(
    ("path", "method", "statuses"),
    [
        ("/v1/queries", "show", {200, 429}),
        ("/v1/commands", "check_out", {200, 504}),
        ("/v1/commands", "refuse", {422, 504}),
    ],
)
def test_slow_callers_take_bounded_memory_and_keep_no_short_call_out(start, path, method, statuses):
    catalog, call = start(), {method: {"size": 2 * MIB}}
    seen = Counter(map(status, [catalog.send(path, call) for _ in range(CROWD)]))
    # On a busy host, some calls wait too long to begin.
    assert statuses <= set(seen) <= statuses | {429, 503}, seen
    assert catalog.remote.query({"show": {"size": 1}}) == catalog.remote.command({"check_out": {"size": 1}})
    assert status(catalog.send("/metrics")) == 200
    catalog.check_memory()
    catalog.hang_up()
    assert len(catalog.remote.query({"show": {"size": 2 * MIB}})) == 2 * MIB


@pytest.mark.parametrize(("path", "method"), [("/v1/queries", "show"), ("/v1/commands", "check_out")])
def test_quick_callers_get_more_at_once_than_slow_ones_may_hold(start, path, method):
    url, callers = start().url + path, 100

    def call(_):
        deadline = time.monotonic() + LONG
        while True:
            try:
                with urlopen(url, json.dumps({method: {"size": 2 * MIB}}).encode(), timeout=LONG) as response:
                    return len(response.read())
            except HTTPError as error:
                # On a busy host, some calls time out. No reply may be dropped for lack of room.
                assert error.code in (429, 503, 504) and time.monotonic() < deadline
                assert b"long answers" not in error.read()

    with ThreadPoolExecutor(callers) as pool:
        assert min(pool.map(call, range(callers))) > 2 * MIB


def test_slow_subscribers_of_one_long_event_share_it(start):
    catalog = start()
    subscribers = [catalog.send("/v1/events?limit=1") for _ in range(CROWD)]
    assert set(map(status, subscribers)) == {200}
    catalog.publish(["catalog"], 4 * MIB)
    await_events(subscribers)
    with urlopen(f"{catalog.url}/v1/events?last=1&limit=1", timeout=LONG) as response:
        assert len(json.load(response)["value"]) == 4 * MIB
    catalog.check_memory()


def test_slow_subscribers_keep_few_events_that_the_service_has_dropped(start):
    catalog = start()
    for first in range(0, CROWD, 20):
        keys = [f"{number}/" for number in range(first, first + 20)]
        subscribers = [catalog.send(f"/v1/events?prefix={key}") for key in keys]
        assert set(map(status, subscribers)) == {200}
        catalog.publish(keys, 600_000)
        await_events(subscribers)
    catalog.check_memory()


def test_two_gateways_leave_descriptors_to_their_process(start):
    catalog = start(files=256, gateways=2)
    idle = catalog.descriptors()
    statuses = [status(catalog.send("/v1/events", port=port)) for port in catalog.ports * 100]
    assert Counter(statuses) == {200: 144, 429: 56}
    for port in catalog.ports * 200:
        assert status(catalog.send("/v1/ready", port=port)) == 200
    assert catalog.descriptors() <= idle + 256 * 3 / 4
    assert catalog.remote.command({"check_out": {"size": 1}}) == "x"
    assert catalog.readers() == 144 / 2
