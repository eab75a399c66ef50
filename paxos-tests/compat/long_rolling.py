"""A cluster of the previous release rolls under load to the current build, back, and forward again.

No restart may make the cluster wait for the suspicion timeout. The clusters roll with a `suspect` so long
that such a wait outlasts the test, and must deliver values while each server is down.
"""

import itertools
import json
import re
import shutil
import signal
import socket
import subprocess
import threading
import time
import unittest
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from harness import CURRENT, DURABLE, LEVEL, PREVIOUS, SCALE, TIMEOUT, Cluster, status, wait_for
from service import EVENT_KINDS, LANGUAGES, EventService, PollService, Service, TypedService, await_early_save

UNICAST = """\
clients unicast
proposers unicast 1=127.0.0.1:6101 2=127.0.0.1:6102
acceptors unicast 1=127.0.0.1:7101 2=127.0.0.1:7102 3=127.0.0.1:7103
learners unicast
data d%i
key keys
"""
ROLES = [("acceptor", 1), ("proposer", 1), ("acceptor", 2), ("proposer", 2), ("acceptor", 3)]
NODES = [("node", 1), ("node", 2), ("node", 3)]
BUILDS = [CURRENT, PREVIOUS] * SCALE + [CURRENT]
# Some failovers wait for only a quarter of `suspect`, so even that must exceed the timeout.
ENDLESS = f"{5 * TIMEOUT}s"


class Load:
    """A client that submits up to 2,000 values a second, and a learner that collects the order."""

    def __init__(self, cluster, build, number):
        self.cluster, self.number, self.prefix = cluster, number, b"%d:" % number
        self.sent, self.order, self.delivered = [], [], []
        # Beyond this count it only trickles. Otherwise a slow machine would get a longer log to recover.
        self.quota = 0
        self.ending = threading.Event()
        self.learner = cluster.start(build, "learner", number, stdout=subprocess.PIPE)
        self.client = cluster.start(build, "client", number, stdin=subprocess.PIPE, bufsize=0)
        self.threads = [threading.Thread(target=work, daemon=True) for work in (self.submit, self.receive)]
        for thread in self.threads:
            thread.start()

    def submit(self):
        with self.client.stdin as values:
            while not self.ending.wait(0.01 if len(self.sent) < self.quota else 0.1):
                count = 20 if len(self.sent) < self.quota else 1
                more = [b"%s%097d\n" % (self.prefix, len(self.sent) + at) for at in range(count)]
                self.sent += more
                values.write(b"".join(more))

    def receive(self):
        with self.learner.stdout as output:
            for line in output:
                self.order.append(line)
                if line.startswith(self.prefix):
                    self.delivered.append(line)

    def finish(self):
        self.ending.set()
        assert self.client.wait(TIMEOUT) == 0
        wait_for("the last values", lambda: len(self.delivered) >= len(self.sent))
        self.cluster.stop(f"learner{self.number}")
        self.threads[1].join()
        assert self.delivered == self.sent, "each value is delivered once, in its client's order"


def advance(*loads):
    """Waits for values that the clients have yet to submit. More follow, during the caller's next step."""
    for load in loads:
        load.quota = len(load.sent) + 1000
    goals = {load: len(load.sent) + 200 for load in loads}
    wait_for("new values", lambda: all(len(load.delivered) >= goal for load, goal in goals.items()))


def configure(cluster, suspect):
    rest = re.sub(r"(?m)^(heartbeat|status|suspect) .*\n", "", cluster.read("paxos.conf").decode())
    (cluster.path / "paxos.conf").write_text(f"{rest}heartbeat 100ms\nstatus 100ms\nsuspect {suspect}\n")


def await_server(cluster, role, number):
    """Waits as an operator would: until the server is up to date."""

    def is_back():
        back = {
            one["role"]
            for one in status(cluster)["processes"]
            if one["id"] == number and {"member", "ready"} & set(one["state"]) and one["lag"] < 100
        }
        return back >= ({"acceptor", "proposer"} if role == "node" else {role})

    wait_for(f"{role} {number}", is_back)


class Rolling(unittest.TestCase):
    def test_multicast(self):
        self.roll(Cluster(DURABLE), ROLES)

    def test_unicast_with_a_key(self):
        self.roll(Cluster(UNICAST), ROLES)

    def test_nodes(self):
        self.roll(Cluster(DURABLE), NODES)

    def test_a_log_of_level_3(self):
        self.roll(Cluster(fixture="0.4.0/stopped"), ROLES)

    def roll(self, cluster, servers):
        with cluster:
            configure(cluster, ENDLESS)
            cluster.run(PREVIOUS, "paxos keygen keys")
            for role, number in servers:
                cluster.start(PREVIOUS, role, number)
            cluster.submit(PREVIOUS, 10, b"first\n")
            before = cluster.order(PREVIOUS)
            loads = Load(cluster, PREVIOUS, 11), Load(cluster, CURRENT, 12)
            cluster.counter(PREVIOUS, calls=100_000 * SCALE)
            advance(*loads)
            for build, (role, number) in itertools.product(BUILDS, servers):
                cluster.stop(f"{role}{number}")
                advance(*loads)
                cluster.start(build, role, number)
                await_server(cluster, role, number)
                advance(*loads)
                cluster.says("counter", b"\n%d\n" % (len(cluster.read("counter.out").split()) + 2), "out")

            cluster.stop("counter")
            replies = [int(reply) for reply in cluster.read("counter.out").split()]
            self.assertEqual(replies, list(range(1, len(replies) + 1)))
            cluster.counter(CURRENT, calls=1).communicate(timeout=TIMEOUT)
            # The old replica may have been stopped within a call.
            self.assertIn(int(cluster.read("counter.out").split()[-1]) - replies[-1], (1, 2))
            self.assertTrue(self.finish(cluster, loads).startswith(before))

    def finish(self, cluster, loads):
        """Returns the one order that all learners have seen."""
        for load in loads:
            load.finish()
        order = cluster.order(CURRENT)
        self.assertTrue(all(order.startswith(b"".join(load.order)) for load in loads))
        self.assertEqual(status(cluster)["level"], LEVEL)
        print(f"{sum(len(load.sent) for load in loads):,} values")
        return order

    def test_the_raise_after_an_upgrade_keeps_a_browser_connected_and_is_final(self):
        with Cluster() as cluster, socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            address = "{}:{}".format(*probe.getsockname())
            probe.close()
            cluster.init(PREVIOUS, 3)
            for number in 1, 2, 3:
                cluster.start(PREVIOUS, "node", number)
            cluster.submit(PREVIOUS, 10, b"first\n")
            load = Load(cluster, CURRENT, 12)
            for number in 1, 2, 3:
                cluster.stop(f"node{number}")
                cluster.start(CURRENT, "node", number, *(["--http", address] if number == 3 else []))
                await_server(cluster, "node", number)
            wait_for("the date of the raise", lambda: status(cluster)["rises_at"])

            def values(query, **headers):
                request = Request(f"http://{address}/v1/values?{query}", headers=headers)
                return urlopen(request, timeout=TIMEOUT)

            first = json.load(values("limit=1", **{"Paxos-Checksum": "none"}))
            with self.assertRaisesRegex(HTTPError, "410"):
                values(f"after={first['position']}", **{"Paxos-Checksum": "0" * 16})
            with values("", Accept="text/event-stream") as browser:
                advance(load)
                cluster.run(CURRENT, "paxos upgrade paxos.conf")
                advance(load)
                load.finish()
                order = cluster.order(CURRENT).splitlines()
                lines = (line.removeprefix(b"data:") for line in browser if line.startswith(b"data:"))
                seen = [json.loads(line) for line in itertools.islice(lines, len(order))]
            self.assertEqual([event["value"].encode() for event in seen], order)
            self.assertEqual([event["position"].count(".") for event in (seen[0], seen[-1])], [2, 3])
            cluster.stop("node2")
            self.assertNotEqual(cluster.start(PREVIOUS, "node", 2).wait(TIMEOUT), 0)
            cluster.says("node2", b"format 14")

    def test_nodes_with_replicas_and_a_key(self):
        with Cluster() as cluster:
            cluster.init(PREVIOUS, 3)
            self.roll_replicas(cluster, Service.make_history, fired=0)

    def test_replicas_with_a_log_of_level_3(self):
        """The first new replica needs the raise while the previous release leads."""
        with Cluster(fixture="0.4.0/nodes-stopped") as cluster:
            self.roll_replicas(cluster, lambda service: service.check_history(fired=2), fired=2)

    def roll_replicas(self, cluster, prepare, fired):
        """Each build continues from the other's snapshots, with their timers and request ids."""
        configure(cluster, ENDLESS)
        services = {number: Service(cluster, PREVIOUS, number) for number in (3, 2, 1)}
        prepare(services[1])
        count = services[1].look()["count"]
        loads = Load(cluster, PREVIOUS, 11), Load(cluster, CURRENT, 12)
        for turn, (build, number) in enumerate(itertools.product(BUILDS, services), start=1):
            count += 1
            request = f"{100 + turn} timer 1"
            services[number].expect(request, str(count))
            cluster.stop(f"node{number}")
            advance(*loads)
            services[number] = Service(cluster, build, number)
            await_server(cluster, "node", number)
            for service in services.values():
                service.expect(request, str(count))
                service.await_state(count=count, fired=fired + turn, pending=1)
            services[number].await_state(restored=1)
            advance(*loads)
        for service in services.values():
            service.expect("2 add", "2")
        self.finish(cluster, loads)

    def test_a_typed_service_in_rust(self):
        self.roll_service("rust")

    def test_a_typed_service_in_python(self):
        self.roll_service("python")

    def test_typed_services_with_a_log_of_level_3(self):
        for language in LANGUAGES:
            with self.subTest(language):
                self.roll_service(language, f"0.4.0/typed-{language}")

    def roll_service(self, language, fixture=None):
        """The builds take each other's commands, snapshots and request keys, and their digests agree."""
        with Cluster(fixture=fixture) as cluster:
            if fixture:
                for other_service in "data-1/replica", "data-3/replica":
                    shutil.rmtree(cluster.path / other_service)
            else:
                cluster.init(PREVIOUS, 3)
            services = {one: TypedService(cluster, PREVIOUS, one, language, "upgraded") for one in (1, 2, 3)}
            if fixture:
                for service in services.values():
                    service.settled_state()
            else:
                services[1].begin_history()
                services[2].end_history()
            loads = Load(cluster, PREVIOUS, 11), Load(cluster, CURRENT, 12)
            for sample, (build, number) in enumerate(itertools.product(BUILDS, services), start=10):
                request = f"put {sample} key-{sample}"
                count = services[number].ask(request)
                advance(*loads)
                services[number].close()
                services[number] = TypedService(cluster, build, number, language, "upgraded")
                for service in services.values():
                    service.expect(request, count)
                self.assertEqual(services[number].look()["applied"], 0, "it has loaded its snapshot")
                self.agree(services.values(), "count")
            for service in services.values():
                service.check_history()
            self.finish(cluster, loads)

    def agree(self, services, command):
        def have_compared():
            time.sleep(0.1)
            for service in services:
                service.ask(command)
            return all(service.look()["agrees"] for service in services)

        wait_for("equal digests", have_compared)

    def test_services_with_events(self) -> None:
        for kind in EVENT_KINDS.values():
            with self.subTest(kind):
                self.roll_events(kind)

    def roll_events(self, kind: str) -> None:
        """Replicas of both builds have the same states, digests, replies and events, with the same ids."""
        with Cluster() as cluster:
            cluster.init(PREVIOUS, 1)
            cluster.start(PREVIOUS, "node", 1)
            services = {one: EventService(cluster, PREVIOUS, one, kind) for one in (11, 12)}
            replies = services[11].make_history(1) + services[12].make_history(2)
            for build in BUILDS:
                cluster.stop("node1")
                cluster.start(build, "node", 1)
                for number in services:
                    services[number].close()
                    services[number] = EventService(cluster, build, number, kind)
                    self.agree(services.values(), "more")
                    first, second = (service.look() for service in services.values())
                    for field in "state", "events", "digest":
                        self.assertEqual(first[field], second[field])
                    for service in services.values():
                        self.assertEqual(json.loads(service.ask("retry")), replies)

    def test_a_python_service_with_exact_commands(self):
        """Each build applies the other's commands, and recognizes their retries."""
        with Cluster() as cluster:
            cluster.init(PREVIOUS, 1)
            cluster.start(PREVIOUS, "node", 1)
            services = {one: PollService(cluster, PREVIOUS, one) for one in (11, 12)}
            turns = itertools.product(BUILDS, services)
            for part, (build, number) in enumerate(turns, start=1):
                services[number].ask("look")
                services[number].close()
                services[number] = PollService(cluster, build, number)
                for service in services[number], *services.values():
                    service.make_history(part)
                self.assertEqual(len({service.ask("look") for service in services.values()}), 1)

    def test_each_build_starts_from_the_early_snapshot_of_the_other(self):
        for language in LANGUAGES:
            with self.subTest(language), Cluster() as cluster:
                cluster.init(PREVIOUS, 1)
                service = TypedService(cluster, PREVIOUS, 1, language, "upgraded")
                service.begin_history()
                service.end_history()
                for build in BUILDS:
                    count = int(service.ask("count"))
                    await_early_save(cluster.path / "data-1/replica")
                    cluster.stop(how=signal.SIGKILL)
                    service = TypedService(cluster, build, 1, language, "upgraded")
                    self.assertEqual(service.look()["applied"], 0)
                    service.check_history()
                    service.expect("count", str(count + 1))
