"""Which object each client of a `Spec`'s load watches next, and from which revision."""

from collections.abc import Collection, Iterable
from random import Random
from typing import Any

from capsize.checker.spec.timers import WATCH
from capsize.history.operation import Invocation, Outcome, Value

MAX_FAILURES = 2
"""A watcher gives up on an object after this many failed watches since its last event."""
MAX_AWAITED = 32


class Watchers:
    """Each client continues where it stopped, so that its program can keep a stream open. Not safe for threads."""

    def __init__(self) -> None:
        self._next: dict[int, dict[Value, int]] = {}
        """By thread and object, the revision from which to continue. A thread counts once it has got an answer."""
        self._newest: dict[Value, int] = {}
        self._awaited: dict[Value, int] = {}
        """The objects with an event that no watcher has received, each with the revision before that event."""
        self._failures: dict[tuple[int, Value], int] = {}

    @classmethod
    def rereading(cls, earlier: Watchers, threads: Iterable[int], keys: Collection[Value]) -> Watchers:
        """Return new watchers that begin these objects at revision 1, and lack all that the `earlier` ones got."""
        watchers = cls()
        watchers._next = {thread: dict.fromkeys(keys, 1) for thread in threads}
        watchers._newest = {key: earlier._newest.get(key, 1) for key in keys}
        return watchers

    @property
    def has_answers(self) -> bool:
        """Whether any watch has succeeded."""
        return bool(self._next)

    def lacking_keys(self) -> list[Value]:
        """Return the objects of which a watcher still lacks an event."""
        return list(dict.fromkeys(key for thread in self._next for key in self._lacking(thread)))

    def latest_keys(self) -> list[Value]:
        """Return the first watched object, which lasts longest, and those whose watches began last."""
        keys = list(self._newest)
        return [*keys[:1], *keys[1:][-MAX_AWAITED:]]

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
        """Let the watchers of these objects wait for their next event."""
        self._awaited = {key: self._newest.setdefault(key, 1) for key in keys}

    def keep_only(self, threads: Collection[int]) -> None:
        """Give these watchers a new chance, because the faults have healed, and forget the others."""
        self._next = {thread: positions for thread, positions in self._next.items() if thread in threads}
        self._failures.clear()

    def _start(self, thread: int, key: Value) -> int:
        return self._next.get(thread, {}).get(key, 1)

    def _lacking(self, thread: int) -> list[Value]:
        """Return the objects that this watcher has begun, and in which it is behind another one or awaits an event."""
        return [
            key
            for key, position in self._next.get(thread, {}).items()
            if (position < self._newest[key] or self._awaited.get(key) == position)
            and self._failures.get((thread, key), 0) < MAX_FAILURES
        ]
