"""Choose the checkers for a history in a file: those that the user names, or those that fit its operations."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from capsize.checker.models import (
    MODELS,
    AtLeastOnceQueue,
    Counter,
    KeyValue,
    Model,
    NondeterministicModel,
    Queue,
    Set,
    infer_model,
    model_named,
    weaker_model,
)
from capsize.errors import UsageError
from capsize.history.columns import History
from capsize.history.operation import Value

if TYPE_CHECKING:
    from capsize.checker.checker import Checker
    from capsize.checker.linearizability import Progress
    from capsize.workloads import Workload

SEQUENTIAL = "sequential"
"""The value of --level for sequential consistency of registers."""
JEPSEN_BANK = frozenset({"read", "transfer"})
ADD_AND_READ = frozenset({"add", "read"})
COMMON = frozenset({"read", "write", "delete", "txn"})
"""Operations that many workloads have, so that they do not identify one."""


@dataclass(frozen=True, slots=True)
class ConsistencyModel:
    """The checkers that a history must satisfy, with their `model` if they have one.

    `options` are the command-line words that select this criterion. `promise` describes it in a few words. `workload`
    is set if these are the checkers of a built-in workload.
    """

    name: str
    checkers: Sequence[Checker]
    model: Model[Any] | None = None
    options: tuple[str, ...] = ()
    promise: str = ""
    workload: Workload | None = None

    @property
    def only_final_reads(self) -> bool:
        """Whether only the last reads must show all writes."""
        if self.workload is None:
            return False
        from capsize.workloads.eventual import Broadcasts

        return isinstance(self.workload, Broadcasts)

    def refuse_unknown(self, history: History) -> None:
        """Raise UsageError if the history has other operations than the workload. A model checks this itself."""
        if self.options[:1] == ("--level",) and self.model is None and history.asked and "txn" not in history.asked:
            raise UsageError(
                f"{_path(history)}: --level checks transactions (txn), but the history has the operations "
                f"{', '.join(sorted(history.asked))}; without --level, capsize checks whether it is linearizable, and "
                f"with --level {SEQUENTIAL} whether it is sequentially consistent"
            )
        if self.workload is None or self.model is not None:
            return
        from capsize.checker.workloads.kafka import written_in_parts
        from capsize.workloads.bank import Banks
        from capsize.workloads.log import Logs

        if isinstance(self.workload, Banks):
            return
        if isinstance(self.workload, Logs) and written_in_parts(history):  # as Jepsen's kafka tests write them
            return
        operations = history.asked
        known = self.workload.needs | set(self.workload.reads)
        own = known - COMMON or known
        if operations.isdisjoint(own) or (self.only_final_reads and not operations <= known):
            raise UsageError(
                f"{_path(history)}: the history has the operations {', '.join(sorted(operations))}, but the workload "
                f"{self.workload.name} has {', '.join(sorted(known))}"
            )


def by_model(word: str, progress: Progress | None = None, promise: str = "") -> ConsistencyModel:
    """Return linearizability for the model that `--model` names. Raises UsageError or AdapterError."""
    from capsize.checker.linearizability import Linearizability

    model = _load_model(word)
    checker = Linearizability(model, progress=progress)
    return ConsistencyModel(model.name or word, [checker], model, ("--model", word), promise)


def by_level(word: str, model: str = "") -> ConsistencyModel:
    """Return the level that `--level` names; for "", all isolation levels are tried. Raises UsageError.

    Only the level for registers takes a `model`, for its initial value.
    """
    if word == SEQUENTIAL:
        return _sequential(model)
    from capsize.checker.transactions import NAME, TransactionChecker, parse_level

    if not word:
        return ConsistencyModel(NAME, [TransactionChecker(None)])
    return ConsistencyModel(word, [TransactionChecker(parse_level(word))], options=("--level", word))


def _sequential(word: str) -> ConsistencyModel:
    from capsize.checker import sequential

    model = _load_model(word or KeyValue.name)
    if type(model) not in sequential.MODELS:
        names = ", ".join(each.name for each in sequential.MODELS)
        raise UsageError(f"--level {SEQUENTIAL}: it checks registers, not a {model.name}; use --model {names}, or none")
    options = ("--level", SEQUENTIAL, *(("--model", word) if word else ()))
    return ConsistencyModel(
        SEQUENTIAL, [sequential.SequentialConsistency(model.init())], KeyValue(model.init()), options
    )


def by_checker(word: str, promise: str = "") -> ConsistencyModel:
    """Return the checker or workload that `--checker` names. Raises UsageError or AdapterError."""
    from capsize.workloads import WORKLOADS, Workload
    from capsize.workloads.framework import loading

    options, checker = ("--checker", word), loading.check_named(word, flag="--checker")
    if not isinstance(checker, Workload):
        return ConsistencyModel(word, [checker], options=options)
    model = None if checker.model is None else checker.model()
    built_in = checker if type(checker) in WORKLOADS.values() else None
    return ConsistencyModel(word, checker.judges(), model, options, promise, built_in)


def fitting(history: History, *, own_format: bool, progress: Progress | None = None) -> list[ConsistencyModel]:
    """Return the criteria that fit the operations of `history`, the strongest first.

    There are several if weaker and stronger objects have the same operations. Then only what all of them forbid is
    certainly wrong. `own_format`: the history is in capsize's own format, in which a queue weaker than first in, first
    out is marked (docs/reference/history-format.md).

    Raises UsageError if nothing fits.
    """
    if "txn" in history.words:
        from capsize.checker.transactions import holds_transactions

        if holds_transactions(history):
            return [by_level("")]
    if not history.asked.isdisjoint(("send", "poll", "txn")):
        from capsize.checker.workloads.kafka import written_in_parts

        if written_in_parts(history):
            return [by_checker("kafka")]
    name = infer_model(history)
    if name is None:
        if frozenset(history.words) == JEPSEN_BANK:
            from capsize.checker.bank import balanced_books
            from capsize.checker.checker import as_checker

            return [ConsistencyModel("bank", [as_checker(balanced_books)])]
        raise _nothing_fits(history)
    strongest = by_model(name, progress, PROMISES.get(name, ""))
    weaker = None if name == Queue.name and own_format else weaker_model(name, history)
    if weaker is not None:
        word = weaker.name if isinstance(weaker, AtLeastOnceQueue) else f"{weaker.name}=2"
        from capsize.checker.linearizability import Linearizability

        checker = Linearizability(weaker)
        return [strongest, ConsistencyModel(weaker.name, [checker], weaker, ("--model", word), PROMISES[weaker.name])]
    if name in (Set.name, Counter.name) and frozenset(history.words) == ADD_AND_READ:
        workload = "g-set" if name == Set.name else _eventual_counter(history)
        return [strongest, by_checker(workload, PROMISES[workload])]
    return [strongest]


PROMISES = {
    "set": "every read shows all earlier additions",
    "g-set": "only the last reads must show all additions",
    "counter": "every read shows all earlier additions",
    "g-counter": "only the last reads must show all additions",
    "pn-counter": "only the last reads must show all additions",
    "queue": "first in, first out, each element once",
    "at-least-once-queue": "any order, each element at least once",
    "mutex": "one holder at a time",
    "semaphore": "as many holders as permits, here 2",
}
"""What each object promises, for objects that share their operations with others."""


class Undecided(UsageError):
    """The log was read, but only the user knows what its object promises."""


class UnknownOperations(UsageError):
    """No model has the operations of a log. `cause` is the message without the advice."""

    def __init__(self, cause: str, advice: str) -> None:
        super().__init__(f"{cause}; {advice}")
        self.cause = cause


def undecided(history: History, models: Sequence[ConsistencyModel]) -> UsageError:
    """Return the error that asks the user to choose one of `models`, with the command for each."""
    path, names = _path(history), " or ".join(model.name for model in models)
    commands = ", or ".join(_command(history, model) for model in models)
    return Undecided(f"{path}: {names}? The operations fit both, the answers fit only one. Choose with {commands}")


def also_possible(history: History, model: ConsistencyModel, others: Sequence[ConsistencyModel]) -> str:
    """Return the note for a history that breaks `model`, while it is unknown whether it breaks the weaker ones."""
    commands = ", or ".join(_command(history, other) for other in others)
    names = " or ".join(other.name for other in others)
    return f"checked as a {model.name} ({model.promise}); if it is a {names}, use {commands}"


def _command(history: History, model: ConsistencyModel) -> str:
    """Return the command that checks the history against `model`, and what that promises."""
    command = shlex.join(["capsize", "check", _path(history), *history.options, *model.options])
    return f"{command} ({model.promise})"


def _eventual_counter(history: History) -> str:
    amounts = history.arguments("add")
    return "pn-counter" if any(isinstance(amount, int) and amount < 0 for amount in amounts) else "g-counter"


def _nothing_fits(history: History) -> UsageError:
    """Return the error for operations that no model has; it names the workload that has them, if there is one."""
    operations = history.asked
    if not operations:
        return UsageError(f"{_path(history)}: the history has no operations")
    from capsize.workloads import WORKLOADS

    problem = f"{_path(history)}: no model has the operations {', '.join(sorted(operations))}"
    if set(operations) == {"read"} and any(_are_balances(answer) for answer in history.answers("read")):
        command = shlex.join(["capsize", "check", _path(history), "--checker", "bank"])
        return UsageError(f"{problem}; if the reads show the balances of accounts, use {command}")
    for name, cls in WORKLOADS.items():
        if cls.model is None and operations <= cls.needs | set(cls.reads) and not operations <= {"read"}:
            command = shlex.join(["capsize", "check", _path(history), "--checker", name])
            return UsageError(f"{problem}; the workload {name} has them: {command}")
    near = _nearest_model(operations)
    most = max((model.words | model.aliases for model in MODELS.values()), key=lambda words: len(operations & words))
    unknown = min(operations.difference(*(model.words for model in MODELS.values())) or operations - most or operations)
    return UnknownOperations(
        problem,
        f"say what your own words mean, as in --word {shlex.quote(unknown)}=<OPERATION>, or choose a model with "
        "--model (capsize list models), or a workload (capsize list workloads) or your own checker with --checker"
        f"{near and f'; {near}'}",
    )


def _are_balances(answer: Value) -> bool:
    """Return whether a read returned pairs of an account and a number."""
    return (
        isinstance(answer, tuple)
        and answer != ()
        and all(isinstance(pair, tuple) and len(pair) == 2 and isinstance(pair[1], int | float) for pair in answer)
    )


def _nearest_model(operations: frozenset[str]) -> str:
    """Return the operations of the model that has most of `operations`, or similar ones; "" if none has any."""
    from difflib import get_close_matches

    known = {name: sorted(model.words) for name, model in MODELS.items()}
    score = {name: sum(bool(get_close_matches(word, words)) for word in operations) for name, words in known.items()}
    # Of equally near models, one that can be read: a user's log usually has reads, too.
    name = max(score, key=lambda name: (score[name], "read" in known[name]))
    return f"the model {name} has {', '.join(known[name])}" if score[name] and not operations <= {*known[name]} else ""


def _path(history: History) -> str:
    return history.source or "the history"


def _load_model(word: str) -> Model[Any]:
    if ":" not in word.partition("=")[0]:
        return model_named(word)
    from capsize.checker.spec.definition import Definition, Spec
    from capsize.checker.spec.model import model_of
    from capsize.class_loader import load_class

    cls = load_class(word, flag="--model", what="model")
    if isinstance(cls, type) and issubclass(cls, Spec):
        if not Definition.of(cls).has_model:
            raise UsageError(f"--model: the methods of {word} have no bodies, so it cannot check a history")
        return model_of(cls)()
    if not (isinstance(cls, type) and issubclass(cls, Model | NondeterministicModel)):
        raise UsageError(f"--model: {word} is neither a Model nor a NondeterministicModel (docs/reference/models.md)")
    model: Model[Any] | NondeterministicModel[Any] = cls()
    return model.to_model() if isinstance(model, NondeterministicModel) else model
