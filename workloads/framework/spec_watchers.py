"""Which object each client of a `Spec`'s load watches next, and from which revision."""

from __future__ import annotations

from collections.abc import Iterable
from random import Random
from typing import Any

from capsize.checker.spec.timers import WATCH
from capsize.history.operation import Invocation, Outcome, Value

MAX_FAILURES = 2
"""A watcher gives up on an object after this many failed watches since its last event."""


class Watchers:
    """Each client continues where it stopped, so that its program can keep a stream open. Not safe for threads."""

    def __init__(self) -> None:
        self._next: dict[int, dict[Value, int]] = {}
        """By thread and object, the revision from which to continue. A thread counts once it has got an answer."""
        self._newest: dict[Value, int] = {}
        self._awaited: dict[Value, int] = {}
        """The objects with an event that no watcher has received, each with the revision before that event."""
        self._failures: dict[tuple[int, Value], int] = {}

    @property
    def has_answers(self) -> bool:
        """Whether any watch has succeeded."""
        return bool(self._next)

    @property
    def is_anyone_waiting(self) -> bool:
        """Whether a watcher that gets answers still lacks an event."""
        return any(map(self._lacking, self._next))

    def request(self, thread: int, keys: Iterable[Value], rng: Random) -> Invocation | None:
        """Return a watch of one of `keys`, or of an object whose events this client still lacks."""
        choices = list(dict.fromkeys([*keys, *self._lacking(thread)]))
        if not choices:
            return None
        key = rng.choice(choices)
        return Invocation(WATCH, key, self._start(thread, key))

    def note(self, thread: int, op: Invocation, outcome: Outcome, result: Any) -> None:
        """Take the outcome of a watch. The checker refuses an answer of another shape."""
        if outcome != "ok":
            self._failures[thread, op.key] = self._failures.get((thread, op.key), 0) + 1
        else:
            if result:
                self._failures.pop((thread, op.key), None)
            pairs = [each for each in result if isinstance(each, list) and each] if isinstance(result, list) else []
            following = max([self._start(thread, op.key), *(pair[0] + 1 for pair in pairs if type(pair[0]) is int)])
            self._next.setdefault(thread, {})[op.key] = following
            self._newest[op.key] = max(following, self._newest.get(op.key, 1))

    def await_events(self, keys: Iterable[Value]) -> None:
        """Let every watcher wait for the next event of these objects."""
        self._awaited = {key: self._newest.setdefault(key, 1) for key in keys}

    def forget_failures(self) -> None:
        """Give every watcher a new chance, because the faults have healed."""
        self._failures.clear()

    def _start(self, thread: int, key: Value) -> int:
        return self._next.get(thread, {}).get(key, 1)

    def _lacking(self, thread: int) -> list[Value]:
        """Return the objects in which this watcher is behind another one, and those with an awaited event."""
        positions = self._next.get(thread, {})
        return [
            key
            for key, newest in self._newest.items()
            if (positions.get(key, newest) < newest or self._awaited.get(key) == newest)
            and self._failures.get((thread, key), 0) < MAX_FAILURES
        ]
