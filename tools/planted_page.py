"""Write bench/planted/README.md from the recipes and the figures in bench/planted/."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "bench"))

from findings_pages import ROOT, linked
from planted_servers import PlantedBug, Server, excluded, found_by, found_by_campaign, recipes, recorded

PAGE = ROOT / "bench" / "planted" / "README.md"
HEAD = """# Regression suite: bugs planted in etcd and NATS

Each row is one bug, planted alone in a released server. A model chose the bugs from published reports about this or
another system. **capsize was tuned on them**, so the scores show that it still finds these bugs, and not how likely it
is to find yours. For that, see
[the bugs that it was not tuned on](../../docs/results.md#bugs-that-capsize-was-not-tuned-on).

The rows show which check finds each bug, in one measurement with release 0.5 or earlier.
[Results](../../docs/results.md#regression-suites) has the totals, which were measured later.

```
$ python bench/planted_servers.py --only {example} --campaign
```
This builds the server and makes up to three default runs, with the seeds 1, 2 and 3. It also makes a default campaign.
A bug counts as found if a run is invalid, with an anomaly that the unchanged server did not show in such runs.
The table names the anomalies, and the time to find them. capsize found a `library-…` anomaly by simulating the server's
Raft library. Runs find less on a busy machine. The recipes are in this folder.
"""


def page(systems: Sequence[tuple[Server, Sequence[PlantedBug]]], figures: Mapping[str, Any]) -> str:
    """Return the page with a table for each server that was measured."""
    parts: list[str] = []
    example = ""
    for server, mistakes in systems:
        measured = [item for item in mistakes if item.name in figures]
        if not measured:
            continue
        example = example or measured[0].name
        known, late = excluded(server, figures.get(f"{server.system}-released", {}))
        anomalies = {item.name: found_by(figures[item.name]["runs"], known) for item in measured}
        parts.append(f"\n## {server.system} {server.version}\n")
        parts += _control(server, figures)
        parts += _reservations(anomalies, late)
        parts.append("| bug | published | default runs | default campaign |\n|---|---|---|---|")
        for item in measured:
            row = figures[item.name]
            found = f"{_runs(row, known)} | {_campaign(row, known, late)}"
            parts.append(f"| `{item.name}`<br>{item.says} | {item.published} | {found} |")
    return linked(HEAD.format(example=example) + "\n".join(parts) + "\n")


def _control(server: Server, figures: Mapping[str, Any]) -> list[str]:
    """Return a paragraph on the unchanged server, if that was measured."""
    row = figures.get(f"{server.system}-released")
    if row is None:
        return []
    runs = [*row["runs"], *row.get("campaign", ())[1:]]
    names = ", ".join(f"`{name}`" for name in found_by(runs))
    invalid = sum(bool(run.get("found")) for run in runs)
    shows = f", with {names}" if names else ""
    text = f"The unchanged server was called invalid in {invalid} of {len(runs)} runs{shows}."
    if server.known:
        names = ", ".join(f"`{name}`" for name in server.known)
        text += f" In further runs it showed {names}."
    return [f"{text}\n"]


def _reservations(anomalies: Mapping[str, Sequence[str]], unchanged: Sequence[str]) -> list[str]:
    """Return a paragraph for each kind of weaker evidence. `anomalies` has what default runs found, by bug."""
    found = {bug: names for bug, names in anomalies.items() if names}
    paragraphs: list[str] = []
    if simulated := sum(all(name.startswith("library-") for name in names) for names in found.values()):
        paragraphs.append(f"Default runs found {simulated} of these bugs only in the simulated library.\n")
    if doubtful := ", ".join(f"`{bug}`" for bug, names in found.items() if set(names) <= set(unchanged)):
        paragraphs.append(
            f"Counted, although the unchanged server shows the same anomalies in a campaign: {doubtful}.\n"
        )
    return paragraphs


def _runs(row: Mapping[str, Any], known: Iterable[str]) -> str:
    runs = row["runs"]
    names = ", ".join(f"`{name}`" for name in found_by(runs, known))
    seconds = sum(run.get("seconds", 0) for run in runs)
    return f"{names}, {seconds} s" if names else f"not in {len(runs)} runs"


def _campaign(row: Mapping[str, Any], known: Iterable[str], late: Iterable[str]) -> str:
    if "campaign" not in row:
        return "not run"
    names = ", ".join(f"`{name}`" for name in found_by_campaign(row["campaign"], known, late))
    return names or f"not in {len(row['campaign'])} runs"


if __name__ == "__main__":
    PAGE.write_text(page(list(recipes()), recorded()), encoding="utf-8")
