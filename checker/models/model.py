"""The interface of a model: the sequential behaviour that a linearizable object must appear to have.

A model defines the object's first state and the effect of one operation; docs/reference/models.md shows how to write
one. The method names are Porcupine's (init, step, partition, describe), the outcomes are Jepsen's. If an operation may
lead to several states, use `NondeterministicModel`.
"""

import json
from abc import ABC, abstractmethod
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.errors import UsageError
from capsize.history.columns import History
from capsize.history.operation import Operation, Value, is_object, thaw
from capsize.history.previous import previous_in


@dataclass(frozen=True, slots=True)
class Inconsistent:
    """The recorded answer is impossible in this state; reports show `reason`."""

    reason: str


class SpecError(UsageError):
    """An error in the user's `Spec` class. It says nothing about the server."""


class TooManyStates(Exception):
    """One step of a model has more results than a search can follow, so the check is undecided."""


class Model[S](ABC):
    """A deterministic object. States must be hashable and must not be changed in place.

    `step` receives operations with outcome `ok`, whose `result` is known and must be checked, and `info`, whose result
    is unknown and must be ignored. It never receives failed operations.

    `words` are the operation types (f) that the model knows. They identify the model of a history, and any other type
    is refused; with no `words`, every type is accepted. `aliases` are accepted too, but do not identify the model.
    `anonymous` promises that `step` depends only on f, value, result and outcome. The engine can then treat equal
    operations of different processes as one, which keeps the cost of pending operations low.
    """

    name: str = ""
    words: frozenset[str] = frozenset()
    aliases: frozenset[str] = frozenset()
    anonymous: bool = False
    step_cost: int = 1
    """How many steps of a budget one call of `step` takes."""
    is_spec: bool = False
    """Whether it is a `SpecModel`. Asking this spares other checks the import of that class."""

    @abstractmethod
    def init(self) -> S:
        """Return the state before the first operation."""

    @abstractmethod
    def step(self, state: S, op: Operation) -> S | Inconsistent:
        """Return the state after `op`, or `Inconsistent` if its recorded answer is impossible in `state`."""

    def observes(self, op: Operation) -> bool:
        """Return True if `op` never changes any state; False when in doubt."""
        return False

    def refuse_unknown(self, history: History) -> None:
        """Raise UsageError for operation types that the model does not know: they are no anomaly of the system."""
        if self.words and (unknown := history.asked - self.words - self.aliases):
            raise self.unknown(history, sorted(unknown))

    def refuse_unanswered(self, history: History) -> None:  # noqa: B027
        """Raise UsageError if the history lacks the answers that the model checks, or has answers of another type."""

    def unknown(self, history: History, asked: Sequence[str]) -> UsageError:
        """Return the error for unknown operation types."""
        where, known = history.source or "the history", ", ".join(sorted(self.words | self.aliases))
        return UsageError(f"{where}: the model {self.name} has no operation {', '.join(asked)}; it knows {known}")

    def partition(self, history: History) -> Iterable[tuple[Value, History]]:
        """Split a history into independent parts, each with its key. Default: by the operations' key."""
        return history.by_key()

    def describe(self, op: Operation) -> str:
        """Return `op` as text, for reports: "write 3", "read -> 4", "cas 1 2 -> false"."""
        request = f"{op.f} {plain(op.value)}" if op.value is not None else op.f
        if op.outcome == "info":
            return f"{request} -> ?"
        if previous := previous_in(op):
            return f"{request} -> found {plain(previous.value) if previous.is_exact else 'a value'}"
        return request if op.result is None and not self.observes(op) else f"{request} -> {plain(op.result)}"

    def describe_state(self, state: S) -> str:
        """Return `state` as text, for reports."""
        return repr(state)


def refuse_others(history: History, f: str, kinds: tuple[type, ...], expected: str, *, asked: bool = False) -> None:
    """Raise UsageError if an answer to an `f` (with `asked`: the value of one) is neither nil nor one of `kinds`."""
    for value in history.arguments(f) if asked else history.answers(f):
        if value is not None and (not isinstance(value, kinds) or (isinstance(value, bool) and bool not in kinds)):
            verb, article = "has" if asked else "was answered", "an" if f[0] in "aeiou" else "a"
            shown = f'the text "{value[:80]}"' if isinstance(value, str) else plain(value)[:80]
            raise UsageError(f"{history.source or 'the history'}: {article} {f} {verb} {shown}; expected {expected}")


class Whole[S](Model[S]):
    """A model whose histories cannot be split by key."""

    def partition(self, history: History) -> Iterable[tuple[Value, History]]:
        """Return the whole history as one part."""
        if len(history):
            yield None, history


def answered(op: Operation) -> bool:
    """Return True if the result of `op` is known."""
    return op.outcome == "ok"


def same(one: Value, other: Value) -> bool:
    """Return whether two values are equal in value and type: 1 is not True, although Python considers them equal.

    >>> same(1, True), same(1, 1.0), same((1, 2), (1, 2)), same((1, 2), (True, 2))
    (False, True, True, False)
    """
    return one == other and (one is other or typed(one) == typed(other))


def typed(value: Any) -> Hashable:
    """Return a key for a value, or a state made of values: two keys are equal exactly if the values are the `same`.

    >>> typed(1) == typed(True), typed((1,)) == typed((True,)), typed(1) == typed(1.0)
    (False, False, True)
    """
    if isinstance(value, bool):
        return (bool, value)
    if isinstance(value, tuple):
        return tuple(map(typed, value))
    if isinstance(value, frozenset):
        return frozenset(map(typed, value))
    kept: Hashable = value
    return kept


def kind_of(value: Value) -> str:
    """Return the type of a value in words, to distinguish values that look alike, such as 1 and "1".

    >>> kind_of(1), kind_of("1")
    ('a number', 'text')
    """
    kinds = {"bool": "true or false", "int": "a number", "float": "a number", "str": "text", "tuple": "a list"}
    return kinds.get(type(value).__name__, "nothing")


def plain(value: Value) -> str:
    """Return a value as reports show it."""
    if value is None:
        return "nil"
    if isinstance(value, bool):
        return "true" if value else "false"
    if is_object(value):
        return json.dumps(thaw(value), ensure_ascii=False)
    if isinstance(value, tuple):
        return "[" + " ".join(plain(item) for item in value) + "]"
    text = str(value)
    return text if text.strip() else f'"{text}"'  # empty text would leave a hole in a sentence
