"""Typed services and databases continue from what the releases have written.

run_bindings.sh runs this, because it needs the Python package and the example `typed`.
"""

import itertools
import json
import shutil
import unittest

import gateway_surface
import surface
from harness import CURRENT, FIXTURES, HERE, TIMEOUT, Cluster, since
from service import COMMANDS_AFTER_SNAPSHOT, KINDS, LANGUAGES, typed_services


class Services(unittest.TestCase):
    maxDiff = None

    def continue_after(self, prepare, replayed):
        """Each service reaches the state that its release did, by applying `replayed` commands or all."""
        for version, language in itertools.product(since("0.4.0"), LANGUAGES):
            states = json.loads((FIXTURES / version / f"typed-{language}.json").read_text())
            with (
                self.subTest(f"{version} {language}"),
                Cluster(fixture=f"{version}/typed-{language}") as cluster,
            ):
                prepare(cluster)
                for service in typed_services(cluster, CURRENT, language):
                    expected = states[service.kind]
                    # Replicas of two releases compare their digests, unless one of them gives none.
                    state, digest = service.settled_state(), expected.pop("digest")
                    self.assertIn(state.pop("digest") if digest else None, (digest, None))
                    self.assertEqual({name: state[name] for name in expected}, expected)
                    service.check_history()
                    self.assertIn(service.look()["applied"], replayed or [len(expected["stamps"])])
                    service.expect(f"put 3 {service.kind}-new", str(len(expected["stamps"]) + 1))
                    service.expect("save", "saved")

    def test_a_snapshot_and_the_commands_after_it_give_the_same_state(self):
        self.continue_after(lambda _: None, replayed=[COMMANDS_AFTER_SNAPSHOT])

    def test_the_log_alone_gives_the_same_state(self):
        def delete_snapshots(cluster):
            for number in KINDS:
                shutil.rmtree(cluster.path / f"data-{number}/replica")

        self.continue_after(delete_snapshots, replayed=None)

    def test_a_backup_restores_every_service(self):
        def restore(cluster):
            for number in KINDS:
                shutil.rmtree(cluster.path / f"data-{number}")
            states = "--state data-1/replica --state upgraded=data-2/replica --state waiting=data-3/replica"
            cluster.run(CURRENT, f"paxos restore 1 paxos.conf backup {states}")

        self.continue_after(restore, replayed=range(COMMANDS_AFTER_SNAPSHOT + 1))

    def test_a_database_continues_from_its_records(self):
        for version in since("0.4.0"):
            with self.subTest(version), Cluster(fixture=f"{version}/database") as cluster:
                command = [*cluster.python(CURRENT), HERE / "programs/database.py", "continue"]
                self.assertEqual(cluster.spawn("database", command).wait(TIMEOUT), 0)

    def test_their_gateways_answer_as_before(self):
        gone = surface.missing("calls.txt", gateway_surface.calls)
        self.assertFalse(len(gone), "\n" + "\n".join(gone))
