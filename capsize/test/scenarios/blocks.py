"""Notices a context manager of the session that is called without `with`, and so does nothing."""

import contextlib
import functools
import traceback
import weakref
from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, ContextDecorator
from pathlib import Path
from types import TracebackType
from typing import Any, Concatenate, Protocol

from capsize.errors import UsageError

IN_SESSION = {"__call__": "nemesis", "healing": "nemesis.healing"}
"""How a user reaches the methods of the nemesis."""


class Blocks:
    """The context managers that were made, and not entered yet."""

    def __init__(self) -> None:
        self.waiting: dict[weakref.ref[Any], str] = {}
        """Each with the message that reports it."""

    def check(self, *, is_over: bool) -> None:
        """Raise UsageError for one that was thrown away. If the scenario `is_over`, none can be entered later."""
        __tracebackhide__ = True
        for manager, message in list(self.waiting.items()):
            if is_over or manager() is None:
                self.waiting.pop(manager, None)
                raise UsageError(message)


class HasBlocks(Protocol):
    @property
    def blocks(self) -> Blocks: ...


class _Block[T](ContextDecorator):
    def __init__(self, manager: AbstractContextManager[T], blocks: Blocks, message: str) -> None:
        self._manager, self._blocks = manager, blocks
        blocks.waiting[weakref.ref(self)] = message

    def __enter__(self) -> T:
        __tracebackhide__ = True
        self._blocks.waiting.pop(weakref.ref(self), None)
        return self._manager.__enter__()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> bool | None:
        __tracebackhide__ = True
        return self._manager.__exit__(kind, error, trace)


def block[Owner: HasBlocks, **P, T](
    method: Callable[Concatenate[Owner, P], Generator[T]],
) -> Callable[Concatenate[Owner, P], AbstractContextManager[T]]:
    """Like `contextlib.contextmanager`, for a method whose object has `blocks`."""
    make = contextlib.contextmanager(method)
    name = IN_SESSION.get(method.__name__, method.__name__)

    @functools.wraps(method)
    def call(owner: Owner, /, *arguments: P.args, **keywords: P.kwargs) -> AbstractContextManager[T]:
        file, line = calling_line()
        message = f"{file}:{line}: session.{name}(…) does nothing without `with`; write `with session.{name}(…):`"
        return _Block(make(owner, *arguments, **keywords), owner.blocks, message)

    return call


def scenario_line() -> str:
    """Return the file and line of the scenario or test that has called into the session, as "mine.py:12"."""
    session_folders = (Path(__file__).parent, Path(__file__).parent / "conditions")
    for frame in reversed(traceback.extract_stack()):
        if Path(frame.filename).parent not in session_folders and Path(frame.filename).name != "contextlib.py":
            return f"{Path(frame.filename).name}:{frame.lineno}"
    return "?"


def calling_line() -> tuple[str, int]:
    """Return the file's name and the line from which the caller of this function was called."""
    frame = traceback.extract_stack(limit=3)[0]
    return Path(frame.filename).name, frame.lineno or 0
