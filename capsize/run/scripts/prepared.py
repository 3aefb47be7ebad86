"""Objects whose scripts stop halfway, so that an event can come between their setup and their action."""

from __future__ import annotations

import math
from collections.abc import Collection, Generator, Iterable, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Protocol, TypeVar

from capsize.checker.cases.script import Script, Send
from capsize.history.operation import Invocation
from capsize.run.clients.sender import Sender
from capsize.run.scripts.deck import Deck
from capsize.run.scripts.player import Play, Player
from capsize.workloads.framework.key_objects import KeyObjects
from capsize.workloads.framework.spec_objects import ServerObject

SHARED_TRIES = 4
T = TypeVar("T")


class Prepared(Protocol):
    """Call `set_up`, then at most one of `action` and `change_without`, and then `finish`."""

    def set_up(self) -> Generator[float, None, bool]:
        """Bring the object into its state; return whether that worked."""
        ...

    def has_expired(self) -> bool:
        """Return whether a timer has ended that state."""
        return False

    def action(self) -> Invocation | None:
        """Return the request of the script, which the caller sends."""
        return None

    def change_without(self, node: str) -> list[Invocation]:
        """Change the object through other nodes, and return what to ask this one."""
        ...

    def finish(self, prefer: Collection[str] = ()) -> Play:
        """Take the action unless the caller has, and see what it has done."""
        ...


@dataclass(eq=False)
class PreparedObject(Prepared):
    """A new object of a class."""

    player: Player
    script: Script
    target: ServerObject
    has_acted: bool = False

    def set_up(self) -> Generator[float, None, bool]:
        if not self.script.setup:  # the history shows since when the object is empty
            self.player.observe(self.target)
        return (yield from self.player.set_up(self.target, self.script))

    def has_expired(self) -> bool:
        timer = self.script.timer
        return timer is not None and self.target.due_s.get(timer, math.inf) < self.player.waiter.now_s()

    def action(self) -> Invocation | None:
        assert isinstance(self.script.action, Send)
        self.has_acted = True
        return self.player.workload.script_request(self.target, self.script.action)

    def change_without(self, node: str) -> list[Invocation]:
        assert self.script.rival is not None
        op = self.action()
        if self.player.act(self.target, self.script.rival, without=node).outcome != "ok":
            return []
        op = self.action() if self.script.follows_rival else op
        return [] if op is None else [op]

    def finish(self, prefer: Collection[str] = ()) -> Play:
        player, actions = self.player, [] if self.has_acted else [self.script.action]
        self.has_acted = True
        is_answered = yield from player.perform(self.target, actions, prefer=prefer)
        if is_answered and player.observe(self.target, prefer=prefer) and self.script.follow_up is not None:
            player.act(self.target, self.script.follow_up, prefer=prefer)


@dataclass(eq=False)
class SharedObject(Prepared):
    """An object of the random load, for a class without scripts. It gets one command: its outcome is often unknown."""

    player: Player
    rng: Random
    target: ServerObject | None = None

    def set_up(self) -> Generator[float, None, bool]:
        yield from ()
        return True

    def change_without(self, node: str) -> list[Invocation]:
        workload = self.player.workload
        for _ in range(SHARED_TRIES):
            with workload.rival_commands(self.rng) as lent:
                if lent is not None and self.player.send(lent[1], without=node).outcome == "ok":
                    self.target = lent[0]
                    return [*workload.observations(self.target), lent[2]]
        return []

    def finish(self, prefer: Collection[str] = ()) -> Play:
        yield from ()
        if self.target is not None:
            self.player.observe(self.target, prefer=prefer)


@dataclass(eq=False)
class PreparedKey(Prepared):
    """A new register. Its action is a request of the kind `method`."""

    sender: Sender
    source: KeyObjects
    key: int
    method: str
    rng: Random
    has_acted: bool = False

    def set_up(self) -> Generator[float, None, bool]:
        yield from ()
        return self.rng.random() < 0.2 or self._send([self.source.command(self.key)])  # some stay empty

    def action(self) -> Invocation | None:
        self.has_acted = True
        return self.source.request(self.key, self.method)

    def change_without(self, node: str) -> list[Invocation]:
        before = self.action()
        if not self._send(self.source.change(self.key), without=node):
            return []
        op = self.rng.choice((before, self.action()))  # a cas expects the old value, or the new one
        return [] if op is None else [op]

    def finish(self, prefer: Collection[str] = ()) -> Play:
        yield from ()
        self._send([None if self.has_acted else self.action()], prefer=prefer)
        self._send(self.source.queries(self.key), prefer=prefer)

    def _send(
        self, ops: Iterable[Invocation | None], *, prefer: Collection[str] = (), without: str | None = None
    ) -> bool:
        for op in filter(None, ops):
            answer = self.sender.send(op, prefer=prefer, without=without)
            self.source.note(op, answer.outcome, answer.result)
            if answer.outcome != "ok":
                return False
        return True


def deal_objects(deck: Deck, player: Player, count: int) -> list[PreparedObject]:
    """Return new objects, in the order of their setups.

    Objects that end up empty come last, so they held the newest ids. A server that derives its id counters from the
    remaining objects then gives these ids out again.
    """
    hand = sorted(deck.deal(count), key=lambda each: each[1].is_emptied)
    targets = player.new_objects([name for name, _ in hand])
    return [PreparedObject(player, script, target) for (_, script), target in zip(hand, targets, strict=True)]


def newest_first(objects: Sequence[T], rng: Random) -> list[T]:
    """Return the order in which to finish objects. Servers share counters, so the older ones come in random order."""
    return [*objects[-1:], *rng.sample(objects[:-1], len(objects[:-1]))]


def with_missed_command(script: Script) -> Script:
    """Return a script whose `rival` is the command that a stale node misses: by default the last one of the setup."""
    if script.rival is not None:
        return script
    *setup, last = script.setup
    assert isinstance(last, Send)
    return replace(script, setup=tuple(setup), rival=last, follows_rival=True)
