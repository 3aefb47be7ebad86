"""Which fault led to which election."""

from collections.abc import Sequence

from capsize.history.cluster.active_faults import ActiveFault
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History

MAX_AFTER_HEAL_NS = 3_000_000_000
"""An election that comes later than this after a heal is not due to that fault."""


def elections_by_fault(history: History) -> dict[ActiveFault, int]:
    """Return for each fault that led to an election when the new leader was first seen."""
    faults = [fault for fault in Timeline.of(history).landed() if not fault.facts.is_harmless]
    elections: dict[ActiveFault, int] = {}
    previous = None
    for leader in Timeline.of(history).leaders:
        if leader.node is None or (
            previous is not None and (leader.node, leader.term) == (previous.node, previous.term)
        ):
            continue
        old_leader = None if previous is None else previous.node
        cause = _cause([fault for fault in faults if fault not in elections], old_leader, leader.time_ns)
        if cause is not None:
            elections[cause] = leader.time_ns
        previous = leader
    return elections


def _cause(faults: Sequence[ActiveFault], old_leader: str | None, elected_ns: int) -> ActiveFault | None:
    """Return the fault behind an election: one that hit the old leader and still lasted, else the last such one.

    If none hit the old leader, a fault that still lasted may have taken its majority.
    """
    begun = [fault for fault in faults if fault.start_ns < elected_ns]
    active = [fault for fault in begun if fault.end_ns is None or fault.end_ns >= elected_ns]
    recent = [fault for fault in begun if 0 < elected_ns - (fault.end_ns or elected_ns) <= MAX_AFTER_HEAL_NS]
    hit_the_leader = [fault for fault in (*active, *reversed(recent)) if old_leader in fault.targets]
    return next(iter(hit_the_leader or active), None)
