"""Which nodes had taken a snapshot when the idle cluster was restarted."""

from __future__ import annotations

from collections.abc import Iterator

from capsize.checker.survival.stages import STEP
from capsize.history.cluster.node_status import integer
from capsize.history.cluster.timeline import Timeline


def nodes_with_snapshot(timeline: Timeline, restart_ns: int) -> set[str]:
    """Return the nodes that had a snapshot before the restart whose line has this time.

    The line of a step is written when the step is over, so the line before it says when the step began at the earliest.
    """
    began_ns = max((line.time_ns for line in timeline.lines(STEP) if line.time_ns < restart_ns), default=0)
    return {node for time_ns, node in _snapshots(timeline) if time_ns <= began_ns}


def _snapshots(timeline: Timeline) -> Iterator[tuple[int, str]]:
    """Yield each time by which a node is known to have had a snapshot, with that node."""
    for fault in timeline.faults.values():
        if fault.landed and fault.facts.snapshots:
            yield from ((fault.start_ns, node) for node in fault.targets)
    for status in timeline.statuses:
        if integer(status.line.get("base_index")):
            yield status.time_ns, status.node
