"""The time in which an object may have been damaged. A crash point or a skip outside it explains nothing."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from capsize.diagnosis.answering_node import AnsweringNodes, answered_ns, wrong_answer
from capsize.diagnosis.stall_states import last_progress
from capsize.diagnosis.suspect_scenarios import shown_ns
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly

RECENT_NS = 5 * 10**9
"""A stall or a crash has no object; a skip of time that is older than this is not named for it."""
OF_REGISTERS, OVERWRITES = ("stale-read", "lost-write"), ("write", "put", "delete")


class Exposure(NamedTuple):
    """When an event can have caused an anomaly: on the node that went wrong, and on any node."""

    own: range
    anywhere: range
    made_ns: int = 0
    """When its key was first used."""


def exposure_of(history: History, anomaly: Anomaly, answering: AnsweringNodes) -> Exposure:
    """Return the periods of an anomaly. Without a key, only the recent past of other nodes counts."""
    if (wrong := wrong_answer(anomaly)) is None:
        at_ns, progress = shown_ns(anomaly), last_progress(Timeline.of(history), anomaly)
        until_ns = history.last_ns if at_ns is None else at_ns
        if progress:
            still_ns, behind_ns = progress[0].time_ns, progress[0].behind_ns
            return Exposure(range(still_ns - RECENT_NS, max(until_ns, behind_ns) + 1), range(still_ns, behind_ns + 1))
        recent = range(0 if at_ns is None else at_ns - RECENT_NS, until_ns + 1)
        # The node of a crash may have had its damage for long. A stall after the last heal may have begun much earlier.
        is_dated = JsonObject(anomaly.details).child("stall").get("final") is False
        return Exposure(recent if is_dated else range(until_ns + 1), recent, recent.start)
    own, of_object = exposure_ns(history, anomaly, answering), list(history.only(wrong.key))
    made_ns = min(op.call_ns for op in (*anomaly.operations, *of_object[:1]))
    if "timer" in anomaly.details:
        return Exposure(own, own, own.start)
    since_ns = next((op.call_ns for op in _right_answers(of_object, wrong)), made_ns)
    return Exposure(own, range(since_ns, own.stop), made_ns)


def _right_answers(of_object: Sequence[Operation], wrong: Operation) -> Iterator[Operation]:
    """Yield the earlier answers to the same request, the latest first.

    One with the same result as the wrong one does not count, because it may have been correct by chance.
    """
    alike = (op for op in reversed(of_object) if (op.f, op.value, op.outcome) == (wrong.f, wrong.value, "ok"))
    return (op for op in alike if answered_ns(op) < wrong.call_ns and op.result != wrong.result)


def exposure_ns(history: History, anomaly: Anomaly, answering: AnsweringNodes) -> range:
    """Return the period in which the object of the wrong answer may have been damaged.

    It ends with the wrong answer. It begins when the same node last answered the same request correctly, or else when
    the object was first used. A write that this node has acknowledged also begins it, as it replaces all that was
    before. For a timer, the period begins with the command that started the timer.
    """
    if (wrong := wrong_answer(anomaly)) is None:
        at_ns = shown_ns(anomaly)
        return range(history.last_ns + 1) if at_ns is None else range(at_ns - RECENT_NS, at_ns + 1)
    since_ns = min(op.call_ns for op in anomaly.operations)
    if "timer" not in anomaly.details:
        of_object = list(history.only(wrong.key))
        since_ns, node = min([since_ns, *(op.call_ns for op in of_object[:1])]), answering.of(wrong)
        since_ns = next((op.call_ns for op in _right_answers(of_object, wrong) if answering.of(op) == node), since_ns)
        if anomaly.name in OF_REGISTERS:
            writes = (op for op in anomaly.operations if op.outcome == "ok" and op.f in OVERWRITES)
            since_ns = max([since_ns, *(op.call_ns for op in writes if op is not wrong and answering.of(op) == node)])
    return range(since_ns, answered_ns(wrong) + 1)
