"""Programs that use the whole library of a release still work. Never adapt them to a change."""

import re
import subprocess
import unittest
from collections.abc import Callable

import surface
from harness import CURRENT, FIXTURES, HERE, MULTICAST, TIMEOUT, Cluster, compiled, source

CURRENT_HEADERS = source(CURRENT) / "src/capi"


class Programs(unittest.TestCase):
    def test_0_2_in_rust_c_and_python_twice_on_one_cluster(self):
        with Cluster(MULTICAST) as cluster:
            cluster.serve(CURRENT)
            # The old header shows that binaries still run, the current one that sources still compile.
            for headers in FIXTURES / "0.2.0", CURRENT_HEADERS:
                for command in (
                    [CURRENT / "api"],
                    [compiled("api", CURRENT, headers)],
                    [*cluster.python(CURRENT), HERE / "programs/api.py"],
                ):
                    subprocess.run([*command, "paxos.conf"], cwd=cluster.path, check=True, timeout=TIMEOUT)

    def test_0_3_in_rust(self):
        self.run_alone(lambda _: [CURRENT / "api_0_3"])

    def test_0_3_in_c(self):
        self.run_alone(lambda _: [compiled("api_0_3", CURRENT, FIXTURES / "0.3.0")])

    def test_0_3_in_c_with_the_current_header(self):
        self.run_alone(lambda _: [compiled("api_0_3", CURRENT, CURRENT_HEADERS)])

    def test_0_3_in_python(self):
        self.run_alone(lambda cluster: [*cluster.python(CURRENT), HERE / "programs/api_0_3.py"])

    def test_0_4_in_rust(self):
        self.run_alone(lambda _: [CURRENT / "examples/api_0_4"])

    def test_0_4_in_c(self):
        self.run_alone(lambda _: [compiled("api_0_4", CURRENT, FIXTURES / "0.4.0")])

    def test_0_4_in_c_with_the_current_header(self):
        self.run_alone(lambda _: [compiled("api_0_4", CURRENT, CURRENT_HEADERS)])

    def test_0_4_in_python(self):
        self.run_alone(lambda cluster: [*cluster.python(CURRENT), HERE / "programs/api_0_4.py"])

    def test_0_5_in_rust(self) -> None:
        self.run_with_a_configuration(lambda _: [CURRENT / "examples/api_0_5"])

    def test_0_5_in_c(self) -> None:
        self.run_with_a_configuration(lambda _: [compiled("api_0_5", CURRENT, FIXTURES / "0.5.0")])

    def test_0_5_in_c_with_the_current_header(self) -> None:
        self.run_with_a_configuration(lambda _: [compiled("api_0_5", CURRENT, CURRENT_HEADERS)])

    def test_0_5_in_python(self) -> None:
        def beside_a_gateway(cluster: Cluster) -> list[object]:
            cluster.start(CURRENT, "node", 1, "--http", "127.0.0.1:0")
            cluster.says("node1", b"listens at")
            cluster.run(CURRENT, f"paxos ready 1 paxos.conf --wait {TIMEOUT}s")
            [url] = re.findall(r"listens at (\S+)", cluster.read("node1.err").decode())
            return [*cluster.python(CURRENT), HERE / "programs/api_0_5.py", url]

        self.run_with_a_configuration(beside_a_gateway)

    def test_0_7_in_rust(self):
        self.run_with_a_configuration(lambda _: [CURRENT / "examples/api_0_7"])

    def test_0_7_in_c(self):
        self.run_with_a_configuration(lambda _: [compiled("api_0_7", CURRENT, FIXTURES / "0.7.0")])

    def test_0_7_in_c_with_the_current_header(self):
        self.run_with_a_configuration(lambda _: [compiled("api_0_7", CURRENT, CURRENT_HEADERS)])

    def test_0_7_in_python(self):
        program = HERE / "programs/api_0_7.py"
        self.run_with_a_configuration(lambda cluster: [*cluster.python(CURRENT), program])

    def run_with_a_configuration(self, command: Callable[[Cluster], list[object]]) -> None:
        """Runs a program in a directory whose paxos.conf lists one node."""
        with Cluster() as cluster:
            cluster.init(CURRENT, 1)
            self.assertEqual(cluster.spawn("program", command(cluster)).wait(TIMEOUT), 0)
            self.assertRegex(cluster.read("program.out"), b"^ok: ")

    def run_alone(self, command):
        """Runs a program that starts its own nodes."""
        with Cluster() as cluster:
            cluster.run(CURRENT, "paxos keygen keys")
            self.assertEqual(cluster.spawn("program", command(cluster)).wait(TIMEOUT), 0)
            self.assertRegex(cluster.read("program.out"), b"^ok: ")

    def test_no_python_name_is_gone(self):
        gone = surface.missing("python.txt", surface.python)
        self.assertFalse(len(gone), "\n" + "\n".join(gone))

    def test_the_programs_use_every_recorded_name(self):
        for extension, listing, pattern in (
            ("c", "surface.txt", r"(?m)^(?:symbol|constant|type) (\w+)"),
            ("py", "python.txt", r"(?m)^(?:\w+\.)*(?!__)(\w+)(?: is a field)?$"),
        ):
            names = re.findall(pattern, "".join(path.read_text() for path in FIXTURES.glob(f"*/{listing}")))
            programs = "".join(path.read_text() for path in HERE.glob(f"programs/*.{extension}"))
            self.assertTrue(names)
            self.assertEqual(set(names) - set(re.findall(r"\w+", programs)), set())
