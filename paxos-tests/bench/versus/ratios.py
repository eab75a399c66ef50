"""Compares the figures of paired rounds, and lays out the table."""

import itertools
import math
import statistics
from collections.abc import Sequence
from dataclasses import dataclass

COLUMNS = "{} {:<6} {:>9} {:>9} {:>7}  {:<14} {:<12} {:>6}  {}"
TITLES = "better", "old", "new", "new/old", "95 % interval", "range", "rounds", "new is"
WIDTH = 28  # The first column has at least this many characters.


@dataclass(frozen=True)
class Figure:
    unit: str
    is_more_better: bool
    case: str = ""
    panel: str = ""  # The title of the panel that shows it in the plot of its load.

    def label(self, load: str) -> str:
        return ", ".join(filter(None, (load, self.case, self.unit)))


@dataclass(frozen=True)
class Ratio:
    estimate: float
    interval: tuple[float, float] | None


def estimate(ratios: Sequence[float]) -> Ratio:
    """The Hodges-Lehmann estimate of the ratios' centre, with Wilcoxon's 95 % confidence interval.

    It resists outliers like a median, but needs about a third fewer rounds for the same precision.
    """
    pairs = itertools.combinations_with_replacement(map(math.log, ratios), 2)
    means = sorted((one + other) / 2 for one, other in pairs)
    rank = critical_rank(len(ratios))
    interval = (math.exp(means[rank - 1]), math.exp(means[-rank])) if rank else None
    return Ratio(math.exp(statistics.median(means)), interval)


def critical_rank(count: int) -> int:
    """How many of the lowest signed-rank sums together have a probability of at most 2.5 %."""
    if count > 50:  # The normal distribution is close by now, and counting would be slow.
        deviation = math.sqrt(count * (count + 1) * (2 * count + 1) / 24)
        return math.floor(count * (count + 1) / 4 - 1.96 * deviation + 0.5)
    ways = [1]
    for rank in range(1, count + 1):
        ways = [without + added for without, added in zip(ways + [0] * rank, [0] * rank + ways, strict=True)]
    return sum(40 * below <= 2**count for below in itertools.accumulate(ways))


def verdict(ratio: Ratio, figure: Figure) -> str:
    if ratio.interval is None:
        return "(too few rounds)"
    low, high = ratio.interval
    if low <= 1 <= high:
        return "within the noise"
    return "better" if (low > 1) == figure.is_more_better else "WORSE"


def row(load: str, figure: Figure, old: Sequence[float], new: Sequence[float], width: int = WIDTH) -> str:
    ratios = [after / before for before, after in zip(old, new, strict=True)]
    ratio = estimate(ratios)
    return COLUMNS.format(
        figure.label(load).ljust(width),
        "higher" if figure.is_more_better else "lower",
        number(statistics.median(old)),
        number(statistics.median(new)),
        f"{ratio.estimate:.3f}",
        "{:.3f}..{:.3f}".format(*ratio.interval) if ratio.interval else "-",
        f"{min(ratios):.2f}..{max(ratios):.2f}",
        len(ratios),
        verdict(ratio, figure),
    )


def markdown_header(names: Sequence[str]) -> str:
    titles = [*names, *(f"new ÷ {name}" for name in names[:-1])]
    return f"| load | {' | '.join(titles)} |\n|---|{len(titles) * '--:|'}"


def markdown_row(load: str, figure: Figure, sides: Sequence[Sequence[float]]) -> str:
    """The figures of each side, and the ratios of the last side to each other one within the rounds."""
    ratios = ([new / old for old, new in zip(other, sides[-1], strict=True)] for other in sides[:-1])
    cells = (
        f"{number(statistics.median(one))} ({number(min(one))}..{number(max(one))})"
        for one in (*sides, *ratios)
    )
    return f"| {figure.label(load)} | {' | '.join(cells)} |"


def failed_row(load: str, reason: str) -> str:
    return f"{load:<{WIDTH}} FAILED: {reason}"


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.{1 if value >= 10 else 2}f}"
