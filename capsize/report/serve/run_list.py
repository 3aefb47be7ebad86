"""The runs and campaigns of a store as rows to search, filter and sort. Unchanged files are not read again."""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import cached_property, partial
from threading import Lock
from typing import Any

from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.errors import StoreError
from capsize.history.health_figures import HealthFigures
from capsize.history.json_object import JsonObject
from capsize.history.store import CAMPAIGNS, HISTORY, REPORT, RUN, VERDICT
from capsize.report.checklist import scenarios_played
from capsize.report.serve.confined import Confined
from capsize.report.stored_run import StoredRun
from capsize.report.text import faults_landed
from capsize.text.formatting import command_line, name_text, visible

log = logging.getLogger(__name__)
STATES = ("invalid", "unknown", "valid", "running", "not judged", "unreadable")
"""States of a run, the most severe first."""
FRESH_S = 15.0
"""A run on another machine is running if its history changed within this time."""


@dataclass(frozen=True)
class RunRow:
    """One run of the list. Its texts are escaped for display."""

    name: str
    run_id: str
    state: str
    started: str = ""
    system: str = ""
    workload: str = ""
    faults: tuple[str, ...] = ()
    options: str = ""
    seed: int | None = None
    operations: int | None = None
    landed: str = ""
    anomalies: tuple[tuple[str, int], ...] = ()
    missing: tuple[str, ...] = ()
    because: str = ""
    backend: str = ""
    nodes: int | None = None
    limit_s: float | None = None
    repeat: str = ""
    campaign: str = ""
    commit: str = ""
    has_report: bool = False

    @cached_property
    def words(self) -> str:
        """What a search looks through."""
        words = [*self.path, self.state, self.system, self.workload, *self.faults, self.options, f"seed {self.seed}"]
        words += [self.started, self.backend, self.campaign, self.commit, *dict(self.anomalies), self.because]
        return " ".join(words).lower()

    @property
    def path(self) -> tuple[str, str]:
        return self.name, self.run_id

    @property
    def hunt(self) -> str:
        """The name of its hunt, which is the folder of all its runs; "" if it belongs to none."""
        return self.name if self.campaign == self.name else ""

    @property
    def severity(self) -> int:
        """Its rank by state; 0 is the most severe."""
        return STATES.index(self.state)

    @property
    def anomaly_count(self) -> int:
        return sum(number for _, number in self.anomalies)


SORTS: dict[str, Callable[[RunRow], Any]] = {
    "started": lambda row: (row.started or row.run_id, row.run_id),
    "verdict": lambda row: row.severity,
    "name": lambda row: (row.name, row.run_id),
    "system": lambda row: (row.system, row.options, row.workload),
    "workload": lambda row: (row.workload, row.system),
    "faults": lambda row: row.faults,
    "seed": lambda row: -1 if row.seed is None else row.seed,
    "operations": lambda row: -1 if row.operations is None else row.operations,
    "anomalies": lambda row: (row.anomaly_count, row.anomalies),
}


class Catalogue:
    """The rows of one store."""

    def __init__(self, store: Confined) -> None:
        self.store = store
        self._known: dict[tuple[str, str], tuple[Any, RunRow]] = {}
        self._lock = Lock()

    def rows(self) -> list[RunRow]:
        """Return every run, newest first."""
        rows = (self.row(name, run_id) for name in self.store.names() for run_id in self.store.names(name))
        return sorted(filter(None, rows), key=SORTS["started"], reverse=True)

    def run(self, name: str, run_id: str) -> StoredRun:
        return StoredRun.of(partial(self.store.read, name, run_id), f"{name}/{run_id}/")

    def row_at(self, folder: str) -> RunRow | None:
        """Return the run in `folder`, which is "name/run_id"; None if there is none."""
        parts = folder.split("/")
        return self.row(*parts) if len(parts) == 2 else None

    def row(self, name: str, run_id: str) -> RunRow | None:
        """Return one run, or None if it does not exist."""
        run_mark = self.store.mark(name, run_id, RUN)
        if run_mark[0] < 0:
            return None
        marks = (run_mark, self.store.mark(name, run_id, VERDICT), self.store.mark(name, run_id, REPORT)[0] >= 0)
        has_verdict = marks[1][0] >= 0
        with self._lock:
            known = self._known.get((name, run_id))
        if known is not None and known[0] == marks and (has_verdict or known[1].state != "running"):
            return known[1]
        try:
            row = self._read(name, run_id, has_report=marks[2])
        except Exception:  # a damaged file must not hide the other runs
            log.exception("%s/%s could not be read", name, run_id)
            row = RunRow(name, run_id, "unreadable", has_report=marks[2])
        with self._lock:
            self._known[name, run_id] = (marks, row)
        return row

    def _read(self, name: str, run_id: str, *, has_report: bool) -> RunRow:
        run = self.run(name, run_id)
        facts, verdict = run.facts, run.verdict
        config, health = facts.child("config"), HealthFigures.of(verdict.figures)
        faults = config.array("faults")
        if config.get("schedule") and "kinds" in facts:  # a hunt's config lists the faults of all its runs
            faults = list(dict.fromkeys([*scenarios_played(verdict), *facts.texts("kinds")]))
        names = Counter(visible(anomaly.name, 60) for anomaly in verdict.anomalies)
        reasons = [
            *run.problems,
            run.root_cause.sentence,
            *(why for axis in verdict.axes.values() for why in axis.because),
        ]
        options = config.child("options") | {f"then {key}": value for key, value in config.child("then").items()}
        return RunRow(
            name,
            run_id,
            "running" if run.state == "not judged" and self._goes_on(name, run_id, facts) else run.state,
            started=name_text(facts.get("started_at"), 40),
            system=name_text(config.get("system"), 60),
            workload=name_text(config.get("workload"), 60),
            faults=tuple(name_text(word, 60) for word in faults[:40]),
            options=" ".join(f"{visible(key, 40)}={name_text(value, 80)}" for key, value in options.items()),
            seed=facts.whole("seed"),
            operations=health.operations,
            landed=faults_landed(verdict) if health.faults else "",
            anomalies=tuple(names.most_common(20)),
            missing=tuple(axis for axis, finding in verdict.axes.items() if finding.valid == "unknown"),
            because=visible(next(filter(None, reasons), ""), 300) or name_text(facts.get("error"), 2000),
            backend=name_text(facts.child("backend").get("name"), 40),
            nodes=len(facts.array("nodes")) or None,
            limit_s=None if (limit := config.number("time_limit_s")) is None else float(limit),
            repeat=name_text(facts.get("repeat"), 2000),
            campaign=name_text(facts.get("campaign"), 80),
            commit=name_text(facts.get("commit"), 40),
            has_report=has_report,
        )

    def _goes_on(self, name: str, run_id: str, facts: JsonObject) -> bool:
        """Return whether a run without a verdict is still running."""
        owner = ProcessIdentity.parse(facts.text("owner"))
        if owner is not None and owner.here():
            return owner.alive()
        return time.time() - self.store.mark(name, run_id, HISTORY)[1] / 1e9 < FRESH_S

    def campaigns(self) -> list[dict[str, Any]]:
        """Return the campaigns, newest first."""
        files = [name for name in self.store.names(CAMPAIGNS, folders=False) if name.endswith(".json")]
        return [campaign for name in reversed(files) if (campaign := self.campaign(name.removesuffix(".json")))]

    def campaign(self, name: str) -> dict[str, Any] | None:
        """Return one campaign: its runs, the runs that could not start, and counts; None if it does not exist.

        Its file is written when the first run ends. Until then, its runs are found by the campaign that they name.
        """
        rows: list[RunRow] = []
        failed: list[tuple[str, str]] = []
        try:
            data = self.store.object(CAMPAIGNS, f"{name}.json")
        except StoreError as error:
            data, failed = JsonObject(), [("", str(error))]
        if data is None:
            rows = [row for row in self.rows() if row.campaign == name]
            if not rows:
                return None
            data = JsonObject()
        for run in data.children("runs"):
            if found := [
                row for folder in run.texts("clusters") or [run.text("folder")] if (row := self.row_at(folder))
            ]:
                rows += found
            elif "error" in run:
                failed.append((name_text(run.get("repeat"), 2000), name_text(run.get("error"), 1000)))
        owner = ProcessIdentity.parse(data.text("owner"))
        planned, done = data.whole("planned"), len(data.array("runs"))
        return {
            "name": name,
            "started": name_text(data.get("started_at"), 40),
            "planned": planned,
            "done": done,
            "rows": rows,
            "failed": failed,
            "families": [
                {key: name_text(row.get(key) or "", 1000) for key in ("system", "family", "needs")}
                | {"landed": str(row.whole("landed") or 0)}
                for row in data.children("families")
            ],
            "states": Counter(row.state for row in rows),
            "goes_on": any(row.state == "running" for row in rows)
            or (owner is not None and owner.alive() and (planned is None or done < planned)),
            "anomalies": Counter(word for row in rows for word, _ in row.anomalies),
            "operations": sum(row.operations or 0 for row in rows),
            "command": command_line(data.get("argv")),
        }


def choose(
    rows: Iterable[RunRow],
    *,
    text: str = "",
    states: Iterable[str] = (),
    system: str = "",
    workload: str = "",
    fault: str = "",
    campaign: str = "",
    sort: str = "-started",
) -> list[RunRow]:
    """Return the rows that match all filters and every word of `text`, sorted ("-name": descending)."""
    wanted, words = set(states), text.lower().split()
    matching = [
        row
        for row in rows
        if (not wanted or row.state in wanted)
        and (not system or row.system == system)
        and (not workload or row.workload == workload)
        and (not fault or fault in row.faults)
        and (not campaign or row.campaign == campaign)
        and all(word in row.words for word in words)
    ]
    key = SORTS.get(sort.removeprefix("-"), SORTS["started"])
    return sorted(matching, key=key, reverse=sort.startswith("-"))
