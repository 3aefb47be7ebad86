"""The calls that a scenario or test runs in other threads. An error that it never looks at must still fail it."""

from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from capsize.cluster.client import in_background
from capsize.errors import Refused
from capsize.test.scenarios.manual_nemesis import NotLanded


class _Call[T](Future[T]):
    """A future that knows whether the caller has asked for its outcome."""

    was_seen = False

    def exception(self, timeout: float | None = None) -> BaseException | None:
        error = super().exception(timeout)
        self.was_seen = True
        return error

    def result(self, timeout: float | None = None) -> T:
        self.exception(timeout)
        return super().result()


class CallsBeside:
    """The calls of one scenario or test."""

    def __init__(self) -> None:
        self._calls: list[_Call[Any]] = []

    def start[T](self, function: Callable[[], T], on_end: Callable[[], object]) -> Future[T]:
        """Run `function` in another thread, and then `on_end`."""
        call = _Call[T]()

        def guarded() -> None:
            try:
                call.set_result(function())
            except BaseException as error:  # pytest's failures are no Exception
                call.set_exception(error)
            finally:
                on_end()

        self._calls.append(call)
        in_background("beside", guarded)
        return call

    def have_ended(self) -> bool:
        """Return whether no call still runs."""
        return all(call.done() for call in self._calls)

    def raise_unseen(self) -> None:
        """Raise the first error that the caller has not seen. NotLanded and Refused are no errors."""
        __tracebackhide__ = True
        for call in self._calls:
            error = call.exception() if call.done() and not call.was_seen else None
            if error is not None and not isinstance(error, NotLanded | Refused):
                raise error
