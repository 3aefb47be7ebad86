"""The page of a hunt: its findings, its progress, and which faults were tested in which state of the cluster."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.diagnosis.catalog import anomaly_name, meaning_of_finding
from capsize.errors import StoreError
from capsize.history.store import ISSUE
from capsize.report.serve.confined import Absent, Confined
from capsize.text.formatting import command_line, visible

HUNT, FINDINGS = "hunt.json", "findings"
WHILE = " while "
"""Separates the fault from the state of the cluster in the sentence of a situation."""
ANSWER_SITUATION = "a client was told: "
"""Begin of situations that quote a server's answer, which may contain "while"."""
WIDTH, HEIGHT = 720, 180


@dataclass(frozen=True, slots=True)
class Matrix:
    """The number of runs by fault and state of the cluster."""

    states: tuple[str, ...]
    rows: Mapping[str, Mapping[str, int]]
    """Fault -> state -> runs."""

    @property
    def never(self) -> list[str]:
        """Return the untested combinations as sentences; states are reduced to their leadership."""
        leads = sorted({_leads(state) for state in self.states})
        return [
            f"{fault} was never injected while {state}." if row else f"{fault} was never injected."
            for fault, row in self.rows.items()
            for state in (leads if row else ("",))
            if state not in map(_leads, row)
        ]


def _leads(state: str) -> str:
    return state.partition(",")[0]


def matrix(situations: Mapping[str, int], faults: Iterable[str] = ()) -> Matrix:
    """Return the matrix of all situations that name a fault.

    >>> matrix({"kill of all while nobody leads": 2, "ring of all while one leads": 1}, ["halves"]).never[:2]
    ['halves was never injected.', 'kill was never injected while one leads.']
    """
    rows: dict[str, Counter[str]] = {fault: Counter() for fault in sorted(faults)}
    for sentence, runs in situations.items():
        struck, found, state = sentence.partition(WHILE)
        if found and not sentence.startswith(ANSWER_SITUATION):
            rows.setdefault(struck.partition(" of ")[0], Counter())[state] += runs
    return Matrix(tuple(sorted({state for row in rows.values() for state in row})), dict(sorted(rows.items())))


def hunts(store: Confined) -> list[dict[str, Any]]:
    """Return the hunts of a store for the list, newest first."""
    found: list[dict[str, Any]] = []
    for name in store.names():
        try:
            hunt = _hunt(store, name)
        except StoreError as error:
            hunt = {"name": name, "about": "", "started": "", "status": str(error), "goes_on": False}
            hunt |= {"findings": [], "readable": False}
        found += [hunt] if hunt is not None else []
    return sorted(found, key=lambda hunt: hunt["started"], reverse=True)


def hunt_page(store: Confined, name: str) -> dict[str, Any] | None:
    """Return the data of a hunt's page, or None. Raises StoreError if a newer capsize wrote the hunt."""
    hunt = _hunt(store, name)
    if hunt is None:
        return None
    situations = Counter[str]()
    for line in _lines(store, name, "learned.jsonl"):
        if "cell" in line:
            situations[visible(str(line["cell"]), 200)] += int(line["trials"])
    for line in _lines(store, name, "generation.jsonl"):
        situations.update(visible(str(cell), 200) for cell in line.get("cells", {}))
    return hunt | {
        "situations": situations,
        "matrix": matrix(situations, hunt["faults"]),
        "curve": _curve(hunt["points"]),
    }


def _hunt(store: Confined, name: str) -> dict[str, Any] | None:
    data = store.object(name, HUNT)
    if data is None:
        return None
    owner = ProcessIdentity.parse(data.text("owner"))
    return {
        "name": name,
        "about": visible(data.text("about"), 200),
        "started": data.text("started_at"),
        "status": visible(data.text("status"), 400),
        "command": command_line(data.get("argv")),
        "goes_on": owner is not None and owner.alive(),
        "findings": list(_findings(store, name)),
        "points": data.get("curve", []),
        "faults": data.texts("faults"),
        "ignored": data.get("ignored", {}),
        "verdicts": data.get("verdicts", {}),
        "missing": visible(data.text("missing"), 400),
        "readable": True,
    }


def _findings(store: Confined, name: str) -> Iterable[dict[str, Any]]:
    for folder in store.names(name, FINDINGS):
        data = store.object(name, FINDINGS, folder, "finding.json")
        if data is None or store.mark(name, FINDINGS, folder, ISSUE)[0] < 0:  # not completely written yet
            continue
        best, title = data["smallest"] or data["first"], anomaly_name(str(data["name"]))
        yield {
            "name": visible(title, 100),
            "means": visible(str(data.get("sentence") or meaning_of_finding(title)), 300),
            "status": visible(str(data["status"]), 100),
            "runs": int(data["runs"]),
            "open": bool(data["open"]),
            "faults": len(best["trial"]["schedule"]["steps"]),
            "evidence": str(best["evidence"]) or folder,
            "issue": store.read(name, FINDINGS, folder, ISSUE).decode("utf-8", "replace"),
        }


def _lines(store: Confined, *parts: str) -> Iterable[dict[str, Any]]:
    """Yield the JSON objects of a file up to the first incomplete line."""
    try:
        lines = store.read(*parts).splitlines()
    except Absent:
        return
    for line in lines:
        try:
            yield json.loads(line)
        except ValueError:
            return


def _curve(points: list[list[float]]) -> str:
    """Return the curve of situations over runs as points of an SVG; "" for fewer than two points."""
    if len(points) < 2:
        return ""
    runs, most = max(point[0] for point in points) or 1, max(point[1] for point in points) or 1
    drawn = [(0.0, 0.0), *((point[0] / runs, point[1] / most) for point in points)]
    return " ".join(f"{x * WIDTH:.1f},{HEIGHT - y * HEIGHT:.1f}" for x, y in drawn)
