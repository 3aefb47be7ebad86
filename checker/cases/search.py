"""Search the states of a class for its cases, and for a short way to each.

A breadth-first search finds the shallow cases. Repeating the last actions finds limits, such as a full queue. Random
walks find what needs several things at once, and are then shortened. Each part samples arguments and has a budget, so
cases may be missed. The result is the same in every run.
"""

import heapq
import itertools
from collections import Counter
from collections.abc import Hashable, Iterable

from capsize.checker.cases.dry_run import DryRun, Position
from capsize.checker.cases.script import Action
from capsize.checker.cases.tracing import Case

BUDGET = 1_000_000
"""For each part, in the units of `Machine.cost`: about a third of a second."""
MAX_WITHOUT_NEWS = 25
"""The breadth-first search ends after this many states in a row that were not new in kind."""
MAX_REPETITIONS = {1: 130, 2: 12, 3: 12}
"""By the number of actions that are repeated."""
CHECKPOINTS = (11, 32, 101)
"""After this many repetitions, the other methods are tried: the limit may be in one of them."""
WALKS, WALK_LENGTH = 12, 120
MAX_TIMERS = 8
"""Each pending timer may double the orders that the checker must try."""


class Search:
    """`run` fills the public attributes."""

    def __init__(self, dry_run: DryRun) -> None:
        self.cases: set[Case] = set()
        self.states: dict[Position, list[Position]] = {}
        """One state of each kind, with its successors. Another case has led to each, or other cases can follow."""
        self.last_places: list[tuple[Position, Action]] = []
        """The states in which an action reaches a limit."""
        self._dry_run = dry_run
        self._kinds: set[Hashable] = set()
        self._limit = 0

    def run(self) -> None:
        """Search. Raises SpecError if a generator of arguments raises an exception."""
        for part in (self._search_breadth_first, self._repeat_actions, self._walk):
            self._limit = self._dry_run.cost + BUDGET
            part()

    @property
    def _has_budget(self) -> bool:
        return self._dry_run.cost < self._limit

    def _visit(self, position: Position, known: Iterable[Position] = ()) -> tuple[Hashable, list[Position]]:
        """Keep a state if it is new in kind; return its kind and its successors."""
        successors = [*self._dry_run.successors(position), *known]
        cases = frozenset(after.cases[-1] for after in successors)
        kind = position.cases[-1:], position.next_timer, cases
        if kind not in self._kinds:
            self._kinds.add(kind)
            self.states.setdefault(position, []).extend(successors)  # a second visit samples other arguments
            self.cases |= cases
        return kind, successors

    def _search_breadth_first(self) -> None:
        """Visit first the states after a case that no earlier state was reached by."""
        queue, numbers = [(0, 0, 0, self._dry_run.start)], itertools.count(1)
        queued, known, without_news = Counter[Hashable](), set[Hashable](), 0
        while queue and self._has_budget and without_news < MAX_WITHOUT_NEWS:
            position = heapq.heappop(queue)[-1]
            kind, successors = self._visit(position)
            without_news = 0 if position in self.states else without_news + 1
            for after in successors:
                identity = after.state, repr(after.seen), after.cases[-1]
                if _is_progress(position, after) and identity not in known:
                    known.add(identity)
                    rank = min(1, queued[after.variant]) + queued[kind, after.variant]
                    queued.update([after.variant, (kind, after.variant)])
                    heapq.heappush(queue, (rank, len(after.actions), next(numbers), after))

    def _walk(self) -> None:
        for _ in range(WALKS):
            position = self._dry_run.start
            for _ in range(WALK_LENGTH):
                if self._has_budget and (after := self._dry_run.random_successor(position)) is not None:
                    self._keep_if_new(position, after)
                    if _is_progress(position, after):
                        position = after

    def _keep_if_new(self, position: Position, after: Position) -> None:
        """If the last action took a new case, keep the way to it without the actions that it does not need."""
        case, action = after.cases[-1], after.actions[-1]
        if case in self.cases:
            return
        size = len(position.actions)
        while size := size // 2:
            for start in reversed(range(0, len(position.actions), size)):
                shorter = self._replay(position.actions[:start] + position.actions[start + size :])
                if shorter and (end := self._dry_run.play(shorter, action)) and end.cases[-1] == case:
                    position, after = shorter, end
        self._visit(position, [after])

    def _replay(self, actions: Iterable[Action]) -> Position | None:
        position = self._dry_run.start
        for action in actions:
            if self._dry_run.cost > self._limit + BUDGET or (after := self._dry_run.play(position, action)) is None:
                return None
            position = after
        return position

    def _repeat_actions(self) -> None:
        cycles: dict[tuple[Case, ...], Position] = {}
        for length in MAX_REPETITIONS:
            for after in itertools.chain(*self.states.values()):
                if after.cases[-1].changes and len(set(after.cases[-length:])) == length:
                    cycles.setdefault(after.cases[-length:], after)
        for cases, position in cycles.items():
            self._repeat(position, len(cases))

    def _repeat(self, position: Position, length: int) -> None:
        """Repeat the last actions until one takes another case."""
        cycle, before = list(zip(position.actions[-length:], position.cases[-length:], strict=True)), position
        for turn in range(1, MAX_REPETITIONS[length] + 1):
            for action, case in cycle:
                if not self._has_budget or (after := self._dry_run.play(position, action)) is None:
                    return
                if after.cases[-1] != case:
                    if length == 1 and turn > 1:
                        self.last_places.append((before, action))
                    if after.cases[-1] not in self.cases:
                        self._visit(position, [after])
                    return
                if after.state == position.state or not _is_progress(position, after):
                    return
                before, position = position, after
            for other in self._dry_run.successors(position) if turn in CHECKPOINTS else ():
                self._keep_if_new(position, other)


def _is_progress(position: Position, after: Position) -> bool:
    """Return whether an action is worth a place in a setup: it has changed the state, or has shown a new value."""
    return (after.cases[-1].changes or after.seen != position.seen) and len(after.timers) <= MAX_TIMERS
