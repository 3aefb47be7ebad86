"""Turns what cores report into trace events for the invariant checker, and into evidence for the diagnosis.

The reference Raft writes a full trace itself. Other cores report only their role, term and applied entries.
"""

from bisect import bisect_right, insort
from collections.abc import Iterable, Mapping, Sequence
from operator import itemgetter
from typing import Any

from capsize.analysis.simulation.facts import VOTE
from capsize.diagnosis.disagreement import Leadership, Loss, Reports
from capsize.diagnosis.elections import Candidacy
from capsize.errors import AdapterError
from capsize.simulator.checks.violations import Cause
from capsize.simulator.drivers.core import About, Answer
from capsize.simulator.node import SimulatedNode
from capsize.trace.causality import SOME_APPLIED
from capsize.trace.events import NOTHING, NodeState, TraceEvent

APPLY_BATCH = 50
"""Applied entries in one trace event. Batches are faster to check."""
MAY_HAVE_GAPS = {"what": SOME_APPLIED[1]}
"""Marks applied entries as incomplete: many libraries hide the entries that carry no client command."""
TRACE_ROLES = {"leader": "L", "follower": "F", "candidate": "C", "pre-candidate": "P", "learner": "N"}

Message = Mapping[str, Any]
MessageKey = tuple[int, int, Any]
"""Sender, receiver and data."""


class Recorder:
    """The trace of one run. It also keeps each node's reported state up to date."""

    def __init__(self, about: About, *, detailed: bool) -> None:
        """If `detailed`, also record what only a report needs: messages, roles, and each applied entry at once."""
        self._core_traces = about.traces
        self._core_rewrites = "failed" in about.accepts
        self.apply_batch = 1 if detailed else APPLY_BATCH
        self.records_messages = detailed and not about.traces
        self.trace: list[TraceEvent] = []
        self.elected: dict[tuple[str, int], Candidacy] = {}
        """By leader and term, how it was elected, if its core reported that."""
        self.reports = Reports()
        """What the cores reported about their logs."""
        self.held_back: dict[tuple[int, int], int] = {}
        """By sender and receiver, the sender's incarnation if a script holds its last message back."""
        self.messages_sent = 0
        self._messages: dict[MessageKey, Message] = {}
        self._data: dict[str, Any] = {}
        """The data of each message, by its id."""
        self._in_flight: dict[MessageKey, list[tuple[int, Message]]] = {}
        """Messages with their arrival times: only the time tells copies with equal data apart."""

    def add(
        self,
        node: SimulatedNode,
        now: int,
        event: str,
        state: NodeState,
        *,
        entries: Sequence[Any] = (),
        extra: Any = NOTHING,
        message: Message = NOTHING,
    ) -> None:
        """Add a trace event, unless the core writes its own trace."""
        node.traced += 1
        if self._core_traces:
            return
        at_ns = now * 1000
        self.trace.append(
            TraceEvent(
                node.name, node.incarnation, node.traced, event, state, message, entries, None, extra, at_ns, at_ns
            )
        )

    # -- roles -------------------------------------------------------------------------------------------------------
    def record_boot(self, node: SimulatedNode, now: int, answer: Answer) -> None:
        """Record the recovered state. It includes everything before the first entry that the node applies again."""
        reported = answer.get("state", NOTHING)
        term = reported.get("term", node.state.term)
        first = next((step[1] for step in answer.get("do", ()) if step[0] == "applied"), None)
        applied = reported.get("applied") if first is None else first - 1
        node.commit = reported.get("commit")
        node.state = NodeState(term, commit=node.commit, applied=applied)
        self.add(node, now, "recover", node.state, extra={"term": term, "commit": node.commit})

    def record_role(self, node: SimulatedNode, now: int, reported: Mapping[str, Any]) -> None:
        """Record a node's new term or role."""
        self.flush_applied(node, now)
        term = reported.get("term", node.state.term)
        new_term = term != node.state.term
        node.role = reported.get("role")
        node.state = NodeState(term, None, TRACE_ROLES.get(str(node.role), node.role))
        node.unannounced = node.role == "leader" and new_term
        if node.role == "leader":
            if node.candidacy is not None or (node.ticked and new_term):
                self.elected.setdefault((node.name, term), node.candidacy or Candidacy(node.name, node.incarnation))
            self.reports.led.append(Leadership(now, node.name, node.incarnation, term))
            if not node.unannounced and term:  # a core may report no terms
                self.add(node, now, "become_leader", node.state)
        elif self.records_messages:
            self.add(node, now, "status", node.state)
        node.candidacy = Candidacy(node.name, node.incarnation) if node.role == "candidate" else None

    def record_new_leader(self, node: SimulatedNode, now: int) -> None:
        """Record a leader of a new term once it has sent a message. Before that, a crash may erase the term."""
        if any(step[0] == "send" for step in node.answer.get("do", ())):
            node.unannounced = False
            self.add(node, now, "become_leader", node.state)

    def record_votes(self, candidacy: Candidacy, senders: Iterable[SimulatedNode]) -> None:
        """Record the nodes that a candidate hears from."""
        for sender in senders:
            candidacy.heard.add(sender.name)
            if sender.role not in ("candidate", "leader"):
                candidacy.voters[sender.name] = sender.incarnation
        for (frm, to), incarnation in self.held_back.items():  # the voter may have restarted since it voted
            if f"n{to}" == candidacy.name and f"n{frm}" in candidacy.voters:
                candidacy.voters[f"n{frm}"] = incarnation

    def record_vote(self, node: SimulatedNode, now: int, step: Sequence[Any]) -> None:
        """Record the step ["vote", term, voter, candidate] of a voter or a candidate. Raises AdapterError."""
        if len(step) != 4 or any(type(number) is not int for number in step[1:]) or node.number not in step[2:]:
            expected = '["vote", term, voter, candidate], with its own number as one of the last two'
            raise AdapterError(f"{node.name} reported a vote, but the step must be {expected}; got {step!r:.200}")
        self.add(node, now, VOTE, node.state, extra={"term": step[1], "from": f"n{step[2]}", "to": f"n{step[3]}"})

    # -- logs --------------------------------------------------------------------------------------------------------
    def record_applied(self, node: SimulatedNode, now: int, index: int, term: int, digest: str) -> None:
        """Buffer an applied entry until `flush_applied`."""
        node.applied.append({"i": index, "t": term, "h": digest})
        node_term, role = node.state.term, node.role
        if "state" in node.answer:
            reported = node.answer["state"]
            node_term, role = reported.get("term", node_term), reported.get("role", role)
        self.reports.applied.append((now, node.name, node.incarnation, index, term, digest, node_term, role))

    def flush_applied(self, node: SimulatedNode, now: int, commit: int | None = None) -> None:
        """Add the buffered entries of a node to the trace, as one event."""
        if node.applied:
            entries, node.applied = node.applied, []
            node.last_applied = max(node.last_applied or 0, entries[-1]["i"])
            state = node.state._replace(commit=commit, applied=entries[-1]["i"])
            self.add(node, now, "apply", state, entries=entries, extra=MAY_HAVE_GAPS)

    def record_snapshot(self, node: SimulatedNode, now: int, index: int, term: int) -> None:
        """Record that a node restored its state from a snapshot."""
        self.flush_applied(node, now)
        node.last_applied = max(node.last_applied or 0, index)
        self.add(node, now, "snapshot_installed", node.state._replace(applied=index, base=(index, term)))

    def record_lost_writes(self, node: SimulatedNode, now: int) -> None:
        """Record that a node lost writes, and whether it sent a message after them in the same answer."""
        steps = node.answer.get("do", ())
        recent = {id(step[1]) for step in steps if step[0] == "write"} & set(map(id, node.disk.lost))
        # A core that continues after a failed sync may just have rewritten older data.
        all_recent = len(recent) == len(node.disk.lost) and not self._core_rewrites
        since_us = node.answered_us if all_recent else 0
        lost, sent = False, None
        for step in steps[: node.steps_done]:
            lost = lost or (step[0] == "write" and id(step[1]) in recent)
            if lost and step[0] == "send":
                sent = str(step[3]), f"n{step[1]}"
        self.reports.lost.append(Loss(now, node.name, since_us, node.state.term, not node.disk.syncs, sent))

    def record_violation(self, node: SimulatedNode, now: int, name: str) -> None:
        """Record that a node reported a broken rule, with the state that the same answer has."""
        reported = node.answer.get("state", NOTHING)
        role = reported.get("role", node.role)
        node.state = NodeState(reported.get("term", node.state.term), None, TRACE_ROLES.get(str(role), role))
        if self.records_messages:
            self.add(node, now, "violation", node.state, extra={"rule": name})

    # -- messages, only if `records_messages` ------------------------------------------------------------------------
    def record_send(self, node: SimulatedNode, now: int, to: int, data: Any, kind: str, *, disturbed: bool) -> None:
        """Record a message. It `matters` for the report if a request caused it, it was disturbed, or it is a vote."""
        self.messages_sent += 1
        message: dict[str, Any] = {
            "type": kind,
            "id": str(self.messages_sent),
            "from": node.name,
            "to": f"n{to}",
            "term": node.state.term,
            "matters": node.for_client or disturbed or "vote" in kind.lower(),
        }
        self._messages[_key(node.number, to, data)] = message
        self._data[message["id"]] = data
        self.add(node, now, "send", node.state, message=message)

    def expect_arrival(self, frm: int, to: int, data: Any, at_us: int) -> None:
        """Remember when one copy of a message is due."""
        key = _key(frm, to, data)
        insort(self._in_flight.setdefault(key, []), (at_us, self._messages[key]), key=itemgetter(0))

    def record_arrivals(self, node: SimulatedNode, now: int, batch: Sequence[Any]) -> None:
        """Record the messages that a node receives together: sender, data, sender, data …"""
        node.for_client = False
        arrived: list[Message] = []
        for frm, data in zip(batch[-2::-2], batch[::-2], strict=True):  # the latest first: earlier ones may be lost
            copies = self._in_flight[_key(frm, node.number, data)]
            _, message = copies.pop(bisect_right(copies, now, key=itemgetter(0)) - 1)
            arrived.append(message)
        for message in reversed(arrived):
            node.for_client = node.for_client or message["matters"]
            self.add(node, now, "recv", node.state, message=message)

    def message_id(self, cause: Cause, reporter: str) -> str | None:
        """Return the id of the message that `cause` names; None if there is none.

        Of the messages to the `reporter`, only those count that reached it.
        """
        link = f"n{cause.frm}", f"n{cause.to}"
        events = [
            event
            for event in self.trace
            if (event.msg.get("from"), event.msg.get("to")) == link
            and (self._data[event.msg["id"]] == cause.data if cause.kind is None else event.msg["type"] == cause.kind)
        ]
        wanted = "recv" if link[1] == reporter else "send"
        return next((event.msg["id"] for event in reversed(events) if event.ev == wanted), None)


def _key(frm: int, to: int, data: Any) -> MessageKey:
    """Return a hashable key for a message, whose data may be any JSON."""
    return frm, to, repr(data) if isinstance(data, dict | list) else data
