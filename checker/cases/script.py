"""A script: a few requests that bring a new object to one case, so that the case can meet an event."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from itertools import groupby
from typing import Any

from capsize.checker.cases.tracing import Case
from capsize.checker.spec.arguments import Arguments, Supply
from capsize.checker.spec.definition import Method
from capsize.checker.spec.text import brief
from capsize.checker.spec.timers import Delay

MAX_WAIT_S = 10.0
"""A script waits for a timer of up to this length."""
NEAR_DEADLINE_S = 0.25
"""A request meets a deadline if it is this close to the time at which a timer is due."""


class Event(StrEnum):
    """What a case can meet."""

    RESTART = "restart"
    """Stands for all that a scenario does between the setup of a script and its action."""
    COLLISION = "collision"
    DEADLINE = "deadline"


@dataclass(frozen=True, slots=True)
class Earlier:
    """An argument from the object's earlier answers: a value of `seen(source)`. The newest has the age 0."""

    source: str
    age: int

    def __str__(self) -> str:
        return f"<an older {self.source}>" if self.age else f"<the last {self.source}>"


@dataclass(frozen=True, slots=True)
class Generated:
    """An argument that is generated anew for each request, as like `example` as possible.

    The example is never sent as it is: it may be the id of a request. So the request may take another case.
    """

    example: Any


@dataclass(frozen=True, slots=True)
class Send:
    """A request. Each argument is a JSON value, `Earlier` or `Generated`."""

    method: Method
    arguments: Mapping[str, Any]
    starts: tuple[Delay, ...] = ()
    """The timers that it starts or renews."""

    def resolve(self, supply: Supply) -> Arguments | None:
        """Return the arguments for one object; None if its answers lack a value."""
        resolved = Arguments(self.arguments)
        for name, value in self.arguments.items():
            if isinstance(value, Generated):
                resolved[name] = self.method.arguments[name].generate_like(supply, value.example)
            elif isinstance(value, Earlier):
                values = supply.seen.get(value.source, ())
                if value.age >= len(values):
                    return None
                resolved[name] = values[-1 - value.age]
        return resolved

    def __str__(self) -> str:
        texts = (f"{name}={self._text_of(name, value)}" for name, value in self.arguments.items())
        return f"{self.method.name}({', '.join(texts)})"

    def _text_of(self, name: str, value: Any) -> str:
        if not isinstance(value, Generated):
            return str(value) if isinstance(value, Earlier) else brief(value)
        generator = self.method.arguments[name]
        if generator.repeats(value.example):
            return brief(value.example)
        return f"<like {brief(value.example)}>" if generator.calls_function() else "<unique>"


@dataclass(frozen=True, slots=True)
class AwaitTimer:
    """A pause until the object's shortest timer has run. `starts` are the timers that this one starts."""

    delay: Delay
    starts: tuple[Delay, ...] = ()

    def __str__(self) -> str:
        return f"wait {self.delay.seconds:g} s"


Action = Send | AwaitTimer


@dataclass(frozen=True, slots=True, eq=False)
class Script:
    """`setup` brings a new object into a state in which `action` takes `case`. The event comes between the two."""

    case: Case
    setup: tuple[Action, ...]
    action: Action
    rival: Send | None = None
    """A command that changes what `action` does. It is sent at the same instant."""
    is_decisive: bool = False
    """Whether the rival changes the answer to `action`, so that this one answer can show a wrong order."""
    timer: Delay | None = None
    """The shortest timer that is pending after the setup."""
    is_emptied: bool = False
    """Whether the setup has changed the object, and has then returned it to its first state."""

    def __str__(self) -> str:
        parts = [(text, len(list(equal))) for text, equal in groupby(map(str, self.setup))]
        setup = [text if times == 1 else f"{times} × {text}" for text, times in parts]
        return "; ".join([*setup, str(self.action) if self.rival is None else f"{self.rival} against {self.action}"])
