"""Checkers of a history: functions, or classes with a name and a budget (docs/how-to/extend.md).

A function takes the history and yields an `Anomaly` for each violation, the most severe first, or returns a whole
`Verdict`. The first line of its docstring explains its anomalies to users; they need no registration anywhere.

A checker gets a history with a restore or a forced recovery only if it has the attribute `takes_rollbacks = True`.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Protocol

from capsize.checker.budget import Budget
from capsize.errors import CapsizeError, HistoryError, UsageError, in_words, line_of
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict

if TYPE_CHECKING:
    from capsize.history.cluster.rollbacks import Rollback


class Checker(Protocol):
    """Checks one history. Pure: no clock, no randomness, no I/O; out of budget is "unknown", never valid."""

    @property
    def name(self) -> str:
        """The key of its figures in a verdict."""
        ...

    def check(self, history: History, budget: Budget) -> Verdict:
        """Return the verdict on the axes that this checker checks."""
        ...


@dataclass(frozen=True, slots=True)
class FunctionChecker:
    """A function as a checker; it keeps the first anomaly of each name and key, and counts all of them."""

    function: Callable[[History], Verdict | Iterable[Anomaly]]

    @property
    def name(self) -> str:
        """The function's name."""
        return self.function.__name__

    @property
    def takes_rollbacks(self) -> bool:
        """Whether the function has this attribute."""
        return takes_rollbacks(self.function)

    def check(self, history: History, budget: Budget) -> Verdict:
        """Check `history`.

        Raises TypeError if the function returns neither a verdict nor anomalies, and HistoryError with the file's name
        if it cannot read an answer in the history.
        """
        answer: Any = self.function(history)
        if isinstance(answer, Verdict):
            return answer
        if not isinstance(answer, Iterable):
            raise TypeError(f"{self.name} returned {answer!r}; expected anomalies or a Verdict")
        counts: dict[str, int] = {}
        kept: dict[tuple[str, Any], Anomaly] = {}
        try:
            for item in answer:
                anomaly = self._completed(item)
                counts[anomaly.name] = counts.get(anomaly.name, 0) + 1
                kept.setdefault((anomaly.name, anomaly.key), anomaly)
        except HistoryError as error:
            where = ": ".join(part for part in (history.source, error.where) if part)
            raise HistoryError(error.problem, where=where) from None
        because = tuple(f"{anomaly.name}{_on(anomaly)}: {anomaly.because[0]}" for anomaly in kept.values())
        return Verdict(self.name, {Axis.SAFETY: Finding(not kept, because)}, tuple(kept.values()), counts)

    def _completed(self, anomaly: Any) -> Anomaly:
        """Return the anomaly with its key and its meaning filled in."""
        if not isinstance(anomaly, Anomaly):
            raise TypeError(f"{self.name} yielded {anomaly!r}; expected an Anomaly")
        because: Any = anomaly.because
        operations: Any = anomaly.operations
        operations = (operations,) if isinstance(operations, Operation) else tuple(operations)
        keys = {operation.key for operation in operations}
        means = (self.function.__doc__ or "").strip().partition("\n")[0]
        return replace(
            anomaly,
            because=(because,) if isinstance(because, str) else tuple(because) or (means or anomaly.name,),
            operations=operations,
            key=keys.pop() if anomaly.key is None and len(keys) == 1 else anomaly.key,
            details={"means": means} | dict(anomaly.details) if means else anomaly.details,
        )


def unreadable(op: Operation, problem: str) -> HistoryError:
    """Return the error for an operation whose value or answer does not have the form that a checker needs."""
    return HistoryError(problem, where=f"process {op.process}, {op.call_ns:,} ns")


def as_checker(given: Any) -> Checker:
    """Return a function, or an instance of a class without arguments, as a checker; raises UsageError for others."""
    made = given() if isinstance(given, type) else given
    if callable(getattr(made, "check", None)):
        checker: Checker = made
        return checker
    if callable(made):
        function: Any = made
        return FunctionChecker(function)
    raise UsageError(f"{given!r} is not a checker; expected a function or a class with check(history, budget)")


def rollbacks_in(history: History) -> list[Rollback]:
    """Return the restores and forced recoveries of a history."""
    if not history.faults:  # most imported files, which then need not wait for these imports
        return []
    from capsize.history.cluster.rollbacks import WORD, rollbacks_of
    from capsize.history.cluster.timeline import Timeline

    if not any(event.get("f") == WORD for event in history.faults):  # the early stop asks for each key
        return []
    return rollbacks_of(Timeline.of(history))


def takes_rollbacks(checker: object) -> bool:
    """Return whether a checker knows what a restore or a forced recovery may lose."""
    return getattr(checker, "takes_rollbacks", False) is True


def holds_across_rollbacks[F: Callable[..., Any]](function: F) -> F:
    """Mark a function that checks each answer by itself, so that it does not matter which writes were lost."""
    vars(function)["takes_rollbacks"] = True
    return function


def not_across_rollbacks(name: str) -> Verdict:
    """Return "unknown" for the checker `name`, which would take what a rollback may lose for an anomaly."""
    reason = f"the checker {name} cannot check a history with a restore or a forced recovery"
    return Verdict(name, {Axis.SAFETY: Finding("unknown", (reason,))})


def checked(checker: Checker, history: History, budget: Budget, *, refuses: bool = False) -> Verdict:
    """Return the verdict of `checker`; "unknown" if it raises an exception.

    With `refuses`, a CapsizeError is raised again: the checker cannot check such a history.
    """
    if not takes_rollbacks(checker) and rollbacks_in(history):
        return not_across_rollbacks(checker.name)
    try:
        return checker.check(history, budget)
    except Exception as error:
        if refuses and isinstance(error, CapsizeError):
            raise
        return broken(checker.name, error)


def safety_verdict(name: str, anomalies: Sequence[Anomaly], figures: Mapping[str, Any] | None = None) -> Verdict:
    """Return the verdict on safety alone: invalid because of these anomalies, valid if there are none."""
    because = tuple(f"{anomaly.name}: {anomaly.because[0]}" for anomaly in anomalies)
    return Verdict(name, {Axis.SAFETY: Finding(not anomalies, because)}, tuple(anomalies), figures or {})


def broken(name: str, error: Exception) -> Verdict:
    """Return "unknown" for the checker `name`, which raised `error`, and log the traceback."""
    import logging

    from capsize.checker.models.model import SpecError

    if isinstance(error, SpecError):
        return Verdict(name, {Axis.SAFETY: Finding("unknown", (f"your class has an error: {error}",))})
    logging.getLogger(__name__).error("the checker %s broke", name, exc_info=error)
    reason = f"the checker {name} broke: {in_words(error)}{line_of(error)}"
    return Verdict(name, {Axis.SAFETY: Finding("unknown", (reason,))})


def _on(anomaly: Anomaly) -> str:
    return "" if anomaly.key is None else f" on key {anomaly.key}"
