"""Run the methods of a `Spec`, and see which case each call takes."""

import functools
import inspect
import sys
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from types import FrameType
from typing import Any, NamedTuple

from capsize.checker.spec.answers import ANY
from capsize.checker.spec.call import Request
from capsize.checker.spec.definition import Method, Spec
from capsize.checker.spec.machine import Branch, Machine, State
from capsize.checker.spec.state import restore
from capsize.checker.spec.time_steps import time_steps, uses_time
from capsize.checker.spec.timers import FINISH_STEP, RUN_TIMER, Timer, timers_of

SourceLine = tuple[str, int]
"""A file and a line number."""


class Case(NamedTuple):
    """One way through a method or a timer: the lines that it executes, and whether it changes the state."""

    method: str
    lines: frozenset[SourceLine]
    changes: bool
    is_timer: bool = False


class Transition(NamedTuple):
    """A call that has ended. `timers` are those pending afterwards; the ones that it started have no `origin`."""

    case: Case
    state: State
    timers: list[Timer]


@contextmanager
def ready_to_trace() -> Generator[None]:
    """Keep a trace function in an idle thread, so that a `Tracer` is cheap in this block.

    When the first thread begins to trace, and when the last one stops, Python rewrites every function that any thread
    is executing. Beside the threads of a test, that takes many times as long as the traced call.
    """
    with ThreadPoolExecutor(1) as idle:
        idle.submit(sys.settrace, lambda frame, event, argument: None).result()
        try:
            yield
        finally:
            idle.submit(sys.settrace, None)


class Tracer:
    """Wraps a machine. Its methods raise SpecError if the class raises an exception. Not safe for threads."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self._cls = machine.definition.cls
        self._time_steps = time_steps(machine.definition)
        self._files = {
            inspect.unwrap(member).__code__.co_filename
            for base in self._cls.__mro__
            if base is not Spec
            for member in (*vars(base).values(), *(each.function for each in machine.definition.methods.values()))
            if inspect.isfunction(member)
        }
        self._lines: set[SourceLine] = set()
        self._traced = functools.cache(self._with_tracing)

    def timer_request(self, position: int) -> Request:
        """Return the request that runs a pending timer."""
        return Request(self._time_steps[RUN_TIMER], {"position": position}, {})

    def branches(self, state: State, request: Request) -> Iterator[tuple[Branch, frozenset[SourceLine]]]:
        """Yield each way through a call, with its lines."""
        for branch in self.machine.branches(state, replace(request, method=self._traced(request.method))):
            yield branch, frozenset(self._lines)

    def finish(self, before: State, branch: Branch, lines: frozenset[SourceLine], after: State) -> Transition:
        """Return the transition of a branch that led to `after`."""
        request = branch.call.request
        assert request is not None
        changes = not request.method.is_query and (after.snapshot != before.snapshot or bool(branch.call.new_ids))
        case = Case(request.method.name, lines, changes)
        if request.method.name == RUN_TIMER:
            timer = timers_of(restore(self._cls, before.snapshot))[request.arguments["position"]]
            case = Case(timer.method, lines, changes, is_timer=True)
        if not uses_time(after):
            return Transition(case, after, [])
        timers = timers_of(branch.instance)
        if changes:
            after = self.machine.successors(after, Request(self._time_steps[FINISH_STEP], {"count": 0}, {}), ANY)[0]
        return Transition(case, after, timers)

    def _with_tracing(self, method: Method) -> Method:
        @functools.wraps(method.function)
        def traced(instance: object, /, **arguments: Any) -> Any:
            debugger = sys.gettrace()
            self._lines = set()
            sys.settrace(self._trace)
            try:
                return method.function(instance, **arguments)
            finally:
                sys.settrace(debugger)

        return replace(method, function=traced)

    def _trace(self, frame: FrameType, event: str, _: object) -> Callable[..., Any] | None:
        if frame.f_code.co_filename not in self._files:
            return None
        if event == "line":
            self._lines.add((frame.f_code.co_filename, frame.f_lineno))
        return self._trace
