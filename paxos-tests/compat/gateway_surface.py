"""Lists what HTTP clients can rely on in a build, one fact per line, by sending requests."""

import json
import re

from harness import MULTICAST, Cluster, http_request, objects, wait_for
from service import LANGUAGES, EventService, TypedService
from surface import fields, metric_facts, paths

OPEN, GUARDED = "http://127.0.0.1:7080", "http://127.0.0.1:7081"
READ, WRITE = "a-token-for-reading", "a-token-for-writing"
ORIGIN = "https://app.invalid"
HEADERS = ("Access-Control-Allow-Origin", "Allow", "Paxos-After", "WWW-Authenticate")
LINES, EVENTS = {"Content-Type": "application/x-ndjson"}, {"Accept": "text/event-stream"}
# The JSON fields whose values are the same in every run. Of the others, only the type is a fact.
CONSTANT = {"bytes", "code", "duplicates", "expected", "ready", "status", "value"}
# Each is a request line, with a body and headers if it needs them. FIRST is the first value's position.
VALUES = [
    ("POST /v1/values?producer=7&sequence=0", '{"value":"second"}\n{"bytes":"ff00"}', LINES),
    ("POST /v1/values?producer=7&sequence=1", '{"bytes":"ff00"}\n{"value":"fourth"}\n', LINES),
    ("POST /v1/values?producer=7&sequence=2", "another"),
    ("POST /v1/values?producer=7&sequence=9", "gap"),
    ("POST /v1/values?producer=7", "unnumbered"),
    ("POST /v1/values", "nonsense", LINES),
    ("POST /v1/values", "foreign", {"Origin": "http://site.invalid"}),
    ("POST /v1/values", "last"),
    ("GET /v1/values?limit=5",),
    ("GET /v1/values?from=start&limit=1",),
    ("GET /v1/values?from=oldest&limit=1",),
    ("GET /v1/values?last=1&limit=1",),
    ("GET /v1/values?after=FIRST&limit=1",),
    ("GET /v1/values?after=nonsense",),
    ("GET /v1/values?limit=1", "", EVENTS),
    ("GET /v1/values?limit=1", "", EVENTS | {"Last-Event-ID": "FIRST"}),
    ("GET /v1/values?until=now",),
    ("GET /v1/values?limit=1", "", {"Paxos-Checksum": "none"}),
    ("GET /v1/values?after=FIRST&limit=1", "", {"Paxos-Checksum": "nonsense"}),
    ("POST /v1/producers/7",),
    ("POST /v1/producers/65535",),
    ("POST /v1/tickets",),
    ("POST /v1/values?ticket=nonsense", "late"),
    ("POST /v1/values", "compressed", {"Content-Encoding": "gzip"}),
    ("DELETE /v1/values",),
    ("GET /v1/ready",),
    ("GET /v1/ready", "", {"Host": "site.invalid"}),
    ("GET /v1/gateway",),
    ("GET /v1/members",),
    ("GET /",),
    ("GET /nonsense",),
]
TOKENS = [
    ("GET /v1/ready",),
    ("GET /v1/ready", "", {"Origin": ORIGIN}),
    ("GET /v1/values?limit=1",),
    (f"GET /v1/values?limit=1&access_token={READ}",),
    *(
        (line, "", {"Authorization": f"Bearer {token}"})
        for line in ("GET /v1/values?limit=1", "POST /v1/values")
        for token in (READ, WRITE)
    ),
]
CALLS = [
    ("POST /v1/commands", '"count"'),
    ("POST /v1/commands", '{"timer": {"seconds": 3600}}', {"Idempotency-Key": "key"}),
    ("POST /v1/commands", '{"timer": {"seconds": 3600}}', {"Idempotency-Key": '"key"'}),
    ("POST /v1/commands", '"count"', {"Idempotency-Key": "key"}),
    ("POST /v1/commands", '{"timer": {"seconds": 0}}'),
    ("POST /v1/commands", '{"timer": {"seconds": "text"}}'),
    ("POST /v1/commands", '"unknown"'),
    ("POST /v1/commands", "nonsense"),
    ("POST /v1/queries", '"total"'),
    ("POST /v1/queries", '{"stamp": {"index": 9}}'),
    ("POST /v1/queries", '"unknown"'),
    ("GET /v1/ready",),
]
# For the ledger of programs/ledger.rs. FIRST is the id of its first event.
SUBSCRIPTIONS = [
    ("POST /v1/commands", '{"withdraw": {"amount": 9999}}'),
    ("POST /v1/queries", '"euros"'),
    ("GET /v1/events?from=start&limit=1",),
    ("GET /v1/events?from=oldest&until=now&prefix=balance",),
    ("GET /v1/events?last=1&limit=1",),
    ("GET /v1/events?after=FIRST&limit=1",),
    ("GET /v1/events?limit=1", "", EVENTS | {"Last-Event-ID": "FIRST"}),
    ("GET /v1/events?after=1.0.1-00000000",),
    ("GET /v1/events?after=nonsense",),
    ("GET /",),
]


def values(build):
    """The gateway within a node, and one with tokens on its own."""
    with Cluster() as cluster:
        cluster.init(build, 1)
        (cluster.path / "tokens").write_text(f"read {READ}\nwrite {WRITE}\n")
        cluster.start(build, "node", 1, "--http", "127.0.0.1:7080", "--log-format", "json")
        options = ["--listen", "127.0.0.1:7081", "--tokens", "tokens", "--allow-origin", ORIGIN]
        cluster.spawn("gateway", [build / "paxos", "gateway", "paxos.conf", *options])
        await_gateway(OPEN)
        await_gateway(GUARDED)
        [first] = json.loads(http_request(OPEN, "POST /v1/values", "first").text)["positions"]
        facts = {*answers("node", OPEN, VALUES, first), *answers("tokens", GUARDED, TOKENS), *operations()}
        # surface.py lists the inner fields of the status, and the metrics of the cluster.
        facts.update(f"status .{name}" for name in json.loads(http_request(OPEN, "GET /v1/status").text))
        metrics = metric_facts(http_request(OPEN, "GET /metrics").text)
        facts.update(fact for fact in metrics if "paxos_gateway_" in fact)
        facts.update(fields("member", cluster.run(build, "paxos member list paxos.conf --json").stdout))
        cluster.stop()
        return facts | set(fields("log", cluster.read("node1.err")))


def calls(build):
    """The gateways of typed services."""
    facts = set()
    for language in LANGUAGES:
        with Cluster(MULTICAST.replace("7000", "7000 1") + "data none\n") as cluster:
            url = TypedService(cluster, build, 1, language, "waiting").ask("url")
            await_gateway(url)
            facts.update(answers(language, url, CALLS))
    with Cluster() as cluster:
        cluster.init(build, 1)
        cluster.start(build, "node", 1)
        ledger = EventService(cluster, build, 11, "ledger")
        ledger.make_history(1)
        url = ledger.ask("url")
        await_gateway(url)
        facts.update(answers("ledger", url, SUBSCRIPTIONS, ledger.look()["events"][0][0]))
    return facts


def await_gateway(url):
    def is_ready():
        try:
            return http_request(url, "GET /v1/ready").status == 200
        except ConnectionError:
            return False

    wait_for(f"the gateway at {url}", is_ready)


def answers(server, url, requests, first=""):
    for request in requests:
        response = http_request(url, *json.loads(json.dumps(request).replace("FIRST", first)))
        label = " ".join([server, request[0], *map(repr, filter(None, request[1:]))])
        yield from (f"{label}: {fact}" for fact in describe(response))


def describe(response):
    kind, text = response.headers.get_content_type(), response.text
    yield f"{response.status} {kind}"
    yield from (f"header {name}" for name in HEADERS if name in response.headers)
    if kind == "text/event-stream":
        event = dict(re.findall(r"(?m)^(id|data): ?(.*)", text))
        text = event["data"]
        assert event["id"] in map(json.loads(text).get, ("position", "id"))
    elif "json" not in kind:
        return
    for answer in objects(re.sub(r"(?m)^\n", "", text)):
        if not isinstance(answer, dict):
            yield json.dumps(answer)
            continue
        for name, value in answer.items():
            shown = "number" if type(value) in (int, float) else type(value).__name__
            yield f".{name} is {json.dumps(value) if name in CONSTANT else shown}"
            yield from paths(f".{name}", value)


def operations():
    """The names that generated clients take from the OpenAPI file."""
    document = json.loads(http_request(OPEN, "GET /v1/openapi.json").text)
    for path, methods in document["paths"].items():
        yield from (f"openapi {method} {path} is {one['operationId']}" for method, one in methods.items())
    yield from (f"openapi schema {name}" for name in document["components"]["schemas"])
