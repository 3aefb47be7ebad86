"""The time in which an object may have been damaged. A crash point or a skip outside it explains nothing."""

from __future__ import annotations

from capsize.diagnosis.answering_node import AnsweringNodes, answered_ns, wrong_answer
from capsize.diagnosis.suspect_scenarios import shown_ns
from capsize.history.columns import History
from capsize.history.verdict import Anomaly

RECENT_NS = 5 * 10**9
"""A stall or a crash has no object; a skip of time that is older than this is not named for it."""


def exposure_ns(history: History, anomaly: Anomaly, answering: AnsweringNodes) -> range:
    """Return the period in which the object of the wrong answer may have been damaged.

    It ends with the wrong answer. It begins when the same node last answered the same request correctly, or else when
    the object was first used. An earlier answer with the same result as the wrong one does not count, because it may
    have been correct by chance. For a timer, the period begins with the command that started the timer.
    """
    if (wrong := wrong_answer(anomaly)) is None:
        at_ns = shown_ns(anomaly)
        return range(history.last_ns + 1) if at_ns is None else range(at_ns - RECENT_NS, at_ns + 1)
    since_ns = min(op.call_ns for op in anomaly.operations)
    if "timer" not in anomaly.details:
        of_object = list(history.only(wrong.key))
        since_ns, node = min([since_ns, *(op.call_ns for op in of_object[:1])]), answering.of(wrong)
        alike = (op for op in reversed(of_object) if (op.f, op.value, op.outcome) == (wrong.f, wrong.value, "ok"))
        right = (op for op in alike if answered_ns(op) < wrong.call_ns and op.result != wrong.result)
        since_ns = next((op.call_ns for op in right if answering.of(op) == node), since_ns)
    return range(since_ns, answered_ns(wrong) + 1)
