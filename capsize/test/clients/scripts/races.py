"""Scripts that need no fault: two requests at the same instant, and a request just when a timer is due."""

import math
import threading
from random import Random

from capsize.checker.cases.script import NEAR_DEADLINE_S, Script, Send
from capsize.cluster.client import in_background
from capsize.history.operation import Invocation
from capsize.test.clients.scripts.deck import Deck
from capsize.test.clients.scripts.player import USUAL_LATE_S, Play, Player
from capsize.test.clients.sender import Sender
from capsize.workloads.framework.spec_objects import ServerObject

BATCH = 48
TWO_NODES_SHARE = 0.4
OBSERVED_SHARE = 0.3
"""If the two answers alone show a wrong order, only this share of the collisions is followed by queries."""


def collide(deck: Deck, player: Player, rng: Random, count: int, until_s: float = math.inf) -> None:
    """Play this many collisions, one after the other."""
    player.run((_collision(script, target, player, rng) for script, target in _batch(deck, player, count)), until_s)


def meet_deadlines(deck: Deck, player: Player, rng: Random, until_s: float) -> None:
    """Play batches of scripts that meet a deadline, until `until_s`. Timers that are due together widen a race."""
    while deck.cases and player.waiter.now_s() < until_s and not player.waiter.is_cancelled:
        player.run(_deadline(script, target, player, rng) for script, target in _batch(deck, player, BATCH))


def _batch(deck: Deck, player: Player, size: int) -> list[tuple[Script, ServerObject]]:
    hand = deck.deal(size)
    return list(zip((script for _, script in hand), player.new_objects([name for name, _ in hand]), strict=True))


def _collision(script: Script, target: ServerObject, player: Player, rng: Random) -> Play:
    assert script.rival is not None
    assert isinstance(script.action, Send)
    if (yield from player.set_up(target, script)):
        first, second = (player.workload.script_request(target, each) for each in (script.rival, script.action))
        if first is not None and second is not None:
            _send_together(first, second, player, rng)
            if not script.is_decisive or rng.random() < OBSERVED_SHARE:
                player.observe(target)


def _send_together(first: Invocation, second: Invocation, player: Sender, rng: Random) -> None:
    if not (nodes := player.routing.serving()):
        player.send(first)  # only a command shows which node serves, and no other client may be sending one
        return
    node = rng.choice(nodes)
    others = [each for each in player.routing.serving(is_query=second.f in player.workload.reads) if each != node]
    requests = [(first, node), (second, rng.choice(others) if others and rng.random() < TWO_NODES_SHARE else node)]
    rng.shuffle(requests)
    together = threading.Barrier(2)
    other = in_background("collision", lambda: player.send_to(*requests[0], together))
    player.send_to(*requests[1], together)
    other.result()


def _deadline(script: Script, target: ServerObject, player: Player, rng: Random) -> Play:
    """Small distances from the deadline are the most frequent. A server runs its timers late, never early."""
    assert script.timer is not None
    if not (yield from player.set_up(target, script)):
        return
    due_s = target.due_s[script.timer]
    yield due_s + rng.choice((-1, 1, 1)) * NEAR_DEADLINE_S * rng.random() ** 2
    if (yield from player.perform(target, [script.action])):
        yield due_s + USUAL_LATE_S
        player.observe(target)
