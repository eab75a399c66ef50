"""The current build opens what the releases have written. record.py describes each fixture."""

import json
import shutil
import unittest

from harness import (
    CURRENT,
    DATA_ON_VOLUME,
    TIMEOUT,
    Cluster,
    for_releases,
    lines,
    objects,
    wait_for,
    with_fixture,
)
from service import EVENT_KINDS, Service, await_archived


def differences(old, new, path=""):
    """Where `new` lacks or changes something of the JSON value `old`."""
    if path.endswith(".rules"):  # a release may add rules
        old, new = ({rule["rule"]: rule for rule in rules} for rules in (old, new))
    if path.endswith(".gaps[].expected") and isinstance(new, int):
        new = min(old, new)  # Earlier releases expected too few packets while their sender was ahead.
    if path.endswith(".members[]"):  # The recorded outputs call the id `acceptor`.
        old = {"id" if name == "acceptor" else name: value for name, value in old.items()}
    # Earlier releases counted a client's question for its session as a submit, and ignored cut submits.
    if path.endswith((".submit_to_2a_ns", ".submit_to_ack_ns")) and new != "(missing)":
        return
    if path.endswith(".packets[]") and old.get("kind") == "submit" and "repeats" in new:
        old = {**old, "repeats": new["repeats"]}
    if isinstance(old, dict) and isinstance(new, dict):
        for name, value in old.items():
            yield from differences(value, new.get(name, "(missing)"), f"{path}.{name}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for one, other in zip(old, new, strict=True):
            yield from differences(one, other, f"{path}[]")
    elif old != new:
        yield f"{path}: {old!s:.200} became {new!s:.200}"


class Fixtures(unittest.TestCase):
    maxDiff = None

    @with_fixture("stopped", "0.1.0")
    def test_every_value_keeps_its_place_and_the_order_continues(self, cluster):
        records = cluster.run(CURRENT, "paxos log dump d1").stdout
        self.assertIn(b"accepted i0 ", records)
        cluster.serve(CURRENT)
        now = objects(cluster.order(CURRENT, "--format json"))
        self.assertEqual(list(differences(objects(cluster.read("order.json")), now))[:5], [])
        cluster.submit(CURRENT, 0, b"new\n")
        self.assertEqual(cluster.order(CURRENT), cluster.read("order") + b"new\n")

    @with_fixture("killed", "0.1.0")
    def test_killed_acceptors_that_hold_different_parts_lose_nothing(self, cluster):
        cluster.serve(CURRENT, [2, 3])
        cluster.submit(CURRENT, 1, b"new\n")
        order = cluster.order(CURRENT)
        self.assertTrue(order.startswith(cluster.read("order")) and order.endswith(b"\nnew\n"))
        for prefix in b"1" * 900, b"2" * 900:
            own = [line for line in order.splitlines(keepends=True) if line.startswith(prefix)]
            self.assertEqual(b"".join(own), lines(prefix, len(own)))

    def test_a_converted_log_is_kept_whole_until_keep_is_written(self):
        with Cluster(fixture="0.1.0/stopped") as cluster:
            shutil.rmtree(cluster.path / "d3")
            cluster.serve(CURRENT)
            cluster.submit(CURRENT, 1, b"new\n")
            self.keeps(cluster, [None, None, None])  # also the one that has only copied the log
            cluster.stop("acceptor1", "acceptor3")
            cluster.start(CURRENT, "acceptor", 3)
            cluster.says("acceptor3", b"member of log")
            (cluster.path / "paxos.conf").write_bytes(cluster.read("paxos.conf") + b"keep 1GiB\n")
            cluster.start(CURRENT, "acceptor", 1)
            cluster.says("acceptor1", b"member of log")
            self.keeps(cluster, [1 << 30, None, None])

    def keeps(self, cluster, expected):
        for _ in range(10):
            status = json.loads(cluster.run(CURRENT, "paxos status paxos.conf --json", status=None).stdout)
            found = [one["keep_bytes"] for one in status["processes"] if one["role"] == "acceptor"]
            if found == expected:
                break
        self.assertEqual(found, expected)

    @with_fixture("replica", "0.2.0")
    def test_a_replica_continues_from_its_snapshot(self, cluster):
        cluster.serve(CURRENT, [1])
        cluster.counter(CURRENT, calls=1).communicate(timeout=90)
        self.assertEqual(cluster.read("counter.out"), b"restored\n19\n")

    @for_releases("0.1.0")
    def test_wire_says_the_same_of_old_traces(self, version):
        with Cluster(fixture=f"{version}/traces") as cluster:
            for line, (status, old) in json.loads(cluster.read("outputs.json")).items():
                with self.subTest(line):
                    new = objects(cluster.run(CURRENT, line, status).stdout)
                    if version == "0.5.0":  # It left out the packets within a bundle.
                        new = [one for one in new if "bundled" not in one]
                    if (version, line) == ("0.4.0", "wire stat --json node.pcapng"):
                        # Its nodes traced some votes before their proposal, or after their decision.
                        del old[0]["2a_to_first_2b_ns"], old[0]["2a_to_quorum_ns"]
                    self.assertEqual(list(differences(old, new))[:5], [])
            trace = "sealed-proposer.pcapng --key keys"
            self.assertIn(b"decided", cluster.run(CURRENT, f"wire story {trace} --instance 0").stdout)
            self.assertIn(b"value 0", cluster.run(CURRENT, f"wire dump -v {trace}").stdout)
            cluster.run(CURRENT, f"wire flow {trace} -o flow.svg")
            self.assertIn(b"P1 2a", cluster.read("flow.svg"))


class Nodes(unittest.TestCase):
    """What releases with nodes have written. Their timers of one and two hours are due by now."""

    def begins_with(self, output, recorded):
        """Both are a learner's JSON. Replicas add values to the order when their timers fire."""
        old = objects(recorded)
        self.assertEqual(list(differences(old, objects(output)[: len(old)]))[:5], [])

    def continues(self, service, is_restored=True):
        service.check_history(fired=2)
        self.assertEqual(service.look()["restored"], is_restored)
        service.expect("4 add", "7")

    @with_fixture("nodes-stopped", "0.3.0")
    def test_stopped_nodes_keep_values_timers_and_request_ids(self, cluster):
        for number in 1, 2, 3:
            cluster.run(CURRENT, f"paxos log verify data-{number}")
        first, second, empty = (Service(cluster, CURRENT, number) for number in (1, 2, 3))
        for service in empty, second:
            service.check_history(fired=2)
        self.continues(first)
        second.expect("4 add", "7")
        self.begins_with(cluster.order(CURRENT, "--format json"), cluster.read("order.json"))

    @with_fixture("nodes-killed", "0.3.0")
    def test_killed_nodes_that_hold_different_parts_lose_nothing(self, cluster):
        cluster.start(CURRENT, "node", 3)
        cluster.start(CURRENT, "node", 1)
        cluster.submit(CURRENT, 4, b"new\n")
        self.continues(Service(cluster, CURRENT, 2))
        order = cluster.order(CURRENT)
        self.assertTrue(order.startswith(cluster.read("order")) and b"\nnew\n" in order)
        for prefix in b"4" * 900, b"5" * 900:
            own = [line for line in order.splitlines(keepends=True) if line.startswith(prefix)]
            self.assertEqual(b"".join(own), lines(prefix, len(own)))

    @with_fixture("early", "0.8.0")
    def test_a_replica_without_a_digest_continues_from_its_early_snapshot(self, cluster):
        self.continues(Service(cluster, CURRENT, 1))

    @with_fixture("early", "0.8.0")
    def test_an_early_snapshot_opens_without_a_regular_one(self, cluster):
        (cluster.path / "data-1/replica/snapshot").unlink()
        self.continues(Service(cluster, CURRENT, 1))

    @with_fixture("backups", "0.3.0")
    def test_a_backup_restores_with_its_state(self, cluster):
        self.restores(cluster, "state.backup", has_state=True)

    @with_fixture("backups", "0.3.0")
    def test_a_backup_of_only_the_log_rebuilds_the_state(self, cluster):
        self.restores(cluster, "log.backup", has_state=False)

    @with_fixture("backups", "0.3.0")
    def test_a_directory_that_the_release_restored_opens(self, cluster):
        (cluster.path / "restored").rename(cluster.path / "data-1")
        self.serves_the_backup(cluster, has_state=True)

    def restore(self, cluster, backup, has_state):
        cluster.run(CURRENT, f"paxos backup --verify {backup}")
        state = "--state data-1/replica" if has_state else ""
        cluster.run(CURRENT, f"paxos restore 1 paxos.conf {backup} {state}")

    def restores(self, cluster, backup, has_state):
        self.restore(cluster, backup, has_state)
        self.serves_the_backup(cluster, has_state)

    def serves_the_backup(self, cluster, has_state):
        self.continues(Service(cluster, CURRENT, 1), has_state)
        cluster.run(CURRENT, "paxos client 4 paxos.conf --resume", input=cluster.read("input") + b"new\n")
        order = cluster.order(CURRENT)
        self.assertTrue(order.startswith(cluster.read("order")) and order.endswith(b"\nnew\n"))
        self.assertEqual(order.count(b"first 0\n"), 1)
        # The restored log has a new id, and still knows the positions of the old one.
        position = objects(cluster.read("order.json"))[0]["position"]
        self.assertEqual(cluster.order(CURRENT, f"--after {position}"), order.partition(b"\n")[2])

    @with_fixture("trimmed", "0.3.0")
    def test_a_trimmed_log_continues(self, cluster):
        self.serves_the_trimmed_log(cluster)

    @with_fixture("trimmed", "0.3.0", without=("data-1",))
    def test_a_backup_of_a_trimmed_log_restores(self, cluster):
        self.restore(cluster, "state.backup", has_state=True)
        self.serves_the_trimmed_log(cluster)

    @with_fixture("trimmed", "0.5.0", without=("data-1",))
    def test_an_archive_of_a_trimmed_log_restores(self, cluster):
        self.restore(cluster, "archive", has_state=True)
        self.serves_the_trimmed_log(cluster)

    def serves_the_trimmed_log(self, cluster):
        # With a small `keep`, the node could trim again before the learner has read it all.
        (cluster.path / "paxos.conf").write_bytes(cluster.read("paxos.conf").replace(b"16MiB", b"1GiB"))
        self.continues(Service(cluster, CURRENT, 1))
        cluster.run(CURRENT, "paxos client 4 paxos.conf --resume", 65, input=lines(b"other", 301))
        cluster.run(CURRENT, "paxos client 4 paxos.conf --resume", input=lines(b"value", 301))
        kept = objects(
            cluster.order(CURRENT, "--from oldest --format json").replace(b"x" * (1 << 20), b"(1 MiB)")
        )
        old, new = (
            [(value["sequence"], value["value"]) for value in values if value["client"] == 5]
            for values in (objects(cluster.read("order.json")), kept)
        )
        self.assertEqual(new[-len(old) :], old)
        self.assertEqual([value["value"] for value in kept if value["client"] == 4], ["value 300"])

    @with_fixture("grown", "0.3.0")
    def test_a_grown_cluster_continues(self, cluster):
        first, second = Service(cluster, CURRENT, 1), Service(cluster, CURRENT, 2)
        cluster.start(CURRENT, "node", 3)
        second.check_history(fired=2)
        self.continues(first)
        cluster.submit(CURRENT, 4, b"new\n")
        values = objects(cluster.order(CURRENT, "--from oldest --format json"))
        own = [(value["sequence"], value["value"]) for value in values if value["client"] == 4]
        self.assertEqual(own, [(200 + at, f"after {at}") for at in range(200)] + [(400, "new")])

    @with_fixture("grown", "0.3.0")
    def test_a_node_with_the_file_from_before_the_growth_serves_both_clusters(self, cluster):
        first = Service(cluster, CURRENT, 1, "old.conf")
        cluster.start(CURRENT, "node", 3)
        self.continues(first)
        self.assertTrue(cluster.order(CURRENT, conf="old.conf").startswith(cluster.read("order")))
        self.begins_with(cluster.order(CURRENT, "--format json", "old.conf"), cluster.read("before.json"))

    @with_fixture("joined", "0.4.0")
    def test_joined_nodes_keep_their_member_list_and_need_no_seed(self, cluster):
        cluster.join(CURRENT, 3)
        self.continues(Service(cluster, CURRENT, 2, "data-2/cluster.conf"))
        self.begins_with(cluster.order(CURRENT, "--format json"), cluster.read("order.json"))
        recorded = json.loads(cluster.read("members.json"))

        def has_the_recorded_list():
            listed = cluster.run(CURRENT, "paxos member list paxos.conf --json").stdout
            return not any(differences(recorded, json.loads(listed)))

        wait_for(f"the members {recorded}", has_the_recorded_list)
        cluster.join(CURRENT, 4, "127.0.0.1:7200")
        cluster.run(CURRENT, f"paxos ready 4 paxos.conf --spare --wait {TIMEOUT}s")
        cluster.stop("node3")
        cluster.submit(CURRENT, 5, b"new\n")
        self.assertIn(b"removed", cluster.run(CURRENT, "paxos node 1 first.conf", 78).stderr)

    @with_fixture("long-entries", "0.4.0")
    def test_long_entries_reach_a_node_that_lacks_them_and_restore_from_a_backup(self, cluster):
        def serves(cluster, *nodes):
            for number in nodes:
                cluster.start(CURRENT, "node", number)
            cluster.submit(CURRENT, 4, b"new\n")
            self.assertEqual(cluster.order(CURRENT), cluster.read("order") + b"new\n")
            cluster.stop()

        cluster.run(CURRENT, "paxos log verify data-1")
        serves(cluster, 2, 3)
        for number in 1, 2, 3:
            shutil.rmtree(cluster.path / f"data-{number}")
        self.restore(cluster, "log.backup", has_state=False)
        serves(cluster, 1, 2, 3)

    @with_fixture("events", "0.5.0")
    def test_an_archive_prints_its_history_and_its_archiver_resumes(self, cluster):
        cluster.start(CURRENT, "node", 1)
        options = ["--follow", "--keep-for", "36500d", "--full-every", "36500d"]
        cluster.spawn("archiver", [CURRENT / "paxos", "backup", "paxos.conf", "archive", *options])
        cluster.submit(CURRENT, 4, b"new\n")
        await_archived(cluster, CURRENT, b"new\n")
        cluster.stop()
        cluster.run(CURRENT, "paxos backup --verify archive")
        history = cluster.run(CURRENT, "paxos history archive --format json").stdout
        self.begins_with(history, cluster.read("history.json"))

    @with_fixture("events", "0.5.0")
    def test_an_archive_restores_to_an_earlier_point(self, cluster):
        *earlier, last = objects(cluster.read("history.json"))
        shutil.rmtree(cluster.path / "data-1")
        states = " ".join(f"--state {kind}=restored-{kind}" for kind in EVENT_KINDS.values())
        cluster.run(
            CURRENT, f"paxos restore data-1 archive --key paxos.key --before {last['position']} {states}"
        )
        cluster.spawn("node1", [CURRENT / "paxos", "node", "data-1"])
        restored = objects(cluster.order(CURRENT, "--format json", "data-1"))
        old, new = ([one.get("value", one.get("bytes")) for one in order] for order in (earlier, restored))
        self.assertEqual(new, old)

    @with_fixture("recovery", "0.6.0")
    def test_a_recorded_recovery_ends_the_former_nodes(self, cluster):
        cluster.spawn("node1", [CURRENT / "paxos", "node", "data-1"])
        self.assertEqual(cluster.order(CURRENT, conf="data-1"), b"before\nafter\n")
        for former in [cluster.start(CURRENT, "node", number) for number in (2, 3)]:
            self.assertNotEqual(former.wait(TIMEOUT), 0)
        self.assertEqual(len(list(cluster.path.glob("data-[23]/superseded-*"))), 2)

    @with_fixture("volume", "0.6.0")
    def test_a_mount_marker_holds_a_node_back_until_its_data_is_there(self, cluster):
        (cluster.path / "volume").mkdir()
        cluster.start(CURRENT, "node", 1, "--data", DATA_ON_VOLUME)
        cluster.says("node1", b"/mnt")
        cluster.run(CURRENT, "paxos ready 1 paxos.conf --wait 2s", 1)
        cluster.stop()
        shutil.rmtree(cluster.path / "volume")
        (cluster.path / "unmounted").rename(cluster.path / "volume")
        cluster.start(CURRENT, "node", 1, "--data", DATA_ON_VOLUME)
        self.assertEqual(cluster.order(CURRENT), b"stored\n")

    @with_fixture("stamps", "0.7.0")
    def test_a_volume_marker_admits_only_its_directory_and_the_successor(self, cluster):
        [marker] = cluster.path.glob("paxos-founded/*.volume")
        recorded = marker.read_bytes()
        point, _, _, generation = recorded.splitlines()[:4]
        identity, number = generation.split()
        self.assertEqual(point, b"/mnt")
        outdated, current, successor = (
            cluster.read(f"{copy}/data-1/stamp").split() for copy in ("outdated", "current", "successor")
        )
        self.assertEqual(current, [identity, number, b"replaces", b"none"])
        self.assertTrue(outdated[0] == identity and int(outdated[1]) < int(number))
        self.assertEqual(successor[2:], [b"replaces", identity, number])

        for copy, order in ("outdated", None), ("current", b"first\nsecond\n"), ("successor", b"other\n"):
            marker.write_bytes(recorded)
            (cluster.path / copy).rename(cluster.path / "volume")
            cluster.start(CURRENT, "node", 1, "--data", DATA_ON_VOLUME)
            if order:
                self.assertEqual(cluster.order(CURRENT), order)
            else:
                cluster.says("node1", b"move the outdated")
                cluster.run(CURRENT, "paxos ready 1 paxos.conf --wait 500ms", 1)
            cluster.stop()
            shutil.rmtree(cluster.path / "volume")

    @with_fixture("backups", "0.7.0")
    def test_the_stamp_of_a_restored_directory_is_continued(self, cluster):
        (cluster.path / "restored").rename(cluster.path / "data-1")
        identity, *rest = cluster.read("data-1/stamp").split()
        self.assertEqual(rest, [b"0", b"replaces", b"any"])
        cluster.start(CURRENT, "node", 1)
        self.assertTrue(cluster.order(CURRENT).startswith(cluster.read("order")))
        self.assertEqual(cluster.read("data-1/stamp").split()[:4], [identity, b"1", b"replaces", b"any"])

    @with_fixture("contradicted", "0.7.0")
    def test_a_log_that_is_marked_as_contradicted_is_set_aside(self, cluster):
        self.assertTrue((cluster.path / "data-3/contradicted").is_dir())
        self.rejoins_and_keeps_its_former_log(cluster)

    @with_fixture("contradicted", "0.7.0", without=("data-3",))
    def test_a_contradicted_log_that_the_release_set_aside_opens(self, cluster):
        (cluster.path / "set-aside").rename(cluster.path / "data-3")
        self.assertTrue(any(cluster.path.glob("data-3/contradicted-*/*.log")))
        self.rejoins_and_keeps_its_former_log(cluster)

    @with_fixture("contradicted", "0.8.0")
    def test_the_checksum_of_a_learner_tells_that_its_last_value_is_lost(self, cluster):
        for number in 1, 2:
            cluster.start(CURRENT, "node", number)
        self.assertEqual(cluster.order(CURRENT), b"common\nother\n")
        cluster.order(CURRENT, "--output seen", status=65)
        self.assertEqual(cluster.read("seen"), b"common\nlost\n")

    @with_fixture("went-back", "0.9.0")
    def test_a_replica_continues_in_the_log_that_its_checksum_names(self, cluster):
        cluster.start(CURRENT, "node", 1)
        cluster.counter(CURRENT, calls=1).communicate(timeout=TIMEOUT)
        self.assertEqual(cluster.read("counter.out"), b"restored\n3\n")

    @with_fixture("went-back", "0.9.0", without=("data-1",))
    def test_the_checksum_of_a_replica_tells_that_its_last_command_is_lost(self, cluster):
        cluster.start(CURRENT, "node", 1, "--data", "went-back")
        shutil.copytree(cluster.path / "state", cluster.path / "copy")
        cluster.counter(CURRENT, calls=1)
        cluster.says("counter", b"went back")
        cluster.stop("counter")
        self.assertEqual(cluster.read("counter.out"), b"restored\n")
        # Nothing else tells the two logs apart.
        shutil.rmtree(cluster.path / "state")
        (cluster.path / "copy").rename(cluster.path / "state")
        (cluster.path / "state/snapshot.checksum").unlink()
        cluster.counter(CURRENT, calls=1).communicate(timeout=TIMEOUT)
        self.assertEqual(cluster.read("counter.out"), b"restored\n3\n")

    def rejoins_and_keeps_its_former_log(self, cluster):
        for number in 1, 2, 3:
            cluster.start(CURRENT, "node", number)
        cluster.run(CURRENT, f"paxos ready 3 paxos.conf --spare --wait {TIMEOUT}s")
        self.assertEqual(cluster.order(CURRENT), b"common\nother\n")
        [kept] = cluster.path.glob("data-3/contradicted*")
        cluster.run(CURRENT, f"paxos backup paxos.conf lost.backup --data data-3/{kept.name}")
        history = cluster.run(CURRENT, "paxos history lost.backup --format value").stdout
        self.assertEqual(history, b"common\nlost\n")

    @with_fixture("unfinished-recovery", "0.7.0")
    def test_an_unfinished_recovery_holds_a_node_back_until_it_is_repeated(self, cluster):
        self.assertTrue(cluster.read("data-1/unfinished-recovery").startswith(b"damaged-"))
        refusal = cluster.run(CURRENT, "paxos node data-1", status=None)
        self.assertTrue(refusal.returncode and b"has not finished" in refusal.stderr, refusal)
        cluster.run(CURRENT, "paxos recover data-1 --from log --yes")
        cluster.spawn("node1", [CURRENT / "paxos", "node", "data-1"])
        cluster.run(CURRENT, "paxos client 5 data-1", input=b"new\n")
        self.assertEqual(cluster.order(CURRENT, conf="data-1"), b"intact\nnew\n")

    @with_fixture("positions", "0.3.0")
    def test_learners_and_a_client_resume(self, cluster):
        self.resumes(cluster)

    @with_fixture("positions", "0.3.0")
    def test_they_also_resume_in_a_log_that_the_release_recovered(self, cluster):
        for number in 1, 2, 3:
            shutil.rmtree(cluster.path / f"data-{number}")
        (cluster.path / "recovered").rename(cluster.path / "data-1")
        self.resumes(cluster)

    def resumes(self, cluster):
        for number in 1, 2, 3:
            cluster.start(CURRENT, "node", number)
        cluster.run(CURRENT, "paxos client 4 paxos.conf --resume", 65, input=lines(b"other", 500))
        cluster.run(CURRENT, "paxos client 4 paxos.conf --resume", input=cluster.read("input"))
        expected = cluster.read("input").replace(b"value 300\n", b"unread\nvalue 300\n")
        # After a rotation only the position file tells where to resume.
        (cluster.path / "stopped").rename(cluster.path / "stopped.1")
        cluster.order(CURRENT, "--output stopped")
        self.assertEqual(cluster.read("stopped.1") + cluster.read("stopped"), expected)
        cluster.order(CURRENT, "--output killed.json --format json")
        values = [value["value"] for value in objects(cluster.read("killed.json"))]
        self.assertEqual(values, expected.decode().splitlines())
