"""What the load has shown about each kind of change, for workloads whose operations capsize does not know.

A server may refuse a change for a good reason, or let it wait: a lock is held, a concert is sold out. These counts tell
such kinds from those whose failure means a stall. No error text is read.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from capsize.history.operation import Outcome, Value

MIN_STREAK = 10
MIN_NEW_KEYS = 4
MIN_REFUSALS = 3
"""A change of the leader may look like one or two refusals."""


@dataclass(slots=True)
class ChangeKind:
    """The counts of one kind."""

    streaks: Counter[str] = field(default_factory=Counter[str])
    """For each node, the successes since its last failure."""
    longest_streak: int = 0
    new_keys: int = 0
    """The number of keys whose first change was a success of this kind."""
    follows_itself: bool = False
    """Whether a key has taken it twice in a row, as no lock does."""
    refused_keys: Counter[Value] = field(default_factory=Counter[Value])
    """For each key, the refusals since its last success. A refusal is one failure between two successes on a node."""
    refusals: int = 0
    passed_refusals: int = 0
    """The refusals that came before its last success."""
    passed_refusals_of_key: int = 0
    """Those after which the same key took it again."""

    @property
    def is_dependable(self) -> bool:
        """Whether it usually succeeds, at least on a new key."""
        return self.longest_streak >= MIN_STREAK or self.new_keys >= MIN_NEW_KEYS

    @property
    def suits_new_keys(self) -> bool:
        """Whether a new key has no reason to refuse it."""
        return self.is_dependable and self.new_keys > 0

    @property
    def is_never_refused(self) -> bool:
        """Whether it has failed only together with other requests, except perhaps since its last success."""
        return self.longest_streak >= MIN_STREAK and self.passed_refusals < MIN_REFUSALS


class ChangeKinds:
    """Its user holds a lock."""

    def __init__(self) -> None:
        self.kinds: dict[str, ChangeKind] = defaultdict(ChangeKind)
        self._last_of_key: dict[Value, str | None] = {}
        """The kind that each key took last; None after an unknown outcome."""
        self._serving: set[str] = set()
        self._lone_failures: dict[str, tuple[str, Value]] = {}
        self._outcomes: dict[str, dict[str, Outcome]] = defaultdict(dict)
        """For each node, the last outcome of each kind."""

    def add(self, f: str, key: Value, node: str, outcome: Outcome) -> None:
        """Count a completed change."""
        kind, lone_failure = self.kinds[f], self._lone_failures.pop(node, None)
        self._outcomes[node][f] = outcome
        if outcome != "ok":
            if node in self._serving:
                self._lone_failures[node] = f, key
            if outcome == "info":
                self._last_of_key[key] = None
            self._serving.discard(node)
            kind.streaks[node] = 0
            return
        if lone_failure is not None:
            self.kinds[lone_failure[0]].refusals += 1
            self.kinds[lone_failure[0]].refused_keys[lone_failure[1]] += 1
        self._serving.add(node)
        kind.streaks[node] += 1
        kind.longest_streak = max(kind.longest_streak, kind.streaks[node])
        kind.new_keys += key not in self._last_of_key
        kind.follows_itself |= self._last_of_key.get(key) == f
        kind.passed_refusals = kind.refusals
        kind.passed_refusals_of_key += kind.refused_keys.pop(key, 0)
        self._last_of_key[key] = f

    def answers_none(self, node: str) -> bool:
        """Return whether the node has left each of several kinds unanswered. Not all of them can wait for a lock."""
        outcomes = self._outcomes[node].values()
        return len(outcomes) > 1 and all(outcome == "info" for outcome in outcomes)
