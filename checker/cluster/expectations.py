"""The expectations that a user's scenario has stated with `session.expect`, and that did not hold."""

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.leaked_cuts import Leak, find_leak
from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Facts, Verdict

NAME = "expectations"
EXPECTATION, EXPECTATION_FAILED = "expectation", "expectation-failed"
IN_TIME = "in_time"


def check_expectations(timeline: Timeline) -> list[Verdict]:
    """Return an invalid verdict if the run has `expectation` lines, and otherwise none.

    An expectation does not count after a cut of its scenario that may have leaked. The leak makes the run unknown.
    """
    leak = find_leak(timeline)
    anomalies = tuple(_anomaly(line) for line in timeline.lines(EXPECTATION) if not _rests_on_leak(line, leak))
    return [safety_verdict(NAME, anomalies)] if anomalies else []


def _rests_on_leak(line: Line, leak: Leak | None) -> bool:
    return leak is not None and any(cut.start_ns <= line.time_ns for cut in leak.cuts_within(line.value.get("within")))


def _anomaly(line: Line) -> Anomaly:
    value = JsonObject.of(line.value)
    details = {"file": value.text("file"), "line": value.whole("line"), "message": value.text("message")}
    because = f"The expectation in {details['file']}:{details['line']} failed: {details['message']}"
    if value.get(IN_TIME):
        details[IN_TIME] = True
    facts = Facts(kind=EXPECTATION_FAILED, time_ns=line.time_ns)
    return Anomaly(
        EXPECTATION_FAILED, (because,), details={**details, "at_s": round(line.time_ns / 1e9, 3)}, facts=facts
    )
