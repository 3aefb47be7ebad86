"""A best-first search for a legal order, for long histories of one object with many unknown outcomes.

An operation with an unknown outcome may take effect at any later time, so each one can double the number of possible
states for the rest of the history. But nearly all of them took effect soon after their call, or never. So this search
follows the answered operations depth-first, and turns to the unknown ones only where it is stuck. Each use sets a
configuration back in the queue, and a late use sets it back further. So the search widens around the answer at which it
is stuck: it goes back further, and tries more and later effects.

Penalties decide only the order of the work. If the queue runs empty, no legal order exists. Three rules leave out
configurations, and none of them loses an order:

- a query takes effect as soon as the state fits its answer;
- equal unknown operations take effect in the order of their calls;
- a configuration is dropped if an otherwise equal one has used only some of its unknown operations.
"""

import heapq
from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate, count
from typing import Any, NamedTuple

from capsize.checker.budget import Budget
from capsize.checker.linearizability.outcome import Exhausted, Illegal, Legal, Outcome, Suspect
from capsize.checker.linearizability.transitions import Transitions
from capsize.checker.models.model import TooManyStates
from capsize.gc_pause import uncollected
from capsize.history.assembly.ordering import own_order
from capsize.history.columns import History
from capsize.history.operation import Operation

SOON = 12
"""An unknown operation takes effect late if more commands than this have returned since its call."""
BYTES_PER_CONFIGURATION = 600
HINT = "a shorter run, fewer faults or clients, or a query that shows more of the state"
_SOON, _LATE = -1, -2
"""In the queue, instead of the number of an open operation: try the unknown operations."""


class Strategy(NamedTuple):
    """The penalties for unknown operations, in commands, and the share of the budget to spend without progress."""

    soon: float
    late: float
    share: float


STRATEGIES = (Strategy(2, 16, 0.05), Strategy(2, 1000, 0.25), Strategy(60, 60, 1.0))
"""The first suits effects that show at once, the second those that show much later, and the last all others."""


class Configuration(NamedTuple):
    """All operations before `first` in the order of returns took effect, and so did those in the bitsets.

    `done` counts from `first`, and `used` has the unknown operations. `order` is a linked list, last operation
    first, of its index and the state after it.
    `prompt` affects only penalties: it has the unknown operations whose recent call has already justified a use.
    """

    first: int
    done: int
    state: int
    used: int
    prompt: int
    penalty: float
    order: Any


class Search:
    """One search. `furthest` is the configuration that has explained the most answers."""

    def __init__(self, history: History, transitions: Transitions, budget: Budget) -> None:
        self.transitions, self.budget = transitions, budget
        rows: list[int] = history.columns.row.tolist()
        kept = [
            (op, row) for op, row in zip(history, rows, strict=True) if op.outcome != "fail" and transitions.checks(op)
        ]
        kept.sort(key=lambda pair: (pair[0].ret is None, pair[0].ret or pair[0].call))
        self.operations, self.rows = [op for op, _ in kept], [row for _, row in kept]
        """The answered operations by their returns, then the unknown ones by their calls."""
        returns = [op.ret for op in self.operations if op.ret is not None]
        self.answered = self.goal = len(returns)
        """The search ends when it has explained `goal` answers."""
        self.kinds = [transitions.kind(op) for op in self.operations]
        self.is_query = [transitions.is_query(op) for op in self.operations]
        self.commands_before = [0, *accumulate(not is_query for is_query in self.is_query)]
        self.earliest = [bisect_left(returns, op.call) for op in self.operations]
        """For each operation, how many returned before its call."""
        self.predecessors = self._predecessors(history, rows) if history.tied else {}
        self.open: list[list[int]] = [[] for _ in returns]
        """For each return, the operations that are open at that time."""
        for index in range(self.answered):
            for first in range(self.earliest[index], index + 1):
                self.open[first].append(index)
        self.unknown: dict[int, list[int]] = {}
        """The classes of equal unknown operations."""
        for index in range(self.answered, len(kept)):
            self.unknown.setdefault(self._class_of(index), []).append(index)
        self.start = self.furthest = Configuration(0, 0, 0, 0, 0, 0, None)
        self.queue: list[tuple[float, int, int, int, Configuration]] = []
        self.visited: dict[tuple[int, int, int], list[int]] = {}
        self.tickets = count()

    def _class_of(self, index: int) -> int:
        """Return the class of an unknown operation. One that must follow another operation is equal to no other."""
        return ~index if index in self.predecessors else self.kinds[index]

    def _predecessors(self, history: History, rows: list[int]) -> dict[int, int]:
        """Return the order of a process's operations that seem to overlap, because the clock stood still."""
        index_of, previous = {row: index for index, row in enumerate(self.rows)}, own_order(history.columns)
        predecessors: dict[int, int] = {}
        for later in previous:
            earlier = previous[later]
            while rows[earlier] not in index_of and earlier in previous:
                earlier = previous[earlier]
            if rows[later] in index_of and rows[earlier] in index_of:
                predecessors[index_of[rows[later]]] = index_of[rows[earlier]]
        return predecessors

    @property
    def bytes(self) -> int:
        return self.transitions.bytes + BYTES_PER_CONFIGURATION * self._configurations

    @property
    def _configurations(self) -> int:
        return len(self.visited)

    def decide(self) -> Outcome:
        """Try one strategy after the other."""
        with uncollected():
            try:
                for strategy in STRATEGIES:
                    if (outcome := self.run(strategy)) is not None:
                        return outcome
                return self.exhausted(self.suspect())
            except TooManyStates:
                return self.exhausted(None)

    def run(self, strategy: Strategy) -> Legal | Illegal | None:
        """Search from the start; return None if the strategy's share of the budget brings no progress."""
        transitions, most, most_bytes = self.transitions, self.budget.steps_in_python, self.budget.bytes_or_all
        without_progress = strategy.share * (most if strategy.share == 1 else min(most, Budget().steps_in_python))
        self._restart()
        self._visit(self.start, strategy)
        reached, limit = -1, 0.0
        while self.queue and self.furthest.first < self.goal:
            *_, move, configuration = heapq.heappop(self.queue)
            if configuration.first > reached:
                reached, limit = configuration.first, min(most, transitions.steps + without_progress)
            if transitions.steps > limit or self.bytes > most_bytes:
                return None
            if self._is_current(configuration):
                self._try(configuration, move, strategy)
        return self._legal() if self.furthest.first >= self.goal else self._illegal()

    def _restart(self) -> None:
        self.queue, self.visited = [], {}

    def _follow(self, first: int, state: int, index: int) -> Sequence[int]:
        """Return the states after an operation, while all returns before `first` are explained."""
        return self.transitions.follow(state, self.kinds[index])

    def _try(self, configuration: Configuration, move: int, strategy: Strategy) -> None:
        if move >= 0:
            self._try_answered(configuration, move, strategy)
        else:
            self._try_unknown(configuration, move, strategy)

    def _push(self, configuration: Configuration, move: int, penalty: float = 0) -> None:
        priority = configuration.penalty + penalty - self.commands_before[configuration.first]
        heapq.heappush(self.queue, (priority, -configuration.first, -next(self.tickets), move, configuration))

    def _can_start(self, index: int, first: int, done: int) -> bool:
        """Return whether an operation is still to do, and waits for no earlier one of its process."""
        earlier = self.predecessors.get(index, -1)
        return not done >> (index - first) & 1 and (earlier < first or bool(done >> (earlier - first) & 1))

    def _try_answered(self, configuration: Configuration, move: int, strategy: Strategy) -> None:
        """Apply the next open operation that is possible, and queue the others."""
        first, done, state, used, prompt, penalty, order = configuration
        candidates = self.open[first]
        for number, index in enumerate(candidates[move:], move + 1):
            if self._can_start(index, first, done) and (states := self._follow(first, state, index)):
                if number < len(candidates):
                    self._push(configuration, number)
                done |= 1 << (index - first)
                for after in reversed(states):
                    longer = index, after, order
                    self._visit(Configuration(first, done, after, used, prompt, penalty, longer), strategy)
                return

    def _try_unknown(self, configuration: Configuration, move: int, strategy: Strategy) -> None:
        """Apply one operation of each class with a recent call, or of each other class."""
        first, done, state, used, prompt, penalty, order = configuration
        penalty += strategy.late if move == _LATE else strategy.soon
        since = bisect_left(self.commands_before, self.commands_before[first] - SOON)
        oldest, end = (bisect_left(self.earliest, each, self.answered) for each in (since, first + 1))
        classes = dict.fromkeys(map(self._class_of, range(oldest if move == _SOON else self.answered, end)))
        self.transitions.steps += len(classes) // 4
        for number in classes:
            called = [each for each in self.unknown[number] if each < end]
            left = [each for each in called if not used >> (each - self.answered) & 1]
            if not left or not self._can_start(left[0], first, done):
                continue
            recent = [each for each in called if each >= oldest and not prompt >> (each - self.answered) & 1]
            if bool(recent) == (move == _SOON):
                now_prompt = prompt | 1 << (recent[0] - self.answered) if recent else prompt
                now_used = used | 1 << (left[0] - self.answered)
                for after in self._follow(first, state, left[0]):
                    if after != state:
                        longer = left[0], after, order
                        self._visit(Configuration(first, done, after, now_used, now_prompt, penalty, longer), strategy)

    def _visit(self, configuration: Configuration, strategy: Strategy) -> None:
        configuration = self._with_queries(configuration)
        if not self._is_new(configuration):
            return
        used = configuration.used
        if (configuration.first, -used.bit_count()) > (self.furthest.first, -self.furthest.used.bit_count()):
            self.furthest = configuration
        self.transitions.steps += 2
        self._push_moves(configuration, strategy)

    def _is_new(self, configuration: Configuration) -> bool:
        """Remember a configuration, unless one with only some of its unknown operations is known."""
        used, others = configuration.used, self.visited.setdefault(configuration[:3], [])
        self.transitions.steps += 1 + len(others) // 32
        if any(other & used == other for other in others):
            return False
        others[:] = [used, *(other for other in others if other & used != used)]
        return True

    def _is_current(self, configuration: Configuration) -> bool:
        """Return whether no better configuration has replaced this one."""
        return configuration.used in self.visited[configuration[:3]]

    def _push_moves(self, configuration: Configuration, strategy: Strategy) -> None:
        if self.unknown:
            self._push(configuration, _LATE, strategy.late)
            self._push(configuration, _SOON, strategy.soon)
        self._push(configuration, 0)

    def _with_queries(self, configuration: Configuration) -> Configuration:
        """Apply every query that fits the state, and move on to the first return that is still unexplained."""
        first, done, state, used, prompt, penalty, order = configuration
        tried = 0
        while first < self.answered:
            for index in () if done & 1 else self.open[first]:
                tried += 1
                is_ready = self.is_query[index] and self._can_start(index, first, done)
                if is_ready and state in self._follow(first, state, index):
                    done, order = done | 1 << (index - first), (index, state, order)
            if not done & 1:
                break
            first, done = first + 1, done >> 1
        self.transitions.steps += tried // 8
        return Configuration(first, done, state, used, prompt, penalty, order)

    def best_order(self) -> list[tuple[int, int]]:
        """Return the way to the furthest configuration: the index of each operation, and the state after it."""
        steps: list[tuple[int, int]] = []
        order = self.furthest.order
        while order is not None:
            index, state, order = order
            steps.append((index, state))
        return steps[::-1]

    def path(self) -> list[tuple[int, int]]:
        """Return the same way for the transitions: the kind of each step, and the model's state after it."""
        return [(self.kinds[index], state) for index, state in self.best_order()]

    def steps_taken(self) -> list[int | Operation]:
        """Return the same way for the model: the row of each operation, or an operation that no client sent."""
        return [self.rows[index] for index, _ in self.best_order()]

    def model_state(self, state: int) -> int:
        """Return the number that the transitions have for the state of a configuration."""
        return state

    def refused(self) -> list[int]:
        """Return the operations whose answers are impossible in the furthest configuration."""
        first, done, state = self.furthest[:3]
        ready = [index for index in self.open[first] if self._is_step(index) and self._can_start(index, first, done)]
        return [index for index in ready if not self.transitions.follow(self.model_state(state), self.kinds[index])]

    def _is_step(self, index: int) -> bool:
        """Return whether the model has a step for an operation."""
        return True

    def _legal(self) -> Legal:
        return Legal(
            tuple(row for row in self.steps_taken() if isinstance(row, int)), self.transitions.steps, self.bytes
        )

    def suspect(self) -> Suspect | None:
        """Return the answer at which the search is stuck.

        A wrong command may return after an answer that has seen its effect. Then the command is the suspect.
        """
        first, state = self.furthest.first, self.model_state(self.furthest.state)
        follow, refused = self.transitions.follow, self.refused()
        if first not in refused:
            return None
        wrong = first
        for index in refused[1:]:
            unanswered = self.transitions.kind(replace(self.operations[index], outcome="info"))
            if not self.is_query[index] and any(
                follow(after, self.kinds[first]) for after in follow(state, unanswered)
            ):
                wrong = index
                break
        return Suspect(self.rows[wrong], *self.transitions.refusal([state], self.operations[wrong]))

    def _window(self) -> tuple[int, int]:
        first = self.furthest.first
        return min(self.operations[index].call for index in self.open[first]), self.operations[first].ret or 0

    def _illegal(self) -> Illegal:
        row = self.rows[self.furthest.first]
        last: list[dict[str, Any]] = []
        if (suspect := self.suspect()) is not None:
            row = suspect.row
            last.append({"state": suspect.state, "done": [], "refused": [{"row": row, "why": suspect.why}]})
        reason = {"at": row, "window": list(self._window()), "last": last}
        return Illegal("no-configuration", (row,), reason, self.transitions.steps, self.bytes)

    def exhausted(self, suspect: Suspect | None) -> Exhausted:
        first = self.furthest.first
        what = "bytes" if self.bytes > self.budget.bytes_or_all else "steps"
        pending = sum(earliest <= first for earliest in self.earliest[self.answered :])
        steps = self.transitions.steps
        return Exhausted(what, self._window(), len(self.open[first]), pending, HINT, steps, self.bytes, suspect)
