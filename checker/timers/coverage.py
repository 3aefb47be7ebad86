"""Which promises about time a history has tested, and when that is too little for a verdict."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from capsize.checker.linearizability.outcome import TimeFigures, TimerFigures
from capsize.checker.spec.timers import WATCH
from capsize.checker.timers.lines import LINE, PHASE
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.operation import Value
from capsize.history.verdict import Axis, Finding, Verdict
from capsize.text.formatting import count


def time_figures(objects: Mapping[Value, TimeFigures], history: History) -> dict[str, Any]:
    """Return the figures `timers` and `events` of a verdict."""
    kinds: dict[tuple[str, float], list[TimerFigures]] = {}
    for each in objects.values():
        for timer in each.timers:
            kinds.setdefault((timer.method, timer.seconds), []).append(timer)
    received = sum(each.received for each in objects.values())
    lateness = next((each.lateness for each in objects.values() if each.lateness), None)
    return {
        "timers": {
            "started": sum(map(len, kinds.values())),
            "seen": sum(timer.is_seen for timers in kinds.values() for timer in timers),
            "kinds": [_kind_figures(kinds[kind]) for kind in sorted(kinds)],
            **({"late_unless_elected": lateness} if lateness else {}),
        },
        "events": {
            "received": received,
            "undelivered_keys": [key for key, each in objects.items() if each.has_undelivered and each.is_watched],
            "tested": received > 0,
            **_failed_watches(history),
        },
    }


def _failed_watches(history: History) -> dict[str, Any]:
    """Count the objects of which no watch has succeeded, if there are any."""
    watches = [op for op in history if op.f == WATCH] if WATCH in history.words else []
    keys = {op.key for op in watches}
    failed = keys - {op.key for op in watches if op.outcome == "ok"}
    return {"watched_objects": len(keys), "failed_objects": len(failed)} if failed else {}


def _kind_figures(timers: Sequence[TimerFigures]) -> dict[str, Any]:
    """Timers that ran in time prove nothing while another one of their kind was left overdue."""
    late = max((timer.late for timer in timers if timer.late is not None), default=None)
    seen, in_time = sum(timer.is_seen for timer in timers), sum(timer.is_in_time for timer in timers)
    overdue = sum(timer.is_overdue for timer in timers)
    return {
        "method": timers[0].method,
        "seconds": timers[0].seconds,
        "late": late,
        "started": len(timers),
        "seen": seen,
        "in_time": in_time,
        "overdue": overdue,
        "tested": seen > 0 if late is None else in_time > 0 and not overdue,
    }


def lack_of_timers(verdict: Verdict, timeline: Timeline, *, is_owed: bool = True) -> Verdict | None:
    """Return "unknown" if a valid check of linearizability has tested no deadline or no event, or has left one open.

    Without `is_owed`, only an open one counts: another test of the run has to test them.
    """
    reasons = tuple(_lacks(JsonObject.of(verdict.figures), timeline, is_owed)) if verdict.valid is True else ()
    return Verdict("timers", {Axis.COVERAGE: Finding("unknown", reasons)}) if reasons else None


def _lacks(figures: JsonObject, timeline: Timeline, is_owed: bool) -> Iterator[str]:
    timers, events = figures.child("timers"), figures.child("events")
    if lateness := timers.text("late_unless_elected"):
        yield f"{lateness}. An election may have started the timer again; give the adapter `status`, which shows that"
    elif not is_owed:
        return
    elif (started := timers.whole("started")) and not timers.whole("seen"):
        yield (
            f"none of {count(started, 'timer')} was seen to run; "
            "add a timer of a few seconds, and a query that shows its effect"
        )
    else:
        kinds = [kind for kind in timers.children("kinds") if kind.number("late") is not None]
        # Only a run can be expected to ask right after a deadline.
        evidence = "in_time" if timeline.lines(LINE) else "seen"
        if kinds and not any(kind.whole(evidence) and not kind.whole("overdue") for kind in kinds):
            yield f"no deadline of a timer was tested: {_why_untested(kinds, timeline)}"
        if events.array("undelivered_keys") and not events.whole("received"):
            yield "no event was tested: the class emitted some, but no watch got one; see what the client answers"


def _why_untested(kinds: Sequence[JsonObject], timeline: Timeline) -> str:
    for kind in kinds:
        if kind.whole("overdue"):
            return (
                f"{kind.text('method')} after {kind.number('seconds'):g} s was overdue, but a fault, an election or a "
                "failed request may have delayed it; try --faults none"
            )
    if timeline.lines(LINE) and timeline.began_ns(PHASE) is None:
        return "the run ended before it waited for them"
    return "add a timer of a few seconds with `late`, and a query that shows its effect"
