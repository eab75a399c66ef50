"""Has a release write its fixtures. A fixture that exists is never written again."""

import json
import re
import shutil
import signal
import struct
import subprocess
import sys

import surface
from harness import DURABLE, FIXTURES, MULTICAST, RELEASES, Cluster, lines, wait_for

SEALED = "key keys\nencrypt yes\n"


def pack(cluster, archive, *patterns):
    for segment in cluster.path.glob("d*/*"):
        subprocess.run(["fallocate", "--dig-holes", segment], check=True)
    names = sorted(path.name for pattern in ("paxos.conf", *patterns) for path in cluster.path.glob(pattern))
    tar = ["tar", "--sparse", "--owner=0", "--group=0", "--numeric-owner", "-czf", archive]
    subprocess.run(tar + names, cwd=cluster.path, check=True)


def stopped(build, archive):
    """Full packets, odd values, extreme client ids and two ballots, then a clean stop."""
    with Cluster(DURABLE) as cluster:
        cluster.serve(build)
        cluster.submit(build, 0, lines(b"first", 500) + b"\n\0\xff\r\n" + b"long" * 5000 + b"\n")
        cluster.stop("proposer1")
        cluster.start(build, "proposer", 2)
        for client in (65534, 65535) if build == RELEASES["0.1.0"] else (65534,):
            cluster.submit(build, client, lines(b"of %d" % client, 200))
        (cluster.path / "order").write_bytes(cluster.order(build))
        (cluster.path / "order.json").write_bytes(cluster.order(build, "--format json"))
        cluster.stop()
        pack(cluster, archive, "d?", "order*")


def killed(build, archive):
    """With a key. Acceptor 3 is killed early, and everything else while two clients submit."""
    with Cluster(DURABLE + SEALED) as cluster:
        cluster.run(build, "paxos keygen keys")
        cluster.serve(build)
        cluster.start(build, "learner", 1)
        cluster.submit(build, 3, lines(b"early", 300))
        cluster.stop("acceptor3", how=signal.SIGKILL)
        for client in 1, 2:
            (cluster.path / f"input{client}").write_bytes(lines(b"%d" % client * 900, 5000))
            with open(cluster.path / f"input{client}") as values:
                cluster.start(build, "client", client, "--rate", "1000", stdin=values)
        wait_for(lambda: len(cluster.read("learner1.out")) > 200_000, "some values")
        cluster.stop(how=signal.SIGKILL)
        (cluster.path / "order").write_bytes(cluster.read("learner1.out"))
        pack(cluster, archive, "d?", "order", "keys")


def replica(build, archive):
    """A counter at 18, with a snapshot."""
    with Cluster(DURABLE.replace("7000", "7000 1") + "mtu 9000\n") as cluster:
        cluster.serve(build, [1])
        cluster.counter(build, calls=18, size=1 << 20)
        cluster.says("counter", b"18\n", "out")
        wait_for((cluster.path / "state/snapshot").exists, "a snapshot")
        cluster.stop()
        pack(cluster, archive, "d?", "state")


def all_kinds(build):
    """A capture of the release's example packets, which cover every kind."""
    capture = struct.pack("<IHHIIII", 0xA1B2C3D4, 2, 4, 0, 0, 65535, 101)  # pcap, raw IP
    examples = (build / "../../wire/src/packet/golden.txt").read_text()
    for packet in map(bytes.fromhex, re.findall(r"(?:^    \w+\n)+", examples, re.MULTILINE)):
        length = 28 + len(packet)
        ip = struct.pack(">BxHxxxxBBxxII", 0x45, length, 1, 17, 0x7F000001, 0x7F000001)
        udp = struct.pack(">HHHxx", 5000, 7000, length - 20)
        capture += struct.pack("<IIII", 1, 0, length, length) + ip + udp + packet
    return capture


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
        for line in commands:
            result = cluster.run(build, line, status=None)
            outputs[line] = [result.returncode, list(map(json.loads, result.stdout.splitlines()))]
        (cluster.path / "outputs.json").write_text(json.dumps(outputs))
        pack(cluster, archive, "*.pcap*", "outputs.json", "keys")


def listing(collect):
    return lambda build, path: path.write_text("".join(f"{fact}\n" for fact in sorted(collect(build))))


def main(version):
    build, directory = RELEASES[version], FIXTURES / version
    directory.mkdir(parents=True, exist_ok=True)
    writers = {f"{write.__name__}.tar.gz": write for write in (stopped, killed, traces)}
    if (build / "libpaxos_c.so").exists():
        writers["paxos.h"] = lambda build, path: shutil.copyfile(build / "../../src/capi/paxos.h", path)
        writers["replica.tar.gz"] = replica
    writers |= {"surface.txt": listing(surface.everything), "benchmarks.txt": listing(surface.benchmarks)}
    for name, write in writers.items():
        if not (directory / name).exists():
            write(build, directory / name)
            print("wrote", directory / name)


if __name__ == "__main__":
    main(*sys.argv[1:])
