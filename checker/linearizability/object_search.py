"""Choose and run the best-first search for one object, and start it again if its class needs another one."""

from collections.abc import Callable, Sequence
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.linearizability.best_first import Search
from capsize.checker.linearizability.outcome import Outcome
from capsize.checker.linearizability.transitions import SpecTransitions, transitions_of
from capsize.checker.models.model import Model
from capsize.checker.spec.machine import Machine
from capsize.checker.spec.model import SpecModel
from capsize.checker.spec.state import OrderMatters
from capsize.checker.spec.time_steps import uses_time
from capsize.checker.timers.search import TimedSearch
from capsize.history.columns import History


def searched(history: History, model: Model[Any], budget: Budget) -> tuple[Search, Outcome]:
    """Return the finished search with its outcome. That of a `Spec` is not yet confirmed: see `confirmation`."""
    if isinstance(model, SpecModel):
        return searched_on(lambda: model.new_machine(ignores_order=True), history, model, budget)
    search = Search(history, transitions_of(model), budget)
    return search, search.decide()


def searched_on(
    new_machine: Callable[[], Machine], history: History, model: SpecModel, budget: Budget
) -> tuple[Search, Outcome]:
    """Return the finished search of a class on a machine of this kind, with its outcome."""
    model.is_timed |= not model.watches.isdisjoint(history.asked)
    while True:
        if model.is_timed:
            search: Search = TimedSearch(history, model, new_machine(), budget)
        else:
            search = Search(history, _Untimed(model, new_machine()), budget)
        try:
            return search, search.decide()
        except OrderMatters as seen:
            model.unordered.discard(seen.args[0])
        except _UsesTime:
            model.is_timed = True


class _UsesTime(Exception):
    """The class has started a timer or emitted an event."""


class _Untimed(SpecTransitions):
    def _compute(self, state: int, kind: int) -> Sequence[int]:
        states = super()._compute(state, kind)
        if any(uses_time(self.state(after)) for after in states):
            raise _UsesTime
        return states
