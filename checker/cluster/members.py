"""Compare the members that the nodes name at the end of a run, with each other and with what capsize ordered.

    members-differ   two nodes that had caught up named different voters or learners
    wrong-members    they agree, but lack a voter, have it as a learner or twice, or have a member that was never added

Every fault gives back the members that it took, so the voters must be those of the start. A node is *open* if an order
about it has an unknown outcome: it may be a voter, a learner or no member, and its own answer counts only if it names
itself. Nodes learn of a change at different times, so only answers that stayed the same for `STILL_S` count.

A system that declares `moves_votes` may end with other voters, but not with fewer. Without that declaration, a vote
that only moved makes the verdict unknown. So does whatever a fault with undeclared effects may explain.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.replica_digests import STILL_S
from capsize.checker.cluster.trouble import trouble_after_heal
from capsize.history.cluster.roster import FINAL_MEMBERS, Roster
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict, facts_of
from capsize.text.joining import joined

NAME = "members"
MOVED = "vote-moved"
"""The kind of `wrong-members` in which the voters are as many as at the start, but other nodes."""


class Members(NamedTuple):
    """The sorted names that a node gave."""

    voters: tuple[str, ...]
    learners: tuple[str, ...]

    def __str__(self) -> str:
        learners = f" and the learners {', '.join(self.learners)}" if self.learners else ""
        return f"the voters {', '.join(self.voters) or '(none)'}{learners}"


def check_members(history: History) -> Verdict | None:
    """Check the `final-members` line of a recording; None if it has none."""
    timeline = Timeline.of(history)
    if not timeline.lines(FINAL_MEMBERS):
        return None
    line = JsonObject.of(timeline.lines(FINAL_MEMBERS)[-1].value)
    answers, anomaly = compare_members(line, timeline)
    figures: dict[str, Any] = {"compared": len(answers), "not_compared": sorted({*line.texts("nodes")} - {*answers})}
    if not answers:
        figures["unchecked"] = {"the members in the end": "no node that had caught up named them"}
        return Verdict(NAME, {}, figures=figures)
    if anomaly is None:
        return safety_verdict(NAME, [], figures)
    if (doubt := _doubt(anomaly, line, timeline)) is None:
        return safety_verdict(NAME, [anomaly], figures)
    reason = f"{anomaly.because[0].rstrip('.')}, but {doubt}"
    return Verdict(NAME, {Axis.SAFETY: Finding("unknown", (reason,))}, figures=figures)


def _doubt(anomaly: Anomaly, line: JsonObject, timeline: Timeline) -> str | None:
    """Return why a sound system may have given these answers; None if there is no reason."""
    facts = facts_of(anomaly)
    undeclared = [fault for fault in timeline.intended() if fault.facts.does is None]
    if anomaly.name == "members-differ":
        undeclared = [fault for fault in undeclared if set(facts.nodes) <= set(fault.targets)]
    if trouble := trouble_after_heal(timeline):
        return trouble.reason
    if (line.number("still_s") or 0.0) < STILL_S:
        return "the members were still changing when the run ended"
    if facts.kind == MOVED:
        return "another node has its vote; if the system moves votes by itself, declare moves_votes = true"
    if undeclared:
        return f"{undeclared[0].name} may explain that: it does not declare what it `does`"
    return None


def compare_members(line: JsonObject, timeline: Timeline) -> tuple[dict[str, Members], Anomaly | None]:
    """Return the answers that count, and what is wrong with them if they stay as they are."""
    roster, ordered = Roster(timeline), line.child("ordered")
    open_nodes = _open_nodes(ordered, timeline, roster)
    left_out = {*roster.ever("damages", declared=True), *line.texts("behind")}
    answers = {
        node: _members(line.child("answers").child(node)) for node in line.child("answers") if node not in left_out
    }
    # A node that was removed need not know it.
    settled = [members for node, members in answers.items() if node not in open_nodes] or list(answers.values())
    answers = {
        node: members
        for node, members in answers.items()
        if node not in open_nodes or all(node in each.voters for each in (members, *settled))
    }
    if len(set(answers.values())) > 1:
        return answers, _differ(answers, line)
    if not answers or "voters" not in ordered or "by-hand" in timeline.phases:  # a test may change members at will
        return answers, None
    anomaly = _wrong(answers, _members(ordered), open_nodes, line)
    if anomaly is not None and facts_of(anomaly).kind == MOVED and roster.moves_votes:
        return answers, None
    return answers, anomaly


def _members(listed: JsonObject) -> Members:
    return Members(tuple(sorted(listed.texts("voters"))), tuple(sorted(listed.texts("learners"))))


def _open_nodes(ordered: JsonObject, timeline: Timeline, roster: Roster) -> set[str]:
    faults = timeline.faults.values()
    unhealed = (fault for fault in faults if fault.errors or (fault.landed is not None and fault.healed is not True))
    unsettled = {node for fault in unhealed if "forgets" in (fault.facts.does or ()) for node in fault.aimed_at}
    if timeline.errors:  # the last attempt to add them may have failed
        unsettled.update(ordered.texts("removed"))
    return {*ordered.texts("open"), *unsettled, *roster.refused}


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
    demoted = [name for name in voters if name not in members.voters]
    promoted = [name for name in members.voters if name not in ordered.voters]
    # Without the hook `learners`, a node that lost its vote is not listed at all.
    has_moved = len(promoted) >= len(demoted) and all(name in listed or not ordered.learners for name in demoted)
    if has_moved:
        voters = [name for name in voters if name not in demoted]
    problems = {
        "unknown-member": (
            [name for name in listed if name not in (*ordered.voters, *ordered.learners, *line.texts("nodes"))],
            "was never added, or was removed",
        ),
        "listed-twice": ([name for name, count in listed.items() if count > 1 and name not in open], "is there twice"),
        "voter-is-learner": ([name for name in voters if name in members.learners], "had been made a voter"),
        "missing-voter": ([name for name in voters if name not in listed], "should be a voter"),
        MOVED: (demoted, "began as a voter"),
    }
    for kind, (names, problem) in problems.items():
        if names:
            first = f"In the end {joined(sorted(answers))} named {members}, but {names[0]} {problem}."
            return _anomaly("wrong-members", kind, first, names, answers, line)
    return None


def _anomaly(
    name: str, kind: str, first: str, nodes: Collection[str], answers: Mapping[str, Members], line: JsonObject
) -> Anomaly:
    because = (first, f"At the end of the test, the answers stayed the same for {line.number('still_s') or 0:g} s.")
    events = tuple({"node": node, "ev": f"named {members}", "at_s": None} for node, members in sorted(answers.items()))
    details: dict[str, Any] = {"told": dict(line)}
    return Anomaly(name, because, events=events, details=details, facts=Facts(kind=kind, nodes=tuple(nodes)))
