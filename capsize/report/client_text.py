"""What a verdict says about the user's client: the replies that it did not know, and whether it is a suspect."""

import shlex
from collections.abc import Mapping
from typing import Any

from capsize.config import GIVEN
from capsize.diagnosis.root_cause.consequences import DISKS
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.health_figures import HealthFigures
from capsize.history.json_object import JsonObject
from capsize.history.unknown_replies import MEANINGS, UNDECIDED
from capsize.history.verdict import Anomaly, Verdict
from capsize.text.formatting import count, terminal_line
from capsize.text.wrapping import wrapped

MAX_REPLIES = 8


def unknown_reply_notes(verdict: Verdict) -> list[tuple[str, list[str]]]:
    """Return a sentence for each client file, with a line for each reply that it did not know."""
    notes: list[tuple[str, list[str]]] = []
    for file, replies in HealthFigures.of(verdict.figures).unknown_replies.items():
        sentence = (
            f"{file} did not know the replies to {count(replies.total(), 'request')}. Add these lines to its REPLIES, "
            f"with {MEANINGS} as {UNDECIDED}; the doctor finds out which"
        )
        notes.append((sentence, [f"{UNDECIDED} {pattern}" for pattern in replies]))
    return notes


def client_lines(verdict: Verdict, run: Mapping[str, Any]) -> list[str]:
    """Return those notes for the terminal; without any, a pointer to the doctor if some operation never worked."""
    lines: list[str] = []
    for sentence, replies in unknown_reply_notes(verdict):
        if (more := len(replies) - MAX_REPLIES) > 0:
            replies[MAX_REPLIES:] = [f"… and {more:,} more, in the report"]
        lines += [*wrapped("  client  ", sentence), *(f"            {terminal_line(each)}" for each in replies)]
    if lines:
        return [*lines, f"  doctor  {terminal_line(_doctor(run))}"]
    health = HealthFigures.of(verdict.figures)
    never = [f for f, by in health.outcomes.items() if not by["ok"] and f not in health.failed_without_leader]
    if never and verdict.valid == "unknown" and _has_own_client(run):
        return wrapped("  client  ", f"no {never[0]} succeeded, {_suspect(run)}")
    return []


def early_failure_caveat(verdict: Verdict, run: Mapping[str, Any], history: History) -> str | None:
    """Return a sentence if the user's own client saw the run fail before its first fault."""
    timeline = Timeline.of(history)
    faults_ns = [fault.start_ns for fault in timeline.faults.values() if not fault.skipped]
    first_ns = min([*faults_ns, timeline.began_ns("survival") or history.last_ns + 1])  # that phase restarts nodes
    if _has_own_client(run) and any(_clients_saw_before(each, first_ns, timeline) for each in verdict.anomalies):
        return f"the run failed before any fault, {_suspect(run)}"
    return None


def _clients_saw_before(anomaly: Anomaly, time_ns: int, timeline: Timeline) -> bool:
    if anomaly.name in DISKS:  # the disks show these, and no client does
        return False
    if (end_ns := JsonObject(anomaly.details).child("stall").whole("end_ns")) is not None:
        return end_ns < time_ns and not timeline.had_no_leader(end_ns, end_ns)
    answers_ns = [op.return_ns for op in anomaly.operations if op.return_ns is not None and op.outcome == "ok"]
    return bool(answers_ns) and max(answers_ns) < time_ns


def _has_own_client(run: Mapping[str, Any]) -> bool:
    """Only the run of a user's own adapter records `missing_hooks`."""
    return bool(run.get("client")) or "missing_hooks" in run


def _suspect(run: Mapping[str, Any]) -> str:
    return f"so your client is a suspect: check it with `{_doctor(run)}`"


def _doctor(run: Mapping[str, Any]) -> str:
    config = JsonObject.of(run.get("config"))
    workload = ["--workload", config.text("workload")] if "workload" in config.texts(GIVEN) else []
    return shlex.join(["capsize", "doctor", config.text("system"), *workload])
