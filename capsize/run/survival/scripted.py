"""The scripts across the steps of the idle cluster, in a run without scenarios.

Stored findings need them: one that has an `aim` and no faults shows its bug nowhere else.
"""

from __future__ import annotations

from capsize.checker.cases.aim import Aim
from capsize.checker.cases.script import AwaitTimer, Event
from capsize.checker.survival.stages import SurvivalStep
from capsize.config import RunConfig
from capsize.history.operation import Value
from capsize.run.scripts.deck import Deck, batch_size
from capsize.run.scripts.player import Play, Player
from capsize.run.scripts.prepared import PreparedObject, deal_objects, newest_first
from capsize.run.scripts.races import collide
from capsize.seed import stream

EVENTS = {
    SurvivalStep.LEADER_CHANGE: Event.LEADER_CHANGE,
    SurvivalStep.RESTART: Event.RESTART,
    SurvivalStep.SNAPSHOT: Event.SNAPSHOT_RESTART,
    SurvivalStep.UPGRADE: Event.UPGRADE,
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

    def __init__(self, player: Player, config: RunConfig) -> None:
        self._player, self._aim = player, Aim.parse(config.aim)
        self._rng = stream(config.seed, "scripts", "steps")
        self._collisions_s = COLLISIONS_SHARE * config.time_limit_s
        self._prepared: list[PreparedObject] = []

    def collide(self) -> None:
        """Send collisions in bulk. Under faults there is little time for them, and a narrow race needs hundreds."""
        player = self._player
        deck = Deck(self._aim.scripts(player.workload.exploration, Event.COLLISION), self._rng)
        collide(deck, player, self._rng, COLLISIONS, player.waiter.now_s() + self._collisions_s)

    def prepare(self, step: SurvivalStep) -> list[Value]:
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
        player.run(map(self._set_up, deal_objects(deck, player, batch_size(deck, aim))), until_s=end_s)
        with_state = [each for each in self._prepared if each.script.setup and not each.script.is_emptied]
        return [each.target.key for each in sorted(with_state, key=lambda each: -len(each.script.setup))[:COMPARED]]

    def finish(self) -> None:
        """Continue the scripts, with new connections."""
        self._player.clients.disconnect()
        objects, self._prepared = newest_first(self._prepared, self._rng), []
        self._player.run((each.finish() for each in objects), until_s=self._player.waiter.now_s() + MAX_S)

    def _set_up(self, each: PreparedObject) -> Play:
        if (yield from each.set_up()):
            self._prepared.append(each)

    def close(self) -> None:
        """Disconnect."""
        self._player.clients.close()
