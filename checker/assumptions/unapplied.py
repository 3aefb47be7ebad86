"""A change that never took effect still gave its answer. What that answer says about the state must be true."""

from dataclasses import replace
from typing import Any

from capsize.checker.explain.effects import PLAIN_WRITES
from capsize.checker.models.model import Inconsistent, Model
from capsize.history.columns import History
from capsize.history.edits import with_cells
from capsize.history.operation import Operation
from capsize.history.previous import previous_in
from capsize.history.value_table import NONE

UNAPPLIED = "unapplied "
"""The prefix of an operation type whose answer is checked, and whose effect is dropped."""


class WithUnapplied(Model[Any]):
    """The model of one key, extended by unapplied changes."""

    def __init__(self, model: Model[Any]) -> None:
        self.model, self.anonymous = model, model.anonymous
        self.step_cost = model.step_cost

    def init(self) -> Any:
        """Return the first state of the model."""
        return self.model.init()

    def step(self, state: Any, op: Operation) -> Any:
        """Return the state after `op`; an unapplied change leaves it as it is."""
        if not op.f.startswith(UNAPPLIED):
            return self.model.step(state, op)
        after = self.model.step(state, replace(op, f=op.f.removeprefix(UNAPPLIED)))
        return after if isinstance(after, Inconsistent) else state

    def observes(self, op: Operation) -> bool:
        """Return True for unapplied changes, too."""
        return op.f.startswith(UNAPPLIED) or self.model.observes(op)

    def partition(self, history: History) -> Any:
        """Split the history as the model does."""
        return self.model.partition(history)


def answers_of(changes: History, model: Model[Any]) -> History:
    """Return those of `changes` whose answers describe the state, as operations without an effect."""
    answers = changes.take([index for index, op in enumerate(changes) if _describes_state(op, model)])
    for index, op in enumerate(list(answers)):
        previous = previous_in(op) if model.name in PLAIN_WRITES else None
        f, cells = UNAPPLIED + op.f, {}
        if previous is not None and previous.is_exact:  # a plain read suits the fast engines
            f, cells = "read", {"value": NONE, "result": answers.table.code(previous.value)}
        answers = replace(answers, words=tuple(dict.fromkeys((*answers.words, f))))
        answers = with_cells(answers, [index], f=answers.words.index(f), **cells)
    return answers


def _describes_state(op: Operation, model: Model[Any]) -> bool:
    """Return whether an answer is more than an acknowledgement, which the `true` of a cas is."""
    if model.name in PLAIN_WRITES and op.f != "incr":
        return previous_in(op) is not None
    return op.result is not None
