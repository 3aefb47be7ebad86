"""Check the status that nodes reported when they were polled against Raft's invariants (evidence level L1).

Polls see a node a few times a second and miss most events, but each violation they show is certain:

    two-leaders-in-a-term   two nodes reported that they lead the same term (election safety, Raft paper §5.2)
    term-forgotten          a node led a term and was later in an earlier one, although a leader has its term and its
                            vote on stable storage (Figure 2: currentTerm, votedFor)
    leader-of-the-past      a node became leader of an earlier term than one that already had a leader
    commit-went-back        commit or applied index decreased although the process kept running (§5.3)

A node counts as leader only after two equal answers in a row: one answer may combine role and term from two moments.
An adapter may mistake a candidate for a leader, so `two-leaders-in-a-term` and `leader-of-the-past` are anomalies only
if both nodes also accepted a write as leaders; otherwise the verdict is unknown.

A node may lose a term in a power failure before it promised anything in it. Such cases are only counted
(`terms_lower_after_restart`). A node that was wiped, or that left and came back as a new member, starts afresh. If the
polled term is that of the last applied entry (`term_lags`; etcd), a new leader may still report an old term, so terms
prove nothing. After a restore or a forced recovery all nodes start afresh: the new cluster may use terms again.

A line may be recorded long after its answer, so the time between two answers runs from the call of the older one to
the return of the newer one. If only a fault with undeclared effects could excuse a violation, the verdict is unknown.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import numpy as np

from capsize.checker.budget import Budget
from capsize.checker.checker import safety_verdict
from capsize.history.cluster.active_faults import ActiveFault, faults_between, may_have
from capsize.history.cluster.node_status import Status, proven_roles
from capsize.history.cluster.rollbacks import rollbacks_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import OK, History
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.text.formatting import seconds
from capsize.text.joining import joined

NAME = "polled-state"
CONFIRMED = 2


@dataclass(slots=True)
class Known:
    """What one node has reported since it was last wiped or added."""

    last: Status | None = None
    led: Status | None = None
    """The latest term it led in."""
    lowest_since: dict[int, int] = field(default_factory=dict[int, int])
    """The lowest term it was in, by the time at which the highest term so far was first seen to have a leader."""


class PolledState:
    """The checker. Without polls it gives no finding, and its figures show `polls: 0`."""

    name = NAME

    def check(self, history: History, budget: Budget) -> Verdict:
        """Check the `status` lines of a recording. Cost: linear in them."""
        del budget
        timeline = Timeline.of(history)
        polls = timeline.statuses
        if not polls:
            return Verdict(NAME, {}, figures={"polls": 0})
        faults = timeline.intended()
        checker = _PollChecker(faults, timeline, Leaders(history, polls)).process_all(polls)
        if any(fault.facts.does is None for fault in faults):
            harmless = [fault for fault in faults if fault.facts.does is not None]
            for which, anomaly in (
                _PollChecker(harmless, timeline, checker.took_writes).process_all(polls).anomalies.items()
            ):
                word = f"{anomaly.name}, unless it was caused by a fault whose effects are not recorded"
                checker.unproven.setdefault(which, f"{word}: {anomaly.because[0]}")
        reported: dict[tuple[str, str], Anomaly] = {}
        for status in polls:
            if status.line.get("wrong"):
                anomaly = _reported_anomaly(status)
                reported.setdefault((status.node, anomaly.name), anomaly)
        anomalies = (*checker.anomalies.values(), *reported.values())
        figures = {
            "polls": len(polls),
            "terms_led": checker.terms_led,
            "highest_term": max((status.term for status in polls if status.term is not None), default=None),
            "terms_lower_after_restart": checker.lower,
        }
        if checker.unproven and not anomalies:
            return Verdict(NAME, {Axis.SAFETY: Finding("unknown", tuple(checker.unproven.values()))}, figures=figures)
        return safety_verdict(NAME, anomalies, figures)


class Leaders:
    """Finds writes that a node accepted while it reported itself leader: they confirm the adapter's `status()`."""

    def __init__(self, history: History, polls: Iterable[Status]) -> None:
        self._history = history
        self._roles = proven_roles(polls)

    def proven(self, status: Status) -> bool:
        """Return whether a write on the node was called and answered between two answers that it leads in that term."""
        led = [role for role in self._roles[status.node] if (role.role, role.term) == ("L", status.term)]
        mine = ((call_ns, return_ns) for node, call_ns, return_ns in self._writes if node == status.node)
        return any(role.start_ns <= call_ns and end_ns <= role.until_ns for call_ns, end_ns in mine for role in led)

    @cached_property
    def _writes(self) -> list[tuple[str | None, int, int]]:
        columns = self._history.columns
        rows = [self._history.operation(int(row)) for row in np.flatnonzero(columns.outcome == OK)]
        return [(op.node, op.call_ns, op.return_ns or 0) for op in rows if op.value is not None]


class _PollChecker:
    def __init__(self, faults: Sequence[ActiveFault], timeline: Timeline, leaders: Leaders) -> None:
        self.faults = faults
        self.timeline = timeline
        self.took_writes = leaders
        self.unproven: dict[tuple[str, str], str] = {}
        """Anomalies that depend on an unconfirmed leader, or on a fault with unrecorded effects."""
        self.nodes: dict[str, Known] = {}
        self.leaders: dict[int, Status] = {}
        self.highest: Status | None = None
        """The leader of the highest term so far."""
        self.lower = self.terms_led = 0
        self.anomalies: dict[tuple[str, str], Anomaly] = {}

    def process_all(self, polls: Iterable[Status]) -> _PollChecker:
        """Process all polls in order; return self."""
        rollbacks = rollbacks_of(self.timeline)
        borders = sorted(time_ns for each in rollbacks for time_ns in (each.stopped_ns, each.resumed_ns))
        eras: list[list[Status]] = [[] for _ in range(len(borders) + 1)]
        for status in polls:
            era = bisect_left(borders, status.time_ns)
            if not status.call_ns or bisect_left(borders, status.call_ns) == era:  # else either cluster answered
                eras[era].append(status)
        for statuses in eras:
            self.nodes, self.leaders, self.highest = {}, {}, None
            for status in statuses:
                self.process(status)
            self.terms_led += len(self.leaders)
        return self

    def process(self, status: Status) -> None:
        known = self.nodes.setdefault(status.node, Known())
        if known.last is not None and self._is_new(status.node, known.last.call_ns, status.time_ns):
            known = self.nodes[status.node] = Known()
        self._indexes(known, status)
        self._in_term(known, known.last, status.last_call_ns)  # an answer like the last one is not always recorded
        if not status.line.get("term_lags"):
            self._term(known, status)
            if status.role == "leader" and status.term is not None and status.seen >= CONFIRMED:
                self._leads(known, status)
        self._in_term(known, status, status.call_ns)
        known.last = status

    def _in_term(self, known: Known, status: Status | None, call_ns: int) -> None:
        """Note that a node which was asked at `call_ns` was in the term that `status` names."""
        since = self.highest.time_ns if self.highest is not None else None
        if status is None or status.term is None or status.seen < CONFIRMED or since is None or call_ns < since:
            return
        known.lowest_since[since] = min(known.lowest_since.get(since, status.term), status.term)

    def _term(self, known: Known, status: Status) -> None:
        last = known.last
        if last is None or last.term is None or status.term is None or status.term >= last.term:
            return
        self.lower += 1
        led = known.led
        if led is not None and led.term is not None and status.term < led.term:
            reasons = [f"{_report(led)}; {_report(status)}."]
            reasons.append(
                f"The leader of term {led.term} voted for itself in that term, and a candidate must have its term and "
                "vote on stable storage before it asks for votes (Raft paper, Figure 2: currentTerm and votedFor)."
            )
            self._anomaly("term-forgotten", status.node, reasons, (led, last, status))

    def _indexes(self, known: Known, status: Status) -> None:
        last = known.last
        if last is None or self._may_have_restarted(status.node, status.last_call_ns or last.call_ns, status.time_ns):
            return
        for word, before in (status.line.get("before") or {}).items():  # indexes that decreased since the last poll
            after = status.line.get(word)
            reasons = [
                f"{status.node} reported at {seconds(status.time_ns)} that its {word.replace('_', ' ')} is {after}, "
                f"after it had reported {before}; no restart is recorded in between."
            ]
            self._anomaly("commit-went-back", status.node, reasons, (last, status))

    def _leads(self, known: Known, status: Status) -> None:
        assert status.term is not None
        other = self.leaders.setdefault(status.term, status)
        damaged = self._damaged(status.time_ns)
        if other.node != status.node and not damaged:
            reasons = [f"{_report(other)}; {_report(status)}."]
            reasons.append("Raft elects at most one leader per term (Raft paper §5.2).")
            self._two_leaders("two-leaders-in-a-term", str(status.term), reasons, (other, status))
        highest = self.highest
        if highest is not None and highest.term is not None and status.term < highest.term:
            # It was elected after the other leader if it was still in an earlier term, or had just started, by then.
            since = known.lowest_since.get(highest.time_ns)
            if since is not None and since < status.term and not damaged:
                reasons = [
                    f"{_report(highest)}; {_report(status)}, a term that it entered only after {highest.node} was "
                    "already leader.",
                    f"Any two majorities share a server, so at least one server voted in term {highest.term} and "
                    f"afterwards in the earlier term {status.term}.",
                ]
                self._two_leaders("leader-of-the-past", f"{highest.term} {status.term}", reasons, (highest, status))
        if highest is None or highest.term is None or status.term > highest.term:
            self.highest = status
        if known.led is None or known.led.term is None or status.term >= known.led.term:
            known.led = status

    def _two_leaders(self, name: str, which: str, reasons: list[str], leaders: tuple[Status, Status]) -> None:
        """Report an anomaly if both leaders accepted writes; otherwise note it as unproven."""
        doubtful = [status.node for status in leaders if not self.took_writes.proven(status)]
        if not doubtful:
            self._anomaly(name, which, reasons, leaders)
            return
        word = (
            f"{name}, according to status() alone (no write on {joined(doubtful)} succeeded while it reported to lead)"
        )
        self.unproven.setdefault((name, which), f"{word}: {reasons[0]}")

    def _anomaly(self, name: str, which: str, reasons: list[str], lines: Iterable[Status]) -> None:
        """Keep the first of its kind for each node or term."""
        if (name, which) in self.anomalies:
            return
        seen = list(lines)
        around = faults_between(self.faults, seen[0].time_ns, seen[-1].time_ns)
        if around:
            reasons = [*reasons, f"Faults in between: {'; '.join(str(fault) for fault in around)}."]
        self.anomalies[name, which] = Anomaly(name, tuple(reasons), events=tuple(map(_event, seen)))

    def _is_new(self, node: str, since_ns: int, until_ns: int) -> bool:
        return any(may_have(self.faults, harm, node, since_ns, until_ns) for harm in ("forgets", "damages"))

    def _damaged(self, until_ns: int) -> bool:
        """Return whether a fault had damaged some node's storage by then."""
        return any(fault.facts.may("damages") for fault in self.faults if fault.start_ns <= until_ns)

    def _may_have_restarted(self, node: str, since_ns: int, until_ns: int) -> bool:
        crashed = any(since_ns <= when <= until_ns for when in self.timeline.crashes_ns(node))
        return crashed or may_have(self.faults, "restarts", node, since_ns, until_ns)


def _reported_anomaly(status: Status) -> Anomaly:
    """Return the anomaly that the adapter itself saw."""
    name, _, sentence = str(status.line["wrong"]).partition(": ")
    return Anomaly(name, (f"{sentence} That was seen at {seconds(status.time_ns)}.",), events=(_event(status),))


def _event(status: Status) -> Mapping[str, Any]:
    """Return the answer as a node event, for the report."""
    state = {"role": str(status.role or "?")[:1].upper(), "term": status.term, "vote": status.line.get("vote")}
    state |= {"commit": status.line.get("commit_index"), "applied": status.line.get("applied_index")}
    known = {word: value for word, value in state.items() if value is not None}
    return {
        "node": status.node,
        "ev": f"was polled at {seconds(status.time_ns)}",
        "at_s": status.time_ns / 1e9,
        "st": known,
    }


def _report(status: Status) -> str:
    verbs = {"leader": "leads", "follower": "follows", "candidate": "stands for election"}
    does = verbs.get(str(status.role), f"is {status.role}")
    return f"{status.node} reported at {seconds(status.time_ns)} that it {does} in term {status.term}"
