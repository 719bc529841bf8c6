"""Draws the chart of docs/benchmarks.md: python3 chart.py results.csv > chart.svg."""

import csv
import sys
from collections.abc import Iterable, Iterator
from html import escape
from statistics import median

# The values of each round, by system.
Rounds = dict[str, list[float]]

# The measures that the chart shows, with their titles.
PANELS = {
    "throughput-12": "Throughput, MB/s (more is better)",
    "latency-p50": "One record, p50, ms (less is better)",
    "read": "Reading, MB/s (more is better)",
    "rate-p99": "20,000 records/s, p99, ms (less is better)",
    "commits": "Commits/s, 64 groups (more is better)",
    "transactions-32": "Transactions/s, 32 producers (more is better)",
}
SYSTEMS = {"waymark": "Waymark", "kafka-fsync": "Kafka, fsync", "kafka-default": "Kafka, default", "nats": "NATS"}
PANEL_WIDTH, PANEL_HEIGHT, LABEL_WIDTH, BAR_WIDTH, ROW_HEIGHT = 400, 140, 100, 220, 23


def read(lines: Iterable[str]) -> dict[str, Rounds]:
    """Reads rows of measure, system and a value for each round."""
    results: dict[str, Rounds] = {}
    for measure, system, *values in list(csv.reader(lines))[1:]:
        results.setdefault(measure, {})[system] = [float(value) for value in values if value]
    return results


def panel(title: str, rounds: Rounds) -> Iterator[str]:
    """Draws a bar for each system's median, and a line over the range of its rounds."""
    shown = {system: rounds[system] for system in SYSTEMS if system in rounds}
    scale = BAR_WIDTH / max(max(values) for values in shown.values())
    yield f'<text font-weight="bold">{escape(title)}</text>'
    for row, (system, values) in enumerate(shown.items(), 1):
        y, middle = row * ROW_HEIGHT, median(values)
        low, high = (LABEL_WIDTH + scale * value for value in (min(values), max(values)))
        colour = "#2a9d8f" if system == "waymark" else "#b6bec8"
        yield f'<text y="{y}">{SYSTEMS[system]}</text>'
        yield f'<rect x="{LABEL_WIDTH}" y="{y - 12}" width="{scale * middle:.1f}" height="15" fill="{colour}"/>'
        yield f'<path d="M{low:.1f} {y - 4.5}H{high:.1f}" stroke="#1f2933"/>'
        yield f'<text x="{high + 6:.1f}" y="{y}">{middle:,.{1 if middle < 10 else 0}f}</text>'


def chart(results: dict[str, Rounds]) -> Iterator[str]:
    """Draws the panels in two columns."""
    size = f'width="{2 * PANEL_WIDTH}" height="{(len(PANELS) + 1) // 2 * PANEL_HEIGHT}"'
    yield f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13" fill="#1f2933">'
    yield f'<rect {size} fill="white"/>'
    for at, (measure, title) in enumerate(PANELS.items()):
        yield f'<g transform="translate({at % 2 * PANEL_WIDTH + 16} {at // 2 * PANEL_HEIGHT + 28})">'
        yield from panel(title, results[measure])
        yield "</g>"
    yield "</svg>"


if __name__ == "__main__":
    with open(sys.argv[1], encoding="utf-8-sig", newline="") as file:
        print("\n".join(chart(read(file))))
