"""The figures on which combinations of cases and events a run has tested. A gap changes no verdict."""

from __future__ import annotations

import contextlib
import linecache
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Any

from capsize.checker.cases.events import reports_base_index, stale_periods
from capsize.checker.cases.exploration import Exploration
from capsize.checker.cases.replay import Combination, Replay
from capsize.checker.cases.script import Event
from capsize.checker.cases.tracing import Case
from capsize.checker.models.model import SpecError
from capsize.checker.spec.model import SpecModel
from capsize.history.cluster.script_lines import scripted_objects
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import INFO, History

FIGURE = "cases"
MAX_OBJECTS = 3000
"""Of a long run, no more objects are replayed."""


def count_combinations(
    history: History, model: SpecModel, exploration: Exploration, events: Sequence[Event]
) -> dict[str, Any]:
    """Return the table of cases and `events` as JSON. It counts the objects of scripts, not the random load."""
    timeline = Timeline.of(history)
    replay = Replay(model, timeline)
    possible = {(script.case, event) for event in events for script in exploration.scripts(event).values()}
    with model.shared.watched():
        tested = possible - _gaps(history, replay, exploration, possible)
    happened = {each.event for each in replay.spanned} | {each.event for each, _ in stale_periods(timeline)}
    happened |= {Event.COLLISION, Event.DEADLINE}
    if (history.columns.outcome == INFO).any():
        happened.add(Event.LOST_ANSWER)
    shortest = exploration.scripts(Event.RESTART)
    return {
        "tested": len(tested),
        "total": len(possible),
        "events": [event.value for event in events if any(each is event for _, each in possible)],
        "happened": sorted(event.value for event in happened),
        "has_leaders": bool(timeline.leaders),
        "has_base_index": reports_base_index(timeline),
        "cases": [
            {
                "name": name,
                "changes": case.changes,
                "example": str(shortest[f"{name}.1"]),
                "lines": _source(case),
                "events": {event.value: (case, event) in tested for event in events if (case, event) in possible},
            }
            for case, name in exploration.names.items()
        ],
    }


def _gaps(
    history: History, replay: Replay, exploration: Exploration, possible: Collection[Combination]
) -> set[Combination]:
    """Return the combinations that no object has tested. Objects that cannot close a gap are passed over."""
    gaps, scripts, replayed = set(possible), scripted_objects(Timeline.of(history)), 0
    planned = {f"{event}:{exploration.names[case]}": (case, event) for case, event in possible}
    for key, part in history.by_key():
        if key not in scripts or replayed >= MAX_OBJECTS:
            continue
        calls_ns, lacking = part.columns.call_ns, {event for _, event in gaps}
        first_ns, last_ns = int(calls_ns.min()), int(calls_ns.max())
        if (
            planned.get(scripts[key].partition(".")[0]) in gaps
            or (Event.LOST_ANSWER in lacking and (part.columns.outcome == INFO).any())
            or any(
                first_ns < each.start_ns and each.end_ns < last_ns for each in replay.spanned if each.event in lacking
            )
        ):
            replayed += 1
            with contextlib.suppress(SpecError):  # the check of the operations reports it, if it matters
                gaps -= replay.combinations(list(part))
    return gaps


def _source(case: Case) -> list[dict[str, Any]]:
    return [
        {"file": Path(file).name, "line": line, "text": linecache.getline(file, line).rstrip()}
        for file, line in sorted(case.lines)
    ]
