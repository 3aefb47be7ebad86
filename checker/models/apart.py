"""Distinguish states that Python considers equal, such as 1 and `True`.

Engines store states in sets. If a history holds both a boolean and the number that equals it in Python, they use this
model: the original one with its states boxed.
"""

import sys
from collections.abc import Hashable
from typing import Any

from capsize.checker.models.model import Inconsistent, Model, typed
from capsize.history.columns import History
from capsize.history.operation import Operation


class Box:
    """A state that equals another one only if the types of all their values match, too."""

    __slots__ = ("_known_by", "state")

    def __init__(self, state: Any) -> None:
        self.state = state
        self._known_by: Hashable = typed(state)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Box) and self._known_by == other._known_by

    def __hash__(self) -> int:
        return hash(self._known_by)

    def __sizeof__(self) -> int:
        return object.__sizeof__(self) + 2 * sys.getsizeof(self.state)


class Apart(Model[Box]):
    """`model` with boxed states."""

    def __init__(self, model: Model[Any]) -> None:
        self.model = model
        self.name, self.words, self.anonymous = model.name, model.words, model.anonymous
        self.step_cost = model.step_cost

    def init(self) -> Box:
        """Return the first state of the wrapped model."""
        return Box(self.model.init())

    def step(self, state: Box, op: Operation) -> Box | Inconsistent:
        """Apply `op` in the wrapped model."""
        following = self.model.step(state.state, op)
        return following if isinstance(following, Inconsistent) else Box(following)

    def observes(self, op: Operation) -> bool:
        """Delegate to the wrapped model."""
        return self.model.observes(op)

    def describe_state(self, state: Box) -> str:
        """Delegate to the wrapped model."""
        return self.model.describe_state(state.state)


def distinguish_types(model: Model[Any], history: History) -> Model[Any]:
    """Return `model`, with boxed states if `history` mixes `true` and 1, or `false` and 0."""
    return Apart(model) if history.table.mixes_truth and not isinstance(model, Apart) else model
