"""Lists what scripts can rely on in a build, one fact per line, by running it."""

import json
import re
import subprocess
from pathlib import Path

from harness import DURABLE, HERE, MULTICAST, Cluster, http_request, lines, source, wait_for
from service import Service

# Every key, in each of its forms. A semicolon separates lines.
SETTINGS = [
    "interface lo",
    "interface 127.0.0.1",
    "interface loopback",
    "ttl 255",
    "mtu 1280",
    "mtu 9216",
    "heartbeat 1500us",
    "heartbeat 0.5s",
    "suspect 2m",
    "rate 1000",
    "rate none",
    "buffer 64KiB",
    "buffer 4M",
    "status off",
    "status 10ms",
    "reserve 1MiB",
    "reserve 0",
    "data d%i",
    "data none",
    "key keys",
    "key none",
    "encrypt no",
    "keep all",
    "keep 16MiB",
    "cache 1MiB",
    "cluster orders-1.a_b",
    "cluster none",
    "continues yes",
    "continues no",
    "heartbeat 20000000ns",
    "suspect 1min",
    "status 1h",
    "founders none",
    "founders 1,2",
    "mtu 9000; mtu 1300",
]
# Command lines that end at once, while no cluster runs.
ENDINGS = [
    "paxos nonsense",
    "paxos check none.conf",
    "paxos check bad.conf",
    "paxos acceptor 9 paxos.conf",
    "paxos acceptor 2 paxos.conf --data d1",
    "paxos acceptor 1 paxos.conf --data keys",
    "paxos proposer 1 bad.conf",
    "paxos learner 1 bad.conf",
    "paxos client 1 bad.conf",
    "paxos status bad.conf",
    "paxos doctor bad.conf",
    "paxos exporter bad.conf",
    "paxos status paxos.conf --wait 100ms",
    "paxos keygen keys",
    "paxos keygen keys --append",
    "paxos log verify d1",
    "paxos log verify none",
    "paxos log dump d1",
    "paxos completions bash",
    "paxos node 9 paxos.conf",
    "paxos node 1 bad.conf",
    "paxos node 2 paxos.conf --data d1",
    "paxos init",
    "paxos init 127.0.0.1",
    "paxos init 127.0.0.1 --dir new",
    "paxos init 127.0.0.1 --continues new/paxos.conf",
    "paxos init 127.0.0.1 --continues bad.conf",
    "paxos ready 1 bad.conf",
    "paxos ready 1 paxos.conf --wait 100ms",
    "paxos backup bad.conf backup",
    "paxos backup --verify none",
    "paxos backup --verify keys",
    "paxos restore 1 paxos.conf keys --data empty",
    "paxos recover 1 paxos.conf",
    "paxos recover 1 bad.conf",
    "paxos migrate bad.conf paxos.conf",
    "paxos upgrade bad.conf",
    "paxos release bad.conf",
    "paxos member list bad.conf",
    "paxos member add bad.conf 127.0.0.1",
    "paxos member remove paxos.conf",
    "paxos node 2 --join 127.0.0.1 --key none.key",
    "paxos gateway bad.conf",
    "paxos gateway paxos.conf --tokens missing",
    "paxos learner auto bad.conf --passive",
    "paxos ready 1 paxos.conf --spare --wait 100ms",
    "paxos node none",
    "paxos recover none",
    "paxos recover d1 --alone",
    "paxos recover 1 paxos.conf --from log",
    "paxos recover 1 paxos.conf --from state",
    "paxos restore empty keys --key keys",
    "paxos restore empty none --until nonsense",
    "paxos backup bad.conf archive --follow",
    "paxos backup bad.conf archive --follow --keep-for all --keep-size all",
    "paxos history none",
    "paxos history keys",
    "paxos status paxos.conf --roles --wait 100ms",
    "paxos gateway paxos.conf --allow-origin nonsense",
    "wire dump none",
    "wire check none",
    "wire stat bad.conf",
    "wire story trace --instance 0",
    "wire story trace --instance 99999",
    "wire flow trace -o flow.svg",
    "wire dump trace --explain",
    "wire flow trace --explain -o flow.svg",
]
BENCHMARKS = {
    "": "--duration 0.5 --no-raw --data .",
    "raw": "--data .",
    "failover": "--kills 1 --heartbeat 100ms --suspect 500ms",
    "catch-up": "--behind 10000",
    "link": "--duration 0.5",
    "library": "--duration 0.5",
    "snapshot": "--state 1MiB",
}


def everything(build):
    with Cluster(DURABLE + "status 100ms\n") as cluster:
        cluster.run(build, "paxos keygen keys")
        return {
            *flags(cluster, build, "paxos"),
            *flags(cluster, build, "wire"),
            *symbols(build),
            *declarations(build),
            *settings(cluster, build),
            *outputs(cluster, build),
            *statuses(cluster, build),
            *node_outputs(build),
        }


def benchmarks(build):
    with Cluster(MULTICAST) as cluster:
        facts = set()
        for name, arguments in BENCHMARKS.items():
            result = cluster.run(build, f"paxos bench {name} --runs 1 --json {arguments}", status=None)
            facts.update(fields(f"bench {name}".strip(), result.stdout))
        return facts


def python(build):
    """The names of the Python package."""
    with Cluster() as cluster:
        command = [*cluster.python(build), HERE / "python_names.py"]
        return set(subprocess.check_output(command, text=True).splitlines())


def rust(build: Path) -> set[str]:
    """The names that the Rust library exports, and the methods of its types, from its source."""

    def documented(path: Path) -> str:
        return re.sub(r"#\[doc\(hidden\)\].*\s+(?:(?:#\[|///).*\s+)*(?:pub|impl|fn)", "", path.read_text())

    api, gateway = source(build) / "src/api", source(build) / "src/gateway"
    modules = {
        "paxos": api / "lib.rs",
        "paxos::testing": api / "testing.rs",
        "paxos::gateway": gateway / "lib.rs",
    }
    facts = set()
    for module, path in modules.items():
        for items in re.findall(r"(?m)^pub (?:use ([^;]*)|(?:mod|struct|enum) (\w+))", documented(path)):
            facts.update(f"{module}::{name}" for name in re.findall(r"\w+\b(?!::)", "".join(items)))
    for path in *api.rglob("*.rs"), *gateway.rglob("*.rs"):
        types = {
            fact.split("::")[-1] for fact in facts if ("::gateway::" in fact) == (gateway in path.parents)
        }
        blocks = re.findall(r"(?ms)^(impl(?:<[^\n]*?>)?|pub trait) (\w+)(.*?)^\}", documented(path))
        for kind, name, body in (block for block in blocks if block[1] in types):
            member = r"(?:fn|const|type)" if kind == "pub trait" else r"pub (?:const |async )?fn"
            facts.update(f"{name}::{one}" for one in re.findall(rf"(?m)^    {member} (\w+)", body))
    return facts


def flags(cluster, build, command):
    text = cluster.run(build, f"{command} --help").stdout.decode()
    for both in re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)", text, re.MULTILINE):
        yield from (f"flag {command} {flag}" for flag in both if flag)
    commands = "".join(re.findall(r"^Commands[\w ]*:\n(.*?\n)\n", text, re.MULTILINE | re.DOTALL))
    for name in re.findall(r"^  (?!help )(\S+)", commands, re.MULTILINE):
        yield from flags(cluster, build, f"{command} {name}")


def symbols(build):
    if (build / "libpaxos_c.so").exists():
        table = subprocess.check_output(["nm", "-D", "--defined-only", build / "libpaxos_c.so"], text=True)
        yield from (f"symbol {name}" for name in re.findall(r" T (paxos_\w+)", table))


def declarations(build):
    """The constants, types, fields and prototypes of paxos.h, without the names of parameters."""
    text = re.sub(
        r"/\*.*?\*/|//[^\n]*", "", (source(build) / "src/capi/paxos.h").read_text(), flags=re.DOTALL
    )

    def normalized(declaration):
        return re.sub(r" ?(?<=[ *])\w+(?=,|\)(?!\())", "", " ".join(declaration.split()))

    yield from (f"constant {name} {value}" for name, value in re.findall(r"#define (\w+) (\S+)", text))
    yield from (f"type {name}" for name in re.findall(r"typedef struct (\w+)", text))
    for name, body in re.findall(r"typedef struct (\w+) \{(.*?)\}", text, re.DOTALL):
        for place, field in enumerate(body.split(";")[:-1]):
            if "reserved[" not in field:
                yield f"field {name} {place}: {normalized(field)}"
    for prototype in re.findall(r"^\w[\w *]*\bpaxos_\w+\([^;]*", text, re.MULTILINE):
        yield f"function {normalized(prototype)}"


def settings(cluster, build):
    for setting in SETTINGS:
        (cluster.path / "other.conf").write_text(f"{MULTICAST}{setting}\n".replace("; ", "\n"))
        result = cluster.run(build, "paxos check other.conf", status=None)
        if result.returncode == 0:
            for line in result.stdout.decode().splitlines():
                words = " ".join(line.removeprefix("# ").split("#")[0].split())
                if line.endswith("# default"):
                    yield f"default {words}"
                elif words.split()[:1] == setting.split()[:1]:
                    yield f"setting {setting}: {words}"


def statuses(cluster, build):
    (cluster.path / "bad.conf").write_text("nonsense\n")
    for line in ENDINGS:
        yield f"exit {line}: {cluster.run(build, line, status=None).returncode}"


def outputs(cluster, build):
    cluster.serve(build)
    cluster.spawn("exporter", [build / "paxos", "exporter", "paxos.conf", "--listen", "127.0.0.1:7490"])
    cluster.start(build, "learner", 1, "--format", "json", "--stats", "stats", "--trace", "trace")
    client = cluster.start(build, "client", 1, stdin=subprocess.PIPE, bufsize=0)
    client.stdin.write(lines(b"value", 10) + b"\xff\n")
    cluster.says("learner1", b'"bytes"', "out")
    samples = set()

    def has_seen_everything():
        client.stdin.write(b"more\n")  # quantiles exist only while acceptors write
        samples.update(metrics())
        wanted = ("quantile", "paxos_compared", "role=client,id", "role=learner,id", "role=proposer,id")
        return all(any(part in sample for sample in samples) for part in wanted)

    wait_for("metrics of all roles", has_seen_everything)
    yield from samples
    for line in "status paxos.conf", "doctor paxos.conf --seconds 1", "log verify d1":
        yield from fields(line.split()[0], cluster.run(build, f"paxos {line} --json", status=None).stdout)
    cluster.stop()
    yield from fields("learner", cluster.read("learner1.out"))
    # Which reasons occur is a matter of chance.
    yield from (fact for fact in fields("stats", cluster.read("stats")) if ".refused." not in fact)
    for name in re.findall(
        r'\["(paxos\.[\w.]+)"\] = ProtoField', cluster.run(build, "wire dissector").stdout.decode()
    ):
        yield f"filter {name}"


def node_outputs(build):
    """What only nodes and replicas show."""
    with Cluster(MULTICAST + "status 100ms\ndata none\n") as cluster:
        cluster.spawn("exporter", [build / "paxos", "exporter", "paxos.conf", "--listen", "127.0.0.1:7490"])
        for number in 1, 2:
            cluster.start(build, "node", number, "--stats", f"stats{number}")
        service = Service(cluster, build, 3)
        service.expect("0 add", "1")
        service.expect("save", "saved")
        facts = set()

        def has_seen_the_replica():
            facts.update(fact for fact in metrics() if "paxos_replica_" in fact)
            status = cluster.run(build, "paxos status paxos.conf --json", status=None).stdout
            facts.update(fact for fact in fields("status", status) if ".replica." in fact)
            return all(any(part in fact for fact in facts) for part in (".saved", "saved_instance role"))

        wait_for("the status and the metrics of a replica", has_seen_the_replica)
        facts.update(archive_outputs(cluster, build))
        cluster.stop()
        return facts | {
            fact for fact in fields("node stats", cluster.read("stats1")) if ".refused." not in fact
        }


def archive_outputs(cluster: Cluster, build: Path) -> set[str]:
    options = ["--follow", "--metrics", "archive.prom"]
    cluster.spawn("archiver", [build / "paxos", "backup", "paxos.conf", "archive", *options])
    path = cluster.path / "archive.prom"
    wait_for("a full backup", lambda: path.exists() and b"\npaxos_archive_last_full" in path.read_bytes())
    history = cluster.run(build, "paxos history archive --format json").stdout
    return {*metric_facts(path.read_text()), *fields("history", history)}


def metrics():
    try:
        return metric_facts(http_request("http://127.0.0.1:7490", "GET /metrics").text)
    except ConnectionError:
        return ()


def metric_facts(page):
    yield from (f"metric {name} is a {kind}" for name, kind in re.findall(r"# TYPE (\w+) (\w+)", page))
    for name, text in re.findall(r"^(\w+)\{(.*)\}", page, re.MULTILINE):
        labels = dict(re.findall(r'(\w+)="(.*?)"', text))
        role = f"role={labels.pop('role')}," if "role" in labels else ""
        yield f"metric {name} {role}".strip(" ,")
        for label, value in labels.items():
            yield f"metric {name} {role}{label}" + (
                f"={value}" if label in ("code", "kind", "quantile") else ""
            )


def fields(command, output):
    for line in output.splitlines():
        yield from paths(f"json {command} ", json.loads(line))


def paths(path, value):
    if isinstance(value, dict):
        for name, inner in value.items():
            yield f"{path}.{name}"
            yield from paths(f"{path}.{name}", inner)
    elif isinstance(value, list):
        for inner in value:
            yield from paths(f"{path}[]", inner)
