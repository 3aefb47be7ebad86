"""The scenarios on the page of a test: their table, and their spans on the timeline."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from capsize.history.cluster.schedule_steps import begun_scenarios
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.report.checklist import Row, checklist, nodes_asked
from capsize.report.html.timeline.bands import grouped
from capsize.report.html.timeline.faults import FaultRow
from capsize.report.stored_run import StoredRun
from capsize.text.formatting import visible

SIGNS = {"passed": "✓", "failed": "✗", "unknown": "?"}
STYLES = {"passed": "valid", "failed": "invalid", "unknown": "unknown"}


@dataclass(frozen=True, slots=True)
class TableRow:
    """One scenario. It has a `band` on the timeline if it has begun."""

    row: Row
    sign: str
    style: str
    band: int | None


@dataclass(frozen=True, slots=True)
class ScenarioTable:
    """`note` says which nodes were asked at the end."""

    rows: list[TableRow]
    note: str


def scenario_table(run: StoredRun, faults: Sequence[FaultRow]) -> ScenarioTable | None:
    """Return the table; None for a test without scenarios."""
    bands = {group[0].name: index for index, group in reversed([*enumerate(grouped(faults))]) if group[0].step}
    rows = [
        TableRow(row, SIGNS.get(row.word, "–"), STYLES.get(row.word, "quiet"), bands.get(row.name))
        for row in checklist(run.verdict)
    ]
    return ScenarioTable(rows, nodes_asked(run.verdict)) if rows else None


def scenario_spans(run: StoredRun, history: History) -> list[list[Any]]:
    """Return start and end in microseconds, name and result of each scenario that began."""
    words = {row.name: row.word for row in checklist(run.verdict)}
    return [
        [each.start_ns // 1000, (each.over_ns or history.last_ns) // 1000, name, words.get(name, "missed")]
        for each in begun_scenarios(Timeline.of(history))
        for name in [visible(each.name)]
    ]
