"""Whether the recorded faults gave an occasion for the mistakes that an assumption needs.

Some fault is active during most of a run, so a fault counts only with the right effect, node and time.
"""

from collections.abc import Collection, Sequence

from capsize.checker.assumptions.fit import Fit
from capsize.checker.assumptions.recheck import Key
from capsize.checker.explain.anomalies.phrases import server
from capsize.checker.models.model import typed
from capsize.history.cluster.active_faults import ActiveFault, faults_between
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History

CATCH_UP_NS = 1_000_000_000
"""A node may still be behind for this long after a fault."""
MAX_OPERATIONS = 50
"""The operations of a fit that are compared with the faults."""


class Occasions:
    """The faults and the changes of leader of one history."""

    def __init__(self, history: History, keys: Sequence[Key]) -> None:
        timeline = Timeline.of(history)
        self.history = history
        self.faults = [fault for fault in timeline.landed() if not fault.facts.is_harmless]
        self.leader_changes_ns = [change.time_ns for change in timeline.leaders[1:]]
        self.wrong_ns = {typed(key.history[0].key): key.wrong_ns for key in keys}

    def of(self, fit: Fit) -> list[bool]:
        """Return for each mistake of a fit whether it had an occasion."""
        if fit.returns:
            return [self._may_lose_data(each.after_ns, each.before_ns) for each in fit.returns]
        return [self._of_operation(fit, row) for row in fit.operations[:MAX_OPERATIONS]]

    def _of_operation(self, fit: Fit, row: int) -> bool:
        op = self.history[row]
        nodes = {server(op), op.node}
        end_ns = max(op.call_ns, op.return_ns or 0, self.history.gave_up.get(row, 0))
        if fit.family == "old":
            return self._was_disturbed(nodes, op.call_ns - CATCH_UP_NS, end_ns)
        if fit.family == "lost":
            missed_ns = max(end_ns, self.wrong_ns.get(typed(op.key), end_ns))
            return self._was_disturbed(nodes, op.call_ns, end_ns) or self._may_lose_data(op.call_ns, missed_ns)
        if fit.family == "diverged" and fit.narrow:
            return any(fault.facts.layer == "links" for fault in faults_between(self.faults, op.call_ns, end_ns))
        if fit.family == "diverged":  # a node rebuilds its state after a fault, from its files or from a snapshot
            parted_ns = op.call_ns if fit.contradicted is None else self.history[fit.contradicted].call_ns
            return bool(self._faults_on(fit.nodes, min(parted_ns, op.call_ns), end_ns))
        return self._was_disturbed(nodes, op.call_ns, end_ns)

    def _faults_on(self, nodes: Collection[str | None], start_ns: int, end_ns: int) -> list[ActiveFault]:
        active = faults_between(self.faults, start_ns, end_ns)
        return [fault for fault in active if any(node in fault.targets for node in nodes)]

    def _was_disturbed(self, nodes: Collection[str | None], start_ns: int, end_ns: int) -> bool:
        """Return whether a fault hit one of the nodes, or the leader changed, to which they may forward requests."""
        has_new_leader = any(start_ns <= time_ns <= end_ns for time_ns in self.leader_changes_ns)
        return has_new_leader or bool(self._faults_on(nodes, start_ns, end_ns))

    def _may_lose_data(self, start_ns: int, end_ns: int) -> bool:
        """Return whether most nodes lost their memory: a minority cannot take a replicated write with it."""
        active = faults_between(self.faults, start_ns, end_ns)
        killed = {node for fault in active if fault.facts.kills for node in fault.targets}
        return 2 * len(killed) > len(self.history.nodes)
