"""The workload for a user's `Spec` class: its requests, the limits on its timers, and the watches of its events."""

from collections import deque
from collections.abc import Collection, Sequence
from random import Random
from typing import Any

from capsize.checker.models.model import SpecError
from capsize.checker.spec.definition import Definition, Spec
from capsize.checker.spec.model import model_of
from capsize.checker.spec.timers import WATCH, Delay
from capsize.history.operation import Invocation, Outcome, Value
from capsize.workloads.framework.spec_objects import ServerObject
from capsize.workloads.framework.spec_requests import OLD_SHARE
from capsize.workloads.framework.spec_scripts import SpecScripts
from capsize.workloads.framework.spec_watchers import Watchers
from capsize.workloads.framework.workload import LIVE_KEYS

MAX_SCRIPTED_WATCHES = 10
NEWEST_SHARE = 0.75
"""The share of watches that follow the objects of the present scenario."""
WATCH_SHARE = 0.5
"""The share of watches among the requests of a client that only reads; half of that if no client does."""


class SpecWorkload(SpecScripts):
    """`workload_of` makes the subclass for one class."""

    def __init__(self, seed: int, threads: int) -> None:
        super().__init__(seed, threads)
        self._time = self._rehearsal.time
        self.watchers = Watchers()
        self._scripted_watches: deque[Value] = deque(maxlen=MAX_SCRIPTED_WATCHES)
        self._newest_watches: list[Value] = []
        if self._time.has_events and WATCH in self.definition.methods:
            raise SpecError(
                f"{type(self).__name__} emits events, so capsize needs the name {WATCH}; rename that method"
            )

    @property
    def is_timed(self) -> bool:
        """Whether the class has timers or events."""
        return bool(self._time.delays) or self._time.has_events

    @property
    def has_watches(self) -> bool:
        """Whether the class emits events, and clients ask for them."""
        return self._time.has_events and WATCH not in self.skipped_operations

    @property
    def delays(self) -> set[Delay]:
        """The timers that the class was seen to start."""
        return {delay for delays in self._time.delays.values() for delay in delays}

    @property
    def timer_commands(self) -> Collection[str]:
        """The commands that may add a timer."""
        return self._time.creators

    def _timer_lengths_s(self) -> tuple[float, ...]:
        return tuple(sorted({delay.seconds for delay in self.delays}))

    def live_objects(self) -> list[ServerObject]:
        """Return the objects that the random load uses now."""
        with self._lock:
            return list(self._live)

    def timer_queries(self, key: Value) -> list[Invocation]:
        """Return queries that show whether the timers of an object have run."""
        target = self._objects[key]
        return self.observations(target) if target.due_s and not target.is_lasting else self.final_reads([key])

    def may_be_absent(self, key: Value) -> bool:
        """Return whether no command to an object has succeeded. A server may then refuse queries about it."""
        target = self._objects[key]
        return target.commands == target.unknown

    def watch_also(self, keys: Sequence[Value], *, are_busy: bool = False) -> None:
        """Let the watchers follow the objects `keys`, in place of the oldest watched objects.

        `are_busy` means that no other objects change at the moment, so most watches should go to these.
        """
        with self._lock:
            self._newest_watches = list(keys) if are_busy else []
            self._scripted_watches.extend([key for key in keys if key not in self._scripted_watches])

    def takes_rollbacks(self) -> bool:
        """Return False for a model with one state or with time: the search across a restore can check neither."""
        has_one_model = self.definition.one_state and self.definition.has_model
        return super().takes_rollbacks() and not has_one_model and not self.is_timed

    def on_answer(self, thread: int, op: Invocation, outcome: Outcome, result: Any) -> None:
        with self._lock:
            if op.f not in self.definition.methods and thread >= 0:
                self.watchers.note(thread, op, outcome, result)
            super().on_answer(thread, op, outcome, result)

    def _note_effect(self, target: ServerObject, op: Invocation, result: Any) -> None:
        if op.f in self._time.creators:
            target.timers[op.f] += 1

    def _next_request(self, thread: int, rng: Random) -> Invocation | None:
        return self._watch(thread, rng) or super()._next_request(thread, rng)

    def _watch(self, thread: int, rng: Random) -> Invocation | None:
        if not self.has_watches:
            return None
        if self.clients_per_node > 1 and not self.only_reads(thread):
            return None
        share = WATCH_SHARE if self.clients_per_node > 1 else WATCH_SHARE / 2
        if self.only_reads(thread) and self._node_of(thread) in self._troubled:  # a follower may serve only watches
            share = 1 - OLD_SHARE
        if rng.random() >= share:
            return None
        if self._newest_watches and rng.random() < NEWEST_SHARE:
            return self.watchers.request(thread, self._newest_watches, rng)
        keys = [each.key for each in (*self._live, *self._old[-LIVE_KEYS:])]
        return self.watchers.request(thread, [*keys, *self._scripted_watches], rng)

    def _left_out(self, target: ServerObject) -> Collection[str]:
        """Add the commands that would start one timer too many."""
        creators = (command for command in self._time.creators if not target.takes_timer(command))
        return {*super()._left_out(target), *creators}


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
