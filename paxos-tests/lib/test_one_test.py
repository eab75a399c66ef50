import contextlib
import io
import subprocess
import unittest
from pathlib import Path
from unittest import mock

import one_test
from one_test import ROOT, Test, all_tests, cargo_command, find, python_command

TESTS = all_tests()


def steps(*arguments):
    command = [ROOT / "paxos-tests/all.sh", "--list", "--test", *arguments]
    return [line[:30].strip() for line in subprocess.check_output(command, text=True).splitlines()]


class OneTest(unittest.TestCase):
    def test_every_rust_test_is_found_and_has_a_program(self):
        marked = one_test.output("git", "grep", "--untracked", "-hE", r"^ *#\[test\]", "--", "*.rs")
        files = [test.file for test in TESTS if test.file.suffix == ".rs"]
        self.assertGreaterEqual(len(files), len(marked.splitlines()))
        for file in set(files):
            self.assertEqual(cargo_command(file)[:2], ("cargo", "test"))

    def test_a_rust_file_belongs_to_the_nearest_program(self):
        for file, ending in {
            "src/core/protocol/acceptor.rs": "--test core-units",
            "src/engine/lib.rs": "-p paxos-engine --lib",
            "paxos-tests/simulated/roles/elections.rs": "--test roles",
            "paxos-tests/processes/nodes.rs": "--test processes",
            "paxos-tests/processes/serde/main.rs": "target/serde",
            "paxos-tests/namespaces/harness/main.rs": "--bin harness",
        }.items():
            self.assertRegex(" ".join(cargo_command(Path(file))), f"{ending}$")

    def test_a_name_may_be_written_as_any_runner_prints_it(self):
        one, other = (Test(Path(f"python/test_{name}.py"), "test_it", name.title()) for name in "ab")
        tests = [one, other, Test(Path("python/test_a.py"), "test_it_again")]
        self.assertEqual(find("test_it", tests), [one, other])
        for name in "test_a.A.test_it", "python/test_a.py::test_it[1.5]", "A.test_it_0_7_0":
            self.assertEqual(find(name, tests), [one])

    def test_a_python_test_goes_to_the_script_of_its_folder(self):
        [test] = find("test_wrong_requests_get_problems", TESTS)
        script, name = python_command(test)
        self.assertEqual(script, "paxos-tests/processes/gateway/run.sh")
        self.assertEqual(name, "test_requests.Values.test_wrong_requests_get_problems")

    def test_a_wrong_name_runs_nothing_and_gets_similar_ones(self):
        with contextlib.redirect_stderr(io.StringIO()) as said, mock.patch("one_test.run") as run:
            self.assertEqual(one_test.main("test_wrong_requests_get_problem"), 2)
        run.assert_not_called()
        self.assertRegex(said.getvalue(), r"no test or step is named(.|\n)* test_wrong_requests_get_problems")

    def test_a_step_is_the_first_of_its_name_unless_a_level_is_given(self):
        self.assertEqual(steps("run"), ["run"])
        self.assertEqual(steps("seeds"), ["system: seeds"])
        self.assertEqual(steps("long: seeds"), ["long: seeds"])
