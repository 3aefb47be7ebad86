"""The search for one moment of each rollback that suits all keys.

A backup reads all keys at one instant. So the history is linearizable exactly if there is an instant at which each key,
by itself, allows a backup (locality: Herlihy & Wing 1990, theorem 1). The engine decides whether a key allows one
anywhere in a window. The search halves the windows for as long as all keys agree, until no event is left inside.

Times are in ticks, four to a nanosecond: calls and returns are odd, and moments are even, so they never tie.
"""

from bisect import bisect_left
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace
from itertools import count
from typing import Any, NamedTuple

from capsize.checker.budget import Budget
from capsize.checker.linearizability.general import decide_general
from capsize.checker.linearizability.outcome import Exhausted, Illegal, Outcome, validity_of
from capsize.checker.models.model import Model, typed
from capsize.checker.rollbacks.eras import floats, in_new_cluster, may_be_in_log, parent_era, unanswered
from capsize.checker.rollbacks.model import ATTEMPT, BACKUP, CALLED, LOGGED, REPLAY, RESTORE, WithBackups, WithLogs
from capsize.checker.rollbacks.unread import without_unread
from capsize.history.cluster.rollbacks import Rollback, era_at
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Validity

TICKS = 4
SHARED_BUDGETS = 8
"""All checks of one history together may cost as much as this many keys, and `STEPS_PER_OPERATION`."""
STEPS_PER_OPERATION = 200


class Window(NamedTuple):
    """The first and the last moment at which a backup may have been taken."""

    first: int
    last: int


Windows = tuple[Window, ...]
"""One for each rollback. A shorter tuple stands for the history before the next rollback."""


def allowed_window(rollbacks: Sequence[Rollback], number: int) -> Window:
    """Return the moments that rollback `number`, counted from 0, may restore."""
    rollback, whole = rollbacks[number], whole_era(rollbacks, number)
    last = min(TICKS * rollback.latest_ns + 2, whole.last)
    return Window(min(last, max(TICKS * rollback.earliest_ns - 2, whole.first)), last)


def whole_era(rollbacks: Sequence[Rollback], number: int) -> Window:
    """Return all moments of the era that rollback `number` returns to."""
    era = parent_era(rollbacks, number + 1)
    first = TICKS * rollbacks[era - 1].resumed_ns + 2 if era else -2
    return Window(first, max(first, TICKS * rollbacks[era].resumed_ns))


def with_window(windows: Windows, number: int, first: int, last: int) -> Windows:
    """Return `windows` with another one for rollback `number`."""
    return (*windows[:number], Window(first, last), *windows[number + 1 :])


@dataclass(slots=True)
class SharedBudget:
    """The steps that are left for all keys."""

    each: Budget
    left: int

    @classmethod
    def of(cls, budget: Budget, operations: int) -> SharedBudget:
        """Return the budget of a history, from that of a key."""
        return cls(budget, SHARED_BUDGETS * budget.steps_in_python + STEPS_PER_OPERATION * operations)


class KeyAcrossRollbacks:
    """One key, and what is known about the windows in which it allows the backups."""

    def __init__(
        self,
        key: Value,
        history: History,
        model: Model[Any],
        rollbacks: Sequence[Rollback],
        budget: SharedBudget,
        may_repeat: bool = True,
    ) -> None:
        self.key, self.rollbacks, self.budget, self.may_repeat = key, rollbacks, budget, may_repeat
        self.operations = [
            op for op in history if op.outcome == "ok" or (op.outcome == "info" and not model.observes(op))
        ]
        self.at_tick = {tick: op for op in self.operations for tick in _ticks(op) if tick is not None}
        self.operations += [
            in_new_cluster(op, rollback)
            for number, rollback in enumerate(rollbacks)
            for op in (history if rollback.commits_log else ())
            if op.outcome == "fail" and may_be_in_log(rollbacks, number, op) and not model.observes(op)
        ]
        self._searched, self.model = without_unread(self.operations, model, rollbacks)
        self.events = sorted(tick for op in self._searched for tick in _ticks(op) if tick is not None)
        self._outcomes: dict[Hashable, tuple[Outcome, Operation | None]] = {}

    def outcome(self, windows: Windows) -> Outcome:
        """Return whether the key is linearizable with a backup in each window."""
        return self._decided(windows)[0]

    def allows(self, windows: Windows) -> Validity:
        """Return `outcome` as True, False or "unknown"."""
        return validity_of(self.outcome(windows))

    def refuted_by(self, windows: Windows) -> Operation | None:
        """Return the first answer that is impossible with these windows."""
        return self._decided(windows)[1]

    def inside(self, window: Window) -> list[int]:
        """Return the ticks of the key's events in a window."""
        return self.events[bisect_left(self.events, window.first) : bisect_left(self.events, window.last)]

    def _decided(self, windows: Windows) -> tuple[Outcome, Operation | None]:
        alike = tuple(bisect_left(self.events, tick) for window in windows for tick in window)
        if alike not in self._outcomes:
            self._outcomes[alike] = self._decide(windows)
        return self._outcomes[alike]

    def _decide(self, windows: Windows) -> tuple[Outcome, Operation | None]:
        if self.budget.left <= 0:
            return Exhausted("steps", (0, 0), 0, 0, "a larger --budget"), None
        added: list[Operation] = []
        attempted: list[Operation] = []
        numbers: dict[Hashable, int] = {}
        for number, window in enumerate(windows):
            resumed = TICKS * self.rollbacks[number].resumed_ns
            added.append(Operation(-1 - len(added), BACKUP, None, number, *window, "ok"))
            added.append(Operation(-1 - len(added), RESTORE, None, number, resumed, resumed, "ok"))
            for op in self._searched if self.may_repeat and self._is_used(number) else ():
                if self._floats_over(op, number):
                    kind = (op.f, typed(op.key), typed(op.value)) if self.model.anonymous else op.identity
                    if numbers.setdefault(kind, len(attempted)) == len(attempted):
                        attempted.append(unanswered(op))
                    value, call = (number, numbers[kind]), _ticks(op)[0]
                    added.append(Operation(-1 - len(added), ATTEMPT, None, value, call, None, "info"))
        operations = [*self._in_ticks(len(windows)), *added]
        model = WithBackups(self.model, len(windows), attempted)
        decided = self._search(operations, model)
        if isinstance(decided[0], Illegal) and (logged := self._logged(windows)):
            return self._search(*self._with_logs(operations, model, logged))
        return decided

    def _search(self, operations: Sequence[Operation], model: Model[Any]) -> tuple[Outcome, Operation | None]:
        history = History.of(operations)
        outcome = decide_general(history, model, self.budget.each)
        self.budget.left -= max(outcome.steps, len(history))
        if not isinstance(outcome, Illegal):
            return outcome, None
        return outcome, self.at_tick.get(history[outcome.rows[0]].return_ns or 0)

    def _logged(self, windows: Windows) -> dict[tuple[int, int], int]:
        """Return the acknowledged changes that may be open at the moment of a forced recovery, with its number."""
        return {
            op.identity: number
            for number, window in enumerate(windows)
            for op in self._searched
            if may_be_in_log(self.rollbacks, number, op) and not self.model.observes(unanswered(op))
            if _ticks(op)[0] < window.last and (_ticks(op)[1] or 0) > window.first
        }

    def _with_logs(
        self, operations: Sequence[Operation], model: WithBackups, logged: dict[tuple[int, int], int]
    ) -> tuple[list[Operation], WithLogs]:
        """Return the operations, in ticks, and the model, such that these changes may take effect again."""
        requests = [op for op in operations if op.identity in logged]
        marked = [op for op in operations if op.identity not in logged]
        processes = count(-1 - len(operations), -1)
        most_open = dict.fromkeys(logged.values(), 0)
        for request, op in enumerate(requests):
            number = logged[op.identity]
            marked.append(Operation(next(processes), CALLED, None, (number, request), op.call_ns, op.call_ns, "ok"))
            marked.append(replace(op, f=LOGGED, value=(number, request), result=None))
            now_open = sum(other.call_ns <= op.call_ns <= (other.return_ns or 0) for other in requests)
            most_open[number] = max(most_open[number], now_open)
        for number, places in most_open.items():
            call = TICKS * self.rollbacks[number].resumed_ns + 2
            marked += [
                Operation(next(processes), REPLAY, None, (number, at), call, None, "info") for at in range(places)
            ]
        return marked, WithLogs(model, requests)

    def _is_used(self, number: int) -> bool:
        """Return whether anything depends on the states that rollback `number` may lose: an answer, or a backup."""
        earliest_ns, resumed_ns = self.rollbacks[number].earliest_ns, self.rollbacks[number].resumed_ns
        others = (*self.rollbacks[:number], *self.rollbacks[number + 1 :])
        spans = [(op.call_ns, op.return_ns) for op in self.operations if op.return_ns is not None]
        spans += [(other.earliest_ns, other.latest_ns) for other in others]
        return any(first_ns <= resumed_ns and last_ns >= earliest_ns for first_ns, last_ns in spans)

    def _floats_over(self, op: Operation, number: int) -> bool:
        """Return whether a change was called before rollback `number`, and may have taken effect after it."""
        resumed_ns = self.rollbacks[number].resumed_ns
        is_open = op.call_ns <= resumed_ns and (op.return_ns is None or op.return_ns > resumed_ns)
        return is_open and not self.model.observes(unanswered(op))

    def _in_ticks(self, last_era: int) -> list[Operation]:
        """Return the operations up to the end of an era, with their times in ticks."""
        operations: list[Operation] = []
        for op in self._searched:
            if era_at(self.rollbacks, op.call_ns) <= last_era:
                is_open = floats(self.rollbacks[last_era : last_era + 1], op)
                known = unanswered(op) if is_open else op
                call, ret = _ticks(known)
                operations.append(replace(known, call_ns=call, return_ns=ret))
        return operations


def _ticks(op: Operation) -> tuple[int, int | None]:
    return TICKS * op.call_ns - 1, None if op.return_ns is None else TICKS * op.return_ns + 1


def agree(keys: Sequence[KeyAcrossRollbacks], windows: Windows, numbers: Sequence[int]) -> Validity:
    """Return whether the rollbacks `numbers` each have one moment in their window that all keys allow."""
    for key in keys:
        if (allows := key.allows(windows)) is not True:
            return allows
    for number in numbers:
        window = windows[number]
        inside = [ticks for key in keys if (ticks := key.inside(window))]
        if len(inside) < 2:  # a single key can choose the moment
            continue
        events = sorted(tick for ticks in inside for tick in ticks)
        middle = events[len(events) // 2]
        later = agree(keys, with_window(windows, number, middle + 1, window.last), numbers)
        if later is True:
            return True
        earlier = agree(keys, with_window(windows, number, window.first, middle - 1), numbers)
        return later if earlier is False else earlier
    return True


def last_needed(key: KeyAcrossRollbacks, windows: Windows, number: int) -> tuple[int, Windows] | None:
    """Return the event that the moment of rollback `number` must follow, and the windows that end before it.

    None if the key allows the first moment of the window.
    """
    window = windows[number]
    narrower = [(tick, with_window(windows, number, window.first, tick - 1)) for tick in key.inside(window)]
    refused = bisect_left(narrower, True, key=lambda pair: key.allows(pair[1]) is not False)
    return narrower[refused - 1] if refused else None


def first_lost(key: KeyAcrossRollbacks, windows: Windows, number: int) -> tuple[int, Windows] | None:
    """Return the event that the moment of rollback `number` must precede, and the windows that begin after it.

    None if the key allows the last moment of the window.
    """
    window = windows[number]
    narrower = [(tick, with_window(windows, number, tick + 1, window.last)) for tick in key.inside(window)]
    allowed = bisect_left(narrower, True, key=lambda pair: key.allows(pair[1]) is False)
    return narrower[allowed] if allowed < len(narrower) else None
