"""The expectations that a scenario has stated with `session.expect`, and that did not hold."""

from typing import Any

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.leaked_cuts import Leak, find_leak
from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict, facts_of

NAME = "expectations"
EXPECTATION, EXPECTATION_FAILED = "expectation", "expectation-failed"
IN_TIME = "in_time"
TERM_FORGOTTEN, VOTE_FORGOTTEN, OWN_VOTE_GIVEN_AWAY = "term-forgotten", "vote-forgotten", "own-vote-given-away"
VOTERS_DIFFER, REMOVAL_LOST = "voters-differ", "removal-lost"
NAMES = (EXPECTATION_FAILED, TERM_FORGOTTEN, VOTE_FORGOTTEN, OWN_VOTE_GIVEN_AWAY, VOTERS_DIFFER, REMOVAL_LOST)
"""The anomalies that a failed expectation can be."""


def check_expectations(timeline: Timeline) -> list[Verdict]:
    """Return an invalid verdict if the run has `expectation` lines, and otherwise none.

    An expectation does not count after a cut of its scenario that may have leaked. The leak makes the run unknown.
    """
    leak = find_leak(timeline)
    lines = (line for line in timeline.lines(EXPECTATION) if not _rests_on_leak(line, leak))
    anomalies = tuple(_anomaly(line, timeline) for line in lines)
    if anomalies and all(map(is_timeout, anomalies)):
        because = tuple(anomaly.because[0] for anomaly in anomalies)
        return [Verdict(NAME, {Axis.LIVENESS: Finding(False, because)}, anomalies)]
    return [safety_verdict(NAME, anomalies)] if anomalies else []


def is_timeout(anomaly: Anomaly) -> bool:
    """Return whether an anomaly says only that a user's scenario has waited in vain. That breaks liveness."""
    return anomaly.name == EXPECTATION_FAILED and IN_TIME in anomaly.details


def _rests_on_leak(line: Line, leak: Leak | None) -> bool:
    return leak is not None and any(cut.start_ns <= line.time_ns for cut in leak.cuts_within(line.value.get("within")))


def is_expectation(anomaly: Anomaly) -> bool:
    """Return whether the anomaly is a failed expectation, whatever its name."""
    return facts_of(anomaly).kind == EXPECTATION_FAILED


def _anomaly(line: Line, timeline: Timeline) -> Anomaly:
    """Return the anomaly. `since_ns` in its details is when its scenario began, and 0 outside of a scenario."""
    value = JsonObject.of(line.value)
    name = value.text("anomaly") if value.text("anomaly") in NAMES else EXPECTATION_FAILED
    file, number, message = value.text("file"), value.whole("line"), value.text("message")
    because = f"The expectation in {file}:{number} failed: {message}" if name == EXPECTATION_FAILED else f"{message}."
    scenario = timeline.faults.get(str(value.get("within")))
    details: dict[str, Any] = {
        "file": file,
        "line": number,
        "message": message,
        "at_s": round(line.time_ns / 1e9, 3),
        "since_ns": 0 if scenario is None else scenario.start_ns,
        **{key: dict(value.child(key)) for key in ("statuses", "members") if key in value},
    }
    if value.get(IN_TIME):
        details[IN_TIME] = True
        starts_ns = (fault.start_ns for fault in timeline.faults.values() if fault.landed and fault.step is None)
        details["last_fault_ns"] = max((each for each in starts_ns if each <= line.time_ns), default=None)
    facts = Facts(kind=EXPECTATION_FAILED, nodes=tuple(value.texts("nodes")), time_ns=line.time_ns)
    return Anomaly(name, (because,), details=details, facts=facts)
