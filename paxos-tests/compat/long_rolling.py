"""A cluster of a release rolls under load to the current build, back, and forward again.

Then it raises its level, if the current build has a higher one.

No restart may make the cluster wait for the suspicion timeout. The clusters roll with a `suspect` so long
that such a wait outlasts the test, and must deliver values while each server is down.
"""

import itertools
import json
import re
import shutil
import signal
import subprocess
import threading
import time
import unittest

from harness import CURRENT, DURABLE, HERE, RELEASES, SCALE, TIMEOUT, Cluster, wait_for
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


def status(cluster):
    return json.loads(cluster.run(CURRENT, "paxos status paxos.conf --json", status=None).stdout)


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


class Rolling:
    """The tests for each release."""

    previous = level = None

    def test_multicast(self):
        self.roll(DURABLE, ROLES)

    def test_unicast_with_a_key(self):
        self.roll(UNICAST, ROLES)

    def builds(self):
        return [CURRENT, self.previous] * SCALE + [CURRENT]

    def roll(self, conf, servers):
        with Cluster(conf) as cluster:
            configure(cluster, ENDLESS)
            cluster.run(self.previous, "paxos keygen keys")
            for role, number in servers:
                cluster.start(self.previous, role, number)
            # The release alone must found the log, so that the log gets its level.
            cluster.submit(self.previous, 10, b"first\n")
            old, new = Load(cluster, self.previous, 11), Load(cluster, CURRENT, 12)
            cluster.counter(self.previous, calls=100_000 * SCALE)
            advance(old, new)
            for build in self.builds():
                for role, number in servers:
                    cluster.stop(f"{role}{number}")
                    advance(old, new)
                    cluster.start(build, role, number)
                    await_server(cluster, role, number)
                    advance(old, new)
                    cluster.says("counter", b"\n%d\n" % (len(cluster.read("counter.out").split()) + 2), "out")

            # The raise needs servers that forget the old processes, which takes `suspect`.
            configure(cluster, "5s")
            for role, number in servers:
                cluster.stop(f"{role}{number}")
                cluster.start(CURRENT, role, number)
                await_server(cluster, role, number)
            advance(old, new)
            can_rise = self.can_rise(cluster)
            if can_rise:
                refused = cluster.run(CURRENT, "paxos upgrade paxos.conf", status=None)
                self.assertNotEqual(refused.returncode, 0, "old processes still run")
            old.finish()
            cluster.stop("counter")
            replies = [int(reply) for reply in cluster.read("counter.out").split()]
            self.assertEqual(replies, list(range(1, len(replies) + 1)))
            self.upgrade(cluster)
            advance(new)
            cluster.counter(CURRENT, calls=1).communicate(timeout=TIMEOUT)
            # The old replica may have been stopped within a call.
            self.assertIn(int(cluster.read("counter.out").split()[-1]) - replies[-1], (1, 2))
            new.finish()

            self.compare(cluster, (old, new), len(replies))
            cluster.stop()
            if can_rise:
                cluster.run(self.previous, "paxos acceptor 1 paxos.conf", status=78)

    def can_rise(self, cluster):
        """Whether the current build, which runs the servers, knows a higher level than the log has."""
        report = status(cluster)
        self.assertEqual(report["level"], self.level)
        return max(one["level"] for one in report["processes"]) > self.level

    def upgrade(self, cluster):
        wait_for("the raise", lambda: cluster.run(CURRENT, "paxos upgrade paxos.conf", None).returncode == 0)

    def compare(self, cluster, loads, calls):
        """All learners have seen one order."""
        order = cluster.order(CURRENT)
        self.assertTrue(all(order.startswith(b"".join(load.order)) for load in loads))
        print(f"{sum(len(load.sent) for load in loads):,} values, {calls:,} calls")


class From02(Rolling, unittest.TestCase):
    previous, level = RELEASES["0.2.0"], 1


class From03(Rolling, unittest.TestCase):
    previous, level = RELEASES["0.3.0"], 2

    def test_nodes(self):
        self.roll(DURABLE, NODES)

    def test_nodes_with_replicas(self):
        """Each build continues from the other's snapshots, with their timers and request ids."""
        with Cluster() as cluster:
            cluster.init(self.previous, 3)
            configure(cluster, ENDLESS)
            services = {number: Service(cluster, self.previous, number) for number in (1, 2, 3)}
            services[1].make_history()
            count = services[1].look()["count"]
            old, new = Load(cluster, self.previous, 11), Load(cluster, CURRENT, 12)
            for turn, (build, number) in enumerate(itertools.product(self.builds(), services), start=1):
                count += 1
                request = f"{100 + turn} timer 1"
                services[number].expect(request, str(count))
                cluster.stop(f"node{number}")
                advance(old, new)
                services[number] = Service(cluster, build, number)
                await_server(cluster, "node", number)
                for service in services.values():
                    service.expect(request, str(count))
                    service.await_state(count=count, fired=turn, pending=1)
                services[number].await_state(restored=1)
                advance(old, new)

            old.finish()
            configure(cluster, "5s")
            for number in services:
                cluster.stop(f"node{number}")
                services[number] = Service(cluster, CURRENT, number)
                await_server(cluster, "node", number)
            self.upgrade(cluster)
            for service in services.values():
                service.expect("2 add", "2")
            new.finish()
            self.compare(cluster, (old, new), count)


class From04(From03):
    previous, level = RELEASES["0.4.0"], 3

    def test_a_typed_service_in_rust(self):
        self.roll_service("rust")

    def test_a_typed_service_in_python(self):
        self.roll_service("python")

    def roll_service(self, language):
        """The builds take each other's commands, snapshots and request keys, and their digests agree."""
        with Cluster() as cluster:
            cluster.init(self.previous, 3)
            services = {
                one: TypedService(cluster, self.previous, one, language, "upgraded") for one in (1, 2, 3)
            }
            services[1].begin_history()
            services[2].end_history()
            for sample, (build, number) in enumerate(itertools.product(self.builds(), services), start=10):
                request = f"put {sample} key-{sample}"
                count = services[number].ask(request)
                services[number].close()
                services[number] = TypedService(cluster, build, number, language, "upgraded")
                for service in services.values():
                    service.expect(request, count)
                self.assertEqual(services[number].look()["applied"], 0, "it has loaded its snapshot")
                if language == "rust" and number < len(services) and self.level < 6:
                    # Since release 0.7 a state with hidden fields has another scheme, so the test compares.
                    self.assertEqual(len({one.look()["digest"] for one in services.values()}), 1)
                else:
                    self.agree(services.values())
            self.upgrade(cluster)
            for service in services.values():
                service.check_history()
            self.agree(services.values())

    def agree(self, services):
        def have_compared():
            time.sleep(0.1)
            next(iter(services)).ask("count")
            return all(service.look()["agrees"] for service in services)

        wait_for("equal digests", have_compared)


class From05(From04):
    previous, level = RELEASES["0.5.0"], 4

    def test_services_with_events(self) -> None:
        for kind in EVENT_KINDS.values():
            with self.subTest(kind):
                self.roll_events(kind)

    def test_a_python_service_with_a_default_of_none_and_a_counter(self) -> None:
        """Each build reads the other's snapshot and replays its log, until the level rises."""
        with Cluster() as cluster:
            cluster.init(self.previous, 1)
            sales: list[bytes] = []
            builds = [self.previous, CURRENT, self.previous, self.previous, CURRENT, CURRENT, CURRENT]
            for step, build in enumerate(builds):
                if step in (3, 6):
                    shutil.rmtree(cluster.path / "data-1/replica")
                command = [*cluster.python(build), HERE / "programs/till.py"]
                till = cluster.spawn("till", command, stdin=subprocess.PIPE)
                cluster.says("till", b"\n", "out")
                kind = b"dict" if self.level == 5 and step <= 4 else b"Counter"
                sales += [kind + b":None", kind + b":tip"]
                self.assertEqual(cluster.read("till.out").split(), sales)
                if step == 4:
                    self.upgrade(cluster)
                till.stdin.close()
                self.assertEqual(till.wait(TIMEOUT), 0)

    def roll_events(self, kind: str) -> None:
        """Replicas of both builds have the same states, digests, replies and events, with the same ids."""
        with Cluster() as cluster:
            cluster.init(self.previous, 1)
            cluster.start(self.previous, "node", 1)
            services = {one: EventService(cluster, self.previous, one, kind) for one in (11, 12)}
            replies = services[11].make_history(1) + services[12].make_history(2)

            def have_compared() -> bool:
                time.sleep(0.1)
                for service in services.values():
                    service.ask("more")
                return all(service.look()["agrees"] for service in services.values())

            def compare(is_mixed: bool = False) -> None:
                # The ledger has hidden fields, so only this test compares the digests of two builds.
                if is_mixed and kind == "ledger" and self.level < 6:
                    have_compared()
                else:
                    wait_for("equal digests", have_compared)
                first, second = (service.look() for service in services.values())
                self.assertEqual((first["state"], first["events"]), (second["state"], second["events"]))
                self.assertEqual(first["digest"], second["digest"])
                for service in services.values():
                    self.assertEqual(json.loads(service.ask("retry")), replies)

            for build in self.builds():
                cluster.stop("node1")
                cluster.start(build, "node", 1)
                for number in services:
                    services[number].close()
                    services[number] = EventService(cluster, build, number, kind)
                    compare(is_mixed=number != max(services))
            self.upgrade(cluster)
            compare()


class From06(From05):
    previous, level = RELEASES["0.6.0"], 5


class From07(From06):
    previous, level = RELEASES["0.7.0"], 6

    def test_a_python_service_with_exact_commands(self):
        """Each build applies the other's commands, and recognizes their retries."""
        with Cluster() as cluster:
            cluster.init(self.previous, 1)
            cluster.start(self.previous, "node", 1)
            services = {one: PollService(cluster, self.previous, one) for one in (11, 12)}
            turns = itertools.product(self.builds(), services)
            for part, (build, number) in enumerate(turns, start=1):
                services[number].ask("look")
                services[number].close()
                services[number] = PollService(cluster, build, number)
                for service in services[number], *services.values():
                    service.make_history(part)
                self.assertEqual(len({service.ask("look") for service in services.values()}), 1)


class From08(From07):
    previous, level = RELEASES["0.8.0"], 6

    def test_each_build_starts_from_the_early_snapshot_of_the_other(self):
        for language in LANGUAGES:
            with self.subTest(language), Cluster() as cluster:
                cluster.init(self.previous, 1)
                service = TypedService(cluster, self.previous, 1, language, "upgraded")
                service.begin_history()
                service.end_history()
                for build in self.builds():
                    count = int(service.ask("count"))
                    await_early_save(cluster.path / "data-1/replica")
                    cluster.stop(how=signal.SIGKILL)
                    service = TypedService(cluster, build, 1, language, "upgraded")
                    self.assertEqual(service.look()["applied"], 0)
                    service.check_history()
                    service.expect("count", str(count + 1))
