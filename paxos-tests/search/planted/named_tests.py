"""The tests that the patches of outer/ name. Each must pass without its bug, and fail with it."""

import os
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

from build import VARIABLE, OuterCopy
from patches import StaleError

# The tests have shorter deadlines of their own, so this only ends one that hangs.
SECONDS_MAX = 180
# The status of a test that was skipped, or of a script that could not start it.
NOT_RUN = (2, 77, 126, 127)


class NamedTest(NamedTuple):
    file: Path
    """Relative to the checkout."""
    name: str

    @staticmethod
    def parse(patch: str, root: Path) -> "NamedTest":
        """Finds the test that a patch names, and makes sure that CI runs it."""
        line = re.search(r"(?m)^Test: (\S+) (\w+(?:\.\w+)?)$", patch)
        if not line:
            raise StaleError("it has no line `Test: FILE NAME`")
        test = NamedTest(Path(line[1]), line[2])
        text = (root / test.file).read_text() if (root / test.file).is_file() else ""
        if test.file.suffix == ".rs":
            definition = rf"#\[test\]\s*(#\[cfg.*\s*)*fn {test.name}\("
        elif "." in test.name:
            definition = r"(?m)^class {}\b.*\n(?:(?: .*)?\n)*    def {}\(".format(*test.name.split("."))
        else:
            definition = rf"(?m)^def {test.name}\("
        if not re.search(definition, text) or test.file.name.startswith("long_"):
            raise StaleError(f"{test.file} has no test {test.name} that CI runs")
        return test

    def package(self, root: Path) -> str:
        manifests = (root / directory / "Cargo.toml" for directory in self.file.parents)
        manifest = next(manifest for manifest in manifests if manifest.is_file())
        return str(re.findall(r'(?m)^name = "(.*)"', manifest.read_text())[0])


def read_tests(copy: OuterCopy, patches: Path) -> dict[str, NamedTest]:
    """The test of each bug. A patch whose test is gone becomes stale."""
    tests = {}
    for bug in copy.bugs:
        try:
            tests[bug] = NamedTest.parse((patches / f"{bug}.patch").read_text(), copy.root)
        except StaleError as error:
            copy.drop(bug, str(error))
    return tests


class Runner:
    """Builds the copy, and then runs its tests one at a time."""

    def __init__(self, copy: OuterCopy, tests: list[NamedTest]) -> None:
        self.copy = copy
        # Both commands name the same packages, so that cargo chooses the same features for them.
        packages = {"paxos", "paxos-python", *(test.package(copy.root) for test in tests)}
        targets = [*(f"--package={package}" for package in sorted(packages)), "--lib", "--test=processes"]
        copy.compile("build", *targets, "--bin=paxos")
        self.programs = {
            Path(built["target"]["src_path"]).parent: str(built["executable"])
            for built in copy.compile("test", "--no-run", *targets)
            if built["profile"]["test"]
        }

    def problem(self, bug: str, test: NamedTest) -> str | None:
        """Why this test does not catch its bug."""
        logs = self.copy.target / "logs"
        logs.mkdir(exist_ok=True)
        without, with_bug = logs / f"{bug}.off.log", logs / f"{bug}.on.log"
        if self._run(test, "", without) != 0:
            return f"does not pass without the bug; see {without}"
        status = self._run(test, bug, with_bug)
        if status in NOT_RUN:
            return f"did not run with the bug; see {with_bug}"
        return "passes with the bug" if status == 0 else None

    def _run(self, test: NamedTest, bug: str, log: Path) -> int:
        file = self.copy.source / test.file
        if file.suffix == ".rs":
            directory = next(directory for directory in file.parents if directory in self.programs)
            command = [self.programs[directory], f"::{test.name}"]
        else:
            directory, command = file.parent, [str(file.with_name("run.sh"))]
            # The suites with classes use unittest, and the one with functions uses pytest.
            for_pytest = ["-o", f"python_files={file.name}", "-k", test.name]
            command += [f"{file.stem}.{test.name}"] if "." in test.name else for_pytest
        env = os.environ | {VARIABLE: bug, "PAXOS_BIN": str(self.copy.target / "debug/paxos")}
        command = ["timeout", "--kill-after=5", str(SECONDS_MAX), *command]
        with log.open("w") as output:
            return subprocess.call(
                command, cwd=directory, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )


def run_tests(copy: OuterCopy, tests: dict[str, NamedTest], wanted: list[str]) -> bool:
    """Tries the wanted bugs, or else all. Returns whether their tests catch those that fit."""
    runner = Runner(copy, list(tests.values()))
    bugs = [bug for bug in wanted or copy.bugs if bug not in copy.stale]
    caught = 0
    for bug in bugs:
        test, begun = tests[bug], time.monotonic()
        if problem := runner.problem(bug, test):
            print(f"FAILED {bug}: {test.name} {problem}", file=sys.stderr)
        else:
            print(f"{bug} is caught by {test.file} ({time.monotonic() - begun:.1f} s)", flush=True)
            caught += 1
    print(f"\n{caught} of {len(bugs)} tests catch their bugs")
    return caught == len(bugs)
