"""Draws the medians of the loads that name a plot, as SVG files that need nothing else."""

import html
import math
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median

from .builds import Build
from .peer_loads import PeerLoad
from .ratios import Figure, number
from .schedule import Results

# The values of all rounds, by side and figure.
Panel = dict[str, dict[Figure, list[float]]]
# Colour-blind readers can tell these apart. They are from the palette of Okabe and Ito.
BLUE, SKY, RED, GREEN = "#0072b2", "#56b4e9", "#d55e00", "#009e73"
COLOURS = {"ours": BLUE, "multicast": BLUE, "unicast": SKY, "OmniPaxos": RED, "openraft": GREEN}
GREY, WIDTH, PANEL_HEIGHT = "#b0b7bf", 960, 340
BOLD, CENTRE, RIGHT = 'font-weight="bold"', 'text-anchor="middle"', 'text-anchor="end"'


def draw(directory: Path, builds: Sequence[Build], results: Sequence[tuple[PeerLoad, Results]]) -> None:
    files: dict[str, dict[str, Panel]] = {}
    for load, sides in results:
        for name, rounds in zip([*(build.name for build in builds[:-1]), load.variant], sides, strict=True):
            for figure, values in zip(load.figures, zip(*rounds, strict=True), strict=True):
                if load.plot and figure.panel:
                    panel = files.setdefault(load.plot, {}).setdefault(figure.panel, {})
                    panel.setdefault(name, {}).setdefault(figure, []).extend(values)
    for file, panels in files.items():
        height, parts = curves(panels) if file == "calls.svg" else bars(panels)
        head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}"'
        head += ' font-family="sans-serif" font-size="13" fill="#222">'
        (directory / file).write_text("\n".join([head, box(0, 0, WIDTH, height, "#fff"), *parts, "</svg>\n"]))


def bars(panels: dict[str, Panel]) -> tuple[int, list[str]]:
    """A bar for each side's first figure. Each panel has a scale of its own."""
    y, parts = 0, []
    for title, sides in panels.items():
        y += 30
        parts.append(text(160, y, title, BOLD))
        firsts = {name: next(iter(figures.items())) for name, figures in sides.items()}
        most = max(median(values) for _, values in firsts.values())
        for name in sorted(firsts, key=lambda name: name not in COLOURS):
            figure, values = firsts[name]
            y, length = y + 22, 560 * median(values) / most
            parts.append(text(152, y, name, RIGHT) + box(160, y - 12, length, 16, COLOURS.get(name, GREY)))
            parts.append(text(166 + length, y, f"{number(median(values))} {figure.unit}"))
    return y + 20, parts


def curves(panels: dict[str, Panel]) -> tuple[int, list[str]]:
    """Median latency against throughput, with a point for each number of calls in flight."""
    parts = []
    for at, (title, sides) in enumerate(panels.items()):
        parts.append(f'<g transform="translate({at % 2 * WIDTH // 2} {at // 2 * PANEL_HEIGHT})">')
        parts += [text(260, 24, title, f"{BOLD} {CENTRE}"), *curve_panel(sides), "</g>"]
    return (len(panels) + 1) // 2 * PANEL_HEIGHT, parts


def curve_panel(sides: Panel) -> Iterator[str]:
    def medians(unit: str) -> dict[str, list[float]]:
        return {name: [median(all) for key, all in sides[name].items() if key.unit == unit] for name in sides}

    rates, micros = medians("calls/s"), medians("p50, µs")
    x, y = Axis(sum(rates.values(), []), 70, 460), Axis(sum(micros.values(), []), 290, 40)
    for mark in x.marks():
        label = f"{mark / 1e6:g}M" if mark >= 1e6 else f"{mark / 1e3:g}k"
        yield box(x.place(mark), 40, 1, 250, "#ddd") + text(x.place(mark), 306, label, CENTRE)
    for mark in y.marks():
        yield box(70, y.place(mark), 390, 1, "#ddd") + text(64, y.place(mark) + 4, f"{mark / 1e3:g}", RIGHT)
    yield text(260, 326, "calls per second, with more and more in flight", CENTRE)
    yield text(-165, 22, "median latency, ms", 'text-anchor="middle" transform="rotate(-90)"')
    for at, name in enumerate(sides):
        colour = COLOURS.get(name, GREY)
        points = list(zip(map(x.place, rates[name]), map(y.place, micros[name]), strict=True))
        line = " ".join(f"{left:.1f},{top:.1f}" for left, top in points)
        yield f'<polyline points="{line}" fill="none" stroke="{colour}" stroke-width="2"/>'
        yield from (box(left - 3, top - 3, 6, 6, colour) for left, top in points)
        yield box(80, 54 + 18 * at, 18, 3, colour) + text(104, 60 + 18 * at, name)


class Axis:
    """A logarithmic axis between two places, which holds these values with a margin."""

    def __init__(self, values: list[float], start: float, end: float) -> None:
        self.low, self.high, self.start, self.end = min(values) / 1.5, max(values) * 1.5, start, end

    def place(self, value: float) -> float:
        return self.start + (self.end - self.start) * math.log(value / self.low, self.high / self.low)

    def marks(self) -> list[float]:
        marks = (digit * 10.0**power for power in range(9) for digit in (1, 3))
        return [mark for mark in marks if self.low <= mark <= self.high]


def text(x: float, y: float, words: str, style: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" {style}>{html.escape(words)}</text>'


def box(x: float, y: float, width: float, height: float, colour: str) -> str:
    return f'<rect x="{x:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height:.1f}" fill="{colour}"/>'
