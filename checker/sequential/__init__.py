"""Check sequential consistency of registers: one order of all operations that keeps each client's own order.

Unlike linearizability it ignores real time between clients, and it is not local: keys that are each consistent may
contradict each other together. Deciding it is NP-complete even with unique values. The stages, cheapest first:

1. A linearizable history is sequentially consistent.
2. `search`, briefly: in most valid histories only the reads lag behind real time.
3. `precedence`: the orders that reads force. A cycle among them proves the anomaly.
4. `search` with these orders: the same again, then any order, until the budget ends.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from capsize.checker.budget import STEPS_DEFAULT, Budget
from capsize.checker.checker import safety_verdict
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import CasRegister, KeyValue, Model, Register
from capsize.checker.sequential.accesses import OPERATIONS, Accesses, OutOfBudget, Steps
from capsize.checker.sequential.explanation import cycle_anomaly, search_anomaly, unwritten_anomaly
from capsize.checker.sequential.precedence import Precedence
from capsize.checker.sequential.search import find_dead_end
from capsize.errors import UsageError
from capsize.history.assembly.ordering import own_order
from capsize.history.columns import History
from capsize.history.operation import Value
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict

NAME = "sequential"
MODELS = (Register, CasRegister, KeyValue)
STEPS_BY_DEFAULT = 10_000_000
"""The default budget for all keys together: about half a minute."""
STEPS_IF_LINEARIZABLE = 1_000_000
BRIEF_STEPS_EACH = 20
"""The first search may take this many steps for each operation."""


def check_sequential(history: History, *, initial: Value = None, budget: Budget | None = None) -> Verdict:
    """Decide whether `history` is sequentially consistent; all keys begin as `initial`.

    An `info` operation takes effect after the earlier operations of its process, or never.
    The budget is for all keys together; if it runs out, the verdict is "unknown".
    Raises UsageError for other operations than those of registers.
    """
    if unknown := history.asked - OPERATIONS:
        raise UsageError(
            f"{history.source or 'the history'}: --level {NAME} checks registers "
            f"({', '.join(sorted(OPERATIONS))}), but the "
            f"history has {', '.join(sorted(unknown))}"
        )
    budget = budget or Budget()
    if history.sessions is None:
        return _check(history, initial, budget)
    verdict = _check(with_known_order(history), initial, budget)
    if verdict.valid is False:
        return verdict
    in_line_order = _check(history.with_columns(process=history.sessions[history.columns.row]), initial, budget)
    if in_line_order.valid is not False:
        return in_line_order
    reason = "the verdict depends on the order of a client's operations within one tick of the clock; log finer times"
    return replace(verdict, axes={**verdict.axes, Axis.SAFETY: Finding("unknown", (reason,))})


def with_known_order(history: History) -> History:
    """Return the history in which clients keep their order, except that operations in one tick have none among them."""
    if history.sessions is None:
        return history
    columns = history.columns
    sessions = history.sessions[columns.row]
    rows = np.argsort(sessions, kind="stable")
    before, after = rows[:-1], rows[1:]
    tied = after[(sessions[before] == sessions[after]) & (columns.call_ns[before] == columns.return_ns[after])]
    sessions[tied] = columns.process[tied]
    return history.with_columns(process=sessions)


def _check(history: History, initial: Value, budget: Budget) -> Verdict:
    model = KeyValue(initial)
    model.refuse_unanswered(history)
    steps = Steps(STEPS_BY_DEFAULT if budget.steps == STEPS_DEFAULT else budget.steps_or_all, budget.bytes_or_all)
    stats: dict[str, Any] = {"operations": len(history), "keys": len(history.keys())}
    if _is_linearizable(history, model, budget):
        return safety_verdict(NAME, [], stats | {"engines": {"linearizable": 1}})
    try:
        engine, anomaly = _decide(history, initial, steps)
    except OutOfBudget as out:
        reason = (
            f"the budget of {out} ran out before an order of all operations was found or refuted; try a larger "
            "--budget, or write each value only once"
        )
        stats |= {"steps": steps.used, "unknown": [{"what": str(out)}]}
        return Verdict(NAME, {Axis.SAFETY: Finding("unknown", (reason,))}, (), stats)
    verdict = safety_verdict(NAME, [anomaly] if anomaly else [], stats | {"engines": {engine: 1}, "steps": steps.used})
    if anomaly is None and len(set(history.columns.process.tolist())) == len(history):
        reason = "no client has two operations, one after the other, so almost any answer is allowed"
        return replace(verdict, axes={**verdict.axes, Axis.COVERAGE: Finding("unknown", (reason,))})
    return verdict


@dataclass(frozen=True, slots=True)
class SequentialConsistency:
    """The checker `sequential`; all keys begin as `initial`."""

    initial: Value = None
    name: str = NAME

    def check(self, history: History, budget: Budget) -> Verdict:
        """Check `history`; see `check_sequential`."""
        return check_sequential(history, initial=self.initial, budget=budget)


def _is_linearizable(history: History, model: Model[Any], budget: Budget) -> bool:
    """Return whether a quick check finds a linearization that keeps the order of each process."""
    if history.sessions_only or (history.tied and own_order(history.columns)):
        return False
    quick = replace(budget, steps=min(budget.steps_or_all, STEPS_IF_LINEARIZABLE))
    return check_linearizable(history, model, budget=quick).valid is True


def _decide(history: History, initial: Value, steps: Steps) -> tuple[str, Anomaly | None]:
    """Return the stage that decided, and the anomaly if there is one. Raises OutOfBudget."""
    accesses = Accesses.of(history, initial)
    if (unwritten := accesses.unwritten()) is not None:
        return "precedence", unwritten_anomaly(history, accesses, unwritten)
    if _has_timely_order(accesses, steps, BRIEF_STEPS_EACH * len(accesses.all), {}):
        return "search", None
    precedence = Precedence(accesses, steps)
    if cycle := precedence.saturate():
        return "precedence", cycle_anomaly(history, precedence, cycle)
    if _has_timely_order(accesses, steps, (steps.limit - steps.used) // 2, precedence.before):
        return "search", None
    stuck = find_dead_end(accesses, steps, precedence.before)
    return "search", None if stuck is None else search_anomaly(history, accesses, steps)


def _has_timely_order(accesses: Accesses, steps: Steps, limit: int, before: Mapping[int, Sequence[int]]) -> bool:
    """Return whether at most `limit` steps find an order whose writes keep to real time."""
    with suppress(OutOfBudget), steps.at_most(limit):
        return find_dead_end(accesses, steps, before, timely=True) is None
    steps.take(0)  # it may have been the whole budget
    return False
