"""Plays the scripts of a class that need no fault: commands that race with each other, or with a timer."""

from dataclasses import replace
from random import Random

from capsize.checker.cases.script import Event
from capsize.test.clients.scripts.deck import Deck
from capsize.test.clients.scripts.races import collide, meet_deadlines
from capsize.test.scenarios.control import ClusterControl
from capsize.test.timers.busy_objects import EVERY_S, BusyObjects
from capsize.test.timers.objects import TimedObjects

COLLISIONS, COLLISIONS_S = 400, 2.5
"""A narrow race needs hundreds of tries. The collisions stop after this many tries or this many seconds."""


def race_with_scripts(session: ClusterControl, rng: Random) -> None:
    """Run the scripts for races, if the workload is a class that has scripts.

    The scripts cover pairs of commands whose outcome depends on their order, and commands that race with a timer.
    """
    scripts = session.test.clients.player
    if scripts is None or not scripts.workload.has_scripts:
        return
    player = replace(scripts, waiter=session.waiter)
    collisions, deadlines = (
        Deck({f"{event}:{name}": script for name, script in player.workload.exploration.scripts(event).items()}, rng)
        for event in (Event.COLLISION, Event.DEADLINE)
    )
    until_s = session.waiter.now_s() + COLLISIONS_S
    timers = session.beside(lambda: meet_deadlines(deadlines, player, rng, until_s))
    collide(collisions, player, rng, COLLISIONS, until_s)
    timers.result()


def keep_objects_busy(session: ClusterControl) -> None:
    """Let timers run out on objects that keep getting commands. No other request may disturb their deadlines."""
    scripts = session.test.clients.player
    if scripts is None or not scripts.workload.delays:
        return
    player = replace(scripts, waiter=session.waiter)
    busy = BusyObjects(TimedObjects(player, session.test.clock, session.test.probes.limits))
    if not busy.start():
        return
    sending = session.waiter.child()

    def send_commands() -> None:
        for _ in sending.ticks(EVERY_S):
            busy.send_commands()

    commands = session.beside(send_commands)
    try:
        busy.await_timers()
    finally:
        sending.cancel()
    commands.result()
