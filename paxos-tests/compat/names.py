"""Keeps names.txt, the list of what scripts and programs can rely on in the previous release.

The list has one fact per line, in sections. A fact may go if the changelog names it.
"""

import re
from pathlib import Path

import gateway_surface
import surface
from harness import CURRENT, HERE, PREVIOUS_VERSION, source

FILE = HERE / "names.txt"
COLLECTORS = {
    "commands": surface.everything,
    "python": surface.python,
    "rust": surface.rust,
    "gateway": gateway_surface.values,
    "calls": gateway_surface.calls,
    "benchmarks": surface.benchmarks,
}
WORD = r"(?:--)?\w+(?:-\w+)*"
# The first pattern that matches a fact finds the name that it is about.
SUBJECTS = (
    r"^(?:default|setting|exit \w+) (\w+)",
    r"^(?:constant|field|function) .*?((?i:paxos)_\w+)",
    r"^metric (\w+)",
    rf"^\w+ [A-Z]+ /.*: (?:\S*\.|header )({WORD})",  # a field or a header of an answer
    r"^\w+ [A-Z]+ /(?:\w+/)?(\w*)",
    r"^(?:\w+\.)*(\w+) (?:is|takes|has) ",
    rf"({WORD})\W*$",
)


def record(build: Path) -> None:
    sections = ([f"[{name}]", *sorted(collect(build))] for name, collect in COLLECTORS.items())
    FILE.write_text("\n".join("".join(f"{line}\n" for line in section) for section in sections))


def unannounced(section: str) -> list[str]:
    """The facts of a section that the current build lacks, and that the changelog does not name."""
    [recorded] = re.findall(rf"(?m)^\[{section}\]\n((?:.+\n)+)", FILE.read_text())
    changelog = (source(CURRENT) / "docs/CHANGELOG.md").read_text()
    news = changelog[: changelog.index(f"\n## {PREVIOUS_VERSION}\n")]
    return unnamed(set(recorded.splitlines()), COLLECTORS[section](CURRENT), news)


def unnamed(recorded: set[str], present: set[str], news: str) -> list[str]:
    """The news must have in backticks a word of the fact that is gone altogether, or else its subject."""
    named = set(re.findall(WORD, " ".join(re.findall(r"`([^`]+)`", news))))
    alive = set(re.findall(WORD, " ".join(present)))

    def is_named(fact: str) -> bool:
        subject = next(match[1] for pattern in SUBJECTS if (match := re.search(pattern, fact)))
        return subject in named or not named.isdisjoint(set(re.findall(WORD, fact)) - alive)

    return sorted(fact for fact in recorded - present if not is_named(fact))
