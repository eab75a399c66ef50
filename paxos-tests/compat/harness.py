"""Clusters whose processes come from different builds."""

import atexit
import compileall
import contextlib
import functools
import gzip
import http.client
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from cluster import BaseCluster, Waiter

HERE = Path(__file__).resolve().parent
FIXTURES = HERE / "fixtures"
# A build is a directory with paxos, wire and libpaxos_c.so. Typed services also need
# libpaxos_python.so, examples/typed and examples/ledger.
CURRENT = Path(os.environ["PAXOS_BIN"]).parent
RELEASES = {
    version: Path(os.environ["PAXOS_RELEASES"], commit, "target/release")
    for version, commit in map(str.split, (HERE / "releases.txt").read_text().splitlines())
}
PREVIOUS_VERSION = list(RELEASES)[-1]
PREVIOUS = RELEASES[PREVIOUS_VERSION]
# The protocol level that a stored log keeps during a test, and those of the releases that write a lower one.
LEVEL, LOWER_LEVELS = 6, {"0.2.0": 1, "0.3.0": 2, "0.4.0": 3, "0.5.0": 4, "0.6.0": 5}
MULTICAST = """\
clients 239.0.0.1 5000
proposers 239.0.0.1 6000
acceptors 239.0.0.1 7000
learners 239.0.0.1 8000
"""
DURABLE = MULTICAST + "data d%i\n"
# The name of a mount marker depends on this path, which is the same wherever a fixture is unpacked.
DATA_ON_VOLUME = "/proc/self/cwd/volume/data-1"
TIMEOUT = 180
wait_for = Waiter(TIMEOUT)
# Multiplies the counts of the long modules.
SCALE = int(os.environ.get("SCALE", "1"))


def since(first):
    """The versions of this release and all later ones."""
    versions = list(RELEASES)
    return versions[versions.index(first) :]


def name_for(test: str, version: str) -> str:
    """The name of a test for one release, such as test_it_opens_0_7_0."""
    return f"{test}_{version.replace('.', '_')}"


@dataclass
class ReleaseTests:
    """Replaces a method of a test class with one test for each release, so that each can run alone."""

    first: str
    method: Callable[..., None]

    def __set_name__(self, owner: type, name: str) -> None:
        delattr(owner, name)
        for version in since(self.first):
            setattr(owner, name_for(name, version), lambda test, version=version: self.method(test, version))


def for_releases(first: str) -> Callable[..., ReleaseTests]:
    """Decorates a test that takes a version. It runs for this release and all later ones."""
    return functools.partial(ReleaseTests, first)


def with_fixture(name: str, first: str, without: tuple[str, ...] = ()) -> Callable[..., ReleaseTests]:
    """Like `for_releases`, but the test takes a cluster with this fixture of each release."""

    def decorate(method: Callable[..., None]) -> ReleaseTests:
        def run(test: object, version: str) -> None:
            with Cluster(fixture=f"{version}/{name}", without=without) as cluster:
                method(test, cluster)

        return ReleaseTests(first, run)

    return decorate


def source(build):
    """The checkout that a build was made from."""
    return HERE.parents[1] if build == CURRENT else build.parents[1]


def shared_directory(kind: str) -> Path:
    """A temporary directory that lasts for all tests."""
    directory = tempfile.mkdtemp(prefix=f"paxos-{kind}-")
    atexit.register(shutil.rmtree, directory)
    return Path(directory)


@functools.cache
def unpacked(fixture: str) -> Path:
    """A directory with the files of a fixture, which tests only copy."""
    directory = shared_directory("fixture")
    # Python's zlib is several times as quick as the program gzip.
    with (
        gzip.open(FIXTURES / f"{fixture}.tar.gz") as archive,
        subprocess.Popen(["tar", "--no-same-owner", "-x"], cwd=directory, stdin=subprocess.PIPE) as tar,
    ):
        shutil.copyfileobj(archive, tar.stdin)
    assert tar.returncode == 0, f"tar cannot unpack {fixture}"
    return directory


@functools.cache
def compiled(name: str, build: Path) -> Path:
    """Links a C program with the library of `build`. Programs of other builds may be running."""
    directory = shared_directory("program")
    library = [f"-L{directory}", "-lpaxos", f"-Wl,-rpath,{directory}"]
    for link in "libpaxos.so", "libpaxos.so.0", "libpaxos.so.1":
        (directory / link).symlink_to(build / "libpaxos_c.so")
    headers = source(build) / "src/capi"
    command = ["cc", f"-I{headers}", HERE / f"programs/{name}.c", *library, "-o", directory / name]
    subprocess.run(command, check=True)
    return directory / name


@functools.cache
def package(build: Path) -> Path:
    """A directory with the Python package, which that build's own script assembles."""
    directory = shared_directory("python")
    command = [source(build) / "paxos-tests/python/assemble.sh", directory]
    subprocess.run(command, env=os.environ | {"BUILT": str(build)}, check=True)
    compileall.compile_dir(directory, quiet=1)  # Otherwise each of the many programs would do that.
    return directory


def lines(prefix, count):
    return b"".join(b"%s %d\n" % (prefix, number) for number in range(count))


def objects(output):
    return [json.loads(line) for line in output.splitlines()]


def status(cluster, build=CURRENT):
    return json.loads(cluster.run(build, "paxos status paxos.conf --json", status=None).stdout)


def http_request(url, line, body="", headers=()):
    """Sends a request such as `GET /`. The response has its body in `text`.

    A request with an idempotency key is repeated while the gateway says so, as on a starved host.
    """
    deadline = time.monotonic() + TIMEOUT
    while True:
        connection = http.client.HTTPConnection(url.removeprefix("http://"), timeout=TIMEOUT)
        with contextlib.closing(connection):
            connection.request(*line.split(), body.encode(), dict(headers))
            response = connection.getresponse()
            response.text = response.read().decode()
        may_repeat = response.status in (429, 503, 504) and "Idempotency-Key" in dict(headers)
        if not may_repeat or time.monotonic() > deadline:
            return response
        time.sleep(0.1)


def digest(path):
    with open(path, "rb") as file:
        return subprocess.check_output(["cksum"], stdin=file)


def contents(directory):
    """A digest of each file of a data directory, apart from its lock."""
    return {path.name: digest(path) for path in directory.iterdir() if path.name != "lock"}


class Cluster(BaseCluster):
    """A temporary directory with a paxos.conf, and the processes that run in it."""

    def __init__(self, conf=None, fixture=None, without=()):
        """Without `conf` or `fixture` the directory is empty, for `init`. `without` is left out."""
        super().__init__("compat", wait_for)
        if fixture:
            files = [path for path in unpacked(fixture).iterdir() if path.name not in without]
            subprocess.run(["cp", "--archive", *files, self.path], check=True)
        elif conf:
            (self.path / "paxos.conf").write_text(conf)

    def read(self, name):
        return (self.path / name).read_bytes()

    def init(self, build, nodes, arguments=""):
        self.run(build, f"paxos init {arguments}" + nodes * " 127.0.0.1")

    def start(self, build, role, number, *arguments, conf="paxos.conf", **options):
        command = [build / "paxos", role, str(number), conf, *arguments]
        return self.spawn(f"{role}{number}", command, **options)

    def join(self, build, number, seed="127.0.0.1"):
        # The node stores the absolute path of its key. This one is valid wherever a fixture is unpacked.
        options = ["--join", seed, "--key", "/proc/self/cwd/paxos.key"]
        return self.spawn(f"node{number}", [build / "paxos", "node", str(number), *options])

    def serve(self, build, acceptors=(1, 2, 3)):
        for number in acceptors:
            self.start(build, "acceptor", number)
        for number in acceptors:
            self.says(f"acceptor{number}", b"member of log")
        self.start(build, "proposer", 1)

    def says(self, name, text, stream="err"):
        self.processes[name].logs(text.decode(), self.path / f"{name}.{stream}")

    def run(self, build, line, status=0, **options):
        """Runs a command line to its end. With `status=None` it may exit as it likes."""
        program, *arguments = line.split()
        return self.execute([build / program, *arguments], status, **options)

    def submit(self, build, client, values):
        self.run(build, f"paxos client {client} paxos.conf", input=values)

    def order(self, build, arguments="", conf="paxos.conf", **options):
        until = "--until-idle 2" if build == RELEASES["0.1.0"] else "--until-now"
        return self.run(build, f"paxos learner 9 {conf} {until} {arguments}", **options).stdout

    def python(self, build):
        """The command for a Python with the package of `build`."""
        return ["env", f"PYTHONPATH={package(build)}", sys.executable]

    def counter(self, build, calls, size=1):
        command = [compiled("counter", build), "paxos.conf", "50", "state", str(calls), str(size)]
        return self.spawn("counter", command, stdin=subprocess.PIPE)
