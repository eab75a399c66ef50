"""Has a release write its fixtures. A fixture that exists is never written again.

The newest release also writes the list of public names.
"""

import contextlib
import gzip
import json
import os
import re
import resource
import shutil
import signal
import struct
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from unittest import mock

import names
from harness import (
    DATA_ON_VOLUME,
    DURABLE,
    FIXTURES,
    HERE,
    MULTICAST,
    PREVIOUS_VERSION,
    RELEASES,
    TIMEOUT,
    Cluster,
    lines,
    since,
    source,
    wait_for,
)
from service import (
    KINDS,
    LANGUAGES,
    PaymentService,
    PollService,
    Service,
    TicketService,
    await_archived,
    await_early_save,
    event_services,
    typed_services,
)

SEALED = "key keys\nencrypt yes\n"
ODD_VALUES = b"\n\0\xff\r\n" + b"long" * 5000 + b"\n"
BUSY_LEADER = """
import paxos
with paxos.Node("paxos.conf", 1, "data-1") as node, node.client() as client:
    node.wait_leadership()
    client.wait(client.submit(b"first"))
    client.wait([client.submit(b"%d " % number * 10 * number) for number in range(100)][-1])
    client.wait(client.submit(b"long" * 25_000))
"""


def pack(cluster, archive, *patterns):
    for segment in [*cluster.path.rglob("*.log"), *cluster.path.rglob("*.seg")]:
        subprocess.run(["fallocate", "--dig-holes", segment], check=True)
    # A node has stored where its key is. This path is valid wherever a fixture is unpacked.
    for description in cluster.path.rglob("cluster.conf"):
        description.write_text(description.read_text().replace(str(cluster.path), "/proc/self/cwd"))
    patterns += ("paxos.conf", "paxos-founded")
    files = sorted(path.name for pattern in patterns for path in cluster.path.glob(pattern))
    tar = ["tar", "--sparse", "--owner=0", "--group=0", "--numeric-owner", "-czf", archive]
    subprocess.run(tar + files, cwd=cluster.path, check=True)
    if cluster.path.name.encode() in gzip.decompress(archive.read_bytes()):
        archive.unlink()
        sys.exit(f"{archive.name} would hold the path {cluster.path}")


@contextlib.contextmanager
def years_ago():
    """Sets back the clock of new processes, so that their timers are due on any host that tests them."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    assert library, "the package faketime is missing"
    with mock.patch.dict(os.environ, LD_PRELOAD=str(library), FAKETIME="-5y", DONT_FAKE_MONOTONIC="1"):
        yield


def save_order(cluster, build, name="order"):
    (cluster.path / name).write_bytes(cluster.order(build))
    (cluster.path / f"{name}.json").write_bytes(cluster.order(build, "--format json"))


def kill_under_load(cluster, build, clients):
    """Kills all processes while these clients submit. `order` gets what a learner has printed."""
    cluster.start(build, "learner", 8)
    for client in clients:
        (cluster.path / f"input{client}").write_bytes(lines(b"%d" % client * 900, 5000))
        with open(cluster.path / f"input{client}") as values:
            cluster.start(build, "client", client, "--rate", "1000", stdin=values)
    wait_for("some values", lambda: len(cluster.read("learner8.out")) > 200_000)
    cluster.stop(how=signal.SIGKILL)
    (cluster.path / "order").write_bytes(cluster.read("learner8.out"))


def start_archiver(cluster: Cluster, build: Path) -> None:
    cluster.spawn("archiver", [build / "paxos", "backup", "paxos.conf", "archive", "--follow"])
    wait_for("a full backup", lambda: any(cluster.path.glob("archive/full-*")))


def stopped(build, archive):
    """Full packets, odd values, extreme client ids and two ballots, then a clean stop."""
    with Cluster(DURABLE) as cluster:
        cluster.serve(build)
        cluster.submit(build, 0, lines(b"first", 500) + ODD_VALUES)
        cluster.stop("proposer1")
        cluster.start(build, "proposer", 2)
        for client in (65534, 65535) if build == RELEASES["0.1.0"] else (65534,):
            cluster.submit(build, client, lines(b"of %d" % client, 200))
        save_order(cluster, build)
        cluster.stop()
        pack(cluster, archive, "d?", "order*")


def killed(build, archive):
    """With a key. Acceptor 3 is killed early, and everything else while two clients submit."""
    with Cluster(DURABLE + SEALED) as cluster:
        cluster.run(build, "paxos keygen keys")
        cluster.serve(build)
        cluster.submit(build, 3, lines(b"early", 300))
        cluster.stop("acceptor3", how=signal.SIGKILL)
        kill_under_load(cluster, build, (1, 2))
        pack(cluster, archive, "d?", "order", "keys")


def replica(build, archive):
    """A counter at 18, with a snapshot."""
    with Cluster(DURABLE.replace("7000", "7000 1") + "mtu 9000\n") as cluster:
        cluster.serve(build, [1])
        cluster.counter(build, calls=18, size=1 << 20)
        cluster.says("counter", b"18\n", "out")
        wait_for("a snapshot", (cluster.path / "state/snapshot").exists)
        cluster.stop()
        pack(cluster, archive, "d?", "state")


@years_ago()
def nodes_stopped(build, archive):
    """Nodes 1 and 2 have replicas, and node 3 is `paxos node`. All stop in order."""
    with Cluster() as cluster:
        cluster.init(build, 3)
        first, second = Service(cluster, build, 1), Service(cluster, build, 2)
        cluster.start(build, "node", 3)
        cluster.submit(build, 4, lines(b"first", 500) + ODD_VALUES)
        first.make_history()
        second.check_history(fired=0)
        save_order(cluster, build)
        cluster.stop()
        pack(cluster, archive, "paxos.key", "data-?", "order*")


@years_ago()
def nodes_killed(build, archive):
    """Node 3 is killed early, and the others under load. Node 2 has commands after its snapshot."""
    with Cluster() as cluster:
        cluster.init(build, 3)
        for number in 1, 3:
            cluster.start(build, "node", number)
        service = Service(cluster, build, 2)
        cluster.submit(build, 6, lines(b"early", 300))
        cluster.run(build, "paxos ready 3 paxos.conf --wait 60s")
        cluster.stop("node3", how=signal.SIGKILL)
        service.make_history()
        kill_under_load(cluster, build, (4, 5))
        pack(cluster, archive, "paxos.key", "data-?", "order")


@years_ago()
def backups(build, archive):
    """Backups with and without a state, and the directory that the release restored from the first."""
    with Cluster() as cluster:
        cluster.init(build, 1)
        service = Service(cluster, build, 1)
        (cluster.path / "input").write_bytes(lines(b"first", 500) + ODD_VALUES)
        cluster.run(build, "paxos client 4 paxos.conf --resume", input=cluster.read("input"))
        service.make_history()
        save_order(cluster, build)
        cluster.run(build, "paxos backup paxos.conf state.backup")
        cluster.run(build, "paxos backup --log-only paxos.conf log.backup")
        cluster.stop()
        cluster.run(build, "paxos restore 1 paxos.conf state.backup --data restored --state restored/replica")
        pack(cluster, archive, "paxos.key", "*.backup", "restored", "input", "order*")


def read_header(segment: Path) -> tuple[int, bool]:
    """The number that a segment's header states, and whether the file was a segment before."""
    with contextlib.suppress(FileNotFoundError), open(segment, "rb") as file:
        header = file.read(80)
        return int.from_bytes(header[24:32], "big"), any(header[72:])
    return 0, False


def has_only_reused_segments(directory: Path) -> bool:
    """Whether the log lies in one file that was a segment before, and so was the next spare."""
    segment, spare, *_ = sorted(directory.glob("*.log"))
    return read_header(segment)[1] and read_header(spare)[0] not in (0, int(spare.stem))


def delete_further_spares(directory: Path) -> None:
    """One is enough to test them, and each would make the fixture larger and slower."""
    spares = [path for path in sorted(directory.glob("0*.log")) if read_header(path)[0] != int(path.stem)]
    assert read_header(spares[0])[0], "the next spare has never been a segment; record this again"
    for path in spares[1:]:
        path.unlink()


@years_ago()
def trimmed(build, archive):
    """A node that has deleted old segments, and a backup of it. Only snapshots hold the history.

    From 0.5.0 on the node is killed in a reused segment, where stale frames follow its last one. It
    has a spare that was a segment before, and an archive of its trimmed log.
    """
    reuses = build in map(RELEASES.get, since("0.5.0"))
    with Cluster() as cluster:
        cluster.init(build, 1)
        (cluster.path / "paxos.conf").write_bytes(cluster.read("paxos.conf") + b"keep 16MiB\nmtu 9000\n")
        service = Service(cluster, build, 1)
        cluster.run(build, "paxos client 4 paxos.conf --resume", input=lines(b"value", 300))
        service.make_history()
        data = cluster.path / "data-1"
        while (data / "00000001.log").exists() or reuses and not has_only_reused_segments(data):
            cluster.submit(build, 5, b"x" * (1 << 20) + b"\n")
            service.expect("save", "saved")
        if reuses:
            start_archiver(cluster, build)
            cluster.submit(build, 5, b"archived\n")
            await_archived(cluster, build, b"archived\n")
        cluster.run(build, "paxos backup paxos.conf state.backup")
        kept = cluster.order(build, "--from oldest --format json")
        (cluster.path / "order.json").write_bytes(kept.replace(b"x" * (1 << 20), b"(1 MiB)"))
        cluster.stop(how=signal.SIGKILL if reuses else signal.SIGTERM)
        if reuses:
            delete_further_spares(data)
        pack(cluster, archive, "paxos.key", "data-?", "state.backup", "archive", "order.json")


@years_ago()
def grown(build, archive):
    """One node has grown to three. old.conf is the file from before, and `before` its part of the order."""
    with Cluster() as cluster:
        cluster.init(build, 1)
        first = Service(cluster, build, 1)
        cluster.submit(build, 4, lines(b"before", 200))
        first.make_history()
        save_order(cluster, build, "before")
        cluster.init(build, 3, "--continues paxos.conf")
        second = Service(cluster, build, 2, "paxos-new.conf")
        cluster.start(build, "node", 3, conf="paxos-new.conf")
        cluster.run(build, "paxos migrate paxos.conf paxos-new.conf")
        (cluster.path / "paxos.conf").rename(cluster.path / "old.conf")
        (cluster.path / "paxos-new.conf").rename(cluster.path / "paxos.conf")
        cluster.submit(build, 4, lines(b"after", 200))
        second.check_history(fired=0)
        (cluster.path / "order").write_bytes(cluster.order(build, conf="old.conf"))
        cluster.stop()
        pack(cluster, archive, "old.conf", "paxos.key", "data-?", "before*", "order")


@years_ago()
def positions(build, archive):
    """A client with `--resume`, and two learners with `--output`, of which one is killed.

    All three have only the first part of `input`. Then node 1 loses its peers, and is recovered.
    """
    with Cluster() as cluster:
        cluster.init(build, 3)
        for number in 1, 2, 3:
            cluster.start(build, "node", number)
        cluster.start(build, "learner", 5, "--output", "killed.json", "--format", "json")
        (cluster.path / "input").write_bytes(lines(b"value", 500))
        cluster.run(build, "paxos client 4 paxos.conf --resume", input=lines(b"value", 300))
        cluster.order(build, "--output stopped")
        wait_for("the last value", lambda: b'"value 299"' in cluster.read("killed.json"))
        cluster.stop("learner5", how=signal.SIGKILL)
        cluster.submit(build, 6, b"unread\n")
        cluster.order(build)
        cluster.stop()
        shutil.copytree(cluster.path / "data-1", cluster.path / "recovered")
        cluster.run(build, "paxos recover 1 paxos.conf --data recovered --yes")
        pack(cluster, archive, "paxos.key", "data-?", "recovered", "input", "stopped*", "killed*")


@years_ago()
def joined(build, archive):
    """Nodes 2 and 3 have joined node 1, which was then removed. Node 4 is added, and has never run."""
    with Cluster() as cluster:
        cluster.init(build, 1)
        first = Service(cluster, build, 1)
        shutil.copyfile(cluster.path / "paxos.conf", cluster.path / "first.conf")
        cluster.submit(build, 5, lines(b"before", 200))
        first.make_history()
        for number in 2, 3:
            cluster.run(build, f"paxos member add paxos.conf 127.0.0.1:7{number}00")
            cluster.join(build, number)
            cluster.run(build, f"paxos ready {number} paxos.conf --wait 60s")
        cluster.stop("node2")
        second = Service(cluster, build, 2, "data-2/cluster.conf")
        second.check_history(fired=0)
        second.expect("save", "saved")
        for change in "lead paxos.conf 3", "remove paxos.conf 1", "add paxos.conf 127.0.0.1:7400":
            cluster.run(build, f"paxos member {change}")
        cluster.submit(build, 5, lines(b"after", 200))
        save_order(cluster, build)
        members = cluster.run(build, "paxos member list paxos.conf --json").stdout
        (cluster.path / "members.json").write_bytes(members)
        cluster.stop()
        pack(cluster, archive, "paxos.key", "data-?", "order*", "members.json", "first.conf")


def long_entries(build, archive):
    """Instances that span several packets, in two logs and a backup. Node 3 lacks them."""
    with Cluster() as cluster:
        cluster.init(build, 3)
        for number in 1, 2, 3:
            cluster.start(build, "node", number)
        cluster.submit(build, 4, b"early\n")
        cluster.run(build, "paxos ready 3 paxos.conf --spare --wait 60s")
        cluster.stop("node1", "node3")
        assert cluster.spawn("node1", [*cluster.python(build), "-c", BUSY_LEADER]).wait(TIMEOUT) == 0
        cluster.start(build, "node", 1)
        cluster.submit(build, 4, b"late\n")
        save_order(cluster, build)
        cluster.run(build, "paxos backup paxos.conf log.backup --log-only")
        cluster.stop(how=signal.SIGKILL)
        assert b"long" * 2000 in cluster.read("data-2/00000001.log"), "no entry is long; record this again"
        pack(cluster, archive, "paxos.key", "data-?", "log.backup", "order*")


@years_ago()
def typed(language, build, archive, saves_early=False):
    """Three typed services in one order, killed with commands after their snapshots, and their backup.

    With `saves_early` they have saved those commands in `snapshot.early`, and there is no backup.
    """
    with Cluster() as cluster:
        cluster.init(build, 3)
        services = typed_services(cluster, build, language)
        for service in services:
            service.look()
        for service in services:
            service.begin_history()
        # A replay must skip these, as the release did.
        cluster.submit(build, 4, b'nonsense\n"unknown"\n["waiting",{"timer":{}}]\n["other","count"]\n')
        for service in services:
            service.end_history()
        if saves_early:
            for number in KINDS:
                await_early_save(cluster.path / f"data-{number}/replica")
        else:
            cluster.run(build, "paxos backup paxos.conf backup")
        cluster.stop(how=signal.SIGKILL)
        # An early save may have come sooner, and these fixtures must have commands to replay.
        for early in [] if saves_early else cluster.path.glob("data-?/replica/snapshot.early"):
            early.unlink()
        pack(cluster, archive, "paxos.key", "data-?", "backup")


def typed_states(language, build, path):
    """The states that the release itself makes of that archive."""
    with Cluster(fixture=f"{path.parent.name}/{path.stem}") as cluster:
        states = {one.kind: one.settled_state() for one in typed_services(cluster, build, language)}
        path.write_text(json.dumps(states) + "\n")


@years_ago()
def events(build: Path, archive: Path) -> None:
    """Four services with shapes and events in one order, of which one writes MessagePack.

    The snapshots and the archive's full backup hold the first part of their history. The second part
    is only in the log and in the archive's segments when everything is killed.
    """
    with Cluster() as cluster:
        cluster.init(build, 1)
        cluster.start(build, "node", 1)
        services, recorded = event_services(cluster, build), {}
        for service in services:
            service.look()
        for service in services:
            recorded[service.kind] = {"replies": service.make_history(1)}
            service.expect("save", "saved")
        start_archiver(cluster, build)
        for service in services:
            recorded[service.kind]["replies"] += service.make_history(2)
            recorded[service.kind]["events"] = service.look()["events"]
        cluster.submit(build, 4, b"last\n")
        await_archived(cluster, build, b"last\n")
        cluster.stop(how=signal.SIGKILL)
        assert b"\xc1M" in cluster.read("data-1/00000001.log"), "no command is binary"
        history = cluster.run(build, "paxos history archive --format json").stdout
        (cluster.path / "history.json").write_bytes(history)
        (cluster.path / "services.json").write_text(json.dumps(recorded))
        pack(cluster, archive, "paxos.key", "data-1", "replica-*", "archive", "history.json", "services.json")


def event_states(build: Path, path: Path) -> None:
    """The states that the release itself makes of that fixture."""
    with Cluster(fixture=f"{path.parent.name}/events") as cluster:
        cluster.start(build, "node", 1)
        states = {one.kind: one.settled_state() for one in event_services(cluster, build)}
        path.write_text(json.dumps(states) + "\n")


@years_ago()
def database(build, archive):
    """A database with the records that the library has given it."""
    with Cluster() as cluster:
        cluster.init(build, 1)
        command = [*cluster.python(build), HERE / "programs/database.py", "write"]
        assert cluster.spawn("database", command).wait(TIMEOUT) == 0
        pack(cluster, archive, "paxos.key", "data-1", "database.json")


@years_ago()
def late(build: Path, archive: Path) -> None:
    """A service with marked commands, which has begun in a trimmed log, and an archive of it.

    Its snapshot and the full backup hold the first ticket. Only the log and the segments hold the second.
    """
    with Cluster() as cluster:
        cluster.init(build, 1)
        (cluster.path / "paxos.conf").write_bytes(cluster.read("paxos.conf") + b"keep 16MiB\n")
        cluster.start(build, "node", 1)
        while True:
            cluster.submit(build, 5, b"x" * (1 << 20) + b"\n")
            if not (cluster.path / "data-1/00000001.log").exists():
                break
        service = TicketService(cluster, build, 11)
        service.ask("look")
        service.file(1)
        service.expect("save", "saved")
        start_archiver(cluster, build)
        service.file(2)
        (cluster.path / "state.json").write_text(service.ask("look"))
        cluster.submit(build, 4, b"last\n")
        await_archived(cluster, build, b"last\n")
        cluster.stop(how=signal.SIGKILL)
        pack(cluster, archive, "paxos.key", "data-1", "replica-11", "archive", "state.json")


def recovery(build: Path, archive: Path) -> None:
    """Node 1 was recovered alone, and its log records that. Nodes 2 and 3 have not heard of it."""
    with Cluster() as cluster:
        cluster.init(build, 3)
        for number in 1, 2, 3:
            cluster.start(build, "node", number)
        cluster.submit(build, 4, b"before\n")
        for number in 1, 2, 3:
            cluster.run(build, f"paxos ready {number} paxos.conf --spare --wait 60s")
        cluster.stop()
        cluster.run(build, "paxos recover data-1 --alone --yes")
        cluster.spawn("node1", [build / "paxos", "node", "data-1"])
        cluster.run(build, "paxos client 4 data-1", input=b"after\n")
        cluster.stop()
        assert not any(cluster.path.glob("data-1/recovered-*")), "the log does not record the recovery"
        pack(cluster, archive, "paxos.key", "data-?")


@contextlib.contextmanager
def mounted_volume(cluster: Cluster) -> Iterator[None]:
    """Mounts a volume at /mnt, for DATA_ON_VOLUME. run.sh has made a mount namespace for this.

    It is an ext4, because a marker also holds the birth time of a file system that has one.
    """
    image = cluster.path / "volume.img"
    subprocess.run(["mkfs.ext4", "-q", image, "512M"], check=True)
    subprocess.run(["mount", "-o", "loop", image, "/mnt"], check=True)
    try:
        (cluster.path / "volume").symlink_to("/mnt")
        yield
    finally:
        subprocess.run(["umount", "--lazy", "/mnt"], check=True)


def store_on_volume(
    cluster: Cluster, build: Path, value: bytes, copy: str, how: int = signal.SIGTERM
) -> None:
    """Runs the only node until it has stored a value, and then copies its volume."""
    cluster.start(build, "node", 1, "--data", DATA_ON_VOLUME)
    cluster.submit(build, 4, value)
    cluster.stop(how=how)
    shutil.copytree("/mnt", cluster.path / copy)


def volume(build: Path, archive: Path) -> None:
    """The mount marker of a node whose volume was at /mnt. `unmounted` is a copy of that volume."""
    with Cluster() as cluster, mounted_volume(cluster):
        cluster.init(build, 1)
        store_on_volume(cluster, build, b"stored\n", "unmounted")
        assert any(cluster.path.glob("paxos-founded/*.*")), "the node has left no marker"
        pack(cluster, archive, "paxos.key", "unmounted")


def stamps(build: Path, archive: Path) -> None:
    """A volume marker, and three copies of the volume that only their stamps tell apart.

    The marker names `current`, and `outdated` is from the run before. `successor` began empty, and is
    as a crash leaves it between the writes of its stamp and of the marker.
    """
    with Cluster() as cluster, mounted_volume(cluster):
        cluster.init(build, 1)
        store_on_volume(cluster, build, b"first\n", "outdated")
        store_on_volume(cluster, build, b"second\n", "current")
        [marker] = cluster.path.glob("paxos-founded/*.volume")
        before = marker.read_bytes()
        assert len(before.splitlines()) == 5, "the marker lacks the birth time"
        shutil.rmtree("/mnt/data-1")
        store_on_volume(cluster, build, b"other\n", "successor", signal.SIGKILL)
        marker.write_bytes(before)
        pack(cluster, archive, "paxos.key", "outdated", "current", "successor")


def contradicted(build: Path, archive: Path) -> None:
    """Nodes 1 and 2 went back to copies, and have decided another value than node 3 holds.

    Node 3 has noticed that, and has exited. `set-aside` is its directory after its next start.
    From 0.8.0 on, a learner has written the lost value to `seen`, and its checksum beside it.
    """

    def store(value: bytes, *nodes: int) -> None:
        for number in nodes:
            cluster.start(build, "node", number)
        cluster.submit(build, 4, value)
        for number in nodes:
            cluster.run(build, f"paxos ready {number} paxos.conf --wait 60s")

    def replace(directory: str, copy: str) -> None:
        shutil.rmtree(cluster.path / directory)
        (cluster.path / copy).rename(cluster.path / directory)

    with Cluster() as cluster:
        cluster.init(build, 3)
        store(b"common\n", 1, 2, 3)
        cluster.stop()
        for number in 1, 2:
            shutil.copytree(cluster.path / f"data-{number}", cluster.path / f"copy-{number}")
        store(b"lost\n", 1, 3)
        cluster.order(build, "--output seen")
        cluster.stop()
        for number in 1, 2:
            replace(f"data-{number}", f"copy-{number}")
        store(b"other\n", 1, 2)
        assert cluster.start(build, "node", 3).wait(TIMEOUT) == 1
        cluster.stop()
        shutil.copytree(cluster.path / "data-3", cluster.path / "copy-3")
        cluster.start(build, "node", 3)
        cluster.says("node3", b"rejoins with an empty one")
        cluster.run(build, "paxos ready 3 paxos.conf --wait 2s", 1)
        cluster.stop()
        (cluster.path / "data-3").rename(cluster.path / "set-aside")
        (cluster.path / "copy-3").rename(cluster.path / "data-3")
        pack(cluster, archive, "paxos.key", "data-?", "set-aside", "seen*")


def unfinished_recovery(build: Path, archive: Path) -> None:
    """A log that is damaged after its first value. `paxos recover` has failed while it copied the rest."""
    with Cluster() as cluster:
        cluster.init(build, 1)
        cluster.start(build, "node", 1)
        for value in b"intact\n", b"damaged\n", b"later\n":
            cluster.submit(build, 4, value)
        cluster.stop()
        with open(cluster.path / "data-1/00000001.log", "r+b") as segment:
            beginning = segment.read(1 << 20)
            segment.seek(beginning.rindex(b"PXFR", 0, beginning.index(b"damaged")))
            segment.write(b"?" * 512)
        limit = partial(resource.setrlimit, resource.RLIMIT_FSIZE, (1 << 20, 1 << 20))
        cluster.run(build, "paxos recover data-1 --from log --yes", status=None, preexec_fn=limit)
        assert (cluster.path / "data-1/unfinished-recovery").exists(), "the recovery was not interrupted"
        pack(cluster, archive, "paxos.key", "data-1")


@years_ago()
def exact(build: Path, archive: Path) -> None:
    """A service with both forms of exact commands, and an archive of it.

    Its snapshot and the full backup hold one command of each form. Only the log and the segments hold
    the other two.
    """
    with Cluster() as cluster:
        cluster.init(build, 1)
        cluster.start(build, "node", 1)
        service = PollService(cluster, build, 11)
        service.make_history(1)
        service.expect("save", "saved")
        start_archiver(cluster, build)
        service.make_history(2)
        (cluster.path / "state.json").write_text(service.ask("look"))
        cluster.submit(build, 4, b"last\n")
        await_archived(cluster, build, b"last\n")
        (cluster.path / "order").write_bytes(cluster.order(build))
        cluster.stop(how=signal.SIGKILL)
        pack(cluster, archive, "paxos.key", "data-1", "replica-11", "archive", "state.json", "order")


@years_ago()
def early(build: Path, archive: Path) -> None:
    """A replica without a digest, killed after it has saved its last commands in `snapshot.early`."""
    with Cluster() as cluster:
        cluster.init(build, 1)
        Service(cluster, build, 1).make_history()
        await_early_save(cluster.path / "data-1/replica")
        cluster.stop(how=signal.SIGKILL)
        pack(cluster, archive, "paxos.key", "data-1")


def went_back(build: Path, archive: Path) -> None:
    """A counter has saved its second command, and the checksum of that batch in `snapshot.checksum`.

    `data-1` holds that command. `went-back` is a copy from before it, which has other values in its place.
    """

    def count() -> None:
        cluster.start(build, "node", 1)
        counter = cluster.counter(build, calls=1)
        counter.communicate(timeout=TIMEOUT)
        assert counter.returncode == 0
        cluster.stop()

    with Cluster() as cluster:
        cluster.init(build, 1)
        count()
        shutil.copytree(cluster.path / "data-1", cluster.path / "went-back")
        count()
        assert (cluster.path / "state/snapshot.checksum").exists(), "the replica has left no checksum"
        shutil.rmtree(cluster.path / "paxos-founded", ignore_errors=True)
        cluster.start(build, "node", 1, "--data", "went-back")
        for number in range(20):
            cluster.submit(build, 4, lines(b"other %d" % number, 3))
        cluster.stop()
        pack(cluster, archive, "paxos.key", "data-1", "went-back", "state")


def failed(build: Path, archive: Path) -> None:
    """A service with one failed command before its snapshot and one after it, and an archive of both."""
    with Cluster() as cluster:
        cluster.init(build, 1)
        cluster.start(build, "node", 1)
        with mock.patch.dict(os.environ, BROKEN="1"):
            service = PaymentService(cluster, build, 11)
        service.expect("pay 1", "1")
        service.expect("pay 2", "failed")
        service.expect("pay 3", "4")
        service.expect("save", "saved")
        start_archiver(cluster, build)
        service.expect("pay 4", "failed")
        service.expect("pay 5", "9")
        cluster.submit(build, 4, b"last\n")
        await_archived(cluster, build, b"last\n")
        cluster.stop(how=signal.SIGKILL)
        (cluster.path / "replica-11/snapshot.early").unlink(missing_ok=True)
        pack(cluster, archive, "paxos.key", "data-1", "replica-11", "archive")


def all_kinds(build):
    """A capture of the release's example packets, which cover every kind."""
    capture = struct.pack("<IHHIIII", 0xA1B2C3D4, 2, 4, 0, 0, 65535, 101)  # pcap, raw IP
    examples = next(source(build).glob("wire/**/packet/golden.txt")).read_text()
    for packet in map(bytes.fromhex, re.findall(r"(?:^    \w+\n)+", examples, re.MULTILINE)):
        length = 28 + len(packet)
        ip = struct.pack(">BxHxxxxBBxxII", 0x45, length, 1, 17, 0x7F000001, 0x7F000001)
        udp = struct.pack(">HHHxx", 5000, 7000, length - 20)
        capture += struct.pack("<IIII", 1, 0, length, length) + ip + udp + packet
    return capture


def trace_node(cluster, build):
    """The trace of a node whose peers have replicas."""
    (cluster.path / "paxos.conf").write_text(MULTICAST + "data none\n")
    cluster.start(build, "node", 1, "--trace", "node.pcapng", "--trace-snap", "0")
    second, third = Service(cluster, build, 2), Service(cluster, build, 3)
    second.make_history()
    third.check_history(fired=0)
    cluster.stop()


def traces(build, archive):
    """Traces of a founding, a rejoin and a catch-up, and what `wire` made of them."""
    with Cluster(MULTICAST) as cluster:
        cluster.run(build, "paxos keygen keys")
        (cluster.path / "kinds.pcap").write_bytes(all_kinds(build))
        commands, outputs = ["wire dump --json kinds.pcap"], {}
        for name, conf, snap in ("plain", "", "0"), ("cut", "", "96"), ("sealed", SEALED, "0"):
            (cluster.path / "paxos.conf").write_text(MULTICAST + conf)
            for role in "acceptor", "proposer":
                cluster.start(build, role, 1, "--trace", f"{name}-{role}.pcapng", "--trace-snap", snap)
            for number in 2, 3:
                cluster.start(build, "acceptor", number)
            cluster.submit(build, 1, lines(b"value", 200))
            cluster.stop("acceptor3")
            cluster.start(build, "acceptor", 3)
            cluster.says("acceptor3", b"member of log")
            cluster.order(build)
            cluster.stop()
            files = f"{name}-acceptor.pcapng {name}-proposer.pcapng"
            for key in ("", "--key keys") if conf else ("",):
                commands += [f"wire {command} --json {files} {key}" for command in ("dump", "stat", "check")]
        if build in map(RELEASES.get, since("0.3.0")):
            trace_node(cluster, build)
            commands += [f"wire {command} --json node.pcapng" for command in ("dump", "stat", "check")]
        for line in commands:
            result = cluster.run(build, line, status=None)
            outputs[line] = [result.returncode, list(map(json.loads, result.stdout.splitlines()))]
        (cluster.path / "outputs.json").write_text(json.dumps(outputs))
        pack(cluster, archive, "*.pcap*", "outputs.json", "keys")


# By the first release that can write them.
WRITERS = {
    "0.1.0": {"stopped.tar.gz": stopped, "killed.tar.gz": killed, "traces.tar.gz": traces},
    "0.2.0": {"replica.tar.gz": replica},
    "0.3.0": {
        "nodes-stopped.tar.gz": nodes_stopped,
        "nodes-killed.tar.gz": nodes_killed,
        "backups.tar.gz": backups,
        "trimmed.tar.gz": trimmed,
        "grown.tar.gz": grown,
        "positions.tar.gz": positions,
    },
    "0.4.0": {
        "joined.tar.gz": joined,
        "long-entries.tar.gz": long_entries,
        **{f"typed-{language}.tar.gz": partial(typed, language) for language in LANGUAGES},
        **{f"typed-{language}.json": partial(typed_states, language) for language in LANGUAGES},
        "database.tar.gz": database,
    },
    "0.5.0": {"events.tar.gz": events, "events.json": event_states},
    "0.6.0": {"late.tar.gz": late, "recovery.tar.gz": recovery, "volume.tar.gz": volume},
    "0.7.0": {
        "exact.tar.gz": exact,
        "stamps.tar.gz": stamps,
        "contradicted.tar.gz": contradicted,
        "unfinished-recovery.tar.gz": unfinished_recovery,
    },
    "0.8.0": {
        "early.tar.gz": early,
        **{f"early-{language}.tar.gz": partial(typed, language, saves_early=True) for language in LANGUAGES},
        **{f"early-{language}.json": partial(typed_states, language) for language in LANGUAGES},
    },
    "0.9.0": {"went-back.tar.gz": went_back},
    "0.10.0": {"failed.tar.gz": failed},
}


def main(version):
    build, directory = RELEASES[version], FIXTURES / version
    directory.mkdir(parents=True, exist_ok=True)
    for first, writers in WRITERS.items():
        for name, write in writers.items():
            if version in since(first) and not (directory / name).exists():
                write(build, directory / name)
                print("wrote", directory / name)
    if version == PREVIOUS_VERSION:
        names.record(build)


if __name__ == "__main__":
    main(*sys.argv[1:])
