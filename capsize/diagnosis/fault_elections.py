"""Which fault led to which election."""

from __future__ import annotations

from collections.abc import Sequence

from capsize.diagnosis.recorded import LandedFault, landed_faults
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.text.formatting import visible

MAX_AFTER_HEAL_NS = 3_000_000_000
"""An election that comes later than this after a heal is not due to that fault."""


def elections_by_fault(history: History) -> dict[LandedFault, int]:
    """Return for each fault that led to an election when the new leader was first seen."""
    faults = [fault for fault in landed_faults(history) if not fault.facts.is_harmless]
    elections: dict[LandedFault, int] = {}
    previous = None
    for leader in Timeline.of(history).leaders:
        if leader.node is None or (
            previous is not None and (leader.node, leader.term) == (previous.node, previous.term)
        ):
            continue
        old_leader = visible(previous.node) if previous and previous.node else None
        cause = _cause([fault for fault in faults if fault not in elections], old_leader, leader.time_ns)
        if cause is not None:
            elections[cause] = leader.time_ns
        previous = leader
    return elections


def _cause(faults: Sequence[LandedFault], old_leader: str | None, elected_ns: int) -> LandedFault | None:
    """Return the fault behind an election: one that hit the old leader and still lasted, else the last such one.

    If none hit the old leader, a fault that still lasted may have taken its majority.
    """
    begun = [fault for fault in faults if fault.start_ns < elected_ns]
    active = [fault for fault in begun if fault.healed_ns is None or fault.healed_ns >= elected_ns]
    recent = [fault for fault in begun if 0 < elected_ns - (fault.healed_ns or elected_ns) <= MAX_AFTER_HEAL_NS]
    hit_the_leader = [fault for fault in (*active, *reversed(recent)) if old_leader in fault.targets]
    return next(iter(hit_the_leader or active), None)
