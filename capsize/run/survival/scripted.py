"""The scripts across the steps of the idle cluster, in a run without scenarios.

Stored findings need them: one that has an `aim` and no faults shows its bug nowhere else.
"""

from __future__ import annotations

from capsize.checker.cases.aim import Aim
from capsize.checker.cases.script import AwaitTimer, Event
from capsize.checker.survival.stages import Step
from capsize.config import RunConfig
from capsize.history.clock import Clock
from capsize.history.operation import Value
from capsize.run.scripts.player import Player
from capsize.run.scripts.races import collide
from capsize.run.scripts.spanning import finish_all
from capsize.run.scripts.stock import Deck, Stock, stock_size
from capsize.seed import stream

EVENTS = {
    Step.LEADER_CHANGE: Event.LEADER_CHANGE,
    Step.RESTART: Event.RESTART,
    Step.SNAPSHOT: Event.SNAPSHOT_RESTART,
    Step.UPGRADE: Event.UPGRADE,
}
"""By the step before which the scripts reach their states."""
COMPARED = 4
"""The nodes are also compared on this many objects of each step."""
ALL_EMPTY_SHARE = 0.15
COLLISIONS, COLLISIONS_SHARE = 400, 0.12
"""The collisions of the idle cluster end after this number, or after this share of the load's time."""
MAX_S = 10.0
"""A slow server gets no further setup after this time."""


class StepScripts:
    """Call `prepare` before a step, and `finish` after it."""

    def __init__(self, player: Player, config: RunConfig, clock: Clock) -> None:
        self._player, self._clock, self._aim = player, clock, Aim.parse(config.aim)
        self._rng = stream(config.seed, "scripts", "steps")
        self._collisions_s = COLLISIONS_SHARE * config.time_limit_s
        self._stock: Stock | None = None

    def collide(self) -> None:
        """Send collisions in bulk. Under faults there is little time for them, and a narrow race needs hundreds."""
        player = self._player
        deck = Deck(self._aim.scripts(player.workload.exploration, Event.COLLISION), self._rng)
        collide(deck, player, self._rng, COLLISIONS, player.waiter.now_s() + self._collisions_s)

    def missed_keys(self) -> list[Value]:
        """Return objects that changed while a node was away, if a local query can show that node's own copy."""
        has_local = any(rule.local for rule in self._player.workload.query_rules.values())
        return self._player.missed.keys() if has_local else []

    def prepare(self, step: Step) -> list[Value]:
        """Bring new objects into the states of all cases; return the keys of those with the most state."""
        player, event = self._player, EVENTS[step]
        aim = self._aim if self._aim.has(event) else Aim()
        scripts = {
            name: script
            for name, script in aim.scripts(player.workload.exploration, event).items()
            if not any(isinstance(action, AwaitTimer) for action in script.setup)
        }
        if player.workload.is_fully_modelled and self._rng.random() < ALL_EMPTY_SHARE:
            scripts = {name: script for name, script in scripts.items() if script.is_emptied} or scripts
        deck, end_s = Deck(scripts, self._rng), player.waiter.now_s() + MAX_S
        self._stock = Stock(deck, stock_size(deck, aim), self._clock)
        player.run(self._stock.setups(player), until_s=end_s)
        with_state = [each for each in self._stock.prepared if each.script.setup and not each.script.is_emptied]
        return [each.target.key for each in sorted(with_state, key=lambda each: -len(each.script.setup))[:COMPARED]]

    def finish(self) -> None:
        """Continue the scripts, with new connections."""
        self._player.clients.disconnect()
        if self._stock is not None:
            finish_all(self._stock.take(), self._player, self._rng, until_s=self._player.waiter.now_s() + MAX_S)

    def close(self) -> None:
        """Disconnect."""
        self._player.clients.close()
