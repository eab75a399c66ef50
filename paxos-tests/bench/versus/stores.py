"""The rounds of the loads in which ../peers/src streams through three servers on loopback."""

import contextlib
import http.client
import json
import re
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from cluster import BaseCluster, Waiter

from .builds import PEER_PROGRAMS, Build, Failure, version_of
from .loopback import TIMEOUT, ports
from .peer_loads import PeerLoad
from .schedule import Round, Site, Steps, in_steps

ADDRESSES = [f"127.0.0.{id}" for id in (1, 2, 3)]
NATS_PORT = 4222
KEYS = "values_per_s", "latency_p50_us", "latency_p99_us", "generator_cpu_us_per_value"


def store(_: contextlib.ExitStack, site: Site, load: PeerLoad, size: str, storage: str) -> Round:
    # There are three copies, some in a log and in a database, and no run may fill the memory or the disk.
    available = 1024 * int(re.findall(r"MemAvailable: *(\d+)", Path("/proc/meminfo").read_text())[0])
    room = min(available, shutil.disk_usage(site.disk).free, shutil.disk_usage(site.memory).free)
    options = [f"--size={size}", f"--seconds={load.seconds}", f"--bytes-max={min(1 << 30, room // 16)}"]

    def measure(build: Build) -> Steps:
        place = site.disk if storage == "durable" else site.memory
        with (
            tempfile.TemporaryDirectory(dir=place) as path,
            BaseCluster("store", Waiter(TIMEOUT, 0.1)) as cluster,
        ):
            start = {"ours": start_ours, "etcd": start_etcd, "nats": start_jetstream}[build.system]
            command = [PEER_PROGRAMS / "peers", *start(cluster, build, path, storage == "durable"), *options]
            report = json.loads(cluster.execute(command, timeout=load.seconds + 90).stdout)
            if ended := [str(name) for name, process in cluster.processes.items() if not process.runs()]:
                raise Failure(f"{ended[0]} has exited")
        yield [report[key] for key in KEYS]

    return in_steps(measure)


def start_ours(cluster: BaseCluster, build: Build, path: str, is_durable: bool) -> list[str]:
    """Starts the roles of `paxos bench`, except the client and the learner that the generator starts."""
    program, conf = str(build.programs / "paxos"), f"{path}/paxos.conf"
    groups = enumerate(("clients", "proposers", "acceptors", "learners"), next(ports))
    lines = [f"{group} 239.0.0.1 {port}\n" for port, group in groups]
    Path(conf).write_text("".join(lines) + ("data acceptor%i\n" if is_durable else ""))
    for role, count in ("acceptor", 3), ("proposer", 2), ("learner", 1):
        for id in range(1, count + 1):
            cluster.spawn(f"{role}{id}", [program, role, id, conf], stdout=subprocess.DEVNULL)
    checks = [[program, "ready", id, conf] for id in "123"]
    cluster.wait_for(
        "the acceptors are ready", lambda: not any(cluster.execute(one, None).returncode for one in checks)
    )
    return ["paxos", program, conf]


def start_etcd(cluster: BaseCluster, _: Build, path: str, is_durable: bool) -> list[str]:
    """It syncs every transaction, so only a directory in memory makes it volatile."""
    members = ",".join(f"m{id}=http://{address}:2380" for id, address in enumerate(ADDRESSES))
    for id, address in enumerate(ADDRESSES):
        command = [
            "etcd",
            f"--name=m{id}",
            f"--data-dir={path}/etcd{id}",
            "--logger=zap",
            "--log-level=error",
        ]
        command += [f"--{use}-client-urls=http://{address}:2379" for use in ("listen", "advertise")]
        command += [f"--{use}-peer-urls=http://{address}:2380" for use in ("listen", "initial-advertise")]
        cluster.spawn(
            f"etcd{id}", [*command, f"--initial-cluster={members}", f"--quota-backend-bytes={8 << 30}"]
        )
    cluster.wait_for("etcd is healthy", lambda: all(map(is_healthy, ADDRESSES)))
    return ["etcd", *(f"http://{address}:2379" for address in ADDRESSES)]


def start_jetstream(cluster: BaseCluster, _: Build, path: str, is_durable: bool) -> list[str]:
    knows_sync = [int(part) for part in version_of("nats-server").split(".")] >= [2, 10]
    if is_durable and not knows_sync:
        # The file system then syncs every write below this directory, which is slower.
        cluster.execute(["chattr", "+S", path])
    sync = "sync_interval: always" if is_durable and knows_sync else ""
    start_nats(cluster, {address: [] for address in ADDRESSES}, path, sync)
    for process in cluster.processes.values():
        process.logs("Server is ready")
    servers = (f"n{id}=nats://{address}:{NATS_PORT}" for id, address in enumerate(ADDRESSES))
    return ["nats", *servers, *(["--file"] if is_durable else [])]


def start_nats(cluster: BaseCluster, hosts: dict[str, Sequence[str]], path: str, settings: str = "") -> None:
    """`hosts` maps each address to the words that run a command there. The servers are n0, n1 and n2."""
    routes = ", ".join(f"nats://{address}:6222" for address in hosts)
    for id, (address, enter) in enumerate(hosts.items()):
        conf = cluster.path / f"nats{id}.conf"
        conf.write_text(
            f"server_name: n{id}\nlisten: {address}:{NATS_PORT}\n"
            f'jetstream {{ store_dir: "{path}/nats{id}"\n{settings}\n}}\n'
            f"cluster {{ name: peers, listen: {address}:6222, routes: [ {routes} ] }}\n"
        )
        cluster.spawn(f"nats{id}", [*enter, "nats-server", "-c", conf])


def is_healthy(address: str) -> bool:
    with (
        contextlib.suppress(OSError),
        contextlib.closing(http.client.HTTPConnection(address, 2379, timeout=5)) as server,
    ):
        server.request("GET", "/health")
        return server.getresponse().status == 200
    return False
