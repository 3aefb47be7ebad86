"""The objects of a scenario that --aim has asked for: each brings along a few that follow a script exactly.

The scenario's own objects get its usual commands, which it needs to reach its state. These commands would take a
script out of its case, so the scripts have objects of their own.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import zip_longest
from random import Random
from typing import Any

from capsize.checker.cases.aim import Aim
from capsize.checker.cases.script import STALE, Action, AwaitTimer, Event, Script, Send
from capsize.history.operation import Invocation, Outcome
from capsize.run.clients.sender import Sender
from capsize.run.scripts.deck import Deck
from capsize.run.scripts.player import Player, note_timers, timer_has_run_s
from capsize.workloads.framework.class_objects import RACES, ClassObjects
from capsize.workloads.framework.spec_objects import ServerObject

PER_OBJECT = 4
"""How many scripts each object of the scenario brings along."""
WITH_FILLING = 2
"""This many are set up while the object is filled. Each change sets up one more: a snapshot may come between."""


@dataclass(eq=False)
class _Scripted:
    """One script on its object. It is set up, may miss a command, takes its action, and is observed."""

    script: Script
    target: ServerObject
    is_stale: bool
    """Whether its action goes to a node that has missed the script's `rival`."""
    has_begun: bool = False
    is_set_up: bool = False
    has_missed: bool = False
    stale_request: Invocation | None = None
    has_acted: bool = False

    @property
    def may_come_late(self) -> bool:
        """Whether its setup fits among the changes of a scenario."""
        return not self.is_stale and all(isinstance(action, Send) for action in self.script.setup)


class ScriptedObjects(ClassObjects):
    """The `ObjectSource` of one scenario. `sender` is the scenario's own, and `events` are those that it is for."""

    def __init__(self, player: Player, sender: Sender, aim: str, events: Sequence[Event], rng: Random) -> None:
        super().__init__(player.workload, aim)
        self._player, self._sender, self._events = player, sender, events
        scripts = {
            name: _with_missed_command(script) if event in STALE else script
            for event in events
            if event not in RACES
            for name, script in Aim.parse(aim).scripts(player.workload.exploration, event).items()
        }
        self._deck = Deck(scripts, rng)
        self._scripted: dict[int, list[_Scripted]] = {}

    def new_keys(self, count: int) -> list[int]:
        """Scripts that leave their object empty come last, so they held the newest ids.

        A server that derives its id counters from the remaining objects then gives these ids out again.
        """
        keys = super().new_keys(count)
        hand = sorted(self._deck.deal(PER_OBJECT * count), key=lambda each: each[1].is_emptied)
        targets = self._player.new_objects([name for name, _ in hand])
        scripted = [
            _Scripted(script, target, name.partition(":")[0] in STALE)
            for (name, script), target in zip(hand, targets, strict=True)
        ]
        for number, key in enumerate(keys):
            self._scripted[key] = scripted[number * PER_OBJECT : (number + 1) * PER_OBJECT]
        return keys

    def filling(self, key: int) -> Iterator[Invocation]:
        yield from super().filling(key)
        numbered = enumerate(self._scripted[key])
        yield from self._set_up([each for number, each in numbered if number < WITH_FILLING or not each.may_come_late])

    def change(self, key: int, *, rare: bool = False) -> Iterator[Invocation]:
        yield from super().change(key)
        yield from self._set_up([each for each in self._scripted[key] if not each.has_begun][:1])
        for each in self._ready(key):
            if each.is_stale and not each.has_missed:
                yield from self._miss_rival(each)

    def command(self, key: int) -> Invocation | None:
        """A scenario sends this command without waiting, so it is the one whose answer may be lost."""
        for each in self._ready(key) if Event.LOST_ANSWER in self._events else ():
            if not each.has_acted and isinstance(each.script.action, Send):
                each.has_acted = True
                return self._workload.script_request(each.target, each.script.action)
        return super().command(key)

    def queries(self, key: int) -> Iterator[Invocation]:
        """Commands to a stale node may hang, so they come last."""
        stale = [(each, op) for each in self._ready(key) if (op := each.stale_request) is not None]
        yield from (op for _, op in stale if op.f in self._workload.reads)
        yield from super().queries(key)
        for each, op in stale:
            if op.f not in self._workload.reads and not each.has_acted:
                each.has_acted = True
                yield op

    def draining(self, key: int) -> Iterator[Invocation]:
        for each in reversed(self._ready(key)):
            if not each.has_acted:
                each.has_acted = True
                yield from self._perform(each.target, each.script.action)
            yield from self._workload.observations(each.target)
            yield from self._perform(each.target, each.script.follow_up)
        yield from super().draining(key)

    def note(self, op: Invocation, outcome: Outcome, result: Any) -> None:
        if op.key in self._scripted:
            super().note(op, outcome, result)

    def _ready(self, key: int) -> list[_Scripted]:
        return [each for each in self._scripted[key] if each.is_set_up]

    def _set_up(self, scripted: Sequence[_Scripted]) -> Iterator[Invocation]:
        """The scripts take turns, so that they wait for their timers together."""
        waiter = self._sender.waiter
        for each in scripted:
            each.has_begun = True
            if pause_s := self._sender.cost.reserve(waiter.now_s()):
                waiter.sleep(pause_s, "the turn of an expensive object")
        for actions in zip_longest(*(each.script.setup for each in scripted)):
            for each, action in zip(scripted, actions, strict=True):
                yield from self._perform(each.target, action)
        for each in scripted:
            each.is_set_up = True

    def _miss_rival(self, each: _Scripted) -> Iterator[Invocation]:
        script = each.script
        assert isinstance(script.action, Send)
        each.has_missed = True
        request = self._workload.script_request(each.target, script.action)
        yield from self._perform(each.target, script.rival)
        if script.follows_rival:
            request = self._workload.script_request(each.target, script.action)
        each.stale_request = request

    def _perform(self, target: ServerObject, action: Action | None) -> Iterator[Invocation]:
        if action is None:
            return
        waiter = self._sender.waiter
        if isinstance(action, AwaitTimer):
            waiter.sleep(timer_has_run_s(target, action) - waiter.now_s(), "the timer of a script")
        elif (op := self._workload.script_request(target, action)) is not None:
            yield op
        note_timers(target, action, waiter.now_s())


def _with_missed_command(script: Script) -> Script:
    """Return a script whose `rival` is the command that a stale node misses: by default the last one of the setup."""
    if script.rival is not None:
        return script
    *setup, last = script.setup
    assert isinstance(last, Send)
    return replace(script, setup=tuple(setup), rival=last, follows_rival=True)
