"""The scripts beside the random load of a run without scenarios: their threads, and their share of the rate."""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from random import Random
from typing import TypeVar

from capsize.checker.cases.aim import Aim
from capsize.checker.cases.script import SPANNED, STALE, Event
from capsize.config import RunConfig
from capsize.errors import StoreError
from capsize.history.clock import Clock
from capsize.history.recorder import Recorder
from capsize.run.clients.sender import Sender
from capsize.run.scripts.deck import Deck, batch_size
from capsize.run.scripts.fault_loop import Deal, FaultLoop, avoid_held_nodes
from capsize.run.scripts.player import Player
from capsize.run.scripts.prepared import PreparedKey, PreparedObject, SharedObject, deal_objects, with_missed_command
from capsize.run.scripts.races import play_collisions, play_deadlines, play_key_collisions, play_shared_collisions
from capsize.seed import stream
from capsize.supervisor import SupervisedThread
from capsize.waiter import IDLE
from capsize.workloads.framework.key_objects import KeyObjects
from capsize.workloads.framework.objects import ObjectSource

SCRIPT_SHARE, SHARED_SHARE = 0.8, 0.1
"""The part of --rate for a class with scripts, and for one without. The random load has the rest."""
KEYS, WATCHED = 24, 2
"""How many registers a batch has, and how many objects of a batch are watched."""
SAVED_S = 2.0
"""The scripts may make up for this much time in which they could not send."""
LEISURELY_S, TIMED_S, URGENT_S = 0.0, 0.2, 3.0
"""How far a thread may run ahead of the rate. Those that may run further go first."""
S = TypeVar("S", bound=Sender)


class AimedLoad:
    """Call `start`, `end` and `stop`, as for a `Load`. `sender` is a `Player` for a class; registers need `objects`."""

    def __init__(
        self,
        sender: Sender,
        objects: ObjectSource | None,
        config: RunConfig,
        recorder: Recorder,
        clock: Clock,
        rate: float,
    ) -> None:
        self.failure: Exception | None = None
        self._config, self._recorder, self._aim = config, recorder, Aim.parse(config.aim)
        self._waiter, self._sender = sender.waiter.detached(), sender
        self._lock, self._next_s = threading.Lock(), self._waiter.now_s()
        self._tasks: dict[str, Callable[[], None]] = {}
        self._deals: dict[Event, Deal] = {}
        self._has_scripts = not isinstance(sender, Player) or sender.workload.has_scripts
        for event in filter(self._is_wanted, Event):
            rng = stream(config.seed, "scripts", str(event))
            if isinstance(sender, Player):
                (self._add_class if self._has_scripts else self._add_shared)(event, sender, rng)
            elif isinstance(objects, KeyObjects):
                self._add_registers(event, objects, rng)
        if self._deals:
            urgent, rng = self._paced(sender, URGENT_S), stream(config.seed, "scripts", "faults")
            self._tasks["faults"] = FaultLoop(self._deals, urgent, recorder, clock, rng).run
        self._threads = [SupervisedThread(f"scripts-{name}", self._guarded, task) for name, task in self._tasks.items()]
        self.rate = rate * (SCRIPT_SHARE if self._has_scripts else SHARED_SHARE) if self._threads else 0.0

    def start(self) -> None:
        """Start all threads."""
        for thread in self._threads:
            thread.start()

    def end(self) -> None:
        """Begin no more requests; returns at once."""
        self._waiter.cancel()

    def stop(self) -> None:
        """Begin no more requests, and wait until each is completed or abandoned."""
        self.end()
        threads, self._threads = self._threads, []
        if threads:
            self._waiter.detached().join(threads, self._config.timeout_s, "open requests")
            self._sender.clients.close()
            self._sender.routing.avoided = ()

    @property
    def taken_rate(self) -> float:
        """The requests per second that the random load gives up. The scripts of registers come on top."""
        return self.rate if isinstance(self._sender, Player) else 0.0

    @property
    def finds_leader(self) -> bool:
        """Whether its own requests try each node during an election."""
        return self.taken_rate > 0 and self._has_scripts and self._aim.targets is None

    @property
    def is_short_of_clients(self) -> bool:
        """Whether scripts wait for their clients. The server or the machine is then too slow for the rate."""
        return self.taken_rate > 0 and self._sender.clients.has_queue

    def is_serving(self, node: str) -> bool:
        """Return whether a node has answered its last command."""
        return node in self._sender.routing.serving()

    def _is_wanted(self, event: Event) -> bool:
        """Return whether the run plays scripts for `event`.

        By default, registers get scripts only for the events in `STALE`. Their random load covers the other events,
        with hot keys and with clients that wait longer for an answer.
        """
        is_default = isinstance(self._sender, Player) or event in STALE
        is_named = is_default if self._aim.targets is None else self._aim.has(event)
        return is_named and event.is_possible(self._config.nodes, upgrades=bool(self._config.then))

    def _add_class(self, event: Event, player: Player, rng: Random) -> None:
        scripts = self._aim.scripts(player.workload.exploration, event)
        if event in STALE:
            scripts = {name: with_missed_command(script) for name, script in scripts.items()}
        deck, timed = Deck(scripts, rng), self._paced(player, TIMED_S)

        def deal() -> list[PreparedObject]:
            objects = deal_objects(deck, timed, batch_size(deck, self._aim))
            player.workload.watch_also([each.target.key for each in objects[:WATCHED] if event in SPANNED])
            return objects

        if not scripts:
            return
        if event is Event.COLLISION:
            leisurely = replace(self._paced(player, LEISURELY_S), ahead_s=TIMED_S)
            self._tasks[event] = partial(play_collisions, deck, leisurely, rng)
        elif event is Event.DEADLINE:
            self._tasks[event] = partial(play_deadlines, deck, timed, rng)
        else:
            self._deals[event] = deal

    def _add_shared(self, event: Event, player: Player, rng: Random) -> None:
        """Add what is possible on the objects of the random load."""
        if event is Event.COLLISION:
            self._tasks[event] = partial(play_shared_collisions, self._paced(player, LEISURELY_S), rng)
        elif event is Event.DEPOSED_LEADER:
            self._deals[event] = lambda: [SharedObject(self._paced(player, URGENT_S), rng)]

    def _add_registers(self, event: Event, source: KeyObjects, rng: Random) -> None:
        """Add the scripts for `event` on registers. Registers have no timers; a case in --aim selects its method."""
        named = {name.partition("#")[0] for each, name in self._aim.targets or () if each is event}
        every = [f for f in source.methods if event is not Event.LOST_ANSWER or f not in self._sender.workload.reads]
        methods = [f for f in every if f in named or "" in named] or every
        sender = self._paced(self._sender, LEISURELY_S if event is Event.COLLISION else URGENT_S)

        def deal() -> list[PreparedKey]:
            keys, chosen = source.new_keys(KEYS), rng.choices(methods, k=KEYS)
            self._recorder.scripts(keys[0], [f"{event}:{f}" for f in chosen])
            return [PreparedKey(sender, source, key, f, rng) for key, f in zip(keys, chosen, strict=True)]

        if methods and event is Event.COLLISION:
            self._tasks[event] = partial(play_key_collisions, deal, sender, rng)
        elif methods and event is not Event.DEADLINE:
            self._deals[event] = deal

    def _paced(self, sender: S, ahead_s: float) -> S:
        def pace() -> None:
            avoid_held_nodes(sender.routing, self._recorder)
            with self._lock:
                now_s = self._waiter.now_s()
                due_s = max(self._next_s, now_s - SAVED_S)
                self._next_s = due_s + 1 / self.rate
            if due_s - ahead_s > now_s:
                self._waiter.sleep(due_s - ahead_s - now_s, IDLE)

        return replace(sender, waiter=self._waiter, pace=pace, ahead_s=ahead_s)

    def _guarded(self, task: Callable[[], None]) -> None:
        try:
            task()
        except StoreError:  # the recorder keeps it, and the runner ends the run
            return
        except Exception as error:  # a generator of the class may raise anything; the runner then ends the run
            self.failure = error
