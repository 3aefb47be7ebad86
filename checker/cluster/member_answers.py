"""Check the answers to changes of members like those to clients: a confirmed change must hold, a refused one must not.

    removal-lost            a removal was confirmed, but the node still votes
    addition-lost           a node had got its vote back, and has lost it without a request
    refused-change-applied  every request for a change was refused, but the change happened

A *look* asks the only leader for the voters, right after a write has committed through it. Each answer is checked by
the next look. A request without a certain answer may take effect at any later time. The hook `add_member` may return
as soon as its request is accepted, so only a look confirms an addition.

Some systems take a removed node back by themselves. So a removal has also held once a majority knew of it, and a
restart of the node excuses everything until the next look.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.expectations import REMOVAL_LOST
from capsize.history.cluster.active_faults import faults_between
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Facts, Verdict

NAME, LINE = "member-answers", "member-answer"
ADDITION_LOST, REFUSED_APPLIED = "addition-lost", "refused-change-applied"
ASK, ANSWER, SPREAD, LOOK = "ask", "answer", "spread", "look"
"""The field `event` of a line. Its field `votes` is what a request asks for, or what a look has seen."""


@dataclass
class Vote:
    """What the lines about one node allow for its vote."""

    possible: set[bool] = field(default_factory=lambda: {True, False})
    """The votes that the certain answers allow."""
    unanswered: set[bool] = field(default_factory=set[bool])
    """What requests with an unknown outcome have asked for."""
    pending: int = 0
    is_accepted: bool = False
    """Whether an accepted addition has not shown yet."""
    was_added: bool = False
    is_excused: bool = False
    promises: dict[tuple[str, bool], Mapping[str, Any]] = field(
        default_factory=dict[tuple[str, bool], Mapping[str, Any]]
    )
    """The last answer since the last look, by its outcome and by what it was asked for."""

    def take(self, line: Mapping[str, Any]) -> None:
        """Take the node's next line."""
        event, votes = line.get("event"), bool(line.get("votes"))
        if event == ASK:
            self.pending += 1
        elif event == ANSWER:
            self.pending -= 1
            self._take_answer(str(line.get("outcome")), votes, line)
        elif event == SPREAD:
            self.is_excused = True
        elif event == LOOK and not self.pending:
            self.was_added = votes and (self.was_added or self.is_accepted)
            self.is_accepted = self.is_accepted and not votes
            self.is_excused = self.is_excused and not votes  # the system may still take the node back
            self.possible, self.promises = {votes}, {}

    def _take_answer(self, outcome: str, votes: bool, line: Mapping[str, Any]) -> None:
        self.promises[outcome, votes] = line
        if outcome == "ok" and votes:
            self.is_accepted = True
        elif outcome == "ok":
            self.possible = {False}
        elif outcome != "fail":
            self.unanswered.add(votes)

    def broken_by(self, votes: bool) -> str | None:
        """Return the anomaly that a look with this result would show; None if it is allowed."""
        is_possible = votes in self.possible | self.unanswered or (votes and self.is_accepted)
        if is_possible or self.pending or self.is_excused:
            return None
        if votes and ("ok", False) in self.promises:
            return REMOVAL_LOST
        if ("fail", votes) in self.promises:
            return REFUSED_APPLIED
        return ADDITION_LOST if not votes and self.was_added else None


def check_member_answers(timeline: Timeline) -> Verdict | None:
    """Check the `member-answer` lines of a recording; None without a look, or if the system moves votes by itself."""
    lines = timeline.lines(LINE)
    looks = [line for line in lines if line.value.get("event") == LOOK and "leader" in line.value]
    if not looks or Roster(timeline).moves_votes:
        return None
    nodes = sorted({str(line.value.get("node")) for line in looks})
    anomalies = [anomaly for node in nodes for anomaly in _anomalies(node, timeline)]
    return safety_verdict(NAME, anomalies, {"looks": len(looks)})


def _anomalies(node: str, timeline: Timeline) -> Iterator[Anomaly]:
    vote, since_ns = Vote(), 0
    for line in timeline.lines(LINE):
        if line.value.get("node") != node:
            continue
        if line.value.get("event") == LOOK and not vote.pending:
            name = vote.broken_by(bool(line.value.get("votes")))
            if name is not None and not _may_have_restarted(node, since_ns, line.time_ns, timeline):
                yield _anomaly(name, node, vote, line)
            since_ns = line.time_ns
        vote.take(line.value)


def _may_have_restarted(node: str, start_ns: int, end_ns: int, timeline: Timeline) -> bool:
    """The fault that removes a node starts it only after a request to add it was accepted."""
    return any(
        fault.facts.does is None or ("restarts" in fault.facts.does and (node in fault.targets or not fault.targets))
        for fault in faults_between(timeline.intended(), start_ns, end_ns)
        if not fault.facts.fewer_members
    )


def _anomaly(name: str, node: str, vote: Vote, look: Line) -> Anomaly:
    seen = JsonObject.of(look.value)
    votes = bool(seen.get("votes"))
    answer = JsonObject.of(vote.promises.get(("ok", False) if name == REMOVAL_LOST else ("fail", votes), {}))
    change, via = "addition" if votes else "removal", answer.text("via")
    first = {
        REMOVAL_LOST: f"{via} confirmed the removal of {node}, but {node} still votes.",
        REFUSED_APPLIED: f"{via} refused the {change} of {node} ({answer.text('error')}), but it took effect.",
        ADDITION_LOST: f"{node} had been made a voter again, and lost its vote although no request asked for that.",
    }[name]
    second = (
        f"After further writes had committed, the leader {seen.text('leader')} named the voters "
        f"{', '.join(seen.texts('voters'))}, for {seen.number('still_s') or 0:g} s."
    )
    details = {"node": node, "at_s": round(look.time_ns / 1e9, 3), "answer": dict(answer), "look": dict(seen)}
    hint = ("If that reply can follow an entry in the log, the hook must report an unknown outcome instead.",)
    sentences = (first, second, *(hint if name == REFUSED_APPLIED else ()))
    return Anomaly(name, sentences, details=details, facts=Facts(nodes=(node,), time_ns=look.time_ns))
