"""Where and when an anomaly happened: the logs and the timeline of a page open there."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from capsize.diagnosis.kinds import CAUSE
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Diagnosis, facts_of


@dataclass(frozen=True, slots=True)
class Focus:
    """Where and when an anomaly happened. At `at_ns` it showed: an answer was wrong, or a stall began."""

    nodes: tuple[str, ...]
    start_ns: int
    at_ns: int
    end_ns: int
    cause_ns: int | None = None
    """When its cause began."""
    cause: str = "a node stops serving"
    """What happened then."""


def focus_of(anomaly: Anomaly, diagnosis: Sequence[Diagnosis] = ()) -> Focus | None:
    """Return the nodes and times of an anomaly, the node that was wrong first; None if it has no time.

    `diagnosis` is given for the run's first anomaly: it adds the nodes of the cause, and when that began.
    """
    details, facts = JsonObject(anomaly.details), facts_of(anomaly)
    wrong, stall = details.child("wrong"), details.child("stall")
    times = [time_ns for op in anomaly.operations for time_ns in (op.call_ns, op.return_ns) if time_ns is not None]
    times += [round(at_s * 1e9) for event in anomaly.events if (at_s := JsonObject(event).number("at_s")) is not None]
    candidates = (wrong.whole("return_ns"), facts.time_ns, max(times, default=None))
    at_ns = next((time_ns for time_ns in candidates if time_ns is not None), None)
    if at_ns is None:
        return None
    times += [at_ns, stall.whole("end_ns") or at_ns]
    cause = JsonObject.of(next((line.details for line in diagnosis if line.kind in CAUSE), None))
    cause_ns = cause.whole("from_ns")
    nodes = [wrong.text("node"), *facts.nodes, *cause.texts("nodes"), *(op.node for op in reversed(anomaly.operations))]
    nodes += [event.get("node") for event in anomaly.events]
    focus = Focus(tuple(dict.fromkeys(str(node) for node in nodes if node)), min(times), at_ns, max(times), cause_ns)
    if (fault_ns := details.whole("last_fault_ns")) is not None:  # since then, an expectation has only waited
        return replace(focus, start_ns=fault_ns, cause_ns=fault_ns, cause="the last fault before the failure")
    return focus
