"""Events and rejections: in a fixture, at replicas, and through gateways."""

import asyncio
import dataclasses
import itertools
import json
import subprocess
import sys
import urllib.error
import urllib.request
import uuid
from pathlib import Path

import paxos
import pytest
from machines import LONG, Counter
from paxos.remote import Refused, Remote
from paxos.testing import Counterexample, Fixture, simulate


class EmptyKey(paxos.Rejected):
    code = "empty-key"


class Ticker(paxos.Service):
    service_event_bytes = 4000
    service_event_file_bytes = 0
    count = 0

    @paxos.command
    def tick(self, key: str) -> int:
        if not key:
            raise EmptyKey("the key is empty", data={"count": self.count})
        self.count += 1
        self.emit(key, self.count)
        return self.count

    @paxos.query
    def total(self) -> int:
        return self.count


class NextTicker(Ticker):
    service_versions = (1, 2)

    def on_upgrade(self, version):
        self.tick("upgraded")


class Unordered(paxos.Service):
    service_event_bytes = 0

    @paxos.command
    def tell(self) -> None:
        self.emit("letters", list(set("abcdefgh")))


@dataclasses.dataclass
class Parcel:
    ids: dict[uuid.UUID, set[str]]


def values(events, count):
    return [events.receive(LONG).value for _ in range(count)]


def test_a_fixture_shows_replies_events_and_mistakes():
    class Odd(NextTicker):
        @paxos.command
        def send(self, divisor: int) -> None:
            self.emit("\ud800", Parcel({uuid.UUID(int=1 // divisor): {"b", "a"}}))
            self.emit("nan", float("nan"))

    fixture = Fixture(ticker := Odd())
    assert [ticker.tick.using(request_id="again")("a") for _ in range(2)] == [1, 1]
    with pytest.raises(EmptyKey, match="^the key is empty$") as raised:
        ticker.tick("")
    assert (raised.value.code, raised.value.data) == ("empty-key", {"count": 1})
    with pytest.raises(paxos.Malformed):
        ticker.tick(7)
    for outside in lambda: ticker.emit("a"), lambda: fixture.read(lambda state: state.emit("a")):
        with pytest.raises(AttributeError, match="only commands"):
            outside()
    fixture.upgrade(2)
    ticker.send(1)
    assert [event.value for event in fixture.take_events()] == [
        *(1, 2, {"ids": {str(uuid.UUID(int=1)): ["a", "b"]}}),
        {"unencodable": "JSON has neither NaN nor infinity"},
    ]
    with pytest.raises(paxos.Failed, match="ZeroDivisionError"):
        ticker.send(0)


def test_the_kit_finds_an_event_that_differs_between_processes():
    with pytest.raises(Counterexample, match="an event differs"):
        simulate(Unordered, lambda _: Unordered.tell.encode(), seeds=range(1, 2))


def test_threads_and_tasks_wait_for_events(node, config):
    ticker = node.service(Ticker())
    ticker.tick("a")
    total, id = ticker.replica.read_with_event_id(lambda state: state.count, LONG)
    stalled = ticker.replica.events(after=id)

    async def follow():
        events = await ticker.replica.aevents("b")
        with pytest.raises(paxos.TimedOut):
            await events.areceive(0.01)
        cancelled, *waiters = (asyncio.create_task(events.areceive(LONG)) for _ in range(4))
        await asyncio.sleep(0)
        cancelled.cancel()
        for key in "a" * 40 + "bb":
            await ticker.tick.acall(key)
        first, second, third = asyncio.as_completed(waiters)
        assert {(await first).value, (await second).value} == {total + 41, total + 42}
        events.close()
        with pytest.raises(paxos.Ended):
            await third

    assert values(ticker.replica.events(oldest=True), 1) == [1]
    asyncio.run(follow())
    with pytest.raises(paxos.EventsLost, match="Read the state again"):
        stalled.receive(LONG)
    with pytest.raises(ValueError, match="looks like"):
        ticker.replica.events(after="5f3c09aa.17.3")
    with paxos.Replica(config, 2, "plain", Counter()) as plain, pytest.raises(paxos.Unsupported):
        plain.events(timeout=LONG)


def test_a_gateway_serves_events_and_rejections(node):
    def get(query, **headers):
        request = urllib.request.Request(f"{server.url}/v1/events?{query}", headers=headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            request, timeout=LONG
        ) as response:
            return response.read().decode()

    ticker = node.service(Ticker())
    with paxos.serve(ticker, "127.0.0.1:0") as server:
        remote = Remote(server.url)
        with pytest.raises(Refused) as raised:
            remote.command({"tick": {"key": ""}})
        refusal = raised.value
        assert (refusal.code, refusal.rejection_code, refusal.rejection_data) == (
            "rejected",
            "empty-key",
            {"count": 0},
        )
        ticker.tick("a")
        _, id = remote.query_with_event_id("total")
        for key in "b\n\u2028", "a", "b":
            ticker.tick(key)
        for query, expected in {
            "until=now": [],
            "from=start&limit=2": [1, 2],
            "from=oldest&until=now&prefix=b": [2, 4],
            "last=1&until=now&prefix=a": [3],
            f"after={id}&until=now": [2, 3, 4],
        }.items():
            assert [json.loads(line)["value"] for line in get(query).splitlines()] == expected
        stream = get("from=start&limit=1&prefix=a", **{"Accept": "text/event-stream", "Last-Event-ID": id})
        assert stream.startswith("retry: 500\nid: ") and stream.endswith('"key":"a","value":3}\n\n')

        quiet = remote.events("c")
        for key in "a" * 40:
            ticker.tick(key)
        for query, status in (f"after={id}", 410), ("from=start", 410), ("after=7", 400):
            with pytest.raises(urllib.error.HTTPError, match=str(status)):
                get(query)
        while quiet.bookmark != remote.query_with_event_id("total")[1]:
            with pytest.raises(TimeoutError):
                quiet.receive(0.2)
        quiet.close()
        assert [ticker.tick("c")] == values(remote.events("c", after=quiet.bookmark), 1)


def test_a_subscriber_outlasts_a_member_change_and_a_deploy_but_not_an_undone_event(port):
    def run(*words):
        subprocess.run([sys.executable, "-m", "paxos", *words], check=True, timeout=2 * LONG)

    config = paxos.Config({1: f"127.0.0.1:{port}"}, cluster="events", suspect="3s", cache="4MiB")
    addresses = [f"127.0.0.1:{port + at}" for at in (8, 9)]
    remote = Remote(f"http://{address}" for address in addresses)
    with paxos.Node(config, 1, "first") as first:
        old = first.service(Ticker())
        with paxos.serve(old, addresses[0]):
            events = remote.events()
            old.tick("a")
            old.replica.save(LONG)
            old.tick("a")
        Path("paxos.conf").write_text(str(config))
        run("backup", "paxos.conf", "backup")
        added = first.members().add(f"127.0.0.1:{port + 2}", LONG)
        with paxos.Node.join(added.seed, 2, "second", timeout=LONG) as second:
            old.tick("a")
            new = second.service(NextTicker())
            new.tick("a")
            old.replica.close()
            first.service(NextTicker()).replica.upgrade(2, LONG)
            with paxos.serve(new, addresses[1]):
                seen = list(itertools.islice(events, 5))
    assert [event.value for event in seen] == [1, 2, 3, 4, 5]

    run("restore", "1", "paxos.conf", "backup", "--data", "restored", "--state", "restored/replica")
    with paxos.Node(config, 1, "restored") as node:
        restored = node.service(Ticker())
        assert [restored.tick("a") for _ in range(4)] == [3, 4, 5, 6]
        assert values(restored.replica.events(after=seen[0].id), 2) == [2, 3]
        for undone in seen[2:]:
            with pytest.raises(paxos.EventsLost):
                restored.replica.events(after=undone.id)


def test_a_batch_keeps_its_order_and_a_subscriber_finds_the_gateway_that_has_the_files(config, node):
    class Lasting(Ticker):
        service_event_file_bytes = 1 << 20

    Lasting.__name__ = Lasting.__qualname__ = "Ticker"
    forgetful = node.service(Ticker())
    with (
        paxos.Replica(config, 2, "lasting", lasting := Lasting()),
        paxos.serve(forgetful, "127.0.0.1:0") as first,
        paxos.serve(lasting, "127.0.0.1:0") as second,
    ):
        lasting.tick("a")
        remote = Remote([first.url, second.url])
        ticks = [{"tick": {"key": key}} for key in ["", *"ab" * 500]] + ["nonsense", b'{"tick":{"key":"a"}}']
        for _ in range(2):
            rejected, *counts, malformed, last = remote.commands(ticks, key="once")
            assert (rejected.rejection_code, malformed.code) == ("empty-key", "malformed")
            assert [*counts, last] == list(range(2, 1003))
        assert asyncio.run(remote.acommands([])) == []
        with pytest.raises(TypeError, match="a list of commands"):
            remote.commands(ticks[1])
        assert values(remote.events("b", after="start"), 500) == list(range(3, 1002, 2))
        assert values(lasting.replica.events(oldest=True), 1002) == list(range(1, 1003))
        with pytest.raises(Refused, match="cannot continue after this event"):
            Remote(first.url).events(after="start")
        assert lasting.replica.status().oldest_event_age < LONG
