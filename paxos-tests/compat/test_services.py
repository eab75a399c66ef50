"""Typed services and databases continue from what the releases have written.

They need the Python package, and the examples `typed` and `ledger`.
"""

import json
import shutil
import unittest
from collections.abc import Callable

from harness import CURRENT, FIXTURES, HERE, TIMEOUT, Cluster, for_releases, with_fixture
from service import (
    COMMANDS_AFTER_SNAPSHOT,
    EVENT_KINDS,
    KINDS,
    LANGUAGES,
    PaymentService,
    PollService,
    TicketService,
    event_services,
    typed_services,
)


class Services(unittest.TestCase):
    maxDiff = None

    def continue_after(self, version, prepare, replayed, fixture="typed"):
        """Each service reaches the state that its release did, by applying `replayed` commands or all."""
        for language in LANGUAGES:
            states = json.loads((FIXTURES / version / f"{fixture}-{language}.json").read_text())
            with self.subTest(language), Cluster(fixture=f"{version}/{fixture}-{language}") as cluster:
                prepare(cluster)
                for service in typed_services(cluster, CURRENT, language):
                    expected = states[service.kind]
                    # Replicas of two releases compare their digests, unless one of them gives none.
                    state, digest = service.settled_state(), expected.pop("digest")
                    if (version, language) == ("0.4.0", "rust"):
                        digest = None  # Its log had no shape. The first one changes the scheme of the digest.
                    self.assertIn(state.pop("digest") if digest else None, (digest, None))
                    self.assertEqual({name: state[name] for name in expected}, expected)
                    service.check_history()
                    self.assertIn(service.look()["applied"], replayed or [len(expected["stamps"])])
                    service.expect(f"put 3 {service.kind}-new", str(len(expected["stamps"]) + 1))
                    service.expect("save", "saved")

    @for_releases("0.4.0")
    def test_a_snapshot_and_the_commands_after_it_give_the_same_state(self, version):
        self.continue_after(version, lambda _: None, replayed=[COMMANDS_AFTER_SNAPSHOT])

    @for_releases("0.8.0")
    def test_an_early_snapshot_gives_the_same_state_without_a_replay(self, version):
        self.continue_after(version, lambda _: None, replayed=[0], fixture="early")

    @for_releases("0.4.0")
    def test_the_log_alone_gives_the_same_state(self, version):
        def delete_snapshots(cluster):
            for number in KINDS:
                shutil.rmtree(cluster.path / f"data-{number}/replica")

        self.continue_after(version, delete_snapshots, replayed=None)

    @for_releases("0.4.0")
    def test_a_backup_restores_every_service(self, version):
        def restore(cluster):
            for number in KINDS:
                shutil.rmtree(cluster.path / f"data-{number}")
            states = "--state data-1/replica --state upgraded=data-2/replica --state waiting=data-3/replica"
            cluster.run(CURRENT, f"paxos restore 1 paxos.conf backup {states}")

        self.continue_after(version, restore, replayed=range(COMMANDS_AFTER_SNAPSHOT + 1))

    @with_fixture("database", "0.4.0")
    def test_a_database_continues_from_its_records(self, cluster):
        command = [*cluster.python(CURRENT), HERE / "programs/database.py", "continue"]
        self.assertEqual(cluster.spawn("database", command).wait(TIMEOUT), 0)


class Events(unittest.TestCase):
    """Services with shapes, events and binary commands, and the package's locks and queues."""

    maxDiff = None

    def continue_after(self, version: str, prepare: Callable[[Cluster], None], is_restored: bool) -> None:
        states = json.loads((FIXTURES / version / "events.json").read_text())
        with Cluster(fixture=f"{version}/events") as cluster:
            prepare(cluster)
            cluster.start(CURRENT, "node", 1)
            for service in event_services(cluster, CURRENT):
                recorded = json.loads(cluster.read("services.json"))[service.kind]
                self.assertEqual(service.settled_state(), states[service.kind])
                self.assertEqual(json.loads(service.ask("retry")), recorded["replies"])
                key, state = service.ask("more"), service.look()
                self.assertEqual(state["events"][: len(recorded["events"])], recorded["events"])
                self.assertEqual(state["events"][-1][1], key)
                # The package's own services cannot tell.
                self.assertIn(state["restored"], (is_restored, None))
                service.expect("save", "saved")
                if service.kind in ("ledger", "orders"):
                    service.expect("replay", "replayed")

    def delete_snapshots(self, cluster: Cluster) -> None:
        for number in EVENT_KINDS:
            shutil.rmtree(cluster.path / f"replica-{number}")

    @for_releases("0.5.0")
    def test_a_snapshot_and_the_commands_after_it_give_the_same_state_and_events(self, version):
        self.continue_after(version, lambda _: None, is_restored=True)

    @for_releases("0.5.0")
    def test_the_log_alone_gives_the_same_state_and_events(self, version):
        self.continue_after(version, self.delete_snapshots, is_restored=False)

    @for_releases("0.5.0")
    def test_an_archive_restores_every_service_with_its_events(self, version):
        def restore(cluster: Cluster) -> None:
            self.delete_snapshots(cluster)
            shutil.rmtree(cluster.path / "data-1")
            states = " ".join(f"--state {kind}=replica-{number}" for number, kind in EVENT_KINDS.items())
            cluster.run(CURRENT, f"paxos restore 1 paxos.conf archive {states}")

        self.continue_after(version, restore, is_restored=True)


class MarkedCommands(unittest.TestCase):
    """A service that began late, and whose commands must not be validated again."""

    def continues(self, cluster: Cluster) -> None:
        cluster.start(CURRENT, "node", 1)
        service = TicketService(cluster, CURRENT, 11)
        service.expect("look", cluster.read("state.json").decode())
        for count in 1, 2, 3:
            service.file(count)
        service.expect("save", "saved")

    @with_fixture("late", "0.6.0", without=("archive",))
    def test_a_snapshot_and_the_commands_after_it_give_the_same_state(self, cluster):
        self.continues(cluster)

    @with_fixture("late", "0.6.0", without=("data-1", "replica-11"))
    def test_an_archive_gives_the_same_state(self, cluster):
        cluster.run(CURRENT, "paxos restore 1 paxos.conf archive --state tickets=replica-11")
        self.continues(cluster)


class ExactCommands(unittest.TestCase):
    """A service whose arguments differ from their annotations, so that its commands need level 6."""

    def continues(self, cluster: Cluster) -> None:
        cluster.start(CURRENT, "node", 1)
        service = PollService(cluster, CURRENT, 11)
        service.expect("look", cluster.read("state.json").decode())
        for part in 1, 2, 3:
            service.make_history(part)
        service.expect("save", "saved")

    @with_fixture("exact", "0.7.0")
    def test_a_snapshot_and_the_commands_after_it_give_the_same_state(self, cluster):
        self.continues(cluster)

    @with_fixture("exact", "0.7.0", without=("replica-11",))
    def test_the_log_alone_gives_the_same_state(self, cluster):
        self.continues(cluster)
        recorded = cluster.read("order")
        self.assertEqual(recorded.count(b'"$exact":{'), 2)
        self.assertEqual(recorded.count(b'"$exact":"validate"'), 2)
        self.assertTrue(cluster.order(CURRENT).startswith(recorded))

    @with_fixture("exact", "0.7.0", without=("data-1", "replica-11"))
    def test_an_archive_gives_the_same_state(self, cluster):
        cluster.run(CURRENT, "paxos restore 1 paxos.conf archive --state polls=replica-11")
        self.continues(cluster)


class FailedCommands(unittest.TestCase):
    """The commands that failed would succeed now, so only their notes in the log keep them void."""

    def continues(self, cluster: Cluster) -> None:
        cluster.start(CURRENT, "node", 1)
        service = PaymentService(cluster, CURRENT, 11)
        service.expect("look", "[1, 3, 5]")
        service.expect("pay 6", "15")

    @with_fixture("failed", "0.10.0")
    def test_they_stay_void_after_a_snapshot(self, cluster):
        self.continues(cluster)

    @with_fixture("failed", "0.10.0", without=("replica-11",))
    def test_they_stay_void_in_the_log_alone(self, cluster):
        self.continues(cluster)

    @with_fixture("failed", "0.10.0", without=("data-1", "replica-11"))
    def test_they_stay_void_in_an_archive(self, cluster):
        cluster.run(CURRENT, "paxos restore 1 paxos.conf archive --state payments=replica-11")
        self.continues(cluster)
