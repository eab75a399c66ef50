"""Large logs of the releases, conversions under kills and on full disks, and rollbacks."""

import collections
import contextlib
import os
import random
import re
import shutil
import signal
import subprocess
import time
import unittest
from pathlib import Path

from harness import (
    CURRENT,
    DURABLE,
    LEVEL,
    PREVIOUS_VERSION,
    RELEASES,
    SCALE,
    Cluster,
    contents,
    digest,
    lines,
    objects,
    since,
    status,
    wait_for,
)
from service import Service

FIRST, SECOND = RELEASES["0.1.0"], RELEASES["0.2.0"]
# Nobody can repair what a lone acceptor loses.
ALONE = DURABLE.replace("7000", "7000 1")
# Values that need two segments or more. The default `keep` must hold them all.
MANY = 700_000 * min(SCALE, 10)


def submit(cluster, build, count, client=1):
    """Has `build` decide values of 100 bytes, which stay in the file `input`."""
    with open(cluster.path / "input", "w+b") as values:
        for first in range(0, count, 10_000):
            values.write(b"".join(b"%099d\n" % number for number in range(first, first + 10_000)))
        values.seek(0)
        cluster.run(build, f"paxos client {client} paxos.conf", stdin=values)


def store(cluster, build, count, acceptors=(1,)):
    cluster.serve(build, acceptors)
    submit(cluster, build, count)
    cluster.stop(how=signal.SIGKILL)


@contextlib.contextmanager
def small_disk(data):
    """Mounts a file system. The function that it yields leaves this many MiB of it free."""

    def leave(free):
        size = shutil.disk_usage(data).used + (free << 20)
        subprocess.run(["mount", "-o", f"remount,size={size}", data], check=True)

    data.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", data], check=True)
    try:
        yield leave
    finally:
        subprocess.run(["umount", "--lazy", data], check=True)


class Data(unittest.TestCase):
    def release(self, version):
        if os.environ.get("ONLY_RELEASE", version) != version:
            self.skipTest("ONLY_RELEASE names another")
        return RELEASES[version]

    def continues(self, cluster, build, acceptors=(1,)):
        """`build` prints all of `input` byte for byte, and one more value."""
        cluster.serve(build, acceptors)
        cluster.submit(build, 1, b"more\n")
        with open(cluster.path / "input", "ab") as values, open(cluster.path / "output", "wb") as output:
            values.write(b"more\n")
            cluster.order(build, stdout=output)
        self.assertEqual(digest(cluster.path / "output"), digest(cluster.path / "input"))
        cluster.stop()

    def refuses(self, cluster, build):
        before = contents(cluster.path / "d1")
        self.assertIn(b"log of format", cluster.run(build, "paxos acceptor 1 paxos.conf", status=78).stderr)
        self.assertEqual(contents(cluster.path / "d1"), before)

    def test_a_large_log_of_each_release(self):
        for version in RELEASES:
            with self.subTest(version), Cluster(DURABLE) as cluster:
                store(cluster, self.release(version), MANY, (1, 2, 3))
                self.continues(cluster, CURRENT, (1, 2, 3))

    def test_a_large_log_of_nodes_and_its_backup(self):
        for version in since("0.3.0"):
            with self.subTest(version), Cluster() as cluster:
                build = self.release(version)
                cluster.init(build, 3)
                services = [Service(cluster, build, number) for number in (1, 2, 3)]
                services[0].make_history()
                submit(cluster, build, MANY, client=4)
                cluster.run(build, "paxos backup paxos.conf backup")
                cluster.stop(how=signal.SIGKILL)
                self.nodes_have_it_all(cluster)
                for number in 1, 2, 3:
                    shutil.rmtree(cluster.path / f"data-{number}")
                cluster.run(CURRENT, "paxos restore 1 paxos.conf backup --state data-1/replica")
                self.nodes_have_it_all(cluster)

    def nodes_have_it_all(self, cluster, build=CURRENT):
        for service in [Service(cluster, build, number) for number in (1, 2, 3)]:
            service.check_history(fired=0)
        self.assertEqual(cluster.order(build).count(cluster.read("input")), 1)
        cluster.stop()

    def test_nodes_of_the_previous_release_open_what_the_current_build_has_written(self):
        build = self.release(PREVIOUS_VERSION)
        with Cluster() as cluster:
            cluster.init(build, 3)
            services = [Service(cluster, CURRENT, number) for number in (1, 2, 3)]
            services[0].make_history()
            submit(cluster, CURRENT, 1_400_000, client=4)  # three segments
            cluster.stop(how=signal.SIGKILL)
            self.nodes_have_it_all(cluster, build)
            cluster.run(build, "paxos log verify data-1")

    def test_conversion_needs_bounded_memory(self):
        for count in MANY, 4 * MANY:  # the second log is larger than the bound
            with Cluster(ALONE) as cluster:
                store(cluster, FIRST, count)
                begin = time.monotonic()
                process = Path(f"/proc/{cluster.start(CURRENT, 'acceptor', 1).pid}")
                cluster.says("acceptor1", b"to the current format")
                seconds = time.monotonic() - begin
                busy = sum(map(int, (process / "stat").read_text().split()[13:15])) / 100
                peak = int(re.search(r"VmHWM:\s*(\d+)", (process / "status").read_text())[1]) >> 10
                print(f"{count:,} values: {seconds:.1f} s, {busy:.1f} s of CPU, {peak} MiB")
                self.assertLess(peak, 200)
                cluster.stop()
                self.continues(cluster, CURRENT)

    def test_kills_during_conversions(self):
        chance, kills = random.Random(1), collections.Counter()
        with Cluster(ALONE) as cluster:
            store(cluster, FIRST, 700_000)  # two segments
            data, original = cluster.path / "d1", cluster.path / "original"
            shutil.copytree(data, original)
            begin = time.monotonic()
            cluster.start(CURRENT, "acceptor", 1)
            cluster.says("acceptor1", b"to the current format")
            duration = time.monotonic() - begin
            cluster.stop()
            expected = self.votes(cluster, FIRST, "original")
            while kills.total() < 20 * SCALE:
                shutil.rmtree(data)
                shutil.copytree(original, data)
                while stage := self.kill_conversion(cluster, chance, duration):
                    kills[stage] += 1
                self.assertTrue(self.votes(cluster, CURRENT, "d1") == expected)
            print("kills:", dict(kills))
            self.continues(cluster, CURRENT)
            for build in FIRST, SECOND:
                self.refuses(cluster, build)

    def kill_conversion(self, cluster, chance, duration):
        """Returns the stage that the kill interrupted, or None if the conversion was done."""
        data = cluster.path / "d1"
        acceptor = cluster.start(CURRENT, "acceptor", 1)

        def is_verified():
            self.assertIsNone(acceptor.poll())
            return (data / "converted").exists() or b"recovered in" in cluster.read("acceptor1.err")

        cluster.says("acceptor1", b"data: ")
        # The renames at the end are too brief for a random time to hit them often.
        deadline = time.monotonic() + chance.uniform(0, 1.5 * duration)
        wait_for("the time to kill", lambda: is_verified() or time.monotonic() > deadline)
        if is_verified():
            time.sleep(chance.uniform(0, 0.03))
        cluster.stop(how=signal.SIGKILL)
        return next((name for name in ("converting", "converted") if (data / name).exists()), None)

    def votes(self, cluster, build, directory):
        return re.findall(
            rb" (?:accepted|promised) .*", cluster.run(build, f"paxos log dump {directory}").stdout
        )

    def test_a_full_disk_leaves_the_log_to_its_release(self):
        with Cluster(ALONE) as cluster, small_disk(cluster.path / "d1") as leave:
            store(cluster, FIRST, 1_400_000)  # three segments
            before = contents(cluster.path / "d1")
            for free in 0, 70, 140:
                leave(free)
                result = cluster.run(CURRENT, "paxos acceptor 1 paxos.conf", status=1)
                self.assertIn(b"no space for the converted copy", result.stderr)
                self.assertEqual(contents(cluster.path / "d1"), before)
            self.continues(cluster, FIRST)
            leave(193)
            self.continues(cluster, CURRENT)

    def test_a_full_disk_is_freed_by_a_smaller_keep_at_both_levels(self):
        for build in SECOND, CURRENT:
            with Cluster(ALONE) as cluster, small_disk(cluster.path / "d1") as leave:
                leave(129)
                cluster.serve(build, [1])
                (cluster.path / "input").write_bytes((b"x" * 999 + b"\n") * 140_000)
                with open(cluster.path / "input") as values:
                    cluster.start(build, "client", 1, stdin=values)
                cluster.says("acceptor1", b"No space left on device")
                cluster.says("proposer1", b"unfit to lead" if build is SECOND else b"made no progress")
                cluster.stop(how=signal.SIGKILL)
                leave(0)
                (cluster.path / "paxos.conf").write_text(ALONE + "keep 16MiB\n")
                cluster.serve(CURRENT, [1])
                cluster.submit(CURRENT, 2, b"more\n" * 100_000)
                self.assertFalse((cluster.path / "d1/00000001.log").exists())

    def test_a_full_disk_can_raise_its_level(self):
        with Cluster(ALONE) as cluster, small_disk(cluster.path / "d1") as leave:
            leave(65)
            store(cluster, SECOND, 10_000)
            leave(0)
            cluster.serve(CURRENT, [1])
            wait_for("the raise", lambda: status(cluster)["level"] == LEVEL)
            cluster.stop(how=signal.SIGKILL)
            # The marker of the format is then a link that leads through itself.
            refusal = cluster.run(SECOND, "paxos acceptor 1 paxos.conf", status=1).stderr
            self.assertIn(b"symbolic links", refusal)
            self.continues(cluster, CURRENT)

    def test_a_converted_log_can_be_migrated(self):
        with Cluster(fixture="0.1.0/stopped") as old, Cluster(ALONE.replace(".0.0.1", ".0.0.2")) as new:
            old.serve(CURRENT)
            new.serve(CURRENT, [1])
            old.run(CURRENT, f"paxos migrate paxos.conf {new.path}/paxos.conf")
            new.submit(CURRENT, 0, b"more\n")
            self.assertEqual(old.order(CURRENT), old.read("order") + b"more\n")


class ReusedSegments(unittest.TestCase):
    def test_the_log_continues_in_a_spare_of_the_release(self) -> None:
        for version in since("0.5.0"):
            with self.subTest(version), Cluster(fixture=f"{version}/trimmed") as cluster:
                cluster.run(CURRENT, "paxos log verify data-1")
                (cluster.path / "paxos.conf").write_bytes(
                    cluster.read("paxos.conf").replace(b"16MiB", b"1GiB")
                )
                cluster.start(CURRENT, "node", 1)
                values = lines(b"y" * ((1 << 20) - 8), 64)  # As much as a segment holds.
                cluster.submit(CURRENT, 6, values)
                cluster.stop(how=signal.SIGKILL)
                cluster.run(CURRENT, "paxos log verify data-1")
                cluster.start(CURRENT, "node", 1)
                # The node reads its log before it leads, and a learner waits for only two seconds.
                cluster.says("node1", b"leading in ballot")
                position = objects(cluster.read("order.json"))[-1]["position"]
                self.assertTrue(cluster.order(CURRENT, f"--after {position}").endswith(values))
