"""The page of a hunt: its findings, its progress, and which faults were tested in which state of the cluster."""

import json
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from capsize.analysis.coverage_point import (
    WORDS,
    CoveragePoint,
    point_of_count,
    points_of_result,
)
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.diagnosis.catalog import anomaly_name, meaning_of_finding
from capsize.errors import StoreError
from capsize.history.cluster.crash_points import KnownPoints
from capsize.history.json_object import JsonObject
from capsize.history.store import ISSUE
from capsize.report.crash_points import point_table
from capsize.report.serve.confined import Absent, Confined
from capsize.text.formatting import command_line, visible

HUNT, FINDINGS = "hunt.json", "findings"
WIDTH, HEIGHT = 720, 180


@dataclass(frozen=True, slots=True)
class Matrix:
    """The number of runs by fault and state of the cluster."""

    states: tuple[str, ...]
    rows: Mapping[str, Mapping[str, int]]
    """Fault -> state -> runs, for the faults that were injected."""
    untested: tuple[tuple[str, str | None], ...]
    """Each fault with a leadership that only other faults met, or with None if it was never injected."""

    @property
    def never(self) -> list[str]:
        """Return the untested combinations: one sentence for each leadership."""
        faults: dict[str, list[str]] = {}
        for fault, leadership in self.untested:
            faults.setdefault(f" while {leadership}" if leadership else "", []).append(fault)
        return [f"Never injected{when}: {', '.join(names)}." for when, names in sorted(faults.items())]


def matrix(situations: Mapping[CoveragePoint, int], faults: Iterable[str] = ()) -> Matrix:
    """Return the matrix of all situations that name a fault.

    >>> kill, ring = CoveragePoint("", "kill", "two"), CoveragePoint("", "ring", "one")
    >>> matrix({kill: 2, ring: 1}, ["halves"]).never[:2]
    ['Never injected: halves.', 'Never injected while one node leads: kill.']
    """
    rows: dict[str, Counter[str]] = {fault: Counter() for fault in faults}
    tested: set[tuple[str, str]] = set()
    for point, runs in situations.items():
        if point.fault and point.leadership and point.state:
            fault = visible(point.fault, 200)
            rows.setdefault(fault, Counter())[visible(point.state, 200)] += runs
            tested.add((fault, visible(WORDS.get(point.leadership, point.leadership), 200)))
    rows = dict(sorted(rows.items()))
    leaderships = sorted({leadership for _, leadership in tested})
    untested = tuple(
        (fault, leadership)
        for fault, row in rows.items()
        for leadership in (leaderships if row else [None])
        if (fault, leadership) not in tested
    )
    states = tuple(sorted({state for row in rows.values() for state in row}))
    return Matrix(states, {fault: row for fault, row in rows.items() if row}, untested)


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
    situations = Counter[CoveragePoint]()
    for line in _lines(store, name, "learned.jsonl"):
        if "cell" in line:
            situations[point_of_count(line)] += int(line["trials"])
    for line in _lines(store, name, "generation.jsonl"):
        situations.update(points_of_result(line))
    tried = JsonObject.of(store.object(name, HUNT)).child("tried")
    return hunt | {
        "crash_points": point_table(KnownPoints.from_json(tried.get("crash_points"))),
        "generated": _generated(tried.child("generated")),
        "situations": situations,
        "matrix": matrix(situations, hunt["faults"]),
        "curve": _curve(hunt["points"]),
    }


def _generated(stored: JsonObject) -> dict[str, Any] | None:
    """Return what the generated scenarios have covered; None if the hunt has none."""
    if not (values := stored.children("values")):
        return None
    shares = {
        name: (stored.child(name).whole("covered") or 0, stored.child(name).whole("possible") or 0)
        for name in ("pairs", "triples")
    }
    rows = [
        (visible(row.text("part"), 40), visible(row.text("value"), 40), row.whole("played"), row.whole("reached"))
        for row in values
    ]
    return {**shares, "rows": rows}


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
            "faults": len(
                data["faults"] if "faults" in data else best.get("trial", data.get("trial"))["schedule"]["steps"]
            ),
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
