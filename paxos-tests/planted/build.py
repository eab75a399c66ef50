"""Builds one patched copy of the source with all bugs, leaving out those that do not compile."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from patches import PatchSet, StaleError, bug_number

HERE = Path(__file__).resolve().parent
SWITCH = "switch"


class PatchedCopy:
    def __init__(self, root: Path, patches: Path = HERE) -> None:
        self.root = root
        self.target = root / "target/planted"
        self.source = self.target / "source"
        self.patches = PatchSet(root)
        self.stale: dict[str, str] = {}
        self.patches.add(SWITCH, (patches / "switch.patch").read_text())
        for path in sorted(patches.glob("bugs/*.patch")):
            try:
                self.patches.add(path.stem, path.read_text())
            except StaleError as error:
                self.stale[path.stem] = str(error)

    @property
    def bugs(self) -> list[str]:
        return [name for name in self.patches.edits if name != SWITCH]

    def cargo(self, *words: str, capture: bool = False) -> subprocess.CompletedProcess[bytes]:
        env = os.environ | {"CARGO_TARGET_DIR": str(self.target), "RUSTC_WORKSPACE_WRAPPER": ""}
        env["RUSTFLAGS"] = env.get("RUSTFLAGS", "") + " --cfg planted --cap-lints allow"
        stdout = subprocess.PIPE if capture else None
        command = ["cargo", "--config", str(HERE / "profile.toml"), *words]
        return subprocess.run(command, cwd=self.source, env=env, stdout=stdout, check=False)

    def compile(self, *words: str) -> None:
        """Repeats a cargo command until it succeeds, each time without the patches that broke it."""
        while True:
            self._write()
            result = self.cargo(*words, "--quiet", "--message-format=json", capture=True)
            if result.returncode == 0:
                return
            messages = (json.loads(line).get("message", {}) for line in result.stdout.splitlines())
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
                    del self.patches.edits[name]
                    self.stale[name] = f"it does not compile: {message}"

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
        files |= {name: text.encode() for name, text in self.patches.apply().items()}
        bugs = "".join(f'    ("{name}", {bug_number(name)}),\n' for name in self.bugs)
        table = f"static BUGS: &[(&str, u32)] = &[\n{bugs}];\n"
        files["wire/codec/planted.rs"] = (HERE / "switch.rs").read_bytes() + table.encode()
        for path in list(self.source.rglob("*.rs")):
            if str(path.relative_to(self.source)) not in files:
                path.unlink()
        for name, content in files.items():
            path = self.source / name
            # An unchanged file keeps its time, so that cargo does not compile it again.
            if not path.exists() or path.read_bytes() != content:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
