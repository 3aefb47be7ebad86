"""The workload for a user's `Spec` class: its requests, the looks at its timers, and the watches of its events."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable, Sequence
from random import Random
from typing import Any

from capsize.checker.models.model import SpecError
from capsize.checker.spec.definition import Definition, Spec
from capsize.checker.spec.model import model_of
from capsize.checker.spec.timers import WATCH
from capsize.history.operation import Invocation, Outcome, Value, thaw
from capsize.workloads.framework.spec_objects import ServerObject
from capsize.workloads.framework.spec_requests import OLD_SHARE
from capsize.workloads.framework.spec_scripts import SpecScripts
from capsize.workloads.framework.spec_timers import MAX_SHORT_S, Look, TimerLoad
from capsize.workloads.framework.spec_watchers import Watchers
from capsize.workloads.framework.workload import LIVE_KEYS

MAX_SCRIPTED_WATCHES = 10
WATCH_SHARE = 0.5
"""The share of watches among the requests of a client that only reads; half of that if no client does."""


class SpecWorkload(SpecScripts):
    """`workload_of` makes the subclass for one class."""

    idle_s = 0.3
    """After the load, a client pauses this long before an ordinary query, which only shows that the cluster works."""

    def __init__(self, seed: int, threads: int) -> None:
        super().__init__(seed, threads)
        self._time = self._rehearsal.time
        self.timers = TimerLoad([method.name for method in self._load_queries])
        self.watchers = Watchers()
        self._scripted_watches: deque[Value] = deque(maxlen=MAX_SCRIPTED_WATCHES)
        self._looks: dict[int, Look] = {}
        """By thread, the look that is under way."""
        if self._time.has_events and WATCH in self.definition.methods:
            raise SpecError(
                f"{type(self).__name__} emits events, so capsize needs the name {WATCH}; rename that method"
            )

    @property
    def is_timed(self) -> bool:
        """Whether the class has timers or events."""
        return bool(self._time.delays) or self._time.has_events

    def _timer_lengths_s(self) -> tuple[float, ...]:
        return tuple(sorted({delay.seconds for delays in self._time.delays.values() for delay in delays}))

    def _on_skip(self, seconds: float) -> None:
        with self._lock:
            self.timers.skipped_s += seconds

    def on_fault(self) -> None:
        """Leave the timers alone that were started just before the fault that begins now."""
        with self._lock:
            for target in filter(self.timers.has_young_timer, [] if self.is_winding_down else list(self._live)):
                if target.is_lasting:
                    self.timers.hold(target, MAX_SHORT_S / 2)
                elif not self.timers.is_held(target):
                    self._replace(target)

    def wind_down(self, count: int) -> list[ServerObject]:
        """Send no more commands; return up to `count` of the objects whose timers were started last."""
        with self._lock:
            self.is_winding_down = True
            self.watchers.forget_failures()
            for target in self._live:
                self.timers.follow(target)
            return self.timers.followed[-count:]

    def look_at(self, targets: Sequence[ServerObject]) -> None:
        """Query these objects next."""
        with self._lock:
            self.timers.look_now(targets)
            self._lock.notify_all()

    @property
    def has_open_looks(self) -> bool:
        """Whether a query that is due has no answer yet."""
        with self._lock:
            return self.timers.has_due_looks or bool(self._looks)

    def await_events(self, keys: Iterable[Value]) -> bool:
        """Let the watchers wait for the next event of these objects; return whether any watcher has to wait."""
        with self._lock:
            self.watchers.await_events(keys)
            return self.watchers.is_anyone_waiting

    @property
    def is_a_watcher_waiting(self) -> bool:
        """Whether a watcher still lacks an event."""
        with self._lock:
            return self.watchers.is_anyone_waiting

    def watch_also(self, keys: Iterable[Value]) -> None:
        """Let the watchers follow these objects of scripts, in place of the oldest ones."""
        with self._lock:
            self._scripted_watches.extend([key for key in keys if key not in self._scripted_watches])

    def takes_rollbacks(self) -> bool:
        """Return False for a model with one state or with time: the search across a restore can check neither."""
        has_one_model = self.definition.one_state and self.definition.has_model
        return super().takes_rollbacks() and not has_one_model and not self.is_timed

    def on_answer(self, thread: int, op: Invocation, outcome: Outcome, result: Any) -> None:
        with self._lock:
            if op.f not in self.definition.methods:
                if thread >= 0:
                    self.watchers.note(thread, op, outcome, result)
            elif outcome == "ok":
                self._looks.pop(thread, None)
            super().on_answer(thread, op, outcome, result)

    def _note_effect(self, target: ServerObject, op: Invocation, result: Any) -> None:
        if op.f in self._time.delays:
            target.timers[op.f] += op.f in self._time.creators
            arguments = thaw(op.value)
            ids = (value for _, value in self._rehearsal.seen_in(op.f, result))
            self.timers.note_start(target, self._time.delays_of(op.f, arguments), [*arguments.values(), *ids])

    def _replace(self, target: ServerObject) -> None:
        super()._replace(target)
        self.timers.follow(target)

    def _next_request(self, thread: int, rng: Random) -> Invocation | None:
        if self.is_timed and (op := self._look(thread, rng) or self._watch(thread, rng)):
            return op
        if self.is_winding_down and self._lock.wait_for(lambda: self.timers.has_due_looks, self.idle_s):
            return self._look(thread, rng) or super()._next_request(thread, rng)
        return super()._next_request(thread, rng)

    def _look(self, thread: int, rng: Random) -> Invocation | None:
        """Return a query that is due because of a timer. A client whose node refuses takes one only now and then."""
        if (unanswered := self._looks.pop(thread, None)) is not None:
            self.timers.put_back(unanswered)
        if self._node_of(thread) in self._troubled and rng.random() >= OLD_SHARE:
            return None
        while (look := self.timers.take_look()) is not None:
            if op := self._generate([self.definition.methods[look.query]], look.target, rng, like=look.values):
                self._looks[thread] = look
                return op
        return None

    def _watch(self, thread: int, rng: Random) -> Invocation | None:
        if not self._time.has_events or WATCH in self.skipped_operations:
            return None
        if self.clients_per_node > 1 and not self.only_reads(thread):
            return None
        share = WATCH_SHARE if self.clients_per_node > 1 else WATCH_SHARE / 2
        if self.is_winding_down and (op := self.watchers.request(thread, (), rng)):
            return op
        if self.only_reads(thread) and self._node_of(thread) in self._troubled:  # a follower may serve only watches
            share = 1 - OLD_SHARE
        if rng.random() >= share:
            return None
        keys = [each.key for each in (*self._live, *self._old[-LIVE_KEYS:])]
        return self.watchers.request(thread, [*keys, *self._scripted_watches], rng)

    def _left_out(self, target: ServerObject) -> Collection[str]:
        """Add the commands that would end a timer which must run out, or add one too many."""
        stoppers = self._time.stoppers if self.timers.is_held(target) else set[str]()
        creators = (command for command in self._time.creators if not target.takes_timer(command))
        return {*super()._left_out(target), *stoppers, *creators}

    def _is_kept(self, target: ServerObject) -> bool:
        return super()._is_kept(target) or self.timers.is_held(target)


def workload_of(cls: type[Spec], name: str = "") -> type[SpecWorkload]:
    """Return the workload for a class; its default name is that of the class in lower case. Raises SpecError."""
    definition = Definition.of(cls)
    queries = sorted((each for each in definition.methods.values() if each.is_query), key=lambda each: each.is_local)
    attributes = {
        "__doc__": cls.__doc__,
        "__module__": cls.__module__,
        "definition": definition,
        "name": name or cls.__name__.lower(),
        "reads": (*(method.name for method in queries), *({WATCH} - definition.methods.keys())),
        "model": model_of(cls) if definition.has_model else None,
    }
    return type(cls.__name__, (SpecWorkload,), attributes)
