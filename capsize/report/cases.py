"""What a report says about the cases of a class: which events each has met, and how to close the gaps."""

from __future__ import annotations

import textwrap
from dataclasses import dataclass

from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict
from capsize.text.formatting import visible

MAX_TEXT = 300
TITLES = {
    "leader-change": "change of leader",
    "snapshot-restart": "restart from a snapshot",
}
TO_CAUSE = {
    "leader-change": "the leader never changed; add the fault kill-leader",
    "restart": "no node was restarted; add the fault kill-all",
    "snapshot-restart": "no node was restarted after a known snapshot; give the adapter `snapshot`, and allow kills",
    "installed-snapshot": "no follower was seen to need a snapshot; let the server keep fewer log entries behind a "
    "snapshot, and use the faults snapshot and partition:long",
    "upgrade": "no node was upgraded; raise --time-limit",
    "deposed-leader": "no leader was paused or cut off; add the fault pause-process:isolated or isolate-leader",
    "lagging-follower": "no follower was kept behind; add the fault partition:long",
    "lost-answer": "every command got an answer; add the fault kill-leader or lose-replies",
}


@dataclass(frozen=True, slots=True)
class CaseRow:
    """`cells` has, for each event, whether the case met it; None if the two cannot meet."""

    name: str
    changes: bool
    example: str
    source: str
    cells: list[bool | None]


@dataclass(frozen=True, slots=True)
class CaseTable:
    """`gaps` has the title of each event that some case did not meet, with advice."""

    summary: str
    titles: list[str]
    rows: list[CaseRow]
    gaps: list[tuple[str, str]]


def case_notes(verdict: Verdict) -> list[str]:
    """Return the line for the terminal; none if the workload is no class."""
    if JsonObject.of(verdict.figures.get("cases")).get("has_scripts") is False:
        return ["not counted: that needs independent objects, and commands with bodies"]
    if (table := case_table(verdict)) is None:
        return []
    return [f"{table.summary}; the report shows the gaps" if table.gaps else table.summary]


def case_table(verdict: Verdict) -> CaseTable | None:
    """Return the table of cases and events; None if the run had no scripts."""
    figures = JsonObject.of(verdict.figures.get("cases"))
    if not (total := figures.whole("total")):
        return None
    events = figures.texts("events")
    titles = [visible(TITLES.get(event, event.replace("-", " ")), MAX_TEXT) for event in events]
    rows = [_row(case, events) for case in figures.children("cases")]
    gaps = [
        (titles[column], _advice(event, figures))
        for column, event in enumerate(events)
        if any(row.cells[column] is False for row in rows)
    ]
    summary = f"{figures.whole('tested') or 0} of {total} combinations of cases and events were tested"
    return CaseTable(summary, titles, rows, gaps)


def _row(case: JsonObject, events: list[str]) -> CaseRow:
    lines, met = case.children("lines"), case.child("events")
    texts = textwrap.dedent("\n".join(line.text("text").expandtabs(4) for line in lines)).split("\n")
    source = "\n".join(
        f"{line.whole('line') or 0:>3}  {text[:MAX_TEXT]}" for line, text in zip(lines, texts, strict=False)
    )
    return CaseRow(
        visible(case.text("name"), MAX_TEXT),
        case.get("changes") is True,
        visible(case.text("example"), MAX_TEXT),
        source,
        [met[event] is True if event in met else None for event in events],
    )


def _advice(event: str, figures: JsonObject) -> str:
    if event in figures.texts("happened") or event not in TO_CAUSE:
        advice = f"run longer, hunt, or concentrate on it with --aim {visible(event, MAX_TEXT)}"
        if event == "installed-snapshot":
            return f"{advice}; if only the leader serves, give the adapter `transfer_leadership`"
        return advice
    if event in ("leader-change", "deposed-leader") and figures.get("has_leaders") is False:
        return "capsize does not know which node leads the objects; that needs `status`, and a single Raft group"
    if event == "installed-snapshot" and figures.get("has_base_index") is False:
        return (
            "capsize cannot see whether a follower installed a snapshot; add `base_index` to the status, and let the "
            "server keep only a few log entries behind a snapshot"
        )
    return TO_CAUSE[event]
