"""Which unknown results a busy machine can cause. A further try excuses no other unknown result."""

from pathlib import Path

from capsize.analysis import scenario_results
from capsize.checker.cluster import crashed, trouble
from capsize.checker.cluster.health import was_not_undone
from capsize.checker.failure_reasons import REASONS, reason_of
from capsize.checker.liveness import progress
from capsize.checker.liveness.service import MAY_BE_HONEST
from capsize.errors import BackendError, CapsizeError, Starved
from capsize.history import load_history, store
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation
from capsize.history.verdict import Axis, Verdict

DOUBTS = {
    Axis.COVERAGE: {"health", scenario_results.FIGURE},
    Axis.LIVENESS: {"health", progress.NAME},
    Axis.HARNESS: {"health", trouble.NAME, crashed.NAME, "evidence"},
}
"""The checkers whose doubts say only that something came too late, or that the machine was in trouble."""


def can_cause_error(error: CapsizeError) -> bool:
    """Return whether a busy machine can keep a test from running in this way. A server that panics is no such case."""
    return isinstance(error, BackendError | Starved) or crashed.HOST_LACKED.search(str(error)) is not None


def can_cause_doubts(verdict: Verdict, folder: Path) -> bool:
    """Return whether a busy machine can cause all doubts of the unknown verdict of the test in `folder`."""
    doubts = [(axis, reason, checker) for axis in Axis for reason, checker in verdict.reasons(axis)]
    if any(checker not in DOUBTS.get(axis, ()) or MAY_BE_HONEST in reason for axis, reason, checker in doubts):
        return False
    if any(each.kind is trouble.Kind.LINKS for each in trouble.troubles_of(verdict)):
        return False
    if JsonObject.of(verdict.figures).child("health").get("unknown_replies"):
        return False
    history = load_history(folder / store.HISTORY, strict=False)
    timeline = Timeline.of(history)
    for fault in timeline.faults.values():  # the server did not take a member back, or had no leader for that
        if was_not_undone(fault, timeline) or any(line.value.get("refused") for line in fault.errors):
            return False
    return not _has_lasting_refusal(list(history))


def _has_lasting_refusal(operations: list[Operation]) -> bool:
    """Return whether an error of the server's own ended a final read, or a type of operation that never succeeded."""
    served = {op.f for op in operations if op.outcome == "ok"}
    read = {(op.node, op.key) for op in operations if op.outcome == "ok" and op.meta.get("final")}
    read_anywhere, usual = {key for _, key in read}, {reason for reason, _ in REASONS}
    for op in operations:
        is_read = (op.node, op.key) in read or (op.meta.get("refused") and op.key in read_anywhere)
        is_lasting = op.f not in served or (op.meta.get("final") and not is_read)
        if is_lasting and op.error and not op.meta.get("not_leader") and reason_of(op.error) not in usual:
            return True
    return False
