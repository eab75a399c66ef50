#!/usr/bin/env python3
"""Prints the lines of each crate without its tests, and fails if a crate exceeds its limit or has none."""

import collections
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Each limit lies just above the size at the last release. Before you raise one, look for code that can go.
LIMITS = {
    ".": 100,
    "src/admin": 10_500,
    "src/api": 18_550,
    "src/capi": 2_200,
    "src/cli": 14_650,
    "src/core": 41_750,
    "src/engine": 16_400,
    "src/gateway": 6_500,
    "src/python": 17_350,
    "src/remote": 1_150,
    "src/replica": 11_600,
    "src/roles": 2_050,
    "src/sim": 22_400,
    "src/watch": 1_550,
    "wire": 250,
    "wire/codec": 11_250,
    "wire/published": 50,
    "wire/tool": 13_400,
}
# An item for tests ends on its first line, or at the next brace with its indentation.
TEST_ITEM = re.compile(r"(?ms)^( *)#\[cfg\(test\)\]\n(?: *#\[[^\n]*\n)*(?:[^\n]*[;,]$|.*?^\1\};?$)\n")
TEST_MODULE = re.compile(r"#\[cfg\(test\)\]\s*(?:pub\S* )?mod (\w+);")


def sizes() -> collections.Counter[str]:
    """Counts the Rust and Python files of src/ and wire/, by the folder of the nearest manifest."""
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "src", "wire"]
    files = map(Path, subprocess.check_output(command, cwd=ROOT, text=True).splitlines())
    sources = (file for file in files if file.suffix in (".rs", ".py") and (ROOT / file).exists())
    texts = {file: (ROOT / file).read_text() for file in sources}
    tests = {
        (file.parent if file.stem in ("lib", "main", "mod") else file.with_suffix("")) / module
        for file, text in texts.items()
        for module in TEST_MODULE.findall(text)
    }
    lines: collections.Counter[str] = collections.Counter()
    for file, text in texts.items():
        if tests.isdisjoint([file.with_suffix(""), *file.parents]):
            crate = next(folder for folder in file.parents if (ROOT / folder / "Cargo.toml").exists())
            lines[str(crate)] += TEST_ITEM.sub("", text).count("\n")
    return lines


def main() -> int:
    lines, faults = sizes(), []
    print(f"{'crate':<16} {'lines':>7} {'limit':>7}")
    for crate in sorted({*lines, *LIMITS}):
        print(f"{crate:<16} {lines[crate]:>7,} {LIMITS.get(crate, 0):>7,}")
        if crate not in LIMITS:
            faults.append(f"{crate} has no limit; add one to paxos-tests/lint/sizes.py")
        elif crate not in lines:
            faults.append(f"{crate} is no crate; remove its limit from paxos-tests/lint/sizes.py")
        elif lines[crate] > LIMITS[crate]:
            faults.append(f"{crate} exceeds its limit by {lines[crate] - LIMITS[crate]:,} lines")
    for fault in faults:
        print(f"FAILED: {fault}")
    return int(bool(faults))


if __name__ == "__main__":
    sys.exit(main())
