"""Builds one patched copy of the source with many bugs, leaving out those that do not compile."""

import json
import os
import shutil
import subprocess
import zlib
from abc import ABC, abstractmethod
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from patches import PatchSet, StaleError

HERE = Path(__file__).resolve().parent
SWITCH = "switch"
# Only the copy with the outer bugs reads this variable.
VARIABLE = "PAXOS_PLANTED"


class PatchedCopy(ABC):
    def __init__(self, root: Path, source: Path, target: Path) -> None:
        self.root, self.source, self.target = root, source, target
        self.patches = PatchSet(root, self.switch)
        self.stale: dict[str, str] = {}
        self.cargo_options: list[str] = []
        self.cargo_env = os.environ | {"CARGO_TARGET_DIR": str(target)}

    @abstractmethod
    def switch(self, bug: str, file: str) -> str:
        """The expression that tells in this file whether the bug is switched on."""

    def new_files(self) -> dict[str, bytes]:
        return {}

    def add_bugs(self, directory: Path) -> None:
        for path in sorted(directory.glob("*.patch")):
            try:
                self.patches.add(path.stem, path.read_text())
            except StaleError as error:
                self.stale[path.stem] = str(error)

    @property
    def bugs(self) -> list[str]:
        return [name for name in self.patches.edits if name != SWITCH]

    def drop(self, bug: str, reason: str) -> None:
        del self.patches.edits[bug]
        self.stale[bug] = reason

    def cargo(self, *words: str, capture: bool = False) -> subprocess.CompletedProcess[bytes]:
        stdout = subprocess.PIPE if capture else None
        command = ["cargo", *self.cargo_options, *words]
        return subprocess.run(command, cwd=self.source, env=self.cargo_env, stdout=stdout, check=False)

    def compile(self, *words: str) -> list[dict[str, Any]]:
        """Repeats a cargo command until it succeeds, each time without the patches that broke it.

        Returns cargo's reports of what it has built.
        """
        while True:
            self._write()
            result = self.cargo(*words, "--quiet", "--message-format=json", capture=True)
            reports = [json.loads(line) for line in result.stdout.splitlines()]
            if result.returncode == 0:
                return [report for report in reports if report["reason"] == "compiler-artifact"]
            messages = (report.get("message", {}) for report in reports)
            errors = [message for message in messages if message.get("level") == "error"]
            suspects = [
                (distance, name, error["message"])
                for error in errors
                for distance, name in sorted(self._distances(error))[:1]
                if name != SWITCH
            ]
            if not suspects:
                raise SystemExit("".join(error["rendered"] for error in errors) + "the build failed")
            # An error outside every patch may only follow from another error, so it waits its turn.
            nearest = min(suspects)[0]
            for distance, name, message in suspects:
                if distance == nearest and name not in self.stale:
                    self.drop(name, f"it does not compile: {message}")

    def _distances(self, error: dict[str, Any]) -> Iterator[tuple[int, str]]:
        for span in error["spans"]:
            path = self.source / span["file_name"]
            if path.is_file():
                offset = len(path.read_bytes()[: span["byte_start"]].decode())
                yield from self.patches.distances(span["file_name"], offset)

    def _write(self) -> None:
        listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        names = subprocess.check_output(listing, cwd=self.root, text=True).split("\0")
        files = {name: (self.root / name).read_bytes() for name in names if (self.root / name).is_file()}
        files |= {name: text.encode() for name, text in self.patches.apply().items()} | self.new_files()
        for path in [*self.source.rglob("*.rs"), *self.source.rglob("*.py")]:
            name = str(path.relative_to(self.source))
            if name not in files and not name.startswith("target/"):
                path.unlink()
        for name, content in files.items():
            path = self.source / name
            # An unchanged file keeps its time, so that cargo does not compile it again.
            if not path.exists() or path.read_bytes() != content:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
            if os.access(self.root / name, os.X_OK):
                shutil.copymode(self.root / name, path)


class SimulatorCopy(PatchedCopy):
    """An optimized build with the bugs of the core, which `paxos sim --planted` switches on."""

    def __init__(self, root: Path, patches: Path = HERE) -> None:
        super().__init__(root, root / "target/planted/source", root / "target/planted")
        self.cargo_options += ["--config", str(HERE / "profile.toml")]
        flags = os.environ.get("RUSTFLAGS", "") + " --cfg planted --cap-lints allow"
        self.cargo_env |= {"RUSTFLAGS": flags, "RUSTC_WORKSPACE_WRAPPER": ""}
        self.patches.add(SWITCH, (patches / "switch.patch").read_text())
        self.add_bugs(patches / "bugs")

    def switch(self, bug: str, file: str) -> str:
        return f"wire::planted::is_planted({bug_number(bug)})"

    def new_files(self) -> dict[str, bytes]:
        bugs = "".join(f'    ("{name}", {bug_number(name)}),\n' for name in self.bugs)
        table = f"static BUGS: &[(&str, u32)] = &[\n{bugs}];\n"
        return {"wire/codec/planted.rs": (HERE / "switch.rs").read_bytes() + table.encode()}


class OuterCopy(PatchedCopy):
    """An ordinary build with the bugs of the outer layers. The environment switches them on, so
    that they reach every process that a test starts."""

    def __init__(self, root: Path, patches: Path = HERE) -> None:
        # The scripts that run the tests look for the build in their own checkout.
        source = root / "target/planted/outer"
        super().__init__(root, source, source / "target")
        self.add_bugs(patches / "outer")

    def switch(self, bug: str, file: str) -> str:
        if file.endswith(".py"):
            return f'("{bug}" in __import__("os").getenv("{VARIABLE}", "").split())'
        return f'std::env::var("{VARIABLE}").is_ok_and(|bugs| bugs.split(" ").any(|bug| bug == "{bug}"))'


def bug_number(name: str) -> int:
    """Depends on the name alone, so that a new patch recompiles only the code that it changes."""
    return zlib.crc32(name.encode())
