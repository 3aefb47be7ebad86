"""Finds the node whose state gave an answer. The node that a client asked may only have forwarded the request."""

from bisect import bisect_right
from collections.abc import Collection

from capsize.checker.spec.timers import WATCH
from capsize.diagnosis.stall_states import is_stall, stalled_nodes
from capsize.history.cluster.timeline import STEP_OF_SCENARIO, Leader, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, facts_of

LOST = ("lost-write", "lost-element")
"""For these anomalies the checker names the lost write, but the wrong answer is the read that lacks it."""
POLL_DELAY_NS = 500_000_000
"""A new leader may answer for this long before a poll sees it."""


def wrong_answer(anomaly: Anomaly) -> Operation | None:
    """Return the operation that shows the anomaly; None if it has no answered one."""
    answered = sorted((op for op in anomaly.operations if op.return_ns is not None), key=answered_ns)
    answered = [op for op in answered if op.outcome == "ok"] or answered
    named = JsonObject(anomaly.details).child("wrong")
    wrong = [op for op in answered if (op.process, op.call_ns) == (named.get("process"), named.get("call_ns"))]
    return next(reversed(answered if anomaly.name in LOST else wrong or answered), None)


def answered_ns(op: Operation) -> int:
    """Return the time of the answer; without one, that of the call."""
    return op.call_ns if op.return_ns is None else op.return_ns


class AnsweringNodes:
    """Finds, for each operation of a run, the node whose state gave the answer.

    `alone` are nodes that answer from their own state, as other evidence shows.
    """

    def __init__(self, timeline: Timeline, alone: Collection[str] = ()) -> None:
        self._timeline, self._alone = timeline, alone
        steps = (fault for fault in timeline.faults.values() if fault.step == STEP_OF_SCENARIO and fault.landed)
        made = [
            Leader(step.last["probe"].time_ns, node, None)
            for step in steps
            if step.name == "lead" and "probe" in step.last
            for node in step.targets
        ]
        self._leaders = sorted([*timeline.leaders, *made], key=lambda leader: leader.time_ns)

    def of_anomaly(self, anomaly: Anomaly) -> str | None:
        """Return the one node that the checker names, or else that of the wrong answer; None if it is not known."""
        if nodes := stalled_nodes(anomaly) if is_stall(anomaly) else facts_of(anomaly).nodes:
            return nodes[0] if len(nodes) == 1 else None
        return None if (wrong := wrong_answer(anomaly)) is None else self.of(wrong)

    def of(self, op: Operation) -> str | None:
        """Return the leader of that moment, unless something shows that another node answered itself."""
        if served_by := op.meta.get("served_by"):
            return str(served_by)
        is_local = op.f == WATCH or op.meta.get("settled") is True
        if is_local or op.node in self._alone or self._takes_itself_for_leader(op):
            return op.node
        position = self._position(answered_ns(op))
        current = self._leaders[position - 1].node if position else None
        soon = self._leaders[position : self._position(answered_ns(op) + POLL_DELAY_NS)]
        coming = next((leader.node for leader in soon if leader.node), None)
        leader = coming if current is None or (coming is not None and coming == op.node) else current
        return op.node if leader is not None and self._are_cut(op, leader) else leader

    def leads_since_ns(self, node: str, at_ns: int) -> int | None:
        """Return since when the node has led; None if another one leads, or if it has led from the start."""
        known = [leader for leader in self._leaders[: self._position(at_ns)] if leader.node]
        if not known or known[-1].node != node:
            return None
        since = known.pop()
        term = since.term
        while known and known[-1].node == node and (term is None or known[-1].term in (None, term)):
            since = known.pop()
            term = since.term if term is None else term
        return since.time_ns if known else None

    def _position(self, at_ns: int) -> int:
        return bisect_right(self._leaders, at_ns, key=lambda leader: leader.time_ns)

    def _takes_itself_for_leader(self, op: Operation) -> bool:
        """Return whether the node of `op` last reported itself as leader; a replaced leader may still do so."""
        own = (status for status in reversed(self._timeline.statuses) if status.node == op.node)
        return next((status.role == "leader" for status in own if status.time_ns <= op.call_ns), False)

    def _are_cut(self, op: Operation, leader: str) -> bool:
        """Return whether the asked node and the leader were cut apart during the whole request."""
        for fault in self._timeline.faults.values():
            if not fault.landed or fault.facts.state != "cut":
                continue
            cuts, heal_ns = JsonObject(fault.detail("intend")).child("cuts"), fault.time_ns("heal")
            began_ns = fault.time_ns("inject") or fault.start_ns
            lasted = began_ns <= op.call_ns and (heal_ns is None or answered_ns(op) <= heal_ns)
            if lasted and (leader in cuts.texts(str(op.node)) or op.node in cuts.texts(leader)):
                return True
        return False
