"""The regression scenarios whose descriptions name a planted bug, as in (`no-fence`)."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from simulator import simulate

# simulated/roles/mistakes.rs runs the same files.
FILES = ["paxos-tests/simulated/roles/mistakes.txt", "src/sim/adversary/openings.txt"]


class Scenario(NamedTuple):
    bug: str
    seed: str
    script: str

    def failure(self, paxos: Path, bug: str | None) -> str:
        return simulate(paxos, bug, "--seed", self.seed, "--script", self.script).failure

    def problem(self, paxos: Path) -> str | None:
        """Why this scenario does not catch its bug."""
        if failure := self.failure(paxos, None):
            return f"fails without the bug: {failure}"
        return None if self.failure(paxos, self.bug) else "passes with the bug"


def parse(text: str) -> Iterator[Scenario]:
    for paragraph in text.split("\n\n"):
        if found := re.search(r"(?ms)^seed (\d+):\s(.*)", paragraph):
            for bug in re.findall(r"\(`([a-z0-9-]+)`\)", paragraph):
                yield Scenario(bug, found[1], " ".join(found[2].split()))


def read_scenarios(root: Path) -> list[Scenario]:
    return [scenario for file in FILES for scenario in parse((root / file).read_text())]
