"""Applies many small patches to the same source. README.md describes the format.

patch(1) would fail wherever two bugs share a line, or rustfmt has rewrapped one. Here each hunk is
located by its tokens, and always in the unpatched source, so no patch depends on another.
"""

import ast
import re
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path

# The group is a token. Comments and the trailing commas that formatters add are skipped.
TOKEN = r'COMMENT|,(?=\s*(?:COMMENT\n\s*)*(?:[)\]}]|\Z))|(\'"\'|"(?:\\.|[^"\\\n])*"|\w+|\S)'
RUST, PYTHON = (re.compile(TOKEN.replace("COMMENT", comment)) for comment in ("//.*", "#.*"))


class StaleError(Exception):
    """A patch no longer fits the source."""


@dataclass(frozen=True, order=True)
class Edit:
    """Replaces the characters from `start` to `end` of an unpatched file."""

    file: str
    start: int
    end: int
    patch: str
    text: str

    def overlaps(self, other: "Edit") -> bool:
        return self.file == other.file and self.start < other.end and other.start < self.end


@cache
def tokenize(file: str, text: str) -> tuple[list[str], list[tuple[int, int]]]:
    """The tokens of code in the language of this file, and their positions."""
    language = PYTHON if file.endswith(".py") else RUST
    found = [match for match in language.finditer(text) if match[1]]
    return [match[1] for match in found], [match.span() for match in found]


def common_length(left: list[str], right: list[str]) -> int:
    pairs = list(zip(left, right, strict=False))
    return next((at for at, (a, b) in enumerate(pairs) if a != b), len(pairs))


class PatchSet:
    """The patches that apply to the source below `root`, which is only read.

    `switch` takes the name of a bug and a file, and returns the code that replaces `BUG` there.
    """

    def __init__(self, root: Path, switch: Callable[[str, str], str]) -> None:
        self.root = root
        self.switch = switch
        self.edits: dict[str, list[Edit]] = {}

    def add(self, name: str, patch: str) -> None:
        """Adds all hunks of a patch, or none."""
        edits = [self._locate(name, hunk) for hunk in re.split(r"(?m)^@@ ", patch)[1:]]
        if not edits:
            raise StaleError("it has no hunk")
        for other, theirs in self.edits.items():
            if any(ours.overlaps(edit) for ours in edits for edit in theirs):
                raise StaleError(f"it replaces the same code as {other}")
        # No compiler sees Python, and a syntax error would fail the tests of all other bugs, too.
        for file in {edit.file for edit in edits if edit.file.endswith(".py")}:
            try:
                ast.parse(self._edit(file, sorted(edit for edit in edits if edit.file == file)))
            except SyntaxError as error:
                raise StaleError(f"it breaks the syntax of {file}: {error.msg}") from None
        self.edits[name] = edits

    def _locate(self, name: str, hunk: str) -> Edit:
        file, *lines = hunk.splitlines()
        if not (self.root / file).is_file():
            raise StaleError(f"{file} does not exist")
        before = "\n".join(line[1:] for line in lines if not line.startswith("+"))
        after = "\n".join(line[1:] for line in lines if not line.startswith("-"))
        old, _ = tokenize(file, before)
        new, new_spans = tokenize(file, after)
        source, spans = tokenize(file, (self.root / file).read_text())
        if not old:
            raise StaleError(f"a hunk for {file} has no context")
        starts = (at for at, token in enumerate(source) if token == old[0])
        places = [at for at in starts if source[at : at + len(old)] == old]
        if len(places) != 1:
            raise StaleError(f"{file} has {len(places)} matches for `{' '.join(before.split())}`")

        # Replace only the tokens that differ, and leave the rest of the line to other patches.
        head = common_length(old, new)
        tail = common_length(old[head:][::-1], new[head:][::-1])
        old_spans = spans[places[0] : places[0] + len(old)]
        start, end = between(old_spans, head, tail)
        text = after[slice(*between(new_spans, head, tail))]
        if not tail and after.rstrip().endswith(",") and not before.rstrip().endswith(","):
            text += ","
        return Edit(file, start, end, name, re.sub(r"\bBUG\b", self.switch(name, file), text))

    def _by_file(self) -> dict[str, list[Edit]]:
        files = defaultdict(list)
        for edit in sorted(edit for edits in self.edits.values() for edit in edits):
            files[edit.file].append(edit)
        return files

    def apply(self) -> dict[str, str]:
        """The new text of each file that changes."""
        return {file: self._edit(file, edits) for file, edits in self._by_file().items()}

    def _edit(self, file: str, edits: list[Edit]) -> str:
        text = (self.root / file).read_text()
        for edit in reversed(edits):
            text = text[: edit.start] + edit.text + text[edit.end :]
        return text

    def distances(self, file: str, offset: int) -> list[tuple[int, str]]:
        """How far each patch of a file is from a character of the patched text."""
        found, shift = [], 0
        for edit in self._by_file()[file]:
            start = edit.start + shift
            found.append((max(start - offset, offset - start - len(edit.text) + 1, 0), edit.patch))
            shift += len(edit.text) - (edit.end - edit.start)
        return found


def between(spans: list[tuple[int, int]], head: int, tail: int) -> tuple[int, int]:
    """The characters between the first `head` and the last `tail` tokens."""
    start = spans[head - 1][1] if head else spans[0][0]
    end = spans[-tail][0] if tail else spans[-1][1]
    return start, end
