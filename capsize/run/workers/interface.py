"""What all kinds of workers offer, and the simplest kind: this process."""

from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, Protocol, runtime_checkable


class Task[GIVEN, RESULT](Protocol):
    """Work for any process: it can be pickled, and writes files only below its `root`, if it has one."""

    def execute(self, given: GIVEN, /) -> RESULT:
        """Do the work for one input."""
        ...


@runtime_checkable
class Salvageable(Protocol):
    """A task that stores evidence as it goes. If its worker is lost, running it again could hide that evidence."""

    def salvage(self, given: Any, owner: str, problem: str, /) -> Any:
        """Return the result from what the process `owner` has left."""
        ...


@dataclass(frozen=True, slots=True)
class Call[GIVEN, RESULT]:
    """The task of calling a function that writes no files."""

    function: Callable[[GIVEN], RESULT]

    def execute(self, given: GIVEN, /) -> RESULT:
        return self.function(given)


class Workers(Protocol):
    """Runs up to `size` tasks at a time. The size may change."""

    @property
    def size(self) -> int: ...

    def submit[RESULT](self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Start a task; may return only after the task has ended."""
        ...

    def end(self, by: str) -> None:
        """End running tasks early because of the signal `by`, and start no waiting ones."""
        ...


class InProcess:
    """Runs one task after the other in this process."""

    size = 1

    def submit[RESULT](self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Run the task now."""
        future: Future[RESULT] = Future()
        try:
            future.set_result(task.execute(given))
        except Exception as error:  # raised by `result()`
            future.set_exception(error)
        return future

    def end(self, by: str) -> None:
        """Do nothing: the running task received the signal itself."""
