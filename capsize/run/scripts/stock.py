"""Objects whose scripts have reached their state, and wait for an event."""

from __future__ import annotations

import math
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from random import Random

from capsize.checker.cases.aim import Aim
from capsize.checker.cases.script import MAX_WAIT_S, AwaitTimer, Script
from capsize.checker.cases.tracing import Case
from capsize.history.clock import Clock
from capsize.run.scripts.player import Play, Player
from capsize.workloads.framework.spec_objects import ServerObject

MIN_STOCK, MAX_STOCK = 14, 48
DECISIVE_WEIGHT = 5
FLEETING_WEIGHT = 0.1
"""For scripts whose setup waits for a timer, and for those whose state a timer soon ends."""


class Deck:
    """Deals scripts so that all cases get their turn. Short setups come more often."""

    def __init__(self, scripts: Mapping[str, Script], rng: Random) -> None:
        self.cases: dict[Case, list[tuple[str, Script]]] = defaultdict(list)
        for name, script in scripts.items():
            self.cases[script.case].append((name, script))
        self._rng = rng
        self._dealt = Counter[Case]()

    def deal(self, count: int, held: Collection[Case] = ()) -> list[tuple[str, Script]]:
        """Return scripts with their names, in random order. Cases that are seldom in `held` come first."""
        in_hand, hand = Counter(held), list[tuple[str, Script]]()
        for _ in range(count if self.cases else 0):
            case = min(self.cases, key=lambda case: (self._rank(case, in_hand), self._dealt[case], self._rng.random()))
            in_hand[case] += 1
            self._dealt[case] += 1
            hand += self._rng.choices(self.cases[case], [_weight(script) for _, script in self.cases[case]])
        self._rng.shuffle(hand)
        return hand

    def _rank(self, case: Case, in_hand: Counter[Case]) -> int:
        """After one script for each case, the cheap cases that change the state get more."""
        _, shortest = self.cases[case][0]
        return in_hand[case] * (2 + len(shortest.setup)) * (1 if case.changes and not case.is_timer else 3)


def stock_size(deck: Deck, aim: Aim) -> int:
    """Return how many objects wait for one event: one for each case, and many if the run has a single aim."""
    if aim.targets is not None and len(aim.targets) == 1:
        return MAX_STOCK
    return min(MAX_STOCK, max(MIN_STOCK, len(deck.cases)))


def _weight(script: Script) -> float:
    waits = sum(isinstance(action, AwaitTimer) for action in script.setup)
    is_fleeting = script.timer is not None and script.timer.seconds <= MAX_WAIT_S
    weight = FLEETING_WEIGHT ** (2 * waits + is_fleeting) / (2 + len(script.setup))
    return weight * DECISIVE_WEIGHT if script.is_decisive else weight


@dataclass(frozen=True, slots=True, eq=False)
class Prepared:
    """An object that has had the setup of its script, since `since_ns` on the clock of the history."""

    script: Script
    target: ServerObject
    since_ns: int

    @property
    def expires_s(self) -> float:
        """When a timer ends the state, on the waiter's clock."""
        return math.inf if self.script.timer is None else self.target.due_s.get(self.script.timer, math.inf)

    def finish(self, player: Player, *, prefer: Collection[str] = ()) -> Play:
        """Take the action, and see what it has done."""
        if (yield from player.perform(self.target, [self.script.action], prefer=prefer)):
            self.follow_up(player, prefer=prefer)

    def follow_up(self, player: Player, *, prefer: Collection[str] = ()) -> None:
        """Query the object, and send it a further command."""
        if player.observe(self.target, prefer=prefer) and self.script.follow_up is not None:
            player.act(self.target, self.script.follow_up, prefer=prefer)


class Stock:
    """Keeps `size` objects prepared. One thread refills it, and others take from it."""

    def __init__(self, deck: Deck, size: int, clock: Clock) -> None:
        self._deck, self._size, self._clock = deck, size, clock
        self._prepared: list[Prepared] = []
        self._lock = threading.Lock()

    @property
    def prepared(self) -> list[Prepared]:
        """The objects, the oldest first."""
        with self._lock:
            return list(self._prepared)

    def setups(self, player: Player) -> Iterator[Play]:
        """Yield the setups that fill the stock.

        Objects that end up empty come last. They then had the newest ids, which a server that derives its counters
        from the remaining objects gives out again.
        """
        held = [each.script.case for each in self.prepared]
        hand = sorted(self._deck.deal(self._size - len(held), held), key=lambda each: each[1].is_emptied)
        for target, (_, script) in zip(player.new_objects([name for name, _ in hand]), hand, strict=True):
            yield self._prepare(player, script, target)

    def take(self, wanted: Callable[[Prepared], object] = bool, most: int | None = None) -> list[Prepared]:
        """Remove objects, and return them."""
        with self._lock:
            taken = list(filter(wanted, self._prepared))[:most]
            self._prepared = [each for each in self._prepared if each not in taken]
            return taken

    def note_skip(self, seconds: float) -> None:
        """Bring the timers of all objects forward, because the nodes' clocks have skipped."""
        for each in self.prepared:
            each.target.due_s = {delay: due_s - seconds for delay, due_s in each.target.due_s.copy().items()}

    def _prepare(self, player: Player, script: Script, target: ServerObject) -> Play:
        if not script.setup:  # the history shows since when the object is empty
            player.observe(target)
        if (yield from player.set_up(target, script)):
            with self._lock:
                self._prepared.append(Prepared(script, target, self._clock.now_ns()))
