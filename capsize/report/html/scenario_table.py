"""The scenarios on the page: their table, and their spans on the timeline."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from capsize.analysis.scenario_results import Outcome, Unplayed
from capsize.history.cluster.schedule_steps import begun_scenarios
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.store import REPORT
from capsize.report.checklist import Row, checklist, checklist_notes, failure_groups, totals
from capsize.report.html.timeline.bands import grouped
from capsize.report.html.timeline.faults import FaultRow
from capsize.report.stored_run import StoredRun
from capsize.text.formatting import visible

SIGNS = {"passed": "✓", "failed": "✗", "ignored": "✗", "unknown": "?"}
STYLES = {"passed": "valid", "failed": "invalid", "unknown": "unknown"}


@dataclass(frozen=True, slots=True)
class TableRow:
    """One scenario. It has a `band` on this page's timeline, or a `link` to the page of another cluster, or neither."""

    row: Row
    sign: str
    style: str
    sentence: str
    band: int | None
    link: str | None


@dataclass(frozen=True, slots=True)
class ScenarioTable:
    """`failures` has the names of the scenarios for each kind of failure."""

    totals: str
    rows: list[TableRow]
    failures: dict[str, list[str]]
    notes: list[str]
    has_clusters: bool


def scenario_table(run: StoredRun, faults: Sequence[FaultRow]) -> ScenarioTable | None:
    """Return the table; None for a run without scenarios."""
    if not (rows := checklist([run.verdict])):
        return None
    number = _number(run)
    bands = {group[0].name: index for index, group in reversed([*enumerate(grouped(faults))]) if group[0].step}
    shown: list[TableRow] = []
    for row in rows:
        is_here = row.result.cluster == number
        has_link = not is_here and row.folder is not None and row.result.unplayed is None
        shown.append(
            TableRow(
                row,
                SIGNS.get(row.word, "–"),
                STYLES.get(row.word, "quiet"),
                visible(row.result.reason or "", 600) if row.result.outcome == Outcome.FAILED else "",
                bands.get(row.name) if is_here else None,
                f"../{quote(str(row.folder), safe='')}/{REPORT}" if has_link else None,
            )
        )
    notes = [text for _, text in checklist_notes(run.verdict)]
    has_clusters = any(row.folder is not None for row in rows)
    has_ended = any(row.result.unplayed == Unplayed.ENDED for row in rows)
    if "cluster" in run.facts and not has_clusters and (number > 1 or has_ended):
        notes.append(f"This page has only cluster {number} of its run; the page of the first failure lists all")
    failures = {kind: [*dict.fromkeys(row.name for row in failed)] for kind, failed in failure_groups(rows).items()}
    return ScenarioTable(totals(rows), shown, failures, notes, has_clusters)


def scenario_spans(run: StoredRun, history: History) -> list[list[Any]]:
    """Return start and end in microseconds, name and result of each scenario that began on this cluster."""
    words = {row.name: row.word for row in checklist([run.verdict]) if row.result.cluster == _number(run)}
    return [
        [each.start_ns // 1000, (each.over_ns or history.last_ns) // 1000, name, words.get(name, "missed")]
        for each in begun_scenarios(Timeline.of(history))
        for name in [visible(each.name)]
    ]


def _number(run: StoredRun) -> int:
    return run.facts.child("cluster").whole("number") or 1
