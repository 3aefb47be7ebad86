"""Keep objects busy while their timers run out. A server may put a timer off with each further command."""

from __future__ import annotations

from capsize.checker.cases.script import Send
from capsize.run.timers.objects import TimedObjects, TimerKind
from capsize.workloads.framework.spec_objects import ServerObject

EVERY_S = 0.1
MAX_COMMANDS = 150
"""For each object. Every command may add a timer that the checker must follow."""


class BusyObjects:
    """One object for each method with a short timer and a deadline. Call `start`, then `await_timers`.

    Meanwhile, another thread calls `send_commands` every `EVERY_S`.
    """

    def __init__(self, objects: TimedObjects) -> None:
        self._objects = objects
        self._commands: list[tuple[ServerObject, Send]] = []
        self._rounds = 0

    def start(self) -> bool:
        """Start the timers; return whether there are any. The load already keeps a class with one state busy."""
        objects = self._objects
        if objects.workload.definition.one_state:
            return False
        shortest = {kind[0]: kind for kind in reversed(objects.short_kinds) if kind[1].late is not None}
        for kind in shortest.values():
            if (command := self._further_command(kind)) is not None:
                self._commands += [(target, command) for target in objects.start([kind])]
        return bool(self._commands)

    def _further_command(self, kind: TimerKind) -> Send | None:
        """Return a command that starts the method's longest timer, whose end then hides no other."""
        setups = self._objects.workload.exploration.timer_setups
        longest = max((each for each in setups if each[0] == kind[0]), key=lambda each: each[1].seconds)
        sends = (action for action in reversed(setups[longest]) if isinstance(action, Send))
        return next((action for action in sends if longest[1] in action.starts), None)

    def send_commands(self) -> None:
        """Send one command to each object."""
        self._rounds += 1
        for target, command in self._commands if self._rounds <= MAX_COMMANDS else ():
            self._objects.player.act(target, command)

    def await_timers(self) -> None:
        """Query the objects until their first timers have run, or have missed their deadlines for certain."""
        self._objects.await_timers(target for target, _ in self._commands)
