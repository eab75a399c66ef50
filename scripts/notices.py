"""Prints LICENSE-THIRD-PARTY: the notices of all crates that the programs, the wheel and the C library link.

The file is committed, because `pip install` and the image's build cannot run this script.
"""

import collections
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
SHIPPED = ("paxos", "wire", "paxos-c", "paxos-python")
TARGETS = ("x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu", "aarch64-apple-darwin")
NOTICE = re.compile(r"(?i)(licen[cs]e|copying|copyright|notice)(?!.*\.(rs|py|sh|toml|spdx)$)")
HEAD = """\
The programs, the Python package and the C library of paxos contain the Rust crates below, and Rust's
standard library (Copyright The Rust Project Contributors, MIT OR Apache-2.0). All are unmodified, and
their source is at the addresses given. Where a crate offers the MIT licence among others, paxos uses it
under that licence. scripts/notices.py generates this file.
"""

Crate = dict[str, Any]


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments, "--locked", "--quiet"], cwd=ROOT, text=True)


def linked() -> list[Crate]:
    """Leaves out macros and build scripts, whose code is in no binary."""
    options = [f"--package={name}" for name in SHIPPED] + [f"--target={name}" for name in TARGETS]
    tree = cargo("tree", *options, "--edges=normal,no-proc-macro", "--prefix=none", "--format={p}")
    used = {tuple(line.split()[:2]) for line in tree.splitlines()}
    metadata = cargo("metadata", "--format-version=1", *(f"--filter-platform={name}" for name in TARGETS))
    crates = json.loads(metadata)["packages"]
    return [crate for crate in crates if crate["source"] and (crate["name"], f"v{crate['version']}") in used]


def notices(crate: Crate) -> list[str]:
    """Searches the whole crate, because code that it bundles may have a licence of its own."""
    files = sorted(Path(crate["manifest_path"]).parent.rglob("*"))
    texts = [file.read_text(errors="replace") for file in files if file.is_file() and NOTICE.match(file.name)]
    is_mit = [text for text in texts if "Permission is hereby granted" in text]
    if is_mit and "MIT" in crate["license"] and "AND Apache" not in crate["license"]:
        texts = [text for text in texts if text in is_mit or "TERMS AND CONDITIONS FOR USE" not in text]
    authors = ", ".join(re.sub(r" *<.*", "", author) for author in crate["authors"]) or "its authors"
    own = f"Copyright {authors}. The crate has no licence file. The texts of its licences are in this file."
    return ["\n".join(line.rstrip() for line in text.strip("\n").splitlines()) for text in texts] or [own]


def main() -> None:
    users: dict[str, set[str]] = collections.defaultdict(set)
    forms: dict[str, str] = {}
    for crate in sorted(linked(), key=lambda crate: crate["id"]):
        for text in notices(crate):
            # Many copies differ only in their line breaks.
            text = forms.setdefault(" ".join(text.split()), text)
            users[text].add(f"{crate['name']} ({crate['license']}) {crate['repository'] or ''}".rstrip())
    sections = sorted(("\n".join(sorted(crates)), text) for text, crates in users.items())
    rule = "=" * 100
    body = "".join(f"\n{rule}\n{crates}\n{rule}\n\n{text}\n" for crates, text in sections)
    sys.stdout.buffer.write((HEAD + body).encode())


if __name__ == "__main__":
    main()
