"""Decides whether a run without an anomaly may still show the bug of a finding.

A replay must not skip such a run. If the bug itself makes runs unknown, only the lucky runs would count.
"""

from capsize.checker.cluster import crashed, readmission
from capsize.checker.liveness.service import MODE
from capsize.checker.liveness.stall import STALLS
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Verdict


def suspicion_of(anomaly: str, verdict: Verdict, timeline: Timeline) -> str | None:
    """Return what may be the `anomaly` in this run: an exit, a hint or a stall that the checkers could not prove."""
    if verdict.valid is True:
        return None
    reasons = [reason for reason, _ in verdict.reasons(Axis.SAFETY)]
    reasons += [reason for reason, checker in verdict.reasons(Axis.HARNESS) if checker == crashed.NAME]
    if anomaly in STALLS:
        reasons += _signs_of_stall(verdict, timeline)
    return next(iter(reasons), None)


def _signs_of_stall(verdict: Verdict, timeline: Timeline) -> list[str]:
    if "interrupted" in timeline.phases:  # its last checks are missing in any case
        return ["the run was interrupted after a stall had begun"] if MODE in timeline.words else []
    reasons = [reason for reason, _ in verdict.reasons(Axis.LIVENESS)]
    reasons += [reason for reason, checker in verdict.reasons(Axis.COVERAGE) if checker == readmission.NAME]
    final_reads = JsonObject.of(verdict.figures).child("health").child("final_reads")
    asked, answered, refused = (final_reads.whole(name) or 0 for name in ("asked", "answered", "refused"))
    if answered + refused < asked:
        reasons.append("some final reads got no answer")
    return reasons
