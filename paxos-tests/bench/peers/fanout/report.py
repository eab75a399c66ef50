"""The results as a Markdown table and as a plot."""

from __future__ import annotations

from dataclasses import astuple, dataclass
from itertools import groupby
from statistics import median

from load import Result

COLOURS = {"multicast": "#0072b2", "unicast": "#56b4e9", "JetStream": "#b0b7bf"}
_WIDTH, _LEFT, _BAR_MAX, _STEP = 760, 130, 430, 20


@dataclass
class Row:
    case: str
    system: str
    result: Result


@dataclass
class Summary(Row):
    """The medians of several runs."""

    rates: list[float]


def summarize(rows: list[Row]) -> list[Summary]:
    runs: dict[str, dict[str, list[Result]]] = {}
    for row in rows:
        runs.setdefault(row.case, {}).setdefault(row.system, []).append(row.result)
    return [
        Summary(
            case,
            system,
            Result(*map(median, zip(*map(astuple, results), strict=True))),
            [result.mbit_per_s for result in results],
        )
        for case, systems in runs.items()
        for system, results in systems.items()
    ]


def table(rows: list[Summary]) -> str:
    lines = [
        "| subscribers | system | slowest, Mbit/s | p99, ms | servers' bytes per byte | busy cores |",
        "|---|---|--:|--:|--:|--:|",
    ]
    for row in rows:
        result = row.result
        rate = f"{result.mbit_per_s:.1f}"
        if len(row.rates) > 1:
            rate += f" ({min(row.rates):.1f} to {max(row.rates):.1f})"
        figures = f"{rate} | {result.p99_ms:.0f} | {result.server_bytes:.2f} | {result.cores:.1f}"
        lines.append(f"| {row.case} | {row.system} | {figures} |")
    return "\n".join(lines)


def plot(rows: list[Summary], link_mbit: int) -> str:
    """Bars on one scale, on which a full one is the speed of a link."""
    parts, y = [], 30
    for case, group in groupby(rows, lambda row: row.case):
        y += 26
        parts.append(f'<text x="{_LEFT}" y="{y}" font-weight="bold">Subscribers: {case}</text>')
        for row in group:
            y += _STEP
            result = row.result
            length = result.mbit_per_s / link_mbit * _BAR_MAX
            label = f"{result.mbit_per_s:.1f} Mbit/s, p99 {result.p99_ms:.0f} ms"
            parts += [
                f'<text x="{_LEFT - 8}" y="{y}" text-anchor="end">{row.system}</text>',
                f'<rect x="{_LEFT}" y="{y - 12}" width="{length:.1f}" height="15"',
                f' fill="{COLOURS[row.system]}"/>',
                f'<text x="{_LEFT + length + 6:.1f}" y="{y}">{label}</text>',
            ]
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {_WIDTH} {y + 20}" font-family="sans-serif"',
        f' font-size="13" fill="#222"><rect width="{_WIDTH}" height="{y + 20}" fill="#fff"/>',
        f'<text x="16" y="26" font-size="15">The slowest subscriber, on links of {link_mbit} Mbit/s</text>',
    ]
    return "\n".join([*head, *parts, "</svg>\n"])
