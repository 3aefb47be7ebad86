"""Find a workload by name: a built-in one, or the user's `module:Class` or `file.py:Class`.

A user's class is tried out before the run starts, so that its errors show as one-line errors.
"""

import inspect
import sys
from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.checker import Checker, as_checker
from capsize.checker.spec.definition import Spec
from capsize.class_loader import file_of, load_object, unknown_name
from capsize.class_loader.signature import signature_of
from capsize.cluster.client import Client
from capsize.cluster.system import System
from capsize.config import RunConfig
from capsize.errors import CapsizeError, DefiniteError, UsageError, in_words, line_of
from capsize.history.columns import History
from capsize.history.operation import Invocation, Operation, Outcome, Reply, Value, freeze
from capsize.history.verdict import Axis
from capsize.workloads import WORKLOADS, Workload
from capsize.workloads.framework.on_map import OnMap
from capsize.workloads.framework.spec_workload import workload_of
from capsize.workloads.registry import SYSTEM_SPECS

MAELSTROMS = {"lin-kv": "register", "txn-list-append": "txn-append", "txn-rw-register": "txn-register"}
"""Maelstrom's name of a workload -> capsize's name."""
TRIAL_REQUESTS = 200
"""How many requests of a user's workload are tried out."""


def make(name: str, seed: int, threads: int, *, flag: str = "--workload") -> Workload:
    """Return the workload that `name` stands for. Raises UsageError, or AdapterError for a module that breaks."""
    name = MAELSTROMS.get(name, name)
    if name in WORKLOADS:
        return WORKLOADS[name](seed, threads)
    if ":" not in name and name not in SYSTEM_SPECS:
        raise unknown_name("workload", name, [*WORKLOADS, *SYSTEM_SPECS], flag=flag, listing="workloads")
    cls: Any = load_object(SYSTEM_SPECS.get(name, name), flag=flag, what="workload")
    if isinstance(cls, type) and issubclass(cls, Spec):
        return workload_of(cls, name if name in SYSTEM_SPECS else "")(seed, threads)
    if problem := _problem(cls):
        raise UsageError(f"{flag}: {name}: {problem} (docs/how-to/extend.md)")
    return _try_out(cls, f"{flag}: {name}", seed, threads)


def default_workload(system: System | type[System]) -> str | None:
    """Return the workload to use if the user names none: the first of the system's, if that is a class in a file."""
    return next((name for name in system.workloads[:1] if file_of(name) is not None), None)


def of_run(run: Mapping[str, Any], *, flag: str, name: str | None = None) -> Workload:
    """Return the workload of a stored run, given its run.json, with the isolation level that the system claimed.

    `name` says where its class is now.
    """
    config = RunConfig.from_json(run.get("config", {}))
    made = make(name or config.workload, config.seed, config.nodes * config.concurrency, flag=flag)
    made.skip_operations(config.skip_operations)
    made.isolation = str(run.get("isolation") or "")
    return made


def check_named(name: str, *, flag: str) -> Workload | Checker:
    """Return the workload or the checker that `name` stands for: the name of a built-in workload, or `module:name`.

    Raises UsageError, or AdapterError for a module that breaks.
    """
    if ":" not in name:
        return make(name, 0, 1, flag=flag)
    found = load_object(name, flag=flag, what="checker")
    if isinstance(found, type) and issubclass(found, Workload | Spec):
        return make(name, 0, 1, flag=flag)
    try:
        return as_checker(found)
    except UsageError as error:
        raise UsageError(f"{flag}: {name}: {error} (docs/how-to/extend.md)") from None


def judges(name: str, *, flag: str) -> list[Checker]:
    """Return the checker that `name` stands for, or all those of a workload; raises as `check_named` does."""
    checker = check_named(name, flag=flag)
    return checker.judges() if isinstance(checker, Workload) else [checker]


def _problem(cls: Any) -> str:
    """Return what is wrong with the class attributes of a user's workload, or ""."""
    if not (isinstance(cls, type) and issubclass(cls, Workload)):
        return "it is not a Workload; expected class …(Spec), or class …(Workload) with requests(self, thread)"
    if inspect.isabstract(cls):
        return "requests(self, thread) is missing"
    reads, checkers = cls.reads, cls.checkers
    if not isinstance(reads, tuple) or not reads:  # pyright: ignore[reportUnnecessaryIsInstance] (a user's class)
        return f"reads is {reads!r}; expected a tuple of operations, such as ('read',)"
    if not isinstance(checkers, tuple):  # pyright: ignore[reportUnnecessaryIsInstance] (a user's class)
        return "checkers is not a tuple; expected e.g. (my_checker,)"
    return "" if cls.model or checkers else "it has no checker; expected a model, or checkers = (my_checker,)"


def _try_out(cls: type[Workload], label: str, seed: int, threads: int) -> Workload:
    """Return a workload of this class, after a trial of its requests, answers and checkers."""
    try:
        made = cls(seed, threads)
        _check_methods(made)
        checkers = made.judges()
        first: object = next(iter(made.requests(0)), None)
        if isinstance(first, Invocation) and made.built_on_map:
            _rehearse(made, checkers)
    except CapsizeError as error:
        raise UsageError(f"{label}: {error}") from None
    except Exception as error:  # a user's class
        where = line_of(error, getattr(sys.modules[cls.__module__], "__file__", None))
        raise UsageError(f"{label}: it failed in a trial: {in_words(error)}{where}") from error
    if not isinstance(first, Invocation):
        raise UsageError(f"{label}: its first request is {first!r}; expected an Invocation")
    return made


def _check_methods(made: Workload) -> None:
    """Raise UsageError if a member has the name of a method of `Workload`, but does not take its arguments."""
    for name, method in vars(Workload).items():
        if inspect.isfunction(method) and not name.startswith("_"):
            arguments = method.__code__.co_varnames[1 : method.__code__.co_argcount]
            try:
                signature_of(getattr(made, name)).bind(*arguments)
            except TypeError:
                raise UsageError(
                    f"{name} must be a method that accepts ({', '.join(arguments)}), or have another name"
                ) from None


class _Map(Client):
    """A client of a map that never fails."""

    def __init__(self) -> None:
        self.held: dict[Value, Value] = {}

    def invoke(self, op: Invocation) -> Reply:
        if op.f == "read":
            return Reply(self.held.get(op.key))
        assert isinstance(op.value, tuple)
        self.held[op.key] = freeze(op.value[1])
        return Reply(True)


def _rehearse(made: Workload, checkers: Sequence[Checker]) -> None:
    """Run one client alone on a map that never fails. An anomaly there is a bug of the workload itself."""
    client, operations = OnMap(made, _Map(), 0), list[Operation]()
    for at, op in enumerate(islice(made.requests(0), TRIAL_REQUESTS)):
        outcome: Outcome = "ok"
        try:
            result = freeze(client.invoke(op).result)
        except DefiniteError:
            outcome, result = "fail", None
        operations.append(Operation(0, op.f, op.key, freeze(op.value), 2 * at, 2 * at + 1, outcome, result, node="n1"))
    for checker in checkers:
        verdict = checker.check(History.of(operations), Budget())
        if verdict.valid is False:
            because = verdict.axes[Axis.SAFETY].because
            raise UsageError(f"{checker.name} reports an anomaly for a single client on a correct map: {because[0]}")
