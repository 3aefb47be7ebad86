"""A client for scenarios and tests: each operation is recorded before it is sent, and its outcome before it returns."""

import threading
from dataclasses import replace
from typing import Any

from capsize.checker.models import CasRegister
from capsize.checker.spec.arguments import Arguments
from capsize.errors import no_such
from capsize.history.operation import Invocation, Value, freeze, thaw
from capsize.test.clients.answer import Answer
from capsize.test.clients.sender import Sender
from capsize.test.clients.worker import Worker
from capsize.test.scenarios.frozen_results import comparable
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.workloads.framework.spec_workload import SpecWorkload

RETRY_S = 0.1


class NotDone(Exception):
    """The operation certainly did not happen and never will (`fail`)."""


class NotKnown(Exception):
    """The outcome of the operation is unknown (`info`): it may take effect later."""


class RecordedClient:
    """One logical process, pinned to a node. It runs one operation at a time; other threads wait.

    It accepts only operations that the workload's model can check, or any operation if there is no model.
    With `is_plain` its results are lists and dicts, and otherwise hashable values that equal these.
    """

    def __init__(self, worker: Worker, sender: Sender, *, is_plain: bool = False) -> None:
        self._is_plain = is_plain
        self._worker, self._sender, self._waiter, self._workload = worker, sender, sender.waiter, sender.workload
        self._words = frozenset[str]() if self._workload.model is None else self._workload.model.words
        self._turn = threading.Lock()

    @property
    def node(self) -> str:
        """The name of its node."""
        return self._worker.node

    def invoke(self, f: str, key: Value = None, value: object = None) -> Answer:
        """Run one operation and return its outcome, even if the client raises an error or hangs."""
        __tracebackhide__ = True
        if self._words and f not in self._words:
            raise no_such(f"operation of the workload {self._workload.name}", f, self._words)
        op = Invocation(f, key, self._argument(f, value))
        if self._workload.spelling is not None and self._workload.model is not CasRegister:
            self._workload.spelling.plain_keys.add(key)  # the caller may compute with its values, as `incr` does
        with self._turn:
            answer = self._sender.send_with(self._worker, op)
        return answer if self._is_plain else replace(answer, result=comparable(answer.frozen))

    def _argument(self, f: str, value: object) -> Any:
        """Return the value of a request. A client gets the arguments of a class's method as a mapping."""
        if isinstance(self._workload, SpecWorkload) and f in self._workload.definition.methods:
            return Arguments(thaw(freeze(value)) or {})
        return freeze(value)

    def ask(self, f: str, key: Value = None, value: object = None, *, within_s: float = 0.0) -> Value:
        """Run an operation and return its result; repeat it until it succeeds, for at most `within_s` seconds.

        Each attempt is an operation of its own. Raises NotDone or NotKnown with the outcome of the last attempt, and
        NotLanded if the test ends first.
        """
        __tracebackhide__ = True
        deadline = self._waiter.now_s() + within_s
        while True:
            answer = self.invoke(f, key, value)
            if answer.outcome == "ok":
                result: Value = answer.result
                return result
            is_late = self._waiter.now_s() >= deadline
            if not self._waiter.sleep(0.0 if is_late else RETRY_S, "a node that serves"):
                raise NotLanded("the run ended first")
            if is_late:
                operation = f"{f} of {key!r} on {self.node}"
                raise (NotDone if answer.outcome == "fail" else NotKnown)(f"{operation}: {answer.error}")

    def read(self, key: Value, *, within_s: float = 0.0) -> Value:
        """Return the value of a register; None if it was never written."""
        __tracebackhide__ = True
        return self.ask("read", key, within_s=within_s)

    def write(self, key: Value, value: object, *, within_s: float = 0.0) -> None:
        """Write a register."""
        __tracebackhide__ = True
        self.ask("write", key, value, within_s=within_s)

    def cas(self, key: Value, old: object, new: object, *, within_s: float = 0.0) -> bool:
        """Set `key` to `new` if its value is `old`; return whether it was."""
        __tracebackhide__ = True
        return bool(self.ask("cas", key, (old, new), within_s=within_s))

    def close(self) -> None:
        """Disconnect."""
        self._worker.close()
