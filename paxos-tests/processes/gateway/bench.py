"""The benchmarks of the gateway.

`bench` compares single posts with the puts of etcd, through its JSON gateway. `bench PROGRAM` compares them
with those of another build of `paxos`, whose path is absolute. Each side has three durable members, and wrk
sends 64 bytes over 64 connections to the leader. The runs alternate.

`bench crowd [PRODUCERS READERS]` restarts a gateway under a cap on its memory, which needs root.
"""

import base64
import json
import re
import statistics
import subprocess
import sys
from contextlib import ExitStack, closing

import bench_crowd
from gateways import Cluster, request, until

RUNS, SECONDS, VALUE = 5, 3, "v" * 64
ETCD_PORTS = [23790, 23791, 23792]


def start_etcd(cluster):
    peers = ",".join(f"m{port}=http://127.0.0.1:{port + 10}" for port in ETCD_PORTS)
    for port in ETCD_PORTS:
        client, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{port + 10}"
        options = [f"--name=m{port}", f"--initial-cluster={peers}", "--log-level=error"]
        options += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
        options += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
        cluster.spawn(f"etcd-{port}", ["etcd", *options])

    def leads(port):
        try:
            status = request(port, "/v3/maintenance/status", b"{}").json()
            return status["leader"] == status["header"]["member_id"]
        except (OSError, KeyError, ValueError):
            return False

    return until("etcd has a leader", lambda: next(filter(leads, ETCD_PORTS), None))


def rate(cluster, port, path, body):
    (cluster.path / "post.lua").write_text(f'wrk.method = "POST"; wrk.body = [[{body}]]')
    command = ["wrk", "-t1", "-c64", f"-d{SECONDS}", "-s", "post.lua", f"http://127.0.0.1:{port}{path}"]
    report = subprocess.run(command, cwd=cluster.path, check=True, capture_output=True, text=True).stdout
    assert "Non-2xx" not in report and "Socket errors" not in report, report
    return float(re.search(r"Requests/sec: *(\S+)", report)[1])


def spread(figures, digits):
    low, middle, high = (f"{pick(figures):,.{digits}f}" for pick in (min, statistics.median, max))
    return f"{middle} ({low} to {high})"


def compare(other="etcd"):
    def posts(cluster):
        return cluster.port(cluster.leader()), "/v1/values", VALUE

    with ExitStack() as stack:
        cluster = stack.enter_context(closing(Cluster(3)))
        if other == "etcd":
            put = json.dumps({"key": "a2V5", "value": base64.b64encode(VALUE.encode()).decode()})
            rival = start_etcd(cluster), "/v3/kv/put", put
        else:
            rival = posts(stack.enter_context(closing(Cluster(3, program=other))))
        pairs = [[rate(cluster, *system) for system in (posts(cluster), rival)] for _ in range(RUNS)]
    print(subprocess.run([other, "--version"], capture_output=True, text=True).stdout.splitlines()[0])
    print("ours/s:  ", spread([ours for ours, _ in pairs], 0))
    print("theirs/s:", spread([theirs for _, theirs in pairs], 0))
    print("ratio:   ", spread([ours / theirs for ours, theirs in pairs], 2))


if sys.argv[1:2] == ["crowd"]:
    bench_crowd.run(*map(int, sys.argv[2:]))
else:
    compare(*sys.argv[1:])
