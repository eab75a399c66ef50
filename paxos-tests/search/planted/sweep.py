"""Sweeps seeds with one bug planted, in several layouts in turn, until a check fails."""

import hashlib
from pathlib import Path
from typing import NamedTuple

from simulator import Outcome, simulate

# The first prefix that matches a bug's name selects options of `paxos sim`, each with its share of the time.
# Separate roles get more, because their runs are cheaper, and only they have drills and openings.
LAYOUTS = {
    "service-": {"service": 1},
    "nodes-": {"nodes": 1},
    "members-": {"members": 1},
    "archive-": {"archives": 1},
    "life-": {"life-cycles": 1},
    "": {"roles": 4, "nodes": 1},
}
# The runs of so many seeds build on each other, on one thread. See src/sim/explorer.rs.
FAMILY = 16
# About what a family takes. A layout gets its turn when its share has room for one more.
FAMILY_SECONDS = 2


class Result(NamedTuple):
    """A row of results.tsv."""

    bug: str
    layout: str
    seed: str
    seconds: str
    found_as: str


class Sweeper:
    """Keeps each outcome of this build on disk, so that an interrupted or longer search repeats no run."""

    def __init__(self, paxos: Path) -> None:
        self.paxos = paxos
        self.log = paxos.with_name(f"outcomes-{hashlib.sha256(paxos.read_bytes()).hexdigest()[:16]}.tsv")
        self.log.touch()
        rows = (line.split("\t") for line in self.log.read_text().splitlines())
        self.outcomes = {key: Outcome(float(seconds), seed, failure) for key, seconds, seed, failure in rows}

    def look_for(self, bug: str, seconds: int) -> Result:
        """Begins no further family of seeds after this much CPU time."""
        shares = next(shares for prefix, shares in LAYOUTS.items() if bug.startswith(prefix))
        spent, next_seed = dict.fromkeys(shares, 0.0), dict.fromkeys(shares, 0)
        while sum(spent.values()) < seconds:
            layout = min(shares, key=lambda layout: (spent[layout] + FAMILY_SECONDS) / shares[layout])
            outcome = self._run_family(bug, layout, next_seed[layout])
            spent[layout] += outcome.seconds
            if outcome.failure:
                if (control := self._run_family(None, layout, next_seed[layout])).failure:
                    raise SystemExit(f"`paxos sim --{layout} --seed {control.seed}` fails without any bug")
                return Result(bug, layout, outcome.seed, f"{sum(spent.values()):.1f}", outcome.failure)
            next_seed[layout] += FAMILY
        return Result(bug, "", "", f"{sum(spent.values()):.1f}", "not found")

    def _run_family(self, bug: str | None, layout: str, first: int) -> Outcome:
        key = f"{bug} {layout} {first}"
        if key not in self.outcomes:
            options = ["--first", f"--{layout}", f"--from={first}", f"--seeds={FAMILY}"]
            self.outcomes[key] = simulate(self.paxos, bug, *options)
            with self.log.open("a") as log:
                log.write("\t".join(map(str, [key, *self.outcomes[key]])) + "\n")
        return self.outcomes[key]
