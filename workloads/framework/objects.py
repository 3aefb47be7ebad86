"""What the scenarios need of a workload: new objects, and requests that fill, change, query and drain them."""

from collections.abc import Iterable
from typing import Any, Protocol

from capsize.history.operation import Invocation, Outcome
from capsize.workloads.framework.class_objects import ClassObjects
from capsize.workloads.framework.key_objects import COMMANDS, KeyObjects
from capsize.workloads.framework.spec_workload import SpecWorkload
from capsize.workloads.framework.workload import Workload


class ObjectSource(Protocol):
    """Creates objects for scenarios, and generates their requests.

    It is thread-safe. Requests are generated one at a time, so each can depend on the answers to earlier ones.
    """

    @property
    def has_own_keys(self) -> bool:
        """Whether its objects are new ones. A class with one state shares its only object with the random load."""
        ...

    def new_keys(self, count: int) -> list[int]:
        """Return consecutive keys that no request has used."""
        ...

    def filling(self, key: int) -> Iterable[Invocation]:
        """Yield at least 5 varied commands."""
        ...

    def command(self, key: int) -> Invocation | None:
        """Return one command, which most likely changes the object."""
        ...

    def storing(self, key: int) -> Invocation | None:
        """Return a command that stores a new value, which may be any text; None if the object has no such command."""
        ...

    def change(self, key: int, *, rare: bool = False) -> Iterable[Invocation]:
        """Yield a command, or two that belong together. Any kind of command can be chosen, or a `rare` one."""
        ...

    def addition(self, key: int) -> Iterable[Invocation]:
        """Yield commands that would leave another state if they were applied twice."""
        ...

    def removal(self, key: int) -> Iterable[Invocation]:
        """Yield commands that remove the object, or parts of it."""
        ...

    def use_and_empty(self, key: int) -> Iterable[Invocation]:
        """Yield commands that add to the object, and leave it empty."""
        ...

    def rivals(self, key: int) -> tuple[Invocation, Invocation] | None:
        """Return two commands whose outcome may depend on their order."""
        ...

    def queries(self, key: int) -> Iterable[Invocation]:
        """Yield each kind of query."""
        ...

    def draining(self, key: int) -> Iterable[Invocation]:
        """Yield earlier commands again, and then commands that take out what the object holds."""
        ...

    def is_in_doubt(self, key: int) -> bool:
        """Return whether the last query did not show the last change. Only a checker can tell whether that is wrong."""
        ...

    def note(self, op: Invocation, outcome: Outcome, result: Any) -> None:
        """Remember the outcome of a request, so that later requests can depend on it."""
        ...


def has_objects(workload: Workload) -> bool:
    """Return whether scenarios can use this workload. A user's subclass may have other values or checkers."""
    if isinstance(workload, SpecWorkload):
        return workload.definition.has_model
    return workload.name in COMMANDS and type(workload).__module__.startswith("capsize.workloads.")


def source_of(workload: Workload) -> ObjectSource | None:
    """Return a new source of objects; None if the workload has none."""
    if isinstance(workload, SpecWorkload):
        return ClassObjects(workload)
    return KeyObjects(workload) if has_objects(workload) else None
