"""Find the polled answers that contradict Raft's invariants, and what confirms them.

One answer is only a hint: it may combine role and term from two moments, or come from a node that is still loading. It
becomes an anomaly if the node says the same again, and has served or acted in that state meanwhile. A hint that is not
confirmed makes the verdict unknown. A term or index of 0 is what a loading node reports: it counts only if it stays to
the end, and then as a hint.

A node may lose a term in a power failure before it promised anything in it. Such cases are only counted
(`terms_lower_after_restart`). A node that capsize wiped or damaged starts afresh, and so do all nodes after a restore
or a forced recovery. If the polled term is that of the last applied entry (`term_lags`; etcd), terms prove nothing.

A line may be recorded long after its answer, so the time between two answers runs from the call of the older one to
the return of the newer one.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import pairwise

import numpy as np

from capsize.history.cluster.node_status import Role, Status, integer, proven_roles
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import OK, History
from capsize.history.json_object import JsonObject
from capsize.text.formatting import count, seconds
from capsize.text.joining import joined

CONFIRMED = 2
UNDECLARED = "unless it was caused by a fault whose effects are not recorded"
UNREPEATED = "unconfirmed (the node did not serve and then say the same again)"


@dataclass(frozen=True, slots=True)
class Hint:
    """Answers that contradict an invariant. They are an anomaly, unless they have a `doubt` or are only a note."""

    name: str
    subject: str
    """The node or the term; each has one anomaly of a name."""
    because: tuple[str, ...]
    answers: tuple[Status, ...]
    doubt: str | None = None
    is_note: bool = False
    """Whether a sound server might give these answers, too. They then leave the verdict as it is."""
    first_wrong: int = 1
    """The place of the first wrong answer. Earlier ones are what it contradicts, and later ones confirm it."""


class Era:
    """The answers of one cluster."""

    def __init__(self, history: History, answers: Sequence[Status]) -> None:
        self._history = history
        self.timeline = Timeline.of(history)
        self.roster = Roster(self.timeline)
        self.answers = answers
        self.leaders = [status for status in answers if _leads(status)]
        self.memories: list[list[Status]] = []
        """The answers of each node, split wherever capsize may have taken its data."""
        current: dict[str, list[Status]] = {}
        for status in answers:
            mine = current.get(status.node)
            if not mine or self.roster.may_have_forgotten(status.node, mine[-1].call_ns, status.time_ns, declared=True):
                mine = current[status.node] = []
                self.memories.append(mine)
            mine.append(status)

    def hints(self) -> Iterator[Hint]:
        """Yield all hints, confirmed or not."""
        yield from self._leaders_of_one_term()
        for answers in self.memories:
            yield from self._leaders_of_the_past(answers)
            forgotten = list(self._forgotten_terms(answers))
            yield from forgotten
            if all(hint.doubt is not None for hint in forgotten):
                yield from self._falling_terms(answers)
            for index in ("commit_index", "applied_index"):
                yield from self._lower_indexes(answers, index)

    def count_lower_terms(self) -> int:
        """Return how often a node named a lower term than in its answer before."""
        pairs = ((_term(a), _term(b)) for answers in self.memories for a, b in pairwise(answers))
        return sum(before is not None and after is not None and after < before for before, after in pairs)

    # -- what confirms an answer -------------------------------------------------------------------------------------
    @cached_property
    def _roles(self) -> dict[str, list[Role]]:
        return proven_roles(self.answers)

    def _served(self, node: str, start_ns: int, end_ns: int, *, writes_only: bool = False) -> bool:
        """Return whether a request to the node was called and succeeded within a time."""
        columns = self._history.columns
        within = (columns.outcome == OK) & (columns.call_ns >= start_ns) & (columns.return_ns <= end_ns)
        operations = (self._history.operation(int(row)) for row in np.flatnonzero(within))
        return any(op.node == node and (op.value is not None or not writes_only) for op in operations)

    def _doubt_leaders(self, *leaders: Status) -> str | None:
        """Return why two nodes may not both have led: an adapter may mistake a candidate for a leader."""
        idle = [
            status.node
            for status in leaders
            if not any(
                self._served(status.node, role.start_ns, role.until_ns, writes_only=True)
                for role in self._roles[status.node]
                if (role.role, role.term) == ("L", status.term)
            )
        ]
        if idle:
            return f"according to status() alone (no write on {joined(idle)} succeeded while it reported to lead)"
        return UNDECLARED if self.roster.ever("damages", leaders[-1].time_ns) else None

    # -- leaders -----------------------------------------------------------------------------------------------------
    def _may_vote_twice(self, status: Status) -> bool:
        return bool(self.roster.ever("damages", status.time_ns, declared=True))

    def _leaders_of_one_term(self) -> Iterator[Hint]:
        first: dict[int | None, Status] = {}
        for status in self.leaders:
            other = first.setdefault(status.term, status)
            if other.node != status.node and not self._may_vote_twice(status):
                rule = "Raft elects at most one leader per term (Raft paper §5.2)."
                because, doubt = (f"{_report(other)}; {_report(status)}.", rule), self._doubt_leaders(other, status)
                yield Hint("two-leaders-in-a-term", str(status.term), because, (other, status), doubt)

    def _leaders_of_the_past(self, answers: Sequence[Status]) -> Iterator[Hint]:
        """Yield the terms that a node led although it was in an earlier one after a later one had a leader."""
        asked_ns: dict[int, int] = {}  # term -> the last time when the node was asked, and was in it
        for number, status in enumerate(answers):
            # An answer like the one before is not always recorded.
            for answer, call_ns in ((answers[max(0, number - 1)], status.last_call_ns), (status, status.call_ns)):
                if (term := _term(answer)) is not None and answer.seen >= CONFIRMED:
                    asked_ns[term] = max(call_ns, asked_ns.get(term, call_ns))
            if not _leads(status):
                continue
            term = _led_term(status)
            entered_ns = max((time_ns for earlier, time_ns in asked_ns.items() if earlier < term), default=-1)
            later = [each for each in self.leaders if each.time_ns <= entered_ns and _led_term(each) > term]
            if later and not self._may_vote_twice(status):
                highest = max(later, key=_led_term)
                because = (
                    f"{_report(highest)}; {_report(status)}, a term that it entered only after {highest.node} was "
                    "already leader.",
                    f"Any two majorities share a server, so at least one server voted in term {highest.term} and "
                    f"afterwards in the earlier term {term}.",
                )
                doubt = self._doubt_leaders(highest, status)
                yield Hint("leader-of-the-past", f"{highest.term} {term}", because, (highest, status), doubt)

    # -- one node ----------------------------------------------------------------------------------------------------
    def _forgotten_terms(self, answers: Sequence[Status]) -> Iterator[Hint]:
        """Yield each series of answers in lower terms than one that the node had led."""
        led: Status | None = None
        lower: list[Status] = []
        for status in answers:
            term = _term(status)
            if term is None:
                continue
            if led is not None and term < _led_term(led):
                lower.append(status)
                continue
            if led is not None and any(each.term for each in lower):
                yield self._forgotten_term(led, lower, status.last_call_ns)
            lower = []
            if _leads(status):
                led = status
        if led is not None and lower and (any(each.term for each in lower) or self._is_last(lower[-1])):
            yield self._forgotten_term(led, lower, lower[-1].call_ns)

    def _forgotten_term(self, led: Status, lower: Sequence[Status], until_ns: int) -> Hint:
        """Return the hint of the answers `lower`; the node gave the last of them until `until_ns`."""
        stated = [status for status in lower if status.term]
        first, last = (stated or lower)[0], lower[-1]
        doubt = None
        if not stated:
            doubt = "unless the node never finished loading"
        elif len(stated) < CONFIRMED:
            doubt = UNREPEATED
        elif not any(map(self._takes_part, stated)) and not self._served(led.node, first.time_ns, until_ns):
            doubt = "unless the node was replaying its log (it neither served nor took part in that term)"
        elif self.roster.may_have_forgotten(led.node, led.call_ns, first.time_ns):
            doubt = UNDECLARED
        because = (
            f"{_report(led)}; {_report(first)}.",
            f"The leader of term {led.term} voted for itself in that term, and a candidate must have its term and "
            "vote on stable storage before it asks for votes (Raft paper, Figure 2: currentTerm and votedFor).",
            f"It was not just loading: {_report(last)}.",
        )
        return Hint("term-forgotten", led.node, because, (led, first, last), doubt)

    def _falling_terms(self, answers: Sequence[Status]) -> Iterator[Hint]:
        """Yield the answers in which a running process is below a term that it had reported.

        They are an anomaly if it had led or followed in the higher term, and reports a lower one twice. A candidate may
        report the term that it only asks for (pre-vote), and term 0 may mean that the node is loading.
        """
        highest: Status | None = None
        settled: Status | None = None  # the last answer in whose term the node led or followed a leader
        falls: list[tuple[Status, Status]] = []
        notes: list[tuple[Status, Status]] = []
        for status in answers:
            if (term := _term(status)) is None:
                continue
            if highest is not None and term < _led_term(highest):
                if not self._ran_on(highest, status):
                    highest = settled = None
                elif highest.role in ("leader", "follower"):
                    notes.append((highest, status))
                if term and settled is not None and term < _led_term(settled) and self._ran_on(settled, status):
                    falls.append((settled, status))
            if highest is None or term >= _led_term(highest):
                highest = status
            has_leader = status.role == "leader" or (status.role == "follower" and status.line.get("leader"))
            if has_leader and status.seen >= CONFIRMED and (settled is None or term >= _led_term(settled)):
                settled = status
        if seen := falls or notes:
            (higher, first), (_, last) = seen[0], seen[-1]
            because = (
                f"{first.node}'s term fell from {higher.term} to {first.term} at {seconds(first.time_ns)}, although "
                "its process kept running.",
                f"{count(len(seen), 'answer')} had a lower term than an earlier one. A term only grows (Raft paper, "
                "Figure 2: currentTerm); otherwise a node may vote twice, or follow a replaced leader.",
            )
            yield Hint("term-went-back", first.node, because, (higher, first, last), is_note=len(falls) < CONFIRMED)

    def _ran_on(self, earlier: Status, later: Status) -> bool:
        """Return whether one process certainly gave these two answers, in this order."""
        is_later = earlier.time_ns <= later.call_ns
        return is_later and not self.roster.may_have_restarted(later.node, earlier.call_ns, later.time_ns)

    def _takes_part(self, status: Status) -> bool:
        """Return whether the node stands for election or leads, or its term has a leader at that time."""
        if status.role in ("candidate", "leader"):
            return True
        roles = (role for roles in self._roles.values() for role in roles)
        return any((role.role, role.term) == ("L", status.term) and role.until_ns >= status.time_ns for role in roles)

    def _is_last(self, status: Status) -> bool:
        """Return whether the node never answered again, although capsize took neither its data nor its cluster."""
        later = any(each.node == status.node and each.time_ns > status.time_ns for each in self.timeline.statuses)
        end_ns = self._history.last_ns
        return not later and not self.roster.may_have_forgotten(status.node, status.call_ns, end_ns, declared=True)

    def _lower_indexes(self, answers: Sequence[Status], index: str) -> Iterator[Hint]:
        """Yield each decrease of an index in a running process, with the answer that shows it again."""
        for number, (last, status) in enumerate(pairwise(answers), 1):
            before = JsonObject.of(status.line).child("before").whole(index)
            node, since_ns = status.node, status.last_call_ns or last.call_ns
            if before is None or not self._kept_running(node, since_ns, status.time_ns):
                continue
            if not status.line.get(index):  # it may be loading a snapshot: the next index that it names counts
                status = next((each for each in answers[number:] if each.line.get(index)), answers[-1])
                after = integer(status.line.get(index)) or 0
                is_open = after > 0 or self._is_last(status)
                if after >= before or not is_open or not self._kept_running(node, since_ns, status.time_ns):
                    continue
            if _may_follow_snapshot(last, status, index):
                continue
            because = (
                f"{node} reported at {seconds(status.time_ns)} that its {index.replace('_', ' ')} is "
                f"{status.line.get(index)}, after it had reported {before}; no restart is recorded in between.",
            )
            # Raft's TLA+ specification lets a follower adopt a leader's lower commit index.
            hint = Hint("commit-went-back", node, because, (last, status), UNREPEATED, is_note=index == "commit_index")
            for earlier, again in pairwise(answers[number:]):
                if self._is_lower_again(status, again, index, before) and not _may_follow_snapshot(
                    earlier, again, index
                ):
                    restarted = self.roster.may_have_restarted(node, since_ns, status.time_ns)
                    more = f"It then served clients, and reported a decrease again at {seconds(again.time_ns)}."
                    hint = replace(hint, because=(*because, more), doubt=UNDECLARED if restarted else None)
                    break
            yield hint

    def _kept_running(self, node: str, start_ns: int, end_ns: int) -> bool:
        return not self.roster.may_have_restarted(node, start_ns, end_ns, declared=True)

    def _is_lower_again(self, first: Status, again: Status, index: str, before: int) -> bool:
        """Return whether the node served after `first`, and its index then stayed below `before` or fell again."""
        value = integer(again.line.get(index))
        fell = index in JsonObject.of(again.line).child("before")
        if not value or not (fell or value < before):
            return False
        since_ns = (again.last_call_ns or first.call_ns) if fell else first.call_ns
        if not self._kept_running(first.node, since_ns, again.time_ns):
            return False
        return self._served(first.node, first.time_ns, again.call_ns)


def _may_follow_snapshot(last: Status, status: Status, index: str) -> bool:
    """Return whether an applied index may be low because the node has installed a snapshot since its `last` answer.

    A leader may send one that is older than the node's state. The node then applies the later entries again.
    `polled_positions.py` checks an index below the snapshot's.
    """
    applied, base = integer(status.line.get(index)), integer(status.line.get("base_index"))
    if index != "applied_index" or not applied or not base:
        return False
    last_base = integer(last.line.get("base_index"))
    return applied <= base or (last_base is not None and last_base < base)


def _term(status: Status) -> int | None:
    return None if status.line.get("term_lags") else status.term


def _led_term(leader: Status) -> int:
    assert leader.term is not None
    return leader.term


def _leads(status: Status) -> bool:
    return status.role == "leader" and _term(status) is not None and status.seen >= CONFIRMED


def _report(status: Status) -> str:
    verbs = {"leader": "leads", "follower": "follows", "candidate": "stands for election"}
    does = verbs.get(str(status.role), f"is {status.role}")
    return f"{status.node} reported at {seconds(status.time_ns)} that it {does} in term {status.term}"
