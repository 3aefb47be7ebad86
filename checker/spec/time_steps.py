"""The steps of a `Spec` that no client requests, as methods: running a timer, and handing events to the watchers."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from capsize.checker.spec.call import Request
from capsize.checker.spec.definition import Definition, Method
from capsize.checker.spec.machine import State
from capsize.checker.spec.timers import EVENTS, FINISH_STEP, RUN_TIMER, TIMERS, Delay, finish_step, run_timer, timers_of

FEW_TIMERS = 3


@dataclass
class TimeUse:
    """What a rehearsal has seen of timers and events. It shapes the load, and may be incomplete."""

    delays: dict[str, set[Delay]] = field(default_factory=dict[str, set[Delay]])
    """By operation, the timers that it starts."""
    creators: set[str] = field(default_factory=set[str])
    """The operations that add a timer although several are pending."""
    has_events: bool = False

    def note(self, request: Request, before: object, after: object) -> None:
        """Take the instances before and after a request."""
        name, timers = request.method.name, timers_of(after)
        for timer in timers:
            if timer.origin is None:
                self.delays.setdefault(name, set()).add(timer.delay)
        if len(timers) > len(timers_of(before)) >= FEW_TIMERS:
            self.creators.add(name)
        self.has_events |= EVENTS in vars(after)


def time_steps(definition: Definition) -> dict[str, Method]:
    """Return both methods by their names. Errors in them name a line in the file of the class's first command."""
    command = next(method for method in definition.methods.values() if not method.is_query)

    def as_method(name: str, step: Callable[..., Any]) -> Method:
        def function(instance: object, **arguments: int) -> Any:
            return step(instance, **arguments)

        vars(function)["__wrapped__"] = command.function
        return replace(
            command,
            name=name,
            function=function,
            has_body=True,
            constants=frozenset(),
            arguments={},
            enums={},
            ignore=(),
        )

    return {RUN_TIMER: as_method(RUN_TIMER, run_timer), FINISH_STEP: as_method(FINISH_STEP, finish_step)}


def uses_time(state: State) -> bool:
    """Return whether a state has a pending timer, or an event of the last step."""
    return any(name in (TIMERS, EVENTS) for name, _ in state.snapshot)
