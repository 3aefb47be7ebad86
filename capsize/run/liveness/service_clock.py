"""The clock for "the cluster does not serve", which all steps of a test share.

While a majority is known to work, liveness mode holds every step until the cluster serves or the stall is proved. This
clock bounds the other case: changes of members have left a cluster without a leader, and only a leader can undo them.
"""

from capsize.checker.liveness.member_changes import MemberChanges
from capsize.history.recorder import Recorder
from capsize.run.liveness.write_probes import Probes


class ServiceClock:
    """Runs while no node leads, a change of members is not undone, and no other fault is active."""

    def __init__(self, probes: Probes, recorder: Recorder) -> None:
        self._probes, self._recorder = probes, recorder

    def unserved_s(self) -> float:
        """Return how long the clock has been running."""
        since_ns = self._since_ns()
        return 0.0 if since_ns is None else (self._probes.clock.now_ns() - since_ns) / 1e9

    def has_run_out(self) -> bool:
        """Return whether the cluster has had all the time that it gets after the last heal."""
        probes, since_ns = self._probes, self._since_ns()
        if since_ns is None:
            return False
        deadline = probes.deadlines.of(probes.nodes, since_ns, probes.limits.after_heal_s(of_cluster=True))
        return probes.clock.now_ns() >= deadline.end_ns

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
