"""A possible cause of an early or a late timer: what happened between its command and the wrong answer."""

from capsize.history.cluster.clock_changes import skips_in, wall_shifts
from capsize.history.cluster.last_restarts import last_restarts
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Anomaly


def describe_timer_cause(anomaly: Anomaly, history: History) -> str | None:
    """Return a sentence for a timer's anomaly; None for any other, or if the history does not know its leaders."""
    timeline = Timeline.of(history)
    if "timer" not in anomaly.details or not anomaly.operations or not timeline.leaders:
        return None
    period = range(anomaly.operations[0].call_ns, (anomaly.operations[-1].return_ns or 0) + 1)
    restarts_ns = [time_ns for time_ns, _ in last_restarts(timeline)]
    restarts_ns += [fault.start_ns for fault in timeline.landed() if fault.facts.kills]
    effect = "does not start the timer again"
    if anomaly.name == "early-timer":  # the answers would be the same
        effect = "lacks what the timer would have removed, or loses part of the timer's time"
    if any(shift.start_ns < period.stop and period.start <= shift.end_ns for shift in wall_shifts(history)):
        return "the timer follows a wall clock, which a fault had shifted"
    if any(time_ns in period for time_ns in restarts_ns):
        return f"a restarted node or a new leader {effect}"
    is_skipped = any(skip.start_ns in period for skip in skips_in(timeline))
    if is_skipped and anomaly.name == "early-timer":
        return "the timer is too short, or a periodic task ended it when time skipped"
    if any(leader.time_ns in period for leader in timeline.leaders[1:]):
        return f"a new leader {effect}"
    mistake = "an older timer is still active" if anomaly.name == "early-timer" else "it is never started"
    return f"no restart or election came in between: the timer's length is wrong, or {mistake}"
