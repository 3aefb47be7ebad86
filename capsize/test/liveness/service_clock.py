"""The clock for "the cluster does not serve", which all steps of a test share.

While a majority is known to work, liveness mode holds every step until the cluster serves or the stall is proved. This
clock bounds the other case: changes of members have left a cluster without a leader, and only a leader can undo them.
"""

import math

from capsize.checker.liveness.member_changes import MemberChanges
from capsize.history.recorder import Recorder
from capsize.test.liveness.write_probes import Probes


class ServiceClock:
    """Runs while no node leads, a change of members is not undone, and no other fault is active."""

    def __init__(self, probes: Probes, recorder: Recorder) -> None:
        self._probes, self._recorder = probes, recorder

    def left_s(self) -> float:
        """Return what is left of the time that a cluster gets after the last heal; infinity while the clock stands."""
        probes, since_ns = self._probes, self._since_ns()
        if since_ns is None:
            return math.inf
        deadline = probes.deadlines.of(probes.nodes, since_ns, probes.limits.after_heal_s(of_cluster=True))
        return max(0.0, (deadline.end_ns - probes.clock.now_ns()) / 1e9)

    def _since_ns(self) -> int | None:
        with self._recorder.live.timeline() as timeline:
            if not timeline.leaders or timeline.leader.node is not None:
                return None
            changes = MemberChanges(timeline)
            others = [
                fault
                for name, fault in timeline.faults.items()
                if name not in changes.understood and fault.facts.layer != "request"
            ]
            if not changes.changing(self._probes.clock.now_ns()) or any(fault.over_ns is None for fault in others):
                return None
            healed_ns = (fault.over_ns or 0 for fault in others)
            return max(timeline.leader.time_ns, self._probes.writes.last_served_ns, *healed_ns)
