"""Compare the members that the nodes name at the end of a run, with each other and with what capsize ordered.

    members-differ   two nodes that had caught up named different voters or learners
    wrong-members    they agree, but lack a voter, have it as a learner or twice, or have a member that was never added

Every fault gives back the members that it took, so the voters must be those of the start. A node is *open* if an order
about it has an unknown outcome: it may be a voter, a learner or no member, and its own answer counts only if it names
itself. Nodes learn of a change at different times, so only answers that stayed the same for `STILL_S` count.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.readmission import refusals
from capsize.checker.cluster.replica_digests import STILL_S
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict
from capsize.text.joining import joined

NAME = "members"
LINE = "final-members"


class Members(NamedTuple):
    """The sorted names that a node gave."""

    voters: tuple[str, ...]
    learners: tuple[str, ...]

    def __str__(self) -> str:
        learners = f" and the learners {', '.join(self.learners)}" if self.learners else ""
        return f"the voters {', '.join(self.voters) or '(none)'}{learners}"


@dataclass(frozen=True, slots=True)
class Orders:
    """The members that there should be; None if that is unknown. `open` may be anything."""

    members: Members | None
    open: frozenset[str]


def check_members(history: History) -> Verdict | None:
    """Check the `final-members` line of a recording; None if it has none."""
    timeline = Timeline.of(history)
    if not timeline.lines(LINE):
        return None
    line = JsonObject.of(timeline.lines(LINE)[-1].value)
    answers, anomaly = compare_members(line, timeline)
    figures = {"compared": len(answers), "not_compared": sorted(set(line.texts("nodes")) - answers.keys())}
    if anomaly is None:
        return safety_verdict(NAME, [], figures) if answers else Verdict(NAME, {}, figures=figures)
    if timeline.lines("starved"):
        excuse = "the machine had hardly any free processor time"
    elif (line.number("still_s") or 0.0) < STILL_S:
        excuse = "the members were still changing when the run ended"
    else:
        return safety_verdict(NAME, [anomaly], figures)
    reason = f"{anomaly.because[0].rstrip('.')}, but {excuse}"
    return Verdict(NAME, {Axis.SAFETY: Finding("unknown", (reason,))}, figures=figures)


def compare_members(line: JsonObject, timeline: Timeline) -> tuple[dict[str, Members], Anomaly | None]:
    """Return the answers that count, and what is wrong with them if they stay as they are."""
    orders = _orders(line, timeline)
    damaged = {node for fault in timeline.intended() if fault.facts.may("damages") for node in fault.targets}
    given = {node: _members(line.child("answers").child(node)) for node in line.child("answers")}
    answers = {node: members for node, members in given.items() if node not in {*damaged, *line.texts("behind")}}
    # A node that was removed need not know it.
    settled = [members for node, members in answers.items() if node not in orders.open] or list(answers.values())
    answers = {
        node: members
        for node, members in answers.items()
        if node not in orders.open or all(node in each.voters for each in (members, *settled))
    }
    if len(set(answers.values())) > 1:
        return answers, _differ(answers, line)
    if answers and orders.members is not None:
        return answers, _wrong(answers, orders.members, orders.open, line)
    return answers, None


def _members(listed: JsonObject) -> Members:
    return Members(tuple(sorted(listed.texts("voters"))), tuple(sorted(listed.texts("learners"))))


def _orders(line: JsonObject, timeline: Timeline) -> Orders:
    ordered, faults = line.child("ordered"), timeline.faults.values()
    unhealed = (fault for fault in faults if fault.errors or (fault.landed is not None and fault.healed is not True))
    unsettled = {node for fault in unhealed if "forgets" in (fault.facts.does or ()) for node in fault.aimed_at}
    if timeline.errors:  # the last attempt to add them may have failed
        unsettled.update(ordered.texts("removed"))
    is_known = "by-hand" not in timeline.phases and all(fault.facts.does is not None for fault in timeline.intended())
    members = _members(ordered) if is_known and "voters" in ordered else None
    return Orders(members, frozenset({*ordered.texts("open"), *unsettled, *refusals(timeline)}))


def _differ(answers: Mapping[str, Members], line: JsonObject) -> Anomaly:
    groups: dict[Members, list[str]] = {}
    for node, members in sorted(answers.items()):
        groups.setdefault(members, []).append(node)
    fewest_first = sorted(groups.items(), key=lambda group: len(group[1]))
    views = "; ".join(f"{joined(nodes)} named {members}" for members, nodes in fewest_first)
    first = f"In the end the nodes did not agree on the members: {views}."
    odd = [node for _, nodes in fewest_first[:-1] for node in nodes]
    return _anomaly("members-differ", "members-differ", first, odd, answers, line)


def _wrong(answers: Mapping[str, Members], ordered: Members, open: Collection[str], line: JsonObject) -> Anomaly | None:
    members = next(iter(answers.values()))
    listed = Counter((*members.voters, *members.learners))
    voters = [name for name in ordered.voters if name not in open]
    problems = {
        "unknown-member": (
            [name for name in listed if name not in (*ordered.voters, *ordered.learners, *line.texts("nodes"))],
            "was never added, or was removed",
        ),
        "listed-twice": ([name for name, count in listed.items() if count > 1 and name not in open], "is there twice"),
        "voter-is-learner": ([name for name in voters if name in members.learners], "had been made a voter"),
        "missing-voter": ([name for name in voters if name not in listed], "should be a voter"),
    }
    for kind, (names, problem) in problems.items():
        if names:
            first = f"In the end {joined(sorted(answers))} named {members}, but {names[0]} {problem}."
            return _anomaly("wrong-members", kind, first, names, answers, line)
    return None


def _anomaly(
    name: str, kind: str, first: str, nodes: Collection[str], answers: Mapping[str, Members], line: JsonObject
) -> Anomaly:
    because = (first, f"All faults were healed, and the answers stayed the same for {line.number('still_s') or 0:g} s.")
    events = tuple({"node": node, "ev": f"named {members}", "at_s": None} for node, members in sorted(answers.items()))
    details: dict[str, Any] = {"told": dict(line)}
    return Anomaly(name, because, events=events, details=details, facts=Facts(kind=kind, nodes=tuple(nodes)))
