"""What the gateway of a service answers, and what its metrics count."""

import http.client
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from urllib.parse import urlsplit

import paxos
import pytest
from machines import LONG
from paxos.remote import Refused, Remote

report_may_end = threading.Event()
reports = []


class Office(paxos.Service):
    @paxos.command
    def pay(self, amount: int) -> None:
        if amount:
            raise paxos.Rejected("the balance is too low", code="low", data={"short": amount, "by": "ada"})

    @paxos.command
    def register(self, point: int) -> None:
        raise paxos.Rejected(f"{chr(point)} is taken", code="taken", data=[chr(point)])

    @paxos.command
    def announce(self, texts: list[str]) -> None:
        for text in texts:
            self.emit("news", text)

    @paxos.query
    def look(self, fails: bool) -> float:
        return 1 / (not fails)

    @paxos.query
    def report(self) -> str:
        reports.append(1)
        report_may_end.wait(LONG)
        return "done"


@pytest.fixture
def url(node):
    office = node.service(Office())
    office.replica.wait_ready(LONG)
    with paxos.serve(office, "127.0.0.1:0") as server:
        yield server.url


def request(url, path, body=None, headers=()):
    with closing(http.client.HTTPConnection(urlsplit(url).netloc, timeout=LONG)) as connection:
        connection.request("GET" if body is None else "POST", path, body and json.dumps(body), dict(headers))
        response = connection.getresponse()
        return response.status, response.read().decode()


def test_a_rejection_arrives_as_the_service_wrote_it(url):
    amount = 25_000_000_000_000_000_001
    status, text = request(url, "/v1/commands", {"pay": {"amount": amount}})
    assert (status, [*json.loads(text)["rejection"]["data"].items()]) == (
        422,
        [("short", amount), ("by", "ada")],
    )
    status, text = request(url, "/v1/commands", {"register": {"point": 0xD800}})
    assert (status, json.loads(text)["rejection"]) == (422, {"code": "taken", "data": ["\ud800"]})
    assert json.loads(text)["detail"].endswith("\ufffd is taken")


def test_each_method_has_metrics_and_no_caller_adds_a_series(url):
    def metrics():
        return dict(re.findall(r"(?m)^paxos_gateway_(call\S+) (\S+)$", request(url, "/metrics")[1]))

    before = metrics()
    for call in {"pay": {"amount": 0}}, {"pay": {"amount": 0}}, {"pay": {"amount": 1}}, "look", {'"': 1}, [7]:
        request(url, "/v1/commands", call)
    request(url, "/v1/queries", {"look": {"fails": True}})
    after = metrics()
    assert after.keys() == before.keys()
    assert {name: count for name, count in after.items() if "calls_total" in name and count != "0"} == {
        'calls_total{path="/v1/commands",name="pay",outcome="ok"}': "2",
        'calls_total{path="/v1/commands",name="pay",outcome="refused"}': "1",
        'calls_total{path="/v1/commands",name="(unknown)",outcome="refused"}': "3",
        'calls_total{path="/v1/queries",name="look",outcome="failed"}': "1",
    }
    assert after['call_duration_seconds_count{path="/v1/commands",name="pay"}'] == "3"
    assert float(after['call_duration_seconds_sum{path="/v1/commands",name="pay"}']) > 0


def test_long_events_arrive_whole_between_short_ones(url):
    texts = ["a", "é\u2028\n" * 20_000, *("x" * length for length in range(8100, 8200, 7)), "b", "c"]
    Remote(url).command({"announce": {"texts": texts}})
    path = f"/v1/events?from=start&limit={len(texts) - 1}"
    lines = request(url, path)[1].splitlines()
    assert [json.loads(line)["value"] for line in lines] == texts[:-1]
    stream = request(url, path, headers={"Accept": "text/event-stream"})[1]
    assert stream.split("\n\n")[1:] == [
        *(f"id: {json.loads(line)['id']}\ndata: {line}" for line in lines),
        "",
    ]


def test_a_slow_query_runs_once_and_gets_a_final_error(url):
    with ThreadPoolExecutor() as pool:
        try:
            first = pool.submit(Remote(url, timeout=LONG).query, "report")
            while not reports:
                assert not report_may_end.wait(0.01)
            assert request(url, "/v1/queries", "report")[0] == 503, "a query that has not begun may move on"
            with pytest.raises(Refused, match="still runs after 10 s") as raised:
                first.result()
        finally:
            report_may_end.set()
    assert Remote(url, timeout=LONG).query({"look": {"fails": False}}) == 1
    assert (raised.value.status, len(reports)) == (500, 1)
