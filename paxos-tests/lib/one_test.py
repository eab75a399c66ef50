"""one_test.py NAME: runs a Rust or Python test for `all.sh --test`, with the program or script that has it.

It looks the name up in the source, so a wrong name costs no build.
"""

import difflib
import functools
import json
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
RUST_TEST = re.compile(r"#\[test\]\s*(?:#\[.*\]\s*)*fn (\w+)")
PYTHON_ITEM = re.compile(r"(?m)^class (\w+)|^ *(?:async )?def (test_\w+)")
# These are compiled by a package in another folder, or by a workspace of their own.
CARGO_OPTIONS = {
    "docs/examples": "--workspace --target-dir target --test kit",
    "paxos-tests/bench/peers": "--manifest-path paxos-tests/bench/peers/Cargo.toml --target-dir target/peers",
    "paxos-tests/processes/serde": (
        "--manifest-path paxos-tests/processes/serde/Cargo.toml --target-dir target/serde"
    ),
}


@dataclass(frozen=True)
class Test:
    file: Path
    function: str
    owner: str = ""  # The last class above a Python test.


def main(name: str) -> int:
    tests = all_tests()
    found = find(name, tests)
    if not found:
        print(f"all.sh: no test or step is named '{name}'.{suggestions(name, tests)}", file=sys.stderr)
        return 2
    commands = [python_command(test) for test in found if test.file.suffix == ".py"]
    for cargo in sorted({cargo_command(test.file) for test in found if test.file.suffix == ".rs"}):
        # Only the program knows the modules of its tests.
        listed = re.findall(r"(?m)^(\S+): test$", output(*cargo, "--", "--list"))
        if names := [one for one in listed if f"::{one}".endswith(f"::{name}")]:
            commands.append((*cargo, "--", "--include-ignored", "--exact", *names))
    if not commands:
        files = ", ".join(str(test.file) for test in found)
        print(f"all.sh: no test is named '{name}'. Compare its modules with {files}.", file=sys.stderr)
        return 2
    return int(any([run(command) for command in dict.fromkeys(commands)]))


def all_tests() -> list[Test]:
    patterns = "*.rs", "*/test_*.py", "*/long_*.py"
    names = output("git", "ls-files", "--cached", "--others", "--exclude-standard", "--", *patterns)
    return [test for name in names.splitlines() if (ROOT / name).exists() for test in tests_in(Path(name))]


def tests_in(file: Path) -> Iterator[Test]:
    text, owner = (ROOT / file).read_text(), ""
    if file.suffix == ".rs":
        yield from (Test(file, function) for function in RUST_TEST.findall(text))
        return
    for new_owner, function in PYTHON_ITEM.findall(text):
        owner = new_owner or owner
        if function:
            yield Test(file, function, owner)


def find(name: str, tests: list[Test]) -> list[Test]:
    """The name may be as long as Cargo, pytest or unittest print it."""
    *places, function = re.split(r"::|\.py::|[./]", name.partition("[")[0])
    # In compat/, one function makes a test for each release.
    functions = function, re.sub(r"(_\d+){3}$", "", function)

    def is_in_place(test: Test) -> bool:
        return test.file.suffix == ".rs" or set(places) <= {*test.file.with_suffix("").parts, test.owner}

    return [test for test in tests if test.function in functions and is_in_place(test)]


def suggestions(name: str, tests: list[Test]) -> str:
    steps = re.findall(r"(?m)^\w+ +\w+ +(\S+)", (ROOT / "paxos-tests/steps.txt").read_text())
    names, word = sorted({*steps, *(test.function for test in tests)}), re.split(r"::|\.", name)[-1]
    similar = [one for one in names if word in one][:10] or difflib.get_close_matches(word, names, cutoff=0.8)
    return "\n    ".join([" These names are similar:", *similar]) if similar else ""


def python_command(test: Test) -> tuple[str, ...]:
    folder, module, function = test.file.parent, test.file.stem, test.function
    match folder.name:
        case "python":
            longer = (one.function for one in tests_in(test.file) if function in one.function[:-1])
            return f"{folder}/run.sh", "-k", " and not ".join([f"{test.file.name} and {function}", *longer])
        case "gateway":
            return f"{folder}/run.sh", f"{module}.{test.owner}.{function}"
        case "compat":
            return f"{folder}/run.sh", module, "-k", f"*.{function}", "-k", f"*.{function}_[0-9]*"
        case "lint":
            return f"{folder}/check_docs.sh", "-k", f"*.{function}"
    top = folder.parent if (ROOT / folder / "__init__.py").exists() else folder
    unittest = "env", "PYTHONPATH=paxos-tests/lib", "python3", "-B", "-m", "unittest"
    return *unittest, "discover", f"-t{top}", f"-s{folder}", "-k", f"*.{function}"


def cargo_command(file: Path) -> tuple[str, ...]:
    for folder, options in CARGO_OPTIONS.items():
        if file.is_relative_to(folder):
            return "cargo", "test", *options.split()
    path = ROOT / file
    around = [target for target in test_targets() if path.is_relative_to(target["root"].parent)]
    target = max(around, key=lambda target: (len(target["root"].parts), target["root"] == path))
    if target["kind"] in (["test"], ["bin"]):
        choice = ["--workspace", f"--{target['kind'][0]}", target["name"]]
    else:
        # With `paxos`, Cargo chooses the features of the whole workspace, and so reuses that build.
        choice = ["-p", "paxos", "-p", target["package"], "--lib"]
    return "cargo", "test", "--target-dir", "target", *choice


@functools.cache
def test_targets() -> list[dict[str, Any]]:
    packages = json.loads(output("cargo", "metadata", "--no-deps", "--format-version=1"))["packages"]
    return [
        target | {"package": package["name"], "root": Path(target["src_path"]).resolve()}
        for package in packages
        for target in package["targets"]
        if target["test"]
    ]


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout


def run(command: tuple[str, ...]) -> int:
    print(f"all.sh: {shlex.join(command)}", file=sys.stderr)
    return subprocess.run(command, cwd=ROOT).returncode


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1]))
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"all.sh: {error}")
