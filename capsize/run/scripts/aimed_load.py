"""The scripts of a load: for each event, threads that prepare objects, and that continue their scripts."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

from capsize.checker.cases.aim import Aim
from capsize.checker.cases.script import SPANNED, STALE, Event
from capsize.config import RunConfig
from capsize.errors import StoreError
from capsize.history.clock import Clock
from capsize.history.cluster.fault_table import fault_facts
from capsize.history.json_object import JsonObject
from capsize.run.scripts.lost_answers import LostAnswers
from capsize.run.scripts.player import Player
from capsize.run.scripts.races import play_collisions, play_deadlines, play_shared_collisions
from capsize.run.scripts.spanning import play_across
from capsize.run.scripts.stale import StaleNodes, revisit, scripted_questions, shared_questions, with_missed_command
from capsize.run.scripts.stock import Deck, Stock, stock_size
from capsize.seed import stream
from capsize.supervisor import SupervisedThread
from capsize.waiter import IDLE

SCRIPT_SHARE, SHARED_SHARE = 0.8, 0.1
"""The part of --rate for a class with scripts, and for one without. The random load has the rest."""
REFILL_S = 0.2
SAVED_S = 2.0
"""The scripts may make up for this much time in which they could not send."""
LEISURELY_S, SOON_S, TIMED_S, URGENT_S = 0.0, 0.01, 0.2, 3.0
"""How far a thread may run ahead of the rate. Those that may run further go first."""


class AimedLoad:
    """Call `start`, `end` and `stop`, as for a `Load`."""

    def __init__(self, player: Player, config: RunConfig, clock: Clock, rate: float) -> None:
        self.failure: Exception | None = None
        self._config, self._clock, self._aim = config, clock, Aim.parse(config.aim)
        self._waiter = player.waiter.detached()
        self._player, self._workload = replace(player, waiter=self._waiter), player.workload
        self._lock, self._next_s = threading.Lock(), self._waiter.now_s()
        self._stocks: list[Stock] = []
        self._lost_answers: LostAnswers | None = None
        self._held: dict[object, list[str]] = {}
        self._threads = [
            SupervisedThread(f"scripts-{event}", self._guarded, task)
            for event in filter(self._is_wanted, Event)
            for task in (self._tasks if self._workload.has_scripts else self._shared_tasks)(event, self._rng(event))
        ]
        self.rate = rate * (SCRIPT_SHARE if self._workload.has_scripts else SHARED_SHARE) if self._threads else 0.0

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
            self._player.clients.close()
            self._player.routing.avoided = ()

    @property
    def taken_rate(self) -> float:
        """The requests per second that the random load gives up."""
        return self.rate if self._workload.shares_rate else 0.0

    @property
    def finds_leader(self) -> bool:
        """Whether its own requests try each node during an election."""
        return self.taken_rate > 0 and self._workload.has_scripts and self._aim.targets is None

    @property
    def is_short_of_clients(self) -> bool:
        """Whether scripts wait for their clients. The server or the machine is then too slow for the rate."""
        return self._workload.shares_rate and self._player.clients.has_queue

    def is_serving(self, node: str) -> bool:
        """Return whether a node has answered its last command."""
        return node in self._player.routing.serving()

    def on_fault(self, line: Mapping[str, Any]) -> None:
        """Take the value of a fault's line, in the thread of that fault."""
        value = JsonObject.of(line)
        facts, phase = fault_facts(value.child("fault").text("fault")), value.text("phase")
        for stock in self._stocks if facts.skips_time and phase == "inject" else ():
            stock.note_skip(value.child("fault").number("seconds") or 0.0)
        if self._waiter.is_cancelled or facts.is_harmless or facts.skips_time:
            return
        if phase == "intend" and self._lost_answers is not None:
            self._lost_answers.on_fault(value.texts("targets"))
        with self._lock:
            if phase == "inject" and facts.state is not None:
                self._held[value.get("id")] = value.texts("targets")
            elif phase in ("heal", "skip", "error"):
                self._held.pop(value.get("id"), None)
            self._player.routing.avoided = set(itertools.chain(*self._held.values()))

    def _is_wanted(self, event: Event) -> bool:
        is_named = event in self._workload.events if self._aim.targets is None else self._aim.has(event)
        return is_named and event.is_possible(self._config.nodes, upgrades=bool(self._config.then))

    def _rng(self, *names: str) -> Random:
        return stream(self._config.seed, "scripts", *map(str, names))

    def _tasks(self, event: Event, rng: Random) -> list[Callable[[], None]]:
        scripts = self._aim.scripts(self._workload.exploration, event)
        if event in STALE:
            scripts = {name: with_missed_command(script) for name, script in scripts.items()}
        deck, urgent = Deck(scripts, self._rng(event, "deck")), self._paced(URGENT_S)
        if not scripts:
            return []
        if event is Event.COLLISION:
            return [partial(play_collisions, deck, replace(self._paced(LEISURELY_S), ahead_s=TIMED_S), rng)]
        if event is Event.DEADLINE:
            return [partial(play_deadlines, deck, self._paced(TIMED_S), rng)]
        stock = Stock(deck, stock_size(deck, self._aim), self._clock)
        self._stocks.append(stock)
        refill = partial(self._refill, stock, drops_expired=event not in SPANNED)
        if event in SPANNED:
            return [refill, partial(play_across, event, stock, self._paced(TIMED_S), self._clock, rng)]
        if event in STALE:
            stale_nodes = StaleNodes(event, partial(scripted_questions, stock), urgent, self._clock)
            return [refill, stale_nodes.run, partial(revisit, self._paced(TIMED_S))]
        self._lost_answers = LostAnswers(stock, urgent)
        return [refill, *[self._lost_answers.run] * (urgent.clients.per_node - 1)]

    def _shared_tasks(self, event: Event, rng: Random) -> list[Callable[[], None]]:
        """Return what is possible on the objects of the random load."""
        if event is Event.COLLISION:
            return [partial(play_shared_collisions, self._paced(LEISURELY_S), rng)]
        if event is Event.DEPOSED_LEADER:
            return [StaleNodes(event, partial(shared_questions, rng), self._paced(URGENT_S), self._clock).run]
        return []

    def _refill(self, stock: Stock, *, drops_expired: bool) -> None:
        player = self._paced(SOON_S)
        for _ in self._waiter.ticks(REFILL_S):
            if drops_expired:
                stock.take(lambda each: each.expires_s < self._waiter.now_s())
            player.run(stock.setups(player))

    def _paced(self, ahead_s: float) -> Player:
        def pace() -> None:
            with self._lock:
                now_s = self._waiter.now_s()
                due_s = max(self._next_s, now_s - SAVED_S)
                self._next_s = due_s + 1 / self.rate
            if due_s - ahead_s > now_s:
                self._waiter.sleep(due_s - ahead_s - now_s, IDLE)

        return replace(self._player, pace=pace, ahead_s=ahead_s)

    def _guarded(self, task: Callable[[], None]) -> None:
        try:
            task()
        except StoreError:  # the recorder keeps it, and the runner ends the run
            return
        except Exception as error:  # a generator of the class may raise anything; the runner then ends the run
            self.failure = error
