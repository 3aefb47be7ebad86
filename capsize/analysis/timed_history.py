"""The verdict on a bare history of a class with timers or events. No run has made sure that it tests them fairly."""

from dataclasses import replace

from capsize.checker.liveness import limits
from capsize.checker.spec.model import SpecModel
from capsize.checker.timers.coverage import lack_of_timers
from capsize.history.cluster.clock_changes import Skip, skips
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict

FAR_LENGTHS, FAR_MARGIN_S = 3, 60.0
"""The class says nothing about a skip of more than this many times its longest timer, and the margin."""


def with_limits_of_time(verdict: Verdict, history: History, model: SpecModel) -> Verdict:
    """Return "unknown" if no timer was tested, or if each wrong answer follows a skip that the class does not need."""
    timeline = Timeline.of(history)
    if (lack := lack_of_timers(verdict, timeline)) is not None:
        return replace(verdict, axes={**verdict.axes, **lack.axes})
    if not verdict.anomalies or timeline.lines(limits.LINE) or not model.longest_timer_s:
        return verdict  # a run skips that far only if its adapter or its schedule says so
    far = [skip for skip in skips(history) if skip.seconds > FAR_LENGTHS * model.longest_timer_s + FAR_MARGIN_S]
    if not all(any(_spans(anomaly, skip, history) for skip in far) for anomaly in verdict.anomalies):
        return verdict
    reason = (
        f"an answer is wrong after a skip of {far[0].seconds:,g} s, but the longest timer of {model.name} has "
        f"{model.longest_timer_s:,g} s; if the server drops idle objects, describe that with a timer"
    )
    return replace(verdict, axes={Axis.SAFETY: Finding("unknown", (reason,))}, anomalies=())


def _spans(anomaly: Anomaly, skip: Skip, history: History) -> bool:
    """Return whether the anomaly is a wrong answer after the skip, about an object from before it."""
    return (
        anomaly.name == "not-linearizable"
        and any((op.return_ns or 0) >= skip.start_ns for op in anomaly.operations)
        and any(op.call_ns <= skip.end_ns and anomaly.key in (None, op.key) for op in history)
    )
