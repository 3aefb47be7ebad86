"""The role of a node when it answered: leader or follower, and its term.

A trace proves the role if the node's events before and after the whole operation agree, belong to one boot, and show no
other role in between. For a node without a trace, equal reports before and after the operation do: no node leads a term
twice. Otherwise the sentence names its last report and the age of that.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from capsize.checker.explain.anomalies.phrases import server
from capsize.checker.explain.forwarding import Messages, rivals_of
from capsize.history.cluster.node_status import LETTERS, Role, Status, proven_roles
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Operation
from capsize.text.formatting import duration

if TYPE_CHECKING:
    from capsize.trace.events import TraceEvent

MARGIN_NS = 5_000_000
"""A role must hold this much longer than the operation, because the clocks of several hosts are aligned by messages."""
ROLES = {"L": "leader", "F": "a follower", "C": "a candidate", "P": "a pre-candidate"}
MAX_POLL_AGE_NS = 2_000_000_000
"""An older report says nothing about a node's role: an election fits in between."""
MOST = 4


@dataclass(frozen=True, slots=True)
class RoleHistory:
    """The roles of every node: `traced` on the traces' clock, `reported` in times of the run."""

    traced: Mapping[str, Sequence[Role]]
    reported: Mapping[str, Sequence[Role]]
    statuses: Sequence[Status]
    placed: tuple[int, int] | None
    messages: Messages

    @classmethod
    def of(cls, timeline: Timeline, traces: Iterable[TraceEvent], placed: tuple[int, int] | None) -> RoleHistory:
        """Gather the roles in linear time. `placed` is the start of the run on the traces' clock, and its error."""
        traced: dict[str, list[Role]] = {}
        boots: dict[str, int] = {}
        messages = Messages()
        for event in traces:
            messages.add(event)
            known, state = traced.setdefault(event.node, []), event.state
            if boots.get(event.node) == event.inc and known[-1].until_ns <= event.mono:
                known[-1].until_ns = event.mono
                if (known[-1].role, known[-1].term) == (state.role, state.term):
                    continue
            boots[event.node] = event.inc
            known.append(Role(state.role, state.term, event.mono, event.mono))
        return cls(traced, proven_roles(timeline.statuses), timeline.statuses, placed, messages)

    def during(self, node: str, start_ns: int, end_ns: int) -> tuple[str, int] | None:
        """Return (role, term) if the node's trace or reports prove that it kept them between these times of the run."""
        if node in self.traced:
            if self.placed is None:
                return None
            origin, slack = self.placed
            start_ns, end_ns = origin + start_ns - slack - MARGIN_NS, origin + end_ns + slack + MARGIN_NS
        for role in self.traced.get(node) or self.reported.get(node, ()):
            if role.start_ns <= start_ns and end_ns <= role.until_ns and role.role in ROLES:
                return role.role, role.term
        return None

    def last_polled(self, node: str, start_ns: int, end_ns: int) -> Status | None:
        """Return the last report of a node without a trace before `start_ns`; None if it changed until `end_ns`."""
        mine = [status for status in self.statuses if status.node == node and status.time_ns <= end_ns]
        last = next((status for status in reversed(mine) if status.time_ns <= start_ns), None)
        if node in self.traced or last is None or last.role not in LETTERS:
            return None
        since = {(status.role, status.term) for status in mine if status.time_ns > start_ns}
        return last if since <= {(last.role, last.term)} else None

    def sentences(self, operations: Sequence[tuple[Operation, str]]) -> list[str]:
        """Return what is known about the nodes that answered these operations, each given with its number."""
        traced: list[str] = []
        reported: list[str] = []
        claims: list[str] = []
        for op, number in operations:
            node = server(op)
            if not node or op.outcome != "ok" or op.return_ns is None:
                continue
            by = self._answered_by(op, node)
            was = self.during(by or node, op.call_ns, op.return_ns)
            if was is not None:
                verb = (
                    f"{node} received {number}"
                    if by is None or not op.meta.get("served_by")
                    else f"{by} answered {number}"
                )
                verb = verb if by in (None, node) else f"{node} passed {number} on to {by}, which answered it"
                known = traced if (by or node) in self.traced else reported
                newer = self._newer_leader(by or node, op, was)
                led = "" if newer is None else f", while {newer[1]} was leader of term {newer[0]}"
                known.append(f"{verb} as {ROLES[was[0]]} of term {was[1]}{led}")
            elif polled := self.last_polled(node, op.call_ns, op.return_ns):
                if op.call_ns - polled.time_ns > MAX_POLL_AGE_NS:
                    continue
                role = ROLES[LETTERS[str(polled.role)]] + ("" if polled.term is None else f" of term {polled.term}")
                age = duration(op.call_ns - polled.time_ns)
                claims.append(f"{node} reported being {role}, {age} before {number} was called.")
        sentences = [f"According to the traces, {'; '.join(traced[-MOST:])}."] if traced else []
        sentences += [f"According to the nodes' status, {'; '.join(reported[-MOST:])}."] if reported else []
        return sentences + claims[-MOST:]

    def answered(self, op: Operation, everything: Sequence[Operation] = ()) -> dict[str, Any]:
        """Return the role and term in which a node answered `op`, and the leader of a newer term, as far as proven.

        `node` is another node than the client asked if that passed `op` on; `through` is the one that the client asked.
        `everything` has the operations on the same key. A follower is named only if it is certain that it answered.
        """
        asked = server(op)
        node = self._answered_by(op, asked, rivals_of(op, everything))
        was = self.during(node, op.call_ns, op.return_ns) if node is not None and op.return_ns is not None else None
        if node is None or was is None or (was[0] != "L" and not op.meta.get("served_by")):
            return {}
        newer = self._newer_leader(node, op, was)
        through = {} if node == asked else {"node": node, "through": asked}
        led = {} if newer is None else {"leader": newer[1], "led": newer[0]}
        return {**through, "role": was[0], "term": was[1], **led}

    def _answered_by(self, op: Operation, asked: str, rivals: int = 0) -> str | None:
        """Return the node that answered `op`, as far as messages show it; None if that is open."""
        if self.placed is None or op.return_ns is None:
            return asked
        origin, slack = self.placed
        return self.messages.answered_by(op, asked, origin + op.call_ns - slack, origin + op.return_ns + slack, rivals)

    def _newer_leader(self, node: str, op: Operation, was: tuple[str, int]) -> tuple[int, str] | None:
        """Return the (term, name) of the leader of a newer term at the same time; None if no leader is proven."""
        assert op.return_ns is not None
        leaders: list[tuple[int, str]] = []
        for other in {**self.traced, **self.reported}:
            its = self.during(other, op.call_ns, op.return_ns) if other != node else None
            if its is not None and its[0] == "L" and its[1] > was[1]:
                leaders.append((its[1], other))
        return max(leaders, default=None)
