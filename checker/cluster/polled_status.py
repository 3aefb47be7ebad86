"""Check the status that nodes reported when they were polled against Raft's invariants (evidence level L1).

    two-leaders-in-a-term       two nodes led the same term (election safety, Raft paper §5.2)
    leader-of-the-past          a node became leader of an earlier term than one that already had a leader
    term-forgotten              a node led a term and was later in an earlier one, although a leader has its term and
                                its vote on stable storage (Figure 2: currentTerm, votedFor)
    term-went-back              the term decreased although the process kept running
    commit-went-back            the applied index decreased although the process kept running (§5.3)
    applied-below-snapshot      the applied index fell below the node's own snapshot, and stayed there
    apply-stalled               the applied index stayed behind entries that the node knew to be committed
    committed-entries-dropped   a restart took committed entries from the node's log

One answer is only a hint; `polled_hints.py` and `polled_positions.py` say what confirms it. A hint that stays open
makes the verdict unknown. One that a sound server might cause, too, is only listed in the figure `notes`.
"""

from bisect import bisect_left
from collections.abc import Mapping
from typing import Any

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.polled_hints import Era, Hint
from capsize.checker.cluster.polled_positions import Positions
from capsize.history.cluster.active_faults import faults_between
from capsize.history.cluster.by_group import by_group, in_group
from capsize.history.cluster.node_status import WAS_POLLED, Status
from capsize.history.cluster.rollbacks import is_recovering, rollbacks_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict
from capsize.text.formatting import seconds

NAME = "polled-state"
MAX_FAULTS = 3
"""How many of the faults before an anomaly it names."""


def check_polls(history: History) -> Verdict:
    """Check the `status` lines, if there are any. Cost: linear in them, and in the history for each hint."""
    timeline = Timeline.of(history)
    parts = list(by_group(history))
    polls = [status for part in parts for status in Timeline.of(part).statuses]
    if not polls:
        return Verdict(NAME, {}, figures={"polls": 0})
    eras = [Era(part, answers) for part in parts for answers in _split_at_rollbacks(Timeline.of(part))]
    anomalies: dict[tuple[str, str], Anomaly] = {}
    doubts: dict[tuple[str, str], str] = {}
    notes: dict[tuple[str, str], str] = {}
    hints = (hint for era in eras for hint in (*era.hints(), *Positions(era).hints()))
    for hint in sorted(hints, key=lambda hint: hint.answers[-1].time_ns):
        group = hint.answers[0].line.get("group")
        where = "" if group is None else f" in group {group}"
        subject = hint.name, hint.subject + where
        if hint.is_note:
            notes.setdefault(subject, f"{hint.because[0].rstrip('.')}{where}")
        elif hint.doubt is not None:
            doubts.setdefault(subject, f"{hint.name}{where}, {hint.doubt}: {hint.because[0]}")
        elif subject not in anomalies:
            anomalies[subject] = in_group(_describe(hint, timeline), group)
    for status in polls:
        if status.line.get("wrong") and not is_recovering(timeline, status.time_ns):
            anomaly = in_group(_reported_by_adapter(status), status.line.get("group"))
            anomalies.setdefault((anomaly.name, status.node), anomaly)
    figures: dict[str, Any] = {
        "polls": len(polls),
        "terms_led": sum(len({status.term for status in era.leaders}) for era in eras),
        "highest_term": max((status.term for status in polls if status.term is not None), default=None),
        "terms_lower_after_restart": sum(era.count_lower_terms() for era in eras),
    }
    if noted := [note for subject, note in notes.items() if subject not in anomalies]:
        figures["notes"] = noted
    if doubts and not anomalies:
        return Verdict(NAME, {Axis.SAFETY: Finding("unknown", tuple(doubts.values()))}, figures=figures)
    return safety_verdict(NAME, tuple(anomalies.values()), figures)


def _split_at_rollbacks(timeline: Timeline) -> list[list[Status]]:
    """Return the answers of each cluster, and of the times between them."""
    borders = sorted(time_ns for each in rollbacks_of(timeline) for time_ns in (each.stopped_ns, each.resumed_ns))
    eras: list[list[Status]] = [[] for _ in range(len(borders) + 1)]
    for status in timeline.statuses:
        era = bisect_left(borders, status.time_ns)
        if not status.call_ns or bisect_left(borders, status.call_ns) == era:  # else either cluster answered
            eras[era].append(status)
    return eras


def _describe(hint: Hint, timeline: Timeline) -> Anomaly:
    """Return the anomaly, with the last faults between its first two answers; for two leaders, those of any node."""
    between = faults_between(timeline.intended(), hint.answers[0].time_ns, hint.answers[1].time_ns)
    nodes = {status.node for status in hint.answers}
    faults = [str(fault) for fault in between if len(nodes) > 1 or nodes.intersection(fault.targets)][-MAX_FAULTS:]
    because = hint.because
    if faults:
        because += (f"The last faults in between: {'; '.join(faults)}.",)
    wrong = hint.answers[hint.first_wrong]
    facts = Facts(nodes=(wrong.node,), time_ns=wrong.time_ns)
    return Anomaly(hint.name, because, events=tuple(map(_event, hint.answers)), facts=facts)


def _reported_by_adapter(status: Status) -> Anomaly:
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
        "ev": WAS_POLLED,
        "at_s": status.time_ns / 1e9,
        "st": known,
    }
