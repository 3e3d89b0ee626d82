#!/usr/bin/env python3
"""Draws docs/images/comparison.svg from the tables of docs/start/performance.md. Run it after changing them."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

DOCS = Path(__file__).resolve().parents[1] / "docs"
ONE, THREE, PULSAR = "Beside Kafka, one broker", "Beside Kafka, three copies", "Beside Pulsar standalone"
BUCKET, PRODUCTION = "Beside Kafka, on a bucket", "Beside Kafka, a production load"
# Each panel has a title. Each of its rows has a label, a section of the page, and the start of a table row there.
PANELS = {
    "A production load, in compressed MB/s (longer is better)": [
        ("One broker: TLS, ACLs and three groups", PRODUCTION, "24 producers"),
    ],
    "Producing, in thousand messages/s (longer is better)": [
        ("One broker", ONE, "produce, thousand"),
        ("Simulated bucket: 16 partitions", BUCKET, "produce to 16 "),
        ("Simulated bucket: 1 partition", BUCKET, "produce to 1 "),
        ("Three bookies", THREE, "produce, thousand"),
        ("Three bookies: batches of 256 KiB", THREE, "produce with"),
        ("One broker: Pulsar, unbatched", PULSAR, "unbatched, thousand"),
    ],
    "Reading, in thousand messages/s (longer is better)": [
        ("One broker: a minute's backlog", ONE, "read the minute"),
        ("One broker: the same data again", ONE, "read the same"),
        ("Three bookies: a minute's backlog", THREE, "read the minute"),
    ],
    "Median latency at a light load, in ms (shorter is better)": [
        ("One broker: produce to consume", ONE, "from produce to consume"),
        ("Simulated bucket: produce", BUCKET, "1,000 records/s"),
        ("Three bookies: produce to consume", THREE, "from produce to consume"),
        ("One broker: Pulsar publish", PULSAR, "publish p50"),
    ],
}
WIDTH, BARS_LEFT, BARS_WIDTH, BAR_HEIGHT = 760, 280, 370, 14
# The image has its own background, so it is readable even if the page's theme is not the browser's.
STYLE = """
text { font: 13px sans-serif; fill: #1f2328 } .title { font-weight: bold } .page { fill: #ffffff }
.oxbow { fill: #4493f8 } .peer { fill: #afb8c1 } .range { stroke: #1f2328; fill: none }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .page { fill: #0d1117 } .oxbow { fill: #1f6feb } .peer { fill: #59636e }
  .range { stroke: #e6edf3 }
}
"""


class Result(NamedTuple):
    system: str
    median: float
    low: float
    high: float


def results(page: str, section: str, row: str) -> list[Result]:
    """Oxbow's and the peer's result, from the first table of a section."""
    lines = page.partition(f"\n## {section}\n")[2].partition("\n#")[0].splitlines()
    table = [line.strip("| ").split(" | ") for line in lines if line.startswith("| ")]
    matches = [cells for cells in table if cells[0].startswith(row)]
    if len(matches) != 1:
        sys.exit(f'performance.md: {len(matches)} rows of "{section}" start with "{row}"; update PANELS')
    found = []
    for system, cell in zip(table[0][1:3], matches[0][1:3], strict=True):
        numbers = re.fullmatch(r"([\d.]+) \(([\d.]+)-([\d.]+)\)", cell.replace(",", ""))
        if not numbers:
            sys.exit(f'performance.md: "{cell}" in "{section}" is not of the form "median (low-high)"')
        found.append(Result(system, float(numbers[1]), float(numbers[2]), float(numbers[3])))
    return found


def bar(result: Result, y: int, scale: float) -> Iterator[str]:
    kind = "oxbow" if result.system == "Oxbow" else "peer"
    low, high = BARS_LEFT + result.low * scale, BARS_LEFT + result.high * scale
    yield f'<rect class="{kind}" x="{BARS_LEFT}" y="{y}" width="{result.median * scale:.0f}" height="{BAR_HEIGHT}"/>'
    yield f'<path class="range" d="M{low:.0f} {y + 4}v6m0 -3H{high:.0f}m0 -3v6"/>'
    yield f'<text x="{high + 6:.0f}" y="{y + 12}">{result.system} {result.median:g}</text>'


def chart(page: str) -> str:
    shapes, y = [], 0
    for title, rows in PANELS.items():
        pairs = {label: results(page, section, row) for label, section, row in rows}
        scale = BARS_WIDTH / max(result.high for pair in pairs.values() for result in pair)
        shapes.append(f'<text class="title" x="16" y="{y + 26}">{title}</text>')
        y += 40
        for label, (oxbow, peer) in pairs.items():
            shapes.append(f'<text x="16" y="{y + 20}">{label}</text>')
            shapes += [*bar(oxbow, y, scale), *bar(peer, y + BAR_HEIGHT + 2, scale)]
            y += 2 * BAR_HEIGHT + 14
    shapes.append(f'<text x="16" y="{y + 16}">Bars are medians of three rounds, and lines are their ranges.</text>')
    size = f'width="{WIDTH}" height="{y + 32}"'
    start = f'<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {WIDTH} {y + 32}">'
    return "\n".join([start, f"<style>{STYLE}</style>", f'<rect class="page" {size} rx="6"/>', *shapes, "</svg>\n"])


if __name__ == "__main__":
    (DOCS / "images/comparison.svg").write_text(chart((DOCS / "start/performance.md").read_text()))
