"""Models with several possible next states, checked by tracking all of them at once (the power set)."""

from abc import ABC, abstractmethod
from collections.abc import Iterable

from capsize.checker.models.model import Inconsistent, Model
from capsize.history.columns import History
from capsize.history.operation import Operation, Value


class NondeterministicModel[S](ABC):
    """Like `Model`, but `init` and `step` return every possible state; no state at all means inconsistent."""

    name: str = ""
    words: frozenset[str] = frozenset()
    anonymous: bool = False

    @abstractmethod
    def init(self) -> Iterable[S]:
        """Return every possible first state."""

    @abstractmethod
    def step(self, state: S, op: Operation) -> Iterable[S]:
        """Return every state that may follow `state` after `op` and its recorded answer."""

    def partition(self, history: History) -> Iterable[tuple[Value, History]]:
        """Split a history into parts that can be checked independently. Default: by the operations' key."""
        return history.by_key()

    def describe_state(self, state: S) -> str:
        """Return `state` as text, for reports."""
        return repr(state)

    def to_model(self) -> Model[frozenset[S]]:
        """Return the equivalent deterministic model over sets of states, which every engine can check."""
        return PowerSet(self)


class PowerSet[S](Model[frozenset[S]]):
    """The deterministic model whose state is the set of possible states of a non-deterministic one."""

    def __init__(self, model: NondeterministicModel[S]) -> None:
        self.model = model
        self.name = model.name
        self.words = model.words
        self.anonymous = model.anonymous

    def init(self) -> frozenset[S]:
        """Return the possible first states."""
        return frozenset(self.model.init())

    def step(self, state: frozenset[S], op: Operation) -> frozenset[S] | Inconsistent:
        """Return all states that may follow any state in `state`."""
        after = frozenset(following for one in state for following in self.model.step(one, op))
        return after or Inconsistent(
            f"{self.describe(op)} is not possible in any of the states {self.describe_state(state)}"
        )

    def partition(self, history: History) -> Iterable[tuple[Value, History]]:
        """Split as the wrapped model does."""
        return self.model.partition(history)

    def describe_state(self, state: frozenset[S]) -> str:
        """Return the states, sorted as text."""
        return "{" + ", ".join(sorted(map(self.model.describe_state, state))) + "}"
