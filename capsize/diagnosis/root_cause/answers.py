"""Anomalies that only clients saw: group them by what the wrong answers have in common, and say that."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.checker.explain.anomalies.phrases import sentence
from capsize.checker.explain.effects import READS
from capsize.checker.explain.roles import ROLES
from capsize.checker.models.model import plain
from capsize.diagnosis.root_cause.consequences import LOSSES
from capsize.diagnosis.root_cause.parts import short_key
from capsize.history.health_figures import HealthFigures
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds
from capsize.text.joining import joined

SEEN: Mapping[str, tuple[str, str]] = {
    "stale-read": ("answer showed an old value", "answers showed old values"),
    "dirty-read": ("answer showed the value of a failed write", "answers showed values of failed writes"),
    "garbage-read": ("answer showed a value that was never written", "answers showed values that were never written"),
    "future-read": ("answer showed a value before it was written", "answers showed values before they were written"),
    "fractured-read": ("answer showed half of a transaction", "answers showed halves of transactions"),
    "lost-write": ("acknowledged write was lost", "acknowledged writes were lost"),
    "lost-element": ("acknowledged element was lost", "acknowledged elements were lost"),
    "lost-update": ("update was lost", "updates were lost"),
    "lost-increment": ("counter lacks acknowledged increments", "counters lack acknowledged increments"),
    "double-increment": ("counter is too high", "counters are too high"),
    "duplicate-element": ("element was there too often", "elements were there too often"),
    "request-applied-twice": ("write took effect twice", "writes took effect twice"),
    "out-of-order": ("answer was in a wrong order", "answers were in a wrong order"),
    "diverged-reads": ("pair of reads contradicts each other", "pairs of reads contradict each other"),
    "not-linearizable": ("key has answers that no order explains", "keys have answers that no order explains"),
}
"""What clients saw, for one anomaly and for several."""


@dataclass(frozen=True, slots=True, eq=False)
class Wrong:
    """One anomaly with the answer that it proves wrong; fields are "" or None if it singles out no answer."""

    anomaly: Anomaly
    f: str
    node: str
    role: str
    term: int | None
    leader: str
    """The leader of a newer term at the same time, and that term."""
    led: int | None
    through: str = ""
    """The node that the client asked, if that passed the request on to `node`."""
    after: tuple[int, str] | None = None
    """The newest term in which a node had answered before, and that node, if this answer has an older term."""

    @classmethod
    def of(cls, anomaly: Anomaly) -> Wrong:
        """Return it from the details that the explanation left."""
        wrong = JsonObject.of(anomaly.details.get("wrong"))
        f, node, role, leader, through = map(wrong.text, ("f", "node", "role", "leader", "through"))
        role = "" if role != "L" and wrong.get("up_to_date") else role
        after = (int(wrong["after"][0]), str(wrong["after"][1])) if wrong.get("after") else None
        return cls(anomaly, f, node, role, wrong.get("term"), leader, wrong.get("led"), through, after)

    @property
    def replaced(self) -> tuple[str, int | None] | None:
        """Return the node and its term if it answered as a leader while another one led a newer term."""
        return (self.node, self.term) if self.leader and self.role == "L" else None

    @property
    def ends(self) -> list[int]:
        """Return when the wrong answer was given; without one, when its operations were answered."""
        if (end_ns := JsonObject.of(self.anomaly.details.get("wrong")).whole("return_ns")) is not None:
            return [end_ns]
        return [op.return_ns for op in self.anomaly.operations if op.return_ns is not None]


Feature = Callable[[Wrong], object]
FEATURES: Sequence[Feature] = (
    lambda wrong: (wrong.node, wrong.term) if wrong.after else None,
    lambda wrong: (wrong.node, wrong.term) if wrong.through else None,
    lambda wrong: True if wrong.role not in ("", "L") else None,
    lambda wrong: wrong.f if wrong.f and wrong.f not in READS else None,
    lambda wrong: wrong.node or None,
    lambda wrong: None if wrong.anomaly.key is None else plain(wrong.anomaly.key),
    lambda wrong: wrong.anomaly.name,
)
"""What wrong answers may have in common, the most telling first."""


def failed_assertion(anomaly: Anomaly) -> str | None:
    """Return "claim() answered 10; expected 9", if a model has named the wrong answer and its reason."""
    facts = JsonObject.of(anomaly.details.get("assertion"))
    if facts.get("is_long") is True:  # the reason has the part that differs
        return f"{facts.text('call')} answered wrongly; {facts.text('why')}"
    return f"{facts.text('call')} answered {facts.text('answer')}; {facts.text('why')}" if facts else None


def what_clients_saw(seen: Sequence[Anomaly], figures: Mapping[str, Any]) -> Iterator[tuple[str, tuple[Anomaly, ...]]]:
    """Yield groups of the anomalies, each with its sentence; the group with the most in common first."""
    left = [Wrong.of(anomaly) for anomaly in seen]
    while left:
        group = _largest_group(left)
        yield _sentence(group, figures), tuple(w.anomaly for w in group)
        left = [wrong for wrong in left if wrong not in group]


def _largest_group(left: Sequence[Wrong]) -> list[Wrong]:
    """Return those that share the most telling feature; a feature counts if at least half of them share it.

    Answers of replaced leaders have one cause, whichever node it was. So they count together.
    """
    replaced = Counter(wrong.replaced for wrong in left if wrong.replaced)
    if replaced.total() * 2 >= len(left):
        most = replaced.most_common(1)[0][0]
        return [wrong for wrong in left if wrong.replaced == most]
    for feature in FEATURES:
        counts = Counter(value for wrong in left if (value := feature(wrong)) is not None)
        if counts and (common := counts.most_common(1)[0])[1] * 2 >= len(left):
            return [wrong for wrong in left if feature(wrong) == common[0]]
    return list(left[:1])


def _sentence(group: Sequence[Wrong], figures: Mapping[str, Any]) -> str:
    """Return what the wrong answers of a group have in common; for a single one, the first sentence about it."""
    first, several = group[0], len(group) > 1
    nodes = sorted({wrong.node for wrong in group})
    requests = "reads" if all(wrong.f in READS for wrong in group) else "requests"
    what = requests if several else f"a {requests[:-1]}"
    lost = all(wrong.anomaly.name in LOSSES for wrong in group)
    if lost and first.f:
        what = f"{len(group)} changes" if several else "a change"
    if assertion := failed_assertion(first.anomaly):
        return f"{assertion}. In all, at least {_seen(group)}." if several else f"{assertion}."
    if by_role := _by_role(group, what, lost=lost):
        return by_role
    if lost and first.node and len(nodes) == 1 and several:
        return f"{first.node} acknowledged {len(group)} changes{_when(group)}, and they were lost."
    if not several:
        because = first.anomaly.because
        return because[0] if because else f"{first.anomaly.name.replace('-', ' ')}."
    one_kind = first.f not in READS and len({wrong.f for wrong in group}) == 1 < _kinds_answered(figures)
    common = [first.f] if first.f and one_kind else []
    common += [first.node] if first.node and len(nodes) == 1 else []
    if common:  # an anomaly is only the first wrong answer on its key, and other nodes may have given some, too
        return f"From {' on '.join(common)}, at least {_seen(group)}{_when(group)}."
    counted = f"{_seen(group)}{_where(group)}{_when(group)}."
    has_words = first.anomaly.name in SEEN or not first.anomaly.because
    return counted if has_words else f"{sentence(first.anomaly.because[0])} In all: {counted}"


def _by_role(group: Sequence[Wrong], what: str, *, lost: bool) -> str:
    """Return what the nodes did as leaders or followers, if that is known of the whole group; else ""."""
    first, several = group[0], len(group) > 1
    nodes = sorted({wrong.node for wrong in group})
    one_term = len({(wrong.node, wrong.term) for wrong in group}) == 1
    if first.replaced and len({wrong.replaced for wrong in group}) == 1:
        verb = "acknowledged" if lost else "kept answering" if several else "answered"
        did = f"{verb} {what} as leader of term {first.term}"
        return f"{first.node} {did} while {first.leader} led term {first.led}."
    if not lost and all(wrong.after for wrong in group) and one_term:
        term, node = max(filter(None, (wrong.after for wrong in group)))
        did = f"{'kept answering' if several else 'answered'} {what} in term {first.term}"
        return f"{first.node} {did} after {node} had answered in term {term}."
    if not lost and all(wrong.through for wrong in group) and one_term:
        asked = joined(sorted({wrong.through for wrong in group}))
        with_old = ("with old values" if several else "with an old value") if first.anomaly.name == "stale-read" else ""
        role = f"{ROLES[first.role]} of term {first.term}"
        return f"{asked} forwarded {what} to {first.node}, {role}, which answered{with_old and f' {with_old}'}."
    if all(wrong.role == "F" and wrong.anomaly.name == "stale-read" for wrong in group):
        role = "followers, with old values" if len(nodes) > 1 else "a follower, with old values"
        return f"{joined(nodes)} answered {what} as {role if several else 'a follower, with an old value'}."
    if all(wrong.role not in ("", "L") and wrong.anomaly.name == "stale-read" for wrong in group):
        were = "it was not leader" if len(nodes) == 1 else "they were not leaders"
        return f"{joined(nodes)} answered {what} with {'old values' if several else 'an old value'} although {were}."
    return ""


def _kinds_answered(figures: Mapping[str, Any]) -> int:
    """Return how many kinds of operations succeeded."""
    return sum(1 for by in HealthFigures.of(figures).outcomes.values() if by["ok"])


def _seen(group: Sequence[Wrong]) -> str:
    """Return "2 acknowledged writes were lost and 3 answers showed old values"."""
    counts = Counter(wrong.anomaly.name for wrong in group)
    return joined(
        [
            f"{number} {SEEN[name][number > 1]}" if name in SEEN else f"{number} × {name}"
            for name, number in counts.items()
        ]
    )


def _where(group: Sequence[Wrong]) -> str:
    """Return ", all on key 5" if they share their key."""
    keys = {None if wrong.anomaly.key is None else plain(wrong.anomaly.key) for wrong in group}
    key = next(iter(keys))
    return f", all on key {short_key(key)}" if len(keys) == 1 and key is not None else ""


def _when(group: Sequence[Wrong]) -> str:
    """Return " between 3.100 s and 4.200 s"."""
    ends = [max(wrong.ends) for wrong in group if wrong.ends]
    return f" between {seconds(min(ends))} and {seconds(max(ends))}" if ends and min(ends) < max(ends) else ""
