"""The objects of a `Spec`'s load, and how many commands each can take while its history stays decidable.

To prove an answer wrong, the checker must try every order. Queries add none. But each command with an unknown outcome
can double the orders for the rest of the object's life, and so can two commands that add to the state at the same time.
So most objects are soon replaced, and a lasting one gets fewer commands as it ages.
"""

import re
from collections import Counter, deque
from dataclasses import dataclass, field
from typing import Any

from capsize.checker.spec.timers import Delay
from capsize.history.operation import Invocation

COMMAND_SHARE = 0.6
MAX_UNKNOWN = 4
"""After this many unknown outcomes an object is replaced."""
AFTER_UNKNOWN = 0.75
"""A lasting object stays, and each further unknown outcome multiplies its share of commands by this."""
MAX_OPEN, MAX_OPEN_LASTING = 3, 2
"""Commands that may be under way at once."""
MAX_RACES = 3
"""How often accumulating commands may overlap in an object that does not last."""
HALF_SHARE_AFTER = 150
"""After this many commands, a lasting object gets half its share of them; after twice as many a third, and so on."""
MAX_DOUBTFUL = 8
MIN_SHARE = 0.01
TROUBLED, TROUBLED_LASTING = 0.25, 0.02
"""Factors for the share of commands through a node whose last request did not succeed."""
FULL_WEIGHT_UNTIL = 30
"""After this many accumulating commands, a lasting object gets them more rarely, so that its state stays small."""
MAX_TIMERS, ANSWERS_PER_TIMER = 8, 25
"""Each timer that may have run unseen doubles the orders, too. So an object gets few, spread over its life."""
FIRST_TIMERS = 2
"""Each command may add this many, so that one kind of timer does not crowd out the others."""


@dataclass(eq=False)
class ServerObject:
    """One object on the server, with counts of the requests that it got."""

    key: int
    is_lasting: bool = False
    seen: dict[str, list[Any]] = field(default_factory=dict[str, list[Any]])
    """The values for `seen` arguments, by source, oldest first."""
    open: dict[int, bool] = field(default_factory=dict[int, bool])
    """The threads with a command under way, and whether that accumulates."""
    doubtful: deque[Any] = field(default_factory=lambda: deque(maxlen=MAX_DOUBTFUL))
    """The arguments of commands that overlapped others or got no answer. A query with them shows what happened."""
    to_repeat: list[Invocation] = field(default_factory=list[Invocation])
    """Commands with an unknown outcome. Once an equal one has succeeded, they mostly have nothing left to change."""
    answers: int = 0
    commands: int = 0
    accumulated: int = 0
    unknown: int = 0
    races: int = 0
    draws: int = 0
    """How many random streams its script has used. Two requests that collide must not share one."""
    timers: Counter[str] = field(default_factory=Counter[str])
    """By the command that may have added them."""
    due_s: dict[Delay, float] = field(default_factory=dict[Delay, float])
    """For an object of a script: about when its latest timer of each length is due."""
    recent: list[Any] = field(default_factory=list[Any])
    """The arguments and the new ids of its last command."""
    _texts: set[tuple[str, str]] = field(default_factory=set[tuple[str, str]])

    def remember(self, source: str, value: Any) -> None:
        """Add a value for `seen`. A number that came as the key of a JSON object becomes a number again."""
        if (source, str(value)) in self._texts:
            return
        self._texts.add((source, str(value)))
        values = self.seen.setdefault(source, [])
        if isinstance(value, str) and values and type(values[0]) is int and re.fullmatch(r"-?[1-9][0-9]{0,30}", value):
            value = int(value)
        values.append(value)

    def reorder(self, value: Any, *, is_alive: bool) -> None:
        """Make a value of `seen` the newest or the oldest one. Random requests mostly take the newest few."""
        for values in self.seen.values():
            if value in values:
                values.remove(value)
                values.insert(len(values) if is_alive else 0, value)

    def note_command(self, op: Invocation, *, is_unknown: bool, accumulates: bool, may_repeat: bool) -> None:
        """Count a command that took effect, or may have."""
        self.commands += 1
        self.unknown += is_unknown
        self.accumulated += accumulates
        self.races += accumulates and any(self.open.values())
        if is_unknown or self.open:
            self.doubtful.extend([op.value] * 2)
        self.to_repeat = [each for each in self.to_repeat if each != op]
        if is_unknown and self.is_lasting and may_repeat and not accumulates:
            self.to_repeat.append(op)

    def command_share(self, *, is_troubled: bool) -> float:
        """Return the probability that the next request is a command."""
        if len(self.open) >= (MAX_OPEN_LASTING if self.is_lasting else MAX_OPEN):
            return 0.0
        if not self.is_lasting:
            return COMMAND_SHARE * (TROUBLED if is_troubled else 1)
        share = COMMAND_SHARE / (1 + self.commands / HALF_SHARE_AFTER)
        share *= AFTER_UNKNOWN ** max(0, self.unknown - MAX_UNKNOWN)
        return max(MIN_SHARE, share) * (TROUBLED_LASTING if is_troubled else 1)

    def takes_timer(self, command: str) -> bool:
        """Return whether this command may add a timer. After `MAX_TIMERS`, they come ten times as rarely."""
        due = FIRST_TIMERS + self.answers / ANSWERS_PER_TIMER
        most = min(due, MAX_TIMERS + (due - MAX_TIMERS) / 10)
        return self.timers[command] < FIRST_TIMERS or self.timers.total() < most

    def accumulating_weight(self) -> float:
        """Return the factor for the weight of an accumulating command."""
        if any(self.open.values()) and (self.is_lasting or self.races >= MAX_RACES):
            return 0.0
        return min(1.0, FULL_WEIGHT_UNTIL / (1 + self.accumulated)) if self.is_lasting else 1.0
