"""When the load of a `Spec` lets timers run out, and when it looks at them.

The load only estimates the deadlines: it does not know whether a command really started a timer. The checker does.
"""

from __future__ import annotations

import heapq
import itertools
import time
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from capsize.checker.spec.timers import Delay
from capsize.workloads.framework.spec_objects import ServerObject

MAX_SHORT_S = 10.0
"""The load waits for a timer up to this length, with its `late`. A longer one needs a skip."""
USUAL_LATE_S = 1.0
"""How long to wait for a timer without a deadline."""
MARGIN_S = 0.15
"""How long before and after a deadline the load looks."""
JUST_BEFORE_S = 1.0
"""A timer that is younger than this when a fault begins is left alone."""


@dataclass(frozen=True, slots=True)
class Started:
    """A timer that a command may have started. `values` are its arguments and ids, which a query may need."""

    at_s: float
    delay: Delay
    values: list[Any]

    @property
    def due_s(self) -> float:
        """The earliest time at which it runs."""
        return self.at_s + self.delay.seconds


@dataclass(order=True, frozen=True, slots=True)
class Look:
    """A query that is due at `at_s`."""

    at_s: float
    number: int
    target: ServerObject = field(compare=False)
    query: str = field(compare=False)
    values: list[Any] = field(compare=False)


def wait_s(delay: Delay) -> float:
    """Return the time after which a timer should have run."""
    return delay.seconds + (USUAL_LATE_S if delay.late is None else delay.late) + MARGIN_S


class TimerLoad:
    """The timers of all objects, on the nodes' clock. `queries` are the names of the queries. Not safe for threads."""

    def __init__(self, queries: Collection[str], clock: Callable[[], float] = time.monotonic) -> None:
        self.skipped_s = 0.0
        self.followed: list[ServerObject] = []
        """The objects whose timers were left to run out, the latest last."""
        self._queries, self._clock = queries, clock
        self._started: dict[ServerObject, dict[Delay, Started]] = {}
        """Of each length, only the latest."""
        self._held_until_s: dict[ServerObject, float] = {}
        self._looks: list[Look] = []
        self._numbers = itertools.count()

    def now_s(self) -> float:
        """Return the time, with all skips."""
        return self._clock() + self.skipped_s

    def note_start(self, target: ServerObject, delays: Collection[Delay], values: list[Any]) -> None:
        """Take a command that may have started timers. Now and then, hold the object until a short one has run."""
        now_s = self.now_s()
        for delay in delays:
            self._started.setdefault(target, {})[delay] = Started(now_s, delay, values)
        short_s = max((wait_s(delay) for delay in delays if wait_s(delay) <= MAX_SHORT_S), default=0.0)
        if target.is_lasting:  # as long free as held, so that it also gets its timers renewed and cancelled
            is_its_turn = now_s > self._held_until_s.setdefault(target, now_s) + short_s
        else:
            is_its_turn = target.key % 2 == 1 and target not in self._held_until_s
        if short_s and is_its_turn:
            self.hold(target, short_s)

    def hold(self, target: ServerObject, duration_s: float) -> None:
        """Keep the object in the load, but without the commands that cancel or renew timers."""
        self._held_until_s[target] = self.now_s() + duration_s
        self.follow(target)

    def is_held(self, target: ServerObject) -> bool:
        """Return whether the timers of an object must be left alone."""
        return self.now_s() < self._held_until_s.get(target, 0.0)

    def has_young_timer(self, target: ServerObject) -> bool:
        """Return whether a timer of the object has just been started."""
        return any(self.now_s() - each.at_s < JUST_BEFORE_S for each in self._started.get(target, {}).values())

    def follow(self, target: ServerObject) -> None:
        """Look at the object's timers shortly before they may run, shortly after that, and after their deadlines."""
        for each in self._started.get(target, {}).values():
            for at_s in (each.due_s - MARGIN_S, each.due_s + MARGIN_S, each.at_s + wait_s(each.delay)):
                if at_s > self.now_s():
                    self._schedule(at_s, target, each.values)
        if target in self._started:
            self.followed = [*(each for each in self.followed if each is not target), target]

    def look_now(self, targets: Collection[ServerObject]) -> None:
        """Look at every timer of these objects as soon as possible."""
        for target in targets:
            for each in self._started.get(target, {}).values():
                self._schedule(self.now_s(), target, each.values)

    def take_look(self) -> Look | None:
        """Return the next look that is due."""
        return heapq.heappop(self._looks) if self.has_due_looks else None

    def put_back(self, look: Look) -> None:
        """Keep a look that got no answer for another client, behind the others that are due."""
        heapq.heappush(self._looks, replace(look, at_s=self.now_s()))

    @property
    def has_due_looks(self) -> bool:
        """Whether a look waits for a client."""
        return bool(self._looks) and self._looks[0].at_s <= self.now_s()

    def started(self, targets: Collection[ServerObject]) -> Iterator[Started]:
        """Yield the latest timers of these objects."""
        for target in targets:
            yield from self._started.get(target, {}).values()

    def _schedule(self, at_s: float, target: ServerObject, values: list[Any]) -> None:
        for query in self._queries:
            heapq.heappush(self._looks, Look(at_s, next(self._numbers), target, query, values))
