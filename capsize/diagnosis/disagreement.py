"""How nodes could apply different entries at one index, as far as it follows from what cores report.

The first entry that a node applies at an index counts as committed. All later leaders must have it. A leader makes the
entries of its term and only appends, so it lacked that entry if it made another one there, or applied another one. A
follower must have the entries of its leader before it applies them.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from capsize.diagnosis.elections import Candidacy
from capsize.text.joining import joined

Key = tuple[int, str]
"""Term and digest: they tell the entries at one index apart."""


class Applied(NamedTuple):
    """An entry that a node applied."""

    at_us: int
    node: str
    incarnation: int
    index: int  # type: ignore[assignment]  # hides tuple.index, which is not needed here
    term: int
    digest: str
    during: int
    """The term of the node."""
    role: str | None

    @property
    def entry(self) -> Key:
        return self.term, self.digest


class Leadership(NamedTuple):
    """A node that became leader of a term."""

    at_us: int
    node: str
    incarnation: int
    term: int


class Loss(NamedTuple):
    """Writes that a node lost because they were not synced when it went down."""

    at_us: int
    node: str
    since_us: int
    """The lost writes are not older than this."""
    during: int
    """The term of the node before the last answer of its core."""
    never: bool
    """Whether its core had never asked for a sync."""
    sent: tuple[str, str] | None
    """Kind and receiver of a message that it had sent after such a write, in the same answer of its core."""

    def __str__(self) -> str:
        lost = f"{self.node} lost writes when it went down at {self.at_us / 1e6:.3f} s"
        if self.never:
            return f"{lost}: it had never synced its disk."
        return (
            f"{lost}."
            if self.sent is None
            else (f"{lost}: it had sent {self.sent[1]} a message ({self.sent[0]}) before it synced them.")
        )


@dataclass(slots=True)
class Reports:
    """What the simulator knows about the logs of a run, in the order of time."""

    applied: list[tuple[Any, ...]] = field(default_factory=list[tuple[Any, ...]])
    """The fields of `Applied`: most runs never need the objects."""
    led: list[Leadership] = field(default_factory=list[Leadership])
    lost: list[Loss] = field(default_factory=list[Loss])

    def leader(self, term: int) -> Leadership | None:
        """Return the only leader of a term; None if there were several, or none is known."""
        leaders = [one for one in self.led if one.term == term]
        return leaders[0] if len(leaders) == 1 else None


def why_entries_differ(
    reports: Reports, index: int, entries: Collection[Key], elected: Mapping[tuple[str, int], Candidacy], nodes: int
) -> str:
    """Return how nodes could apply these different entries at one index; "" if that is not clear.

    `elected` has the elections by leader and term, in a cluster of this many `nodes`; {} if its members changed.
    """
    log = [Applied._make(fields) for fields in reports.applied]
    there = [one for one in log if one.index == index]
    first = there[0]
    other = next(one for one in there if one.entry in entries and one.entry != first.entry)
    if first.term == other.term:
        return _led_twice(reports, first.term)
    if kept := _kept(reports, there, first, other):
        return kept
    leader = _first_without(reports, there, first, other)
    if leader is None:
        return ""
    had = {one.node: one for one in there if one.entry == first.entry and one.at_us < leader.at_us}
    others = joined(sorted(had.keys() - {leader.node}))
    if leader.node in had:
        who = f"it had applied itself{' like ' if others else ''}{others}"
    else:
        who = f"{others} had applied before"
    candidacy = elected.get((leader.node, leader.term))
    why = _missing(reports, log, leader, had, set() if candidacy is None else candidacy.heard, nodes // 2)
    missing = f"without entry {index} of term {first.term}"
    if other.term != leader.term:
        missing = f"with entry {index} of term {other.term} instead of that of term {first.term}"
    return f"{leader.node} became leader of term {leader.term} {missing}, which {who}. {why}".rstrip()


def _led_twice(reports: Reports, term: int) -> str:
    """Explain two entries of one term by a leader that was elected again in its term."""
    leaders = [one for one in reports.led if one.term == term]
    if len({one.node for one in leaders}) != 1 or len({one.incarnation for one in leaders}) == 1:
        return ""
    first, last = leaders[0], leaders[-1]
    lost = [loss for loss in reports.lost if loss.node == first.node and first.at_us < loss.at_us < last.at_us]
    return " ".join([f"{first.node} led term {term} before and after a restart.", *map(str, lost[-1:])])


def _kept(reports: Reports, there: Sequence[Applied], first: Applied, other: Applied) -> str:
    """Explain an entry that a follower applied although its leader had another one; "" if that is not proven."""
    leader = reports.leader(other.during)
    if other.role != "follower" or leader is None or leader.node == other.node:
        return ""
    its = [one for one in there if one.node == leader.node and one.at_us < other.at_us]
    made = leader.term == first.term
    applied = any(one.entry == first.entry and (one.during, one.role) == (leader.term, "leader") for one in its)
    if not made and not applied and not (other.term < first.term and {one.entry for one in its} == {first.entry}):
        return ""
    return (
        f"{other.node} applied its own entry, of term {other.term}, as a follower in term {other.during}, although "
        f"{leader.node}, the leader, had {'made' if made else 'applied'} the one of term {first.term}: check that "
        "followers compare the previous entry's term, replace entries that conflict, and apply nothing before that."
    )


def _first_without(reports: Reports, there: Sequence[Applied], first: Applied, other: Applied) -> Leadership | None:
    """Return the first leader that lacked the first applied entry, because it made or applied the other one."""
    for leader in reports.led:
        if leader.at_us <= first.at_us or reports.leader(leader.term) is not leader:
            continue
        as_leader = leader.node, leader.term, "leader"
        its = {one.entry for one in there if (one.node, one.during, one.role) == as_leader}
        if other.term == leader.term or other.entry in its:
            return leader
    return None


def _missing(
    reports: Reports,
    log: Sequence[Applied],
    leader: Leadership,
    had: Mapping[str, Applied],
    heard: Collection[str],
    needed: int,
) -> str:
    """Say why a leader could be elected without an entry that nodes `had` applied; "" if that is not clear.

    It had `heard` from these nodes, and `needed` the votes of this many.
    """
    first = min(had.values())
    lost = {loss.node: loss for loss in reports.lost if loss.at_us < leader.at_us and _took(loss, first, had, reports)}
    if leader.node in lost:
        return str(lost[leader.node])
    replaced = any(first.term < one.term < leader.term for one in reports.led)  # perhaps by a leader in between
    if leader.node in had:
        return "" if replaced else "It had not lost that write in a crash, so its core dropped the entry."
    kept = sorted((had.keys() - lost.keys()) & set(heard))
    if not replaced and len(heard) - len(kept) < needed <= len(heard) and _is_outdated(log, leader, first):
        return (
            f"It needed the vote of {joined(kept, 'or')}, which had not lost the entry in a crash: check that voters "
            "compare the logs, and that followers delete only entries that conflict."
        )
    voters = sorted(node for node, loss in lost.items() if node in heard and (loss.never or loss.sent))
    if len(heard) - len(voters) < needed <= len(heard):
        return f"It needed the vote of {joined(voters, 'or')}. {' '.join(str(lost[node]) for node in voters[:2])}"
    return next((str(loss) for loss in lost.values() if loss.never), "")


def _took(loss: Loss, first: Applied, had: Mapping[str, Applied], reports: Reports) -> bool:
    """Return whether a node may have lost the entry: after it applied it, or after it confirmed it to the leader."""
    if loss.node in had:  # if it applied the entry again after that, it had kept it
        return loss.since_us <= had[loss.node].at_us < loss.at_us
    made = reports.leader(first.term)
    if made is None or not made.at_us < loss.at_us or loss.since_us >= first.at_us:
        return False
    return loss.never or (loss.sent is not None and loss.sent[1] == made.node and loss.during == first.term)


def _is_outdated(log: Sequence[Applied], leader: Leadership, entry: Applied) -> bool:
    """Return whether a new leader's log was certainly older than any with this entry."""
    its = (
        one
        for one in log
        if (one.node, one.incarnation) == (leader.node, leader.incarnation) and one.during <= leader.term
    )
    terms = {one.index: one.term for one in its}
    last = min((index for index, term in terms.items() if term == leader.term), default=0) - 1
    return last == 0 or (last in terms and (terms[last], last) < (entry.term, entry.index))
