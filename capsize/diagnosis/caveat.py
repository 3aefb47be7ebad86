"""Says that a failure may not be the server's bug: a correct server may not survive its fault or its restart,
and a stall may rest on an inference.
"""

import re

from capsize.checker.explain.stalls import ASSUMPTIONS
from capsize.diagnosis.answering_node import AnsweringNodes
from capsize.diagnosis.exposure import exposure_ns
from capsize.history.cluster.clock_changes import skips
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly
from capsize.text.joining import joined

REFUSES_TO_BEGIN = re.compile(r"(?i)already|bootstrap|\bjoin|new cluster")
"""How a server says that it will not found or join a cluster again."""


def describe_caveat(history: History, anomaly: Anomaly | None, *, is_simulated: bool) -> str | None:
    """Return a sentence about the faults with a caveat that may have led to the anomaly; None if there is none.

    A simulated library has neither a real disk nor real timers, so there only the loss of synced data counts.
    """
    caveats: dict[str, str] = {}
    for fault in Timeline.of(history).faults.values():
        facts = fault.facts
        if facts.caveat is None or fault.skipped or (is_simulated and not facts.may("damages")):
            continue
        if anomaly is None or not _was_answered_before(anomaly, fault.start_ns):
            caveats[fault.name] = facts.caveat
    if not caveats:
        sentences = _repeated_arguments(anomaly) or _inferences(anomaly), _after_skip(history, anomaly)
        return "; ".join(filter(None, sentences)) or None
    (name, caveat), *others = caveats.items()
    sentence = f"a correct server may fail, too: {name} {caveat}"
    return f"{sentence}; the run also had {joined([name for name, _ in others])}" if others else sentence


def _after_skip(history: History, anomaly: Anomaly | None) -> str | None:
    """Return a sentence if the nodes' clocks skipped while the object may have been damaged."""
    if not (of_run := skips(history)):
        return None
    if anomaly is not None:
        exposed = exposure_ns(history, anomaly, AnsweringNodes(Timeline.of(history)))
        if not any(skip.start_ns < exposed.stop and exposed.start <= skip.end_ns for skip in of_run):
            return None
    return "this came after a skip of time; to see whether it needs one, repeat the run with --skip-faults skip-time"


def _repeated_arguments(anomaly: Anomaly | None) -> str | None:
    """Return a sentence if a node refused a restart with the arguments of `founding` or `joining`.

    Beside any other crash, this advice could hide a bug.
    """
    details = JsonObject({} if anomaly is None else anomaly.details)
    if not (key := details.text("repeats")) or not REFUSES_TO_BEGIN.search(details.text("error")):
        return None
    return f"each restart gets `{key}` again; if that is only for a first start, write `{key}_once` instead"


def _inferences(anomaly: Anomaly | None) -> str | None:
    """Return what capsize has assumed for a stall, and how to override it."""
    assumed = () if anomaly is None else JsonObject(anomaly.details).child("stall").texts("assumes")
    return "; ".join(ASSUMPTIONS[name] for name in assumed if name in ASSUMPTIONS) or None


def _was_answered_before(anomaly: Anomaly, time_ns: int) -> bool:
    """Return whether the anomaly consists of answers alone, and all of them came before that time."""
    if anomaly.events or not anomaly.operations:
        return False
    return all(op.return_ns is not None and op.return_ns < time_ns for op in anomaly.operations)
