"""The timers and events of a `Spec`. They are attributes of the instance, so each copy of a state has its own.

The class never sees a clock. `checker/timers` decides when a timer may run, and what watchers must receive.
"""

import gc
import math
from collections.abc import Hashable, Sequence
from types import ModuleType
from typing import Any, NamedTuple

TIMERS, EVENTS = "__timers__", "__events__"
"""The attributes. An instance has them only while they are not empty."""
RUN_TIMER, FINISH_STEP = "a timer", "an event"
"""The names of the two steps that no client requests, as messages use them."""
WATCH = "watch"
"""The request for events, unless the class has an operation of this name."""


class Delay(NamedTuple):
    """A timer runs after `seconds`, and at most `late` seconds later; None if the class promises no deadline."""

    seconds: float
    late: float | None
    is_monotonic: bool


class Timer(NamedTuple):
    """A pending call of a method.

    `origin` is its position among the timers after the previous step; None if this step has started or renewed it.
    """

    method: str
    arguments: tuple[Any, ...]
    delay: Delay
    origin: int | None = None


def timers_of(instance: object) -> list[Timer]:
    """Return the pending timers, oldest first. The order does not depend on ids, so a position names a timer."""
    return [
        Timer(method, tuple(arguments), Delay(seconds, late, bool(is_monotonic)), origin)
        for method, seconds, late, is_monotonic, origin, *arguments in vars(instance).get(TIMERS, ())
    ]


def start_timer(instance: object, method: Any, arguments: tuple[Any, ...], delay: Delay) -> None:
    """Start a timer, in place of one with the same method and arguments. Raises TypeError."""
    given: dict[str, object] = {"seconds": delay.seconds, "late": 0 if delay.late is None else delay.late}
    for name, value in given.items():
        if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value < math.inf:
            raise TypeError(f"{name} is {value!r}; expected a number, 0 or more")
    new, timers = Timer(_name_of(instance, method), arguments, delay), timers_of(instance)
    same = (position for position, timer in enumerate(timers) if _is_call(instance, timer, new.method, arguments))
    position = next(same, len(timers))
    timers[position : position + 1] = [new]
    _store(instance, timers)


def cancel_timer(instance: object, method: Any, arguments: tuple[Any, ...]) -> None:
    """Remove the timer with this method and these arguments, if there is one. Raises TypeError."""
    name = _name_of(instance, method)
    _store(instance, [timer for timer in timers_of(instance) if not _is_call(instance, timer, name, arguments)])


def run_timer(instance: object, position: int) -> None:
    """Remove a timer, and call its method."""
    timers = timers_of(instance)
    timer = timers.pop(position)
    _store(instance, timers)
    getattr(instance, timer.method)(*timer.arguments)


def finish_step(instance: object, count: int, again: Sequence[int] = ()) -> list[Any]:
    """Return the first `count` events of the step that has just run, and remove its traces from the state.

    The events at the positions `again` follow once more, for watchers that got them in another form.
    """
    _store(instance, [timer._replace(origin=position) for position, timer in enumerate(timers_of(instance))])
    events: list[Any] = vars(instance).pop(EVENTS, [])
    return [*events[:count], *(events[position] for position in again if position < len(events))]


def _is_call(instance: object, timer: Timer, method: str, arguments: tuple[Any, ...]) -> bool:
    """Return whether a timer makes this call. Two mutable records of the state differ even while they are equal."""
    return timer[:2] == (method, arguments) and not any(
        old is not new and not isinstance(new, Hashable) and {id(old), id(new)} <= _parts_of_state(instance)
        for old, new in zip(timer.arguments, arguments, strict=True)
    )


def _parts_of_state(instance: object) -> set[int]:
    """Return the identities of all objects that the class's own attributes hold."""
    parts = {id(instance)}
    stack = [value for name, value in vars(instance).items() if not name.startswith("__")]
    while stack:
        value = stack.pop()
        if id(value) not in parts and not callable(value) and not isinstance(value, ModuleType):
            parts.add(id(value))
            stack += gc.get_referents(value)
    return parts


def _store(instance: object, timers: list[Timer]) -> None:
    """Keep timers as flat tuples, which snapshots copy fastest."""
    if timers:
        vars(instance)[TIMERS] = [
            (method, seconds, late, int(is_monotonic), origin, *arguments)
            for method, arguments, (seconds, late, is_monotonic), origin in timers
        ]
    else:
        vars(instance).pop(TIMERS, None)


def _name_of(instance: object, method: Any) -> str:
    name: str = getattr(method, "__name__", "")
    if (function := getattr(method, "__func__", None)) is not None and getattr(instance, name, None) != method:
        members = (each for base in type(instance).__mro__ for each in vars(base).items())  # a decorator has renamed it
        name = next((own for own, member in members if member is function), name)
    if getattr(method, "__self__", None) is not instance or getattr(instance, name, None) != method:
        raise TypeError(f"a timer needs a method of the class, as in self.after(2, self.expire, job); got {method!r}")
    return name
