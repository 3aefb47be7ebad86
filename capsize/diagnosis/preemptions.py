"""Names the goroutines that the simulator preempted in a failed run: where each one stopped, and for how long."""

from collections.abc import Iterator

from capsize.diagnosis.kinds import line
from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.columns import History
from capsize.history.verdict import Diagnosis
from capsize.text.formatting import seconds

PREEMPTED = "preempted"
MAX_NAMED = 3
"""A shrunk run has no more. Of many, most have nothing to do with the anomaly."""
MAX_FRAMES = 3


def describe_preemptions(history: History) -> Iterator[Diagnosis]:
    """Yield a line for each preemption, or one for all if there are many."""
    faults = Timeline.of(history).faults.values()
    landed = [
        fault for fault in faults if fault.facts.layer == "goroutine" and fault.landed and fault.plan.get("stack")
    ]
    if len(landed) > MAX_NAMED:
        yield line(PREEMPTED, f"{len(landed)} times; the report lists them. A hunt removes those that are not needed.")
        return
    for fault in landed:
        yield line(PREEMPTED, _describe(fault), {"nodes": list(fault.targets), "stack": fault.plan["stack"]})


def _describe(fault: RecordedFault) -> str:
    end_ns = fault.time_ns("heal")
    until = "on" if end_ns is None else f"to {seconds(end_ns)}"
    stack = ", called by ".join(map(str, fault.plan["stack"][:MAX_FRAMES]))
    return f"On {', '.join(fault.targets)}, from {seconds(fault.start_ns)} {until}, in {stack}."
