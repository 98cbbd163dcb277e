"""Writes the table into bench/wide/README.md, and its headline rows into the README."""

import re
from pathlib import Path

from drivers import ROOT
from servers import Failed

PAGE, README = ROOT / "bench/wide/README.md", ROOT / "README.md"
BEGIN, END = "<!-- cargo xtask bench wide -->", "<!-- end of wide -->"
HEAD = "| work | compared with | measure | kunci | the other | ratio | rounds | aim |\n| --- | --- | --- |" + " ---: |" * 5

# The README's rows, which all measure a rate: the work as the table names it, and as the README does.
HEADLINES = {
    "native: lock, 16 callers": "16 callers, each with its own lock",
    "native: hand-off, 16 callers": "16 callers that queue for one lock",
    "HTTP: lock, 16 callers": "16 callers over HTTP, each with its own lock",
    "etcd client: lock, 64 callers": "etcd's own client, 64 callers",
    "etcd client: lock, 1 caller": "etcd's own client, 1 caller",
    "Curator: lock, 64 callers": "Curator, 64 callers, each with its own lock",
    "Curator: mutex on one name, 10 callers": "Curator, 10 callers that queue for one lock",
    "Redisson: hand-off on one name, 10 callers": "Redisson, 10 callers that wait for one lock",
}


def check() -> None:
    """Fails if a page has no place for its figures, so that no run is measured in vain."""
    for page in (PAGE, README):
        if not re.search(f"{BEGIN}.*{END}", page.read_text(), re.DOTALL):
            raise Failed(f"found no markers {BEGIN} and {END} in {page}")


def write(setup: str, table: str) -> None:
    replace_figures(PAGE, f"{setup}\n\n{table}")
    replace_figures(README, headlines(table))


def headlines(table: str) -> str:
    rows = {cells[0]: cells for line in table.splitlines() if (cells := line.removeprefix("| ").split(" | "))}
    lines = ["| cycles a second | compared with | kunci | the other | ratio |", "| --- | --- | ---: | ---: | ---: |"]
    for work, title in HEADLINES.items():
        _, beside, _, own, other, ratio, *_ = rows[work]
        lines.append(f"| {title} | {beside} | {own} | {other} | {ratio} |")
    return "\n".join(lines)


def replace_figures(page: Path, figures: str) -> None:
    before, _, rest = page.read_text().partition(BEGIN)
    page.write_text(f"{before}{BEGIN}\n\n{figures}\n\n{END}{rest.partition(END)[2]}")
