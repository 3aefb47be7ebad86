"""Keep objects busy while their timers run out. A server may put a timer off with each further command."""

import math
from typing import NamedTuple

from capsize.checker.cases.script import Send
from capsize.test.timers.objects import TimedObjects, TimerKind
from capsize.workloads.framework.spec_objects import MAX_TIMERS, ServerObject

EVERY_S = 0.1
MAX_ROUNDS = 150


class _Traffic(NamedTuple):
    """The command that keeps an object busy, and the rounds in which it is sent."""

    target: ServerObject
    command: Send
    rounds: range


class BusyObjects:
    """One object for each method with a short timer and a deadline. Call `start`, then `await_timers`.

    Meanwhile, another thread calls `send_commands` every `EVERY_S`.
    """

    def __init__(self, objects: TimedObjects) -> None:
        self._objects = objects
        self._traffic: list[_Traffic] = []
        self._rounds = 0

    def start(self) -> bool:
        """Start the timers; return whether there are any. The load already keeps a class with one state busy."""
        objects = self._objects
        if objects.workload.definition.one_state:
            return False
        shortest = {kind[0]: kind for kind in reversed(objects.short_kinds) if kind[1].late is not None}
        for kind in shortest.values():
            self._start(kind)
        return bool(self._traffic)

    def _start(self, kind: TimerKind) -> None:
        """Start a timer, and choose the command that starts its method's longest one, whose end then hides no other."""
        (method, delay), setups = kind, self._objects.workload.exploration.timer_setups
        longest = max((each for name, each in setups if name == method), key=lambda each: each.seconds)
        sends = (action for action in reversed(setups[method, longest]) if isinstance(action, Send))
        command = next((action for action in sends if longest in action.starts), None)
        if command is None:
            return
        rounds = range(1, MAX_ROUNDS + 1)
        if longest.seconds <= MAX_ROUNDS * EVERY_S:  # the checker must try every order of the timers that are due
            apart = max(1, math.ceil((delay.seconds + (delay.late or 0)) / EVERY_S / MAX_TIMERS))
            rounds = range(apart, apart * MAX_TIMERS + 1, apart)
        self._traffic += [_Traffic(target, command, rounds) for target in self._objects.start([kind])]

    def send_commands(self) -> None:
        """Send the commands of the next round."""
        self._rounds += 1
        for target, command, rounds in self._traffic:
            if self._rounds in rounds:
                self._objects.player.act(target, command)

    def await_timers(self) -> None:
        """Query the objects until their first timers have run, or have missed their deadlines for certain."""
        self._objects.await_timers(each.target for each in self._traffic)
