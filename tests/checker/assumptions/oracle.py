"""Small random histories of one key, and what each assumption says about them, decided by trying all orders.

It shares only the models' `step` with the code under test: no engine, and no edit of a history.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache
from math import inf
from random import Random
from typing import Any, NamedTuple

from capsize.checker.assumptions.fit import Fit
from capsize.checker.models.model import Inconsistent, Model
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.previous import found_result, previous_result

KINDS = {
    "register": ("cas-register", ("read", "read", "write", "write", "cas", "delete")),
    "numbers": ("kv", ("get", "get", "put", "incr", "incr", "cas", "delete")),
    "strings": ("kv", ("get", "get", "put", "append", "append", "delete")),
    "counter": ("counter", ("read", "add")),
    "set": ("set", ("read", "add", "add", "remove")),
    "queue": ("queue", ("enqueue", "enqueue", "dequeue", "dequeue", "read")),
}


def random_history(kind: str, model: Model[Any], random: Random) -> History:
    """Return 4 to 8 operations of a server that often answers from an old state, and loses or repeats changes."""
    states, operations = [model.init()], list[Operation]()
    for number in range(1, random.randint(5, 9)):
        f = random.choice(KINDS[kind][1])
        value: Any = {"strings": "abcdefghi"[number], "set": random.randint(1, 3)}.get(kind, number)
        value = None if f in ("read", "get", "delete", "dequeue") else value
        value = (random.choice(states), value) if f == "cas" else value
        call_ns = 1000 * number
        op = replace(Operation(number, f, 0, value, call_ns, None, "info"), node=f"n{random.randint(1, 4)}")
        result = _answer(op, states[-1] if random.random() < 0.6 else random.choice(states), random)
        for _ in range(random.choice((0, 1, 1, 1, 1, 2))):
            after = model.step(states[-1], op)
            states += [] if isinstance(after, Inconsistent) else [after]
        return_ns = call_ns + number + random.choice((500, 500, 500, 1500, 3500))
        answered = replace(op, outcome="ok", return_ns=return_ns, result=result)
        operations += random.choices([answered, op, replace(answered, outcome="fail", result=None)], (8, 1, 1))
    return History.of(operations)


def _answer(op: Operation, state: Any, random: Random) -> Any:
    value: Any = op.value
    if op.f in ("read", "get"):
        return tuple(sorted(state)) if isinstance(state, frozenset) else state
    if op.f == "cas":
        return state == value[0]
    if op.f == "dequeue":
        return next(iter(state), None)
    if op.f == "enqueue" or random.random() < 0.4:
        return None
    if isinstance(state, frozenset):
        return (value in state) == (op.f == "remove")
    if op.f in ("incr", "add"):
        return (state or 0) + value
    return random.choice([previous_result(state), found_result(state is not None)])


Past = tuple[Any, ...]
"""All states so far, the current one last."""


class Action(NamedTuple):
    """It happens between two times, or never if `end` is infinite. `step` returns the states that may follow."""

    start: float
    end: float
    step: Callable[[Past], Sequence[Any]]


def has_order(actions: Sequence[Action], initial: Any) -> bool:
    @cache
    def search(left: frozenset[int], past: Past) -> bool:
        deadline = min((actions[index].end for index in left), default=inf)
        return deadline == inf or any(
            search(left - {index}, past if state == past[-1] else (*past, state))
            for index in left
            if actions[index].start <= deadline
            for state in actions[index].step(past)
            if not isinstance(state, Inconsistent)
        )

    return search(frozenset(range(len(actions))), (initial,))


def _unanswered(op: Operation) -> Operation:
    return replace(op, outcome="info", return_ns=None, result=None)


def _actions(op: Operation, model: Model[Any], assumption: str | None = None) -> list[Action]:
    """Return what an operation does if the assumption names it."""

    def is_answer_of(state: Any) -> bool:
        return not isinstance(model.step(state, op), Inconsistent)

    def on(state: Any, past: Past) -> Any:
        """Execute it on another state. If it changes nothing there, the current state stays."""
        after = model.step(state, op)
        return (
            [past[-1], after] if after == state and not model.observes(op) else [past[-1] if after == state else after]
        )

    def step(past: Past) -> Sequence[Any]:
        if assumption == "never-applied":
            is_idle = op.result in (False, found_result(False), previous_result(None)) and op.f in (
                "delete",
                "add",
                "remove",
            )
            if is_idle or (op.f == "dequeue" and op.result is None):
                return []  # it had no effect to lose
            return [past[-1]] if op.f == "cas" or is_answer_of(past[-1]) else []
        if assumption == "values-vanished":
            return on(None, past)
        if assumption in ("old-reads", "old-comparisons", "old-answers"):
            return [after for state in past for after in on(state, past)]
        return [model.step(past[-1], op)]

    if assumption == "applied-twice":
        return _actions(op, model) + _actions(_unanswered(op), model)
    if assumption == "failed-but-applied":
        return _actions(replace(op, result=True) if op.outcome == "ok" else _unanswered(op), model)
    return [] if op.outcome == "fail" else [Action(op.call_ns, op.return_ns or inf, step)]


def is_linearizable(operations: Sequence[Operation], model: Model[Any]) -> bool:
    return has_order([action for op in operations for action in _actions(op, model)], model.init())


def is_true(fit: Fit, history: History, model: Model[Any]) -> bool:
    """Return whether the history is linearizable if exactly what the fit names has happened."""
    if fit.returns:
        return _went_back(fit, history, model)
    if fit.family == "diverged":
        since_ns = history[fit.operations[0]].call_ns
        own = [op for op in history if op.node in fit.nodes and op.call_ns >= since_ns]
        others = [op for op in history if op not in own]
        return all(
            is_linearizable([_unanswered(op) if op in ignored and op.outcome == "ok" else op for op in history], model)
            for ignored in ([own] if fit.assumption == "wrong-node" else [own, others])
        )
    each = [_actions(op, model, fit.assumption if row in fit.operations else None) for row, op in enumerate(history)]
    return has_order([action for actions in each for action in actions], model.init())


def _went_back(fit: Fit, history: History, model: Model[Any]) -> bool:
    """Try it with a copy of the state for each return. A state is here the current one, followed by these copies."""

    def on_current(action: Action) -> Action:
        def step(past: Past) -> Sequence[Any]:
            current, *copies = past[-1]
            return [(after, *copies) for after in action.step((current,)) if not isinstance(after, Inconsistent)]

        return action._replace(step=step)

    def copy(source: int, target: int) -> Callable[[Past], Sequence[Any]]:
        return lambda past: [(*past[-1][:target], past[-1][source], *past[-1][target + 1 :])]

    actions = [on_current(action) for op in history for action in _actions(op, model)]
    for number, each in enumerate(fit.returns, 1):
        actions += [Action(0, each.to_ns, copy(0, number)), Action(each.after_ns, each.before_ns, copy(number, 0))]
    return has_order(actions, (model.init(),) * (1 + len(fit.returns)))
