"""Explain an anomaly of any model like a failed assertion: the first impossible answer, and the expected one.

The expected answer is the one after a legal order of all earlier operations. Of that order, the witness keeps the
operations without which the model would expect something else, and those that share an id with the wrong answer.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.explain.anomalies.case import MAX_STEPS, Case, Match
from capsize.checker.explain.anomalies.phrases import sentence
from capsize.checker.explain.minimize.ddmin import Item, SearchBudget, without_groups
from capsize.checker.explain.minimize.generic import cut_off
from capsize.checker.linearizability.object_search import searched
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.linearizability.transitions import transitions_of
from capsize.checker.models.model import Model
from capsize.checker.spec.ids import can_be_id
from capsize.checker.spec.paths import paths_in
from capsize.checker.spec.text import assertion_of, brief, call_text
from capsize.checker.spec.timers import RUN_TIMER
from capsize.history.columns import History
from capsize.history.operation import Operation, thaw
from capsize.text.formatting import count

SEARCH_STEPS = 4
"""Steps of the best-first search that count as one step of an explanation."""
MAX_MENTIONS = 8
"""A value counts as an id if at most this many changes mention it."""
MAX_PINNED = 2
"""The operations with an id of the wrong answer are always shown, if it has at most this many."""
MAX_STATES = 200
MAX_DESCRIBED = 12


@dataclass(frozen=True, slots=True)
class Failure:
    """`wrong` is impossible after `order`. `why` is the model's reason, and `state` its state then."""

    order: Sequence[Item]
    wrong: Item
    state: str
    why: str

    def summary(self, case: Case, model: Model[Any]) -> str:
        """Return the sentence with the actual and the expected answer."""
        op = self.wrong.shown
        did = f"called {call_text(op)} and got {brief(op.result)}" if model.is_spec else ""
        return sentence(f"{case.opening(op, did)}; {self.why}")


class _Replay:
    """Applies operations one after the other."""

    def __init__(self, model: Model[Any]) -> None:
        self.transitions = transitions_of(model)
        self._kinds: dict[int, int] = {}

    def after(self, order: Sequence[Item], states: Collection[int] = (0,)) -> Collection[int]:
        """Return the possible states after `order`; none if it is illegal, or if they are too many."""
        for item in order:
            if id(item) not in self._kinds:
                self._kinds[id(item)] = self.transitions.kind(item.checked)
            states = {after for state in states for after in self.transitions.follow(state, self._kinds[id(item)])}
            if not 0 < len(states) <= MAX_STATES:
                return ()
        self.transitions.steps += 1 + len(order) // 8
        return states

    def failure(self, order: Sequence[Item], wrong: Item) -> Failure | None:
        """Return the failure if `order` is legal, and `wrong` is impossible after it."""
        states, kind = self.after(order), self.transitions.kind(wrong.checked)
        if not states or any(self.transitions.follow(state, kind) for state in states):
            return None
        return Failure(order, wrong, *self.transitions.refusal(states, wrong.checked))


def find_failure(items: Sequence[Item], model: Model[Any], until: int, budget: SearchBudget) -> Failure | None:
    """Return the first impossible answer that returns at the position `until` or later; None if the budget runs out.

    An engine may stop earlier than that, at an answer that has seen the effect of the wrong one.
    """
    later = sorted(
        (item for item in items if (item.checked.ret or -1) >= until), key=lambda item: item.checked.ret or 0
    )
    order = _legal_order(cut_off(items, until - 1), model, budget)
    if order is None:
        return None
    is_named = model.is_spec  # its search names the wrong answer, and a second proof would take long
    for wrong in later:
        longer = None if is_named else _legal_order(cut_off(items, wrong.checked.ret or 0), model, budget)
        if longer is None:
            end = next((index for index, item in enumerate(order) if item.shown is wrong.shown), len(order))
            return _Replay(model).failure(order[:end], wrong)
        order = longer
    return None


def _legal_order(items: Sequence[Item], model: Model[Any], budget: SearchBudget) -> list[Item] | None:
    ordered = sorted(items, key=lambda item: (item.checked.call_ns, item.checked.call))  # as the rows of the history
    history = History.of(item.checked for item in ordered)
    search, outcome = searched(history, model, Budget(steps=max(1, SEARCH_STEPS * budget.left // 2)))
    budget.spend(outcome.steps // SEARCH_STEPS)
    if not isinstance(outcome, Legal):
        return None
    return [ordered[step] if isinstance(step, int) else Item(step, step) for step in search.steps_taken()]


def as_assertion(name: str, failure: Failure, case: Case, model: Model[Any], budget: SearchBudget) -> Match:
    """Return the failure with the operations that matter; of very many, the last ones."""
    steps = _needed(failure, model, budget)
    needed = [item for item in steps if item.shown.f != RUN_TIMER]
    shown = [*needed[1 - MAX_STEPS :], failure.wrong]
    because = [failure.summary(case, model), sentence(f"State before that answer: {failure.state}")]
    if not model.is_spec:  # the sentences take names such as "delete" for the built-in operations
        because += case.steps(*(item.shown for item in shown[-MAX_DESCRIBED:]))
    if timers := len(steps) - len(needed):
        because.append(f"Between these operations, {count(timers, 'timer')} ran.")
    if needless := sum(item.shown.f != RUN_TIMER for item in failure.order) - len(needed):
        because.append(f"Left out: {count(needless, 'operation')} without which the model expects the same.")
    if earlier := len(needed) + 1 - len(shown):
        because.append(f"Not shown: {count(earlier, 'earlier operation')} that led to this state.")
    is_confirmed = not earlier and not model.is_spec and budget.confirmed([item.checked for item in shown], model)
    wrong = failure.wrong.shown
    assertion = assertion_of(wrong, failure.why, failure.state)
    return Match(name, because, tuple(shown), model, wrong=wrong, is_confirmed=is_confirmed, assertion=assertion)


def _needed(failure: Failure, model: Model[Any], budget: SearchBudget) -> list[Item]:
    """Return a part of the order that is legal by itself, and after which the model gives the same reason."""
    replay, wrong = _Replay(model), failure.wrong.checked
    queries = [item for item in failure.order if replay.transitions.is_query(item.checked)]
    changes = [item for item in failure.order if not replay.transitions.is_query(item.checked)]
    by_value: defaultdict[Any, list[Item]] = defaultdict(list)
    for item in changes:
        for value in _values(item.checked):
            by_value[value].append(item)
    by_id = {value: items for value, items in by_value.items() if len(items) <= MAX_MENTIONS}
    ids = [value for value in _values(wrong) if value in by_id]
    if len(ids) > MAX_PINNED:  # those that the state lacks are the surprising ones
        ids = [value for value in ids if json.dumps(value, ensure_ascii=False) not in failure.state]
    pinned = [item for value in ids for item in by_id[value]] if len(ids) <= MAX_PINNED else []
    pinned += [item for item in queries if (item.checked.f, item.checked.value) == (wrong.f, wrong.value)][-1:]

    def gives_up() -> bool:
        return replay.transitions.steps > SEARCH_STEPS * budget.left // 2

    def fails_alike(order: list[Item]) -> bool:
        try:
            same = replay.failure(order, failure.wrong)
        except Exception:  # the user's model need not cope with an id that no operation has created
            replay.transitions.steps += len(order)
            return False
        return same is not None and same.why == failure.why

    def reduce(order: list[Item], groups: list[list[Item]]) -> list[Item]:
        staying = set(map(id, pinned))
        unpinned = [[item for item in group if id(item) not in staying] for group in groups]
        return without_groups(order, unpinned, fails_alike, gives_up, size=len(groups))

    order = reduce(list(failure.order), [[item] for item in queries])
    order = _without_loops(order, pinned, replay)
    order = reduce(order, list(by_id.values()))
    order = reduce(order, [[item] for item in reversed(order)])
    budget.spend(replay.transitions.steps // SEARCH_STEPS)
    return order


def _without_loops(order: list[Item], pinned: list[Item], replay: _Replay) -> list[Item]:
    """Return `order` without the stretches that end in the state in which they began, such as a refused request."""
    kept: list[Item] = []
    states = [frozenset({0})]
    lengths = {states[0]: 0}
    for item in order:
        kept.append(item)
        states.append(frozenset(replay.after([item], states[-1])))
        if item in pinned:
            lengths.clear()
        length = lengths.setdefault(states[-1], len(kept))
        for state in states[length + 1 : -1]:
            del lengths[state]
        del kept[length:], states[length + 1 :]
    return kept


def _values(op: Operation) -> list[Any]:
    """Return the numbers and texts in the request and its answer, without the names of fields."""
    found = (value for _, value in paths_in(thaw((op.value, op.result))))
    return list(dict.fromkeys(filter(can_be_id, found)))
